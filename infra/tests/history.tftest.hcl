# Tests the history: its database, and what the gateways and workers receive. end-to-end.sh runs both roles with the
# same configuration, and plans.py checks the first plan with the real provider.

mock_provider "aws" {
  source = "./tests/mocks"
}

variables {
  vpc_id                   = "vpc-1"
  load_balancer_subnet_ids = ["subnet-1", "subnet-2"]
  task_subnet_ids          = ["subnet-3", "subnet-4"]
  image                    = "registry.example/hookgate:1.0.0"
  alarm_actions            = ["arn:aws:sns:eu-central-1:123456789012:alarms"]
  tls                      = { certificate = "TLS_CERTIFICATE", key = "TLS_KEY" }
  secrets                  = { TLS_CERTIFICATE = "", TLS_KEY = "", GITHUB_WEBHOOK_SECRET = "" }
  tenants                  = { acme = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } } }

  secret_arns = {
    for name in ["SHOP_URL", "HISTORY_URL", "HISTORY_PASSWORD", "HISTORY_CA"] :
    name => "arn:aws:secretsmanager:eu-central-1:123456789012:secret:${name}"
  }

  worker = {
    databases       = { shop = { url = "SHOP_URL" } }
    database_egress = [{ security_group_id = "sg-shop" }]
    destinations    = { wallets = { database = "shop" }, mail = { url = "https://mail.example.com" } }
    routes          = [{ to = ["wallets"] }]
    relay           = { database = "shop", to = ["mail"] }
  }

  # For the runs that test one module.
  name                     = "hookgate"
  region                   = "eu-central-1"
  subnet_ids               = ["subnet-3", "subnet-4"]
  client_security_group_id = "sg-clients"
  storage_gib              = 30
  kms_key_arn              = "arn:aws:kms:eu-central-1:123456789012:key/1"
}

override_resource {
  target = module.history[0].module.secrets.aws_secretsmanager_secret.this
  values = { arn = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:bundle" }
}

run "the_history_is_off_by_default" {
  command = apply

  assert {
    condition = !strcontains(lower(jsonencode([
      output.configuration, output.worker_configuration, output.worker_parked_configuration, output.alarm_names,
      output.task_policy, output.execution_policy, output.worker_task_policy, output.worker_execution_policy,
    ])), "history")
    error_message = "A configuration, a policy or an alarm mentions the history."
  }

  assert {
    condition     = length(module.rds) == 0 && length(module.history) == 0 && output.history_variables == null
    error_message = "The history has resources."
  }
}

run "both_services_verify_a_new_instance_and_fetch_its_password" {
  command = apply

  variables {
    history = { rds = { ca_bundle = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n" } }
  }

  assert {
    condition = alltrue([for toml in [output.configuration, output.worker_configuration, output.worker_parked_configuration] : strcontains(toml, <<-TOML
      [databases.history]
      password = "secretsmanager:arn:aws:secretsmanager:eu-central-1:123456789012:secret:rds!db-1-abcdef#password"
      url = "postgres://hookgate@hookgate-history.abcdef.eu-central-1.rds.amazonaws.com:5432/hookgate?sslmode=verify-full&sslrootcert=env:HOOKGATE_HISTORY_CA_BUNDLE"

      [history]
      database = "history"
      max_size = "10GiB"
      retention = "30days"
    TOML
    )])
    error_message = output.configuration
  }

  assert {
    condition = alltrue([
      for policy in [output.task_policy, output.worker_task_policy] :
      [for statement in jsondecode(policy).Statement : [statement.Action, statement.Resource] if startswith(statement.Sid, "History")] == [
        [["secretsmanager:GetSecretValue"], ["arn:aws:secretsmanager:eu-central-1:123456789012:secret:rds!db-1-abcdef"]],
        [["kms:Decrypt"], [var.kms_key_arn]],
      ]
    ])
    error_message = output.task_policy
  }

  assert {
    condition     = contains(module.configuration.needed_variables, "HOOKGATE_HISTORY_CA_BUNDLE") && contains(module.worker[0].needed_variables, "HOOKGATE_HISTORY_CA_BUNDLE")
    error_message = "A service does not receive the certificate bundle."
  }

  assert {
    condition     = alltrue([for policy in [output.execution_policy, output.worker_execution_policy] : strcontains(policy, "secret:bundle")]) && output.history_variables == "HOOKGATE_HISTORY_CA_BUNDLE=arn:aws:secretsmanager:eu-central-1:123456789012:secret:bundle"
    error_message = "ECS or an operator cannot read the certificate bundle."
  }

  assert {
    condition     = !strcontains(lower("${output.relay_configuration}${output.relay_task_policy}"), "history")
    error_message = "The relay has access to the history."
  }

  assert {
    condition = { for service, task in output.migrate_tasks : service => jsondecode(task).networkConfiguration.awsvpcConfiguration.securityGroups } == {
      worker = [output.worker_security_group_id, output.history_security_group_id]
      relay  = [output.worker_security_group_id]
    }
    error_message = "The worker's migration task, and only that one, must reach the history's database."
  }

  assert {
    condition = [for name in keys(output.alarm_names) : name if strcontains(name, "history")] == [
      "history-behind", "history-lost", "history-removed-early", "worker-history-behind", "worker-history-lost", "worker-history-removed-early",
    ]
    error_message = jsonencode(output.alarm_names)
  }
}

# Terraform fails here if the order of deletions and updates has a cycle.
run "the_history_can_be_turned_off_again" {
  command = apply

  # The mock provider would update the task definitions in place.
  plan_options {
    replace = [module.service.aws_ecs_task_definition.this, module.worker[0].aws_ecs_task_definition.this]
  }

  assert {
    condition     = length(module.rds) == 0 && !strcontains("${output.configuration}${output.worker_configuration}", "history")
    error_message = output.configuration
  }
}

run "an_existing_database_is_given_by_secrets" {
  command = apply

  variables {
    history = {
      retention_days = 7
      max_size_gib   = 100
      database       = { url = "HISTORY_URL", password = "HISTORY_PASSWORD", sslrootcert = "HISTORY_CA", schema = "hooks", security_group_id = "sg-shop" }
    }
  }

  assert {
    condition = alltrue([for toml in [output.configuration, output.worker_configuration] : strcontains(toml, <<-TOML
      [databases.history]
      password = "env:HISTORY_PASSWORD"
      schema = "hooks"
      url = "env:HISTORY_URL"

      [history]
      database = "history"
      max_size = "100GiB"
      retention = "7days"
    TOML
    )])
    error_message = output.configuration
  }

  assert {
    condition = alltrue([
      for name in ["HISTORY_URL", "HISTORY_PASSWORD", "HISTORY_CA"] :
      alltrue([for text in [output.execution_policy, output.worker_execution_policy, output.history_operator_policy, output.history_variables] : strcontains(text, var.secret_arns[name])])
    ])
    error_message = "ECS or an operator cannot read one of the database's secrets."
  }

  assert {
    condition     = length(module.rds) == 0 && !strcontains("${output.task_policy}${output.worker_task_policy}", "History") && !strcontains(output.history_operator_policy, "SHOP_URL")
    error_message = "There is an instance, or a permission that nothing needs."
  }
}

run "without_a_worker_a_gateway_task_migrates_the_history" {
  command = apply

  variables {
    worker  = null
    history = { database = { url = "HISTORY_URL", cidrs = ["10.0.4.0/24"] } }
  }

  assert {
    condition = (
      module.migration[0].completed != null &&
      jsonencode(jsondecode(local.gateway_migrate_task).networkConfiguration.awsvpcConfiguration.securityGroups) == jsonencode(output.services.gateway.security_group_ids)
    )
    error_message = local.gateway_migrate_task
  }
}

run "a_history_without_a_database_is_rejected" {
  command = plan

  variables {
    history = {}
  }

  expect_failures = [var.history]
}

run "storage_that_the_history_could_fill_is_rejected" {
  command = plan

  variables {
    history = { max_size_gib = 17, rds = { ca_bundle = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n" } }
  }

  expect_failures = [var.history]
}

run "gateways_that_would_miss_a_rotation_are_rejected" {
  command = plan

  variables {
    secret_refresh_seconds = 0
    history                = { rds = { ca_bundle = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n" } }
  }

  expect_failures = [var.history]
}

run "the_instance_is_private_encrypted_and_requires_tls" {
  command = apply

  module {
    source = "./modules/rds"
  }

  assert {
    condition     = aws_db_instance.this.storage_encrypted && aws_db_instance.this.kms_key_id == var.kms_key_arn && aws_db_instance.this.master_user_secret_kms_key_id == var.kms_key_arn
    error_message = "The storage or the password is not encrypted with the deployment's key."
  }

  assert {
    condition     = aws_db_instance.this.manage_master_user_password && aws_db_instance.this.password == null
    error_message = "Terraform knows the password."
  }

  assert {
    condition     = [for parameter in aws_db_parameter_group.this.parameter : [parameter.name, parameter.value]] == [["rds.force_ssl", "1"]] && aws_db_instance.this.parameter_group_name == aws_db_parameter_group.this.name
    error_message = "The instance accepts connections without TLS."
  }

  assert {
    condition = (
      !aws_db_instance.this.publicly_accessible && aws_db_instance.this.vpc_security_group_ids == toset([aws_security_group.this.id]) &&
      aws_vpc_security_group_ingress_rule.clients.referenced_security_group_id == "sg-clients"
    )
    error_message = "The instance is reachable from outside the clients' security group."
  }

  assert {
    condition     = aws_db_instance.this.deletion_protection && aws_db_instance.this.multi_az
    error_message = "By default, the instance must have deletion protection and a standby."
  }
}

run "settings_that_rds_does_not_allow_are_rejected" {
  command = plan

  module {
    source = "./modules/rds"
  }

  variables {
    name                  = "hook--gate"
    engine_version        = "17.2"
    instance_class        = "t4g.small"
    storage_gib           = 19
    backup_retention_days = 36
  }

  expect_failures = [var.name, var.engine_version, var.instance_class, var.storage_gib, var.backup_retention_days]
}

run "only_the_databases_port_is_open" {
  command = plan

  module {
    source = "./modules/history"
  }

  variables {
    database = { url = "HISTORY_URL", port = 6432, cidrs = ["10.0.4.0/24", "10.0.4.0/24"] }
  }

  assert {
    condition     = [for rule in aws_vpc_security_group_egress_rule.to_cidr : [rule.cidr_ipv4, rule.from_port, rule.to_port]] == [["10.0.4.0/24", 6432, 6432]] && length(aws_vpc_security_group_egress_rule.to_group) == 0
    error_message = "The outbound rules are wrong."
  }
}

run "a_url_in_place_of_a_secret_and_invalid_limits_are_rejected" {
  command = plan

  module {
    source = "./modules/history"
  }

  variables {
    database       = { url = "postgres://ann@db/history", security_group_id = "sg-1" }
    retention_days = 0
    max_size_gib   = 0.5
  }

  expect_failures = [var.database, var.retention_days, var.max_size_gib]
}

run "a_database_without_a_network_rule_is_rejected" {
  command = plan

  module {
    source = "./modules/history"
  }

  variables {
    database = { url = "HISTORY_URL" }
  }

  expect_failures = [var.database]
}

run "an_undefined_secret_is_rejected" {
  command = plan

  module {
    source = "./modules/history"
  }

  variables {
    database = { url = "UNDEFINED", security_group_id = "sg-1" }
  }

  expect_failures = [var.secret_arns]
}
