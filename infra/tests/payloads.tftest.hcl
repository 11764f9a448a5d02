# Tests the payload store: its lifecycle rules, and what the gateways, workers and consumers receive. plans.py checks
# that an existing bucket is kept.

mock_provider "aws" {
  source = "./tests/mocks"
}

variables {
  vpc_id                   = "vpc-1"
  load_balancer_subnet_ids = ["subnet-1", "subnet-2"]
  task_subnet_ids          = ["subnet-3", "subnet-4"]
  image                    = "registry.example/hookgate:1.0.0"
  alarm_actions            = []
  tls                      = { certificate = "TLS_CERTIFICATE", key = "TLS_KEY" }
  secrets                  = { TLS_CERTIFICATE = "", TLS_KEY = "", HISTORY_URL = "", KEY = "" }
  tenants                  = { acme = { github = { plugin = "github" } } }
  payloads                 = { bucket = "hookgate-bodies" }

  worker = {
    destinations = { shop = { url = "https://shop.example.com" } }
    routes       = [{ to = ["shop"] }]
  }

  # For the runs that test one module.
  name                          = "hookgate"
  region                        = "eu-central-1"
  table                         = "hookgate-claims"
  queue_url                     = "https://sqs.eu-central-1.amazonaws.com/123456789012/hookgate-events.fifo"
  retention_seconds             = 345600
  dead_letter_retention_seconds = 1209600
  claim_ttl_seconds             = 1728000
  expire_days                   = 20
  kms_key_arn                   = "arn:aws:kms:eu-central-1:123456789012:key/1"
}

run "gateways_and_workers_use_the_store" {
  command = apply

  variables {
    tenants       = { acme = { github = { plugin = "github", max_body = "32MiB", overload = "spill" } } }
    limits        = { max_spill = "2GiB" }
    tenant_limits = { acme = { max_spill = "512MiB" } }
  }

  assert {
    condition = alltrue([
      for toml in [output.configuration, output.worker_configuration] :
      strcontains(toml, "[payloads]\nurl = \"s3://hookgate-bodies\"\nregion = \"eu-central-1\"\n")
    ])
    error_message = "${output.configuration}\n${output.worker_configuration}"
  }

  assert {
    condition = strcontains(output.configuration, <<-TOML
      [limits]
      max_spill = "2GiB"

      [tenants.acme.limits]
      max_spill = "512MiB"

      [tenants.acme.sources.github]
      max_body = "32MiB"
      overload = "spill"
    TOML
    )
    error_message = output.configuration
  }

  assert {
    condition = {
      for role, policy in { gateway = output.task_policy, worker = output.worker_task_policy, consumer = output.consumer_policy } : role => {
        for statement in jsondecode(policy).Statement : trimprefix(one(statement.Resource), "arn:aws:s3:::") => join(" ", statement.Action)
        if strcontains(jsonencode(statement.Action), "s3:")
      }
      } == {
      gateway = {
        "hookgate-bodies"         = "s3:GetLifecycleConfiguration s3:ListBucket"
        "hookgate-bodies/large/*" = "s3:GetObject s3:PutObject"
        "hookgate-bodies/spill/*" = "s3:DeleteObject s3:GetObject s3:GetObjectTagging s3:PutObject s3:PutObjectTagging"
      }
      worker = {
        "hookgate-bodies"         = "s3:ListBucket"
        "hookgate-bodies/large/*" = "s3:GetObject s3:GetObjectTagging"
        "hookgate-bodies/kept/*"  = "s3:DeleteObject s3:GetObject s3:PutObject s3:PutObjectTagging"
      }
      consumer = {
        "hookgate-bodies"         = "s3:ListBucket"
        "hookgate-bodies/large/*" = "s3:GetObject"
      }
    }
    error_message = "${output.task_policy}\n${output.worker_task_policy}\n${output.consumer_policy}"
  }

  assert {
    condition = flatten([
      for policy in [output.task_policy, output.worker_task_policy, output.consumer_policy] : [
        for statement in jsondecode(policy).Statement : join(" ", statement.Action)
        if try(statement.Condition.StringEquals["kms:ViaService"] == "s3.eu-central-1.amazonaws.com", false) && statement.Resource == [var.kms_key_arn]
      ]
    ]) == ["kms:Decrypt kms:GenerateDataKey", "kms:Decrypt kms:GenerateDataKey", "kms:Decrypt"]
    error_message = "The roles cannot use the key through S3 as they need to."
  }

  assert {
    condition     = length(setsubtract(["spill-oldest", "spill-rejected", "spill-damaged", "payload-errors", "worker-payload-errors"], keys(output.alarm_names))) == 0
    error_message = jsonencode(output.alarm_names)
  }
}

run "a_shared_configuration_has_the_section_once" {
  command = apply

  variables {
    history = { database = { url = "HISTORY_URL", security_group_id = "sg-history" } }
    api     = { certificate_arn = "arn:aws:acm:eu-central-1:123456789012:certificate/1", ingress_url = "https://hooks.example.com", encryption_keys = ["KEY"] }
  }

  assert {
    condition     = length(split("[payloads]", output.worker_configuration)) == 2 && strcontains(output.worker_task_policy, "/kept/*")
    error_message = output.worker_configuration
  }
}

run "a_disabled_store_keeps_its_bucket_and_rules" {
  command = apply

  variables {
    payloads = { bucket = "hookgate-bodies", enabled = false }
  }

  assert {
    condition     = module.bucket[0].client != null && !can(regex("payload|spill|s3:", jsonencode([output.configuration, output.worker_configuration, output.task_policy, output.alarm_names])))
    error_message = output.configuration
  }
}

run "the_store_is_on_by_default" {
  command = apply

  variables {
    payloads = null
  }

  assert {
    condition = alltrue([
      for toml in [output.configuration, output.worker_configuration] :
      strcontains(toml, "[payloads]\nurl = \"s3://hookgate-payloads-123456789012-eu-central-1\"\n")
    ])
    error_message = "${output.configuration}\n${output.worker_configuration}"
  }
}

run "the_store_can_be_turned_off_without_naming_a_bucket" {
  command = apply

  variables {
    payloads = { enabled = false }
    tenants  = { acme = { github = { plugin = "github", overload = "reject" } } }
  }

  assert {
    condition     = output.payloads_url == null && !strcontains(output.configuration, "[payloads]")
    error_message = output.configuration
  }
}

run "claim_check_bucket_names_the_store" {
  command = apply

  variables {
    payloads           = null
    claim_check_bucket = { name = "older-bodies" }
  }

  assert {
    condition     = output.payloads_url == "s3://older-bodies"
    error_message = output.configuration
  }
}

run "two_buckets_are_rejected" {
  command = plan

  variables {
    claim_check_bucket = { name = "other" }
  }

  expect_failures = [var.payloads]
}

run "a_url_as_bucket_is_rejected" {
  command = plan

  variables {
    payloads = { bucket = "s3://hookgate-bodies" }
  }

  expect_failures = [var.payloads]
}

run "only_large_objects_expire" {
  command = apply

  module {
    source = "./modules/bucket"
  }

  variables {
    is_payload_store = true
  }

  assert {
    condition = [
      for rule in aws_s3_bucket_lifecycle_configuration.this.rule : [rule.filter[0].prefix, rule.expiration[0].days] if try(rule.expiration[0].days > 0, false)
    ] == [["large/", 20]]
    error_message = jsonencode(aws_s3_bucket_lifecycle_configuration.this.rule)
  }

  assert {
    condition     = aws_s3_bucket_lifecycle_configuration.this.rule[1].expiration[0].expired_object_delete_marker && !aws_s3_bucket.this.force_destroy
    error_message = "Delete markers would accumulate, or Terraform could delete events."
  }
}

run "spill_without_a_store_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    payloads = null
    tenants  = { acme = { github = { plugin = "github", overload = "spill" } } }
  }

  expect_failures = [var.tenants]
}

run "an_unknown_overload_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    payloads = null
    tenants  = { acme = { github = { plugin = "github", overload = "drop" } } }
  }

  expect_failures = [var.tenants]
}

run "a_max_body_above_32_mib_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    payloads = null
    tenants  = { acme = { github = { plugin = "github", max_body = "33MiB" } } }
  }

  expect_failures = [var.tenants]
}

run "a_max_spill_without_a_unit_is_rejected" {
  command = plan

  module {
    source = "./modules/configuration"
  }

  variables {
    payloads = null
    limits   = { max_spill = 1024 }
  }

  expect_failures = [output.toml]
}
