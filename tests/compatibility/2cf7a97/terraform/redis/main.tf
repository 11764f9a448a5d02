# The Redis example, with the options that create further resources and that no example uses.

module "hookgate" {
  source = "../.."

  name                     = "hookgate-redis"
  vpc_id                   = var.vpc_id
  load_balancer_subnet_ids = var.public_subnet_ids
  task_subnet_ids          = var.private_subnet_ids
  image                    = var.image
  alarm_actions            = []

  store = "redis"
  redis = { node_type = "cache.m7g.large", replicas = 2, wait_replicas = 1 }

  tls = { certificate = "TLS_CERTIFICATE", key = "TLS_KEY" }

  secrets = {
    TLS_CERTIFICATE       = "The certificate and those above it, as PEM"
    TLS_KEY               = "Its private key, as PEM"
    STRIPE_WEBHOOK_SECRET = "The whole whsec_… of the endpoint at Stripe"
  }

  tenants = {
    acme = {
      stripe = { plugin = "stripe", secrets = { secret = ["STRIPE_WEBHOOK_SECRET"] } }
    }
  }

  worker          = {}
  separate_queues = { priority = { tenants = ["acme"] } }
  history         = { rds = { ca_bundle = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n" } }
  secret_arns     = { API_ENCRYPTION_KEY = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:key-abcdef" }

  api = {
    certificate_arn = "arn:aws:acm:eu-central-1:123456789012:certificate/11111111-2222-3333-4444-555555555555"
    ingress_url     = "https://hooks.example.com"
    encryption_keys = ["API_ENCRYPTION_KEY"]
    client_cidrs    = ["10.0.8.0/24"]
  }
}
