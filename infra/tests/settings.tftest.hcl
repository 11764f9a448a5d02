# Tests that the keys of `settings` reach the right file, task and policy.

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
  secrets                  = { TLS_CERTIFICATE = "", TLS_KEY = "", GITHUB_WEBHOOK_SECRET = "", STRIPE_SECRET = "", CRM_SECRET = "", API_KEY = "", HISTORY_URL = "" }
  tenants                  = { acme = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } } }

  worker = {
    destinations = { shop = { url = "https://shop.example.com" } }
    routes       = [{ to = ["shop"] }]
  }

  secret_paths = ["ssm:/sources/", "secretsmanager:destinations/"]
  server       = { max_body = "2MiB", max_headers = 50 }
  plugins      = { pinned = { github = "0000000000000000000000000000000000000000000000000000000000000000" } }

  settings = {
    server  = { max_body = "128KiB" }
    plugins = { watch = "10s", pinned = { github = "1111111111111111111111111111111111111111111111111111111111111111" } }
    fetch   = { addresses = { "keys.example.com" = "10.0.0.1:443" } }
    worker  = { max_in_flight = 7 }
    horizon = { parking_age = "10days" }
    reload  = { watch = "5s" }
    routes  = [{ type = "hookgate.source.*", to = ["audit"] }]

    destinations = { audit = { queue = "https://sqs.eu-central-1.amazonaws.com/123456789012/audit.fifo" } }

    tenants = {
      acme = {
        unmatched = "skip"
        limits    = { rate = 5 }
        routes    = [{ source = ["github", "stripe"], to = ["crm", "shop"] }]

        sources = {
          github = { ordering = "none", allow_from = ["192.0.2.0/24"] }
          stripe = { plugin = "stripe", secrets = { secret = ["env:STRIPE_SECRET", "ssm:/sources/stripe"] } }
        }

        destinations = {
          crm = {
            url      = "https://crm.example.com"
            secrets  = ["env:CRM_SECRET", "secretsmanager:destinations/crm"]
            headers  = { "X.Note" = "env:TEXT" }
            template = { format = "text", body = "a: \"b\"\n\n[admin]\u007f" }
          }
        }
      }
    }
  }
}

run "a_first_plan_knows_each_roles_secrets" {
  command = plan

  assert {
    condition     = contains(local.needed, "STRIPE_SECRET") && !contains(local.needed, "CRM_SECRET") && contains(local.needed_by_worker, "CRM_SECRET") && !contains(local.needed_by_worker, "STRIPE_SECRET")
    error_message = "Each role must receive only its own secrets."
  }

  assert {
    condition     = local.preserve_client_ip && local.reports_rejections && module.configuration.has_rate_limit
    error_message = "The resources must follow `allow_from`, the routes and the rates in `settings`."
  }
}

run "a_first_plan_rejects_an_unknown_key" {
  command = plan

  variables {
    settings = { plugins = { runtime = true } }
  }

  expect_failures = [terraform_data.rules]
}

run "a_first_plan_rejects_an_undefined_secret" {
  command = plan

  variables {
    settings = { tenants = { acme = { sources = { github = { secrets = { secret = ["env:MISSING"] } } } } } }
  }

  expect_failures = [terraform_data.rules]
}

run "without_the_api_each_file_has_its_own_keys" {
  command = apply

  assert {
    condition = alltrue([
      for text in [
        "max_headers = 50\n",
        "max_body = \"128KiB\"\n",
        "pinned.github = \"1111",
        "[fetch]\naddresses.\"keys.example.com\" = \"10.0.0.1:443\"\n",
        "secrets.secret = [\"env:GITHUB_WEBHOOK_SECRET\"]\nallow_from = [\"192.0.2.0/24\"]\nordering = \"none\"\n",
        "[tenants.acme.sources.stripe]\n",
      ] : strcontains(output.configuration, text)
    ])
    error_message = output.configuration
  }

  assert {
    condition     = !can(regex("2MiB|0{64}|destinations|horizon|reload", output.configuration)) && !can(regex("sources|watch|\\[server\\]", output.worker_configuration))
    error_message = "Replaced keys and the other role's keys must be absent."
  }

  assert {
    condition = alltrue([
      for text in [
        "max_in_flight = 7\n",
        "[destinations.audit]\nqueue = ",
        "[horizon]\nparking_age = \"10days\"\n",
        "[tenants.acme]\nunmatched = \"skip\"\n",
        "[[tenants.acme.routes]]\nsource = [\"github\",\"stripe\"]\nto = [\"crm\",\"shop\"]\n",
        "[[routes]]\nto = [\"shop\"]\n",
        "[[routes]]\nto = [\"audit\"]\ntype = \"hookgate.source.*\"\n",
        "headers.\"X.Note\" = \"env:TEXT\"\n",
        "template.body = \"a: \\\"b\\\"\\n\\n[admin]\\u007f\"\n",
      ] : strcontains(output.worker_configuration, text)
    ])
    error_message = output.worker_configuration
  }

  assert {
    condition     = strcontains(output.worker_task_policy, "secret:destinations/*") && !strcontains(output.worker_task_policy, "parameter/sources") && strcontains(output.worker_task_policy, ":audit.fifo")
    error_message = output.worker_task_policy
  }

  assert {
    condition     = module.configuration.references == tolist(["ssm:/sources/stripe"]) && contains(keys(output.alarm_names), "worker-circuit-open-acme/crm")
    error_message = "The gateways' references and the alarms must include those of `settings`."
  }

  assert {
    condition = alltrue([
      for text in [
        "[tenants.acme.destinations.crm]\nurl = \"https://unused.invalid\"\n",
        "[[tenants.acme.routes]]\n",
      ] : strcontains(output.operator_configuration, text)
    ])
    error_message = output.operator_configuration
  }
}

run "with_the_api_one_file_has_all_keys" {
  command = apply

  variables {
    api     = { certificate_arn = "arn:aws:acm:eu-central-1:123456789012:certificate/1", ingress_url = "https://hooks.example.com", encryption_keys = ["API_KEY"] }
    history = { database = { url = "HISTORY_URL", security_group_id = "sg-history" } }
  }

  assert {
    condition = alltrue([
      for text in [
        "max_body = \"128KiB\"\n",
        "[destinations.audit]\nqueue = ",
        "[horizon]\nparking_age = \"10days\"\n",
        "[tenants.acme]\nunmatched = \"skip\"\n",
        "[[tenants.acme.routes]]\nsource = [\"github\",\"stripe\"]\nto = [\"crm\",\"shop\"]\n",
        "[[routes]]\nto = [\"shop\"]\n",
        "[[routes]]\nto = [\"audit\"]\ntype = \"hookgate.source.*\"\n",
        "headers.\"X.Note\" = \"env:TEXT\"\n",
        "template.body = \"a: \\\"b\\\"\\n\\n[admin]\\u007f\"\n",
      ] : strcontains(output.configuration, text)
    ])
    error_message = output.configuration
  }

  assert {
    condition     = can(regex("\\[worker\\]\n(.+\n)*max_in_flight = 7\n", output.configuration)) && !strcontains(output.configuration, "[reload]") && output.worker_configuration == output.configuration
    error_message = output.configuration
  }

  assert {
    condition     = contains(local.needed, "STRIPE_SECRET") && !contains(local.needed, "CRM_SECRET") && contains(local.needed_by_worker, "CRM_SECRET") && !contains(local.needed_by_worker, "STRIPE_SECRET")
    error_message = "Each role must receive only its own secrets."
  }
}
