# Tests that every container that uses an admin listener receives `admin.token`.

mock_provider "aws" {
  source = "./tests/mocks"
}

variables {
  name                     = "hookgate"
  vpc_id                   = "vpc-1"
  load_balancer_subnet_ids = ["subnet-1", "subnet-2"]
  task_subnet_ids          = ["subnet-3", "subnet-4"]
  image                    = "registry.example/hookgate:1.0.0"
  collector_image          = "registry.example/collector:1.0.0"
  alarm_actions            = ["arn:aws:sns:eu-central-1:123456789012:alarms"]
  kms_key_arn              = "arn:aws:kms:eu-central-1:123456789012:key/1"

  secret_arns = {
    for name in ["TOKEN", "SHOP_URL"] :
    name => "arn:aws:secretsmanager:eu-central-1:123456789012:secret:${name}"
  }
}

run "a_token_that_the_collector_cannot_read_is_rejected" {
  command = plan

  module {
    source = "./modules/settings"
  }

  variables {
    settings = { admin = { token = "secretsmanager:token" } }
  }

  assert {
    condition     = startswith(one(output.problems), "settings.admin.token has an invalid value.\nhint: use \"env:NAME\"") && output.admin_token == null
    error_message = jsonencode(output.problems)
  }
}

run "settings" {
  module {
    source = "./modules/settings"
  }

  variables {
    settings = { admin = { token = "env:TOKEN" }, reload = { watch = "5s" } }
    worker   = { destinations = ["mail"], databases = ["shop"], proxy_ports = [], kafka_ports = [], has_database_egress = true }
  }

  assert {
    condition     = length(output.problems) == 0 && output.admin_token == "TOKEN" && contains(output.gateway.variables, "TOKEN")
    error_message = jsonencode([output.problems, output.gateway])
  }
}

run "the_gateways_collector_sends_the_token" {
  module {
    source = "./modules/service"
  }

  variables {
    admin_token     = run.settings.admin_token
    gateway_tls     = true
    configuration   = "[admin]"
    task_statements = [{ Sid = "Send", Effect = "Allow", Action = ["sqs:SendMessage"], Resource = ["arn:aws:sqs:eu-central-1:123456789012:events.fifo"] }]
    log_group_names = { gateway = "/hookgate/hookgate/gateway", metrics = "/hookgate/hookgate/metrics" }
  }

  assert {
    condition = (
      jsondecode(aws_ecs_task_definition.this.container_definitions)[1].secrets == [{ name = "HOOKGATE_ADMIN_TOKEN", valueFrom = var.secret_arns.TOKEN }] &&
      yamldecode(local.collector_config).receivers.prometheus.config.scrape_configs[0].authorization == { credentials = "$${env:HOOKGATE_ADMIN_TOKEN}" }
    )
    error_message = aws_ecs_task_definition.this.container_definitions
  }
}

run "the_worker_the_relay_and_their_collectors_receive_the_token" {
  module {
    source = "./modules/worker"
  }

  variables {
    settings        = run.settings.worker
    cluster_arn     = "arn:aws:ecs:eu-central-1:123456789012:cluster/hookgate"
    cluster_name    = "hookgate"
    queue_url       = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events.fifo"
    queue_arn       = "arn:aws:sqs:eu-central-1:123456789012:hookgate-events.fifo"
    queue_name      = "hookgate-events.fifo"
    dead_letter_url = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events-dead.fifo"
    dead_letter_arn = "arn:aws:sqs:eu-central-1:123456789012:hookgate-events-dead.fifo"
    log_group_names = { worker = "/hookgate/hookgate/worker", metrics = "/hookgate/hookgate/worker-metrics" }
    databases       = { shop = { url = "SHOP_URL" } }
    database_egress = [{ security_group_id = "sg-shop" }]
    destinations    = { mail = { url = "https://mail.example.com" } }
    routes          = [{ to = ["mail"] }]
    relay           = { database = "shop", to = ["mail"] }
  }

  assert {
    condition = alltrue([
      for containers in [for task in [aws_ecs_task_definition.this, aws_ecs_task_definition.relay[0]] : jsondecode(task.container_definitions)] :
      strcontains(containers[0].environment[0].value, "token = \"env:TOKEN\"") &&
      contains(containers[0].secrets, { name = "TOKEN", valueFrom = var.secret_arns.TOKEN }) &&
      containers[1].secrets == [{ name = "HOOKGATE_ADMIN_TOKEN", valueFrom = var.secret_arns.TOKEN }] &&
      yamldecode(containers[1].environment[0].value).receivers.prometheus.config.scrape_configs[0].authorization == { credentials = "$${env:HOOKGATE_ADMIN_TOKEN}" }
    ])
    error_message = "${aws_ecs_task_definition.this.container_definitions}\n${aws_ecs_task_definition.relay[0].container_definitions}"
  }

  assert {
    condition     = strcontains(output.relay_toml, "[reload]\nwatch = \"5s\"\n") && !strcontains(output.toml, "[reload]")
    error_message = "Only the relay's configuration can have [reload]."
  }
}
