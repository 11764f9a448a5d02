variable "prefix" {
  description = "Prefix of the secret names, which have the form `PREFIX/NAME`."
  type        = string
}

variable "names" {
  description = "Secrets to create, as a map from environment variable name to description. Secret values are never passed to Terraform."
  type        = map(string)

  validation {
    condition     = alltrue([for name in keys(var.names) : can(regex("^[A-Z][A-Z0-9_]*$", name))])
    error_message = "These secret names are not valid environment variable names: ${join(", ", [for name in keys(var.names) : name if !can(regex("^[A-Z][A-Z0-9_]*$", name))])}.\nhint: use names such as GITHUB_WEBHOOK_SECRET."
  }
}

variable "kms_key_arn" {
  description = "The customer managed key that encrypts the secrets."
  type        = string
}

variable "recovery_window_days" {
  description = "Days during which a deleted secret can be restored. 0 deletes it immediately."
  type        = number
  default     = 30
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
