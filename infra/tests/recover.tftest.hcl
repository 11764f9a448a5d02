# Tests a source's `recover`: its keys, its credential, and the gateways' access to the parking table.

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

  secret_arns = {
    for name in ["TLS_CERTIFICATE", "TLS_KEY", "GITHUB_WEBHOOK_SECRET", "GITHUB_TOKEN"] :
    name => "arn:aws:secretsmanager:eu-central-1:123456789012:secret:${name}"
  }

  worker = {
    destinations = { shop = { url = "https://shop.example.com" } }
    routes       = [{ to = ["shop"] }]
  }
}

run "without_recover_the_gateways_get_no_access" {
  command = plan

  assert {
    condition     = length(local.gateway_parking_statements) == 0 && !contains(local.needed, "GITHUB_TOKEN")
    error_message = "The gateways must get neither the parking table nor the credential."
  }
}

run "recover_in_settings_gives_the_gateways_the_credential_and_the_parking_table" {
  command = plan

  variables {
    settings = { tenants = { acme = { sources = { github = { recover = { credential = "env:GITHUB_TOKEN", webhook = "orgs/acme/hooks/1" } } } } } }
  }

  assert {
    condition     = contains(local.needed, "GITHUB_TOKEN") && contains(local.gateway_parking_statements[0].Action, "dynamodb:PutItem")
    error_message = "The gateways must get the credential, and be able to write to the parking table."
  }
}

run "an_undefined_credential_is_an_error" {
  command = plan

  variables {
    tenants = { acme = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] }, recover = { credential = "OTHER", app_id = "1" } } } }
  }

  expect_failures = [terraform_data.rules]
}

run "recover_gives_the_gateways_the_credentials_and_the_parking_table" {
  command = apply

  variables {
    secret_paths = ["secretsmanager:hookgate/sources/"]
    tenants = {
      acme = {
        github = {
          plugin  = "github"
          secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] }
          recover = { credential = "GITHUB_TOKEN", webhook = "repos/acme/shop/hooks/1", max_per_second = "30/m", allow_private = false }
        }
        app = {
          plugin  = "github"
          secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] }
          recover = { credential = "secretsmanager:hookgate/sources/app", app_id = 123, max_per_second = 2 }
        }
      }
    }
  }

  assert {
    condition = alltrue([
      for line in [
        "recover.credential = \"env:GITHUB_TOKEN\"",
        "recover.webhook = \"repos/acme/shop/hooks/1\"",
        "recover.max_per_second = \"30/m\"",
        "recover.allow_private = false",
        "recover.credential = \"secretsmanager:hookgate/sources/app\"",
        "recover.app_id = \"123\"",
        "recover.max_per_second = 2",
        "[parking]",
      ] : contains(split("\n", module.configuration.toml), line)
    ])
    error_message = module.configuration.toml
  }

  assert {
    condition     = contains(local.needed, "GITHUB_TOKEN") && module.configuration.references == tolist(["secretsmanager:hookgate/sources/app"])
    error_message = "The gateways must be able to read both credentials."
  }

  assert {
    condition     = local.gateway_parking_statements == module.worker[0].parking_statements
    error_message = "The gateways must be able to write to the parking table."
  }
}
