variable "name" {
  description = "The table's name."
  type        = string
}

variable "kms_key_arn" {
  description = "The customer managed key that encrypts the table."
  type        = string
}

variable "deletion_protection" {
  description = "Enables deletion protection. If the table is deleted, every retry of an earlier event is treated as a new event."
  type        = bool
  default     = true
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
