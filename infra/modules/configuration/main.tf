# The gateway's configuration, as the TOML that `hookgate check` accepts, and the rule on how long claims live.
#
# Makes nothing and asks nobody: what it says is known before anything exists.

locals {
  day = 86400

  # A claim must outlive every message that it stands for: the queue's retention, then the dead-letter queue's,
  # which starts anew in FIFO queues, then a day. Else a delivery that comes again is a new event beside a message
  # that still waits. The gateway itself refuses less.
  retained  = var.retention_seconds + var.dead_letter_retention_seconds
  least_ttl = local.retained + local.day

  # One more day as margin, as the gateway's own "auto" has it.
  claim_ttl = coalesce(var.claim_ttl_seconds, max(local.least_ttl + local.day, var.retry_window_seconds + local.day))

  low_water = coalesce(var.pressure.low_water, floor(var.pressure.high_water * 4 / 5))

  # A JSON string, number, boolean or list of strings is TOML as well.
  lines = { for section, values in local.sections : section => [for key, value in values : "${key} = ${jsonencode(value)}" if value != null] }

  sections = {
    server = merge(
      {
        listen          = "0.0.0.0:${var.port}"
        drain_delay     = "${var.drain_delay_seconds}s"
        tls_certificate = try("env:${var.tls.certificate}", null)
        tls_key         = try("env:${var.tls.key}", null)
      },
      # What is not said is null, and would take the place of the above.
      { for key, value in var.server : key => value if value != null },
    )
    # Health checks come from the load balancer; security groups let nobody else in.
    admin   = { listen = "0.0.0.0:${var.admin_port}" }
    plugins = merge({ directory = var.plugin_directory }, var.plugins)
    store   = { kind = var.redis == null ? "dynamodb" : "redis", claim_ttl = "${local.claim_ttl}s" }
    "store.dynamodb" = {
      table = var.redis == null ? var.table : null
    }
    "store.redis" = {
      nodes         = try(var.redis.nodes, null)
      password      = try("env:${var.redis.password}", null)
      wait_replicas = try(var.redis.wait_replicas, null)
      key_prefix    = try(var.redis.key_prefix, null)
    }
    queue = {
      kind        = "sqs"
      max_message = "${floor(var.max_message_bytes / 1024)}KiB"
    }
    "queue.sqs" = merge({ url = var.queue_url }, var.sqs)
    "queue.pressure" = {
      high_water = var.pressure.high_water
      low_water  = local.low_water
    }
    aws = {
      region         = var.region
      endpoint       = var.endpoint
      secret_refresh = var.secret_refresh_seconds == null ? null : "${var.secret_refresh_seconds}s"
    }
  }

  sources = merge([
    for tenant, sources in var.tenants : {
      for name, source in sources : "tenants.${tenant}.sources.${name}" => concat(
        [for key, value in source : "${key} = ${jsonencode(value)}" if value != null && !contains(["secrets", "key_forms", "options"], key)],
        [for key, names in source.secrets : "secrets.${key} = ${jsonencode([for name in names : strcontains(name, ":") ? name : "env:${name}"])}"],
        [for key, form in source.key_forms : "key_forms.${key} = ${jsonencode(form)}"],
        [for key, value in source.options : "options.${key} = ${jsonencode(value)}"],
      )
    }
  ]...)

  order = ["server", "admin", "plugins", "store", "store.dynamodb", "store.redis", "queue", "queue.sqs", "queue.pressure", "aws"]

  section_tables = [for section in local.order : "[${section}]\n${join("\n", local.lines[section])}\n" if length(local.lines[section]) > 0]
  source_tables  = [for path in sort(keys(local.sources)) : "[${path}]\n${join("\n", local.sources[path])}\n"]

  toml = join("\n", concat(local.section_tables, local.source_tables))

  # A first plan knows the sources, but not the queue's URL, and so not the whole text.
  source_bytes = length(jsonencode(join("\n", local.source_tables)))
  secret_bytes = length(jsonencode([for name in local.needed : { name = name, valueFrom = "arn:aws:secretsmanager:us-east-1:123456789012:secret:a-123456" }]))

  # Of a task definition's 65536 bytes, the other sections, both containers and the collector's settings take more than 4000.
  most_source_bytes = 61440

  # Environment variables, and references, which have a colon.
  secrets = flatten([for sources in values(var.tenants) : [for source in values(sources) : values(source.secrets)]])

  # What the sources and the servers need in their environment.
  needed = distinct(concat(
    [for name in local.secrets : name if !strcontains(name, ":")],
    var.tls == null ? [] : [var.tls.certificate, var.tls.key],
    try(var.redis.password, null) == null ? [] : [var.redis.password],
  ))
}

check "high_water" {
  assert {
    condition     = var.pressure.high_water <= 120000
    error_message = "pressure.high_water is ${var.pressure.high_water}, but SQS FIFO looks for messages to hand out in the first 120000 alone: a long backlog of one key would hold up all keys after it.\nhint: use at most 120000; from there on providers are told to come again."
  }
}
