# Tests the HTTP settings of the worker's destinations: how they are rendered, which secrets and outbound rules they
# need, and the inputs that fail at plan time.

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

  destinations = { billing = { url = "https://billing.example.com" } }
  routes       = [{ to = ["billing"] }]

  secret_arns = {
    for name in ["API_KEY", "AUTHORITIES", "CERTIFICATE", "CLIENT_SECRET", "KEY", "PASSWORD", "PROXY_URL", "UNUSED"] :
    name => "arn:aws:secretsmanager:eu-central-1:123456789012:secret:${name}"
  }
}

run "every_setting_is_rendered_and_only_named_secrets_are_injected" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = {
      billing = {
        url            = "https://billing.example.com"
        request        = "original"
        retry_statuses = [404, "4xx"]
        park_statuses  = [501]
        headers        = { "X-Note" = "a \"b\" \\ # env:UNUSED", "X.Dotted" = 1 }
        secret_headers = { "X-Api-Key" = "API_KEY" }
        basic_auth     = { user = "ann \"a\"", password = "PASSWORD" }
        proxy          = "http://proxy.internal:3128"
      }
      orders = {
        url                     = "https://orders.example.com"
        wrap_cloudevents        = true
        oauth2                  = { token_url = "https://login.example.com/token", client_id = "id", client_secret = "CLIENT_SECRET", scopes = ["a", "b"], parameters = { "a.b c" = "line\nbreak" }, credentials = "body" }
        certificate_authorities = "AUTHORITIES"
        client_certificate      = "CERTIFICATE"
        client_key              = "KEY"
        proxy                   = "PROXY_URL"
      }
    }

    routes       = [{ to = ["billing", "orders"] }]
    proxy_egress = [{ port = 3128, cidrs = ["10.0.8.0/24", "10.0.9.0/24"] }, { port = 3128, cidrs = ["10.0.8.0/24"] }, { port = 443, cidrs = ["0.0.0.0/0"] }]
  }

  assert {
    condition     = regex("(?s)(\\[destinations.*)\n\\[\\[routes", output.toml)[0] == <<-TOML
      [destinations.billing]
      park_statuses = ["501"]
      request = "original"
      retry_statuses = ["404","4xx"]
      url = "https://billing.example.com"
      headers."X-Note" = "a \"b\" \\ # env:UNUSED"
      headers."X.Dotted" = "1"
      proxy = "http://proxy.internal:3128"
      basic_auth.user = "ann \"a\""
      basic_auth.password = "env:PASSWORD"
      secret_headers."X-Api-Key" = "env:API_KEY"

      [destinations.orders]
      url = "https://orders.example.com"
      wrap_cloudevents = true
      oauth2.client_id = "id"
      oauth2.credentials = "body"
      oauth2.scopes = ["a","b"]
      oauth2.token_url = "https://login.example.com/token"
      oauth2.parameters."a.b c" = "line\nbreak"
      certificate_authorities = "env:AUTHORITIES"
      client_certificate = "env:CERTIFICATE"
      client_key = "env:KEY"
      oauth2.client_secret = "env:CLIENT_SECRET"
      proxy = "env:PROXY_URL"
    TOML
    error_message = output.toml
  }

  assert {
    condition     = regex("(?s)(\\[destinations.*)\n\\[\\[routes", output.parked_toml)[0] == <<-TOML
      [destinations.billing]
      park_statuses = ["501"]
      request = "original"
      retry_statuses = ["404","4xx"]
      url = "https://billing.example.com"
      headers."X-Note" = "a \"b\" \\ # env:UNUSED"
      headers."X.Dotted" = "1"
      proxy = "http://proxy.internal:3128"

      [destinations.orders]
      url = "https://orders.example.com"
      wrap_cloudevents = true
    TOML
    error_message = output.parked_toml
  }

  assert {
    condition     = toset(jsondecode(aws_ecs_task_definition.this.container_definitions)[0].secrets[*].name) == setsubtract(keys(var.secret_arns), ["UNUSED"]) && !strcontains(output.execution_policy, "UNUSED")
    error_message = aws_ecs_task_definition.this.container_definitions
  }

  assert {
    condition     = [for rule in values(aws_vpc_security_group_egress_rule.proxy) : "${rule.ip_protocol} ${rule.cidr_ipv4} ${rule.from_port} ${rule.to_port}"] == ["tcp 10.0.8.0/24 3128 3128", "tcp 10.0.9.0/24 3128 3128"]
    error_message = "The rules for the proxy are wrong."
  }
}

run "by_default_no_retry_setting_is_written_and_no_proxy_port_is_open" {
  command = apply

  module {
    source = "./modules/worker"
  }

  assert {
    condition     = !strcontains(output.toml, "[retry]") && output.max_age_seconds == 3 * 86400 && length(aws_vpc_security_group_egress_rule.proxy) == 0
    error_message = output.toml
  }
}

run "max_age_is_written_without_attempts" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    retry = { max_age = "1day 12h" }
  }

  assert {
    condition     = strcontains(output.toml, "[retry]\nmax_age = \"1day 12h\"\n\n") && output.max_age_seconds == 36 * 3600
    error_message = output.toml
  }
}

run "optional_oauth2_settings_are_omitted" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", oauth2 = { token_url = "https://login.example.com/token", client_id = "id", client_secret = "CLIENT_SECRET" } } }
  }

  assert {
    condition     = flatten(regexall("oauth2\\.(\\w+)", output.toml)) == ["client_id", "token_url", "client_secret"]
    error_message = output.toml
  }
}

run "a_max_age_without_a_unit_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    retry = { max_age = "3" }
  }

  expect_failures = [output.max_age_seconds]
}

run "an_unknown_request_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", request = "get" } }
  }

  expect_failures = [var.destinations]
}

run "a_success_status_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", retry_statuses = [200] } }
  }

  expect_failures = [var.destinations]
}

run "a_malformed_status_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", park_statuses = ["40x"] } }
  }

  expect_failures = [var.destinations]
}

run "an_invalid_header_name_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", secret_headers = { "X-Key:" = "API_KEY" } } }
  }

  expect_failures = [var.destinations]
}

run "a_line_break_in_a_header_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", headers = { X-Note = "a\n" } } }
  }

  expect_failures = [var.destinations]
}

run "basic_auth_with_oauth2_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", basic_auth = { user = "ann", password = "PASSWORD" }, oauth2 = { token_url = "https://login.example.com/token", client_id = "id", client_secret = "CLIENT_SECRET" } } }
  }

  expect_failures = [var.destinations]
}

run "a_token_url_without_tls_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", oauth2 = { token_url = "http://login.example.com/token", client_id = "id", client_secret = "CLIENT_SECRET" } } }
  }

  expect_failures = [var.destinations]
}

run "an_unknown_way_to_send_credentials_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", oauth2 = { token_url = "https://login.example.com/token", client_id = "id", client_secret = "CLIENT_SECRET", credentials = "query" } } }
  }

  expect_failures = [var.destinations]
}

run "a_client_certificate_without_a_key_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", client_certificate = "CERTIFICATE" } }
  }

  expect_failures = [var.destinations]
}

run "a_password_in_a_proxy_url_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", proxy = "http://ann:password@proxy.internal:443" } }
  }

  expect_failures = [var.destinations]
}

run "a_proxy_from_the_environment_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", proxy = "environment" } }
  }

  expect_failures = [var.destinations]
}

run "a_proxy_on_a_closed_port_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", proxy = "http://proxy.internal:3128" } }
  }

  expect_failures = [var.proxy_egress]
}

run "a_proxy_rule_without_a_cidr_block_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    proxy_egress = [{ port = 3128, cidrs = ["proxy.internal"] }]
  }

  expect_failures = [var.proxy_egress]
}

run "an_undefined_header_secret_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", secret_headers = { X-Key = "MISSING" } } }
  }

  expect_failures = [var.secret_arns]
}

run "an_undefined_proxy_secret_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://billing.example.com", proxy = "MISSING" } }
  }

  expect_failures = [var.secret_arns]
}

run "brokers_and_reshaping_get_their_settings_secrets_and_access" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = {
      ledger = { queue = "https://sqs.eu-west-1.amazonaws.com/210987654321/ledger.fifo" }
      slack  = { secret_url = "PROXY_URL", max_per_second = "30/m", notify_after = "5m", template = { body = "{\"a\": {{ body.a }}}\n", headers = { "X.A" = "{{ event.id }}" }, secret_fields = { routing_key = "KEY" } } }
      stream = {
        kafka   = { brokers = ["b-1.example.com:9096"], topic = "events", sasl_mechanism = "plain", user = "ann", password = "PASSWORD" }
        refetch = { url = "https://api.example.com/{{ body.id }}", max_per_second = 5, secret_headers = { X-Key = "API_KEY" }, oauth2 = { token_url = "https://login.example.com", client_id = "id", client_secret = "CLIENT_SECRET", parameters = { audience = "a" } } }
      }
    }

    routes               = [{ when = "body.ref == 'main'", to = ["ledger", "slack", "stream"] }]
    kafka_egress         = [{ port = 9096, cidrs = ["10.0.8.0/24"] }, { port = 9096, security_group_id = "sg-kafka" }]
    destination_key_arns = ["arn:aws:kms:eu-west-1:210987654321:key/2"]
  }

  assert {
    condition     = regex("(?s)\\[destinations.slack.*", output.toml) == <<-TOML
      [destinations.slack]
      max_per_second = "30/m"
      notify_after = "5m"
      template.body = "{\"a\": {{ body.a }}}\n"
      template.headers."X.A" = "{{ event.id }}"
      template.secret_fields.routing_key = "env:KEY"
      url = "env:PROXY_URL"

      [destinations.stream]
      kafka.brokers = ["b-1.example.com:9096"]
      kafka.sasl_mechanism = "plain"
      kafka.topic = "events"
      kafka.user = "ann"
      refetch.max_per_second = 5
      refetch.url = "https://api.example.com/{{ body.id }}"
      refetch.oauth2.client_id = "id"
      refetch.oauth2.token_url = "https://login.example.com"
      refetch.oauth2.parameters.audience = "a"
      kafka.password = "env:PASSWORD"
      refetch.oauth2.client_secret = "env:CLIENT_SECRET"
      refetch.secret_headers."X-Key" = "env:API_KEY"

      [[routes]]
      to = ["ledger","slack","stream"]
      when = "body.ref == 'main'"
    TOML
    error_message = "Unexpected configuration:\n${output.toml}"
  }

  assert {
    condition     = join(" ", sort(output.needed_variables)) == "API_KEY CLIENT_SECRET KEY PASSWORD PROXY_URL" && !strcontains(output.parked_toml, "env:")
    error_message = "The workers need exactly the named secrets, and the operator's file needs none."
  }

  assert {
    condition     = flatten([for statement in jsondecode(aws_iam_role_policy.task.policy).Statement : statement.Resource if startswith(statement.Sid, "Send")]) == ["arn:aws:sqs:eu-west-1:210987654321:ledger.fifo", var.destination_key_arns[0]]
    error_message = "The workers must be allowed to send to only the destination's queue, with its key."
  }

  assert {
    condition     = keys(aws_vpc_security_group_egress_rule.kafka) == ["10.0.8.0/24:9096"] && aws_vpc_security_group_egress_rule.kafka_group["1"].referenced_security_group_id == "sg-kafka"
    error_message = "The workers must reach the brokers."
  }
}

run "a_blocked_kafka_port_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { kafka = { brokers = ["b:9096"], topic = "t" } } }
  }

  expect_failures = [var.kafka_egress]
}

run "a_kafka_user_without_a_mechanism_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { kafka = { brokers = ["b:443"], topic = "t", user = "ann" } } }
  }

  expect_failures = [var.destinations]
}

run "a_transform_needs_no_api" {
  command = apply

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://a.example.com", transform = "split" } }
  }

  assert {
    condition     = strcontains(output.toml, "transform = \"split\"\n")
    error_message = output.toml
  }
}

run "a_refetch_without_tls_is_rejected" {
  command = plan

  module {
    source = "./modules/worker"
  }

  variables {
    destinations = { billing = { url = "https://a.example.com", refetch = { url = "http://b.example.com/" } } }
  }

  expect_failures = [var.destinations]
}
