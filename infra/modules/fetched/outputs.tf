output "url" {
  description = "What gateways are given as `--config`; null without `object`."
  value       = one([for object in aws_s3_object.configuration : "s3://${object.bucket}/${object.key}"])
}

output "gateway_statements" {
  description = "What the gateways' role needs to read the object and the secrets."
  value       = local.gateway_statements

  precondition {
    condition     = length(local.outside) == 0
    error_message = "The gateways would not be allowed to read ${join(", ", local.outside)}.\nhint: add what these references begin with to secret_paths, such as \"secretsmanager:hookgate/sources/\"."
  }
}
