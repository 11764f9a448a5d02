# Renders the worker's configuration as TOML that `hookgate-worker check` accepts.

locals {
  # A JSON string, number, boolean or list of strings is also valid TOML.
  lines = { for section, values in local.sections : section => [for key, value in values : "${key} = ${jsonencode(value)}" if value != null] }

  sections = {
    queue = merge(
      {
        url          = var.queue_url
        dead_letters = var.dead_letter_url
        region       = local.region
        drain        = "${var.drain_seconds}s"
      },
      var.queue,
    )
    retry = var.retry
    parking = {
      table  = module.parking.table
      region = local.region
    }
    # The admin listener has no authentication, so only the task's own containers may reach it.
    admin = { listen = "127.0.0.1:${var.admin_port}" }
  }

  destinations = {
    for name, destination in var.destinations : name =>
    [for key, value in destination : "${key} = ${jsonencode(value)}" if value != null && key != "secrets"]
  }

  signed = {
    for name, destination in var.destinations : name => concat(
      local.destinations[name],
      [for names in [destination.secrets] : "secrets = ${jsonencode([for variable in names : "env:${variable}"])}" if length(names) > 0],
    )
  }

  routes = [for route in var.routes : [for key, value in route : "${key} = ${jsonencode(value)}" if value != null]]

  order = ["queue", "retry", "parking", "admin"]

  # `parked_toml` omits the secret references, because `hookgate-worker parked` on an operator's machine does not sign
  # requests.
  toml        = join("\n", concat(local.heads, [for name in keys(local.signed) : "[destinations.${name}]\n${join("\n", local.signed[name])}\n"], local.tails))
  parked_toml = join("\n", concat(local.heads, [for name in keys(local.destinations) : "[destinations.${name}]\n${join("\n", local.destinations[name])}\n"], local.tails))

  heads = [for section in local.order : "[${section}]\n${join("\n", local.lines[section])}\n" if length(local.lines[section]) > 0]
  tails = [for lines in local.routes : "[[routes]]\n${join("\n", lines)}\n"]

  # The worker receives only the secrets that its configuration refers to.
  needed      = distinct(flatten([for destination in values(var.destinations) : destination.secrets]))
  secret_arns = { for name in local.needed : name => var.secret_arns[name] if contains(keys(var.secret_arns), name) }
}
