output "toml" {
  description = "The gateway's configuration as TOML."
  value       = local.toml

  precondition {
    condition     = local.claim_ttl > local.least_ttl
    error_message = "A claim TTL of ${local.claim_ttl} s is too short: the queue keeps messages for ${var.retention_seconds} s, and its dead-letter queue for ${var.dead_letter_retention_seconds} s more. A claim must outlive both by more than a day, so it needs more than ${local.least_ttl} s. Otherwise an event could be queued twice.\nhint: omit claim_ttl_seconds (the default is ${local.least_ttl + local.day} s), or shorten the retention of the queues."
  }

  precondition {
    condition     = local.claim_ttl > var.retry_window_seconds
    error_message = "A claim TTL of ${local.claim_ttl} s is too short: providers retry for ${var.retry_window_seconds} s, and a retry that arrives after its claim has expired is treated as a new event.\nhint: omit claim_ttl_seconds, or set it to at least ${var.retry_window_seconds + local.day} s."
  }

  precondition {
    condition     = (module.inputs.configuration_redis == null) != (var.table == null)
    error_message = "Claims must be stored in either DynamoDB or Redis.\nhint: set exactly one of `table` and `redis`."
  }

  precondition {
    condition     = local.low_water < module.inputs.pressure.high_water
    error_message = "pressure.low_water is ${local.low_water}, but must be less than pressure.high_water, which is ${module.inputs.pressure.high_water}.\nhint: omit low_water to use the default, which is four fifths of high_water."
  }

  precondition {
    condition     = length(local.invalid_limits) == 0
    error_message = "Invalid limits: ${join(", ", local.invalid_limits)}.\nhint: `rate` is a number per second or a string such as \"600/m\", `burst` is a whole number above 0, `max_backlog` is a whole number, `history_retention` is a time such as \"7days\", `scope` is \"process\" or \"fleet\", and the others are sizes with a unit, such as \"64KiB\". Of these, only `max_stored` may be 0."
  }

  precondition {
    condition     = length(local.unshared_sources) == 0
    error_message = "tenant_accounts names sources that are unknown or not shared: ${join(", ", local.unshared_sources)}.\nhint: correct the name, or set the source's `account`."
  }

  precondition {
    condition     = length(local.accounts_of_several_tenants) == 0
    error_message = "These accounts are bound to more than one tenant: ${join(", ", local.accounts_of_several_tenants)}.\nhint: list each account under one tenant in tenant_accounts."
  }

  precondition {
    condition     = try(module.inputs.limits.scope, null) != "fleet" || var.parking != null || local.api_has_worker
    error_message = "limits.scope is \"fleet\", but the gateways have no parking table through which to share rates.\nhint: set `worker` in the root module, or `parking` in modules/configuration."
  }

  precondition {
    condition     = var.in_s3 || local.source_bytes + local.secret_bytes <= local.most_source_bytes
    error_message = "${length(local.sources)} sources and ${length(local.needed)} secrets need at least ${local.source_bytes + local.secret_bytes} bytes in the task definition, but only ${local.most_source_bytes} bytes of its 64 KiB are available.\nhint: set configuration_object to store the configuration in S3, and name secrets by reference, as \"secretsmanager:NAME\"."
  }
}

output "claim_ttl_seconds" {
  description = "How long an event is remembered for deduplication."
  value       = local.claim_ttl
}

output "low_water" {
  description = "Queue depth at which the gateways start to reject events from tenants that exceed their fair share."
  value       = local.low_water
}

output "has_rate_limit" {
  description = "Whether `limits`, `tenant_limits` or `settings` sets a `rate` above 0."
  value       = anytrue([for rate in values(local.rates) : can(regex("^[^/]*[1-9]", rate))])
}

output "needed_variables" {
  description = "The environment variables that the configuration refers to."
  value       = local.needed
}

output "idle_timeout_seconds" {
  description = "Seconds after which the gateway closes an idle connection."
  value       = local.idle_seconds

  precondition {
    condition     = local.idle_seconds != null
    error_message = "server.${local.idle_key} is \"${local.idle_text}\", which is not a valid duration.\nhint: give each number a lower-case unit, as in \"90s\" or \"1m 30s\"."
  }
}

output "references" {
  description = "The secret references (`secretsmanager:NAME` or `ssm:NAME`) in the configuration."
  value       = tolist(toset(concat([for name in local.secrets : name if strcontains(name, ":")], var.settings.references)))
}

output "sections_digest" {
  description = "Digest of the configuration without the tenants and their limits. When it changes, the gateways must be restarted."
  value       = sha256(module.sections.toml)
}
