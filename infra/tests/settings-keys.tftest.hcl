# Tests which keys and values modules/settings accepts. settings_keys.py generates every-key.json from the reference.

run "with_the_api_every_key_is_rendered_or_has_a_hint" {
  command = plan

  module {
    source = "./modules/settings"
  }

  variables {
    settings     = jsondecode(file("tests/every-key.json"))
    store        = "redis"
    has_history  = true
    has_payloads = true
    worker       = { destinations = ["shop"], databases = [], proxy_ports = [], kafka_ports = [], has_database_egress = true }
    has_api      = true
  }

  assert {
    condition     = toset([for key in local.given : key.pattern]) == toset([for pattern, type in local.types : pattern if !endswith(type, "table") && type != "list of tables"])
    error_message = "every-key.json must set every key."
  }

  assert {
    condition     = alltrue([for problem in output.problems : strcontains(problem, " cannot be set here.\nhint: ")])
    error_message = join("\n", [for problem in output.problems : problem if !strcontains(problem, "cannot be set")])
  }

  assert {
    condition     = length(concat(output.gateway.entries, [for entry in output.worker.entries : entry if entry.role == "relay"])) + length(output.problems) == length(local.given)
    error_message = "Each key must be either rendered or rejected with a hint."
  }
}

run "without_the_api_every_key_is_rendered_or_has_a_hint" {
  command = plan

  module {
    source = "./modules/settings"
  }

  variables {
    settings     = jsondecode(file("tests/every-key.json"))
    store        = "redis"
    has_history  = true
    has_payloads = true
    worker       = { destinations = ["shop"], databases = [], proxy_ports = [], kafka_ports = [], has_database_egress = true }
  }

  assert {
    condition     = toset([for key in local.given : key.pattern]) == toset([for pattern, type in local.types : pattern if !endswith(type, "table") && type != "list of tables"])
    error_message = "every-key.json must set every key."
  }

  assert {
    condition     = alltrue([for problem in output.problems : strcontains(problem, " cannot be set here.\nhint: ")])
    error_message = join("\n", [for problem in output.problems : problem if !strcontains(problem, "cannot be set")])
  }

  assert {
    condition     = length(concat(output.gateway.entries, [for entry in output.worker.entries : entry if entry.role != "both"])) + length(output.problems) == length(local.given)
    error_message = "Each key must be either rendered or rejected with a hint."
  }
}

run "unknown_keys_are_named_at_every_level" {
  command = plan

  module {
    source = "./modules/settings"
  }

  variables {
    worker = { destinations = ["shop"], databases = [], proxy_ports = [], kafka_ports = [], has_database_egress = true }
    settings = {
      sever       = { max_body = "1MiB" }
      "queue.sqs" = { linger = "1ms" }
      plugins     = { fuel = null }
      routes      = [{ to = ["shop"], sorce = "github" }]
      tenants     = { acme = { destinations = { crm = { refetch = { oauth2 = { scope = "a" } } } } } }
    }
  }

  assert {
    condition = sort([for problem in output.problems : regex("settings\\.(\\S+)", problem)[0]]) == sort([
      "sever",
      "\"queue.sqs\"",
      "routes.0.sorce",
      "tenants.acme.destinations.crm.refetch.oauth2.scope",
    ])
    error_message = join("\n", output.problems)
  }
}

run "inline_secrets_and_invalid_values_are_rejected_without_showing_them" {
  command = plan

  module {
    source = "./modules/settings"
  }

  variables {
    worker = { destinations = ["shop"], databases = [], proxy_ports = [], kafka_ports = [], has_database_egress = true }
    settings = {
      server    = { max_headers = "many" }
      store     = "redis"
      fetch     = { proxy = "http://user:hunter2@proxy.example.com:443" }
      databases = { orders = { url = "postgres://user:hunter2@db.example.com/orders" } }
      routes    = [{ to = ["nowhere"] }]
      tenants   = { acme = { sources = { gitlab = { secrets = { secret = ["hunter2"] } } } } }

      destinations = {
        crm = { url = "http://crm.example.com", secret_headers = { Key = "file:/key" } }
        log = { kafka = { brokers = ["kafka.example.com:9092"], topic = "log" } }
      }
    }
  }

  assert {
    condition = sort([for problem in output.problems : regex("settings\\.(\\S+)", problem)[0]]) == sort([
      "server.max_headers",
      "store",
      "fetch.proxy",
      "databases.orders.url",
      "routes.0.to",
      "tenants.acme.sources.gitlab",
      "tenants.acme.sources.gitlab.secrets.secret",
      "destinations.crm.url",
      "destinations.crm.secret_headers.Key",
      "destinations.log.kafka.brokers",
    ])
    error_message = join("\n", output.problems)
  }

  assert {
    condition     = !strcontains(jsonencode([output.problems, output.gateway, output.worker]), "hunter2")
    error_message = "An inline secret must appear in no output."
  }
}

run "keys_that_another_variable_sets_name_that_variable" {
  command = plan

  module {
    source = "./modules/settings"
  }

  variables {
    worker   = { destinations = ["shop"], databases = [], proxy_ports = [], kafka_ports = [], has_database_egress = true }
    settings = { server = { idle_timeout = "5s" }, destinations = { shop = { timeout = "5s" } }, api = { audit_retention = "1day" } }
  }

  assert {
    condition = alltrue([
      for text in [
        "settings.server.idle_timeout cannot be set here.\nhint: use `server.idle_timeout`",
        "hint: set it in `worker.destinations.shop`",
        "hint: set the variable `api`",
      ] : strcontains(join("\n", output.problems), text)
    ])
    error_message = join("\n", output.problems)
  }
}

run "the_workers_keys_need_a_worker" {
  command = plan

  module {
    source = "./modules/settings"
  }

  variables {
    settings = { retry = { attempts = 3 } }
  }

  assert {
    condition = sort([for problem in output.problems : regex("settings\\.(\\S+)", problem)[0]]) == sort([
      "retry.attempts",
    ])
    error_message = join("\n", output.problems)
  }
}

run "nested_options_and_an_empty_merge_are_rendered" {
  command = plan

  module {
    source = "./modules/settings"
  }

  variables {
    worker  = { destinations = ["shop"], databases = [], proxy_ports = [], kafka_ports = [], has_database_egress = true }
    has_api = true

    settings = {
      databases    = { orders = { url = "env:ORDERS" } }
      destinations = { lake = { database = "orders", merge = {}, transform_options = { rules = [{ "a:b" = 1 }] } } }
    }
  }

  assert {
    condition = alltrue([
      for text in [
        "merge = {}",
        "transform_options.rules = [{\"a:b\" = 1}]",
      ] : strcontains(join("\n", [for entry in output.gateway.entries : "${entry.key} = ${entry.value}"]), text)
    ])
    error_message = join("\n", [for entry in output.gateway.entries : "${entry.key} = ${entry.value}"])
  }
}

run "a_configuration_without_settings_has_a_digest" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    table                         = "claims"
    queue_url                     = "https://sqs.eu-central-1.amazonaws.com/123456789012/events.fifo"
    region                        = "eu-central-1"
    retention_seconds             = 345600
    dead_letter_retention_seconds = 1209600
    tenants                       = { acme = { github = { plugin = "github" } } }
  }

  assert {
    condition     = length(output.sections_digest) == 64
    error_message = output.sections_digest
  }
}

run "tenants_and_limits_need_no_restart" {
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
    tenants                       = { acme = { github = { plugin = "github" } } }

    settings = {
      entries = [
        { table = "limits", header = "[limits]", key = "burst", value = "5" },
        { table = "tenants.acme", header = "[tenants.acme]", key = "unmatched", value = "\"skip\"" },
      ]
    }
  }

  assert {
    condition     = output.sections_digest == run.a_configuration_without_settings_has_a_digest.sections_digest && strcontains(output.toml, "[limits]\nburst = 5\n")
    error_message = output.toml
  }
}

run "other_sections_need_a_restart" {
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
    tenants                       = { acme = { github = { plugin = "github" } } }
    settings                      = { entries = [{ table = "queue", header = "[queue]", key = "window", value = "\"1m\"" }] }
  }

  assert {
    condition     = output.sections_digest != run.a_configuration_without_settings_has_a_digest.sections_digest
    error_message = output.toml
  }
}

run "values_that_a_first_plan_does_not_know_hide_no_problem" {
  command = plan

  module {
    source = "./tests/unknown-values"
  }

  assert {
    condition     = one(output.problems) == "settings.destinations.audit.timeot is not a key of the configuration.\nhint: compare its spelling and its section with docs/reference/configuration.md."
    error_message = jsonencode(output.problems)
  }

  assert {
    condition     = one(output.variables) == "SECRET" && !issensitive(module.settings.worker.destinations)
    error_message = jsonencode(output.variables)
  }

  assert {
    condition     = one(output.unknown_attributes) == "worker.destinations.log.kafka.topik"
    error_message = jsonencode(output.unknown_attributes)
  }
}
