# Hookgate with the management API, the console, the history, the payload store and the backlog, in a network of its
# own. dns.tf adds names and certificates, and secrets.tf generates the secrets.
#
# No module has `depends_on`, which would defer its data sources and make the first plan fail. Instead, the outputs for
# subnets, certificates and secrets wait until these are usable.


module "network" {
  source = "../../modules/network"

  name       = var.name
  cidr       = var.vpc_cidr
  zone_count = var.zone_count
  tags       = var.tags
}

module "topic" {
  source = "../../modules/topic"

  name   = var.name
  emails = var.alarm_emails
  tags   = var.tags
}

module "tunnel" {
  source = "../../modules/tunnel"

  name      = var.name
  vpc_id    = module.network.vpc_id
  subnet_id = module.network.private_subnet_ids[0]
  tags      = var.tags
}

module "hookgate" {
  source = "../.."

  name                     = var.name
  image                    = var.image
  architecture             = var.architecture
  vpc_id                   = module.network.vpc_id
  load_balancer_subnet_ids = module.network.public_subnet_ids
  task_subnet_ids          = module.network.private_subnet_ids
  load_balancer            = "application"
  certificate_arn          = module.ingress_certificate.arn
  secret_arns              = module.generated.arns
  alarm_actions            = [module.topic.arn]
  settings                 = var.settings
  migrate                  = var.migrate
  migration_name           = var.name
  deletion_protection      = var.deletion_protection
  tags                     = var.tags

  api = {
    certificate_arn           = module.console_certificate.arn
    ingress_url               = "https://${local.hosts.ingress}"
    console_url               = "https://${local.hosts.console}"
    admin_token               = "API_ADMIN_TOKEN"
    encryption_keys           = local.encryption_keys
    client_cidrs              = var.console_cidrs
    client_security_group_ids = { tunnel = module.tunnel.security_group_id }
  }

  # Without `ca_bundle`, the tasks verify the database's certificate with the bundle in the image.
  history = { rds = { snapshot_identifier = var.snapshot_identifier } }

  # The number of tasks varies, so a rate for each task would not limit a tenant's total.
  limits = { scope = "fleet" }

  # The queue is empty until an admin moves a busy tenant to it through the API.
  separate_queues = { bulk = {} }

  # The cache is on the tasks' only writable volume.
  plugins = { directory = "/plugins", cache = "/config-cache/plugins" }

  # Keep at least one source here. Without any, a new gateway is not ready while the database is unreachable.
  tenants = {
    example = merge(
      { github = { plugin = "github", secrets = { secret = ["EXAMPLE_WEBHOOK_SECRET"] } } },
      { for plugin in var.own_plugin[*] : "own" => { plugin = plugin, secrets = { secret = ["EXAMPLE_WEBHOOK_SECRET"] } } },
    )
  }

  worker = {
    max_tasks = 10

    # The example's events are recorded in the history and then dropped. Without a route, they would be parked.
    routes = [{ tenant = "example", to = [] }]
  }
}

moved {
  from = module.migration
  to   = module.hookgate.module.migration[0]
}
