variable "region" {
  description = "The AWS region."
  type        = string
  default     = "eu-central-1"
}

variable "vpc_id" {
  description = "ID of the VPC."
  type        = string
}

variable "public_subnet_ids" {
  description = "Public subnets in two zones."
  type        = list(string)
}

variable "private_subnet_ids" {
  description = "Private subnets in two zones."
  type        = list(string)
}

variable "image" {
  description = "The gateway's container image, pinned by tag or digest."
  type        = string
}

variable "worker_image" {
  description = "The image of `hookgate` for the workers, pinned by tag or digest. Default: `image`."
  type        = string
  default     = null
}

variable "repository_arns" {
  description = "The ECR repositories of the images."
  type        = list(string)
}

variable "certificate_arn" {
  description = "The load balancer's certificate."
  type        = string
}

variable "access_log_bucket" {
  description = "S3 bucket for the load balancer's access logs."
  type        = string
}

variable "attach_access_log_policy" {
  description = "Whether to replace the policy of `access_log_bucket` with one that lets the load balancer write. Set it to true for a new bucket."
  type        = bool
  default     = false
}

variable "alarm_topic_arn" {
  description = "The SNS topic that alarms notify."
  type        = string
}

variable "claim_check_bucket" {
  description = "Name of the bucket for large events and spill."
  type        = string
}
