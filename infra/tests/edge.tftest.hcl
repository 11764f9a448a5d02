# Tests the sender's address, client certificates, traces and the worker's dashboard.

mock_provider "aws" {
  source = "./tests/mocks"
}

variables {
  vpc_id                   = "vpc-1"
  load_balancer_subnet_ids = ["subnet-1", "subnet-2"]
  task_subnet_ids          = ["subnet-3", "subnet-4"]
  image                    = "registry.example/hookgate:1.0.0"
  alarm_actions            = ["arn:aws:sns:eu-central-1:123456789012:alarms"]
  certificate_arn          = "arn:aws:acm:eu-central-1:123456789012:certificate/1"
  tls                      = { certificate = "TLS_CERTIFICATE", key = "TLS_KEY" }
  secrets                  = { TLS_CERTIFICATE = "", TLS_KEY = "", GITHUB_WEBHOOK_SECRET = "" }
  tenants                  = { acme = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } } }
}

run "a_network_load_balancer_is_not_trusted" {
  assert {
    condition     = !can(regex("trusted_proxies|forwarded_header", output.configuration))
    error_message = output.configuration
  }

  assert {
    condition     = local.preserve_client_ip == null
    error_message = "The target group must keep its setting."
  }
}

run "allow_from_preserves_the_senders_address" {
  variables {
    tenants = { acme = { github = { plugin = "github", allow_from = ["192.0.2.1", "2001:db8::/32", "::1"] } } }
  }

  assert {
    condition     = !can(regex("trusted_proxies|forwarded_header", output.configuration))
    error_message = output.configuration
  }

  assert {
    condition     = strcontains(output.configuration, "allow_from = [\"192.0.2.1\",\"2001:db8::/32\",\"::1\"]")
    error_message = output.configuration
  }

  assert {
    condition     = local.preserve_client_ip
    error_message = "The address is not preserved."
  }
}

run "the_gateways_receive_a_client_authority" {
  variables {
    tenants     = { acme = { github = { plugin = "github", client_certificate = { authority = "CA", names = ["a.example"] } } } }
    secret_arns = { CA = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:ca" }
  }

  assert {
    condition     = strcontains(output.configuration, "client_certificate.authority = \"env:CA\"\nclient_certificate.names = [\"a.example\"]")
    error_message = output.configuration
  }

  assert {
    condition     = contains(local.needed, "CA")
    error_message = "The authority is not passed."
  }
}

run "an_application_load_balancer_is_trusted" {
  variables {
    load_balancer = "application"
  }

  assert {
    condition     = strcontains(output.configuration, "trusted_proxies = [\"10.0.0.0/24\"]")
    error_message = output.configuration
  }

  assert {
    condition     = strcontains(output.configuration, "forwarded_header = \"x-forwarded-for\"")
    error_message = output.configuration
  }
}

run "the_users_values_win" {
  variables {
    load_balancer = "application"
    server        = { trusted_proxies = ["10.1.0.0/16"], forwarded_header = "forwarded" }
  }

  assert {
    condition     = strcontains(output.configuration, "trusted_proxies = [\"10.1.0.0/16\"]")
    error_message = output.configuration
  }

  assert {
    condition     = strcontains(output.configuration, "forwarded_header = \"forwarded\"")
    error_message = output.configuration
  }
}

run "an_empty_list_omits_both_keys" {
  variables {
    load_balancer = "application"
    server        = { trusted_proxies = [] }
  }

  assert {
    condition     = !can(regex("trusted_proxies|forwarded_header", output.configuration))
    error_message = output.configuration
  }
}

run "allow_from_needs_trusted_proxies" {
  command = plan

  variables {
    load_balancer = "application"
    server        = { trusted_proxies = [] }
    tenants       = { acme = { github = { plugin = "github", allow_from = ["192.0.2.1", "2001:db8::/32", "::1"] } } }
  }

  expect_failures = [terraform_data.rules]
}

run "allow_from_needs_a_preserved_address" {
  command = plan

  variables {
    preserve_client_ip = false
    tenants            = { acme = { github = { plugin = "github", allow_from = ["192.0.2.1", "2001:db8::/32", "::1"] } } }
  }

  expect_failures = [terraform_data.rules]
}

run "client_certificates_need_a_network_load_balancer" {
  command = plan

  variables {
    load_balancer = "application"
    tenants       = { acme = { github = { plugin = "github", client_certificate = { authority = "CA", names = ["a.example"] } } } }
    secret_arns   = { CA = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:ca" }
  }

  expect_failures = [terraform_data.rules]
}

run "both_roles_reach_the_collector_with_its_secret" {
  variables {
    secret_arns = { OTEL_EXPORTER_OTLP_HEADERS = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:otel" }

    tracing = {
      environment = { OTEL_EXPORTER_OTLP_ENDPOINT = "http://collector.example:4318" }
      secrets     = ["OTEL_EXPORTER_OTLP_HEADERS"]
      egress      = [{ cidrs = ["10.0.9.0/24"] }, { port = 443, cidrs = ["0.0.0.0/0"] }, { security_group_id = "sg-1" }]
    }

    worker = {
      destinations = { shop = { url = "https://shop.example" } }
      routes       = [{ to = ["shop"] }]
    }
  }

  assert {
    condition     = keys(aws_vpc_security_group_egress_rule.traces) == ["gateway:10.0.9.0/24:4318", "worker:10.0.9.0/24:4318"]
    error_message = "A rule is missing, or duplicates an existing one."
  }

  assert {
    condition     = keys(aws_vpc_security_group_egress_rule.traces_group) == ["gateway:2", "worker:2"]
    error_message = "A rule for the security group is missing."
  }

  assert {
    condition     = strcontains(module.service.execution_policy, "secret:otel") && strcontains(module.worker[0].execution_policy, "secret:otel")
    error_message = "A role cannot read the headers."
  }
}

run "headers_in_plain_text_are_rejected" {
  command = plan

  variables {
    tracing = { environment = { OTEL_EXPORTER_OTLP_HEADERS = "key=1" } }
  }

  expect_failures = [var.tracing]
}

run "other_variables_are_rejected" {
  command = plan

  variables {
    tracing = { environment = { HOOKGATE_CONFIG = "" } }
  }

  expect_failures = [var.tracing]
}

run "an_undefined_secret_is_rejected" {
  command = plan

  variables {
    tracing = { secrets = ["OTEL_EXPORTER_OTLP_HEADERS"] }
  }

  expect_failures = [terraform_data.rules]
}

run "the_dashboard_shows_the_worker" {
  module {
    source = "./modules/observability"
  }

  variables {
    name                 = "hookgate"
    queue_name           = "events.fifo"
    dead_letter_name     = "dead.fifo"
    high_water           = 1000
    table                = "claims"
    load_balancer        = "network"
    load_balancer_suffix = "net/hookgate/1"
    target_group_suffix  = "targetgroup/hookgate/1"
    cluster_name         = "hookgate"
    service_name         = "hookgate"
    worker_service       = { service_name = "hookgate-worker", destinations = ["shop"] }
  }

  assert {
    condition     = strcontains(aws_cloudwatch_dashboard.this.dashboard_body, jsonencode([var.metrics_namespace, "hookgate_worker_delivery_seconds", "service", "hookgate-worker"]))
    error_message = aws_cloudwatch_dashboard.this.dashboard_body
  }

  assert {
    condition     = strcontains(aws_cloudwatch_dashboard.this.dashboard_body, jsonencode([var.metrics_namespace, "hookgate_worker_backlog_events", "service", "hookgate-worker", "destination", "shop"]))
    error_message = aws_cloudwatch_dashboard.this.dashboard_body
  }
}

run "idle_metrics_are_off_by_default" {
  assert {
    condition     = strcontains(output.configuration, "[admin]\nidle_metrics = false\n")
    error_message = output.configuration
  }
}

run "idle_metrics_true_omits_the_key" {
  variables {
    idle_metrics = true
  }

  assert {
    condition     = !strcontains(output.configuration, "idle_metrics")
    error_message = output.configuration
  }
}
