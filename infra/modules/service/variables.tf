variable "name" {
  description = "Name of the deployment, used in all resource names."
  type        = string
}

variable "vpc_id" {
  description = "ID of the VPC."
  type        = string
}

variable "load_balancer_subnet_ids" {
  description = "Subnets for the load balancer: public, or private if `internal` is true."
  type        = list(string)
}

variable "task_subnet_ids" {
  description = "Private subnets for the gateways. They must reach AWS APIs through VPC endpoints or NAT."
  type        = list(string)
}

variable "load_balancer" {
  description = "Load balancer type. `network` passes TLS through to the gateways, and `application` terminates TLS."
  type        = string
  default     = "network"

  validation {
    condition     = contains(["network", "application"], var.load_balancer)
    error_message = "Unknown load balancer type `${var.load_balancer}`.\nhint: use \"network\" or \"application\"."
  }
}

variable "drop_invalid_headers" {
  description = "Whether an application load balancer drops headers with `_` or `.` in their names, such as Walmart's signature."
  type        = bool
  default     = true
}

variable "preserve_client_ip" {
  description = "Whether a network load balancer shows the gateways the sender's address instead of its own (see docs/operations/aws.md). Default: the target group keeps its setting, which is initially off."
  type        = bool
  default     = null
}

variable "internal" {
  description = "Whether the load balancer has only private addresses."
  type        = bool
  default     = false
}

variable "provider_cidrs" {
  description = "CIDR blocks that may connect to the load balancer. Providers change their addresses, so restrict this only if all your providers publish theirs."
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

variable "certificate_arn" {
  description = "ARN of the certificate for an application load balancer."
  type        = string
  default     = null
}

variable "gateway_tls" {
  description = "Whether the gateways serve TLS."
  type        = bool
}

variable "access_log_bucket" {
  description = "S3 bucket for the load balancer's access logs. A network load balancer only logs TLS listeners. Default: no access logs."
  type        = string
  default     = null
}

variable "attach_access_log_policy" {
  description = "Whether to attach the output `access_log_policy` to `access_log_bucket`. This replaces the existing bucket policy."
  type        = bool
  default     = false

  validation {
    condition     = !var.attach_access_log_policy || var.access_log_bucket != null
    error_message = "attach_access_log_policy is true, but there is no bucket to attach it to.\nhint: set access_log_bucket."
  }
}

variable "deletion_protection" {
  description = "Enables deletion protection for the load balancer."
  type        = bool
  default     = true
}

variable "image" {
  description = "The gateway's container image, pinned by an immutable tag or a digest."
  type        = string

  validation {
    condition     = can(regex("(@sha256:[0-9a-f]{64}|:[A-Za-z0-9_][A-Za-z0-9_.-]*)$", var.image)) && !endswith(var.image, ":latest")
    error_message = "The image `${var.image}` is not pinned, so a replacement task could run a different version.\nhint: use a version tag, or preferably a digest: IMAGE@sha256:…"
  }
}

variable "collector_image" {
  description = "Container image of the metrics collector: AWS Distro for OpenTelemetry, or another distribution with the same receiver, processors and exporter."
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

  validation {
    condition     = var.min_tasks >= 1
    error_message = "min_tasks is ${var.min_tasks}, so no gateway would be running.\nhint: use at least 1, or 2 to survive the loss of an availability zone."
  }
}

variable "max_tasks" {
  description = "Maximum number of gateway tasks."
  type        = number
  default     = 10
}

variable "cpu_target_percent" {
  description = "Autoscaling target for CPU utilization. The spare capacity absorbs a burst of retries until new tasks are running."
  type        = number
  default     = 50
}

variable "requests_target_per_minute" {
  description = "Autoscaling target for inbound webhook requests per task per minute. See docs/operations/aws.md for sizing."
  type        = number
  default     = 30000
}

variable "port" {
  description = "Port on which the gateways receive webhooks."
  type        = number
  default     = 8080
}

variable "admin_port" {
  description = "Port for the gateways' health checks and metrics."
  type        = number
  default     = 8081
}

variable "configuration" {
  description = "The gateway's configuration as TOML."
  type        = string
}

variable "configuration_object" {
  description = "Makes the gateways read their configuration from S3 instead of `configuration`. Pass the `url` output of modules/fetched and the `sections_digest` output of modules/configuration."
  type        = object({ url = string, sections_digest = string })
  default     = null
}

variable "secret_arns" {
  description = "ARNs of the secrets to inject, keyed by environment variable name."
  type        = map(string)
}

variable "admin_token" {
  description = "The name in `secret_arns` of the configuration's `admin.token`, which the metrics collector then sends. Default: no token."
  type        = string
  default     = null
}

variable "secret_key_arns" {
  description = "KMS keys of any secrets that are not encrypted with `kms_key_arn`."
  type        = list(string)
  default     = []
}

variable "task_statements" {
  description = "IAM statements for the gateway's role. Pass the `gateway_statements` outputs of the claims and queue modules."
  type        = any
}

variable "idle_timeout_seconds" {
  description = "The gateways' idle connection timeout. Pass the output with this name from modules/configuration. An application load balancer gets a shorter timeout."
  type        = number
  default     = 75
}

variable "payloads" {
  description = "The output `client` of modules/bucket. Default: no payload store."
  type        = object({ gateway_statements = any })
  default     = null
}

variable "history" {
  description = "The output `client` of modules/history. Its secrets must also be in `secret_arns`. Default: no history."
  type        = object({ task_statements = any, security_group_id = string })
  default     = null
}

variable "api" {
  description = "Creates an internal application load balancer in `subnet_ids` for the management API, which the gateways serve on `port`. Only `client_cidrs` and `client_security_group_ids` (keyed by any name) may connect. `destination_egress` lets the gateways send test events. Default: no API."
  type = object({
    certificate_arn           = string
    subnet_ids                = list(string)
    port                      = optional(number, 8082)
    client_cidrs              = optional(list(string), [])
    client_security_group_ids = optional(map(string), {})
    destination_egress        = optional(list(object({ port = number, cidrs = list(string) })), [])
  })
  default = null

  validation {
    condition     = var.api == null ? true : !contains([var.port, var.admin_port], var.api.port)
    error_message = "The management API has the port of another listener, which the providers' load balancer can reach.\nhint: give api.port a value other than port and admin_port."
  }
}

variable "drain_delay_seconds" {
  description = "How long a gateway keeps serving after SIGTERM. Also used as the deregistration delay of an application load balancer."
  type        = number
  default     = 10
}

variable "stop_timeout_seconds" {
  description = "How long Fargate waits after SIGTERM before it kills a task. Must exceed `drain_delay_seconds` plus 30 s for in-flight deliveries (one lease) plus 30 s for settling claims."
  type        = number
  default     = 90

  validation {
    condition     = var.stop_timeout_seconds >= 2 && var.stop_timeout_seconds <= 120
    error_message = "A stop timeout of ${var.stop_timeout_seconds} s is outside the range that Fargate allows: 2 to 120 s.\nhint: the timeout must exceed drain_delay_seconds + 60 s, so lower drain_delay_seconds if necessary."
  }
}

variable "execute_command" {
  description = "Enables `aws ecs execute-command` on the gateways. Their containers then have a writable root filesystem and the default Linux capabilities."
  type        = bool
  default     = false
}

variable "log_group_names" {
  description = "Names of the CloudWatch log groups."
  type        = object({ gateway = string, metrics = string })
}

variable "log_retention_days" {
  description = "How long logs are kept."
  type        = number
  default     = 365
}

variable "environment" {
  description = "Further environment variables of the gateways, such as `OTEL_EXPORTER_OTLP_ENDPOINT`."
  type        = map(string)
  default     = {}
}

variable "log_filter" {
  description = "Log filter, passed as `RUST_LOG` (see docs/operations/monitoring.md)."
  type        = string
  default     = "info"
}

variable "kms_key_arn" {
  description = "The customer managed key that encrypts logs and secrets."
  type        = string
}

variable "metrics_namespace" {
  description = "The namespace of the gateways' metrics in CloudWatch."
  type        = string
  default     = "Hookgate"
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
