output "name" {
  description = "The bucket's name."
  value       = aws_s3_bucket.this.id
}

output "arn" {
  description = "The bucket's ARN."
  value       = aws_s3_bucket.this.arn
}

output "client" {
  description = "The store's `url`, its section as `toml`, and `gateway_statements`, `worker_statements` and `consumer_statements` for IAM. Pass it as `payloads` to modules/configuration, modules/service and modules/worker."
  value       = var.is_payload_store ? local.client : null

  # No task may store an event before the bucket has its key and its lifecycle rules.
  depends_on = [aws_s3_bucket_server_side_encryption_configuration.this, aws_s3_bucket_lifecycle_configuration.this]
}
