output "tenants" {
  description = "`tenants`, converted to its type."
  value       = var.tenants
}

output "limits" {
  description = "`limits`, converted to its type."
  value       = var.limits
}

output "tenant_limits" {
  description = "`tenant_limits`, converted to its type."
  value       = var.tenant_limits
}

output "tenant_accounts" {
  description = "`tenant_accounts`, converted to its type."
  value       = var.tenant_accounts
}

output "server" {
  description = "`server`, converted to its type."
  value       = var.server
}

output "plugins" {
  description = "`plugins`, converted to its type."
  value       = var.plugins
}

output "sqs" {
  description = "`sqs`, converted to its type."
  value       = var.sqs
}

output "pressure" {
  description = "`pressure`, converted to its type."
  value       = var.pressure
}

output "tls" {
  description = "`tls`, converted to its type."
  value       = var.tls
}

output "configuration_object" {
  description = "`configuration_object`, converted to its type."
  value       = var.configuration_object
}

output "redis" {
  description = "`redis`, converted to its type."
  value       = var.redis
}

output "separate_queues" {
  description = "`separate_queues`, converted to its type."
  value       = var.separate_queues
}

output "tracing" {
  description = "`tracing`, converted to its type."
  value       = var.tracing
}

output "thresholds" {
  description = "`thresholds`, converted to its type."
  value       = var.thresholds
}

output "worker" {
  description = "`worker`, converted to its type."
  value       = var.worker
}

output "history" {
  description = "`history`, converted to its type."
  value       = var.history
}

output "api" {
  description = "`api`, converted to its type."
  value       = var.api
}

output "payloads" {
  description = "`payloads`, converted to its type."
  value       = var.payloads
}

output "claim_check_bucket" {
  description = "`claim_check_bucket`, converted to its type."
  value       = var.claim_check_bucket
}

output "configuration_api" {
  description = "`configuration_api`, converted to its type."
  value       = var.configuration_api
}

output "configuration_redis" {
  description = "`configuration_redis`, converted to its type."
  value       = var.configuration_redis
}

output "configuration_separate_queues" {
  description = "`configuration_separate_queues`, converted to its type."
  value       = var.configuration_separate_queues
}
