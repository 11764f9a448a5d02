# Applies the key, claims, queue, secrets, bucket, configuration, history and worker modules to an AWS emulator.

terraform {
  required_version = ">= 1.11"

  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = ">= 5.100, < 7"
    }
  }
}

provider "aws" {
  region                      = "eu-central-1"
  skip_credentials_validation = true
  skip_metadata_api_check     = true
  s3_use_path_style           = true

  endpoints {
    appautoscaling = var.endpoint
    cloudwatch     = var.endpoint
    dynamodb       = var.endpoint
    ec2            = var.endpoint
    ecs            = var.endpoint
    iam            = var.endpoint
    logs           = var.endpoint
    kms            = var.endpoint
    s3             = var.endpoint
    secretsmanager = var.endpoint
    sqs            = var.endpoint
    sts            = var.endpoint
  }
}

variable "endpoint" {
  description = "URL of the AWS emulator."
  type        = string
}

variable "port" {
  description = "Port on which the gateway receives webhooks."
  type        = number
}

variable "admin_port" {
  description = "Port for health checks."
  type        = number
}

variable "plugin_directory" {
  description = "Directory that contains the plugins."
  type        = string
}

variable "redis" {
  description = "URL of a Redis server."
  type        = string
}

variable "postgres" {
  description = "A PostgreSQL server on this machine that takes the place of an RDS instance."
  type        = object({ port = number, password_secret_arn = string })
}

variable "postgres_ca" {
  description = "The certificate authority of that server, as PEM text."
  type        = string
}

variable "claim_ttl_seconds" {
  description = "Overrides the default claim TTL."
  type        = number
  default     = null
}

variable "more_tenants" {
  description = "Tenants that are added to the configuration in S3."
  type        = list(string)
  default     = []
}

variable "with_api" {
  description = "Adds a worker and a configuration for the management API, with these ports."
  type        = object({ port = number, worker_port = number })
  default     = null
}

module "key" {
  source = "../../modules/key"

  name            = "hookgate"
  log_group_names = ["/hookgate/hookgate/gateway"]
}

module "claims" {
  source = "../../modules/claims"

  name        = "hookgate-claims"
  kms_key_arn = module.key.arn
  # Lets the test destroy the table at the end.
  deletion_protection = false
}

module "queue" {
  source = "../../modules/queue"

  name              = "hookgate-events"
  max_receive_count = 100
  kms_key_arn       = module.key.arn
}

module "bucket" {
  source = "../../modules/bucket"

  name              = "hookgate-payloads"
  is_payload_store  = true
  expire_days       = ceil(module.configuration.claim_ttl_seconds / 86400)
  claim_ttl_seconds = module.configuration.claim_ttl_seconds
  kms_key_arn       = module.key.arn
  force_destroy     = true
}

module "secrets" {
  source = "../../modules/secrets"

  prefix               = "hookgate"
  kms_key_arn          = module.key.arn
  recovery_window_days = 0

  names = {
    GITHUB_WEBHOOK_SECRET = "As at GitHub"
    STRIPE_WEBHOOK_SECRET = "As at Stripe"
    SHOP_SIGNING_SECRET   = "As at the shop"
    CLIENT_PASSWORD       = "A password, API key and OAuth 2.0 client secret"
    CLIENT_CERTIFICATE    = "A self-signed certificate in PEM format"
    CLIENT_KEY            = "The certificate's private key in PEM format"
    PROXY_URL             = "A proxy's URL with a password"
    HISTORY_URL           = "The URL of an existing database"
    HISTORY_PASSWORD      = "Its password"
    HISTORY_CA            = "Its certificate authority in PEM format"
    API_ADMIN_TOKEN       = "The admin token of the management API"
    API_ENCRYPTION_KEY    = "The key of the control store"
  }
}

resource "aws_security_group" "postgres" {
  name   = "postgres"
  vpc_id = aws_vpc.this.id
}

module "history" {
  source = "../../modules/history"

  name        = "hookgate"
  region      = "eu-central-1"
  vpc_id      = aws_vpc.this.id
  kms_key_arn = module.key.arn
  ca_bundle   = var.postgres_ca
  rds         = merge(var.postgres, { host = "127.0.0.1", user = "hookgate", database = "hookgate", security_group_id = aws_security_group.postgres.id })
}

# The same server as an existing database.
module "history_existing" {
  source = "../../modules/history"

  name        = "existing"
  region      = "eu-central-1"
  vpc_id      = aws_vpc.this.id
  kms_key_arn = module.key.arn
  secret_arns = module.secrets.arns
  database    = { url = "HISTORY_URL", password = "HISTORY_PASSWORD", sslrootcert = "HISTORY_CA", schema = "existing", cidrs = ["10.0.4.0/24"] }
}

module "configuration" {
  source = "../../modules/configuration"

  payloads                      = module.bucket.client
  history                       = module.history.client
  secret_refresh_seconds        = 2
  table                         = module.claims.table
  queue_url                     = module.queue.url
  max_message_bytes             = module.queue.max_message_bytes
  retention_seconds             = module.queue.retention_seconds
  dead_letter_retention_seconds = module.queue.dead_letter_retention_seconds
  claim_ttl_seconds             = var.claim_ttl_seconds
  limits                        = { max_spill = "64MiB" }
  region                        = "eu-central-1"
  endpoint                      = var.endpoint
  port                          = var.port
  admin_port                    = var.admin_port
  plugin_directory              = var.plugin_directory

  tenants = {
    acme = {
      github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } }
      stripe = { plugin = "stripe", secrets = { secret = ["STRIPE_WEBHOOK_SECRET"] }, ordering = "source" }
      orders = {
        plugin   = "hmac"
        secrets  = { secret = ["GITHUB_WEBHOOK_SECRET"] }
        options  = { header = "X-Signature", id = "json:/id", type = "json:/type", ordering_key = "json:/customer" }
        max_body = "4MiB"
        overload = "spill"
      }
    }
    # Exercises the optional keys of a source, with values that need escaping in TOML.
    umbrella = {
      everything = {
        plugin             = "hmac"
        secrets            = { secret = ["GITHUB_WEBHOOK_SECRET", "STRIPE_WEBHOOK_SECRET"] }
        key_forms          = { secret = "raw" }
        public_url         = "https://hooks.example.com/in/umbrella/everything?a=1&b=<2>"
        options            = { header = "X-Signature", prefix = "\"h1\"=\\", id = "json:/id", ordering_key = "json:/customer/ä" }
        sign_challenges    = true
        ordering           = "key"
        ordering_key       = "json:/customer/ä"
        max_age            = "10m"
        max_future         = "1m"
        no_event_id        = "reject"
        same_id_other_body = "duplicate"
        in_flight          = "wait"
        claim_outage       = "forward"
        overload           = "reject"
        redelivery         = "suppress"
        redelivery_after   = "20m"
        claim_ttl          = "auto"
        content_ttl        = "3days"
        allow_weak_key     = true
        keep_signature     = true
      }
    }
  }
}

# A second configuration that stores claims in a real Redis server, and its history in an existing database.
module "configuration_redis" {
  source = "../../modules/configuration"

  payloads                      = module.bucket.client
  history                       = module.history_existing.client
  redis                         = { nodes = [var.redis], password = "REDIS_PASSWORD", key_prefix = "hookgate:{a}:" }
  queue_url                     = module.queue.url
  max_message_bytes             = module.queue.max_message_bytes
  retention_seconds             = module.queue.retention_seconds
  dead_letter_retention_seconds = module.queue.dead_letter_retention_seconds
  region                        = "eu-central-1"
  endpoint                      = var.endpoint
  port                          = var.port
  admin_port                    = var.admin_port
  plugin_directory              = var.plugin_directory
  server                        = { max_body = "180KiB", max_header_bytes = "16KiB", max_headers = 50, header_timeout = "5s", body_timeout = "5s", max_connections = 500, memory_budget = "64MiB" }
  plugins                       = { fuel = 10000000, memory = "8MiB", wall_clock = "2s", concurrent_calls = 16, output = "512KiB" }
  sqs                           = { linger = "5ms", batches = 16 }
  pressure                      = { high_water = 1000, low_water = 500 }

  tenants = {
    acme = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } }
  }
}

# A third configuration that is stored in S3 and uses secret references.
module "configuration_s3" {
  source = "../../modules/configuration"

  payloads                      = module.bucket.client
  in_s3                         = true
  secret_refresh_seconds        = 2
  drain_delay_seconds           = 0
  table                         = module.claims.table
  queue_url                     = module.queue.url
  retention_seconds             = module.queue.retention_seconds
  dead_letter_retention_seconds = module.queue.dead_letter_retention_seconds
  region                        = "eu-central-1"
  port                          = var.port
  admin_port                    = var.admin_port
  plugin_directory              = var.plugin_directory

  tenants = merge(
    { acme = { github = { plugin = "github", secrets = { secret = ["secretsmanager:hookgate/GITHUB_WEBHOOK_SECRET"] } } } },
    { for name in var.more_tenants : name => { github = { plugin = "github", secrets = { secret = ["ssm:/hookgate/sources/${name}"] } } } },
  )
}

resource "aws_s3_bucket" "this" {
  bucket = "gateways"
}

module "fetched" {
  source = "../../modules/fetched"

  # This key contains characters that must be escaped before the request is signed.
  object        = { bucket = aws_s3_bucket.this.id, key = "eu 1/hookgate+ä.toml" }
  configuration = module.configuration_s3.toml
  references    = module.configuration_s3.references
  secret_paths  = ["secretsmanager:hookgate/GITHUB_", "ssm:/hookgate/sources/"]
  region        = "eu-central-1"
  kms_key_arn   = module.key.arn
}

resource "aws_vpc" "this" {
  cidr_block = "10.0.0.0/16"
}

resource "aws_subnet" "this" {
  vpc_id     = aws_vpc.this.id
  cidr_block = "10.0.0.0/24"
}

resource "aws_ecs_cluster" "this" {
  name = "hookgate"
}

module "worker" {
  source = "../../modules/worker"

  name                = "hookgate"
  vpc_id              = aws_vpc.this.id
  task_subnet_ids     = [aws_subnet.this.id]
  cluster_arn         = aws_ecs_cluster.this.arn
  cluster_name        = aws_ecs_cluster.this.name
  image               = "registry.example/hookgate:1.0.0"
  collector_image     = "registry.example/collector:1.0.0"
  queue_url           = module.queue.url
  queue_arn           = module.queue.arn
  queue_name          = module.queue.name
  dead_letter_url     = module.queue.dead_letter_url
  dead_letter_arn     = module.queue.dead_letter_arn
  payloads            = module.bucket.client
  history             = module.history.client
  secret_arns         = merge(module.secrets.arns, module.history.client.secret_arns)
  kms_key_arn         = module.key.arn
  log_group_names     = { worker = "/hookgate/hookgate/worker", metrics = "/hookgate/hookgate/worker-metrics" }
  alarm_actions       = []
  deletion_protection = false

  # Short durations, so that the worker sends heartbeats and recovers quickly from outages.
  queue = { visibility = "6s" }
  retry = { first = "50ms", most = "200ms", max_age = "2days" }

  proxy_egress = [{ port = 3128, cidrs = ["10.0.8.0/24"] }]

  destinations = {
    shop = { url = "https://shop.example/events", secrets = ["SHOP_SIGNING_SECRET"], allow_private = true, breaker_failures = 3, breaker_rest = "500ms" }

    # These two receive no events. They give `hookgate check` every HTTP setting, with values that need escaping
    # in TOML. Their names must sort after `shop`, because runbook.py cuts the configuration off there.
    with-basic-auth = {
      url            = "https://basic.example/events"
      allow_private  = true
      request        = "original"
      retry_statuses = [409, "422"]
      park_statuses  = ["3xx"]
      headers        = { "X-Note" = "\"a\" \\ <b> # env:TEXT", "X.Dotted" = "1" }
      secret_headers = { "X-Api-Key" = "CLIENT_PASSWORD" }
      basic_auth     = { user = "ann", password = "CLIENT_PASSWORD" }
      proxy          = "http://proxy.example:3128"
    }

    with-oauth2 = {
      url                     = "https://oauth2.example/events"
      allow_private           = true
      wrap_cloudevents        = true
      certificate_authorities = "CLIENT_CERTIFICATE"
      client_certificate      = "CLIENT_CERTIFICATE"
      client_key              = "CLIENT_KEY"
      proxy                   = "PROXY_URL"

      oauth2 = {
        token_url     = "https://login.example/token"
        client_id     = "hookgate"
        client_secret = "CLIENT_PASSWORD"
        scopes        = ["events:write"]
        parameters    = { audience = "https://oauth2.example/?a=1&b=2" }
        credentials   = "body"
      }
    }
  }

  routes = [
    { type = "hmac.order", to = ["shop"] },
    { type = "hmac.noise", to = [] },
    { type = "hmac.never-sent", to = ["with-basic-auth", "with-oauth2"] },
  ]
}

# A configuration with the management API, which a gateway and a second worker share.
module "api_configuration" {
  source = "../../modules/configuration"
  count  = length(var.with_api[*])

  payloads                      = module.bucket.client
  history                       = module.history.client
  table                         = module.claims.table
  queue_url                     = module.queue.url
  retention_seconds             = module.queue.retention_seconds
  dead_letter_retention_seconds = module.queue.dead_letter_retention_seconds
  region                        = "eu-central-1"
  endpoint                      = var.endpoint
  port                          = var.port
  admin_port                    = var.admin_port
  plugin_directory              = var.plugin_directory
  tenants                       = { acme = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } } }

  api = {
    port            = var.with_api.port
    database        = "history"
    ingress_url     = "https://hooks.example.com"
    admin_token     = "API_ADMIN_TOKEN"
    encryption_keys = ["API_ENCRYPTION_KEY"]
    has_worker      = true
    worker_toml     = module.api_worker[0].shared_toml
  }
}

module "api_worker" {
  source = "../../modules/worker"
  count  = length(var.with_api[*])

  name                = "api"
  vpc_id              = aws_vpc.this.id
  task_subnet_ids     = [aws_subnet.this.id]
  cluster_arn         = aws_ecs_cluster.this.arn
  cluster_name        = aws_ecs_cluster.this.name
  image               = "registry.example/hookgate:1.0.0"
  collector_image     = "registry.example/collector:1.0.0"
  queue_url           = module.queue.url
  queue_arn           = module.queue.arn
  queue_name          = module.queue.name
  dead_letter_url     = module.queue.dead_letter_url
  dead_letter_arn     = module.queue.dead_letter_arn
  payloads            = module.bucket.client
  history             = module.history.client
  secret_arns         = merge(module.secrets.arns, module.history.client.secret_arns)
  kms_key_arn         = module.key.arn
  log_group_names     = { worker = "/hookgate/api/worker", metrics = "/hookgate/api/worker-metrics" }
  alarm_actions       = []
  deletion_protection = false
  admin_port          = var.with_api.worker_port
  api                 = { image = "registry.example/hookgate:1.0.0", encryption_keys = ["API_ENCRYPTION_KEY"] }
  api_configuration   = { toml = module.api_configuration[0].toml }

  # The gateway must start without the secrets of this destination, which receives no events.
  destinations = {
    shop = { url = "https://shop.example/events", secrets = ["SHOP_SIGNING_SECRET"], client_certificate = "CLIENT_CERTIFICATE", client_key = "CLIENT_KEY" }
  }
  routes = [{ type = "github.never-sent", to = ["shop"] }, { tenant = "acme", to = [] }, { tenant = "globex", to = [] }]
}

output "toml_redis" {
  value = module.configuration_redis.toml
}

output "configuration" {
  value = module.configuration.toml
}

output "configuration_url" {
  value = module.fetched.url
}

output "sections_digest" {
  value = module.configuration_s3.sections_digest
}

output "payloads_url" {
  value = module.bucket.client.url
}

output "queue_url" {
  value = module.queue.url
}

output "dead_letter_queue_url" {
  value = module.queue.dead_letter_url
}

output "task_policy" {
  value = jsonencode({ Version = "2012-10-17", Statement = concat(module.claims.gateway_statements, module.queue.gateway_statements, module.fetched.gateway_statements, module.bucket.client.gateway_statements, module.history.client.task_statements) })
}

output "operator_configuration" {
  value = join("\n", [module.configuration.toml, module.worker.parking_toml, module.worker.operator_toml])
}

output "worker_parked_configuration" {
  value = module.worker.parked_toml
}

output "worker_migrate_task" {
  value = module.worker.migrate_tasks.worker
}

output "worker_operator_policy" {
  value = module.worker.operator_policy
}

output "secret_arns" {
  value = module.secrets.arns
}

output "history_variables" {
  value = module.history.variables
}

output "history_operator_policy" {
  value = module.history.operator_policy
}

output "history_toml" {
  value = module.history.client.toml
}

output "history_existing_toml" {
  value = module.history_existing.client.toml
}
