variable "name" {
  description = "The table's name."
  type        = string
}

variable "kms_key_arn" {
  description = "The customer managed key that encrypts the table."
  type        = string
}

variable "deletion_protection" {
  description = "Enables deletion protection. Deleting the table loses all backlogs and parked events, because their messages are no longer in the queue."
  type        = bool
  default     = true
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
