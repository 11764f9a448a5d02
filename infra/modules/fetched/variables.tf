variable "configuration" {
  description = "The gateway's configuration as TOML."
  type        = string
}

variable "object" {
  description = "S3 location for the configuration: an existing bucket in this region, and a key. Default: no object is created."
  type        = object({ bucket = string, key = string })
  default     = null

  validation {
    condition     = var.object == null ? true : can(regex("^[^/*?]+(/[^/*?]+)*$", var.object.key))
    error_message = "The S3 key of the configuration is empty, or contains a wildcard or a stray `/`.\nhint: use a key such as \"hookgate/hookgate.toml\"."
  }
}

variable "secret_paths" {
  description = "Prefixes of the secret references that gateways may read: `secretsmanager:PATH` or `ssm:PATH`."
  type        = list(string)
  default     = []

  validation {
    condition     = alltrue([for path in var.secret_paths : can(regex("^(secretsmanager|ssm):(arn(:[a-z0-9-]+){4}:(secret:|parameter/))?/?[\\w+=.@-][\\w/+=.@-]*$", path))])
    error_message = "secret_paths is ${jsonencode(var.secret_paths)}, but each entry must be the prefix of a secret reference, without a wildcard.\nhint: write \"secretsmanager:hookgate/sources/\" or \"ssm:/hookgate/sources/\"."
  }
}

variable "references" {
  description = "The secret references in the configuration. Pass the `references` output of modules/configuration."
  type        = list(string)
  default     = []
}

variable "region" {
  description = "The gateways' region."
  type        = string
}

variable "kms_key_arn" {
  description = "The customer managed key that encrypts the object. Secrets may use it too."
  type        = string
}

variable "secret_key_arns" {
  description = "Additional customer managed keys that encrypt secrets."
  type        = list(string)
  default     = []
}
