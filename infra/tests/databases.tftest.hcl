# Tests the worker's databases and merges, and the relay.

mock_provider "aws" {
  source = "./tests/mocks"
}

variables {
  name            = "hookgate"
  vpc_id          = "vpc-1"
  task_subnet_ids = ["subnet-3", "subnet-4"]
  cluster_arn     = "arn:aws:ecs:eu-central-1:123456789012:cluster/hookgate"
  cluster_name    = "hookgate"
  image           = "registry.example/hookgate:1.0.0"
  collector_image = "registry.example/collector:1.0.0"
  queue_url       = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events.fifo"
  queue_arn       = "arn:aws:sqs:eu-central-1:123456789012:hookgate-events.fifo"
  queue_name      = "hookgate-events.fifo"
  dead_letter_url = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events-dead.fifo"
  dead_letter_arn = "arn:aws:sqs:eu-central-1:123456789012:hookgate-events-dead.fifo"
  kms_key_arn     = "arn:aws:kms:eu-central-1:123456789012:key/1"
  log_group_names = { worker = "/hookgate/hookgate/worker", metrics = "/hookgate/hookgate/worker-metrics" }
  alarm_actions   = ["arn:aws:sns:eu-central-1:123456789012:alarms"]

  databases       = { shop = { url = "DATABASE_URL" } }
  database_egress = [{ cidrs = ["10.0.4.0/24"] }]
  destinations    = { wallets = { database = "shop" } }
  routes          = [{ to = ["wallets"] }]

  secret_arns = {
    for name in ["DATABASE_URL", "DATABASE_PASSWORD", "RDS_BUNDLE", "OTHER_URL", "MAIL_SECRET", "UNUSED"] :
    name => "arn:aws:secretsmanager:eu-central-1:123456789012:secret:${name}"
  }
}

run "databases_and_merges_are_rendered_with_their_secrets_and_permissions" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    databases            = { shop = { url = "DATABASE_URL", password = "DATABASE_PASSWORD", sslrootcert = "RDS_BUNDLE", schema = "hooks", max_connections = 4, processed_ttl = "100days" } }
    routes               = [{ to = ["wallets", "history", "lake"] }]
    destination_key_arns = ["arn:aws:kms:eu-west-1:210987654321:key/2"]

    destinations = {
      wallets = { database = "shop", function = "credit", inbox = true, first_sequence = 1 }
      history = { database = "shop", merge = {} }
      lake    = { merge = { stage = "s3://lake/hookgate/", warehouse = "snowflake", table = "raw.events", region = "eu-west-1", linger = "5s", max_events = 50 } }
    }
  }

  assert {
    condition     = regex("(?s)(\\[databases.*)\n\\[\\[routes", output.toml)[0] == <<-TOML
      [databases.shop]
      max_connections = 4
      password = "env:DATABASE_PASSWORD"
      processed_ttl = "100days"
      schema = "hooks"
      url = "env:DATABASE_URL"

      [destinations.history]
      database = "shop"
      merge = {}

      [destinations.lake]
      merge.linger = "5s"
      merge.max_events = 50
      merge.region = "eu-west-1"
      merge.stage = "s3://lake/hookgate/"
      merge.table = "raw.events"
      merge.warehouse = "snowflake"

      [destinations.wallets]
      database = "shop"
      first_sequence = 1
      function = "credit"
      inbox = true
    TOML
    error_message = output.toml
  }

  assert {
    condition     = !strcontains(output.parked_toml, "env:") && strcontains(output.parked_toml, "[databases.shop]")
    error_message = output.parked_toml
  }

  assert {
    condition     = jsondecode(aws_ecs_task_definition.this.container_definitions)[0].secrets[*].name == ["DATABASE_PASSWORD", "DATABASE_URL", "RDS_BUNDLE"]
    error_message = aws_ecs_task_definition.this.container_definitions
  }

  assert {
    condition = [for statement in jsondecode(output.task_policy).Statement : [statement.Action, statement.Resource, try(statement.Condition.StringEquals["kms:ViaService"], [])] if startswith(statement.Sid, "Stage")] == [
      [["s3:PutObject"], ["arn:aws:s3:::lake/hookgate/*"], []],
      [["kms:GenerateDataKey"], ["arn:aws:kms:eu-west-1:210987654321:key/2"], ["s3.eu-west-1.amazonaws.com"]],
    ]
    error_message = output.task_policy
  }

  assert {
    condition = (
      keys(output.migrate_tasks) == ["worker"] && output.relay_toml == null && length(aws_ecs_service.relay) == 0 &&
      jsondecode(output.migrate_tasks.worker).overrides.containerOverrides == [{ name = "worker", command = ["migrate", "--config", "env:HOOKGATE_CONFIG"] }] &&
      jsondecode(output.migrate_tasks.worker).networkConfiguration.awsvpcConfiguration.securityGroups == [output.security_group_id]
    )
    error_message = jsonencode(output.migrate_tasks)
  }
}

run "only_the_listed_database_ports_are_open" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    proxy_egress    = [{ port = 6432, cidrs = ["10.0.8.0/24"] }]
    database_egress = [{ cidrs = ["10.0.4.0/24", "10.0.4.0/24"] }, { port = 6432, cidrs = ["10.0.8.0/24"] }, { port = 5433, security_group_id = "sg-1" }]
  }

  assert {
    condition     = [for rule in aws_vpc_security_group_egress_rule.database : [rule.cidr_ipv4, rule.from_port, rule.to_port]] == [["10.0.4.0/24", 5432, 5432]]
    error_message = "The rules for CIDR blocks are wrong."
  }

  assert {
    condition     = [for rule in aws_vpc_security_group_egress_rule.database_group : [rule.referenced_security_group_id, rule.from_port, rule.to_port]] == [["sg-1", 5433, 5433]]
    error_message = "The rules for security groups are wrong."
  }
}

run "the_relay_has_its_own_configuration_secrets_role_and_alarms" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    databases            = { shop = { url = "DATABASE_URL" }, other = { url = "OTHER_URL" } }
    relay                = { database = "other", to = ["mail", "ledger", "audit"], poll = "1s", tasks = 3 }
    routes               = [{ to = ["wallets", "audit"] }]
    retry                = { attempts = 5 }
    destination_key_arns = ["arn:aws:kms:eu-west-1:210987654321:key/2"]

    destinations = {
      wallets = { database = "shop" }
      audit   = { url = "https://audit.example.com" }
      mail    = { url = "https://mail.example.com", secrets = ["MAIL_SECRET"] }
      ledger  = { queue = "https://sqs.eu-west-1.amazonaws.com/210987654321/ledger.fifo" }
    }
  }

  assert {
    condition     = output.relay_toml == <<-TOML
      [outbox]
      database = "other"
      poll = "1s"

      [retry]
      attempts = 5

      [admin]
      listen = "127.0.0.1:8090"

      [databases.other]
      url = "env:OTHER_URL"

      [destinations.audit]
      url = "https://audit.example.com"

      [destinations.ledger]
      queue = "https://sqs.eu-west-1.amazonaws.com/210987654321/ledger.fifo"

      [destinations.mail]
      url = "https://mail.example.com"
      secrets = ["env:MAIL_SECRET"]
    TOML
    error_message = output.relay_toml
  }

  assert {
    condition     = flatten(regexall("\\[(?:databases|destinations)\\.(.*)\\]", output.toml)) == ["shop", "audit", "wallets"]
    error_message = output.toml
  }

  assert {
    condition = (
      jsondecode(aws_ecs_task_definition.this.container_definitions)[0].secrets[*].name == ["DATABASE_URL"] &&
      jsondecode(aws_ecs_task_definition.relay[0].container_definitions)[0].secrets[*].name == ["MAIL_SECRET", "OTHER_URL"] &&
      jsondecode(aws_ecs_task_definition.relay[0].container_definitions)[0].command == ["--log-format", "json", "relay", "--config", "env:HOOKGATE_CONFIG"] &&
      jsondecode(aws_ecs_task_definition.relay[0].container_definitions)[0].environment[0].value == output.relay_toml &&
      jsondecode(aws_ecs_task_definition.relay[0].container_definitions)[0].readonlyRootFilesystem &&
      strcontains(jsondecode(aws_ecs_task_definition.relay[0].container_definitions)[1].environment[0].value, "hookgate_worker_outbox_parked") &&
      strcontains(output.execution_policy, "log-stream:relay/*") && aws_ecs_service.relay[0].desired_count == 3 &&
      keys(output.migrate_tasks) == ["relay", "worker"] &&
      jsondecode(output.migrate_tasks.relay).overrides.containerOverrides == [{ name = "relay", command = ["migrate", "--config", "env:HOOKGATE_CONFIG"] }]
    )
    error_message = aws_ecs_task_definition.relay[0].container_definitions
  }

  assert {
    condition = { for statement in jsondecode(output.relay_task_policy).Statement : statement.Sid => [statement.Action, statement.Resource] if statement.Sid != "Metrics" } == {
      Send    = [["sqs:GetQueueAttributes", "sqs:SendMessage"], ["arn:aws:sqs:eu-west-1:210987654321:ledger.fifo"]]
      SendKey = [["kms:Decrypt", "kms:GenerateDataKey"], ["arn:aws:kms:eu-west-1:210987654321:key/2"]]
    } && !strcontains(output.task_policy, "SendMessage") && !strcontains(output.task_policy, "key/2")
    error_message = output.relay_task_policy
  }

  assert {
    condition = [for name in keys(output.alarm_names) : name if can(regex("relay|circuit", name))] == [
      "relay-oldest-row", "relay-parked", "relay-pull-failures", "relay-stopped", "worker-circuit-open-audit", "worker-circuit-open-wallets",
    ]
    error_message = jsonencode(output.alarm_names)
  }

  assert {
    condition     = local.task_bytes.worker <= length(aws_ecs_task_definition.this.container_definitions) && local.task_bytes.relay <= length(aws_ecs_task_definition.relay[0].container_definitions)
    error_message = "The estimate exceeds the real size, so the plan could reject a task that fits."
  }
}

run "a_database_without_an_outbound_rule_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    database_egress = []
  }

  expect_failures = [var.database_egress]
}

run "a_database_rule_without_a_target_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    database_egress = [{ port = 5432 }]
  }

  expect_failures = [var.database_egress]
}

run "a_url_instead_of_a_secrets_name_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    databases = { shop = { url = "postgres://shop@db.example/shop" } }
  }

  expect_failures = [var.databases]
}

run "an_undefined_certificate_bundle_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    databases = { shop = { url = "DATABASE_URL", sslrootcert = "MISSING" } }
  }

  expect_failures = [var.secret_arns]
}

run "an_undefined_database_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    databases = {}
  }

  expect_failures = [var.databases]
}

run "an_unused_database_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { wallets = { url = "https://a.example" } }
  }

  expect_failures = [var.databases]
}

run "a_destination_with_two_targets_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { wallets = { database = "shop", url = "https://a.example" } }
  }

  expect_failures = [var.destinations]
}

run "an_http_setting_on_a_database_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { wallets = { database = "shop", headers = { A = "b" } } }
  }

  expect_failures = [var.destinations]
}

run "a_function_with_a_merge_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { wallets = { database = "shop", function = "f", merge = {} } }
  }

  expect_failures = [var.destinations]
}

run "a_destination_without_inbox_or_function_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { wallets = { database = "shop", inbox = false } }
  }

  expect_failures = [var.destinations]
}

run "a_wildcard_in_a_stage_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { wallets = { merge = { stage = "s3://lake/*", warehouse = "snowflake" } } }
  }

  expect_failures = [var.destinations]
}

run "a_stage_without_a_warehouse_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { wallets = { merge = { stage = "s3://lake" } } }
  }

  expect_failures = [var.destinations]
}

run "a_standard_queue_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { wallets = { queue = "https://sqs.eu-west-1.amazonaws.com/210987654321/ledger" } }
  }

  expect_failures = [var.destinations]
}

run "a_route_to_the_workers_own_queue_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    databases    = {}
    destinations = { wallets = { queue = var.queue_url } }
  }

  expect_failures = [var.routes]
}

run "a_relay_to_a_database_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    relay = { database = "shop", to = ["wallets"] }
  }

  expect_failures = [var.relay]
}

run "the_worker_reaches_the_history_and_the_relay_does_not" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { wallets = { database = "shop" }, mail = { url = "https://mail.example.com" } }
    relay        = { database = "shop", to = ["mail"] }

    history = {
      toml              = "[history]\n"
      secret_arns       = { RDS_BUNDLE = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:RDS_BUNDLE" }
      task_statements   = []
      security_group_id = "sg-history"
    }
  }

  assert {
    condition = (
      aws_ecs_service.this.network_configuration[0].security_groups == toset([output.security_group_id, "sg-history"]) &&
      aws_ecs_service.relay[0].network_configuration[0].security_groups == toset([output.security_group_id])
    )
    error_message = "The security groups are wrong."
  }

  assert {
    condition     = jsondecode(aws_ecs_task_definition.this.container_definitions)[0].secrets[*].name == ["DATABASE_URL", "RDS_BUNDLE"]
    error_message = aws_ecs_task_definition.this.container_definitions
  }

  assert {
    condition     = jsondecode(aws_ecs_task_definition.relay[0].container_definitions)[0].secrets[*].name == ["DATABASE_URL"]
    error_message = aws_ecs_task_definition.relay[0].container_definitions
  }
}
