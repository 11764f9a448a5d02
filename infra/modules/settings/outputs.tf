output "problems" {
  description = "One message for each mistake in `settings`. The caller must fail the plan if there is any, because the other outputs omit those keys."
  value       = local.problems
}

output "gateway" {
  description = "The entries of the gateways' configuration, and their secrets, for `settings` in modules/configuration."
  value = {
    entries    = [for entry in local.entries : entry if contains(["gateway", "both"], entry.role) || (var.has_api && entry.role == "worker")]
    variables  = local.variables.gateway
    references = local.references.gateway
  }
}

output "worker" {
  description = "The entries of the workers' and the relay's configurations, and their secrets, destinations and databases, for `settings` in modules/worker."
  value = {
    entries = [for entry in local.entries : entry if entry.role != "gateway"]
    # An operator's commands need each destination's name, but never connect to it.
    operator_entries = concat(
      [for node in local.destinations : { table = node.name, header = "[${node.name}]", key = "url", value = "\"https://unused.invalid\"" }],
      [for entry in local.entries : entry if startswith(entry.header, "[[")],
    )
    variables       = local.variables.worker
    relay_variables = [for value in [for key in local.accepted : key.value if contains(["admin.token", "aws.proxy"], key.name)] : trimprefix(value, "env:") if startswith(value, "env:")]
    admin_token     = local.admin_token
    references      = local.references.worker
    destinations    = local.destination_names
    databases       = [for key in local.database_uses : key.value]
    routed          = [for target in local.targets : target.name]
    has_routes      = length(local.routes) > 0
    queues          = [for key in local.accepted : key.value if endswith(key.pattern, "destinations.*.queue")]
    stages          = local.stages
  }
}

output "admin_token" {
  description = "The environment variable of `admin.token`, or null, for `admin_token` in modules/service."
  value       = local.admin_token
}

output "sources" {
  description = "The keys of each source on which the load balancer depends. `allow_from` and `client_certificate` are true or null."
  value = [
    for node in local.sources : {
      plugin             = try(local.values["${node.name}.plugin"], null)
      options            = { for key in local.accepted : reverse(key.path)[0] => try(tostring(key.value), jsonencode(key.value)) if startswith(key.name, "${node.name}.options.") }
      allow_from         = contains(local.given_names, "${node.name}.allow_from") ? true : null
      client_certificate = contains(local.given_names, "${node.name}.client_certificate.authority") ? true : null
    }
  ]
}

output "route_types" {
  description = "The patterns for event types in all routes."
  value       = flatten([for key in local.accepted : key.value if endswith(key.pattern, "routes.*.type")])
}

output "limits_storage" {
  description = "Whether `max_backlog` or `max_stored` is set, for which the gateways read the parking table."
  value       = anytrue([for key in local.accepted : can(regex("limits\\.max_(backlog|stored)$", key.pattern))])
}

output "watches_sources" {
  description = "Whether a source has `expect_every`, for which the gateways write to the parking table."
  value       = anytrue([for key in local.accepted : key.pattern == "tenants.*.sources.*.expect_every"])
}

output "recovers_sources" {
  description = "Whether a source has `recover`, for which the gateways write to the parking table."
  value       = anytrue([for key in local.accepted : startswith(key.pattern, "tenants.*.sources.*.recover.")])
}
