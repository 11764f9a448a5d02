# Renders the gateway's configuration as TOML that `hookgate check` accepts, and enforces the minimum claim TTL.
#
# This module creates no resources and calls no API, so it can be evaluated before anything exists.

locals {
  day = 86400

  # A claim must outlive its queue message: the queue's retention, plus the dead-letter queue's retention (which starts
  # from zero for FIFO queues), plus one day. Otherwise a retry could be queued as a new event while the first message
  # is still waiting. The gateway also rejects a shorter TTL.
  retained  = var.retention_seconds + var.dead_letter_retention_seconds
  least_ttl = local.retained + local.day

  # The default adds one more day as a margin, like the gateway's `claim_ttl = "auto"`.
  claim_ttl = coalesce(var.claim_ttl_seconds, max(local.least_ttl + local.day, var.retry_window_seconds + local.day))

  low_water = coalesce(module.inputs.pressure.low_water, floor(module.inputs.pressure.high_water * 4 / 5))

  # A JSON string, number, boolean or list of strings is also valid TOML.
  lines = { for section, values in local.sections : section => [for key, value in values : "${key} = ${jsonencode(value)}" if value != null] }

  sections = {
    server = merge(
      {
        listen          = "0.0.0.0:${var.port}"
        drain_delay     = "${var.drain_delay_seconds}s"
        tls_certificate = try("env:${module.inputs.tls.certificate}", null)
        tls_key         = try("env:${module.inputs.tls.key}", null)
      },
      # Unset attributes are null. Drop them so that they do not override the values above.
      { for key, value in module.inputs.server : key => value if value != null },
    )
    # Listens on all interfaces for the load balancer's health checks. Security groups block all other clients.
    admin = { listen = "0.0.0.0:${var.admin_port}", idle_metrics = var.idle_metrics ? null : false }
    plugins = merge(
      { directory = var.plugin_directory },
      { for key, value in merge({}, module.inputs.plugins) : key => value if value != null && key != "pinned" },
      { for name, digest in try(coalesce(module.inputs.plugins.pinned), {}) : "pinned.${jsonencode(name)}" => digest },
    )
    store = { kind = module.inputs.configuration_redis == null ? "dynamodb" : "redis", claim_ttl = "${local.claim_ttl}s" }
    "store.dynamodb" = {
      table = module.inputs.configuration_redis == null ? var.table : null
    }
    "store.redis" = {
      nodes         = try(module.inputs.configuration_redis.nodes, null)
      password      = try("env:${module.inputs.configuration_redis.password}", null)
      wait_replicas = try(module.inputs.configuration_redis.wait_replicas, null)
      key_prefix    = try(module.inputs.configuration_redis.key_prefix, null)
    }
    queue = {
      kind        = "sqs"
      max_message = "${floor(var.max_message_bytes / 1024)}KiB"
    }
    "queue.sqs" = merge({ url = var.queue_url }, module.inputs.sqs)
    "queue.pressure" = {
      high_water = module.inputs.pressure.high_water
      low_water  = local.low_water
    }
    aws = {
      region         = var.region
      endpoint       = var.endpoint
      secret_refresh = var.secret_refresh_seconds == null ? null : "${var.secret_refresh_seconds}s"
    }
  }

  sources = merge([
    for tenant, sources in module.inputs.tenants : {
      for name, source in sources : "tenants.${tenant}.sources.${name}" => concat(
        [for key, value in source : "${key} = ${jsonencode(value)}" if value != null && !contains(["secrets", "key_forms", "options", "client_certificate", "recover"], key)],
        [for key, names in source.secrets : "secrets.${key} = ${jsonencode([for name in names : strcontains(name, ":") ? name : "env:${name}"])}"],
        [for key, form in source.key_forms : "key_forms.${key} = ${jsonencode(form)}"],
        [for key, value in source.options : "options.${key} = ${jsonencode(value)}"],
        [for client in source.client_certificate[*] : "client_certificate.authority = ${jsonencode(can(regex(":|-----BEGIN", client.authority)) ? client.authority : "env:${client.authority}")}"],
        [for client in source.client_certificate[*] : "client_certificate.names = ${jsonencode(client.names)}"],
        [for client in source.client_certificate[*] : "client_certificate.allow_server_auth = ${client.allow_server_auth}" if client.allow_server_auth != null],
        [for recover in source.recover[*] : "recover.credential = ${jsonencode(strcontains(recover.credential, ":") ? recover.credential : "env:${recover.credential}")}"],
        flatten([
          for recover in source.recover[*] : [
            for key, value in recover : "recover.${key} = ${key == "max_per_second" ? jsonencode(try(tonumber(value), value)) : jsonencode(value)}"
            if value != null && key != "credential"
          ]
        ]),
      )
    }
  ]...)

  order = ["server", "admin", "plugins", "store", "store.dynamodb", "store.redis", "queue", "queue.sqs", "queue.pressure", "aws"]

  section_tables = concat(
    [for section in local.order : "[${section}]\n${join("\n", local.lines[section])}\n" if length(local.lines[section]) > 0],
    [
      for name, queue in module.inputs.configuration_separate_queues : join("", [
        "[queue.sqs.separate.${name}]\nurl = ${jsonencode(queue.url)}\ntenants = ${jsonencode(queue.tenants)}\n",
        local.api_has_worker && queue.dead_letter_url != null ? "dead_letters = ${jsonencode(queue.dead_letter_url)}\n" : "",
      ])
    ],
    var.payloads[*].toml,
    var.history[*].toml,
    var.parking[*].toml,
    local.api_tables,
  )
  source_tables = [for path in sort(keys(local.sources)) : "[${path}]\n${join("\n", local.sources[path])}\n"]

  # Gateways reload these tables without a restart.
  reloaded_tables = "^(limits$|tenants\\.)"

  toml = join("\n", compact([module.sections.toml, module.tenants.toml]))

  # The first plan knows the sources but not the queue URL, so the size check cannot use the complete text. A
  # separate queue needs more than 100 bytes besides its tenants.
  source_bytes = length(jsonencode(module.tenants.toml)) + sum(concat([0], [for queue in module.inputs.configuration_separate_queues : 100 + length(jsonencode(queue.tenants))]))
  secret_bytes = length(jsonencode([for name in local.needed : { name = name, valueFrom = "arn:aws:secretsmanager:us-east-1:123456789012:secret:a-123456" }]))

  # A task definition is limited to 65536 bytes. The other sections, the two containers and the collector's settings use
  # more than 4000 of them.
  most_source_bytes = 61440

  # All secret names: environment variables, and references (which contain a colon).
  secrets = flatten([
    for sources in values(module.inputs.tenants) : [
      for source in values(sources) : [
        values(source.secrets),
        source.recover[*].credential,
        [for client in source.client_certificate[*] : client.authority if !strcontains(client.authority, "-----BEGIN")],
      ]
    ]
  ])

  # The environment variables that the sources, TLS, Redis, the history, the management API and `settings` need.
  needed = distinct(concat(
    [for name in local.secrets : name if !strcontains(name, ":")],
    module.inputs.tls == null ? [] : [module.inputs.tls.certificate, module.inputs.tls.key],
    try(module.inputs.configuration_redis.password, null) == null ? [] : [module.inputs.configuration_redis.password],
    var.history == null ? [] : keys(var.history.secret_arns),
    local.api_variables,
    var.settings.variables,
  ))
}

module "sections" {
  source = "../toml-merge"

  toml    = join("\n", local.section_tables)
  entries = [for entry in var.settings.entries : entry if !can(regex(local.reloaded_tables, entry.table))]
}

module "tenants" {
  source = "../toml-merge"

  toml    = join("\n", concat(local.limit_tables, local.account_tables, local.source_tables))
  entries = [for entry in var.settings.entries : entry if can(regex(local.reloaded_tables, entry.table))]
}

check "high_water" {
  assert {
    condition     = module.inputs.pressure.high_water <= 120000
    error_message = "pressure.high_water is ${module.inputs.pressure.high_water}, but SQS FIFO looks for available messages among the first 120000 only. A long backlog for one ordering key would block all keys after it.\nhint: use at most 120000. Above that depth, providers are asked to retry later."
  }
}
