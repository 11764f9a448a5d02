# Tests the minimum claim TTL and the TOML that is rendered from the variables.

variables {
  tenants                       = { acme = { github = { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } } }
  table                         = "claims"
  queue_url                     = "https://sqs.eu-central-1.amazonaws.com/123456789012/events.fifo"
  region                        = "eu-central-1"
  retention_seconds             = 345600
  dead_letter_retention_seconds = 1209600
}

run "the_ttl_is_both_retentions_and_two_days" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  assert {
    condition     = output.claim_ttl_seconds == 345600 + 1209600 + 2 * 86400
    error_message = "The claim TTL is ${output.claim_ttl_seconds} s."
  }

  assert {
    condition     = strcontains(output.toml, "\nclaim_ttl = \"1728000s\"\n")
    error_message = "The rendered configuration has a different claim TTL:\n${output.toml}"
  }
}

run "the_ttl_outlives_a_patient_provider_where_that_is_longer" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    retry_window_seconds = 30 * 86400
  }

  assert {
    condition     = output.claim_ttl_seconds == 31 * 86400
    error_message = "The claim TTL is ${output.claim_ttl_seconds} s."
  }
}

run "a_ttl_of_exactly_the_retentions_and_a_day_is_refused" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    claim_ttl_seconds = 345600 + 1209600 + 86400
  }

  expect_failures = [output.toml]
}

run "a_second_more_is_taken" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    claim_ttl_seconds = 345600 + 1209600 + 86400 + 1
  }

  assert {
    condition     = output.claim_ttl_seconds == 1641601
    error_message = "The claim TTL is ${output.claim_ttl_seconds} s."
  }
}

run "a_ttl_shorter_than_providers_retry_is_refused" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    retention_seconds             = 60
    dead_letter_retention_seconds = 60
    claim_ttl_seconds             = 259200
  }

  expect_failures = [output.toml]
}

run "a_table_and_redis_together_are_refused" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    redis = { nodes = ["rediss://cache:6379"] }
  }

  expect_failures = [output.toml]
}

run "neither_table_nor_redis_is_refused" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    table = null
  }

  expect_failures = [output.toml]
}

run "a_low_water_mark_that_is_not_below_the_high_one_is_refused" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    pressure = { high_water = 1000, low_water = 1000 }
  }

  expect_failures = [output.toml]
}

run "a_text_too_long_for_a_task_is_refused" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenants = { acme = { for number in range(1000) : "source-${number}" => { plugin = "github", secrets = { secret = ["GITHUB_WEBHOOK_SECRET"] } } } }
  }

  expect_failures = [output.toml]
}

run "a_tenant_with_a_capital_is_refused" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenants = { Acme = { github = { plugin = "github" } } }
  }

  expect_failures = [var.tenants]
}

run "an_option_with_a_dot_is_refused" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenants = { acme = { github = { plugin = "github", options = { "a.b" = "c" } } } }
  }

  expect_failures = [var.tenants]
}

run "quotes_in_an_option_stay_inside_the_string" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    tenants = { acme = { x = { plugin = "hmac", options = { prefix = "a\"\n[store]\nkind = \"memory" } } } }
  }

  assert {
    condition     = strcontains(output.toml, "options.prefix = \"a\\\"\\n[store]\\nkind = \\\"memory\"\n")
    error_message = output.toml
  }
}

run "redis_takes_the_tables_place" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    table = null
    redis = { nodes = ["rediss://cache:6379"], password = "REDIS_PASSWORD", wait_replicas = 1 }
  }

  assert {
    condition     = strcontains(output.toml, "[store.redis]\nnodes = [\"rediss://cache:6379\"]\npassword = \"env:REDIS_PASSWORD\"\nwait_replicas = 1\n") && !strcontains(output.toml, "dynamodb")
    error_message = output.toml
  }

  assert {
    condition     = contains(output.needed_variables, "REDIS_PASSWORD")
    error_message = "The password's environment variable is missing from needed_variables."
  }
}

run "a_short_header_timeout_leaves_the_idle_timeout_at_its_default" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    server = { header_timeout = "5s" }
  }

  assert {
    condition     = output.idle_timeout_seconds == 75
    error_message = "The idle timeout is ${output.idle_timeout_seconds} s."
  }
}

run "a_long_header_timeout_is_the_idle_timeout" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    server = { header_timeout = "2minutes" }
  }

  assert {
    condition     = output.idle_timeout_seconds == 120
    error_message = "The idle timeout is ${output.idle_timeout_seconds} s."
  }
}

run "an_idle_timeout_goes_first_and_may_have_several_parts" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    server = { header_timeout = "1h", idle_timeout = " 0.5m 10 sec2000ms " }
  }

  assert {
    condition     = output.idle_timeout_seconds == 42
    error_message = "The idle timeout is ${output.idle_timeout_seconds} s."
  }
}

run "one_message_more_than_sqs_looks_through_is_warned_of" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    pressure = { high_water = 120001 }
  }

  expect_failures = [check.high_water]
}

run "keep_signature_is_written_only_for_sources_that_set_it" {
  command = apply

  module {
    source = "./modules/configuration"
  }

  variables {
    tenants = { acme = { kept = { plugin = "github", keep_signature = true }, plain = { plugin = "github" } } }
  }

  assert {
    condition     = endswith(output.toml, "[tenants.acme.sources.kept]\nkeep_signature = true\nplugin = \"github\"\n\n[tenants.acme.sources.plain]\nplugin = \"github\"\n")
    error_message = output.toml
  }
}

run "an_empty_allow_from_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenants = { acme = { github = { plugin = "github", allow_from = [] } } }
  }

  expect_failures = [var.tenants]
}

run "a_malformed_allow_from_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    tenants = { acme = { github = { plugin = "github", allow_from = ["github.com"] } } }
  }

  expect_failures = [var.tenants]
}
