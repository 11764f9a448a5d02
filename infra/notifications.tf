# Gateways report `hookgate.source.rejecting` through the parking table, if a route subscribes to this notification.
# They also keep the time of a source's latest event there if the source has `expect_every`. The metric needs that even without a route.

locals {
  route_types = flatten([
    [for worker in module.inputs.worker[*] : [for route in worker.routes : concat([route.type], coalesce(route.types, []))]],
    module.settings.route_types,
  ])
  notification_types = [for type in compact(local.route_types) : type if startswith(type, "hookgate.")]
  reports_rejections = anytrue([for type in local.notification_types : startswith("hookgate.source.rejecting", split("*", type)[0])])

  watches_sources = module.settings.watches_sources || anytrue(flatten([
    for sources in values(module.inputs.tenants) : [for source in values(sources) : source.expect_every != null]
  ]))
}
