output "arns" {
  description = "ARNs of the secrets, keyed by environment variable name."
  value       = { for name, secret in aws_secretsmanager_secret.this : name => secret.arn }
}
