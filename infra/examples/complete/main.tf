# A full deployment: an application load balancer with a rate limit, two tenants, a secret that is being rotated, alarms
# that notify an SNS topic, a worker with two destinations, and large events and spill.

module "hookgate" {
  source = "../.."

  name                     = "hookgate-complete"
  vpc_id                   = var.vpc_id
  load_balancer_subnet_ids = var.public_subnet_ids
  task_subnet_ids          = var.private_subnet_ids
  image                    = var.image
  repository_arns          = var.repository_arns
  architecture             = "ARM64"

  load_balancer            = "application"
  certificate_arn          = var.certificate_arn
  access_log_bucket        = var.access_log_bucket
  attach_access_log_policy = var.attach_access_log_policy
  requests_per_5_minutes   = 200000

  cpu       = 2048
  memory    = 4096
  min_tasks = 3
  max_tasks = 30

  pressure = { high_water = 120000 }
  sqs      = { linger = "5ms" }
  server   = { memory_budget = "512MiB" }

  drain_delay_seconds  = 20
  stop_timeout_seconds = 120

  alarm_actions = [var.alarm_topic_arn]
  thresholds    = { oldest_message_seconds = 300 }

  # GitHub never retries, so its source spills by default. It also accepts bodies of up to 25 MiB.
  payloads = { bucket = var.claim_check_bucket }
  limits   = { max_spill = "4GiB" }

  secrets = {
    GITHUB_WEBHOOK_SECRET     = "As in the webhook's settings at GitHub"
    GITHUB_WEBHOOK_SECRET_OLD = "The one before, until all hooks have the new one"
    STRIPE_WEBHOOK_SECRET     = "The whole whsec_… of the endpoint at Stripe"
    GITEA_SECRET              = "The secret of Gitea's webhook"
    BILLING_SIGNING_SECRET    = "What billing verifies the worker's requests with"
  }

  tenants = {
    acme = {
      github = {
        plugin     = "github"
        secrets    = { secret = ["GITHUB_WEBHOOK_SECRET", "GITHUB_WEBHOOK_SECRET_OLD"] }
        redelivery = "forward"
      }
      stripe = {
        plugin       = "stripe"
        secrets      = { secret = ["STRIPE_WEBHOOK_SECRET"] }
        claim_outage = "forward"
      }
    }
    umbrella = {
      gitea = { plugin = "gitea", secrets = { secret = ["GITEA_SECRET"] }, ordering = "source", max_body = "8MiB", overload = "spill" }
    }
  }

  worker = {
    image           = var.worker_image
    repository_arns = var.repository_arns
    tasks           = 3

    # The `worker-parked` alarm fires as soon as one key is parked. These two thresholds trigger later reminders.
    thresholds = { parked_events = 1000, parked_oldest_seconds = 86400 }

    destinations = {
      billing = { url = "https://billing.example.com/events", secrets = ["BILLING_SIGNING_SECRET"], timeout = "10s" }
      builds  = { url = "https://builds.example.com/hooks", max_per_second = 50 }
    }

    routes = [
      { source = "stripe", to = ["billing"] },
      { tenant = "acme", source = "github", types = ["github.push", "github.release*"], to = ["builds"] },
      { source = "gitea", to = [] },
    ]
  }

  tags = { service = "hookgate" }
}
