variable "tenants" {
  description = "Webhook sources, keyed by tenant name and then source name. The attributes are the keys of `[tenants.TENANT.sources.SOURCE]` in docs/reference/configuration.md, except that `secrets`, `recover.credential` and `client_certificate.authority` name environment variables without `env:` and cannot refer to files."
  type        = any

  validation {
    condition = alltrue(flatten([
      for tenant, sources in var.tenants : [
        for name in concat([tenant], keys(sources)) : can(regex("^[a-z0-9][a-z0-9-]{0,62}$", name))
      ]
    ]))
    error_message = "Invalid tenant or source names: ${join(", ", distinct(flatten([for tenant, sources in var.tenants : [for name in concat([tenant], keys(sources)) : name if !can(regex("^[a-z0-9][a-z0-9-]{0,62}$", name))]])))}.\nhint: use 1 to 63 lower-case letters, digits and hyphens, and do not start with a hyphen."
  }

  validation {
    condition     = alltrue(flatten([for sources in values(var.tenants) : [for source in values(sources) : [for key in flatten([for table in ["secrets", "key_forms", "options"] : try(keys(source[table]), [])]) : can(regex("^[A-Za-z0-9_-]+$", key))]]]))
    error_message = "A key in `secrets`, `key_forms` or `options` contains characters other than letters, digits, `_` and `-`.\nhint: use the spelling from the plugin's manifest, which `hookgate plugin inspect` shows."
  }

  validation {
    condition     = alltrue([for name in flatten([for sources in values(var.tenants) : [for source in values(sources) : [try(values(source.secrets), []), try(source.recover[*].credential, [])]]]) : can(regex("^([^:]+|(secretsmanager|ssm):[^#]+(#.+)?)$", name))])
    error_message = "A source's secret or `recover.credential` is neither an environment variable nor a reference.\nhint: write \"NAME\", \"secretsmanager:NAME\", \"secretsmanager:NAME#key\" or \"ssm:NAME\"."
  }

  validation {
    condition     = alltrue(flatten([for sources in values(var.tenants) : [for source in values(sources) : [for overload in try(source.overload[*], []) : contains(["reject", "spill"], overload)]]]))
    error_message = "A source has an unknown `overload`.\nhint: use \"reject\" or \"spill\"."
  }

  validation {
    condition     = var.payloads != null || !anytrue(flatten([for sources in values(var.tenants) : [for source in values(sources) : try(source.overload == "spill", false)]]))
    error_message = "A source has `overload = \"spill\"`, but the payload store is off.\nhint: turn `payloads` on, or remove `overload`."
  }

  validation {
    condition = alltrue(flatten([
      for sources in values(var.tenants) : [
        for source in values(sources) : [
          for size in try(source.max_body[*], []) :
          can(regex(local.size_pattern, size)) && try(regex("[0-9.]+", size) * local.size_units[regex("[kmg]i?|b", lower(size))] <= 32 * local.size_units.mi, false)
        ]
      ]
    ]))
    error_message = "A source has an invalid `max_body`.\nhint: use a size above 0 with a unit, up to \"32MiB\"."
  }

  validation {
    condition = alltrue(flatten([
      for sources in values(var.tenants) : [
        for source in values(sources) :
        [length(source.allow_from) > 0, [for entry in source.allow_from : can(cidrhost(strcontains(entry, "/") ? entry : "${entry}/32", 0))]]
        if try(source.allow_from != null, false)
      ]
    ]))
    error_message = "A source's `allow_from` is empty or has an invalid entry.\nhint: list IP addresses or CIDR blocks, as in [\"192.0.2.0/24\"], or omit it to allow every sender."
  }
}

variable "limits" {
  description = "Default limits of each tenant, for the `[limits]` section (see docs/guides/limits.md). `rate` is a number of new events per second, or a string such as `600/m`. `rate` and `burst` apply to each gateway task separately, unless `scope` is `fleet`. That scope, `max_backlog` and `max_stored` need `parking` or `api.worker_toml`."
  type        = any
  default     = {}
}

variable "tenant_limits" {
  description = "Overrides of `limits` except `scope`, keyed by tenant name. A tenant's `rate` also replaces the default `burst`, and `rate = 0` means no limit."
  type        = any
  default     = {}

  validation {
    condition     = length(setsubtract(keys(var.tenant_limits), keys(var.tenants))) == 0
    error_message = "tenant_limits names unknown tenants: ${join(", ", setsubtract(keys(var.tenant_limits), keys(var.tenants)))}.\nhint: use the keys of `tenants`."
  }
}

variable "tenant_accounts" {
  description = "Lists of the accounts whose events belong to a tenant, keyed by tenant name and then by shared source, as `OWNER/SOURCE` (see docs/guides/accounts.md). A tenant without sources of its own is `{}` in `tenants`."
  type        = any
  default     = {}

  validation {
    condition     = length(setsubtract(keys(var.tenant_accounts), keys(var.tenants))) == 0
    error_message = "tenant_accounts names unknown tenants: ${join(", ", setsubtract(keys(var.tenant_accounts), keys(var.tenants)))}.\nhint: use the keys of `tenants`. Add a tenant without sources there as `NAME = {}`."
  }

  validation {
    condition     = alltrue(flatten([for sources in values(var.tenant_accounts) : [for source in keys(sources) : can(regex("^[a-z0-9][a-z0-9-]{0,62}/[a-z0-9][a-z0-9-]{0,62}$", source))]]))
    error_message = "A key in tenant_accounts does not name a source.\nhint: write it as \"OWNER/SOURCE\", in quotes and in lower case."
  }

  validation {
    condition     = alltrue([for account in flatten([for sources in values(var.tenant_accounts) : values(sources)]) : can(regex("^\\P{Cc}{1,256}$", trimspace(account)))])
    error_message = "An account in tenant_accounts is invalid.\nhint: use one line of 1 to 256 bytes, without control characters."
  }
}

variable "settings" {
  description = "The output `gateway` of modules/settings. Default: no further keys."
  type = object({
    entries    = optional(list(object({ table = string, header = string, key = string, value = string })), [])
    variables  = optional(list(string), [])
    references = optional(list(string), [])
  })
  default  = {}
  nullable = false
}

variable "table" {
  description = "Name of the DynamoDB claim table. Required unless `redis` is set."
  type        = string
  default     = null
}

variable "redis" {
  description = "Redis claim store, as an alternative to DynamoDB: the server URLs, the environment variable that contains the password, and the number of replicas that must confirm a write."
  type        = any
  default     = null
}

variable "queue_url" {
  description = "The queue's URL."
  type        = string
}

variable "separate_queues" {
  description = "The `url` and `tenants` of each separate queue, keyed by name. The queues must have the shared queue's region, retention and maximum message size. `dead_letter_url` is for workers that read this configuration."
  type        = any
  default     = {}

  validation {
    condition     = alltrue([for name in keys(var.separate_queues) : can(regex("^[a-z0-9][a-z0-9-]{0,62}$", name))])
    error_message = "A name in separate_queues is invalid.\nhint: use 1 to 63 lower-case letters, digits and hyphens, and do not start with a hyphen."
  }

  validation {
    # The tenants of the management API are not known here.
    condition     = var.api != null || length(setsubtract(flatten([for queue in values(var.separate_queues) : try(tolist(toset(coalesce(queue.tenants))), [])]), keys(var.tenants))) == 0
    error_message = "separate_queues names unknown tenants: ${join(", ", setsubtract(flatten([for queue in values(var.separate_queues) : try(tolist(toset(coalesce(queue.tenants))), [])]), keys(var.tenants)))}.\nhint: use the keys of `tenants`."
  }

  validation {
    condition     = length(flatten([for queue in values(var.separate_queues) : try(tolist(toset(coalesce(queue.tenants))), [])])) == length(toset(flatten([for queue in values(var.separate_queues) : try(tolist(toset(coalesce(queue.tenants))), [])])))
    error_message = "These tenants are in more than one separate queue: ${join(", ", [for tenant in distinct(flatten([for queue in values(var.separate_queues) : try(tolist(toset(coalesce(queue.tenants))), [])])) : tenant if length([for name, queue in var.separate_queues : name if try(contains(queue.tenants, tenant), false)]) > 1])}.\nhint: list each tenant in only one queue."
  }
}

variable "max_message_bytes" {
  description = "Maximum message size of the queue."
  type        = number
  default     = 262144
}

variable "retention_seconds" {
  description = "How long the queue keeps messages."
  type        = number
}

variable "dead_letter_retention_seconds" {
  description = "How long the dead-letter queue retains a message, counted from its arrival there."
  type        = number
}

variable "claim_ttl_seconds" {
  description = "How long an event is remembered for deduplication. Default: the retention of both queues plus two days, or `retry_window_seconds` plus one day if that is longer."
  type        = number
  default     = null
}

variable "retry_window_seconds" {
  description = "The longest time for which any provider retries a delivery. Most stop within three days, but DocuSign retries for 15 days and Amazon SNS for 23. For such a source, raise this value or set `claim_ttl = \"auto\"` on the source. `hookgate check` reports sources whose provider retries for longer."
  type        = number
  default     = 259200
}

variable "region" {
  description = "AWS region of the table and the queue."
  type        = string
}

variable "endpoint" {
  description = "Endpoint URL of an AWS emulator. Default: the real AWS endpoints."
  type        = string
  default     = null
}

variable "tls" {
  description = "Names of the environment variables that contain the PEM certificate and key. Default: the gateway does not serve TLS."
  type        = any
  default     = null
}

variable "port" {
  description = "Port on which the gateway receives webhooks."
  type        = number
  default     = 8080
}

variable "admin_port" {
  description = "Port for health checks and metrics."
  type        = number
  default     = 8081
}

variable "idle_metrics" {
  description = "Whether sources and destinations without activity have metrics (see docs/operations/monitoring.md). `true` omits the key `admin.idle_metrics`, for an image that does not know it."
  type        = bool
  default     = false
  nullable    = false
}

variable "plugin_directory" {
  description = "Directory in the image that contains your custom plugins."
  type        = string
  default     = "/plugins"
}

variable "drain_delay_seconds" {
  description = "How long a gateway keeps serving after SIGTERM."
  type        = number
  default     = 10
}

variable "server" {
  description = "Limits and trusted proxies for the `[server]` section (see docs/reference/configuration.md)."
  type        = any
  default     = {}

  validation {
    condition     = alltrue([for entry in try(coalesce(var.server.trusted_proxies), []) : can(cidrhost(strcontains(entry, "/") ? entry : "${entry}/32", 0))])
    error_message = "server.trusted_proxies has an invalid entry.\nhint: list IP addresses or CIDR blocks, as in [\"10.0.0.0/24\"]."
  }

  validation {
    condition     = contains(["x-forwarded-for", "forwarded"], try(coalesce(var.server.forwarded_header), "forwarded"))
    error_message = "Unknown server.forwarded_header.\nhint: use \"x-forwarded-for\" or \"forwarded\"."
  }
}

variable "plugins" {
  description = "Keys of the `[plugins]` section (see docs/reference/configuration.md). `directory` defaults to `plugin_directory`."
  type        = any
  default     = {}
}

variable "sqs" {
  description = "Message batching settings for the `[queue.sqs]` section. A longer `linger` results in fewer SQS requests, and SQS charges per request."
  type        = any
  default     = {}
}

variable "pressure" {
  description = "Queue depths, in messages, at which the gateways reject new events. At `low_water` (default: four fifths of `high_water`) they reject tenants that exceed their fair share. At `high_water` they reject all tenants."
  type        = any
  default     = {}
}

variable "secret_refresh_seconds" {
  description = "How often gateways re-read secrets that are given as references. Default: every minute."
  type        = number
  default     = null

  validation {
    condition     = var.secret_refresh_seconds == null || can(regex("^[0-9]+$", var.secret_refresh_seconds))
    error_message = "secret_refresh_seconds is negative or fractional.\nhint: use whole seconds, such as 300."
  }
}

variable "in_s3" {
  description = "Whether the configuration is stored in S3. If so, the size limit of a task definition does not apply to it."
  type        = bool
  default     = false
}

variable "payloads" {
  description = "The output `client` of modules/bucket. Default: no payload store."
  type        = object({ toml = string })
  default     = null
}

variable "history" {
  description = "The output `client` of modules/history. Default: no history."
  type        = object({ toml = string, secret_arns = map(string) })
  default     = null
}

variable "parking" {
  description = "Lets the gateways report rejecting and silent sources, recover missed webhooks, share rates and read the size of backlogs. `toml` is the output `parking_toml` of modules/worker, and the gateways need its `parking_statements`. Omit it with `api.worker_toml`, which has the same section."
  type        = object({ toml = string })
  default     = null
}

variable "api" {
  description = "Settings of the management API. `database` is a name in `[databases]`, such as `history`. `admin_token` and `encryption_keys` are environment variables. `console_url` is the HTTPS URL, without a path, that portal links start with. With `has_worker`, the API's tenants may have destinations, and `worker_toml` is the output `shared_toml` of modules/worker. Default: no API."
  type        = any
  default     = null

  validation {
    condition     = var.api == null ? true : try(length(var.api.encryption_keys) > 0, false)
    error_message = "The management API needs at least one encryption key.\nhint: store the output of `openssl rand -hex 32` in a secret, and write encryption_keys = [\"API_ENCRYPTION_KEY\"]."
  }

  validation {
    # A value from `openssl rand -hex` can look like a name.
    condition     = var.api == null ? true : try(alltrue([for name in flatten([var.api.encryption_keys, try(var.api.admin_token[*], [])]) : can(regex("^[A-Za-z_][A-Za-z0-9_]*$", name)) && !can(regex("^[0-9a-fA-F]{16,}$", name))]), true)
    error_message = "api.admin_token and api.encryption_keys must be names of secrets, not their values.\nhint: store each value in a secret, and write admin_token = \"API_ADMIN_TOKEN\"."
  }

  validation {
    condition     = var.api == null ? true : try(!contains(var.api.encryption_keys, var.api.admin_token), true)
    error_message = "api.admin_token is also in api.encryption_keys, so the API's clients would have an encryption key.\nhint: use separate secrets."
  }

  validation {
    condition     = var.api == null ? true : can(regex("^https://[A-Za-z0-9.-]+(:[0-9]+)?(/[A-Za-z0-9/._~%-]*)?$", var.api.ingress_url))
    error_message = "api.ingress_url must be the HTTPS URL at which providers reach the gateways, without `/in` and without a query.\nhint: write it as \"https://hooks.example.com\"."
  }

  validation {
    condition     = try(var.api.console_url, null) == null || can(regex("^https://[A-Za-z0-9.-]+(:[0-9]+)?/?$", var.api.console_url))
    error_message = "api.console_url must be the HTTPS URL at which browsers reach the console, without `/console` or any other path, and without a query or a fragment.\nhint: write it as \"https://portal.example.com\"."
  }

  validation {
    condition     = try(var.api.audit_retention_days >= 1 && floor(var.api.audit_retention_days) == var.api.audit_retention_days, true)
    error_message = "api.audit_retention_days must be a whole number of at least 1.\nhint: omit it to keep the audit log for 365 days."
  }
}
