# Tests the tenants' limits.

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

  tenants = {
    acme   = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } }
    globex = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } }
  }

  # For the runs that test modules/configuration.
  table                         = "claims"
  queue_url                     = "https://sqs.eu-central-1.amazonaws.com/123456789012/events.fifo"
  region                        = "eu-central-1"
  retention_seconds             = 345600
  dead_letter_retention_seconds = 1209600
}

run "limits_reach_the_gateways_configuration" {
  command = apply

  variables {
    limits        = { rate = 100, burst = 500 }
    tenant_limits = { acme = { rate = "600/m", max_body = "64KiB" }, globex = {} }
  }

  assert {
    condition     = strcontains(output.configuration, "\n[limits]\nburst = 500\nrate = \"100\"\n\n[tenants.acme.limits]\nmax_body = \"64KiB\"\nrate = \"600/m\"\n")
    error_message = output.configuration
  }

  assert {
    condition     = !strcontains(output.configuration, "globex.limits") && module.configuration.has_rate_limit
    error_message = output.configuration
  }
}

run "there_are_no_limits_by_default" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  assert {
    condition     = !strcontains(output.toml, "limits") && !output.has_rate_limit
    error_message = output.toml
  }
}

run "changing_a_limit_needs_no_restart" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    limits        = { rate = 0.5, max_body = "1024B" }
    tenant_limits = { acme = { rate = 0 }, globex = { rate = "30 / 10 Min" } }
  }

  assert {
    condition     = output.sections_digest == run.there_are_no_limits_by_default.sections_digest
    error_message = "The limits changed the digest."
  }
}

run "a_rate_of_zero_is_no_limit" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    limits = { rate = "0/10m" }
  }

  assert {
    condition     = !output.has_rate_limit
    error_message = output.toml
  }
}

run "limits_of_an_unknown_tenant_are_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_limits = { acne = { rate = 1 } }
  }

  expect_failures = [var.tenant_limits]
}

run "a_negative_rate_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    limits = { rate = -1 }
  }

  expect_failures = [output.toml]
}

run "an_unknown_period_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_limits = { acme = { rate = "5/fortnight" } }
  }

  expect_failures = [output.toml]
}

run "a_burst_of_zero_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    limits = { rate = 1, burst = 0 }
  }

  expect_failures = [output.toml]
}

run "a_body_size_of_zero_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    limits = { max_body = "0KiB" }
  }

  expect_failures = [output.toml]
}

run "a_body_size_without_a_unit_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    limits = { max_body = 1024 }
  }

  expect_failures = [output.toml]
}
