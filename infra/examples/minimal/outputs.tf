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
