# Extra rules for tasks with restricted egress. DynamoDB and S3 keep their public addresses when accessed through
# gateway endpoints, so a rule for the VPC's range does not cover them. Fargate needs S3 to pull image layers.

locals {
  is_open = contains(var.cidrs, "0.0.0.0/0")
}

data "aws_prefix_list" "this" {
  for_each = toset(local.is_open ? [] : var.prefix_lists)

  name = "com.amazonaws.${var.region}.${each.key}"
}

resource "aws_vpc_security_group_egress_rule" "this" {
  for_each = data.aws_prefix_list.this

  security_group_id = var.security_group_id
  description       = "The gateway endpoint of ${each.key}, over TLS"
  prefix_list_id    = each.value.id
  ip_protocol       = "tcp"
  from_port         = 443
  to_port           = 443
}

check "collector_image" {
  assert {
    condition     = local.is_open ? true : !startswith(var.collector_image, "public.ecr.aws/")
    error_message = "The collector's image is in ECR Public, which is not reachable through VPC endpoints, and egress_cidrs is not 0.0.0.0/0. Tasks cannot start without the collector.\nhint: set collector_image to a private copy. See \"Private networks\" in infra/README.md."
  }
}
