# Security groups of the load balancer and the gateways.

resource "aws_security_group" "load_balancer" {
  name        = "${var.name}-load-balancer"
  description = "Hookgate ${var.name}: where providers call"
  vpc_id      = var.vpc_id
  tags        = var.tags
}

resource "aws_vpc_security_group_ingress_rule" "providers" {
  for_each = toset(var.provider_cidrs)

  security_group_id = aws_security_group.load_balancer.id
  description       = "Providers"
  cidr_ipv4         = each.value
  ip_protocol       = "tcp"
  from_port         = 443
  to_port           = 443
}

resource "aws_vpc_security_group_egress_rule" "to_gateways" {
  for_each = { deliveries = var.port, health = var.admin_port }

  security_group_id            = aws_security_group.load_balancer.id
  description                  = "To the gateways: ${each.key}"
  referenced_security_group_id = aws_security_group.gateway.id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
}

resource "aws_security_group" "gateway" {
  name        = "${var.name}-gateway"
  description = "Hookgate ${var.name}: the gateways"
  vpc_id      = var.vpc_id
  tags        = var.tags
}

# Only the load balancer's health checks can reach the admin listener. The load balancer forwards no requests to that port.
resource "aws_vpc_security_group_ingress_rule" "from_load_balancer" {
  for_each = { deliveries = var.port, health = var.admin_port }

  security_group_id            = aws_security_group.gateway.id
  description                  = "From the load balancer: ${each.key}"
  referenced_security_group_id = aws_security_group.load_balancer.id
  ip_protocol                  = "tcp"
  from_port                    = each.value
  to_port                      = each.value
}

resource "aws_vpc_security_group_egress_rule" "aws" {
  for_each = toset(var.egress_cidrs)

  security_group_id = aws_security_group.gateway.id
  description       = "AWS and the keys of providers, over TLS"
  cidr_ipv4         = each.value
  ip_protocol       = "tcp"
  from_port         = 443
  to_port           = 443
}

module "egress" {
  source = "../egress"

  security_group_id = aws_security_group.gateway.id
  region            = local.region
  cidrs             = var.egress_cidrs
  prefix_lists      = var.egress_prefix_lists
  collector_image   = var.collector_image
}
