output "ingress_url" {
  description = "The public URL. Providers send to `/in/TENANT/SOURCE` under it."
  value       = "https://${local.hosts.ingress}"
}

output "console_url" {
  description = "URL of the console and the API for clients in `console_cidrs`."
  value       = "https://${local.hosts.console}"
}

output "tunnel_command" {
  description = "The command that opens a tunnel to the console and the API."
  value = join(" ", [
    "aws ssm start-session --region ${var.region} --target ${module.tunnel.instance_id}",
    "--document-name AWS-StartPortForwardingSessionToRemoteHost",
    "--parameters host=${local.hosts.console},portNumber=443,localPortNumber=8443",
  ])
}

output "tunnel_url" {
  description = "URL of the console and the API while `tunnel_command` runs."
  value       = "https://${local.hosts.tunnel}:8443"
}

output "secret_arns" {
  description = "ARNs of the generated secrets, keyed by environment variable name."
  value       = module.generated.arns
}

output "alarm_topic_arn" {
  description = "The SNS topic that all alarms notify."
  value       = module.topic.arn
}

output "vpc_id" {
  description = "ID of the VPC."
  value       = module.network.vpc_id
}

output "outbound_addresses" {
  description = "The addresses from which destinations receive events."
  value       = module.network.outbound_addresses
}

output "migration_arn" {
  description = "The state machine that runs `hookgate migrate`."
  value       = module.hookgate.migration_arn
}

output "check_tasks" {
  description = "Inputs for `aws ecs run-task --cli-input-json` that run `hookgate check --live`, keyed by role."
  value       = module.hookgate.check_tasks
}

output "configuration" {
  description = "The deployed configuration of gateways and workers."
  value       = module.hookgate.configuration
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

output "worker_operator_policy" {
  description = "IAM policy that an operator needs to run `hookgate parked`."
  value       = module.hookgate.worker_operator_policy
}

output "task_policy" {
  description = "IAM policy of the gateways' task role. An operator needs the same permissions to run `hookgate claims`."
  value       = module.hookgate.task_policy
}

output "history_variables" {
  description = "The environment variables that `hookgate history` needs, and their secrets."
  value       = module.hookgate.history_variables
}

output "history_operator_policy" {
  description = "IAM policy that an operator needs to run `hookgate history` and `hookgate replays`."
  value       = module.hookgate.history_operator_policy
}

output "history_security_group_id" {
  description = "Security group that an operator's machine needs to reach the history."
  value       = module.hookgate.history_security_group_id
}

# The upgrade steps in docs/operations/aws.md use this output.
output "migrate_tasks" {
  description = "Inputs for `aws ecs run-task --cli-input-json` that run `hookgate migrate`."
  value       = module.hookgate.migrate_tasks
}
