# The load balancer. A network load balancer passes TLS through to the gateways, and an application load balancer
# terminates it.

locals {
  is_application = var.load_balancer == "application"

  # A network load balancer keeps sending new connections to a deregistered target for 120 s or more, regardless of this
  # setting. ECS stops a task only after the deregistration delay.
  deregistration_seconds = local.is_application ? var.drain_delay_seconds : 300

  # Must be shorter than the gateway's idle timeout. Otherwise the load balancer may send a request on a connection that
  # the gateway is closing, and respond with 502. The AWS default is 60 s.
  idle_seconds = max(1, min(60, floor(var.idle_timeout_seconds) - 1))
}

resource "aws_lb" "this" {
  name                             = var.name
  load_balancer_type               = var.load_balancer
  internal                         = var.internal
  subnets                          = var.load_balancer_subnet_ids
  security_groups                  = [aws_security_group.load_balancer.id]
  enable_deletion_protection       = var.deletion_protection
  enable_cross_zone_load_balancing = true
  drop_invalid_header_fields       = local.is_application ? var.drop_invalid_headers : null
  idle_timeout                     = local.is_application ? local.idle_seconds : null
  tags                             = var.tags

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

check "idle_timeout" {
  assert {
    condition     = !local.is_application || local.idle_seconds >= local.lease_seconds
    error_message = "The gateways close idle connections after ${var.idle_timeout_seconds} s, so the load balancer's idle timeout is ${local.idle_seconds} s. The load balancer responds with 504 if a delivery takes longer than that, and a delivery may take up to ${local.lease_seconds} s.\nhint: omit server.idle_timeout, or set it to at least ${local.lease_seconds + 1} s."
  }
}

resource "aws_lb_target_group" "this" {
  name_prefix          = substr(var.name, 0, 6)
  vpc_id               = var.vpc_id
  target_type          = "ip"
  port                 = var.port
  protocol             = local.is_application ? (var.gateway_tls ? "HTTPS" : "HTTP") : "TCP"
  deregistration_delay = local.deregistration_seconds
  preserve_client_ip   = local.is_application ? null : var.preserve_client_ip
  tags                 = merge({ Name = var.name }, var.tags)

  health_check {
    protocol            = "HTTP"
    port                = tostring(var.admin_port)
    path                = "/readyz"
    matcher             = "200"
    interval            = local.check_seconds
    timeout             = local.check_seconds - 1
    healthy_threshold   = 2
    unhealthy_threshold = local.checks
  }

  lifecycle {
    # AWS cannot delete a target group that a listener uses, so the replacement is created first and needs a different
    # name. An existing group keeps its name.
    create_before_destroy = true
    ignore_changes        = [name, name_prefix]

    precondition {
      condition     = local.is_application || var.gateway_tls
      error_message = "A network load balancer passes TLS through, but the gateways have no certificate.\nhint: set `tls` to the environment variables that contain the certificate and key, or use load_balancer = \"application\"."
    }
  }
}

resource "aws_lb_listener" "this" {
  load_balancer_arn = aws_lb.this.arn
  port              = 443
  protocol          = local.is_application ? "HTTPS" : "TCP"
  certificate_arn   = local.is_application ? var.certificate_arn : null
  ssl_policy        = local.is_application ? "ELBSecurityPolicy-TLS13-1-2-2021-06" : null
  tags              = var.tags

  default_action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.this.arn
  }

  lifecycle {
    precondition {
      condition     = !local.is_application || var.certificate_arn != null
      error_message = "An application load balancer terminates TLS, but no certificate is set.\nhint: set certificate_arn to a certificate in AWS Certificate Manager, or use load_balancer = \"network\"."
    }
  }
}
