# The bucket policy that lets the load balancer write access logs. The bucket belongs to the caller and can have only
# one policy, so this policy is attached only on request.

locals {
  access_log_bucket_arn = var.access_log_bucket == null ? "" : "arn:${local.partition}:s3:::${var.access_log_bucket}"
  access_log_objects    = "${local.access_log_bucket_arn}/${var.name}/AWSLogs/${local.account}/*"

  # Each load balancer type delivers logs through a different service principal.
  access_log_statements = {
    application = [{
      Effect    = "Allow"
      Principal = { Service = "logdelivery.elasticloadbalancing.amazonaws.com" }
      Action    = "s3:PutObject"
      Resource  = local.access_log_objects
      Condition = { ArnLike = { "aws:SourceArn" = "arn:${local.partition}:elasticloadbalancing:${local.region}:${local.account}:loadbalancer/*" } }
    }]
    network = [for action, arn in { "s3:GetBucketAcl" = local.access_log_bucket_arn, "s3:PutObject" = local.access_log_objects } : {
      Effect    = "Allow"
      Principal = { Service = "delivery.logs.amazonaws.com" }
      Action    = action
      Resource  = arn
      Condition = { StringEquals = { "aws:SourceAccount" = local.account } }
    }]
  }

  # The management API has an application load balancer.
  load_balancer_types = distinct(concat([var.load_balancer], [for api in var.api[*] : "application"]))

  access_log_policy = jsonencode({ Version = "2012-10-17", Statement = flatten([for type in local.load_balancer_types : local.access_log_statements[type]]) })
}

resource "aws_s3_bucket_policy" "access_logs" {
  count = var.attach_access_log_policy ? 1 : 0

  bucket = var.access_log_bucket
  policy = local.access_log_policy
}

check "access_logs" {
  assert {
    condition     = local.is_application || var.api != null ? true : var.access_log_bucket == null
    error_message = "access_log_bucket will stay empty: a network load balancer only logs TLS connections that it terminates, and this one passes TLS through.\nhint: remove access_log_bucket, or use load_balancer = \"application\"."
  }
}
