variable "security_group_id" {
  description = "The tasks' security group."
  type        = string
}

variable "region" {
  description = "The AWS region."
  type        = string
}

variable "cidrs" {
  description = "CIDR blocks that the tasks may already connect to. If the list contains `0.0.0.0/0`, no rules are added."
  type        = list(string)
}

variable "prefix_lists" {
  description = "The services that are reached through gateway endpoints."
  type        = list(string)

  validation {
    condition     = length(setsubtract(var.prefix_lists, ["dynamodb", "s3"])) == 0
    error_message = "egress_prefix_lists names ${join(", ", setsubtract(var.prefix_lists, ["dynamodb", "s3"]))}, but only \"dynamodb\" and \"s3\" are supported.\nhint: other services use interface endpoints. Add their subnets to egress_cidrs."
  }
}

variable "collector_image" {
  description = "Container image of the metrics collector."
  type        = string
}
