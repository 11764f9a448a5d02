# Tests the root module, which combines all other modules.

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
}

run "what_is_deployed_is_what_is_put_out" {
  command = apply

  assert {
    condition     = strcontains(output.configuration, "[store.dynamodb]\ntable = \"hookgate-claims\"\n") && strcontains(output.configuration, "tls_key = \"env:TLS_KEY\"\n")
    error_message = output.configuration
  }

  assert {
    condition     = output.claim_ttl_seconds == 2592000
    error_message = "The claim TTL is ${output.claim_ttl_seconds} s."
  }
}

run "the_gateways_role_has_exactly_the_actions_that_the_gateway_uses" {
  command = apply

  assert {
    condition = sort(distinct(flatten([for statement in jsondecode(output.task_policy).Statement : statement.Action]))) == sort([
      "dynamodb:DeleteItem",
      "dynamodb:DescribeTable",
      "dynamodb:DescribeTimeToLive",
      "dynamodb:GetItem",
      "dynamodb:PutItem",
      "dynamodb:UpdateItem",
      "kms:Decrypt",
      "kms:GenerateDataKey",
      "logs:CreateLogStream",
      "logs:PutLogEvents",
      "s3:DeleteObject",
      "s3:GetLifecycleConfiguration",
      "s3:GetObject",
      "s3:GetObjectTagging",
      "s3:ListBucket",
      "s3:PutObject",
      "s3:PutObjectTagging",
      "sqs:GetQueueAttributes",
      "sqs:GetQueueUrl",
      "sqs:SendMessage",
    ])
    error_message = output.task_policy
  }

  assert {
    condition     = !strcontains(replace(output.task_policy, "/(large|spill).[*]/", ""), "*")
    error_message = output.task_policy
  }
}

run "every_alarm_of_the_issue_is_there" {
  command = apply

  assert {
    condition = length(setsubtract([
      "dead-letters", "oldest-message", "depth", "refusals-5xx", "refusals-429", "claim-store-throttles", "slow-answers", "latency-claim",
      "latency-enqueue", "no-healthy-task", "no-metrics", "claim-ttl", "sources-unavailable",
    ], keys(output.alarm_names))) == 0
    error_message = jsonencode(output.alarm_names)
  }
}

run "behind_an_application_load_balancer_there_is_a_p99" {
  command = apply

  variables {
    load_balancer          = "application"
    certificate_arn        = "arn:aws:acm:eu-central-1:123456789012:certificate/1"
    tls                    = null
    requests_per_5_minutes = 200000
    claim_check_bucket     = { name = "hookgate-bodies" }
  }

  assert {
    condition     = contains(keys(output.alarm_names), "latency-p99")
    error_message = jsonencode(output.alarm_names)
  }

  assert {
    condition     = !strcontains(output.configuration, "tls_key")
    error_message = output.configuration
  }
}

run "redis_takes_the_tables_place" {
  command = apply

  variables {
    store = "redis"
  }

  assert {
    condition     = strcontains(output.configuration, "nodes = [\"rediss://master.hookgate-claims.abcdef.euc1.cache.amazonaws.com:6379\"]") && !strcontains(output.task_policy, "dynamodb")
    error_message = output.configuration
  }

  assert {
    condition     = contains(keys(output.alarm_names), "claim-store-memory") && !contains(keys(output.alarm_names), "claim-store-throttles")
    error_message = jsonencode(output.alarm_names)
  }
}

run "a_restored_table_is_known_by_its_name" {
  command = apply

  variables {
    claims_table_name = "hookgate-claims-2"
  }

  assert {
    condition     = strcontains(output.configuration, "[store.dynamodb]\ntable = \"hookgate-claims-2\"\n")
    error_message = output.configuration
  }
}

run "without_a_worker_there_is_none" {
  command = apply

  assert {
    condition     = module.queue.max_receive_count == 3 && output.worker_configuration == null && output.worker_task_policy == null && length([for name in keys(output.alarm_names) : name if startswith(name, "worker-")]) == 0
    error_message = jsonencode(output.alarm_names)
  }
}

run "a_worker_works_on_the_queue_with_its_own_secret_and_table" {
  command = apply

  variables {
    secrets = { TLS_CERTIFICATE = "", TLS_KEY = "", GITHUB_WEBHOOK_SECRET = "", BILLING_SIGNING_SECRET = "" }

    worker = {
      destinations = { billing = { url = "https://billing.example.com/events", secrets = ["BILLING_SIGNING_SECRET"] } }
      routes       = [{ to = ["billing"] }]
    }
  }

  assert {
    condition = (
      strcontains(output.worker_configuration, "url = \"${output.queue_url}\"\n") && strcontains(output.worker_configuration, "dead_letters = \"${output.dead_letter_queue_url}\"\n") &&
      strcontains(output.worker_configuration, "table = \"hookgate-parking\"\n") && strcontains(output.worker_configuration, "secrets = [\"env:BILLING_SIGNING_SECRET\"]\n")
    )
    error_message = output.worker_configuration
  }

  assert {
    condition     = !strcontains(output.worker_parked_configuration, "env:") && strcontains(output.worker_parked_configuration, "table = \"hookgate-parking\"\n")
    error_message = output.worker_parked_configuration
  }

  assert {
    condition     = output.operator_configuration == join("\n", [output.configuration, module.worker[0].parking_toml, module.worker[0].operator_toml])
    error_message = output.operator_configuration
  }

  assert {
    condition     = contains(keys(output.alarm_names), "worker-parked") && contains(keys(output.alarm_names), "worker-circuit-open-billing") && contains(keys(output.alarm_names), "dead-letters")
    error_message = jsonencode(output.alarm_names)
  }

  # During an outage, each worker restart receives the waiting messages again, so the limit must be high.
  assert {
    condition     = module.queue.max_receive_count == 100
    error_message = "max_receive_count is ${module.queue.max_receive_count}."
  }

  # The gateway and the worker must not have each other's permissions.
  assert {
    condition     = !strcontains(output.worker_task_policy, "SendMessage") && !strcontains(output.task_policy, "ReceiveMessage") && !strcontains(output.configuration, "BILLING")
    error_message = "${output.worker_task_policy}\n${output.task_policy}"
  }
}

run "a_secret_that_nobody_makes_is_refused" {
  command = plan

  variables {
    secrets = { TLS_CERTIFICATE = "", TLS_KEY = "" }
  }

  expect_failures = [terraform_data.rules]
}

run "a_secret_that_exists_already_is_taken" {
  command = apply

  variables {
    secrets     = { TLS_CERTIFICATE = "", TLS_KEY = "" }
    secret_arns = { GITHUB_WEBHOOK_SECRET = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:mine" }
  }

  assert {
    condition     = strcontains(output.execution_policy, "secret:mine")
    error_message = output.execution_policy
  }
}

run "a_rate_rule_before_a_network_load_balancer_is_refused" {
  command = plan

  variables {
    requests_per_5_minutes = 200000
  }

  expect_failures = [terraform_data.rules]
}

run "one_zone_is_refused" {
  command = plan

  variables {
    load_balancer_subnet_ids = ["subnet-1"]
    task_subnet_ids          = ["subnet-3", "subnet-3"]
  }

  expect_failures = [var.load_balancer_subnet_ids, var.task_subnet_ids]
}

run "a_name_too_long_for_a_load_balancer_is_refused" {
  command = plan

  variables {
    name = "a-name-of-more-than-26-letters"
  }

  expect_failures = [var.name]
}

run "a_store_of_another_kind_is_refused" {
  command = plan

  variables {
    store = "memcached"
  }

  expect_failures = [var.store]
}

run "more_confirmations_than_replicas_are_refused" {
  command = plan

  variables {
    store = "redis"
    redis = { replicas = 1, wait_replicas = 2 }
  }

  expect_failures = [var.redis]
}

run "images_in_ecr_may_be_pulled_each_by_the_tasks_that_run_it" {
  command = apply

  variables {
    image           = "123456789012.dkr.ecr.eu-central-1.amazonaws.com/hookgate@sha256:0000000000000000000000000000000000000000000000000000000000000000"
    collector_image = "210987654321.dkr.ecr.us-east-1.amazonaws.com/copies/collector:1.0.0"

    worker = {
      image           = "123456789012.dkr.ecr.eu-central-1.amazonaws.com/worker:1.0.0"
      repository_arns = ["arn:aws:ecr:eu-central-1:123456789012:repository/worker"]
      destinations    = { shop = { url = "https://shop.example" } }
      routes          = [{ to = ["shop"] }]
    }
  }

  assert {
    condition = flatten([for statement in jsondecode(output.execution_policy).Statement : statement.Resource if contains(statement.Action, "ecr:BatchGetImage")]) == [
      "arn:aws:ecr:eu-central-1:123456789012:repository/hookgate",
      "arn:aws:ecr:us-east-1:210987654321:repository/copies/collector",
    ]
    error_message = output.execution_policy
  }

  assert {
    condition = flatten([for statement in jsondecode(output.worker_execution_policy).Statement : statement.Resource if contains(statement.Action, "ecr:BatchGetImage")]) == [
      "arn:aws:ecr:eu-central-1:123456789012:repository/worker",
      "arn:aws:ecr:us-east-1:210987654321:repository/copies/collector",
    ]
    error_message = output.worker_execution_policy
  }
}

run "a_header_with_an_underscore_is_kept_for_the_source_that_reads_it" {
  command = plan

  variables {
    tenants = { acme = { own = { plugin = "hmac", options = { header = "X_Sig", id = "json:/event_id", signed = "{header:X-Id}.{body}" } } } }
  }

  assert {
    condition     = local.reads_invalid_headers
    error_message = "The load balancer would drop a header that a source needs."
  }
}

run "underscores_and_dots_outside_of_headers_names_do_not_count" {
  command = plan

  variables {
    tenants = { acme = { own = { plugin = "hmac", options = { header = "X-Sig", id = "json:/event_id", signed = "{header:X-Id}.{body}" } } } }
  }

  assert {
    condition     = !local.reads_invalid_headers
    error_message = "Invalid headers would be kept."
  }
}

run "the_workers_http_settings_and_max_age_are_passed_on" {
  command = apply

  variables {
    secrets = { TLS_CERTIFICATE = "", TLS_KEY = "", GITHUB_WEBHOOK_SECRET = "", PASSWORD = "" }

    worker = {
      destinations = { shop = { url = "https://shop.example", basic_auth = { user = "ann", password = "PASSWORD" }, proxy = "http://proxy.internal:3128" } }
      routes       = [{ to = ["shop"] }]
      retry        = { max_age = "85h" }
      proxy_egress = [{ port = 3128, cidrs = ["10.0.8.0/24"] }]
    }
  }

  assert {
    condition     = alltrue([for line in ["max_age = \"85h\"", "basic_auth.password = \"env:PASSWORD\"", "proxy = \"http://proxy.internal:3128\""] : strcontains(output.worker_configuration, line)])
    error_message = output.worker_configuration
  }
}
