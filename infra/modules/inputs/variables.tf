# Every default is null, so that a caller passes only the variables that it has.

variable "tenants" {
  description = "`tenants` of the root module and of modules/configuration."
  type = map(map(object({
    plugin             = string
    secrets            = optional(map(list(string)), {})
    key_forms          = optional(map(string), {})
    public_url         = optional(string)
    options            = optional(map(string), {})
    key_hosts          = optional(list(string))
    sign_challenges    = optional(bool)
    ordering           = optional(string)
    ordering_key       = optional(string)
    account            = optional(string)
    max_age            = optional(string)
    max_future         = optional(string)
    no_event_id        = optional(string)
    same_id_other_body = optional(string)
    repeat             = optional(string)
    in_flight          = optional(string)
    claim_outage       = optional(string)
    overload           = optional(string)
    max_body           = optional(string)
    redelivery         = optional(string)
    redelivery_after   = optional(string)
    claim_ttl          = optional(string)
    content_ttl        = optional(string)
    expect_every       = optional(string)
    signed_body        = optional(string)
    allow_weak_key     = optional(bool)
    keep_signature     = optional(bool)
    store_bodies       = optional(bool)
    search             = optional(list(string))
    allow_from         = optional(list(string))
    client_certificate = optional(object({ authority = string, names = list(string), allow_server_auth = optional(bool) }))
    recover            = optional(object({ credential = string, webhook = optional(string), app_id = optional(string), every = optional(string), max_per_second = optional(string), api_url = optional(string), allow_private = optional(bool) }))
  })))
  default = null
}

variable "limits" {
  description = "`limits` of the root module and of modules/configuration."
  type = object({
    rate              = optional(string)
    burst             = optional(number)
    max_body          = optional(string)
    max_spill         = optional(string)
    history_retention = optional(string)
    max_backlog       = optional(number)
    max_stored        = optional(string)
    scope             = optional(string)
  })
  default = null
}

variable "tenant_limits" {
  description = "`tenant_limits` of the root module and of modules/configuration."
  type = map(object({
    rate              = optional(string)
    burst             = optional(number)
    max_body          = optional(string)
    max_spill         = optional(string)
    history_retention = optional(string)
    max_backlog       = optional(number)
    max_stored        = optional(string)
  }))
  default = null
}

variable "tenant_accounts" {
  description = "`tenant_accounts` of the root module and of modules/configuration."
  type        = map(map(list(string)))
  default     = null
}

variable "server" {
  description = "`server` of the root module and of modules/configuration."
  type = object({
    max_body                    = optional(string)
    max_header_bytes            = optional(string)
    max_headers                 = optional(number)
    header_timeout              = optional(string)
    idle_timeout                = optional(string)
    body_timeout                = optional(string)
    min_body_rate               = optional(string)
    max_connections             = optional(number)
    max_connections_per_address = optional(number)
    max_requests                = optional(number)
    memory_budget               = optional(string)
    trusted_proxies             = optional(list(string))
    forwarded_header            = optional(string)
  })
  default = null
}

variable "plugins" {
  description = "`plugins` of the root module and of modules/configuration."
  type = object({
    fuel             = optional(number)
    memory           = optional(string)
    wall_clock       = optional(string)
    concurrent_calls = optional(number)
    output           = optional(string)
    directory        = optional(string)
    cache            = optional(string)
    runtimes         = optional(bool)
    pinned           = optional(map(string), {})
  })
  default = null
}

variable "sqs" {
  description = "`sqs` of the root module and of modules/configuration."
  type = object({
    linger  = optional(string)
    batches = optional(number)
  })
  default = null
}

variable "pressure" {
  description = "`pressure` of the root module and of modules/configuration."
  type = object({
    high_water = optional(number, 100000)
    low_water  = optional(number)
  })
  default = null
}

variable "tls" {
  description = "`tls` of the root module and of modules/configuration."
  type        = object({ certificate = string, key = string })
  default     = null
}

variable "configuration_object" {
  description = "`configuration_object` of the root module."
  type        = object({ bucket = string, key = optional(string) })
  default     = null
}

variable "redis" {
  description = "`redis` of the root module."
  type = object({
    node_type     = optional(string, "cache.t4g.small")
    replicas      = optional(number, 1)
    wait_replicas = optional(number, 1)
  })
  default = null
}

variable "separate_queues" {
  description = "`separate_queues` of the root module."
  type        = map(object({ tenants = optional(set(string), []) }))
  default     = null
}

variable "tracing" {
  description = "`tracing` of the root module."
  type = object({
    environment = optional(map(string), {})
    secrets     = optional(list(string), [])
    egress      = optional(list(object({ port = optional(number, 4318), cidrs = optional(list(string), []), security_group_id = optional(string) })), [])
  })
  default = null
}

variable "thresholds" {
  description = "`thresholds` of the root module."
  type = object({
    oldest_message_seconds = optional(number, 900)
    depth_percent          = optional(number, 70)
    percent_5xx            = optional(number, 5)
    percent_429            = optional(number, 5)
    least_deliveries       = optional(number, 20)
    plugin_faults          = optional(number)
    p99_seconds            = optional(number, 2)
    mean_step_seconds      = optional(number, 0.25)
    cache_memory_percent   = optional(number, 70)
    spill_oldest_seconds   = optional(number, 300)
  })
  default = null
}

variable "worker" {
  description = "`worker` of the root module."
  type = object({
    image           = optional(string)
    repository_arns = optional(list(string), [])
    destinations = optional(map(object({
      url                     = optional(string)
      secret_url              = optional(string)
      database                = optional(string)
      function                = optional(string)
      inbox                   = optional(bool)
      first_sequence          = optional(number)
      merge                   = optional(object({ table = optional(string), max_events = optional(number), linger = optional(string), stage = optional(string), warehouse = optional(string), region = optional(string) }))
      queue                   = optional(string)
      secrets                 = optional(list(string), [])
      timeout                 = optional(string)
      connect_timeout         = optional(string)
      max_concurrent          = optional(number)
      max_per_second          = optional(string)
      allow_private           = optional(bool)
      breaker_failures        = optional(number)
      breaker_rest            = optional(string)
      request                 = optional(string)
      wrap_cloudevents        = optional(bool)
      retry_statuses          = optional(list(string))
      park_statuses           = optional(list(string))
      headers                 = optional(map(string), {})
      secret_headers          = optional(map(string), {})
      basic_auth              = optional(object({ user = string, password = string }))
      oauth2                  = optional(object({ token_url = string, client_id = string, client_secret = string, scopes = optional(list(string)), parameters = optional(map(string), {}), credentials = optional(string) }))
      certificate_authorities = optional(string)
      client_certificate      = optional(string)
      client_key              = optional(string)
      proxy                   = optional(string)
      notify_after            = optional(string)
      template                = optional(object({ body = optional(string), format = optional(string), preset = optional(string), path = optional(string), headers = optional(map(string), {}), secret_fields = optional(map(string), {}) }))
      transform               = optional(string)
      transform_options       = optional(object({ fields = optional(list(string)), replacement = optional(string), items = optional(string), id = optional(string), type = optional(string) }))
      refetch                 = optional(object({ url = string, headers = optional(map(string), {}), secret_headers = optional(map(string), {}), basic_auth = optional(object({ user = string, password = string })), oauth2 = optional(object({ token_url = string, client_id = string, client_secret = string, scopes = optional(list(string)), parameters = optional(map(string), {}), credentials = optional(string) })), certificate_authorities = optional(string), proxy = optional(string), allow_private = optional(bool), timeout = optional(string), max_per_second = optional(string), breaker_failures = optional(number), breaker_rest = optional(string), max_body = optional(string) }))
      kafka                   = optional(object({ brokers = list(string), topic = string, tls = optional(bool), certificate_authorities = optional(string), client_certificate = optional(string), client_key = optional(string), sasl_mechanism = optional(string), user = optional(string), password = optional(string) }))
    })), {})
    databases = optional(map(object({
      url             = string
      password        = optional(string)
      sslrootcert     = optional(string)
      schema          = optional(string)
      max_connections = optional(number)
      processed_ttl   = optional(string)
    })), {})
    relay = optional(object({
      database           = string
      to                 = list(string)
      poll               = optional(string)
      tasks              = optional(number, 2)
      oldest_row_seconds = optional(number, 300)
    }))
    routes = optional(list(object({
      tenant  = optional(string)
      source  = optional(string)
      sources = optional(list(string))
      type    = optional(string)
      types   = optional(list(string))
      when    = optional(string)
      to      = list(string)
    })), [])
    queue = optional(object({
      visibility    = optional(string)
      max_in_flight = optional(number)
      max_bytes     = optional(string)
      unmatched     = optional(string)
    }), {})
    retry = optional(object({
      attempts = optional(number)
      first    = optional(string)
      most     = optional(string)
      max_age  = optional(string)
    }), {})
    tasks                     = optional(number, 2)
    max_tasks                 = optional(number)
    cpu                       = optional(number, 512)
    memory                    = optional(number, 1024)
    drain_seconds             = optional(number, 25)
    stop_timeout_seconds      = optional(number, 60)
    egress_cidrs              = optional(list(string), ["0.0.0.0/0"])
    proxy_egress              = optional(list(object({ port = number, cidrs = list(string) })), [])
    database_egress           = optional(list(object({ port = optional(number, 5432), cidrs = optional(list(string), []), security_group_id = optional(string) })), [])
    kafka_egress              = optional(list(object({ port = number, cidrs = optional(list(string), []), security_group_id = optional(string) })), [])
    destination_key_arns      = optional(list(string), [])
    table_name                = optional(string)
    tenant_backlogs_threshold = optional(number)
    thresholds = optional(object({
      oldest_message_seconds = optional(number, 300)
      lag_messages           = optional(number, 1000)
      circuit_open_minutes   = optional(number, 5)
      backlog_oldest_seconds = optional(number, 300)
      parked_events          = optional(number, 0)
      parked_oldest_seconds  = optional(number, 0)
    }), {})
  })
  default = null
}

variable "history" {
  description = "`history` of the root module."
  type = object({
    retention_days = optional(number, 30)
    max_size_gib   = optional(number, 10)
    rds = optional(object({
      ca_bundle             = optional(string)
      engine_version        = optional(string)
      instance_class        = optional(string)
      storage_gib           = optional(number, 30)
      multi_az              = optional(bool)
      backup_retention_days = optional(number)
      snapshot_identifier   = optional(string)
    }))
    database = optional(object({
      url               = string
      password          = optional(string)
      sslrootcert       = optional(string)
      schema            = optional(string)
      port              = optional(number, 5432)
      cidrs             = optional(list(string), [])
      security_group_id = optional(string)
    }))
  })
  default = null
}

variable "api" {
  description = "`api` of the root module."
  type = object({
    certificate_arn           = string
    ingress_url               = string
    encryption_keys           = list(string)
    admin_token               = optional(string)
    console_url               = optional(string)
    client_cidrs              = optional(list(string), [])
    client_security_group_ids = optional(map(string), {})
    subnet_ids                = optional(list(string))
    audit_retention_days      = optional(number)
  })
  default = null
}

variable "payloads" {
  description = "`payloads` of the root module."
  type = object({
    bucket      = optional(string)
    expire_days = optional(number)
    enabled     = optional(bool, true)
  })
  default = null
}

variable "claim_check_bucket" {
  description = "`claim_check_bucket` of the root module."
  type = object({
    name        = string
    expire_days = optional(number)
  })
  default = null
}

variable "configuration_api" {
  description = "`api` of modules/configuration."
  type = object({
    database             = string
    ingress_url          = string
    encryption_keys      = list(string)
    admin_token          = optional(string)
    console_url          = optional(string)
    audit_retention_days = optional(number)
    port                 = optional(number, 8082)
    has_worker           = optional(bool, false)
    worker_toml          = optional(string)
  })
  default = null
}

variable "configuration_redis" {
  description = "`redis` of modules/configuration."
  type = object({
    nodes         = list(string)
    password      = optional(string)
    wait_replicas = optional(number)
    key_prefix    = optional(string)
  })
  default = null
}

variable "configuration_separate_queues" {
  description = "`separate_queues` of modules/configuration."
  type        = map(object({ url = string, tenants = optional(set(string), []), dead_letter_url = optional(string) }))
  default     = null
}
