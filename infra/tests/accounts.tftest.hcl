# Tests shared sources, and the accounts that tenants have at them.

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
    acme   = {}
    globex = { own = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } }
    platform = {
      github = { plugin = "github", account = "auto", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } }
    }
  }

  # For the runs that test modules/configuration.
  table                         = "claims"
  queue_url                     = "https://sqs.eu-central-1.amazonaws.com/123456789012/events.fifo"
  region                        = "eu-central-1"
  retention_seconds             = 345600
  dead_letter_retention_seconds = 1209600
}

run "a_tenant_without_sources_has_accounts_limits_and_a_queue" {
  command = apply

  variables {
    tenant_accounts = { acme = { "platform/github" = ["4711", 47120000] }, globex = {} }
    tenant_limits   = { acme = { rate = "600/m" } }
    separate_queues = { bulk = { tenants = ["acme"] } }
  }

  assert {
    condition = alltrue([
      strcontains(output.configuration, "\n[tenants.platform.sources.github]\naccount = \"auto\"\n"),
      strcontains(output.configuration, "\n[tenants.acme.accounts]\n\"platform/github\" = [\"4711\",\"47120000\"]\n"),
      strcontains(output.configuration, "\n[tenants.acme.limits]\n"),
      !strcontains(output.configuration, "globex.accounts"),
    ])
    error_message = output.configuration
  }
}

run "settings_share_a_source_and_replace_its_accounts" {
  command = apply

  variables {
    tenant_accounts = { acme = { "globex/own" = ["1"], "platform/github" = ["2"] } }

    settings = {
      tenants = {
        acme   = { display_name = "Acme", accounts = { "platform/github" = ["3"] } }
        globex = { sources = { own = { account = "auto" } } }
      }
    }
  }

  assert {
    condition     = strcontains(output.configuration, "\n[tenants.acme.accounts]\n\"globex/own\" = [\"1\"]\n\"platform/github\" = [\"3\"]\n")
    error_message = output.configuration
  }
}

run "there_are_no_accounts_by_default" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    tenants = { acme = { github = { plugin = "github" } } }
  }

  assert {
    condition     = !strcontains(output.toml, "account")
    error_message = output.toml
  }
}

run "binding_an_account_needs_no_restart" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_accounts = { acme = { "platform/github" = ["4711"] } }
  }

  assert {
    condition     = output.sections_digest == run.there_are_no_accounts_by_default.sections_digest
    error_message = "The accounts changed the digest."
  }
}

run "the_owner_may_be_a_tenant_of_the_api" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_accounts = { acme = { "elsewhere/github" = ["4711"] } }
    history         = { toml = "[history]\ndatabase = \"history\"\n", secret_arns = {} }
    api             = { database = "history", ingress_url = "https://hooks.example.com", encryption_keys = ["KEY"] }
  }

  assert {
    condition     = strcontains(output.toml, "\"elsewhere/github\" = [\"4711\"]\n")
    error_message = output.toml
  }
}

run "accounts_of_an_unknown_tenant_are_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_accounts = { acne = { "platform/github" = ["4711"] } }
  }

  expect_failures = [var.tenant_accounts]
}

run "a_source_without_its_owner_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_accounts = { acme = { github = ["4711"] } }
  }

  expect_failures = [var.tenant_accounts]
}

run "a_blank_account_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_accounts = { acme = { "platform/github" = [" "] } }
  }

  expect_failures = [var.tenant_accounts]
}

run "a_source_that_is_not_shared_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_accounts = { acme = { "globex/own" = ["4711"] } }
  }

  expect_failures = [output.toml]
}

run "an_unknown_owner_is_rejected_without_the_api" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_accounts = { acme = { "elsewhere/github" = ["4711"] } }
  }

  expect_failures = [output.toml]
}

run "an_account_of_two_tenants_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenant_accounts = { acme = { "platform/github" = [4711] }, globex = { "platform/github" = [" 4711"] } }
  }

  expect_failures = [output.toml]
}
