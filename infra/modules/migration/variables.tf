variable "name" {
  description = "Name of the deployment."
  type        = string
}

variable "task" {
  description = "An entry of the root module's output `migrate_tasks`."
  type        = string
}

variable "services" {
  description = "The deployment's ECS services. If none exists yet, a failure of the task is ignored."
  type        = map(object({ name = string }))
}

variable "workers" {
  description = "The one of `services` that is stopped during the migration, and then gets the task definition of `task`."
  type        = object({ service_name = string, min_tasks = number, stop_timeout_seconds = number })
  default     = null
}

variable "trigger" {
  description = "The migration runs again when this text changes. Default: `task`."
  type        = string
  default     = null
}

variable "automatic" {
  description = "Whether an apply runs the migration and waits for it. Turning this on also runs it."
  type        = bool
  default     = true
}

variable "alarm_actions" {
  description = "ARNs of the SNS topics to notify if the migration fails."
  type        = list(string)
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
