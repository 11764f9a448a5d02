variable "name" {
  description = "The rule's name."
  type        = string
}

variable "load_balancer_arn" {
  description = "ARN of the application load balancer to protect."
  type        = string
}

variable "requests_per_5_minutes" {
  description = "Maximum number of requests from one IP address in any five minutes. Providers send from few addresses, so set it generously or real events will be rejected."
  type        = number
  default     = 100000

  validation {
    condition     = var.requests_per_5_minutes >= 10 && var.requests_per_5_minutes <= 2000000000
    error_message = "requests_per_5_minutes is ${var.requests_per_5_minutes}, but WAF only allows 10 to 2000000000.\nhint: count what your busiest provider sends in five minutes, and allow ten times that."
  }
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
