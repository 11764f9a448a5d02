variable "name" {
  description = "Name of the queue without `.fifo`. The dead-letter queue is named `NAME-dead.fifo`."
  type        = string

  validation {
    condition     = can(regex("^[A-Za-z0-9_-]{1,70}$", var.name))
    error_message = "The queue name `${var.name}` must consist of 1 to 70 letters, digits, `_` and `-`. SQS allows 80 characters including `-dead.fifo`.\nhint: omit `.fifo`, which is added automatically."
  }
}

variable "retention_seconds" {
  description = "How long the queue retains a message that has not been consumed."
  type        = number
  default     = 1209600

  validation {
    condition     = var.retention_seconds >= 60 && var.retention_seconds <= 1209600
    error_message = "The queue's retention of ${var.retention_seconds} s is outside the range that SQS allows: 60 to 1209600 s (14 days).\nhint: give the value in seconds."
  }
}

variable "dead_letter_retention_seconds" {
  description = "How long the dead-letter queue retains a message. A message's age resets when it moves to a FIFO dead-letter queue, so this adds to the main queue's retention. The claim TTL must exceed the sum."
  type        = number
  default     = 1209600

  validation {
    condition     = var.dead_letter_retention_seconds >= 60 && var.dead_letter_retention_seconds <= 1209600
    error_message = "The dead-letter queue's retention of ${var.dead_letter_retention_seconds} s is outside the range that SQS allows: 60 to 1209600 s (14 days).\nhint: give the value in seconds."
  }
}

variable "max_receive_count" {
  description = "Number of receives before a message moves to the dead-letter queue."
  type        = number
  default     = 3

  validation {
    condition     = var.max_receive_count >= 1 && var.max_receive_count <= 1000 && floor(var.max_receive_count) == var.max_receive_count
    error_message = "max_receive_count is ${var.max_receive_count}, but must be a whole number from 1 to 1000.\nhint: 3 lets a consumer crash twice."
  }
}

variable "visibility_timeout_seconds" {
  description = "How long a received message stays hidden from other consumers. Should exceed the consumer's longest processing time."
  type        = number
  default     = 60

  validation {
    condition     = var.visibility_timeout_seconds >= 1 && var.visibility_timeout_seconds <= 43200
    error_message = "The visibility timeout of ${var.visibility_timeout_seconds} s must be 1 to 43200 s.\nhint: with 0, all consumers could receive the same message concurrently."
  }
}

variable "kms_key_arn" {
  description = "The customer managed key that encrypts messages. With a key, consumers need `kms:Decrypt`, which `consumer_policy` includes. Default: SQS managed encryption (SSE-SQS)."
  type        = string
  default     = null
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
