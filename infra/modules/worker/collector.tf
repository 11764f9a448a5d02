# A sidecar collector scrapes the worker's metrics every minute and writes the metrics listed below to a log group, from
# which CloudWatch extracts them (embedded metric format).
#
# CloudWatch charges per series, so the collector keeps only the metrics that the alarms, the dashboard and the pages
# in docs/operations use. Every task reports the totals of the shared parking table, so read those metrics as a maximum,
# not a sum. Histograms are exported as a count and a sum, so CloudWatch has their mean but no percentiles.

locals {
  # Exported metrics, grouped by the label that they keep in addition to `service`.
  metrics = {
    "outcome" = ["hookgate_worker_events_total"]
    "destination" = [
      "hookgate_worker_circuit_open",
      "hookgate_worker_destination_paused",
      "hookgate_worker_backlog_events",
      "hookgate_worker_backlog_oldest_seconds",
    ]
    "" = [
      "hookgate_worker_pull_failures_total",
      "hookgate_worker_parking_failures_total",
      "hookgate_worker_receipts_lost_total",
      "hookgate_worker_in_flight",
      "hookgate_worker_delivery_seconds",
      "hookgate_worker_parked_keys",
      "hookgate_worker_parked_events",
      "hookgate_worker_parked_oldest_seconds",
      "hookgate_worker_rate_sharing_failing",
    ]
  }

  payload_metrics = {
    "" = ["hookgate_worker_payload_errors_total"]
  }

  history_metrics = {
    "" = ["hookgate_history_behind", "hookgate_history_lost_total", "hookgate_history_removed_early_total"]
  }

  # The backlog metrics without the label `destination` cover the destinations of the API's tenants.
  api_metrics = {
    "" = [
      "hookgate_control_unreachable",
      "hookgate_control_snapshot_stale",
      "hookgate_control_tenants_unreadable",
      "hookgate_worker_operator_parked_keys",
      "hookgate_worker_operator_parked_events",
      "hookgate_worker_operator_parked_oldest_seconds",
      "hookgate_worker_backlog_oldest_seconds",
    ]
  }

  # Tenants can create any number of destinations, named TENANT/NAME, and each would add series to the bill.
  # Those of `settings` are exported nevertheless, because they have alarms.
  tenant_destinations = [for name in local.destinations_of.worker : name if strcontains(name, "/")]
  configured_destinations_only = {
    label_matchers = [{ label_names = ["destination"], regex = join("|", formatlist("^%s$", concat(["[^/]+"], local.tenant_destinations))) }]
  }

  # The log is billed too. Without this rule, every active destination of a tenant would add a line per worker and minute.
  drop_tenant_circuits = {
    source_labels = ["__name__", "destination"]
    regex         = "(hookgate_worker_circuit_open|hookgate_worker_destination_paused);.+/.+"
    action        = "drop"
  }

  # A regular expression cannot exclude names, so a temporary label marks the destinations that the rule must spare.
  tenant_circuit_rules = flatten([
    [for rule in [local.drop_tenant_circuits] : rule if length(local.tenant_destinations) == 0],
    [
      for rule in [
        { source_labels = ["destination"], regex = join("|", local.tenant_destinations), target_label = "__tmp_configured", replacement = "true", action = "replace" },
        { source_labels = concat(["__tmp_configured"], local.drop_tenant_circuits.source_labels), regex = ";${local.drop_tenant_circuits.regex}", action = "drop" },
        { regex = "__tmp_configured", action = "labeldrop" },
      ] : rule if length(local.tenant_destinations) > 0
    ],
  ])

  # The outbox metrics drop the label `destination`, so that their maximum also covers rows for unknown destinations.
  relay_metrics = {
    "outcome"     = ["hookgate_worker_events_total"]
    "destination" = ["hookgate_worker_circuit_open"]
    ""            = ["hookgate_worker_pull_failures_total", "hookgate_worker_outbox_parked", "hookgate_worker_outbox_oldest_seconds"]
  }

  metrics_stream = "metrics"

  metrics_of = {
    worker = {
      for label, names in local.metrics : label => concat(
        names,
        var.payloads == null ? [] : lookup(local.payload_metrics, label, []),
        var.history == null ? [] : lookup(local.history_metrics, label, []),
        local.has_api ? lookup(local.api_metrics, label, []) : [],
      )
    }
    relay = local.relay_metrics
  }

  histograms = ["hookgate_worker_delivery_seconds"]

  series_of = {
    for key, metrics in local.metrics_of : key => flatten([
      for name in distinct(flatten(values(metrics))) : contains(local.histograms, name) ? ["${name}_bucket", "${name}_sum", "${name}_count"] : [name]
    ])
  }

  # The collector expands the reference itself, so the token is not in the task definition.
  collector_authorization = [for name in var.settings.admin_token[*] : { authorization = { credentials = "$${env:HOOKGATE_ADMIN_TOKEN}" } }]
  collector_secrets = [
    for name in var.settings.admin_token[*] : { secrets = [{ name = "HOOKGATE_ADMIN_TOKEN", valueFrom = lookup(var.secret_arns, name, null) }] }
  ]

  collector_configs = {
    for key, service in local.services : key => yamlencode({
      receivers = {
        prometheus = {
          config = {
            scrape_configs = [merge({
              job_name        = "hookgate-worker"
              scrape_interval = "60s"
              static_configs  = [{ targets = ["127.0.0.1:${var.admin_port}"], labels = { service = service.name } }]
              metric_relabel_configs = concat(
                [{ source_labels = ["__name__"], regex = join("|", local.series_of[key]), action = "keep" }],
                [for rule in local.tenant_circuit_rules : rule if local.has_api && key == "worker"],
              )
            }, local.collector_authorization...)]
          }
        }
      }
      processors = {
        # The exporter converts counters to deltas, but not histograms.
        cumulativetodelta = { include = { match_type = "strict", metrics = local.histograms } }
        batch             = { timeout = "10s" }
      }
      exporters = {
        awsemf = {
          region                  = local.region
          namespace               = var.metrics_namespace
          log_group_name          = aws_cloudwatch_log_group.metrics.name
          log_stream_name         = local.metrics_stream
          dimension_rollup_option = "NoDimensionRollup"
          # A new series starts at 0, so its first value is a real increase. Dropping it would hide the first failure.
          retain_initial_value_of_delta_metric = true
          metric_declarations = [
            for label, names in local.metrics_of[key] : merge(
              {
                dimensions            = [compact(["service", label])]
                metric_name_selectors = [for name in names : "^${name}$"]
              },
              { for name, value in local.configured_destinations_only : name => value if local.has_api && key == "worker" && label == "destination" },
            )
          ]
        }
      }
      service = {
        telemetry = { logs = { level = "warn" }, metrics = { level = "none" } }
        pipelines = {
          metrics = { receivers = ["prometheus"], processors = ["cumulativetodelta", "batch"], exporters = ["awsemf"] }
        }
      }
    })
  }

  collectors = {
    for key, service in local.services : key => merge({
      name  = "collector"
      image = var.collector_image
      # The worker keeps running if the collector stops. The `worker-no-metrics` alarm reports that case.
      essential              = false
      command                = ["--config=env:HOOKGATE_COLLECTOR_CONFIG"]
      user                   = "65532:65532"
      readonlyRootFilesystem = true
      linuxParameters        = { capabilities = { drop = ["ALL"] } }
      stopTimeout            = service.stop_seconds
      environment            = [{ name = "HOOKGATE_COLLECTOR_CONFIG", value = local.collector_configs[key] }]
      logConfiguration = {
        logDriver = "awslogs"
        options   = merge(local.log_options, { awslogs-stream-prefix = "collector" })
      }
    }, local.collector_secrets...)
  }
}

resource "aws_cloudwatch_log_group" "metrics" {
  name              = var.log_group_names.metrics
  retention_in_days = var.log_retention_days
  kms_key_id        = var.kms_key_arn
  tags              = var.tags
}
