output "url" {
  description = "S3 URL to pass to the gateways as `--config`. Null if `object` is not set."
  value       = one([for object in aws_s3_object.configuration : "s3://${object.bucket}/${object.key}"])
}

output "gateway_statements" {
  description = "IAM statements that let the gateways read the object and the secrets."
  value       = local.gateway_statements

  precondition {
    condition     = length(local.outside) == 0
    error_message = "The gateways would not be allowed to read ${join(", ", local.outside)}.\nhint: add a prefix of these references to secret_paths, such as \"secretsmanager:hookgate/sources/\"."
  }
}

output "worker_statements" {
  description = "IAM statements that let workers read the object, but none of the secrets."
  value       = local.worker_statements
}
