variable "domain" {
  description = "The domain under which `hooks`, `console` and `tunnel` are created. It must be the name of a public Route 53 zone in this account, unless `zone_name` is set."
  type        = string

  validation {
    # A certificate's common name may have 64 characters, and `console.` takes 8.
    condition     = can(regex("^([a-z0-9]([a-z0-9-]*[a-z0-9])?\\.)+[a-z][a-z0-9-]*[a-z0-9]$", var.domain)) && length(var.domain) <= 56
    error_message = "`${var.domain}` is not a lower-case domain name of up to 56 characters.\nhint: write \"example.com\", without a scheme or a final dot."
  }
}

variable "image" {
  description = "The container image for gateways and workers, pinned by an immutable tag or a digest."
  type        = string
}

variable "zone_name" {
  description = "The public Route 53 zone that contains `domain`, if `domain` has no zone of its own."
  type        = string
  default     = null

  validation {
    condition     = endswith(".${var.domain}", ".${coalesce(var.zone_name, var.domain)}")
    error_message = "`${var.domain}` is not in the zone `${coalesce(var.zone_name, var.domain)}`.\nhint: set zone_name to a parent of the domain, without a final dot."
  }
}

variable "region" {
  description = "The AWS region."
  type        = string
  default     = "eu-central-1"
}

variable "name" {
  description = "Name of the deployment, used in all resource names."
  type        = string
  default     = "hookgate"
}

variable "architecture" {
  description = "The image's architecture: `X86_64` or `ARM64`."
  type        = string
  default     = "X86_64"
}

variable "own_plugin" {
  description = "Name of a plugin that `image` has in `/plugins`. Adds the source `example/own`, which uses it."
  type        = string
  default     = null
}

variable "settings" {
  description = "Further keys of the configuration, in the shape of hookgate.toml (see modules/configuration)."
  type        = any
  default     = {}
}

variable "snapshot_identifier" {
  description = "The RDS snapshot from which a new database is created (see docs/operations/aws.md). It does not replace an existing database."
  type        = string
  default     = null
}

variable "alarm_emails" {
  description = "Email addresses that receive the alarms."
  type        = set(string)
  default     = []
}

variable "console_cidrs" {
  description = "Private ranges that may reach the API and the console without the tunnel, such as those of your backend or VPN."
  type        = list(string)
  default     = []
}

variable "vpc_cidr" {
  description = "The VPC's IPv4 range, from /16 to /22. It cannot be changed later."
  type        = string
  default     = "10.0.0.0/16"
}

variable "zone_count" {
  description = "Number of availability zones. Each has a NAT gateway."
  type        = number
  default     = 2
}

variable "migrate" {
  description = "Whether an apply that changes `image` first stops the workers and runs `hookgate migrate`. Without it, migrate before you deploy a new release."
  type        = bool
  default     = true
}

variable "deletion_protection" {
  description = "Protects the tables, the load balancers and the database from deletion."
  type        = bool
  default     = true
}

variable "tags" {
  description = "Tags for all resources."
  type        = map(string)
  default     = {}
}
