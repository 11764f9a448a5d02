variable "name" {
  description = "Prefix of the alarm names, and name of the dashboard."
  type        = string
}

variable "queue_name" {
  description = "Name of the event queue."
  type        = string
}

variable "dead_letter_name" {
  description = "Name of the dead-letter queue."
  type        = string
}

variable "separate_queues" {
  description = "The `name` and `dead_letter_name` of each separate queue. Each queue gets the alarms `dead-letters-KEY` and `oldest-message-KEY`, where `KEY` is its key in this map."
  type        = map(object({ name = string, dead_letter_name = string }))
  default     = {}
}

variable "high_water" {
  description = "Queue depth at which the gateways reject all new events (`queue.pressure.high_water`)."
  type        = number
}

variable "has_rate_limit" {
  description = "Whether any tenant has a `rate`. The description of the alarm `refusals-429` then names it as a possible cause."
  type        = bool
  default     = false
}

variable "has_payloads" {
  description = "Whether the gateways have a payload store. If so, the module creates the alarms and graphs for large events and spill."
  type        = bool
  default     = false
}

variable "has_history" {
  description = "Whether the gateways record a history. If so, the module creates the history's alarms."
  type        = bool
  default     = false
}

variable "has_api" {
  description = "Whether the gateways serve the management API. If so, the module creates the control store's alarms."
  type        = bool
  default     = false
}

variable "table" {
  description = "Name of the claim table, if claims are stored in DynamoDB."
  type        = string
  default     = null
}

variable "cache_member_ids" {
  description = "IDs of the cache nodes, if claims are stored in Redis."
  type        = list(string)
  default     = []
}

variable "load_balancer" {
  description = "`network` or `application`."
  type        = string
}

variable "load_balancer_suffix" {
  description = "ARN suffix of the load balancer, as used in CloudWatch dimensions."
  type        = string
}

variable "target_group_suffix" {
  description = "ARN suffix of the target group, as used in CloudWatch dimensions."
  type        = string
}

variable "cluster_name" {
  description = "Name of the ECS cluster."
  type        = string
}

variable "service_name" {
  description = "Name of the ECS service, which is also the `service` label of the gateways' metrics."
  type        = string
}

variable "metrics_namespace" {
  description = "The namespace of the gateways' metrics in CloudWatch."
  type        = string
  default     = "Hookgate"
}

variable "worker_service" {
  description = "The outputs `service_name` and `destination_names` of modules/worker, for the dashboard. Default: the dashboard shows no worker."
  type        = object({ service_name = string, destinations = list(string) })
  default     = null
}

variable "alarm_actions" {
  description = "ARNs of the SNS topics that alarms notify. With an empty list, alarms are only visible in CloudWatch."
  type        = list(string)
}

variable "thresholds" {
  description = "Alarm thresholds. Alarms on a percentage only fire when there are more than `least_deliveries` deliveries per minute."
  type = object({
    oldest_message_seconds = optional(number, 900)
    depth_percent          = optional(number, 70)
    percent_5xx            = optional(number, 5)
    percent_429            = optional(number, 5)
    least_deliveries       = optional(number, 20)
    plugin_faults          = optional(number, 0)
    p99_seconds            = optional(number, 2)
    mean_step_seconds      = optional(number, 0.25)
    cache_memory_percent   = optional(number, 70)
    spill_oldest_seconds   = optional(number, 300)
  })
  default = {}

  validation {
    condition     = var.thresholds.depth_percent > 0 && var.thresholds.depth_percent < 80
    error_message = "thresholds.depth_percent is ${var.thresholds.depth_percent}, but must be above 0 and below 80. The alarm should fire before the gateways start to reject tenants, which happens at four fifths of high_water.\nhint: use less than 80."
  }
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
