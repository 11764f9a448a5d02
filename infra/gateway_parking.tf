# The gateways' access to the worker's parking table. They get only as much as their configuration needs.

locals {
  limit_scope  = try(coalesce(var.settings.limits.scope), module.inputs.limits.scope)
  shares_rates = local.limit_scope == "fleet"

  # Without a worker, `terraform_data.rules` reports the scope, so modules/configuration need not report it again.
  gateway_limits = merge(module.inputs.limits, { scope = module.inputs.worker == null && local.shares_rates ? null : local.limit_scope })

  limits_storage = module.settings.limits_storage || anytrue([
    for limits in flatten([module.inputs.limits, values(module.inputs.tenant_limits)]) : limits.max_backlog != null || limits.max_stored != null
  ])

  # The cursor and the lease of a source's recovery are in the parking table.
  recovers_sources = module.settings.recovers_sources || anytrue(flatten([
    for sources in values(module.inputs.tenants) : [for source in values(sources) : source.recover != null]
  ]))

  # With the API, the gateways also read and change parked keys and pauses directly.
  gateways_write_parking = local.api_has_worker || local.reports_rejections || local.watches_sources || local.recovers_sources
  gateways_use_parking   = module.inputs.worker != null && (local.gateways_write_parking || local.shares_rates || local.limits_storage)

  gateway_parking_statements = flatten([
    for worker in module.inputs.worker[*] : [
      [for statement in module.worker[0].parking_statements : statement if local.gateways_write_parking],
      [for statement in module.worker[0].parking_read_statements : statement if !local.gateways_write_parking],
      [for statement in module.worker[0].rate_sharing_statements : statement if !local.gateways_write_parking && local.shares_rates],
    ] if local.gateways_use_parking
  ])

  # With the API, the worker's shared sections already include `[parking]`.
  gateway_parking = local.gateways_use_parking && !local.has_api ? { toml = module.worker[0].parking_toml } : null
}
