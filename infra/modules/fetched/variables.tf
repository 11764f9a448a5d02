variable "configuration" {
  description = "The configuration's text."
  type        = string
}

variable "object" {
  description = "Where in S3 to put the configuration: a bucket of yours in this region, and a key. Default: nowhere."
  type        = object({ bucket = string, key = string })
  default     = null

  validation {
    condition     = var.object == null ? true : can(regex("^[^/*?]+(/[^/*?]+)*$", var.object.key))
    error_message = "The configuration's key is empty, or has a wildcard or a stray `/`.\nhint: write it as \"hookgate/hookgate.toml\"."
  }
}

variable "secret_paths" {
  description = "What the references begin with that gateways may read: `secretsmanager:PATH` or `ssm:PATH`."
  type        = list(string)
  default     = []

  validation {
    condition     = alltrue([for path in var.secret_paths : can(regex("^(secretsmanager|ssm):(arn(:[a-z0-9-]+){4}:(secret:|parameter/))?/?[\\w+=.@-][\\w/+=.@-]*$", path))])
    error_message = "secret_paths is ${jsonencode(var.secret_paths)}, but each must be the beginning of a reference, without a wildcard.\nhint: write \"secretsmanager:hookgate/sources/\" or \"ssm:/hookgate/sources/\"."
  }
}

variable "references" {
  description = "The secrets that the configuration names by reference: the output of that name of modules/configuration."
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
  description = "Other customer managed keys of secrets."
  type        = list(string)
  default     = []
}
