# Renders the configurations of the worker and the relay as TOML that `hookgate check` accepts.

locals {
  # A JSON string, number, boolean or list of strings is also valid TOML.
  lines = { for section, values in local.sections : section => [for key, value in values : "${key} = ${jsonencode(value)}" if value != null] }

  sections = {
    queue       = { kind = "sqs" }
    "queue.sqs" = { url = var.queue_url }
    aws         = { region = local.region }
    limits      = { scope = var.limit_scope }
    worker      = merge(var.queue, { dead_letters = var.dead_letter_url, drain = "${var.drain_seconds}s", admin_listen = local.admin_listen })
    retry       = var.retry
    parking     = { table = module.parking.table, region = local.region }
  }

  # Attributes of a destination that are tables or may name a secret, and therefore cannot be written as JSON.
  converted = concat(local.nested_tables, ["secret_url", "transform", "merge", "secrets", "headers", "secret_headers", "basic_auth", "oauth2", "certificate_authorities", "client_certificate", "client_key", "proxy"])

  # The ports of proxies that are given as URLs. Any other `proxy` is the name of a secret.
  proxy_ports = {
    for name, destination in var.destinations : name => tonumber(regex(":([0-9]+)/?$", destination.proxy)[0])
    if can(regex("^http://.*:[0-9]+/?$", destination.proxy))
  }
  all_proxy_ports = merge(local.proxy_ports, {
    for name, destination in var.destinations : "${name}.refetch" => tonumber(regex(":([0-9]+)/?$", destination.refetch.proxy)[0])
    if can(regex("^http://.*:[0-9]+/?$", destination.refetch.proxy))
  })

  # For each destination, the TOML keys that refer to one secret, and the name of that secret. Header and parameter
  # names are quoted, because a dot in a bare key would start a table.
  references = {
    for name, destination in var.destinations : name => {
      for key, variable in merge(
        { for header, variable in destination.secret_headers : "secret_headers.${jsonencode(header)}" => variable },
        { for setting in local.nested_settings[name] : setting.key => setting.value if setting.is_secret },
        {
          url                     = destination.secret_url
          "basic_auth.password"   = try(destination.basic_auth.password, null)
          "oauth2.client_secret"  = try(destination.oauth2.client_secret, null)
          certificate_authorities = destination.certificate_authorities
          client_certificate      = destination.client_certificate
          client_key              = destination.client_key
          proxy                   = contains(keys(local.proxy_ports), name) ? null : destination.proxy
        },
      ) : key => variable if variable != null
    }
  }

  # A merge without settings still needs its table, or the destination would use the inbox.
  merge_lines = {
    for name, destination in var.destinations : name => flatten([
      for table in destination.merge[*] :
      coalescelist([for key, value in table : "merge.${key} = ${jsonencode(value)}" if value != null], ["merge = {}"])
    ])
  }

  # The lines of each destination that are valid without its secrets.
  without_secrets = {
    for name, destination in var.destinations : name => concat(
      # A rate without a period is written as a number, which earlier releases require.
      [
        for key, value in destination : "${key} = ${key == "max_per_second" ? jsonencode(try(tonumber(value), value)) : jsonencode(value)}"
        if value != null && !contains(local.converted, key)
      ],
      local.merge_lines[name],
      [for header, value in destination.headers : "headers.${jsonencode(header)} = ${jsonencode(value)}"],
      contains(keys(local.proxy_ports), name) ? ["proxy = ${jsonencode(destination.proxy)}"] : [],
    )
  }

  with_secrets = {
    for name, destination in var.destinations : name => concat(
      local.without_secrets[name],
      [for transform in destination.transform[*] : "transform = ${jsonencode(transform)}"],
      [
        for setting in local.nested_settings[name] :
        "${setting.key} = ${setting.key == "refetch.max_per_second" ? jsonencode(try(tonumber(setting.value), setting.value)) : jsonencode(setting.value)}"
        if !setting.is_secret
      ],
      [for names in [destination.secrets] : "secrets = ${jsonencode([for variable in names : "env:${variable}"])}" if length(names) > 0],
      [for basic_auth in destination.basic_auth[*] : "basic_auth.user = ${jsonencode(basic_auth.user)}"],
      flatten([
        for oauth2 in destination.oauth2[*] : [
          [for key, value in oauth2 : "oauth2.${key} = ${jsonencode(value)}" if value != null && !contains(["client_secret", "parameters"], key)],
          [for key, value in oauth2.parameters : "oauth2.parameters.${jsonencode(key)} = ${jsonencode(value)}" if value != null],
        ]
      ]),
      [for key, variable in local.references[name] : "${key} = ${jsonencode("env:${variable}")}"],
    )
  }

  # `parked_toml` needs a target for each destination, but never connects to it.
  parked_lines = {
    for name, destination in var.destinations : name => concat(
      local.without_secrets[name],
      destination.secret_url != null ? ["url = \"https://unused.invalid\""] : [],
      [for kafka in destination.kafka[*] : "kafka = { brokers = ${jsonencode(kafka.brokers)}, topic = ${jsonencode(kafka.topic)} }"],
    )
  }

  # An attribute cannot be either a string or a list, so `sources` and `types` stand for the lists.
  routes = [for route in var.routes : [for key, value in route : "${lookup({ sources = "source", types = "type" }, key, key)} = ${jsonencode(value)}" if value != null]]

  # The names of the destinations and databases that each service uses. `declared_for` omits those of `settings`.
  relayed    = flatten(var.relay[*].to)
  routed     = flatten([var.routes[*].to, var.settings.routed])
  relay_only = var.relay == null ? toset([]) : setsubtract(local.relayed, local.routed)
  declared_for = merge(
    { worker = sort(setsubtract(keys(var.destinations), local.relay_only)) },
    { for relay in var.relay[*] : "relay" => sort(setintersection(keys(var.destinations), relay.to)) },
  )
  destinations_of = merge(local.declared_for, { worker = sort(concat(local.declared_for.worker, var.settings.destinations)) })
  databases_of = {
    for service, names in local.declared_for : service => sort(setintersection(
      keys(var.databases),
      compact(service == "relay" ? var.relay[*].database : concat([for name in names : var.destinations[name].database], var.settings.databases)),
    ))
  }

  # Everything but `sections`, the separate queues and the history. Those contain URLs that a first plan does not know.
  bodies = {
    for service, names in local.declared_for : service => concat(
      [for name in local.databases_of[service] : "[databases.${name}]\n${join("\n", local.database_lines[name])}\n"],
      [for name in names : "[destinations.${name}]\n${join("\n", local.with_secrets[name])}\n"],
      service == "relay" ? [] : local.tails,
    )
  }

  tomls = merge(
    { worker = local.has_api ? var.api_configuration.toml : module.toml["worker"].toml },
    { for relay in var.relay[*] : "relay" => module.toml["relay"].toml },
  )

  # `parked_toml` omits the secret references, because `hookgate parked` on an operator's machine connects to
  # neither destinations nor databases. A database's `url` is required, so it gets a placeholder. The history keeps its
  # references, because `parked skip` and `parked drop` record there which events they remove. The payload store is
  # omitted, because only workers read and delete its objects.
  parked_body = concat(
    [for name in local.databases_of.worker : "[databases.${name}]\nurl = \"postgres://unused@unused.invalid/unused\"\n"],
    [for name in local.declared_for.worker : "[destinations.${name}]\n${join("\n", local.parked_lines[name])}\n"],
    local.tails,
  )

  separate_tables = [
    for name, queue in var.separate_queues :
    "[queue.sqs.separate.${name}]\nurl = ${jsonencode(queue.url)}\ndead_letters = ${jsonencode(queue.dead_letter_url)}\n"
  ]

  tables = { for section, lines in local.lines : section => length(lines) > 0 ? "[${section}]\n${join("\n", lines)}\n" : "" }
  tails  = [for lines in local.routes : "[[routes]]\n${join("\n", lines)}\n"]

  # With the API, the gateways' configuration has its own version of `heads`, and includes `worker_tables`.
  heads         = concat(compact([for section in ["queue", "queue.sqs", "aws", "limits"] : local.tables[section]]), local.separate_tables, var.history[*].toml)
  worker_tables = compact([for section in ["worker", "retry", "parking"] : local.tables[section]])
  shared_toml   = join("\n", concat(local.worker_tables, local.bodies.worker))

  relay_heads = compact(concat(
    [for relay in var.relay[*] : "[outbox]\n${join("\n", [for key in ["database", "poll"] : "${key} = ${jsonencode(relay[key])}" if relay[key] != null])}\n"],
    [local.tables.retry, "[admin]\nlisten = ${jsonencode(local.admin_listen)}\n"],
  ))

  # Each service receives only the secrets that its configuration refers to.
  needed_by = {
    for service, names in local.declared_for : service => distinct(flatten([
      [for name in names : [var.destinations[name].secrets, values(local.references[name])]],
      [for name in local.databases_of[service] : local.database_secrets[name]],
      [for history in var.history[*] : keys(history.secret_arns) if service == "worker"],
      [for api in var.api[*] : api.encryption_keys if service == "worker"],
      [for name in var.environment_secrets : name if service == "worker"],
      service == "worker" ? var.settings.variables : var.settings.relay_variables,
    ]))
  }
  needed      = distinct(flatten(values(local.needed_by)))
  secret_arns = { for name in local.needed : name => var.secret_arns[name] if contains(keys(var.secret_arns), name) }

  container_secrets = {
    for service, names in local.needed_by : service => [for name, arn in local.secret_arns : { name = name, valueFrom = arn } if contains(names, name)]
  }

  # A lower bound on the size of each task definition, from values that a first plan knows. The rest of a task
  # definition needs more than 2500 bytes, and a secret's entry needs more than 70 besides its name.
  task_bytes = {
    for service, body in local.bodies : service =>
    length(jsonencode(join("\n", concat(body, [for entry in var.settings.entries : "${entry.key} = ${entry.value}" if service == "worker" && !local.has_api])))) + sum(concat([2500], [for name in local.needed_by[service] : length(name) + 70]))
  }
}

module "max_age" {
  source = "../duration"

  # The worker's default applies if `max_age` is not set.
  text = var.retry.max_age == null ? "3days" : var.retry.max_age
}
