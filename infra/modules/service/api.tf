# The optional load balancer of the management API. It is always internal, terminates TLS, and admits only the clients
# that `api` names. The providers' load balancer cannot reach the API's port.

locals {
  apis = length(var.api[*])
}

resource "aws_lb" "api" {
  count = local.apis

  name                       = "${var.name}-api"
  load_balancer_type         = "application"
  internal                   = true
  subnets                    = var.api.subnet_ids
  security_groups            = [aws_security_group.api[0].id]
  enable_deletion_protection = var.deletion_protection
  drop_invalid_header_fields = true
  idle_timeout               = local.idle_seconds
  tags                       = var.tags

  dynamic "access_logs" {
    for_each = var.access_log_bucket == null ? [] : [var.access_log_bucket]

    content {
      bucket  = access_logs.value
      prefix  = var.name
      enabled = true
    }
  }

  # AWS tests write access to the bucket when access logs are enabled.
  depends_on = [aws_s3_bucket_policy.access_logs]
}

resource "aws_lb_target_group" "api" {
  count = local.apis

  name_prefix          = "api-"
  vpc_id               = var.vpc_id
  target_type          = "ip"
  port                 = var.api.port
  protocol             = var.gateway_tls ? "HTTPS" : "HTTP"
  deregistration_delay = var.drain_delay_seconds
  tags                 = merge({ Name = "${var.name}-api" }, var.tags)

  # This path needs neither a token nor the control store. ECS replaces a task that fails the check, and a database
  # outage must not stop gateways that still accept events.
  health_check {
    protocol            = var.gateway_tls ? "HTTPS" : "HTTP"
    path                = "/api/v1/openapi.json"
    matcher             = "200"
    interval            = 15
    timeout             = 10
    healthy_threshold   = 2
    unhealthy_threshold = 4
  }

  lifecycle {
    # AWS cannot delete a target group that a listener uses.
    create_before_destroy = true
  }
}

resource "aws_lb_listener" "api" {
  count = local.apis

  load_balancer_arn = aws_lb.api[0].arn
  port              = 443
  protocol          = "HTTPS"
  certificate_arn   = var.api.certificate_arn
  ssl_policy        = "ELBSecurityPolicy-TLS13-1-2-2021-06"
  tags              = var.tags

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.api[0].arn
  }
}

resource "aws_security_group" "api" {
  count = local.apis

  name        = "${var.name}-api"
  description = "Hookgate ${var.name}: the load balancer of the management API"
  vpc_id      = var.vpc_id
  tags        = var.tags
}

resource "aws_vpc_security_group_ingress_rule" "api_cidr" {
  for_each = toset(flatten(var.api[*].client_cidrs))

  security_group_id = aws_security_group.api[0].id
  description       = "Clients of the management API"
  cidr_ipv4         = each.value
  ip_protocol       = "tcp"
  from_port         = 443
  to_port           = 443
}

resource "aws_vpc_security_group_ingress_rule" "api_group" {
  # The caller chooses the keys, because the ID of a new security group is unknown at plan time.
  for_each = merge({}, var.api[*].client_security_group_ids...)

  security_group_id            = aws_security_group.api[0].id
  description                  = "Clients of the management API"
  referenced_security_group_id = each.value
  ip_protocol                  = "tcp"
  from_port                    = 443
  to_port                      = 443
}

resource "aws_vpc_security_group_egress_rule" "api_to_gateways" {
  count = local.apis

  security_group_id            = aws_security_group.api[0].id
  description                  = "To the gateways: management API"
  referenced_security_group_id = aws_security_group.gateway.id
  ip_protocol                  = "tcp"
  from_port                    = var.api.port
  to_port                      = var.api.port
}

resource "aws_vpc_security_group_ingress_rule" "from_api" {
  count = local.apis

  security_group_id            = aws_security_group.gateway.id
  description                  = "From the load balancer of the management API"
  referenced_security_group_id = aws_security_group.api[0].id
  ip_protocol                  = "tcp"
  from_port                    = var.api.port
  to_port                      = var.api.port
}

resource "aws_vpc_security_group_egress_rule" "destinations" {
  # AWS rejects duplicate rules, so this omits any that `aws` already has.
  for_each = {
    for rule in distinct(flatten([for to in flatten(var.api[*].destination_egress) : [for cidr in to.cidrs : { cidr = cidr, port = to.port }]])) :
    "${rule.cidr}:${rule.port}" => rule if !(rule.port == 443 && contains(var.egress_cidrs, rule.cidr))
  }

  security_group_id = aws_security_group.gateway.id
  description       = "Destinations and their proxies, for test events"
  cidr_ipv4         = each.value.cidr
  ip_protocol       = "tcp"
  from_port         = each.value.port
  to_port           = each.value.port
}
