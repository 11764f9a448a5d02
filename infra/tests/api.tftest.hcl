# Tests the management API: its load balancer, and what the gateways and workers receive. plans.py checks the first plan
# with the real provider.

mock_provider "aws" {
  source = "./tests/mocks"
}

variables {
  vpc_id                   = "vpc-1"
  load_balancer_subnet_ids = ["subnet-1", "subnet-2"]
  task_subnet_ids          = ["subnet-3", "subnet-4"]
  image                    = "111111111111.dkr.ecr.eu-central-1.amazonaws.com/hookgate:1.0.0"
  alarm_actions            = ["arn:aws:sns:eu-central-1:123456789012:alarms"]
  tls                      = { certificate = "TLS_CERTIFICATE", key = "TLS_KEY" }
  tenants                  = { acme = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } } }
  history                  = { database = { url = "HISTORY_URL", security_group_id = "sg-history" } }

  secret_arns = {
    for name in ["TLS_CERTIFICATE", "TLS_KEY", "GITHUB_WEBHOOK_SECRET", "HISTORY_URL", "SHOP_SECRET", "ADMIN_TOKEN", "KEY_1", "KEY_2"] :
    name => "arn:aws:secretsmanager:eu-central-1:123456789012:secret:${name}"
  }

  api = {
    certificate_arn = "arn:aws:acm:eu-central-1:123456789012:certificate/1"
    ingress_url     = "https://hooks.example.com"
    admin_token     = "ADMIN_TOKEN"
    encryption_keys = ["KEY_2", "KEY_1"]
  }

  worker = {
    image        = "registry.example/relay:1.0.0"
    destinations = { shop = { url = "https://shop.example.com", secrets = ["SHOP_SECRET"] } }
    routes       = [{ tenant = "acme", to = ["shop"] }]
  }

  # For the runs that test one module.
  name                          = "hookgate"
  region                        = "eu-central-1"
  table                         = "hookgate-claims"
  queue_url                     = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events.fifo"
  queue_arn                     = "arn:aws:sqs:eu-central-1:123456789012:hookgate-events.fifo"
  queue_name                    = "hookgate-events.fifo"
  dead_letter_url               = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events-dead.fifo"
  dead_letter_arn               = "arn:aws:sqs:eu-central-1:123456789012:hookgate-events-dead.fifo"
  retention_seconds             = 345600
  dead_letter_retention_seconds = 1209600
  cluster_arn                   = "arn:aws:ecs:eu-central-1:123456789012:cluster/hookgate"
  cluster_name                  = "hookgate"
  collector_image               = "registry.example/collector:1.0.0"
  kms_key_arn                   = "arn:aws:kms:eu-central-1:123456789012:key/1"
}

run "gateways_and_workers_share_one_configuration" {
  command = apply

  variables {
    separate_queues = { bulk = { tenants = ["of-the-api"] } }
  }

  assert {
    condition = output.worker_configuration == output.configuration && strcontains(output.configuration, <<-TOML
      [api]
      admin_token = "env:ADMIN_TOKEN"
      database = "history"
      destinations = true
      encryption_keys = ["env:KEY_2","env:KEY_1"]
      ingress_url = "https://hooks.example.com"
      listen = "0.0.0.0:8082"
      path = "/config-cache/control"
      tls_certificate = "env:TLS_CERTIFICATE"
      tls_key = "env:TLS_KEY"

      [worker]
      admin_listen = "127.0.0.1:8090"
      dead_letters = "${output.dead_letter_queue_url}"
      drain = "25s"

      [parking]
      region = "eu-central-1"
      table = "hookgate-parking"

      [destinations.shop]
    TOML
    ) && strcontains(output.configuration, "tenants = [\"of-the-api\"]\ndead_letters = ")
    error_message = output.configuration
  }

  assert {
    condition = [for policy in [output.execution_policy, output.worker_execution_policy] : flatten(regexall("secret:(\\w+)", policy))] == [
      ["ADMIN_TOKEN", "GITHUB_WEBHOOK_SECRET", "HISTORY_URL", "KEY_1", "KEY_2", "TLS_CERTIFICATE", "TLS_KEY"],
      ["HISTORY_URL", "KEY_1", "KEY_2", "SHOP_SECRET"],
    ]
    error_message = "A service does not receive exactly the secrets of its role."
  }

  assert {
    condition     = alltrue([for statement in jsondecode(output.worker_operator_policy).Statement : contains(jsondecode(output.task_policy).Statement, statement)])
    error_message = "The gateways cannot use the parking table."
  }

  assert {
    condition     = strcontains(output.worker_execution_policy, "111111111111:repository/hookgate") && strcontains(output.migrate_tasks.worker, "env:HOOKGATE_CONFIG")
    error_message = "The worker's tasks cannot pull the gateways' image, or migrate with another configuration."
  }

  assert {
    condition     = output.api_url == "https://${output.api_load_balancer.dns_name}/api/v1" && length([for name in keys(output.alarm_names) : name if strcontains(name, "control")]) == 8
    error_message = jsonencode([output.api_url, output.alarm_names])
  }

  assert {
    condition     = !strcontains(output.configuration, "console_url")
    error_message = "The configuration has a console_url, although none is set."
  }
}

# Terraform fails here if the order of deletions and updates has a cycle.
run "the_api_leaves_nothing_behind_when_it_is_off" {
  command = apply

  variables {
    api = null
  }

  # The mock provider would update the task definitions in place.
  plan_options {
    replace = [module.service.aws_ecs_task_definition.this, module.worker[0].aws_ecs_task_definition.this]
  }

  assert {
    condition = output.api_url == null && output.api_load_balancer == null && length(regexall("\\[api\\]|control|Parking|KEY_1|repository/hookgate", jsonencode([
      output.configuration, output.worker_configuration, output.alarm_names, output.task_policy, output.worker_execution_policy,
    ]))) == 0
    error_message = "A configuration, a policy or an alarm mentions the management API."
  }
}

run "a_worker_needs_no_settings_and_reads_only_the_configuration_from_s3" {
  command = apply

  variables {
    worker               = {}
    tenants              = {}
    configuration_object = { bucket = "settings" }
    secret_paths         = ["secretsmanager:hookgate/sources/"]
  }

  assert {
    condition     = strcontains(output.worker_task_policy, "s3:::settings/hookgate/hookgate.toml") && !strcontains(output.worker_task_policy, "secretsmanager")
    error_message = output.worker_task_policy
  }

  assert {
    condition     = strcontains(output.migrate_tasks.worker, output.configuration_url)
    error_message = output.migrate_tasks.worker
  }
}

run "without_a_worker_tenants_have_no_destinations" {
  command = apply

  variables {
    worker = null
  }

  assert {
    condition     = strcontains(output.configuration, "destinations = false") && !strcontains(lower("${output.configuration}${output.task_policy}"), "parking")
    error_message = output.configuration
  }
}

run "the_console_url_reaches_the_configuration" {
  command = apply

  variables {
    worker = null

    api = {
      certificate_arn = "arn:aws:acm:eu-central-1:123456789012:certificate/1"
      ingress_url     = "https://hooks.example.com"
      console_url     = "https://portal.example.com"
      encryption_keys = ["KEY_1"]
    }
  }

  assert {
    condition     = strcontains(output.configuration, "[api]\nconsole_url = \"https://portal.example.com\"\n")
    error_message = output.configuration
  }
}

run "an_api_without_a_database_is_rejected" {
  command = plan

  variables {
    history = null
  }

  expect_failures = [var.api]
}

run "an_api_that_is_open_to_every_address_is_rejected" {
  command = plan

  variables {
    api = { certificate_arn = "arn:aws:acm:eu-central-1:123456789012:certificate/1", ingress_url = "https://hooks.example.com", encryption_keys = ["KEY_1"], client_cidrs = ["0.0.0.0/0"] }
  }

  expect_failures = [var.api]
}

run "a_worker_without_an_image_may_pull_that_of_the_gateways" {
  command = apply

  variables {
    api                  = null
    worker               = { routes = [{ to = [] }] }
    configuration_object = { bucket = "settings" }
  }

  assert {
    condition     = strcontains(output.worker_execution_policy, "111111111111:repository/hookgate\"")
    error_message = output.worker_execution_policy
  }

  # Only the gateways' configuration is in S3.
  assert {
    condition     = join(" ", jsondecode(output.check_tasks.worker).overrides.containerOverrides[0].command) == "check --live --role worker --config env:HOOKGATE_CONFIG"
    error_message = output.check_tasks.worker
  }
}

run "a_worker_with_an_image_may_pull_only_that_one" {
  command = apply

  variables {
    api    = null
    worker = { image = "111111111111.dkr.ecr.eu-central-1.amazonaws.com/other:1.0.0", routes = [{ to = [] }] }
  }

  assert {
    condition     = flatten(regexall("repository/([a-z]+)", output.worker_execution_policy)) == ["other"]
    error_message = output.worker_execution_policy
  }
}

run "a_key_in_place_of_its_name_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    history = null
    api     = { database = "history", ingress_url = "https://hooks.example.com", encryption_keys = ["abcdef0123456789abcdef0123456789"] }
  }

  expect_failures = [var.api]
}

run "an_ingress_url_without_a_scheme_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    history = null
    api     = { database = "history", ingress_url = "hooks.example.com", encryption_keys = ["KEY_1"] }
  }

  expect_failures = [var.api]
}

run "a_console_url_may_have_a_port_and_a_trailing_slash" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    history = null
    api     = { database = "history", ingress_url = "https://hooks.example.com", encryption_keys = ["KEY_1"], console_url = "https://portal.example.com:8443/" }
  }

  assert {
    condition     = strcontains(output.toml, "console_url = \"https://portal.example.com:8443/\"\n")
    error_message = output.toml
  }
}

run "a_console_url_without_tls_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    history = null
    api     = { database = "history", ingress_url = "https://hooks.example.com", encryption_keys = ["KEY_1"], console_url = "http://portal.example.com" }
  }

  expect_failures = [var.api]
}

run "a_console_url_with_a_path_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    history = null
    api     = { database = "history", ingress_url = "https://hooks.example.com", encryption_keys = ["KEY_1"], console_url = "https://portal.example.com/console" }
  }

  expect_failures = [var.api]
}

run "only_named_clients_reach_the_internal_load_balancer" {
  command = apply

  module {
    source = "./modules/service"
  }

  variables {
    history         = null
    gateway_tls     = true
    configuration   = ""
    task_statements = []
    log_group_names = { gateway = "gateway", metrics = "metrics" }
    egress_cidrs    = ["10.0.0.0/16"]

    access_log_bucket = "logs"

    api = {
      certificate_arn           = "arn:aws:acm:eu-central-1:123456789012:certificate/1"
      subnet_ids                = ["subnet-3", "subnet-4"]
      client_security_group_ids = { backend = "sg-backend" }
      destination_egress        = [{ port = 443, cidrs = ["10.0.0.0/16", "192.0.2.0/24"] }, { port = 3128, cidrs = ["10.0.8.0/24"] }]
    }
  }

  assert {
    condition     = aws_lb.api[0].internal && !aws_lb.this.internal && aws_lb_listener.api[0].protocol == "HTTPS" && aws_lb_target_group.api[0].protocol == "HTTPS"
    error_message = "The API's load balancer is public, or does not use TLS."
  }

  assert {
    condition     = length(aws_vpc_security_group_ingress_rule.api_cidr) == 0 && values(aws_vpc_security_group_ingress_rule.api_group)[*].referenced_security_group_id == ["sg-backend"]
    error_message = "The load balancer admits other clients."
  }

  assert {
    condition     = aws_vpc_security_group_ingress_rule.from_api[0].referenced_security_group_id == aws_security_group.api[0].id && !contains(values(aws_vpc_security_group_ingress_rule.from_load_balancer)[*].to_port, 8082)
    error_message = "The providers' load balancer can reach the API."
  }

  assert {
    condition     = keys(aws_vpc_security_group_egress_rule.destinations) == ["10.0.8.0/24:3128", "192.0.2.0/24:443"]
    error_message = "The rules for test events are missing, or duplicate another rule."
  }

  assert {
    condition = alltrue([
      strcontains(join(" ", jsondecode(local.containers)[0].command), "serve --role gateway"),
      jsondecode(local.containers)[0].mountPoints[0].containerPath == "/config-cache",
      toset(aws_ecs_service.this.load_balancer[*].container_port) == toset([8080, 8082]),
      strcontains(local.collector_config, "hookgate_control_unreachable"),
    ])
    error_message = local.containers
  }

  assert {
    condition     = strcontains(output.access_log_policy, "logdelivery.elasticloadbalancing.amazonaws.com")
    error_message = "The API's load balancer cannot write its access logs."
  }
}

run "workers_run_the_gateways_image_and_the_relay_keeps_its_own" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    history         = { toml = "", secret_arns = {}, task_statements = [], security_group_id = "sg-history" }
    image           = "registry.example/relay:1.0.0"
    log_group_names = { worker = "worker", metrics = "metrics" }
    databases       = { shop = { url = "HISTORY_URL" } }
    database_egress = [{ security_group_id = "sg-shop" }]
    destinations    = { mail = { url = "https://mail.example.com" } }
    routes          = []
    relay           = { database = "shop", to = ["mail"] }
    api             = { image = "registry.example/hookgate:1.0.0", encryption_keys = ["KEY_1"] }

    api_configuration = { toml = "[api]" }
  }

  assert {
    condition = [
      for task in [aws_ecs_task_definition.this, aws_ecs_task_definition.relay[0]] :
      [for container in [jsondecode(task.container_definitions)[0]] : "${container.image} ${join(" ", container.command)} ${join(" ", container.secrets[*].name)}"][0]
      ] == [
      "registry.example/hookgate:1.0.0 --log-format json serve --role worker --config env:HOOKGATE_CONFIG KEY_1",
      "registry.example/relay:1.0.0 --log-format json relay --config env:HOOKGATE_CONFIG HISTORY_URL",
    ]
    error_message = aws_ecs_task_definition.this.container_definitions
  }

  assert {
    condition     = one(aws_ecs_task_definition.this.volume).name == jsondecode(local.worker_containers)[0].mountPoints[0].sourceVolume
    error_message = "The worker cannot write its snapshot."
  }

  assert {
    condition = alltrue(flatten([
      for alarm in values(local.alarms) : [
        for metric in values(alarm.metrics) : strcontains(local.collector_configs.worker, "^${metric[1]}$")
        if metric[0] == "Hookgate" && try(metric[3].service, null) == local.service_name
      ]
    ])) && strcontains(local.collector_configs.worker, "label_matchers")
    error_message = "An alarm's metric is not exported, or every tenant's destination has its own series."
  }
}

run "workers_with_the_api_run_transforms" {
  command = apply

  variables {
    worker = {
      destinations = { shop = { url = "https://shop.example.com", transform = "redact", transform_options = { fields = ["email"] } } }
      routes       = [{ type = "hookgate.*", to = ["shop"] }]
    }
  }

  assert {
    condition     = strcontains(module.configuration.toml, "transform = \"redact\"\ntransform_options.fields = [\"email\"]\n") && !strcontains(module.worker[0].parked_toml, "transform")
    error_message = "Only the shared configuration needs the transform."
  }

  assert {
    condition     = length(regexall("\\[parking\\]", module.configuration.toml)) == 1
    error_message = "The configuration must have one [parking]."
  }

  assert {
    condition     = output.operator_configuration == output.configuration
    error_message = output.operator_configuration
  }
}

run "gateways_without_the_api_use_the_parking_table_to_report_rejections" {
  command = apply

  variables {
    api = null
    worker = {
      destinations = { shop = { url = "https://shop.example.com" } }
      routes       = [{ type = "hookgate.*", to = ["shop"] }]
    }
  }

  assert {
    condition     = length(regexall("\\[parking\\]", module.configuration.toml)) == 1 && contains(local.gateway_parking_statements[0].Action, "dynamodb:PutItem")
    error_message = "The gateways must be able to write to the parking table."
  }

  assert {
    condition     = output.operator_configuration == join("\n", [output.configuration, module.worker[0].operator_toml])
    error_message = output.operator_configuration
  }
}

run "expect_every_lets_the_gateways_write_to_the_parking_table_without_a_route" {
  command = apply

  variables {
    api     = null
    tenants = { acme = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] }, expect_every = "6h" } } }
    worker = {
      destinations = { shop = { url = "https://shop.example.com" } }
      routes       = [{ to = ["shop"] }]
    }
  }

  assert {
    condition     = strcontains(module.configuration.toml, "expect_every = \"6h\"\n") && length(regexall("\\[parking\\]", module.configuration.toml)) == 1
    error_message = module.configuration.toml
  }

  assert {
    condition     = local.gateway_parking_statements == module.worker[0].parking_statements
    error_message = "The gateways must be able to write to the parking table."
  }
}

run "expect_every_in_settings_gives_the_same_access" {
  command = plan

  variables {
    api      = null
    settings = { tenants = { acme = { sources = { other = { plugin = "github", secrets = { secret = ["env:GITHUB_WEBHOOK_SECRET"] }, expect_every = "6h" } } } } }
    worker = {
      destinations = { shop = { url = "https://shop.example.com" } }
      routes       = [{ to = ["shop"] }]
    }
  }

  assert {
    condition     = local.gateway_parking != null && contains(local.gateway_parking_statements[0].Action, "dynamodb:PutItem")
    error_message = "The gateways must be able to write to the parking table."
  }
}

run "other_notifications_give_the_gateways_no_access" {
  command = plan

  variables {
    api = null
    worker = {
      destinations = { shop = { url = "https://shop.example.com" } }
      routes       = [{ type = "hookgate.destination.*", to = ["shop"] }]
    }
  }

  assert {
    condition     = local.gateway_parking == null && length(local.gateway_parking_statements) == 0
    error_message = "The gateways must not use the parking table."
  }
}
