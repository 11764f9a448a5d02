output "client" {
  description = "The `toml`, `secret_arns`, `task_statements` and `security_group_id` that a service needs, for `history` in modules/configuration, modules/service and modules/worker."
  value = {
    toml              = local.toml
    secret_arns       = local.secret_arns
    task_statements   = local.statements.task
    security_group_id = aws_security_group.clients.id
  }

  # A task does not start while one of its secrets has no value.
  depends_on = [aws_secretsmanager_secret_version.ca_bundle]
}

output "security_group_id" {
  description = "The security group whose members may connect to the database."
  value       = aws_security_group.clients.id
}

output "variables" {
  description = "One line `NAME=SECRET_ARN` for each environment variable that the history's configuration needs."
  value       = join("\n", [for name, arn in local.secret_arns : "${name}=${arn}"])
}

output "operator_policy" {
  description = "IAM policy (JSON) that lets an operator read the secrets of the database."
  value       = jsonencode({ Version = "2012-10-17", Statement = local.statements.operator })
}
