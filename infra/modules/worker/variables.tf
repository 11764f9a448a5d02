variable "name" {
  description = "What the deployment is called; the service is `NAME-worker`, the table `NAME-parking`."
  type        = string
}

variable "vpc_id" {
  description = "The VPC."
  type        = string
}

variable "task_subnet_ids" {
  description = "Private subnets for the workers, with a way to AWS and to the destinations: NAT, or VPC endpoints where destinations are inside."
  type        = list(string)
}

variable "egress_cidrs" {
  description = "Where the workers may connect to on port 443: AWS and the destinations."
  type        = list(string)
  default     = ["0.0.0.0/0"]
}

variable "egress_prefix_lists" {
  description = "The services that tasks reach through gateway endpoints where `egress_cidrs` is narrower than `0.0.0.0/0`. Leave out one that has an interface endpoint."
  type        = list(string)
  default     = ["dynamodb", "s3"]
}

variable "cluster_arn" {
  description = "The ECS cluster."
  type        = string
}

variable "cluster_name" {
  description = "The cluster as CloudWatch knows it. Container Insights must be on in it, which tells how many workers run."
  type        = string
}

variable "image" {
  description = "The worker's image, with a tag that never moves, or a digest."
  type        = string

  validation {
    condition     = can(regex("(@sha256:[0-9a-f]{64}|:[A-Za-z0-9_][A-Za-z0-9_.-]*)$", var.image)) && !endswith(var.image, ":latest")
    error_message = "The image `${var.image}` is not pinned: a task that is replaced could run another version.\nhint: name a version's tag, or better a digest: IMAGE@sha256:…"
  }
}

variable "collector_image" {
  description = "The image of the metrics' collector, as in modules/service."
  type        = string

  validation {
    condition     = can(regex("(@sha256:[0-9a-f]{64}|:[A-Za-z0-9_][A-Za-z0-9_.-]*)$", var.collector_image)) && !endswith(var.collector_image, ":latest")
    error_message = "The collector's image `${var.collector_image}` is not pinned.\nhint: name a version's tag, or better a digest: IMAGE@sha256:…"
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
    error_message = "Fargate has no architecture `${var.architecture}`.\nhint: use \"X86_64\" or \"ARM64\"."
  }
}

variable "cpu" {
  description = "CPU units of a task; 1024 are one processor."
  type        = number
  default     = 512
}

variable "memory" {
  description = "Memory of a task in MiB. `queue.max_bytes` of it are bodies at most."
  type        = number
  default     = 1024
}

variable "tasks" {
  description = "How many workers. Two survive the loss of a zone; more are useful while there are more keys at work than `queue.max_in_flight`."
  type        = number
  default     = 2

  validation {
    condition     = var.tasks >= 1 && floor(var.tasks) == var.tasks
    error_message = "tasks is ${var.tasks}, but must be a whole number from 1 on: with none nothing would be delivered.\nhint: use at least 1; 2 survive the loss of a zone."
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
  description = "The queue's name, as CloudWatch knows it."
  type        = string
}

variable "dead_letter_url" {
  description = "The dead-letter queue's URL: its messages are brought into the parking."
  type        = string
}

variable "dead_letter_arn" {
  description = "The dead-letter queue's ARN."
  type        = string
}

variable "destinations" {
  description = "The destinations by name. The keys are those of `[destinations.NAME]` in docs/reference/worker.md, except that `url` is https on port 443, and `secrets` names environment variables alone, without `env:`."
  type = map(object({
    url              = string
    secrets          = optional(list(string), [])
    timeout          = optional(string)
    connect_timeout  = optional(string)
    max_concurrent   = optional(number)
    max_per_second   = optional(number)
    allow_private    = optional(bool)
    breaker_failures = optional(number)
    breaker_rest     = optional(string)
  }))

  validation {
    condition     = alltrue([for name in keys(var.destinations) : can(regex("^[a-z0-9][a-z0-9-]{0,62}$", name))])
    error_message = "These are no names of destinations: ${join(", ", [for name in keys(var.destinations) : name if !can(regex("^[a-z0-9][a-z0-9-]{0,62}$", name))])}.\nhint: use 1 to 63 lower-case letters, digits and hyphens, no hyphen first."
  }

  validation {
    condition     = alltrue([for destination in values(var.destinations) : can(regex("^https://[A-Za-z0-9.-]+(:443)?([/?][A-Za-z0-9/?:@!$&'()*+,;=._~%-]*)?$", destination.url))])
    error_message = "These destinations have no URL that a worker here could call: ${join(", ", [for name, destination in var.destinations : name if !can(regex("^https://[A-Za-z0-9.-]+(:443)?([/?][A-Za-z0-9/?:@!$&'()*+,;=._~%-]*)?$", destination.url))])}.\nhint: write https://HOST/PATH: events leave encrypted, on port 443, which is all that the security group lets out."
  }
}

variable "routes" {
  description = "Which events go where. The keys are those of `[[routes]]` in docs/reference/worker.md."
  type = list(object({
    tenant = optional(string)
    source = optional(string)
    type   = optional(string)
    to     = list(string)
  }))

  validation {
    condition     = length(var.routes) > 0
    error_message = "There are no routes: every event would be parked.\nhint: routes = [{ to = [\"NAME\"] }] takes all events to one destination."
  }

  validation {
    condition     = length(setsubtract(flatten([for route in var.routes : route.to]), keys(var.destinations))) == 0
    error_message = "Routes lead to destinations that are not there: ${join(", ", setsubtract(flatten([for route in var.routes : route.to]), keys(var.destinations)))}.\nhint: add them to `destinations`, or correct `to`."
  }

  validation {
    condition     = length(setsubtract(keys(var.destinations), flatten([for route in var.routes : route.to]))) == 0
    error_message = "No route leads to these destinations: ${join(", ", setsubtract(keys(var.destinations), flatten([for route in var.routes : route.to])))}.\nhint: name them in a route's `to`, or remove them."
  }
}

variable "secret_arns" {
  description = "Secrets' ARNs by environment variable. The worker gets those alone that destinations name."
  type        = map(string)
  default     = {}

  validation {
    condition     = length(setsubtract(flatten([for destination in values(var.destinations) : destination.secrets]), keys(var.secret_arns))) == 0
    error_message = "Destinations name secrets that are not there: ${join(", ", setsubtract(flatten([for destination in values(var.destinations) : destination.secrets]), keys(var.secret_arns)))}.\nhint: add each to `secret_arns`; with the whole of infra/ also to `secrets`, which makes a place for its value."
  }
}

variable "secret_key_arns" {
  description = "The keys of secrets that are not encrypted with `kms_key_arn`."
  type        = list(string)
  default     = []
}

variable "queue" {
  description = "How messages are taken, as in `[queue]` of docs/reference/worker.md."
  type = object({
    visibility    = optional(string)
    max_in_flight = optional(number)
    max_bytes     = optional(string)
  })
  default = {}
}

variable "retry" {
  description = "When an event is tried again, as in `[retry]` of docs/reference/worker.md."
  type = object({
    attempts = optional(number)
    first    = optional(string)
    most     = optional(string)
  })
  default = {}
}

variable "drain_seconds" {
  description = "How long what is at work may go on once a worker is told to stop: `queue.drain`."
  type        = number
  default     = 25
}

variable "stop_timeout_seconds" {
  description = "When Fargate kills a task that was told to stop. Longer than `drain_seconds` and 10 s to give messages back together."
  type        = number
  default     = 60

  validation {
    condition     = var.stop_timeout_seconds >= 2 && var.stop_timeout_seconds <= 120
    error_message = "A stop timeout of ${var.stop_timeout_seconds} s is not one of Fargate's: at most 120 s.\nhint: lower drain_seconds to fit; it needs drain_seconds + 10 s, and a bit."
  }
}

variable "admin_port" {
  description = "The port of health check and metrics, on the task's loopback interface."
  type        = number
  default     = 8090
}

variable "table_name" {
  description = "The parking table's name, where it is not `NAME-parking`: a table that was restored has another."
  type        = string
  default     = null
}

variable "deletion_protection" {
  description = "Whether the parking table refuses to be deleted. A deleted table loses every event that is parked: their messages are gone from the queue."
  type        = bool
  default     = true
}

variable "kms_key_arn" {
  description = "The customer managed key of parking, queues, logs and secrets."
  type        = string
}

variable "execute_command" {
  description = "Whether `aws ecs execute-command` works on the workers. Their containers then have a writable root and the default capabilities."
  type        = bool
  default     = false
}

variable "log_group_names" {
  description = "The log groups."
  type        = object({ worker = string, metrics = string })
}

variable "log_retention_days" {
  description = "How long logs are kept."
  type        = number
  default     = 365
}

variable "log_filter" {
  description = "What is logged, as HOOKGATE_LOG."
  type        = string
  default     = "info"
}

variable "metrics_namespace" {
  description = "The namespace of the worker's metrics in CloudWatch."
  type        = string
  default     = "Hookgate"
}

variable "alarm_actions" {
  description = "Whom alarms tell, as ARNs of SNS topics. With none they only show."
  type        = list(string)
}

variable "thresholds" {
  description = "When alarms ring. `circuit_open_minutes`: for how long a destination must be left alone. `parked_events`, `parked_oldest_seconds`: raise them from 0 to be told again when the parking grows or is forgotten."
  type = object({
    oldest_message_seconds = optional(number, 300)
    lag_messages           = optional(number, 1000)
    circuit_open_minutes   = optional(number, 5)
    parked_events          = optional(number, 0)
    parked_oldest_seconds  = optional(number, 0)
  })
  default = {}
}

variable "tags" {
  description = "Tags of everything."
  type        = map(string)
  default     = {}
}
