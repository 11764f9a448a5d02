# Tests the worker service: its configuration, permissions, parking table and shutdown timing, and the inputs that fail
# at plan time.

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

  destinations = {
    billing = { url = "https://billing.example.com/events?a=1&b=%C3%A4", secrets = ["BILLING_SIGNING_SECRET"], timeout = "10s" }
    builds  = { url = "https://builds.example.com:443", max_per_second = 50, allow_private = true }
  }

  routes = [
    { source = "stripe", to = ["billing"] },
    { tenant = "acme", source = "github", type = "github.push", to = ["builds", "billing"] },
    { source = "noise", to = [] },
  ]

  secret_arns = {
    BILLING_SIGNING_SECRET = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:billing"
    GITHUB_WEBHOOK_SECRET  = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:github"
  }
}

run "the_configuration_is_what_the_worker_reads" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    queue = { visibility = "2m", max_in_flight = 50, max_bytes = "32MiB" }
    retry = { attempts = 5, first = "1s", most = "2m" }
  }

  assert {
    condition     = output.toml == <<-TOML
      [queue]
      kind = "sqs"

      [queue.sqs]
      url = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events.fifo"

      [aws]
      region = "eu-central-1"

      [worker]
      admin_listen = "127.0.0.1:8090"
      dead_letters = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events-dead.fifo"
      drain = "25s"
      max_bytes = "32MiB"
      max_in_flight = 50
      visibility = "2m"

      [retry]
      attempts = 5
      first = "1s"
      most = "2m"

      [parking]
      region = "eu-central-1"
      table = "hookgate-parking"

      [destinations.billing]
      timeout = "10s"
      url = "https://billing.example.com/events?a=1\u0026b=%C3%A4"
      secrets = ["env:BILLING_SIGNING_SECRET"]

      [destinations.builds]
      allow_private = true
      max_per_second = 50
      url = "https://builds.example.com:443"

      [[routes]]
      source = "stripe"
      to = ["billing"]

      [[routes]]
      source = "github"
      tenant = "acme"
      to = ["builds","billing"]
      type = "github.push"

      [[routes]]
      source = "noise"
      to = []
    TOML
    error_message = output.toml
  }

  assert {
    condition     = output.parked_toml == replace(output.toml, "secrets = [\"env:BILLING_SIGNING_SECRET\"]\n", "")
    error_message = output.parked_toml
  }
}

run "a_task_is_unprivileged_read_only_and_checked" {
  command = apply

  module {
    source = "./modules/worker"
  }

  assert {
    condition = alltrue([
      for container in jsondecode(aws_ecs_task_definition.this.container_definitions) :
      container.user == "65532:65532" && container.readonlyRootFilesystem && container.linuxParameters.capabilities.drop == ["ALL"] &&
      container.stopTimeout == 60 && !contains(keys(container), "portMappings")
    ])
    error_message = aws_ecs_task_definition.this.container_definitions
  }

  assert {
    condition = (
      jsondecode(aws_ecs_task_definition.this.container_definitions)[0].command == ["--log-format", "json", "serve", "--role", "worker", "--config", "env:HOOKGATE_CONFIG"] &&
      jsondecode(aws_ecs_task_definition.this.container_definitions)[0].healthCheck.command == ["CMD", "/hookgate", "health", "--live", "--admin", "127.0.0.1:8090"] &&
      jsondecode(aws_ecs_task_definition.this.container_definitions)[0].environment[0] == { name = "HOOKGATE_CONFIG", value = output.toml }
    )
    error_message = aws_ecs_task_definition.this.container_definitions
  }
}

run "it_gets_the_secrets_that_its_destinations_name_and_no_other" {
  command = apply

  module {
    source = "./modules/worker"
  }

  assert {
    condition     = jsondecode(aws_ecs_task_definition.this.container_definitions)[0].secrets == [{ name = "BILLING_SIGNING_SECRET", valueFrom = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:billing" }]
    error_message = aws_ecs_task_definition.this.container_definitions
  }

  assert {
    condition     = one([for statement in jsondecode(output.execution_policy).Statement : statement.Resource if statement.Sid == "Secrets"]) == ["arn:aws:secretsmanager:eu-central-1:123456789012:secret:billing"]
    error_message = output.execution_policy
  }
}

run "without_secrets_none_may_be_read" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com" } }
    routes       = [{ to = ["billing"] }]
  }

  assert {
    condition     = !strcontains(output.execution_policy, "secretsmanager") && !strcontains(output.execution_policy, "kms:")
    error_message = output.execution_policy
  }
}

run "the_workers_role_has_exactly_the_actions_that_it_uses" {
  command = apply

  module {
    source = "./modules/worker"
  }

  assert {
    condition = { for statement in jsondecode(output.task_policy).Statement : statement.Sid => { actions = statement.Action, resources = statement.Resource } } == {
      Receive = {
        actions   = ["sqs:ChangeMessageVisibility", "sqs:DeleteMessage", "sqs:GetQueueAttributes", "sqs:ReceiveMessage"]
        resources = [var.queue_arn, var.dead_letter_arn]
      }
      Parking = {
        actions   = ["dynamodb:DeleteItem", "dynamodb:GetItem", "dynamodb:PutItem", "dynamodb:Query", "dynamodb:UpdateItem"]
        resources = [output.table_arn]
      }
      ParkingKey = {
        actions   = ["kms:Decrypt"]
        resources = [var.kms_key_arn]
      }
      Key = {
        actions   = ["kms:Decrypt"]
        resources = [var.kms_key_arn]
      }
      Metrics = {
        actions   = ["logs:CreateLogStream", "logs:PutLogEvents"]
        resources = ["${aws_cloudwatch_log_group.metrics.arn}:log-stream:metrics"]
      }
    }
    error_message = output.task_policy
  }

  assert {
    condition     = [for statement in jsondecode(output.task_policy).Statement : statement.Condition.StringEquals["kms:ViaService"] if endswith(statement.Sid, "Key")] == ["dynamodb.eu-central-1.amazonaws.com", "sqs.eu-central-1.amazonaws.com"]
    error_message = output.task_policy
  }

  assert {
    condition     = jsondecode(output.operator_policy).Statement == [for statement in jsondecode(output.task_policy).Statement : statement if startswith(statement.Sid, "Parking")]
    error_message = output.operator_policy
  }

  assert {
    condition     = !strcontains(output.task_policy, "*")
    error_message = output.task_policy
  }
}

run "no_statement_has_a_wildcard_but_for_the_registrys_login_and_the_streams_of_the_log" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    repository_arns = ["arn:aws:ecr:eu-central-1:123456789012:repository/hookgate"]
  }

  assert {
    condition = alltrue([
      for statement in jsondecode(output.execution_policy).Statement :
      !strcontains(jsonencode(statement.Action), "*") && (contains(["ImageLogin", "Log"], statement.Sid) || !strcontains(jsonencode(statement.Resource), "*"))
    ])
    error_message = output.execution_policy
  }
}

run "the_parking_table_is_on_demand_encrypted_restorable_and_protected" {
  command = apply

  module {
    source = "./modules/parking"
  }

  assert {
    condition = (
      aws_dynamodb_table.this.billing_mode == "PAY_PER_REQUEST" && aws_dynamodb_table.this.hash_key == "pk" && aws_dynamodb_table.this.range_key == "sk" &&
      toset([for attribute in aws_dynamodb_table.this.attribute : "${attribute.name} ${attribute.type}"]) == toset(["pk S", "sk S"]) &&
      aws_dynamodb_table.this.ttl[0].attribute_name == "expires_at" && aws_dynamodb_table.this.ttl[0].enabled &&
      aws_dynamodb_table.this.point_in_time_recovery[0].enabled && aws_dynamodb_table.this.deletion_protection_enabled &&
      one(aws_dynamodb_table.this.server_side_encryption).kms_key_arn == var.kms_key_arn
    )
    error_message = "The parking table has unexpected settings."
  }
}

run "the_worker_asks_for_a_protected_table" {
  command = plan

  module {
    source = "./modules/worker"
  }

  assert {
    condition     = var.deletion_protection
    error_message = "The parking table can be deleted by default."
  }
}

run "a_restored_table_is_known_by_its_name" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    table_name = "hookgate-parking-2"
  }

  assert {
    condition     = output.table == "hookgate-parking-2" && strcontains(output.toml, "table = \"hookgate-parking-2\"\n")
    error_message = output.toml
  }
}

run "nobody_is_let_in_and_only_tls_is_let_out" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    egress_cidrs = ["10.0.0.0/16", "192.0.2.0/24"]
  }

  # A test cannot refer to a resource that must not exist, so this searches the module's source files.
  assert {
    condition = aws_security_group.worker.name == "hookgate-worker" && !anytrue([
      for file in fileset("modules/worker", "*.tf") : can(regex("ingress|aws_security_group_rule|portMappings", file("modules/worker/${file}")))
    ])
    error_message = "A security group rule allows inbound traffic."
  }

  assert {
    condition = alltrue([
      for rule in values(aws_vpc_security_group_egress_rule.tls) :
      rule.security_group_id == aws_security_group.worker.id && rule.ip_protocol == "tcp" && rule.from_port == 443 && rule.to_port == 443
    ]) && toset([for rule in values(aws_vpc_security_group_egress_rule.tls) : rule.cidr_ipv4]) == toset(var.egress_cidrs)
    error_message = "A security group rule allows unexpected outbound traffic."
  }

  assert {
    condition     = one(aws_ecs_service.this.network_configuration).assign_public_ip == false && one(aws_ecs_service.this.network_configuration).security_groups == toset([aws_security_group.worker.id]) && length(aws_ecs_service.this.load_balancer) == 0
    error_message = "A task is exposed to inbound connections."
  }
}

run "several_tasks_are_replaced_one_by_one_and_a_deployment_that_fails_rolls_back" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    tasks = 5
  }

  assert {
    condition = (
      aws_appautoscaling_target.this.min_capacity == 5 && aws_appautoscaling_target.this.max_capacity == 5 &&
      aws_ecs_service.this.deployment_minimum_healthy_percent == 100 &&
      aws_ecs_service.this.deployment_circuit_breaker[0].enable && aws_ecs_service.this.deployment_circuit_breaker[0].rollback
    )
    error_message = "The service has unexpected settings."
  }
}

run "there_is_an_alarm_for_each_destination_and_for_each_thing_that_can_go_wrong" {
  command = apply

  module {
    source = "./modules/worker"
  }

  assert {
    condition = output.alarm_names == {
      for name in [
        "worker-parked", "worker-oldest-message", "worker-lag", "worker-pull-failures", "worker-stopped", "worker-no-metrics",
        "worker-parked-events", "worker-parked-oldest", "worker-parking-failures", "worker-circuit-open-billing", "worker-circuit-open-builds",
        "worker-backlog-oldest-billing", "worker-backlog-oldest-builds", "worker-parking-throttles", "worker-rate-sharing",
      ] : name => "hookgate-${name}"
    }
    error_message = jsonencode(output.alarm_names)
  }

  assert {
    condition = { for name, alarm in aws_cloudwatch_metric_alarm.this : name => join(", ", sort(flatten([for query in alarm.metric_query : [for metric in query.metric : "${metric.namespace} ${metric.metric_name} ${jsonencode(metric.dimensions)}"]]))) } == {
      worker-parked               = "Hookgate hookgate_worker_parked_keys {\"service\":\"hookgate-worker\"}"
      worker-parked-events        = "Hookgate hookgate_worker_parked_events {\"service\":\"hookgate-worker\"}"
      worker-parked-oldest        = "Hookgate hookgate_worker_parked_oldest_seconds {\"service\":\"hookgate-worker\"}"
      worker-parking-failures     = "Hookgate hookgate_worker_parking_failures_total {\"service\":\"hookgate-worker\"}"
      worker-parking-throttles    = "AWS/DynamoDB ReadThrottleEvents {\"TableName\":\"hookgate-parking\"}, AWS/DynamoDB WriteThrottleEvents {\"TableName\":\"hookgate-parking\"}"
      worker-rate-sharing         = "Hookgate hookgate_worker_rate_sharing_failing {\"service\":\"hookgate-worker\"}"
      worker-oldest-message       = "AWS/SQS ApproximateAgeOfOldestMessage {\"QueueName\":\"hookgate-events.fifo\"}"
      worker-lag                  = "AWS/SQS ApproximateNumberOfMessagesVisible {\"QueueName\":\"hookgate-events.fifo\"}"
      worker-pull-failures        = "Hookgate hookgate_worker_pull_failures_total {\"service\":\"hookgate-worker\"}"
      worker-stopped              = "ECS/ContainerInsights RunningTaskCount {\"ClusterName\":\"hookgate\",\"ServiceName\":\"hookgate-worker\"}"
      worker-no-metrics           = "Hookgate hookgate_worker_in_flight {\"service\":\"hookgate-worker\"}"
      worker-circuit-open-billing = "Hookgate hookgate_worker_circuit_open {\"destination\":\"billing\",\"service\":\"hookgate-worker\"}"
      worker-circuit-open-builds  = "Hookgate hookgate_worker_circuit_open {\"destination\":\"builds\",\"service\":\"hookgate-worker\"}"

      worker-backlog-oldest-billing = "Hookgate hookgate_worker_backlog_oldest_seconds {\"destination\":\"billing\",\"service\":\"hookgate-worker\"}"
      worker-backlog-oldest-builds  = "Hookgate hookgate_worker_backlog_oldest_seconds {\"destination\":\"builds\",\"service\":\"hookgate-worker\"}"
    }
    error_message = "An alarm watches an unexpected metric."
  }

  assert {
    condition     = [for name in ["", "-events", "-oldest"] : aws_cloudwatch_metric_alarm.this["worker-parked${name}"].threshold] == [0, 0, 0]
    error_message = "Something can be parked without an alarm."
  }

  # Without a running worker there are no metrics, so some alarms must treat missing data as a breach.
  assert {
    condition = toset([for name, alarm in aws_cloudwatch_metric_alarm.this : name if alarm.treat_missing_data == "breaching"]) == toset(["worker-stopped", "worker-no-metrics"]) && alltrue([
      for alarm in values(aws_cloudwatch_metric_alarm.this) : tolist(alarm.alarm_actions) == var.alarm_actions
    ])
    error_message = "An alarm does not notify, or treats missing data incorrectly."
  }
}

run "raised_thresholds_leave_the_alarm_on_the_first_parked_key" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    thresholds = { parked_events = 1000, parked_oldest_seconds = 86400 }
  }

  assert {
    condition     = [for name in ["", "-events", "-oldest"] : aws_cloudwatch_metric_alarm.this["worker-parked${name}"].threshold] == [0, 1000, 86400]
    error_message = "A threshold is ignored, or is applied to the wrong alarm."
  }
}

run "each_backlog_has_an_alarm_on_its_age" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    thresholds = { backlog_oldest_seconds = 3600 }
  }

  # Every task reports the same age, so a sum would multiply it.
  assert {
    condition = alltrue([
      for alarm in [for name in ["billing", "builds"] : aws_cloudwatch_metric_alarm.this["worker-backlog-oldest-${name}"]] :
      alarm.threshold == 3600 && flatten([for query in alarm.metric_query : query.metric[*].stat]) == ["Maximum"]
    ])
    error_message = "A backlog's alarm ignores the threshold, or does not use the maximum."
  }
}

run "with_the_api_one_tenants_failures_fire_no_alarm" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    history           = { toml = "", secret_arns = {}, task_statements = [], security_group_id = "sg-history" }
    api               = { image = "registry.example/hookgate:1.0.0", encryption_keys = ["GITHUB_WEBHOOK_SECRET"] }
    api_configuration = { toml = "[api]" }
    thresholds        = { backlog_oldest_seconds = 600, parked_events = 1000 }
  }

  assert {
    condition = alltrue([
      for name, gauge in { worker-parked = "keys", worker-parked-events = "events", worker-parked-oldest = "oldest_seconds" } :
      { for query in aws_cloudwatch_metric_alarm.this[name].metric_query : query.id => try(one(query.metric).metric_name, query.expression) } == {
        result   = "FILL(operator, total)"
        operator = "hookgate_worker_operator_parked_${gauge}"
        total    = "hookgate_worker_parked_${gauge}"
      }
    ]) && aws_cloudwatch_metric_alarm.this["worker-parked-events"].threshold == 1000
    error_message = "An alarm counts the tenants' parked keys, has no data with an older image, or lost its threshold."
  }

  assert {
    condition = aws_cloudwatch_metric_alarm.this["worker-tenant-backlogs"].threshold == 5 && {
      for query in aws_cloudwatch_metric_alarm.this["worker-tenant-backlogs"].metric_query : query.id => try(one(query.metric).stat, query.expression)
    } == { result = "old / reports", old = "TC(600:)", reports = "SampleCount" }
    error_message = "The alarm does not count the destinations with an old backlog."
  }

  assert {
    condition = [
      for series in ["circuit_open;acme/app", "circuit_open;billing", "backlog_oldest_seconds;acme/app"] :
      can(regex("^(?:${yamldecode(local.collector_configs.worker).receivers.prometheus.config.scrape_configs[0].metric_relabel_configs[1].regex})$", "hookgate_worker_${series}"))
    ] == [true, false, false]
    error_message = "The collector logs every tenant's circuit breaker, or drops a series that an alarm needs."
  }
}

run "the_collector_exports_the_tenants_destinations_that_have_alarms" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    history           = { toml = "", secret_arns = {}, task_statements = [], security_group_id = "sg-history" }
    api               = { image = "registry.example/hookgate:1.0.0", encryption_keys = ["GITHUB_WEBHOOK_SECRET"] }
    api_configuration = { toml = "[api]" }
    settings          = { destinations = ["acme/crm"] }
  }

  assert {
    condition = [
      for name in ["billing", "acme/crm", "acme/crm2", "globex/app"] : can(regex(one(flatten([
        for declaration in yamldecode(local.collector_configs.worker).exporters.awsemf.metric_declarations : try(declaration.label_matchers[*].regex, [])
      ])), name))
    ] == [true, true, false, false]
    error_message = "The collector omits a destination that has alarms, or exports those of the API's tenants."
  }

  assert {
    condition = [for rules in [yamldecode(local.collector_configs.worker).receivers.prometheus.config.scrape_configs[0].metric_relabel_configs] : [
      rules[*].action, rules[1].regex, rules[2].source_labels == [rules[1].target_label, "__name__", "destination"],
      can(regex("^(?:${rules[2].regex})$", "${rules[1].replacement};hookgate_worker_circuit_open;acme/crm")),
      can(regex("^(?:${rules[2].regex})$", ";hookgate_worker_circuit_open;globex/app")),
    ]][0] == [["keep", "replace", "drop", "labeldrop"], "acme/crm", true, false, true]
    error_message = local.collector_configs.worker
  }
}

run "a_worker_without_a_database_has_a_migrate_task" {
  command = apply

  module {
    source = "./modules/worker"
  }

  assert {
    condition = (
      keys(output.migrate_tasks) == ["worker"] &&
      jsondecode(output.migrate_tasks.worker).overrides.containerOverrides == [{ name = "worker", command = ["migrate", "--config", "env:HOOKGATE_CONFIG"] }]
    )
    error_message = jsonencode(output.migrate_tasks)
  }
}

run "the_collector_reads_the_loopback_interface_and_keeps_what_alarms_are_made_of" {
  command = apply

  module {
    source = "./modules/worker"
  }

  assert {
    condition     = { for container in jsondecode(aws_ecs_task_definition.this.container_definitions) : container.name => try(container.dependsOn[0].containerName, "") } == { worker = "collector", collector = "" }
    error_message = "The collector stops before the worker."
  }

  assert {
    condition = anytrue([
      for declaration in yamldecode(jsondecode(aws_ecs_task_definition.this.container_definitions)[1].environment[0].value).exporters.awsemf.metric_declarations :
      declaration.dimensions == [["service", "destination"]] && declaration.metric_name_selectors == [
        for name in ["circuit_open", "destination_paused", "backlog_events", "backlog_oldest_seconds"] : "^hookgate_worker_${name}$"
      ]
    ])
    error_message = jsondecode(aws_ecs_task_definition.this.container_definitions)[1].environment[0].value
  }

  assert {
    condition     = yamldecode(jsondecode(aws_ecs_task_definition.this.container_definitions)[1].environment[0].value).receivers.prometheus.config.scrape_configs[0].static_configs[0] == { targets = ["127.0.0.1:8090"], labels = { service = "hookgate-worker" } }
    error_message = jsondecode(aws_ecs_task_definition.this.container_definitions)[1].environment[0].value
  }
}

run "the_only_destination_can_be_taken_out_to_park_its_events" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = {}
    routes       = [{ tenant = "-", to = [] }]
  }

  assert {
    condition     = !strcontains(output.toml, "destinations") && endswith(output.toml, "[[routes]]\ntenant = \"-\"\nto = []\n")
    error_message = output.toml
  }
}

run "a_destination_without_tls_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "http://billing.example.com" } }
    routes       = [{ to = ["billing"] }]
  }

  expect_failures = [var.destinations]
}

run "a_destination_on_a_port_that_is_not_let_out_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com:8443/events" } }
    routes       = [{ to = ["billing"] }]
  }

  expect_failures = [var.destinations]
}

run "a_destination_with_what_no_url_holds_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com/<tenant>" } }
    routes       = [{ to = ["billing"] }]
  }

  expect_failures = [var.destinations]
}

run "a_destination_with_a_password_in_its_url_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://user:password@billing.example.com/" } }
    routes       = [{ to = ["billing"] }]
  }

  expect_failures = [var.destinations]
}

run "a_destination_whose_name_no_table_of_toml_has_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { "billing.eu" = { url = "https://billing.example.com" } }
    routes       = [{ to = ["billing.eu"] }]
  }

  expect_failures = [var.destinations]
}

run "a_route_to_an_unknown_destination_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com" } }
    routes       = [{ to = ["billing", "biling"] }]
  }

  expect_failures = [var.routes]
}

run "a_destination_that_no_route_leads_to_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    routes = [{ to = ["billing"] }]
  }

  expect_failures = [var.routes]
}

run "lists_and_unmatched_are_written" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = {}
    queue        = { unmatched = "skip" }
    routes       = [{ sources = ["a", "b"], types = ["github.push"], to = [] }]
  }

  assert {
    condition     = strcontains(output.toml, "unmatched = \"skip\"\n") && endswith(output.toml, "source = [\"a\",\"b\"]\nto = []\ntype = [\"github.push\"]\n")
    error_message = output.toml
  }
}

run "no_routes_at_all_are_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = {}
    routes       = []
  }

  expect_failures = [var.routes]
}

run "a_secret_that_is_not_there_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    secret_arns = { GITHUB_WEBHOOK_SECRET = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:github" }
  }

  expect_failures = [var.secret_arns]
}

run "a_stop_timeout_of_exactly_the_drain_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    drain_seconds        = 50
    stop_timeout_seconds = 60
  }

  expect_failures = [aws_ecs_task_definition.this]
}

run "a_stop_timeout_beyond_fargates_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    stop_timeout_seconds = 121
  }

  expect_failures = [var.stop_timeout_seconds]
}

run "a_size_that_fargate_has_not_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    cpu    = 256
    memory = 4096
  }

  expect_failures = [aws_ecs_task_definition.this]
}

run "a_configuration_too_long_for_a_task_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com" } }
    routes       = [for number in range(1000) : { source = "source-${number}", type = "a-type-of-some-length", to = ["billing"] }]
  }

  expect_failures = [aws_ecs_task_definition.this]
}

run "memory_between_fargates_steps_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    cpu    = 512
    memory = 1500
  }

  expect_failures = [aws_ecs_task_definition.this]
}

run "a_configuration_that_is_too_long_once_escaped_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", headers = { for number in range(20) : "X-${number}" => replace(format("%01000d", 0), "0", "\"") } } }
    routes       = [{ to = ["billing"] }]
  }

  expect_failures = [aws_ecs_task_definition.this]
}

run "no_task_at_all_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    tasks = 0
  }

  expect_failures = [var.tasks]
}

run "an_image_that_moves_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    image           = "registry.example/hookgate:latest"
    collector_image = "registry.example/collector"
  }

  expect_failures = [var.image, var.collector_image]
}

run "an_architecture_that_fargate_has_not_is_refused" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    architecture = "RISCV64"
  }

  expect_failures = [var.architecture]
}

run "execute_command_is_off_unless_asked_for" {
  command = apply

  module {
    source = "./modules/worker"
  }

  assert {
    condition     = !aws_ecs_service.this.enable_execute_command && !strcontains(output.task_policy, "ssmmessages")
    error_message = output.task_policy
  }
}

run "execute_command_gets_its_channels_and_a_root_that_its_agent_can_write" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    execute_command = true
  }

  assert {
    condition     = aws_ecs_service.this.enable_execute_command && length(regexall("ssmmessages:(Create|Open)(Control|Data)Channel", output.task_policy)) == 4
    error_message = output.task_policy
  }

  assert {
    condition = [
      for container in jsondecode(aws_ecs_task_definition.this.container_definitions) :
      [container.user, container.readonlyRootFilesystem, container.linuxParameters.capabilities.drop]
    ] == [["65532:65532", false, []], ["65532:65532", true, ["ALL"]]]
    error_message = aws_ecs_task_definition.this.container_definitions
  }
}

run "further_variables_reach_the_container" {
  module {
    source = "./modules/worker"
  }

  variables {
    environment = { OTEL_TRACES_SAMPLER = "always_on" }
  }

  assert {
    condition     = contains(jsondecode(aws_ecs_task_definition.this.container_definitions)[0].environment, { name = "OTEL_TRACES_SAMPLER", value = "always_on" })
    error_message = "The variable is missing."
  }
}

run "the_workers_do_not_scale_by_default" {
  command = apply

  module {
    source = "./modules/worker"
  }

  assert {
    condition = (
      aws_appautoscaling_target.this.resource_id == "service/hookgate/hookgate-worker" &&
      aws_appautoscaling_target.this.min_capacity == 2 && aws_appautoscaling_target.this.max_capacity == 2 &&
      length(aws_appautoscaling_policy.cpu) + length(aws_appautoscaling_policy.in_flight) == 0
    )
    error_message = "The number of workers can change, which changes the load on destinations."
  }
}

run "a_higher_maximum_scales_on_cpu_and_on_the_slots_in_use" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    tasks     = 3
    max_tasks = 8
    queue     = { max_in_flight = 40 }
  }

  assert {
    condition     = aws_appautoscaling_target.this.min_capacity == 3 && aws_appautoscaling_target.this.max_capacity == 8
    error_message = "The range is not from tasks to max_tasks."
  }

  assert {
    condition     = aws_ecs_service.this.desired_count == 2
    error_message = "An apply overwrites the count that autoscaling has set."
  }

  assert {
    condition = alltrue([
      for policy in concat(aws_appautoscaling_policy.cpu, aws_appautoscaling_policy.in_flight) :
      policy.target_tracking_scaling_policy_configuration[0].scale_in_cooldown == 900
    ]) && length(aws_appautoscaling_policy.cpu) == 1
    error_message = "A policy is missing, or removes workers quickly."
  }

  assert {
    condition = [
      for metric in aws_appautoscaling_policy.in_flight[0].target_tracking_scaling_policy_configuration[0].customized_metric_specification[0].metrics :
      metric.expression if metric.return_data
    ] == ["IF(failures > 0, 0, 100 * in_flight / 40)"]
    error_message = "The policy ignores max_in_flight, or counts events that more workers cannot deliver."
  }

  assert {
    condition     = length(setsubtract(values(local.in_flight_inputs)[*].name, local.metrics_of.worker[""])) == 0
    error_message = "The collector does not export a metric that the policy needs."
  }
}

run "a_maximum_below_the_minimum_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    tasks     = 3
    max_tasks = 2
  }

  expect_failures = [var.max_tasks]
}
