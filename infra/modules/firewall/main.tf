# A rate limit per IP address in front of an application load balancer. The gateway already limits connections, memory
# and each tenant's share. This rule keeps a flood from raising the load balancer's bill.

resource "aws_wafv2_web_acl" "this" {
  #checkov:skip=CKV_AWS_192:No backend runs Java, and a rule that inspects bodies could block an event that merely quotes a Log4j pattern
  #checkov:skip=CKV2_AWS_31:Requests contain signatures. The load balancer logs what is needed, and blocked requests are counted

  name        = var.name
  description = "Hookgate ${var.name}: at most so many requests from one address"
  scope       = "REGIONAL"
  tags        = var.tags

  default_action {
    allow {}
  }

  rule {
    name     = "rate"
    priority = 1

    action {
      block {
        custom_response {
          # Providers retry after a 429. Many treat the default, 403, as a permanent failure.
          response_code = 429
        }
      }
    }

    statement {
      rate_based_statement {
        limit                 = var.requests_per_5_minutes
        evaluation_window_sec = 300
        aggregate_key_type    = "IP"
      }
    }

    visibility_config {
      cloudwatch_metrics_enabled = true
      metric_name                = "${var.name}-rate"
      sampled_requests_enabled   = false
    }
  }

  visibility_config {
    cloudwatch_metrics_enabled = true
    metric_name                = var.name
    sampled_requests_enabled   = false
  }
}

resource "aws_wafv2_web_acl_association" "this" {
  resource_arn = var.load_balancer_arn
  web_acl_arn  = aws_wafv2_web_acl.this.arn
}
