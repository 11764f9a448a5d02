output "dns_name" {
  description = "What the public name points to."
  value       = module.hookgate.dns_name
}

output "configuration" {
  description = "The gateway's configuration as it is deployed."
  value       = module.hookgate.configuration
}

output "secret_arns" {
  description = "Where the secrets' values belong."
  value       = module.hookgate.secret_arns
}

output "access_log_policy" {
  description = "What the policy of `access_log_bucket` must allow, as JSON."
  value       = module.hookgate.access_log_policy
}

# What docs/operations/runbook.md works with.

output "queue_url" {
  description = "The queue of events."
  value       = module.hookgate.queue_url
}

output "dead_letter_queue_url" {
  description = "The dead-letter queue."
  value       = module.hookgate.dead_letter_queue_url
}

output "worker_parked_configuration" {
  description = "The configuration for `hookgate-worker parked` and `replay`."
  value       = module.hookgate.worker_parked_configuration
}

output "worker_operator_policy" {
  description = "What a person needs for those commands."
  value       = module.hookgate.worker_operator_policy
}

output "task_policy" {
  description = "What the gateways may do, and a person needs for `hookgate claims`."
  value       = module.hookgate.task_policy
}
