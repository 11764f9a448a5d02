# Gateways report `hookgate.source.rejecting` through the parking table. Without the management API, they get access to
# that table only if a route subscribes to this notification.

locals {
  notification_types = [for type in compact(flatten([for worker in var.worker[*] : [for route in worker.routes : concat([route.type], coalesce(route.types, []))]])) : type if startswith(type, "hookgate.")]
  reports_rejections = anytrue([for type in local.notification_types : startswith("hookgate.source.rejecting", split("*", type)[0])])

  # With the API, the gateways also read and change parked keys and pauses directly.
  gateways_use_parking       = local.api_has_worker || local.reports_rejections
  gateway_parking_statements = flatten([for worker in var.worker[*] : module.worker[0].parking_statements if local.gateways_use_parking])

  # With the API, the worker's shared sections already include `[parking]`.
  gateway_parking = local.reports_rejections && !local.has_api ? { toml = module.worker[0].parking_toml } : null
}
