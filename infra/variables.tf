variable "name" {
  description = "Name of the deployment, used in all resource names. Must be unique within a region."
  type        = string
  default     = "hookgate"

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{0,24}[a-z0-9]$", var.name))
    error_message = "`${var.name}` is not a valid deployment name.\nhint: use 2 to 26 lower-case letters, digits and hyphens. Start with a letter and do not end with a hyphen. Load balancer names are limited to 32 characters."
  }
}

variable "vpc_id" {
  description = "ID of the VPC."
  type        = string
}

variable "load_balancer_subnet_ids" {
  description = "Public subnets for the load balancer, in at least two availability zones."
  type        = list(string)

  validation {
    condition     = length(distinct(var.load_balancer_subnet_ids)) >= 2
    error_message = "The load balancer has ${length(distinct(var.load_balancer_subnet_ids))} subnet, so it would not survive the loss of an availability zone.\nhint: list subnets in at least two zones."
  }
}

variable "task_subnet_ids" {
  description = "Private subnets for the tasks, the cache and the history's RDS instance, in at least two availability zones. They must reach AWS APIs through VPC endpoints or NAT."
  type        = list(string)

  validation {
    condition     = length(distinct(var.task_subnet_ids)) >= 2
    error_message = "The gateways have ${length(distinct(var.task_subnet_ids))} subnet, so they would not survive the loss of an availability zone.\nhint: list subnets in at least two zones."
  }
}

variable "image" {
  description = "The gateway's container image, pinned by an immutable tag or a digest."
  type        = string
}

variable "collector_image" {
  description = "Container image of the metrics collector. Use a private copy if tasks have no internet access."
  type        = string
  default     = "public.ecr.aws/aws-observability/aws-otel-collector:v0.43.3"
}

variable "repository_arns" {
  description = "Additional ECR repositories that tasks may pull from. Repositories of images named `ACCOUNT.dkr.ecr.REGION.amazonaws.com/REPOSITORY` are allowed automatically."
  type        = list(string)
  default     = []
}

variable "tenants" {
  description = "Webhook sources, keyed by tenant name and then source name (see modules/configuration). Each secret is an environment variable name or a reference: `secretsmanager:NAME`, `secretsmanager:NAME#key` or `ssm:NAME`."
  type        = any
}

variable "limits" {
  description = "Default limits of each tenant, for the `[limits]` section (see docs/guides/limits.md). `rate` is a number of new events per second, or a string such as `600/m`. `rate` and `burst` apply to each gateway task separately, unless `scope` is `fleet`, which needs `worker`."
  type        = any
  default     = {}
}

variable "tenant_limits" {
  description = "Overrides of `limits` except `scope`, keyed by tenant name. A tenant's `rate` also replaces the default `burst`, and `rate = 0` means no limit."
  type        = any
  default     = {}
}

variable "tenant_accounts" {
  description = "Lists of the accounts whose events belong to a tenant, keyed by tenant name and then by shared source, as `OWNER/SOURCE` (see docs/guides/accounts.md). A tenant without sources of its own is `{}` in `tenants`."
  type        = any
  default     = {}
}

variable "settings" {
  description = "Further keys of the configuration, in the shape of hookgate.toml (see modules/settings). They replace the keys that other variables set. Secrets are references, such as `env:NAME` for a name in `secrets` or `secret_arns`. An unknown key fails the plan, and so does a key that resources depend on."
  type        = any
  default     = {}
  nullable    = false

  validation {
    condition     = can(keys(var.settings))
    error_message = "settings is not an object.\nhint: write the sections as attributes, as in { plugins = { watch = \"10s\" } }."
  }
}

variable "secrets" {
  description = "Secrets to create, as a map from environment variable name to description. Set their values outside Terraform."
  type        = map(string)
  default     = {}
}

variable "secret_arns" {
  description = "ARNs of existing secrets, keyed by environment variable name."
  type        = map(string)
  default     = {}
}

variable "secret_paths" {
  description = "Prefixes of the secret references in `tenants` and `settings`, such as `secretsmanager:hookgate/sources/` or `ssm:/hookgate/sources/`. The gateways may read every secret under these prefixes, and the workers under those prefixes that their own references use."
  type        = list(string)
  default     = []
}

variable "secret_refresh_seconds" {
  description = "How often gateways re-read secrets that are given as references. Default: every minute."
  type        = number
  default     = null
}

variable "configuration_object" {
  description = "Stores the configuration in an existing S3 `bucket` in this region, so that tenants can change without new tasks. `key` defaults to `NAME/hookgate.toml`. If unset, the configuration is part of the task definition."
  type        = any
  default     = null
}

variable "secret_key_arns" {
  description = "Customer managed keys that encrypt the secrets in `secret_arns` and under `secret_paths`, if they differ from the deployment's key."
  type        = list(string)
  default     = []
}

variable "kms_key_arn" {
  description = "Customer managed key for all data at rest. Its policy must allow CloudWatch Logs to use it. Default: a new key is created."
  type        = string
  default     = null
}

variable "store" {
  description = "Backend for claims, the records that deduplicate events: `dynamodb` or `redis` (ElastiCache)."
  type        = string
  default     = "dynamodb"

  validation {
    condition     = contains(["dynamodb", "redis"], var.store)
    error_message = "Unknown claim store `${var.store}`.\nhint: use \"dynamodb\" or \"redis\"."
  }
}

variable "migrate" {
  description = "Whether an apply that changes an image, `worker.table_name` or the names in `worker.databases` first stops the workers and runs `hookgate migrate`. Without it, migrate before you deploy a new release."
  type        = bool
  default     = true
}

variable "migration_name" {
  description = "Prefix of the names of the migration's resources. Default: `NAME-db`."
  type        = string
  default     = null
}

variable "claims_table_name" {
  description = "Name of the claim table. Default: `NAME-claims`. Set it after a restore, because a restored table has a new name."
  type        = string
  default     = null
}

variable "redis" {
  description = "ElastiCache settings for `store = \"redis\"`. `wait_replicas` is the number of replicas that must confirm when a claim is settled (its event is recorded as queued)."
  type        = any
  default     = {}

  validation {
    condition     = try(coalesce(var.redis.wait_replicas), 1) <= try(coalesce(var.redis.replicas), 1)
    error_message = "redis.wait_replicas is ${try(coalesce(var.redis.wait_replicas), 1)}, but there are only ${try(coalesce(var.redis.replicas), 1)} replicas to confirm: no event would ever be settled.\nhint: raise replicas, or lower wait_replicas."
  }
}

variable "separate_queues" {
  description = "Further queues for chosen `tenants`, keyed by name, with the same settings as the shared queue. Other tenants use the shared queue. `tenants` is optional, because the management API can assign tenants too. Removing an entry deletes its messages, so first set `tenants = []` and wait until the queue is empty (see docs/operations/aws.md)."
  type        = any
  default     = {}
  nullable    = false

  validation {
    # The queue module allows 70 characters. The deployment's name and `-events-` need up to 34 of them.
    condition     = alltrue([for name in keys(var.separate_queues) : can(regex("^[a-z0-9][a-z0-9-]{0,35}$", name))])
    error_message = "Invalid names in separate_queues: ${join(", ", [for name in keys(var.separate_queues) : name if !can(regex("^[a-z0-9][a-z0-9-]{0,35}$", name))])}.\nhint: use 1 to 36 lower-case letters, digits and hyphens, and do not start with a hyphen."
  }

  validation {
    condition     = !anytrue([for name in keys(var.separate_queues) : endswith("-${name}", "-dead")])
    error_message = "A name in separate_queues is `dead` or ends with `-dead`, which is reserved for dead-letter queues.\nhint: choose another name."
  }

  validation {
    # Each queue adds up to 250 bytes to a role's policy, which is limited to 10240 bytes.
    condition     = length(var.separate_queues) <= 20
    error_message = "There are ${length(var.separate_queues)} separate queues, but the maximum is 20, because the roles' policies list every queue.\nhint: put several tenants in one queue, or use a second deployment."
  }
}

variable "retention_seconds" {
  description = "How long the queue retains a message that has not been consumed. The default is 14 days, the maximum of SQS."
  type        = number
  default     = 1209600
}

variable "dead_letter_retention_seconds" {
  description = "How long the dead-letter queue retains a message, counted from its arrival there."
  type        = number
  default     = 1209600
}

variable "max_receive_count" {
  description = "Number of receives before a message moves to the dead-letter queue. Default: 3, or 100 with the worker. The worker counts attempts itself, but each restart adds a receive to the messages that it holds."
  type        = number
  default     = null
}

variable "visibility_timeout_seconds" {
  description = "How long a received message stays hidden from other consumers."
  type        = number
  default     = 60
}

variable "claim_ttl_seconds" {
  description = "How long an event is remembered for deduplication. Default: the retention of both queues plus two days, or `retry_window_seconds` plus one day if that is longer. A value that is too short fails the plan, and the error shows the minimum."
  type        = number
  default     = null
}

variable "retry_window_seconds" {
  description = "The longest time for which any provider retries a delivery (see modules/configuration)."
  type        = number
  default     = 259200
}

variable "load_balancer" {
  description = "Load balancer type. `network` passes TLS through to the gateways, and `application` terminates TLS."
  type        = string
  default     = "network"
}

variable "tls" {
  description = "Names of the environment variables (from `secrets` or `secret_arns`) that contain the gateways' PEM certificate and key. Required with a network load balancer."
  type        = any
  default     = null
}

variable "certificate_arn" {
  description = "ARN of the certificate for an application load balancer."
  type        = string
  default     = null
}

variable "drop_invalid_headers" {
  description = "Whether an application load balancer drops headers with `_` or `.` in their names, such as Walmart's signature header. Default: true, unless a source uses `walmart` or its options name such a header."
  type        = bool
  default     = null
}

variable "preserve_client_ip" {
  description = "Whether a network load balancer shows the gateways the sender's address instead of its own (see docs/operations/aws.md). Default: true if a source in `tenants` has `allow_from`. Otherwise the target group keeps its setting, which is initially off."
  type        = bool
  default     = null
}

variable "internal" {
  description = "Whether the load balancer has only private addresses."
  type        = bool
  default     = false
}

variable "provider_cidrs" {
  description = "CIDR blocks that may connect to the load balancer."
  type        = list(string)
  default     = ["0.0.0.0/0"]
}

variable "egress_cidrs" {
  description = "CIDR blocks that the gateways may connect to on port 443. The VPC's range is enough if every AWS service has a VPC endpoint, but sources with `key_hosts` or `recover` must also reach their providers."
  type        = list(string)
  default     = ["0.0.0.0/0"]
}

variable "egress_prefix_lists" {
  description = "Services that tasks reach through gateway VPC endpoints when `egress_cidrs` is narrower than `0.0.0.0/0`. Omit any service that has an interface endpoint."
  type        = list(string)
  default     = ["dynamodb", "s3"]
}

variable "access_log_bucket" {
  description = "S3 bucket for the access logs of an application load balancer, including that of the management API. Default: no access logs."
  type        = string
  default     = null
}

variable "attach_access_log_policy" {
  description = "Whether to attach the output `access_log_policy` to `access_log_bucket`. This replaces the existing bucket policy."
  type        = bool
  default     = false
}

variable "requests_per_5_minutes" {
  description = "Maximum number of requests from one IP address in five minutes. Requires an application load balancer. Default: no limit."
  type        = number
  default     = null
}

variable "architecture" {
  description = "The image's architecture: `X86_64` or `ARM64`."
  type        = string
  default     = "X86_64"
}

variable "cpu" {
  description = "CPU units per task (1024 is one vCPU)."
  type        = number
  default     = 1024
}

variable "memory" {
  description = "Memory of a task in MiB."
  type        = number
  default     = 2048
}

variable "min_tasks" {
  description = "Minimum number of gateway tasks. Two tasks survive the loss of an availability zone."
  type        = number
  default     = 2
}

variable "max_tasks" {
  description = "Maximum number of gateway tasks."
  type        = number
  default     = 10
}

variable "cpu_target_percent" {
  description = "Autoscaling target for CPU utilization."
  type        = number
  default     = 50
}

variable "requests_target_per_minute" {
  description = "Autoscaling target for inbound webhook requests per task per minute."
  type        = number
  default     = 30000
}

variable "drain_delay_seconds" {
  description = "How long a gateway keeps serving after SIGTERM. Also used as the deregistration delay of an application load balancer."
  type        = number
  default     = 10
}

variable "stop_timeout_seconds" {
  description = "How long Fargate waits after SIGTERM before it kills a task. Must exceed `drain_delay_seconds` plus 30 s for in-flight deliveries (one lease) plus 30 s for settling claims. The maximum is 120."
  type        = number
  default     = 90
}

variable "execute_command" {
  description = "Enables `aws ecs execute-command` on the gateways and workers. Their containers then have a writable root filesystem and the default Linux capabilities."
  type        = bool
  default     = false
}

variable "log_retention_days" {
  description = "How long logs are kept."
  type        = number
  default     = 365
}

variable "server" {
  description = "Limits and trusted proxies for the `[server]` section (see docs/reference/configuration.md). With an application load balancer, `trusted_proxies` defaults to its subnets. Set it to `[]` for an image that does not know this key."
  type        = any
  default     = {}
}

variable "idle_metrics" {
  description = "Whether sources and destinations without activity have metrics (see docs/operations/monitoring.md). `true` omits the key `admin.idle_metrics`, for an image that does not know it."
  type        = bool
  default     = false
  nullable    = false
}

variable "plugins" {
  description = "Keys of the `[plugins]` section (see docs/reference/configuration.md). `directory` is in the image and defaults to `/plugins`. `cache` must be below `/config-cache/`, a volume that tasks have with `configuration_object` or `api`."
  type        = any
  default     = {}
}

variable "sqs" {
  description = "Message batching settings for the `[queue.sqs]` section."
  type        = any
  default     = {}
}

variable "pressure" {
  description = "Queue depths, in messages, at which the gateways start to reject new events (see modules/configuration)."
  type        = any
  default     = {}
}

variable "tracing" {
  description = "OpenTelemetry settings of the gateways and workers (see docs/operations/aws.md). `environment` sets `OTEL_*` variables, and `secrets` names further ones from `secrets` or `secret_arns`. `egress` allows connections to a collector that `egress_cidrs` does not cover. Default: no traces."
  type        = any
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name in flatten([try(keys(var.tracing.environment), []), try(coalesce(var.tracing.secrets), [])]) : startswith(name, "OTEL_")])
    error_message = "The names in tracing.environment and tracing.secrets must start with OTEL_.\nhint: name each secret after its variable, as in OTEL_EXPORTER_OTLP_HEADERS."
  }

  validation {
    condition     = !anytrue([for name in try(keys(var.tracing.environment), []) : endswith(name, "_HEADERS") || try(contains(var.tracing.secrets, name), false)])
    error_message = "tracing.environment contains headers or a secret, which every reader of the task definition could see.\nhint: add the variable to `secrets` or `secret_arns`, and name it only in tracing.secrets."
  }

  validation {
    condition     = alltrue([for to in try(coalesce(var.tracing.egress), []) : try(length(to.cidrs) == 0, true) != try(to.security_group_id == null, true)])
    error_message = "Each entry of tracing.egress needs exactly one target.\nhint: set either `cidrs` or `security_group_id`."
  }
}

variable "alarm_actions" {
  description = "ARNs of the SNS topics that alarms notify. With an empty list, alarms are only visible in CloudWatch."
  type        = list(string)
}

variable "thresholds" {
  description = "Alarm thresholds (see modules/observability)."
  type        = any
  default     = {}
}

variable "worker" {
  description = "Settings of the worker, which delivers events to HTTP destinations, PostgreSQL, warehouses, Kafka and SQS, and of its optional relay (see modules/worker). `destinations` and `routes` are required, unless `api` is set. `image` is an image of `hookgate`, by default that of the gateways. With `api`, only the relay uses it. `tasks` is the minimum number of workers, and they scale up to `max_tasks` if that is set. Secret names refer to `secrets` or `secret_arns`. Default: no worker, and you run your own consumers."
  type        = any
  default     = null
}

variable "history" {
  description = "Turns on the history of events (see docs/operations/aws.md). Set either `rds` to create a PostgreSQL instance (see modules/rds), or `database` to use an existing one (see modules/history). `rds.ca_bundle` is the PEM text of the region's certificate bundle for RDS, and is needed only if an image lacks the global bundle. `rds.snapshot_identifier` creates the instance from a snapshot. Default: no history."
  type        = any
  default     = null

  validation {
    condition     = var.history == null ? true : try(var.history.rds == null, true) != try(var.history.database == null, true)
    error_message = "The history needs exactly one database.\nhint: set `history.rds` to create one, or `history.database` to use an existing one."
  }

  validation {
    # The history can exceed its limit by a sixteenth. The rest is for the write-ahead log and the system's own files.
    condition     = try(var.history.rds == null, true) || try(coalesce(var.history.rds.storage_gib), 30) >= ceil(try(coalesce(var.history.max_size_gib), 10) * 1.25) + 10
    error_message = "history.rds.storage_gib is too small for history.max_size_gib, so the disk could fill.\nhint: set it to at least ${ceil(try(coalesce(var.history.max_size_gib), 10) * 1.25) + 10}, which is 1.25 times max_size_gib plus 10."
  }

  validation {
    # A gateway discards the records that it could not write for two minutes.
    condition     = try(var.history.rds == null, true) || try(var.secret_refresh_seconds >= 1 && var.secret_refresh_seconds <= 60, true)
    error_message = "RDS rotates the history's password, and with this secret_refresh_seconds, the gateways could read the new one too late and lose records.\nhint: omit secret_refresh_seconds, or use 1 to 60."
  }
}

variable "api" {
  description = "Turns on the management API behind an internal load balancer (see docs/operations/aws.md). Requires `history`, whose database holds the control store. `admin_token` and `encryption_keys` are names from `secrets` or `secret_arns`. Only `client_cidrs` and `client_security_group_ids` (keyed by any name) may connect. `subnet_ids` defaults to `task_subnet_ids`. `console_url` is the HTTPS URL, without a path, that portal links start with. Default: no API."
  type        = any
  default     = null

  validation {
    condition     = var.api == null || var.history != null
    error_message = "The management API stores its tenants in the history's PostgreSQL database, but `history` is not set.\nhint: set `history.rds` to create a database, or `history.database` to use an existing one."
  }

  validation {
    condition     = var.api == null ? true : try(var.api.certificate_arn != null, false)
    error_message = "The load balancer of the management API terminates TLS, but no certificate is set.\nhint: set api.certificate_arn to a certificate in AWS Certificate Manager."
  }

  validation {
    condition     = alltrue([for cidr in try(coalesce(var.api.client_cidrs), []) : can(cidrnetmask(cidr)) && try(cidrnetmask(cidr) != "0.0.0.0", false)])
    error_message = "api.client_cidrs must contain only IPv4 CIDR blocks, and not 0.0.0.0/0.\nhint: name the networks of the API's clients, as in [\"10.0.8.0/24\"]."
  }

  validation {
    condition     = try(length(distinct(var.api.subnet_ids)) >= 2, true)
    error_message = "The load balancer of the management API needs subnets in at least two availability zones.\nhint: list one private subnet per zone in api.subnet_ids, or omit it to use task_subnet_ids."
  }
}

variable "payloads" {
  description = "The S3 bucket for large events and spill (see docs/operations/aws.md). `bucket` defaults to `NAME-payloads-ACCOUNT-REGION`. Large bodies expire after `expire_days`, which defaults to the claim TTL. With `enabled = false`, the bucket and its objects are kept but not used, and each source whose provider never retries needs `overload = \"reject\"`."
  type        = any
  default     = null

  validation {
    condition     = try(var.payloads.bucket, null) == null || can(regex("^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$", var.payloads.bucket))
    error_message = "payloads.bucket is not a valid bucket name.\nhint: use 3 to 63 lower-case letters, digits, dots and hyphens, without `s3://` or a prefix."
  }

  validation {
    condition     = var.payloads == null || var.claim_check_bucket == null
    error_message = "`payloads` replaces `claim_check_bucket`, but both are set.\nhint: remove claim_check_bucket. To keep its bucket, use the same name in payloads.bucket."
  }
}

variable "claim_check_bucket" {
  description = "Another way to set `payloads.bucket` (as `name`) and `payloads.expire_days`. Prefer `payloads`."
  type        = any
  default     = null
}

variable "deletion_protection" {
  description = "Enables deletion protection for the tables, the load balancers and the history's RDS instance."
  type        = bool
  default     = true
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
