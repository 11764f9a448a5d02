variable "name" {
  description = "Name of the bucket. Must be globally unique."
  type        = string
}

variable "expire_days" {
  description = "Days until objects expire. Must not be shorter than the claim TTL."
  type        = number
}

variable "claim_ttl_seconds" {
  description = "Time to live of claims, the records that deduplicate events."
  type        = number
}

variable "kms_key_arn" {
  description = "The customer managed key that encrypts objects."
  type        = string
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
