# Hookgate on AWS: claim store, queue, secrets, gateways, alarms, and an optional worker, history and management API.
# Each part is a module that can also be used separately.

data "aws_partition" "this" {}
data "aws_region" "this" {}

locals {
  # AWS provider 6 deprecates `name`, and provider 5 has no `region`. Without `[*]`, Terraform would report either
  # problem before it evaluates `try`.
  region = one(try(data.aws_region.this[*].region, data.aws_region.this[*].name))

  uses_redis = var.store == "redis"
  in_s3      = module.inputs.configuration_object != null

  log_group_names = {
    gateway = "/hookgate/${var.name}/gateway"
    metrics = "/hookgate/${var.name}/metrics"
  }

  worker_log_group_names = {
    worker  = "/hookgate/${var.name}/worker"
    metrics = "/hookgate/${var.name}/worker-metrics"
  }

  kms_key_arn = var.kms_key_arn == null ? module.key[0].arn : var.kms_key_arn

  # For each image hosted in ECR, derives the ARN of the repository that Fargate needs permission to pull from.
  repository_arns = {
    for container, image in { gateway = var.image, collector = var.collector_image, worker = try(coalesce(module.inputs.worker.image), "") } : container => [
      for of in regexall("^(?P<account>[0-9]{12})\\.dkr\\.ecr\\.(?P<region>[a-z0-9-]+)\\.amazonaws\\.com(?:\\.cn)?/(?P<name>[^:@]+)", image) :
      "arn:${data.aws_partition.this.partition}:ecr:${of.region}:${of.account}:repository/${of.name}"
    ]
  }

  # Whether any source reads a header that an application load balancer considers invalid. Valid header names contain
  # only letters, digits and hyphens.
  reads_invalid_headers = anytrue(flatten([
    for source in local.all_sources : [
      source.plugin == "walmart",
      [for name, value in source.options : can(regex("(^header=|^other_headers=.*|header:)[A-Za-z0-9-]*[_.]", "${name}=${value}"))],
    ]
  ]))

  # The Redis password is stored in Secrets Manager along with the providers' secrets.
  redis_password = "HOOKGATE_REDIS_PASSWORD"
  secret_names   = merge(var.secrets, local.uses_redis ? { (local.redis_password) = "The password of the claim store (ElastiCache's auth token)" } : {})
  secret_arns    = merge(var.secret_arns, module.secrets.arns)

  # The gateway receives only the secrets that its configuration and `tracing` refer to.
  needed  = distinct(concat(module.configuration.needed_variables, module.inputs.tracing.secrets))
  missing = [for name in local.needed : name if !contains(concat(keys(local.secret_names), keys(var.secret_arns), keys(local.history_secret_arns)), name)]

  # The task execution role lists each secret by ARN. The ARNs of new secrets are unknown at plan time, but their length
  # is known.
  secret_policy_bytes = {
    for role, names in { gateway = local.needed, worker = local.needed_by_worker } : role => length(jsonencode(toset([
      for name in names : lookup(var.secret_arns, name, "arn:aws:secretsmanager:${local.region}:123456789012:secret:${var.name}/${name}-123456")
    ])))
  }
  # `[*]` would wait for the whole module, so that an error in the gateways' configuration would hide these checks.
  needed_by_worker = module.inputs.worker == null ? [] : module.worker[0].needed_variables
}

module "key" {
  source = "./modules/key"
  count  = var.kms_key_arn == null ? 1 : 0

  name            = var.name
  log_group_names = concat(values(local.log_group_names), module.inputs.worker == null ? [] : values(local.worker_log_group_names))
  tags            = var.tags
}

module "claims" {
  source = "./modules/claims"
  count  = local.uses_redis ? 0 : 1

  name                = coalesce(var.claims_table_name, "${var.name}-claims")
  kms_key_arn         = local.kms_key_arn
  deletion_protection = var.deletion_protection
  tags                = var.tags
}

module "cache" {
  source = "./modules/cache"
  count  = local.uses_redis ? 1 : 0

  name                      = "${var.name}-claims"
  vpc_id                    = var.vpc_id
  subnet_ids                = var.task_subnet_ids
  gateway_security_group_id = module.service.security_group_id
  kms_key_arn               = local.kms_key_arn
  node_type                 = module.inputs.redis.node_type
  replicas                  = module.inputs.redis.replicas
  tags                      = var.tags
}

resource "aws_vpc_security_group_egress_rule" "to_cache" {
  count = local.uses_redis ? 1 : 0

  security_group_id            = module.service.security_group_id
  description                  = "The claim store"
  referenced_security_group_id = module.cache[0].security_group_id
  ip_protocol                  = "tcp"
  from_port                    = module.cache[0].port
  to_port                      = module.cache[0].port
}

module "queue" {
  source = "./modules/queue"

  name                          = "${var.name}-events"
  retention_seconds             = var.retention_seconds
  dead_letter_retention_seconds = var.dead_letter_retention_seconds
  max_receive_count             = coalesce(var.max_receive_count, module.inputs.worker == null ? 3 : 100)
  visibility_timeout_seconds    = var.visibility_timeout_seconds
  kms_key_arn                   = local.kms_key_arn
  tags                          = var.tags
}

# The claim TTL and the message size limit are derived from the shared queue, so these queues must have its settings.
module "separate_queue" {
  source   = "./modules/queue"
  for_each = module.inputs.separate_queues

  name                          = "${var.name}-events-${each.key}"
  retention_seconds             = var.retention_seconds
  dead_letter_retention_seconds = var.dead_letter_retention_seconds
  max_receive_count             = module.queue.max_receive_count
  visibility_timeout_seconds    = var.visibility_timeout_seconds
  kms_key_arn                   = local.kms_key_arn
  tags                          = var.tags
}

locals {
  # The shared queue's IAM statements, extended to the resources of all queues. A policy may not repeat a `Sid`.
  queue_statements = {
    for output in ["gateway_statements", "consumer_statements"] : output => [
      for shared in module.queue[output] : merge(shared, {
        Resource = distinct(flatten([
          shared.Resource,
          [for queue in module.separate_queue : [for statement in queue[output] : statement.Resource if statement.Sid == shared.Sid]],
        ]))
      })
    ]
  }
}

module "secrets" {
  source = "./modules/secrets"

  prefix      = var.name
  names       = local.secret_names
  kms_key_arn = local.kms_key_arn
  tags        = var.tags
}

module "configuration" {
  source = "./modules/configuration"

  tenants                       = module.inputs.tenants
  limits                        = local.gateway_limits
  tenant_limits                 = module.inputs.tenant_limits
  tenant_accounts               = module.inputs.tenant_accounts
  settings                      = module.settings.gateway
  table                         = local.uses_redis ? null : module.claims[0].table
  queue_url                     = module.queue.url
  separate_queues               = { for name, queue in module.inputs.separate_queues : name => { url = module.separate_queue[name].url, dead_letter_url = module.separate_queue[name].dead_letter_url, tenants = queue.tenants } }
  max_message_bytes             = module.queue.max_message_bytes
  retention_seconds             = module.queue.retention_seconds
  dead_letter_retention_seconds = module.queue.dead_letter_retention_seconds
  claim_ttl_seconds             = var.claim_ttl_seconds
  retry_window_seconds          = var.retry_window_seconds
  region                        = local.region
  tls                           = module.inputs.tls
  drain_delay_seconds           = var.drain_delay_seconds
  server                        = local.server
  idle_metrics                  = var.idle_metrics
  plugins                       = module.inputs.plugins
  sqs                           = module.inputs.sqs
  pressure                      = module.inputs.pressure
  secret_refresh_seconds        = var.secret_refresh_seconds
  in_s3                         = local.in_s3
  payloads                      = local.payloads
  history                       = local.history
  api                           = local.api_configuration
  parking                       = local.gateway_parking

  redis = local.uses_redis ? {
    nodes         = [module.cache[0].node]
    password      = local.redis_password
    wait_replicas = module.inputs.redis.wait_replicas
  } : null
}

module "fetched" {
  source = "./modules/fetched"

  configuration   = module.configuration.toml
  references      = module.configuration.references
  secret_paths    = var.secret_paths
  region          = local.region
  kms_key_arn     = local.kms_key_arn
  secret_key_arns = var.secret_key_arns

  object = local.in_s3 ? {
    bucket = module.inputs.configuration_object.bucket
    key    = coalesce(module.inputs.configuration_object.key, "${var.name}/hookgate.toml")
  } : null
}

module "service" {
  source = "./modules/service"

  name                       = var.name
  vpc_id                     = var.vpc_id
  load_balancer_subnet_ids   = var.load_balancer_subnet_ids
  task_subnet_ids            = var.task_subnet_ids
  load_balancer              = var.load_balancer
  internal                   = var.internal
  preserve_client_ip         = local.preserve_client_ip
  provider_cidrs             = var.provider_cidrs
  egress_cidrs               = var.egress_cidrs
  egress_prefix_lists        = setsubtract(var.egress_prefix_lists, local.uses_redis && !local.gateways_use_parking ? ["dynamodb"] : [])
  certificate_arn            = var.certificate_arn
  gateway_tls                = module.inputs.tls != null
  access_log_bucket          = var.access_log_bucket
  attach_access_log_policy   = var.attach_access_log_policy
  deletion_protection        = var.deletion_protection
  image                      = var.image
  collector_image            = var.collector_image
  repository_arns            = distinct(concat(var.repository_arns, local.repository_arns.gateway, local.repository_arns.collector))
  architecture               = var.architecture
  cpu                        = var.cpu
  memory                     = var.memory
  min_tasks                  = var.min_tasks
  max_tasks                  = var.max_tasks
  cpu_target_percent         = var.cpu_target_percent
  requests_target_per_minute = var.requests_target_per_minute
  configuration              = module.configuration.toml
  configuration_object       = local.in_s3 ? { url = module.fetched.url, sections_digest = module.configuration.sections_digest } : null
  secret_arns                = merge({ for name in local.needed : name => local.secret_arns[name] if contains(keys(local.secret_arns), name) }, local.history_secret_arns)
  admin_token                = module.settings.admin_token
  secret_key_arns            = var.secret_key_arns
  task_statements            = concat(flatten(module.claims[*].gateway_statements), local.queue_statements.gateway_statements, module.fetched.gateway_statements, local.gateway_parking_statements)
  history                    = local.history
  payloads                   = local.payloads
  api                        = local.api_service
  environment                = module.inputs.tracing.environment
  drain_delay_seconds        = var.drain_delay_seconds
  stop_timeout_seconds       = var.stop_timeout_seconds
  drop_invalid_headers       = coalesce(var.drop_invalid_headers, !local.reads_invalid_headers)
  idle_timeout_seconds       = module.configuration.idle_timeout_seconds
  execute_command            = var.execute_command
  log_group_names            = local.log_group_names
  log_retention_days         = var.log_retention_days
  kms_key_arn                = local.kms_key_arn
  after                      = one(module.migration[*].completed)
  tags                       = var.tags
}

module "observability" {
  source = "./modules/observability"

  name                 = var.name
  queue_name           = module.queue.name
  dead_letter_name     = module.queue.dead_letter_name
  separate_queues      = module.separate_queue
  high_water           = module.inputs.pressure.high_water
  has_rate_limit       = module.configuration.has_rate_limit || local.has_api
  has_history          = module.inputs.history != null
  has_payloads         = local.has_payloads
  has_api              = local.has_api
  table                = local.uses_redis ? null : module.claims[0].table
  cache_member_ids     = local.uses_redis ? module.cache[0].member_ids : []
  load_balancer        = var.load_balancer
  load_balancer_suffix = module.service.load_balancer_suffix
  target_group_suffix  = module.service.target_group_suffix
  cluster_name         = module.service.cluster_name
  service_name         = module.service.service_name
  worker_service       = module.inputs.worker == null ? null : { service_name = module.worker[0].service_name, destinations = module.worker[0].destination_names }
  alarm_actions        = var.alarm_actions
  thresholds           = module.inputs.thresholds
  tags                 = var.tags
}

module "worker" {
  source = "./modules/worker"
  count  = module.inputs.worker == null ? 0 : 1

  name                 = var.name
  vpc_id               = var.vpc_id
  task_subnet_ids      = var.task_subnet_ids
  egress_cidrs         = module.inputs.worker.egress_cidrs
  proxy_egress         = module.inputs.worker.proxy_egress
  egress_prefix_lists  = var.egress_prefix_lists
  cluster_arn          = module.service.cluster_arn
  cluster_name         = module.service.cluster_name
  image                = coalesce(module.inputs.worker.image, var.image)
  collector_image      = var.collector_image
  repository_arns      = distinct(concat(module.inputs.worker.repository_arns, local.repository_arns.worker, local.repository_arns.collector, local.has_api || module.inputs.worker.image == null ? concat(var.repository_arns, local.repository_arns.gateway) : []))
  architecture         = var.architecture
  cpu                  = module.inputs.worker.cpu
  memory               = module.inputs.worker.memory
  tasks                = module.inputs.worker.tasks
  max_tasks            = module.inputs.worker.max_tasks
  queue_url            = module.queue.url
  queue_arn            = module.queue.arn
  queue_name           = module.queue.name
  dead_letter_url      = module.queue.dead_letter_url
  dead_letter_arn      = module.queue.dead_letter_arn
  separate_queues      = module.separate_queue
  destinations         = module.inputs.worker.destinations
  destination_key_arns = module.inputs.worker.destination_key_arns
  databases            = module.inputs.worker.databases
  database_egress      = module.inputs.worker.database_egress
  kafka_egress         = module.inputs.worker.kafka_egress
  history              = local.history
  payloads             = local.payloads
  api                  = local.api_worker
  api_configuration    = local.api_worker_configuration
  relay                = module.inputs.worker.relay
  routes               = module.inputs.worker.routes
  environment          = module.inputs.tracing.environment
  settings             = module.settings.worker
  secret_statements    = flatten(module.worker_secrets[*].gateway_statements)
  limit_scope          = local.limit_scope
  environment_secrets  = module.inputs.tracing.secrets
  secret_arns          = merge(local.secret_arns, local.history_secret_arns)
  secret_key_arns      = var.secret_key_arns
  queue                = module.inputs.worker.queue
  retry                = module.inputs.worker.retry
  drain_seconds        = module.inputs.worker.drain_seconds
  stop_timeout_seconds = module.inputs.worker.stop_timeout_seconds
  execute_command      = var.execute_command
  table_name           = module.inputs.worker.table_name
  deletion_protection  = var.deletion_protection
  kms_key_arn          = local.kms_key_arn
  log_group_names      = local.worker_log_group_names
  log_retention_days   = var.log_retention_days
  alarm_actions        = var.alarm_actions
  thresholds           = module.inputs.worker.thresholds
  after                = one(module.migration[*].completed)
  tags                 = var.tags

  tenant_backlogs_threshold = module.inputs.worker.tenant_backlogs_threshold
}

module "firewall" {
  source = "./modules/firewall"
  count  = var.requests_per_5_minutes == null ? 0 : 1

  name                   = var.name
  load_balancer_arn      = module.service.load_balancer_arn
  requests_per_5_minutes = var.requests_per_5_minutes
  tags                   = var.tags
}

# Checks that involve more than one module.
resource "terraform_data" "rules" {
  input = { sources = length(module.inputs.tenants) }

  lifecycle {
    precondition {
      condition     = length(module.settings.problems) == 0
      error_message = join("\n\n", module.settings.problems)
    }

    precondition {
      condition     = !local.shares_rates || module.inputs.worker != null
      error_message = "limits.scope is \"fleet\", but the gateways share rates through the worker's parking table, and there is no worker.\nhint: set `worker`, or remove limits.scope to apply each rate to every gateway separately."
    }

    precondition {
      condition     = local.plugin_cache == null ? true : startswith(local.plugin_cache, "/config-cache/") && (local.in_s3 || local.has_api)
      error_message = "The gateways could not write to plugins.cache, because their only writable directory is the volume /config-cache.\nhint: use \"/config-cache/plugins\", and set `configuration_object` or `api`, with which the tasks have that volume."
    }

    precondition {
      condition     = length(local.missing) == 0
      error_message = "The configuration refers to undefined secrets: ${join(", ", local.missing)}.\nhint: add each one to `secrets` to create it, or to `secret_arns` if it already exists."
    }

    precondition {
      # A role's policy is limited to 10240 bytes, and the other statements need more than 600 of them.
      condition     = local.secret_policy_bytes.gateway <= 10240 - 600
      error_message = "${length(local.needed)} secrets in environment variables are too many: their ARNs need ${local.secret_policy_bytes.gateway} bytes, and a role's whole policy is limited to 10240 bytes.\nhint: name them by reference, as \"secretsmanager:NAME\", and set secret_paths."
    }

    precondition {
      condition     = local.secret_policy_bytes.worker <= 10240 - 600
      error_message = "The worker's ${length(local.needed_by_worker)} secrets are too many: their ARNs need ${local.secret_policy_bytes.worker} bytes, and a role's whole policy is limited to 10240 bytes.\nhint: use shorter names, or run two workers with separate queues."
    }

    precondition {
      condition     = !local.terminates_tls || module.inputs.server.trusted_proxies != null || length(var.load_balancer_subnet_ids) <= local.max_subnets
      error_message = "The module looks up the addresses of only ${local.max_subnets} subnets of the load balancer.\nhint: set server.trusted_proxies to the CIDR blocks of all its subnets."
    }

    precondition {
      condition     = !local.has_allow_from || (local.terminates_tls ? length(local.trusted_proxies) > 0 : local.preserve_client_ip == true)
      error_message = "A source has `allow_from`, but the gateways would see only the load balancer's address.\nhint: omit ${local.terminates_tls ? "server.trusted_proxies" : "preserve_client_ip"}."
    }

    precondition {
      condition     = !local.terminates_tls || alltrue([for source in local.all_sources : source.client_certificate == null])
      error_message = "A source has `client_certificate`, but an application load balancer terminates TLS, so the gateways would see no certificate.\nhint: use load_balancer = \"network\"."
    }

    precondition {
      condition     = var.requests_per_5_minutes == null || var.load_balancer == "application"
      error_message = "requests_per_5_minutes requires an application load balancer, but load_balancer is `${var.load_balancer}`.\nhint: remove requests_per_5_minutes, or use load_balancer = \"application\"."
    }
  }
}
