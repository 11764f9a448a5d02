variable "name" {
  description = "Name of the bucket. Must be globally unique."
  type        = string
}

variable "is_payload_store" {
  description = "Whether Hookgate uses the bucket. If so, only objects under `large/` expire. Otherwise all objects expire, and the output `client` is null."
  type        = bool
  default     = false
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

variable "force_destroy" {
  description = "Whether Terraform may delete the bucket while it contains objects, which may be undelivered events."
  type        = bool
  default     = false
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
