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
