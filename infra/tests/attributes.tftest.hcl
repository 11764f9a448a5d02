# Tests the attributes of the variables that hold objects: unknown ones cause a warning, and known ones take effect.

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

  worker = {
    destinations = { shop = { url = "https://shop.example.com" } }
    routes       = [{ to = ["shop"] }]
  }
}

run "unknown_attributes_cause_a_warning" {
  command = plan

  variables {
    tenants       = { acme = { github = { plugin = "github", max_bdy = "1MiB", options = { anything = "1" } } } }
    tenant_limits = { acme = { scope = "fleet" } }
    thresholds    = { p99 = 1 }
    tracing       = { egress = [{ cidrs = ["10.0.0.0/24"], prot = 4317 }] }

    worker = {
      queue  = null
      routes = [{ to = ["shop"], sorce = "github" }]

      destinations = {
        shop = {
          url     = "https://shop.example.com"
          refetch = { url = "https://api.example.com", oauth2 = { token_url = "https://id.example.com", client_id = "a", client_secret = "TLS_KEY", scope = "b" } }
        }
      }
    }
  }

  assert {
    condition = module.unknown_attributes.paths == tolist([
      "tenant_limits.acme.scope",
      "tenants.acme.github.max_bdy",
      "thresholds.p99",
      "tracing.egress.0.prot",
      "worker.destinations.shop.refetch.oauth2.scope",
      "worker.routes.0.sorce",
    ])
    error_message = jsonencode(module.unknown_attributes.paths)
  }

  expect_failures = [check.attributes]
}

run "the_configuration_module_warns_too" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    table                         = "claims"
    queue_url                     = "https://sqs.eu-central-1.amazonaws.com/123456789012/events.fifo"
    region                        = "eu-central-1"
    retention_seconds             = 345600
    dead_letter_retention_seconds = 1209600
    plugins                       = { runtime = true }
    separate_queues               = { big = { url = "https://sqs.eu-central-1.amazonaws.com/123456789012/big.fifo", tenant = "acme" } }
  }

  assert {
    condition     = module.unknown_attributes.paths == tolist(["plugins.runtime", "separate_queues.big.tenant"])
    error_message = jsonencode(module.unknown_attributes.paths)
  }

  expect_failures = [check.attributes]
}

run "a_fleet_needs_a_worker" {
  command = plan

  variables {
    worker = null
    limits = { scope = "fleet" }
  }

  expect_failures = [terraform_data.rules]
}

run "a_fleet_needs_a_parking_table" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    table                         = "claims"
    queue_url                     = "https://sqs.eu-central-1.amazonaws.com/123456789012/events.fifo"
    region                        = "eu-central-1"
    retention_seconds             = 345600
    dead_letter_retention_seconds = 1209600
    limits                        = { scope = "fleet" }
  }

  expect_failures = [output.toml]
}

run "the_plugin_cache_needs_a_volume" {
  command = plan

  variables {
    plugins = { cache = "/config-cache/plugins" }
  }

  expect_failures = [terraform_data.rules]
}

run "a_backlog_limit_lets_the_gateways_only_read_the_parking_table" {
  command = plan

  variables {
    tenant_limits = { acme = { max_backlog = 10 } }
    plugins       = null
  }

  assert {
    condition     = [for statement in local.gateway_parking_statements : statement.Sid] == ["ParkingRead", "ParkingKey"]
    error_message = "The gateways must get read access and no more."
  }
}

run "the_attributes_reach_the_configuration" {
  command = apply

  variables {
    configuration_object = { bucket = "acme-hookgate" }
    plugins              = { runtimes = true, directory = "/own", cache = "/config-cache/plugins", pinned = { "a.b" = "00" } }
    limits               = { max_backlog = 0, max_stored = "10GiB", scope = "fleet" }
    separate_queues      = { big = {} }

    tenants = {
      acme = { github = { plugin = "github", client_certificate = { authority = "TLS_CERTIFICATE", names = ["a.example.com"], allow_server_auth = true } } }
    }

    worker = {
      destinations = { log = { wrap_cloudevents = true, connect_timeout = "2s", kafka = { brokers = ["kafka.example.com:443"], topic = "log" } } }
      routes       = [{ to = ["log"] }]
    }
  }

  assert {
    condition = alltrue([
      for text in [
        "[plugins]\ncache = \"/config-cache/plugins\"\ndirectory = \"/own\"\npinned.\"a.b\" = \"00\"\nruntimes = true\n",
        "[limits]\nmax_backlog = 0\nmax_stored = \"10GiB\"\nscope = \"fleet\"\n",
        "client_certificate.allow_server_auth = true\n",
        "tenants = []\n",
        "[parking]\n",
      ] : strcontains(output.configuration, text)
    ])
    error_message = output.configuration
  }

  assert {
    condition = alltrue([
      for text in [
        "[limits]\nscope = \"fleet\"\n",
        "connect_timeout = \"2s\"\nwrap_cloudevents = true\n",
      ] : strcontains(output.worker_configuration, text)
    ])
    error_message = output.worker_configuration
  }

  assert {
    condition = {
      for statement in jsondecode(output.task_policy).Statement : join(" ", statement.Action) => try(statement.Condition["ForAllValues:StringEquals"]["dynamodb:LeadingKeys"], [])
      if contains(["Parking", "ParkingRead", "ParkingRates"], statement.Sid)
    } == { "dynamodb:GetItem dynamodb:Query" = [], "dynamodb:DeleteItem dynamodb:PutItem" = ["rates#gateways"] }
    error_message = output.task_policy
  }
}
