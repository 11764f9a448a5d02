output "toml" {
  description = "The configuration's text."
  value       = local.toml

  precondition {
    condition     = local.claim_ttl > local.least_ttl
    error_message = "A claim TTL of ${local.claim_ttl} s is too short: the queue keeps messages for ${var.retention_seconds} s, its dead-letter queue for ${var.dead_letter_retention_seconds} s more, and a claim must outlive both by more than a day, so it needs more than ${local.least_ttl} s, or an event could be sent twice.\nhint: leave claim_ttl_seconds out (it would be ${local.least_ttl + local.day} s), or shorten the retentions of the queues."
  }

  precondition {
    condition     = local.claim_ttl > var.retry_window_seconds
    error_message = "A claim TTL of ${local.claim_ttl} s is too short: providers retry for ${var.retry_window_seconds} s, and a delivery that comes after its claim is gone is a new event.\nhint: leave claim_ttl_seconds out, or give at least ${var.retry_window_seconds + local.day} s."
  }

  precondition {
    condition     = (var.redis == null) != (var.table == null)
    error_message = "Claims are kept either in DynamoDB or in Redis.\nhint: give `table` or `redis`, not both."
  }

  precondition {
    condition     = local.low_water < var.pressure.high_water
    error_message = "pressure.low_water is ${local.low_water}, but must be less than pressure.high_water, which is ${var.pressure.high_water}.\nhint: leave low_water out: it is four fifths of high_water then."
  }

  precondition {
    condition     = var.in_s3 || local.source_bytes + local.secret_bytes <= local.most_source_bytes
    error_message = "${length(local.sources)} sources and ${length(local.needed)} secrets take at least ${local.source_bytes + local.secret_bytes} bytes of the task definition, which has room for ${local.most_source_bytes} of its 64 KiB.\nhint: give configuration_object, which puts the configuration into S3, and name secrets by reference, as \"secretsmanager:NAME\"."
  }
}

output "claim_ttl_seconds" {
  description = "How long an event is remembered."
  value       = local.claim_ttl
}

output "low_water" {
  description = "From how many messages on tenants above their fair share are refused."
  value       = local.low_water
}

output "needed_variables" {
  description = "The environment variables that the configuration names."
  value       = local.needed
}

output "idle_timeout_seconds" {
  description = "When the gateway closes an idle connection."
  value       = local.idle_seconds

  precondition {
    condition     = local.idle_seconds != null
    error_message = "server.${local.idle_key} is \"${local.idle_text}\", which is no duration.\nhint: give each number its unit, in lower case: \"90s\" or \"1m 30s\"."
  }
}

output "references" {
  description = "The secrets that the configuration names as `secretsmanager:NAME` or `ssm:NAME`."
  value       = tolist(toset([for name in local.secrets : name if strcontains(name, ":")]))
}

output "sections_digest" {
  description = "A digest of all but the tenants. Where it changes, gateways must start anew."
  value       = sha256(join("\n", local.section_tables))
}
