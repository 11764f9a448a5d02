variable "name" {
  description = "The replication group's name."
  type        = string

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{0,39}$", var.name))
    error_message = "`${var.name}` is not a valid replication group name.\nhint: use 1 to 40 lower-case letters, digits and hyphens, starting with a letter."
  }
}

variable "vpc_id" {
  description = "ID of the VPC."
  type        = string
}

variable "subnet_ids" {
  description = "Private subnets. With replicas, they must be in at least two availability zones."
  type        = list(string)
}

variable "gateway_security_group_id" {
  description = "Security group of the gateways. Only its members may connect to the cache."
  type        = string
}

variable "kms_key_arn" {
  description = "The customer managed key that encrypts the cache's data on disk."
  type        = string
}

variable "engine" {
  description = "`valkey` or `redis`."
  type        = string
  default     = "valkey"

  validation {
    condition     = contains(["valkey", "redis"], var.engine)
    error_message = "The engine `${var.engine}` is not supported as a claim store.\nhint: use \"valkey\" or \"redis\"."
  }
}

variable "engine_version" {
  description = "The engine's version."
  type        = string
  default     = "8.0"
}

variable "parameter_family" {
  description = "The parameter group family that matches `engine_version`."
  type        = string
  default     = "valkey8"
}

variable "node_type" {
  description = "The cache node type. See docs/performance.md for the memory used per claim, and docs/operations/aws.md for sizing."
  type        = string
  default     = "cache.t4g.small"
}

variable "replicas" {
  description = "Number of replicas. Without a replica, losing the node loses all claims."
  type        = number
  default     = 1

  validation {
    condition     = var.replicas >= 0 && var.replicas <= 5 && floor(var.replicas) == var.replicas
    error_message = "replicas is ${var.replicas}, but must be a whole number from 0 to 5.\nhint: one replica is enough to survive the loss of a node."
  }
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
