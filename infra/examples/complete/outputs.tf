output "dns_name" {
  description = "DNS name of the load balancer. Point your public DNS name to it."
  value       = module.hookgate.dns_name
}

output "configuration" {
  description = "The deployed gateway configuration."
  value       = module.hookgate.configuration
}

output "secret_arns" {
  description = "ARNs of the created secrets. Store the secret values there."
  value       = module.hookgate.secret_arns
}

output "access_log_policy" {
  description = "Bucket policy (JSON) that lets the load balancer write to `access_log_bucket`."
  value       = module.hookgate.access_log_policy
}

# The commands in docs/operations/runbook.md use the following outputs.

output "queue_url" {
  description = "URL of the event queue."
  value       = module.hookgate.queue_url
}

output "dead_letter_queue_url" {
  description = "URL of the dead-letter queue."
  value       = module.hookgate.dead_letter_queue_url
}

output "payloads_url" {
  description = "S3 URL of the payload store."
  value       = module.hookgate.payloads_url
}

output "operator_configuration" {
  description = "The hookgate.toml for the runbook's commands."
  value       = module.hookgate.operator_configuration
}

output "worker_parked_configuration" {
  description = "The configuration for `hookgate parked`."
  value       = module.hookgate.worker_parked_configuration
}

output "worker_operator_policy" {
  description = "IAM policy that an operator needs to run `hookgate parked`."
  value       = module.hookgate.worker_operator_policy
}

output "task_policy" {
  description = "IAM policy of the gateways' task role. An operator needs the same permissions to run `hookgate claims`."
  value       = module.hookgate.task_policy
}

output "history_variables" {
  description = "The environment variables that `hookgate history` needs, and their secrets. Null unless `history` is set."
  value       = module.hookgate.history_variables
}

output "history_operator_policy" {
  description = "IAM policy that an operator needs to run `hookgate history` and `hookgate replays`. Null unless `history` is set."
  value       = module.hookgate.history_operator_policy
}

output "history_security_group_id" {
  description = "Security group that an operator's machine needs to reach the history. Null unless `history` is set."
  value       = module.hookgate.history_security_group_id
}

# The upgrade steps in docs/operations/aws.md use this output.
output "migrate_tasks" {
  description = "Inputs for `aws ecs run-task --cli-input-json` that run `hookgate migrate`."
  value       = module.hookgate.migrate_tasks
}
