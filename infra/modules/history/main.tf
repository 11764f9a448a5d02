# Connects the gateways and the workers to the history's database. Both services get the same configuration, secrets,
# permissions and security group, so they use the same database role and the same limits.

locals {
  uses_rds = var.rds != null

  has_bundle  = local.uses_rds && var.ca_bundle != null
  ca_variable = "HOOKGATE_HISTORY_CA_BUNDLE"

  # The images have this file in their working directory (see infra/image/root.sh). The path is relative so that an
  # operator can keep a copy beside the configuration.
  ca_source = local.has_bundle ? "env:${local.ca_variable}" : "rds-global-bundle.pem"

  # RDS rotates the password. The processes therefore fetch it themselves, because ECS reads a secret only when it starts
  # a task.
  database = local.uses_rds ? {
    url      = "postgres://${var.rds.user}@${var.rds.host}:${var.rds.port}/${var.rds.database}?sslmode=verify-full&sslrootcert=${local.ca_source}"
    password = "secretsmanager:${var.rds.password_secret_arn}#password"
    schema   = null
    } : {
    url      = "env:${var.database.url}"
    password = var.database.password == null ? null : "env:${var.database.password}"
    schema   = var.database.schema
  }

  toml = <<-TOML
    [databases.history]
    ${join("\n", [for key, value in local.database : "${key} = \"${value}\"" if value != null])}

    [history]
    database = "history"
    max_size = "${var.max_size_gib}GiB"
    retention = "${var.retention_days}days"
  TOML

  # The secrets that ECS passes to the tasks as environment variables.
  existing_variables = distinct(compact(flatten([for database in var.database[*] : [database.url, database.password, database.sslrootcert]])))
  secret_arns        = merge(module.secrets.arns, { for name in local.existing_variables : name => var.secret_arns[name] })

  # The tasks read only the password themselves. An operator also reads the secrets that ECS would provide.
  readable = {
    task     = var.rds[*].password_secret_arn
    operator = concat(var.rds[*].password_secret_arn, values(local.secret_arns))
  }

  statements = {
    for role, arns in local.readable : role => flatten([
      for resources in [arns] : [
        {
          Sid      = "HistorySecrets"
          Effect   = "Allow"
          Action   = ["secretsmanager:GetSecretValue"]
          Resource = resources
        },
        {
          Sid       = "HistorySecretsKey"
          Effect    = "Allow"
          Action    = ["kms:Decrypt"]
          Resource  = concat([var.kms_key_arn], local.uses_rds ? [] : var.secret_key_arns)
          Condition = { StringEquals = { "kms:ViaService" = "secretsmanager.${var.region}.amazonaws.com" } }
        },
      ] if length(resources) > 0
    ])
  }

  port  = local.uses_rds ? var.rds.port : var.database.port
  cidrs = toset(flatten(var.database[*].cidrs))
}

# The bundle is public. As a secret, it reaches the tasks without using the limited space in their task definitions.
module "secrets" {
  source = "../secrets"

  prefix      = var.name
  names       = { for rds in var.rds[*] : local.ca_variable => "The certificate authorities of Amazon RDS. Terraform sets this value" if local.has_bundle }
  kms_key_arn = var.kms_key_arn
  tags        = var.tags
  # Terraform can restore the value, and a recovery window would keep the history from being turned on again.
  recovery_window_days = 0
}

resource "aws_secretsmanager_secret_version" "ca_bundle" {
  count = local.has_bundle ? 1 : 0

  secret_id     = module.secrets.arns[local.ca_variable]
  secret_string = var.ca_bundle
}

# Tasks have this group in addition to their service's own. Its rules therefore cannot duplicate those for the worker's
# other databases, which AWS would reject, and the relay does not get them.
resource "aws_security_group" "clients" {
  #checkov:skip=CKV2_AWS_5:modules/service and modules/worker attach this group. The scanner does not follow it across modules

  name_prefix = "${var.name}-history-clients-"
  description = "Hookgate ${var.name}: clients of the history database"
  vpc_id      = var.vpc_id
  tags        = var.tags

  lifecycle {
    # Makes Terraform remove the group from the services before it deletes the group.
    create_before_destroy = true
  }
}

resource "aws_vpc_security_group_egress_rule" "to_group" {
  count = length(local.cidrs) == 0 ? 1 : 0

  security_group_id            = aws_security_group.clients.id
  description                  = "The history database"
  referenced_security_group_id = local.uses_rds ? var.rds.security_group_id : var.database.security_group_id
  ip_protocol                  = "tcp"
  from_port                    = local.port
  to_port                      = local.port
}

resource "aws_vpc_security_group_egress_rule" "to_cidr" {
  for_each = local.cidrs

  security_group_id = aws_security_group.clients.id
  description       = "The history database"
  cidr_ipv4         = each.value
  ip_protocol       = "tcp"
  from_port         = local.port
  to_port           = local.port
}
