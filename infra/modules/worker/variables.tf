variable "name" {
  description = "Name of the deployment. The service is named `NAME-worker` and the table `NAME-parking`."
  type        = string
}

variable "vpc_id" {
  description = "ID of the VPC."
  type        = string
}

variable "task_subnet_ids" {
  description = "Private subnets for the workers. They must reach AWS APIs and the destinations, through NAT or, if all destinations are private, through VPC endpoints."
  type        = list(string)
}

variable "egress_cidrs" {
  description = "CIDR blocks that the workers may connect to on port 443. Must cover AWS APIs and the destinations."
  type        = list(string)
  default     = ["0.0.0.0/0"]
}

variable "egress_prefix_lists" {
  description = "Services that tasks reach through gateway VPC endpoints when `egress_cidrs` is narrower than `0.0.0.0/0`. Omit any service that has an interface endpoint."
  type        = list(string)
  default     = ["dynamodb", "s3"]
}

variable "proxy_egress" {
  description = "TCP ports and IPv4 CIDR blocks of the destinations' proxies, which the workers may connect to. By default, only port 443 is open."
  type        = list(object({ port = number, cidrs = list(string) }))
  default     = []

  validation {
    condition     = alltrue([for proxy in var.proxy_egress : try(proxy.port >= 1 && proxy.port <= 65535 && floor(proxy.port) == proxy.port && length(proxy.cidrs) > 0 && alltrue([for cidr in proxy.cidrs : can(cidrnetmask(cidr))]), false)])
    error_message = "Each entry of proxy_egress needs a port from 1 to 65535 and at least one IPv4 CIDR block.\nhint: proxy_egress = [{ port = 3128, cidrs = [\"10.0.8.0/24\"] }]"
  }

  validation {
    condition     = alltrue([for port in values(local.all_proxy_ports) : contains(concat([443], var.proxy_egress[*].port), port)])
    error_message = "The security group blocks the proxies of these destinations: ${join(", ", [for name, port in local.all_proxy_ports : "${name} (port ${port})" if !contains(concat([443], var.proxy_egress[*].port), port)])}.\nhint: add each proxy's port and CIDR blocks to `proxy_egress`, which is `worker.proxy_egress` in the root module."
  }
}

variable "cluster_arn" {
  description = "ARN of the ECS cluster."
  type        = string
}

variable "cluster_name" {
  description = "Name of the ECS cluster. Container Insights must be enabled on it, because an alarm uses its count of running tasks."
  type        = string
}

variable "image" {
  description = "The image of `hookgate` that the workers and the relay run, pinned by an immutable tag or a digest. With `api`, the workers run `api.image` instead."
  type        = string

  validation {
    condition     = can(regex("(@sha256:[0-9a-f]{64}|:[A-Za-z0-9_][A-Za-z0-9_.-]*)$", var.image)) && !endswith(var.image, ":latest")
    error_message = "The image `${var.image}` is not pinned, so a replacement task could run a different version.\nhint: use a version tag, or preferably a digest: IMAGE@sha256:…"
  }
}

variable "collector_image" {
  description = "Container image of the metrics collector (see modules/service)."
  type        = string

  validation {
    condition     = can(regex("(@sha256:[0-9a-f]{64}|:[A-Za-z0-9_][A-Za-z0-9_.-]*)$", var.collector_image)) && !endswith(var.collector_image, ":latest")
    error_message = "The collector's image `${var.collector_image}` is not pinned.\nhint: use a version tag, or preferably a digest: IMAGE@sha256:…"
  }
}

variable "repository_arns" {
  description = "The ECR repositories that the images are pulled from, if private."
  type        = list(string)
  default     = []
}

variable "architecture" {
  description = "The image's architecture: `X86_64` or `ARM64`."
  type        = string
  default     = "X86_64"

  validation {
    condition     = contains(["X86_64", "ARM64"], var.architecture)
    error_message = "Fargate does not support the architecture `${var.architecture}`.\nhint: use \"X86_64\" or \"ARM64\"."
  }
}

variable "cpu" {
  description = "CPU units per task (1024 is one vCPU)."
  type        = number
  default     = 512
}

variable "memory" {
  description = "Memory per task in MiB. Message bodies use up to `queue.max_bytes` of it."
  type        = number
  default     = 1024
}

variable "tasks" {
  description = "Minimum number of worker tasks. Two tasks survive the loss of an availability zone. More tasks help when more ordering keys are active than `queue.max_in_flight`."
  type        = number
  default     = 2

  validation {
    condition     = var.tasks >= 1 && floor(var.tasks) == var.tasks
    error_message = "tasks is ${var.tasks}, but must be a whole number of at least 1. Without a task, no event would be delivered.\nhint: use at least 1, or 2 to survive the loss of an availability zone."
  }
}

variable "queue_url" {
  description = "The queue's URL."
  type        = string
}

variable "queue_arn" {
  description = "The queue's ARN."
  type        = string
}

variable "queue_name" {
  description = "The queue's name, as used in CloudWatch dimensions."
  type        = string
}

variable "dead_letter_url" {
  description = "URL of the dead-letter queue. The worker moves its messages into the parking table."
  type        = string
}

variable "dead_letter_arn" {
  description = "The dead-letter queue's ARN."
  type        = string
}

variable "separate_queues" {
  description = "Further queues that the worker reads, keyed by name. The attributes are outputs of modules/queue. The settings in `queue` apply to each queue separately."
  type        = map(object({ url = string, arn = string, name = string, dead_letter_url = string, dead_letter_arn = string }))
  default     = {}
}

variable "destinations" {
  description = "Destinations, keyed by name. The attributes are the keys of `[destinations.NAME]` in docs/reference/configuration.md, except that `url` and `oauth2.token_url` must use HTTPS on port 443, every secret and certificate is the name of an environment variable, without `env:`, `secret_url` names a secret that holds the `url`, `proxy` is `http://HOST:PORT` or such a name, `transform` is a built-in one, and `merge` needs `database` or a `stage` in S3. `routes` and `relay.to` decide which service delivers to a destination."
  type = map(object({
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
  }))

  validation {
    condition     = alltrue([for name in keys(var.destinations) : can(regex("^[a-z0-9][a-z0-9-]{0,62}$", name))])
    error_message = "Invalid destination names: ${join(", ", [for name in keys(var.destinations) : name if !can(regex("^[a-z0-9][a-z0-9-]{0,62}$", name))])}.\nhint: use 1 to 63 lower-case letters, digits and hyphens, and do not start with a hyphen."
  }

  validation {
    condition     = alltrue([for destination in values(var.destinations) : destination.url == null || can(regex("^https://[A-Za-z0-9.-]+(:443)?([/?][A-Za-z0-9/?:@!$&'()*+,;=._~%-]*)?$", destination.url))])
    error_message = "These destinations have a URL that the workers cannot call: ${join(", ", [for name, destination in var.destinations : name if destination.url != null && !can(regex("^https://[A-Za-z0-9.-]+(:443)?([/?][A-Za-z0-9/?:@!$&'()*+,;=._~%-]*)?$", destination.url))])}.\nhint: use https://HOST/PATH. Events must be encrypted in transit, and the security group only allows outbound traffic on port 443."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if !contains(["post", "original"], coalesce(destination.request, "post"))]) == 0
    error_message = "These destinations have an unknown `request`: ${join(", ", [for name, destination in var.destinations : name if !contains(["post", "original"], coalesce(destination.request, "post"))])}.\nhint: use \"post\" or \"original\"."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if !alltrue([for status in concat(coalesce(destination.retry_statuses, []), coalesce(destination.park_statuses, [])) : can(regex("^[345]([0-9]{2}|xx)$", status))])]) == 0
    error_message = "These destinations have an invalid entry in `retry_statuses` or `park_statuses`: ${join(", ", [for name, destination in var.destinations : name if !alltrue([for status in concat(coalesce(destination.retry_statuses, []), coalesce(destination.park_statuses, [])) : can(regex("^[345]([0-9]{2}|xx)$", status))])])}.\nhint: use a status from 300 to 599, or \"3xx\", \"4xx\" or \"5xx\"."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if !alltrue([for header in concat(keys(destination.headers), keys(destination.secret_headers)) : can(regex("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$", header))])]) == 0
    error_message = "These destinations have an invalid name in `headers` or `secret_headers`: ${join(", ", [for name, destination in var.destinations : name if !alltrue([for header in concat(keys(destination.headers), keys(destination.secret_headers)) : can(regex("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$", header))])])}.\nhint: write the name without spaces or a colon, as in \"X-Api-Key\"."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if !alltrue([for value in values(destination.headers) : can(regex("^(\\t|[^[:cntrl:]])*$", value))])]) == 0
    error_message = "These destinations have a value in `headers` that is null or contains a control character: ${join(", ", [for name, destination in var.destinations : name if !alltrue([for value in values(destination.headers) : can(regex("^(\\t|[^[:cntrl:]])*$", value))])])}.\nhint: remove any line break, for example with `trimspace`."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if destination.basic_auth != null && destination.oauth2 != null]) == 0
    error_message = "These destinations have both `basic_auth` and `oauth2`: ${join(", ", [for name, destination in var.destinations : name if destination.basic_auth != null && destination.oauth2 != null])}.\nhint: remove one of them, because both set the `Authorization` header."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if destination.oauth2 != null && !can(regex("^https://[A-Za-z0-9.-]+(:443)?([/?][A-Za-z0-9/?:@!$&'()*+,;=._~%-]*)?$", destination.oauth2.token_url))]) == 0
    error_message = "These destinations have an `oauth2.token_url` that the workers cannot call: ${join(", ", [for name, destination in var.destinations : name if destination.oauth2 != null && !can(regex("^https://[A-Za-z0-9.-]+(:443)?([/?][A-Za-z0-9/?:@!$&'()*+,;=._~%-]*)?$", destination.oauth2.token_url))])}.\nhint: use https://HOST/PATH, on port 443."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if !contains(["basic", "body"], try(coalesce(destination.oauth2.credentials), "basic"))]) == 0
    error_message = "These destinations have an unknown `oauth2.credentials`: ${join(", ", [for name, destination in var.destinations : name if !contains(["basic", "body"], try(coalesce(destination.oauth2.credentials), "basic"))])}.\nhint: use \"basic\" or \"body\"."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if(destination.client_certificate == null) != (destination.client_key == null)]) == 0
    error_message = "These destinations have only one of `client_certificate` and `client_key`: ${join(", ", [for name, destination in var.destinations : name if(destination.client_certificate == null) != (destination.client_key == null)])}.\nhint: set both, or neither."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if destination.proxy != null && (destination.proxy == "environment" || !can(regex("^(http://[A-Za-z0-9.-]+:[0-9]+/?|[A-Za-z_][A-Za-z0-9_]*)$", destination.proxy)))]) == 0
    error_message = "These destinations have an invalid `proxy`: ${join(", ", [for name, destination in var.destinations : name if destination.proxy != null && (destination.proxy == "environment" || !can(regex("^(http://[A-Za-z0-9.-]+:[0-9]+/?|[A-Za-z_][A-Za-z0-9_]*)$", destination.proxy)))])}.\nhint: use http://HOST:PORT. If the URL contains a password, store it in a secret and give the name of the secret. \"environment\" is not supported, because the tasks have no proxy variables."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if length(compact([destination.url, destination.secret_url, destination.database, destination.queue, try(destination.kafka.topic, null), try(destination.merge.stage, null)])) != 1]) == 0
    error_message = "These destinations do not have exactly one target: ${join(", ", [for name, destination in var.destinations : name if length(compact([destination.url, destination.secret_url, destination.database, destination.queue, try(destination.kafka.topic, null), try(destination.merge.stage, null)])) != 1])}.\nhint: set one of `url`, `secret_url`, `database`, `merge.stage`, `queue` and `kafka`."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if destination.url == null && destination.secret_url == null && length(concat(destination.secrets, keys(destination.headers), keys(destination.secret_headers), [for key in concat(["request", "retry_statuses", "park_statuses", "basic_auth", "oauth2", "certificate_authorities", "client_certificate", "proxy"], destination.kafka == null ? ["connect_timeout"] : []) : key if destination[key] != null], [for key in concat(["allow_private"], destination.kafka == null ? ["wrap_cloudevents"] : []) : key if destination[key] == true])) > 0]) == 0
    error_message = "These destinations have HTTP settings but no `url`: ${join(", ", [for name, destination in var.destinations : name if destination.url == null && destination.secret_url == null && length(concat(destination.secrets, keys(destination.headers), keys(destination.secret_headers), [for key in concat(["request", "retry_statuses", "park_statuses", "basic_auth", "oauth2", "certificate_authorities", "client_certificate", "proxy"], destination.kafka == null ? ["connect_timeout"] : []) : key if destination[key] != null], [for key in concat(["allow_private"], destination.kafka == null ? ["wrap_cloudevents"] : []) : key if destination[key] == true])) > 0])}.\nhint: remove the settings that docs/reference/configuration.md marks \"With `url`\"."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if(destination.database == null || destination.merge != null) && (destination.function != null || destination.inbox != null || destination.first_sequence != null)]) == 0
    error_message = "These destinations cannot have `function`, `inbox` or `first_sequence`: ${join(", ", [for name, destination in var.destinations : name if(destination.database == null || destination.merge != null) && (destination.function != null || destination.inbox != null || destination.first_sequence != null)])}.\nhint: these settings need `database`, and cannot be combined with `merge`."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if destination.inbox == false && destination.function == null]) == 0
    error_message = "These destinations would discard events, because they have neither the inbox nor a function: ${join(", ", [for name, destination in var.destinations : name if destination.inbox == false && destination.function == null])}.\nhint: set `function`, or remove `inbox = false`."
  }

  validation {
    condition = alltrue([
      for rate in flatten([for destination in values(var.destinations) : [destination.max_per_second, destination.refetch[*].max_per_second]]) :
      can(regex("(?i)^ *[0-9]*\\.?[0-9]+ *((/| per ) *([1-9][0-9]* *)?(ms|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?) *)?$", rate)) if rate != null
    ])
    error_message = "A destination has an invalid `max_per_second`.\nhint: write a number, or a rate such as \"30/m\"."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if destination.merge != null && (destination.url != null || destination.queue != null || destination.max_concurrent != null)]) == 0
    error_message = "These destinations combine `merge` with `url`, `queue` or `max_concurrent`: ${join(", ", [for name, destination in var.destinations : name if destination.merge != null && (destination.url != null || destination.queue != null || destination.max_concurrent != null)])}.\nhint: a merge writes to `database` or `merge.stage`, in batches of `merge.max_events`."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if try(destination.merge.stage == null ? destination.merge.warehouse != null || destination.merge.region != null : destination.merge.warehouse != "snowflake", false)]) == 0
    error_message = "These destinations have an invalid `merge.warehouse` or `merge.region`: ${join(", ", [for name, destination in var.destinations : name if try(destination.merge.stage == null ? destination.merge.warehouse != null || destination.merge.region != null : destination.merge.warehouse != "snowflake", false)])}.\nhint: with `merge.stage`, set `warehouse = \"snowflake\"`. Without it, set neither. BigQuery cannot load from S3."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if try(destination.merge.stage, null) != null && !can(regex(local.stage_pattern, destination.merge.stage))]) == 0
    error_message = "These destinations have an invalid `merge.stage`: ${join(", ", [for name, destination in var.destinations : name if try(destination.merge.stage, null) != null && !can(regex(local.stage_pattern, destination.merge.stage))])}.\nhint: use s3://BUCKET/DIRECTORY. The directory may contain letters, digits, `-`, `_`, `.` and `/`."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if destination.queue != null && !can(regex(local.queue_pattern, destination.queue))]) == 0
    error_message = "These destinations have a `queue` that is not the URL of an SQS FIFO queue: ${join(", ", [for name, destination in var.destinations : name if destination.queue != null && !can(regex(local.queue_pattern, destination.queue))])}.\nhint: use https://sqs.REGION.amazonaws.com/ACCOUNT/NAME.fifo."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if(destination.transform != null || destination.transform_options != null) && !can(regex("^(redact|split)$", destination.transform))]) == 0
    error_message = "These destinations need a built-in `transform`: ${join(", ", [for name, destination in var.destinations : name if(destination.transform != null || destination.transform_options != null) && !can(regex("^(redact|split)$", destination.transform))])}.\nhint: use \"redact\" or \"split\". The module does not install WebAssembly files."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if destination.refetch != null && !alltrue([for url in compact([try(destination.refetch.url, null), try(destination.refetch.oauth2.token_url, null)]) : can(regex("^https://[A-Za-z0-9.-]+(:443)?([/?]|$)", url))])]) == 0
    error_message = "These destinations have a URL in `refetch` that the workers cannot call: ${join(", ", [for name, destination in var.destinations : name if destination.refetch != null && !alltrue([for url in compact([try(destination.refetch.url, null), try(destination.refetch.oauth2.token_url, null)]) : can(regex("^https://[A-Za-z0-9.-]+(:443)?([/?]|$)", url))])])}.\nhint: use https://HOST/PATH, on port 443."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if destination.kafka != null && !can(regex("^([A-Za-z0-9._-]+:[0-9]+ )+$", "${join(" ", destination.kafka.brokers)} "))]) == 0
    error_message = "These destinations have invalid `kafka.brokers`: ${join(", ", [for name, destination in var.destinations : name if destination.kafka != null && !can(regex("^([A-Za-z0-9._-]+:[0-9]+ )+$", "${join(" ", destination.kafka.brokers)} "))])}.\nhint: list each broker as \"HOST:PORT\". Use `split` for a comma-separated string."
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if try(!contains([0, 3], length(compact([destination.kafka.sasl_mechanism, destination.kafka.user, destination.kafka.password]))) || !contains(["plain", "scram-sha-256", "scram-sha-512"], lower(coalesce(destination.kafka.sasl_mechanism, "plain"))), false)]) == 0
    error_message = "These destinations have incomplete or unsupported SASL settings in `kafka`: ${join(", ", [for name, destination in var.destinations : name if try(!contains([0, 3], length(compact([destination.kafka.sasl_mechanism, destination.kafka.user, destination.kafka.password]))) || !contains(["plain", "scram-sha-256", "scram-sha-512"], lower(coalesce(destination.kafka.sasl_mechanism, "plain"))), false)])}.\nhint: set `user`, `password` and `sasl_mechanism`, which is \"plain\", \"scram-sha-256\" or \"scram-sha-512\"."
  }
}

variable "databases" {
  description = "Existing PostgreSQL databases, keyed by name. The attributes are the keys of `[databases.NAME]` in docs/reference/configuration.md, except that `url` and `password` are names of secrets. `sslrootcert` names a secret with PEM certificates, which the URL must refer to as `sslrootcert=env:NAME`."
  type = map(object({
    url             = string
    password        = optional(string)
    sslrootcert     = optional(string)
    schema          = optional(string)
    max_connections = optional(number)
    processed_ttl   = optional(string)
  }))
  default = {}

  validation {
    condition     = alltrue([for name in keys(var.databases) : can(regex("^[a-z0-9][a-z0-9-]{0,62}$", name))])
    error_message = "Invalid database names: ${join(", ", [for name in keys(var.databases) : name if !can(regex("^[a-z0-9][a-z0-9-]{0,62}$", name))])}.\nhint: use 1 to 63 lower-case letters, digits and hyphens, and do not start with a hyphen."
  }

  validation {
    condition     = alltrue([for database in values(var.databases) : database.url != null && alltrue([for name in [database.url, database.password, database.sslrootcert] : name == null || can(regex("^[A-Za-z_][A-Za-z0-9_]*$", name))])])
    error_message = "A database's `url`, `password` and `sslrootcert` must be names of secrets, not their values.\nhint: store the URL in a secret, and write url = \"DATABASE_URL\"."
  }

  validation {
    condition     = length(setsubtract(local.named_databases, keys(var.databases))) == 0
    error_message = "Destinations or the relay refer to undefined databases: ${join(", ", setsubtract(local.named_databases, keys(var.databases)))}.\nhint: add them to `databases`, or correct `database`."
  }

  validation {
    condition     = length(setsubtract(keys(var.databases), concat(local.named_databases, var.settings.databases))) == 0
    error_message = "Nothing uses these databases: ${join(", ", setsubtract(keys(var.databases), concat(local.named_databases, var.settings.databases)))}.\nhint: name them in the `database` of a destination or of the relay, or remove them."
  }
}

variable "database_egress" {
  description = "TCP ports of the databases, each with the IPv4 CIDR blocks or the security group that the tasks may connect to. Required with `databases`. The database's own security group must also admit the output `security_group_id`."
  type        = list(object({ port = optional(number, 5432), cidrs = optional(list(string), []), security_group_id = optional(string) }))
  default     = []

  validation {
    condition     = alltrue([for rule in var.database_egress : try(rule.port >= 1 && rule.port <= 65535 && floor(rule.port) == rule.port && (length(rule.cidrs) > 0) != (rule.security_group_id != null) && alltrue([for cidr in rule.cidrs : can(cidrnetmask(cidr))]), false)])
    error_message = "Each entry of database_egress needs a port from 1 to 65535, and either IPv4 CIDR blocks or a security group.\nhint: database_egress = [{ security_group_id = \"sg-0123456789abcdef0\" }] or [{ port = 6432, cidrs = [\"10.0.4.0/24\"] }]"
  }

  validation {
    condition     = length(var.databases) == 0 || length(var.database_egress) > 0
    error_message = "The security group blocks the databases: ${join(", ", keys(var.databases))}.\nhint: add each database's security group or CIDR blocks to `database_egress`, which is `worker.database_egress` in the root module."
  }
}

variable "kafka_egress" {
  description = "TCP ports of the Kafka brokers, each with the IPv4 CIDR blocks or the security group that the workers may connect to. Must cover every broker of the cluster."
  type        = list(object({ port = number, cidrs = optional(list(string), []), security_group_id = optional(string) }))
  default     = []

  validation {
    condition     = alltrue([for rule in var.kafka_egress : try(rule.port >= 1 && rule.port <= 65535 && floor(rule.port) == rule.port && (length(rule.cidrs) > 0) != (rule.security_group_id != null) && alltrue([for cidr in rule.cidrs : can(cidrnetmask(cidr))]), false)])
    error_message = "Each entry of kafka_egress needs a port from 1 to 65535, and either IPv4 CIDR blocks or a security group.\nhint: kafka_egress = [{ port = 9096, security_group_id = \"sg-0123456789abcdef0\" }]"
  }

  validation {
    condition     = length([for name, destination in var.destinations : name if !try(alltrue([for broker in destination.kafka.brokers : contains(concat([443], var.kafka_egress[*].port), tonumber(split(":", broker)[1]))]), true)]) == 0
    error_message = "The security group blocks the Kafka brokers of these destinations: ${join(", ", [for name, destination in var.destinations : name if !try(alltrue([for broker in destination.kafka.brokers : contains(concat([443], var.kafka_egress[*].port), tonumber(split(":", broker)[1]))]), true)])}.\nhint: add the brokers' port to `kafka_egress`, which is `worker.kafka_egress` in the root module."
  }
}

variable "payloads" {
  description = "The output `client` of modules/bucket. The relay does not use the payload store. Default: no payload store."
  type        = object({ toml = string, worker_statements = any })
  default     = null
}

variable "history" {
  description = "The output `client` of modules/history. Its secrets must also be in `secret_arns`. The relay does not use the history. Default: no history."
  type        = object({ toml = string, secret_arns = map(string), task_statements = any, security_group_id = string })
  default     = null

  validation {
    condition     = var.history == null || !contains(keys(var.databases), "history")
    error_message = "The history uses the database name `history`, which is also a key of `databases`.\nhint: rename that entry of `databases`, which is `worker.databases` in the root module. Its name is not stored in the database."
  }
}

variable "api" {
  description = "Makes the workers deliver for the tenants of the management API too. They then run the gateways' `image`, with `api_configuration`. `encryption_keys` are names in `secret_arns`. Default: the workers have a configuration of their own."
  type        = object({ image = string, encryption_keys = list(string) })
  default     = null
}

# This is not part of `api`, because it depends on the output `shared_toml`, which depends on `api`.
variable "api_configuration" {
  description = "The gateways' configuration, which must include the output `shared_toml`. If it is in S3, `object` is `configuration_object` of modules/service, and `task_statements` is the output `worker_statements` of modules/fetched. Required with `api`."
  type = object({
    toml            = string
    object          = optional(object({ url = string, sections_digest = string }))
    task_statements = optional(any, [])
  })
  default = null

  validation {
    condition     = (var.api == null) == (var.api_configuration == null)
    error_message = "Only one of `api` and `api_configuration` is set.\nhint: set both, or neither."
  }
}

variable "relay" {
  description = "Runs a second service, `NAME-relay`, which publishes the outbox of `database` to the HTTP and SQS destinations named in `to`. It runs `image`, and has the worker's task size, `retry` settings, security group and log groups. Default: no relay."
  type = object({
    database           = string
    to                 = list(string)
    poll               = optional(string)
    tasks              = optional(number, 2)
    oldest_row_seconds = optional(number, 300)
  })
  default = null

  validation {
    condition     = var.relay == null ? true : length(var.relay.to) > 0 && var.relay.database != null
    error_message = "The relay needs a database and at least one destination.\nhint: list each value of the outbox's `destination` column in `relay.to`."
  }

  validation {
    condition     = alltrue([for name in flatten(var.relay[*].to) : try(var.destinations[name].database == null && var.destinations[name].merge == null && var.destinations[name].kafka == null, false)])
    error_message = "These names in `relay.to` are not HTTP or SQS destinations: ${join(", ", [for name in flatten(var.relay[*].to) : name if !try(var.destinations[name].database == null && var.destinations[name].merge == null && var.destinations[name].kafka == null, false)])}.\nhint: add each one to `destinations`, with `url` or `queue`."
  }

  validation {
    condition     = length([for name in flatten(var.relay[*].to) : name if anytrue([for key in ["template", "transform", "refetch"] : try(var.destinations[name][key], null) != null])]) == 0
    error_message = "The relay cannot apply the `template`, `transform` or `refetch` of these destinations: ${join(", ", [for name in flatten(var.relay[*].to) : name if anytrue([for key in ["template", "transform", "refetch"] : try(var.destinations[name][key], null) != null])])}.\nhint: give the relay a destination of its own."
  }

  validation {
    condition     = var.relay == null ? true : var.relay.tasks >= 1 && floor(var.relay.tasks) == var.relay.tasks
    error_message = "relay.tasks must be a whole number of at least 1.\nhint: use 2 to survive the loss of an availability zone."
  }
}

variable "destination_key_arns" {
  description = "Customer managed keys that encrypt the buckets in `merge.stage` and the destinations' queues. The tasks may use them only through S3 and SQS."
  type        = list(string)
  default     = []
}

variable "routes" {
  description = "Rules that map events to destinations. The attributes are the keys of `[[routes]]` in docs/reference/configuration.md. For a list of patterns, use `sources` or `types`."
  type = list(object({
    tenant  = optional(string)
    source  = optional(string)
    sources = optional(list(string))
    type    = optional(string)
    types   = optional(list(string))
    when    = optional(string)
    to      = list(string)
  }))

  validation {
    condition     = alltrue([for route in var.routes : (route.source == null || route.sources == null) && (route.type == null || route.types == null)])
    error_message = "A route has both `source` and `sources`, or both `type` and `types`.\nhint: put all patterns into the list."
  }

  validation {
    condition     = length(var.routes) > 0 || var.settings.has_routes || var.api != null
    error_message = "No routes are defined, so every event would be parked.\nhint: routes = [{ to = [\"NAME\"] }] sends all events to one destination."
  }

  validation {
    condition     = length(setsubtract(flatten([for route in var.routes : route.to]), concat(keys(var.destinations), var.settings.destinations))) == 0
    error_message = "Routes refer to undefined destinations: ${join(", ", setsubtract(flatten([for route in var.routes : route.to]), concat(keys(var.destinations), var.settings.destinations)))}.\nhint: add them to `destinations`, or correct `to`."
  }

  validation {
    condition     = length(setsubtract(keys(var.destinations), flatten([local.relayed, var.routes[*].to, var.settings.routed]))) == 0
    error_message = "No route leads to these destinations: ${join(", ", setsubtract(keys(var.destinations), flatten([local.relayed, var.routes[*].to, var.settings.routed])))}.\nhint: name them in a route's `to` or in `relay.to`, or remove them."
  }

  validation {
    condition     = alltrue([for name in flatten(var.routes[*].to) : try(var.destinations[name].queue, null) != var.queue_url])
    error_message = "Routes lead back to the worker's own queue: ${join(", ", distinct([for name in flatten(var.routes[*].to) : name if try(var.destinations[name].queue, null) == var.queue_url]))}.\nhint: set `queue` to the URL of another queue."
  }
}

variable "settings" {
  description = "The output `worker` of modules/settings. With `api`, its entries must be in `api_configuration`. Default: no further keys."
  type = object({
    entries          = optional(list(object({ table = string, header = string, key = string, value = string })), [])
    operator_entries = optional(list(object({ table = string, header = string, key = string, value = string })), [])
    variables        = optional(list(string), [])
    relay_variables  = optional(list(string), [])
    admin_token      = optional(string)
    destinations     = optional(list(string), [])
    databases        = optional(list(string), [])
    routed           = optional(list(string), [])
    has_routes       = optional(bool, false)
    queues           = optional(list(string), [])
    stages           = optional(list(object({ stage = string, region = string })), [])
  })
  default  = {}
  nullable = false

  validation {
    condition     = alltrue([for url in var.settings.queues : url != var.queue_url])
    error_message = "A destination in `settings` leads back to the worker's own queue.\nhint: set `queue` to the URL of another queue."
  }
}

variable "secret_statements" {
  description = "IAM statements that let the workers read the secret references in `settings`."
  type        = any
  default     = []
}

variable "limit_scope" {
  description = "With `fleet`, the workers share each `max_per_second`. With `api`, the gateways' configuration sets the scope instead. Default: each worker applies the whole rate."
  type        = string
  default     = null

  validation {
    condition     = alltrue([for scope in var.limit_scope[*] : contains(["process", "fleet"], scope)])
    error_message = "The scope of the limits is unknown.\nhint: use \"process\" or \"fleet\"."
  }
}

variable "secret_arns" {
  description = "ARNs of secrets, keyed by environment variable name. The worker receives only the secrets that its destinations and databases refer to."
  type        = map(string)
  default     = {}

  validation {
    condition     = length(setsubtract(local.needed, keys(var.secret_arns))) == 0
    error_message = "Destinations, databases, `settings`, tracing or the management API refer to undefined secrets: ${join(", ", setsubtract(local.needed, keys(var.secret_arns)))}.\nhint: add each one to `secret_arns`. In the root module, you can instead add it to `secrets` to create it."
  }
}

variable "secret_key_arns" {
  description = "KMS keys of any secrets that are not encrypted with `kms_key_arn`."
  type        = list(string)
  default     = []
}

variable "queue" {
  description = "Settings for receiving messages (see `[worker]` in docs/reference/configuration.md)."
  type = object({
    visibility    = optional(string)
    max_in_flight = optional(number)
    max_bytes     = optional(string)
    unmatched     = optional(string)
  })
  default = {}

  validation {
    condition     = alltrue([for value in var.queue.unmatched[*] : contains(["skip", "park"], value)])
    error_message = "queue.unmatched has an unknown value.\nhint: use \"skip\" or \"park\"."
  }
}

variable "retry" {
  description = "Retry settings (see `[retry]` in docs/reference/configuration.md). `max_age` is 3 days by default."
  type = object({
    attempts = optional(number)
    first    = optional(string)
    most     = optional(string)
    max_age  = optional(string)
  })
  default = {}
}

variable "drain_seconds" {
  description = "Grace period for in-flight events after SIGTERM (`worker.drain`)."
  type        = number
  default     = 25
}

variable "stop_timeout_seconds" {
  description = "How long Fargate waits after SIGTERM before it kills a task. Must exceed `drain_seconds` plus 10 s for releasing messages to the queue."
  type        = number
  default     = 60

  validation {
    condition     = var.stop_timeout_seconds >= 2 && var.stop_timeout_seconds <= 120
    error_message = "A stop timeout of ${var.stop_timeout_seconds} s is outside the range that Fargate allows: 2 to 120 s.\nhint: the timeout must exceed drain_seconds + 10 s, so lower drain_seconds if necessary."
  }
}

variable "admin_port" {
  description = "Port for the health check and metrics, on the task's loopback interface."
  type        = number
  default     = 8090
}

variable "table_name" {
  description = "Name of the parking table. Default: `NAME-parking`. Set it after a restore, because a restored table has a new name."
  type        = string
  default     = null
}

variable "deletion_protection" {
  description = "Enables deletion protection for the parking table. Deleting the table loses all backlogs and parked events, because their messages are no longer in the queue."
  type        = bool
  default     = true
}

variable "kms_key_arn" {
  description = "The customer managed key that encrypts the parking table, the queues, logs and secrets."
  type        = string
}

variable "execute_command" {
  description = "Enables `aws ecs execute-command` on the workers. Their containers then have a writable root filesystem and the default Linux capabilities."
  type        = bool
  default     = false
}

variable "log_group_names" {
  description = "Names of the CloudWatch log groups."
  type        = object({ worker = string, metrics = string })
}

variable "log_retention_days" {
  description = "How long logs are kept."
  type        = number
  default     = 365
}

variable "environment" {
  description = "Further environment variables of the workers, such as `OTEL_EXPORTER_OTLP_ENDPOINT`. The relay does not receive them."
  type        = map(string)
  default     = {}
}

variable "environment_secrets" {
  description = "Names in `secret_arns` that the workers receive although their configuration does not refer to them, such as `OTEL_EXPORTER_OTLP_HEADERS`."
  type        = list(string)
  default     = []
}

variable "log_filter" {
  description = "Log filter, passed as `HOOKGATE_LOG` (see docs/operations/monitoring.md)."
  type        = string
  default     = "info"
}

variable "metrics_namespace" {
  description = "The namespace of the worker's metrics in CloudWatch."
  type        = string
  default     = "Hookgate"
}

variable "alarm_actions" {
  description = "ARNs of the SNS topics that alarms notify. With an empty list, alarms are only visible in CloudWatch."
  type        = list(string)
}

variable "thresholds" {
  description = "Alarm thresholds. `circuit_open_minutes` is how long a destination's circuit breaker must stay open. `backlog_oldest_seconds` is how long an event may wait in a destination's backlog. Raise `parked_events` and `parked_oldest_seconds` above 0 to get a second notification when parked events pile up or are forgotten."
  type = object({
    oldest_message_seconds = optional(number, 300)
    lag_messages           = optional(number, 1000)
    circuit_open_minutes   = optional(number, 5)
    backlog_oldest_seconds = optional(number, 300)
    parked_events          = optional(number, 0)
    parked_oldest_seconds  = optional(number, 0)
  })
  default = {}
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}

variable "after" {
  description = "The ECS service is created or updated only when this value is available. Pass the output `completed` of modules/migration."
  type        = string
  default     = null
}
