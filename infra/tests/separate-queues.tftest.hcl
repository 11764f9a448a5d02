# Tests the separate queues of chosen tenants.

mock_provider "aws" {
  source = "./tests/mocks"
}

override_resource {
  target = module.separate_queue["bulk"].aws_sqs_queue.this
  values = {
    arn = "arn:aws:sqs:eu-central-1:123456789012:bulk.fifo"
    url = "https://sqs.eu-central-1.amazonaws.com/123456789012/bulk.fifo"
  }
}

override_resource {
  target = module.separate_queue["bulk"].aws_sqs_queue.dead_letters
  values = {
    arn = "arn:aws:sqs:eu-central-1:123456789012:bulk-dead.fifo"
    url = "https://sqs.eu-central-1.amazonaws.com/123456789012/bulk-dead.fifo"
  }
}

variables {
  vpc_id                   = "vpc-1"
  load_balancer_subnet_ids = ["subnet-1", "subnet-2"]
  task_subnet_ids          = ["subnet-3", "subnet-4"]
  image                    = "registry.example/hookgate:1.0.0"
  alarm_actions            = ["arn:aws:sns:eu-central-1:123456789012:alarms"]
  tls                      = { certificate = "TLS_CERTIFICATE", key = "TLS_KEY" }
  secrets                  = { TLS_CERTIFICATE = "", TLS_KEY = "", GITHUB_WEBHOOK_SECRET = "" }

  tenants = {
    acme   = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } }
    globex = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } }
  }

  worker = {
    destinations = { billing = { url = "https://billing.example.com" } }
    routes       = [{ to = ["billing"] }]
  }

  # For the runs that test modules/configuration.
  table                         = "claims"
  queue_url                     = "https://sqs.eu-central-1.amazonaws.com/123456789012/events.fifo"
  region                        = "eu-central-1"
  retention_seconds             = 345600
  dead_letter_retention_seconds = 1209600
}

run "the_first_plan_accepts_the_longest_names_and_a_queue_without_tenants" {
  command = plan

  variables {
    name            = "a2345678901234567890123456"
    separate_queues = { bulk = { tenants = ["acme"] }, a23456789012345678901234567890123456 = { tenants = [] } }
  }

  assert {
    condition     = length(output.separate_queues) == 2
    error_message = "A queue is missing."
  }
}

run "an_invalid_name_is_rejected" {
  command = plan

  variables {
    separate_queues = { Bulk = { tenants = [] } }
  }

  expect_failures = [var.separate_queues]
}

run "the_name_of_a_dead_letter_queue_is_rejected" {
  command = plan

  variables {
    separate_queues = { dead = { tenants = [] } }
  }

  expect_failures = [var.separate_queues]
}

run "too_many_queues_are_rejected" {
  command = plan

  variables {
    separate_queues = { for number in range(21) : "q${number}" => { tenants = [] } }
  }

  expect_failures = [var.separate_queues]
}

run "there_is_no_separate_queue_by_default" {
  command = apply

  # Leaves only the queue's statements in the consumers' policy.
  variables {
    payloads = { enabled = false }
  }

  assert {
    condition     = length(output.separate_queues) == 0 && !strcontains("${output.configuration}${output.worker_configuration}", "separate")
    error_message = output.configuration
  }

  assert {
    condition     = output.consumer_policy == module.queue.consumer_policy && jsonencode(local.queue_statements.gateway_statements) == jsonencode(module.queue.gateway_statements)
    error_message = output.task_policy
  }
}

run "a_separate_queue_is_configured_permitted_and_monitored" {
  command = apply

  variables {
    separate_queues = { bulk = { tenants = ["globex", "acme"] } }
  }

  assert {
    condition     = module.separate_queue["bulk"].name == "hookgate-events-bulk.fifo" && module.separate_queue["bulk"].max_receive_count == 100
    error_message = "The queue has a different name or receive count."
  }

  assert {
    condition     = output.separate_queues.bulk.url == "https://sqs.eu-central-1.amazonaws.com/123456789012/bulk.fifo" && output.separate_queues.bulk.dead_letter_url == "https://sqs.eu-central-1.amazonaws.com/123456789012/bulk-dead.fifo"
    error_message = jsonencode(output.separate_queues)
  }

  assert {
    condition     = strcontains(output.configuration, "[queue.sqs.separate.bulk]\nurl = \"${output.separate_queues.bulk.url}\"\ntenants = [\"acme\",\"globex\"]\n")
    error_message = output.configuration
  }

  assert {
    condition     = strcontains(output.worker_configuration, "[queue.sqs.separate.bulk]\nurl = \"${output.separate_queues.bulk.url}\"\ndead_letters = \"${output.separate_queues.bulk.dead_letter_url}\"\n")
    error_message = output.worker_configuration
  }

  assert {
    condition     = one([for statement in jsondecode(output.task_policy).Statement : statement.Resource if statement.Sid == "Send"]) == [output.queue_arn, output.separate_queues.bulk.arn]
    error_message = output.task_policy
  }

  assert {
    condition     = one([for statement in jsondecode(output.task_policy).Statement : statement.Resource if statement.Sid == "ReadRetentionOfDeadLetters"]) == [module.queue.dead_letter_arn, module.separate_queue["bulk"].dead_letter_arn]
    error_message = output.task_policy
  }

  assert {
    condition     = one([for statement in jsondecode(output.consumer_policy).Statement : statement.Resource if statement.Sid == "Receive"]) == [output.queue_arn, output.separate_queues.bulk.arn]
    error_message = output.consumer_policy
  }

  assert {
    condition     = one([for statement in jsondecode(output.worker_task_policy).Statement : statement.Resource if statement.Sid == "Receive"]) == [output.queue_arn, module.queue.dead_letter_arn, output.separate_queues.bulk.arn, module.separate_queue["bulk"].dead_letter_arn]
    error_message = output.worker_task_policy
  }

  assert {
    condition     = [for name in keys(output.alarm_names) : name if endswith(name, "-bulk")] == ["dead-letters-bulk", "oldest-message-bulk", "worker-oldest-message-bulk"]
    error_message = jsonencode(output.alarm_names)
  }
}

run "the_alarms_watch_the_separate_queue" {
  command = apply

  module {
    source = "./modules/observability"
  }

  variables {
    name                 = "hookgate"
    queue_name           = "events.fifo"
    dead_letter_name     = "events-dead.fifo"
    separate_queues      = { bulk = { name = "bulk.fifo", dead_letter_name = "bulk-dead.fifo" } }
    high_water           = 100000
    load_balancer        = "network"
    load_balancer_suffix = "net/hookgate/1"
    target_group_suffix  = "targetgroup/hookgate/1"
    cluster_name         = "hookgate"
    service_name         = "hookgate"
  }

  assert {
    condition     = flatten([for query in aws_cloudwatch_metric_alarm.this["dead-letters-bulk"].metric_query : query.metric[*].dimensions.QueueName]) == ["bulk-dead.fifo"]
    error_message = "The alarm watches another queue."
  }

  assert {
    condition     = flatten([for query in aws_cloudwatch_metric_alarm.this["oldest-message-bulk"].metric_query : query.metric[*].dimensions.QueueName]) == ["bulk.fifo"]
    error_message = "The alarm watches another queue."
  }

  assert {
    condition     = endswith(aws_cloudwatch_metric_alarm.this["dead-letters-bulk"].alarm_description, "alarms.md, dead-letters.")
    error_message = aws_cloudwatch_metric_alarm.this["dead-letters-bulk"].alarm_description
  }
}

run "a_tenant_is_in_a_separate_queue" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    separate_queues = { bulk = { url = "https://sqs.eu-central-1.amazonaws.com/123456789012/bulk.fifo", tenants = ["acme"] } }
  }
}

run "moving_a_tenant_restarts_the_gateways" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    separate_queues = { bulk = { url = "https://sqs.eu-central-1.amazonaws.com/123456789012/bulk.fifo", tenants = [] } }
  }

  assert {
    condition     = output.sections_digest != run.a_tenant_is_in_a_separate_queue.sections_digest
    error_message = "The digest did not change."
  }
}

run "an_unknown_tenant_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    separate_queues = { bulk = { url = "a", tenants = ["acne"] } }
  }

  expect_failures = [var.separate_queues]
}

run "a_tenant_in_two_queues_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    separate_queues = { a = { url = "a", tenants = ["acme"] }, b = { url = "b", tenants = ["acme", "globex"] } }
  }

  expect_failures = [var.separate_queues]
}
