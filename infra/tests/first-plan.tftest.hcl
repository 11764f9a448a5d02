# Tests that inputs are checked by the first plan, when the queues' URLs and the secrets' ARNs are still unknown. No run
# in this file may apply.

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

run "a_database_and_a_relay_can_be_planned" {
  command = plan

  variables {
    secret_arns = { DATABASE_URL = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:url" }

    worker = {
      databases       = { shop = { url = "DATABASE_URL" } }
      database_egress = [{ security_group_id = "sg-1" }]
      destinations    = { wallets = { database = "shop" }, mail = { url = "https://mail.example.com" } }
      routes          = [{ to = ["wallets"] }]
      relay           = { database = "shop", to = ["mail"] }
    }
  }

  assert {
    condition     = startswith(output.relay_configuration, "[outbox]\ndatabase = \"shop\"\n") && keys(output.migrate_tasks) == ["relay", "worker"]
    error_message = output.relay_configuration
  }
}

run "too_many_secrets_for_the_workers_role_are_rejected" {
  command = plan

  variables {
    secrets = merge({ TLS_CERTIFICATE = "", TLS_KEY = "", GITHUB_WEBHOOK_SECRET = "" }, { for number in range(45) : format("S%0150d", number) => "" })

    worker = {
      destinations = { billing = { url = "https://billing.example.com", secrets = [for number in range(45) : format("S%0150d", number)] } }
      routes       = [{ to = ["billing"] }]
    }
  }

  expect_failures = [terraform_data.rules]
}
