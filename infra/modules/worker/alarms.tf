# CloudWatch alarms for the worker. docs/operations/alarms.md explains each alarm. The queue alarms here fire earlier
# than those in modules/observability, which must suit any kind of consumer.

variable "tenant_backlogs_threshold" {
  description = "With `api`, the alarm `worker-tenant-backlogs` fires when more than this many destinations have a backlog older than `thresholds.backlog_oldest_seconds`. With 0, it fires for any destination."
  type        = number
  default     = 5
  nullable    = false

  validation {
    condition     = var.tenant_backlogs_threshold >= 0
    error_message = "tenant_backlogs_threshold is ${var.tenant_backlogs_threshold}, so the alarm would always fire.\nhint: use 0 or more."
  }
}

locals {
  queue   = { QueueName = var.queue_name }
  service = { service = local.service_name }

  alarms = merge(
    local.worker_alarms,
    local.separate_queue_alarms,
    local.circuit_alarms,
    local.backlog_alarms,
    { for name, alarm in local.payload_alarms : name => alarm if var.payloads != null },
    { for name, alarm in local.history_alarms : name => alarm if var.history != null },
    { for name, alarm in local.api_alarms : name => alarm if local.has_api },
    { for name, alarm in local.operator_parked_alarms : name => alarm if local.has_api },
    local.relay_alarms...
  )

  # An alarm fires when `expression`, computed from `metrics`, exceeds `above` for `minutes` minutes. `page` is its
  # heading in docs/operations/alarms.md, `what` is the description, and `missing` says how to treat missing data.
  worker_alarms = {
    worker-parked = {
      page       = "worker-parked"
      what       = "Events failed permanently. Their ordering keys are parked until an operator acts."
      above      = 0
      minutes    = 1
      missing    = "notBreaching"
      expression = "keys"
      metrics    = { keys = [var.metrics_namespace, "hookgate_worker_parked_keys", "Maximum", local.service] }
    }
    worker-parked-events = {
      page       = "worker-parked-events"
      what       = "More than ${var.thresholds.parked_events} events are parked."
      above      = var.thresholds.parked_events
      minutes    = 1
      missing    = "notBreaching"
      expression = "events"
      metrics    = { events = [var.metrics_namespace, "hookgate_worker_parked_events", "Maximum", local.service] }
    }
    worker-parked-oldest = {
      page       = "worker-parked-oldest"
      what       = "An ordering key has been parked for more than ${var.thresholds.parked_oldest_seconds} s."
      above      = var.thresholds.parked_oldest_seconds
      minutes    = 1
      missing    = "notBreaching"
      expression = "age"
      metrics    = { age = [var.metrics_namespace, "hookgate_worker_parked_oldest_seconds", "Maximum", local.service] }
    }
    worker-parking-failures = {
      page       = "worker-parking-failures"
      what       = "The workers' requests to the parking table are failing, or the table needs a migration, so events are waiting in the queue."
      above      = 0
      minutes    = 3
      missing    = "notBreaching"
      expression = "failures"
      metrics    = { failures = [var.metrics_namespace, "hookgate_worker_parking_failures_total", "Sum", local.service] }
    }
    worker-parking-throttles = {
      page       = "worker-parking-throttles"
      what       = "DynamoDB is throttling requests to the parking table, which slows down all deliveries."
      above      = 0
      minutes    = 3
      missing    = "notBreaching"
      expression = "FILL(reads, 0) + FILL(writes, 0)"
      metrics = {
        reads  = ["AWS/DynamoDB", "ReadThrottleEvents", "Sum", { TableName = module.parking.table }]
        writes = ["AWS/DynamoDB", "WriteThrottleEvents", "Sum", { TableName = module.parking.table }]
      }
    }
    worker-rate-sharing = {
      page       = "rate-sharing"
      what       = "A worker cannot exchange its demand with the others, so each uses an equal part of the destinations' rates."
      above      = 0
      minutes    = 5
      missing    = "notBreaching"
      expression = "failing"
      metrics    = { failing = [var.metrics_namespace, "hookgate_worker_rate_sharing_failing", "Maximum", local.service] }
    }
    worker-oldest-message = {
      page       = "worker-oldest-message"
      what       = "The oldest message has been waiting for more than ${var.thresholds.oldest_message_seconds} s. There are too few workers, or the only destination is slow."
      above      = var.thresholds.oldest_message_seconds
      minutes    = 5
      missing    = "notBreaching"
      expression = "age"
      metrics    = { age = ["AWS/SQS", "ApproximateAgeOfOldestMessage", "Maximum", local.queue] }
    }
    worker-lag = {
      page       = "worker-lag"
      what       = "More than ${var.thresholds.lag_messages} messages are waiting to be received by a worker."
      above      = var.thresholds.lag_messages
      minutes    = 10
      missing    = "notBreaching"
      expression = "visible"
      metrics    = { visible = ["AWS/SQS", "ApproximateNumberOfMessagesVisible", "Maximum", local.queue] }
    }
    worker-pull-failures = {
      page       = "worker-pull-failures"
      what       = "The workers cannot receive messages from the queue."
      above      = 0
      minutes    = 5
      missing    = "notBreaching"
      expression = "failures"
      metrics    = { failures = [var.metrics_namespace, "hookgate_worker_pull_failures_total", "Sum", local.service] }
    }
    worker-stopped = {
      page       = "worker-stopped"
      what       = "No worker is running, so events are waiting in the queue."
      above      = 0
      minutes    = 5
      missing    = "breaching"
      expression = "IF(running < 1, 1, 0)"
      metrics = {
        running = ["ECS/ContainerInsights", "RunningTaskCount", "Maximum", { ClusterName = var.cluster_name, ServiceName = local.service_name }]
      }
    }
    worker-no-metrics = {
      page       = "worker-no-metrics"
      what       = "The workers are not reporting metrics, so the alarms on parked keys, backlogs and circuit breakers cannot fire."
      above      = 0
      minutes    = 5
      missing    = "breaching"
      expression = "IF(in_flight >= 0, 0, 1)"
      metrics    = { in_flight = [var.metrics_namespace, "hookgate_worker_in_flight", "Maximum", local.service] }
    }
  }

  # With the management API, these replace the alarms of the same names, and omit the keys that a tenant can retry itself.
  # An image without the operator's gauges falls back to the totals. The second minute keeps an alarm from firing
  # because CloudWatch received a total slightly before the operator's gauge.
  operator_parked_alarms = {
    for name, gauge in local.operator_gauges : name => merge(local.worker_alarms[name], {
      minutes    = 2
      expression = "FILL(operator, total)"
      metrics = {
        operator = [var.metrics_namespace, gauge, "Maximum", local.service]
        total    = one(values(local.worker_alarms[name].metrics))
      }
    })
  }

  operator_gauges = {
    worker-parked        = "hookgate_worker_operator_parked_keys"
    worker-parked-events = "hookgate_worker_operator_parked_events"
    worker-parked-oldest = "hookgate_worker_operator_parked_oldest_seconds"
  }

  separate_queue_alarms = {
    for name, queue in var.separate_queues : "worker-oldest-message-${name}" => merge(local.worker_alarms.worker-oldest-message, {
      what    = "Separate queue ${name}: ${local.worker_alarms.worker-oldest-message.what}"
      metrics = { age = ["AWS/SQS", "ApproximateAgeOfOldestMessage", "Maximum", { QueueName = queue.name }] }
    })
  }

  # One alarm per destination, so that the alarm's name identifies the destination.
  circuit_alarms = {
    for name in local.destinations_of.worker : "worker-circuit-open-${name}" => {
      page       = "worker-circuit-open"
      what       = "The circuit breaker for the destination ${name} is open after consecutive failures. Its events are waiting."
      above      = 0
      minutes    = var.thresholds.circuit_open_minutes
      missing    = "notBreaching"
      expression = "open"
      metrics    = { open = [var.metrics_namespace, "hookgate_worker_circuit_open", "Maximum", merge(local.service, { destination = name })] }
    }
  }

  # The queue alarms do not see events that have moved to a backlog.
  backlog_alarms = {
    for name in local.destinations_of.worker : "worker-backlog-oldest-${name}" => {
      page       = "worker-backlog-oldest"
      what       = "An event has been in the backlog of the destination ${name} for more than ${var.thresholds.backlog_oldest_seconds} s. The destination is down, slow or paused, or an event keeps failing."
      above      = var.thresholds.backlog_oldest_seconds
      minutes    = 5
      missing    = "notBreaching"
      expression = "age"
      metrics    = { age = [var.metrics_namespace, "hookgate_worker_backlog_oldest_seconds", "Maximum", merge(local.service, { destination = name })] }
    }
  }

  payload_alarms = {
    worker-payload-errors = {
      page       = "payload-errors"
      what       = "The workers' requests to the payload store are failing, so large events and the later events of their keys are waiting."
      above      = 0
      minutes    = 3
      missing    = "notBreaching"
      expression = "errors"
      metrics    = { errors = [var.metrics_namespace, "hookgate_worker_payload_errors_total", "Sum", local.service] }
    }
  }

  history_alarms = {
    worker-history-behind = {
      page       = "history-behind"
      what       = "The history's database is failing or too slow for a worker. Events are still delivered."
      above      = 0
      minutes    = 5
      missing    = "notBreaching"
      expression = "behind"
      metrics    = { behind = [var.metrics_namespace, "hookgate_history_behind", "Maximum", local.service] }
    }
    worker-history-lost = {
      page       = "history-lost"
      what       = "A worker discarded records, so the history has a gap."
      above      = 0
      minutes    = 1
      missing    = "notBreaching"
      expression = "lost"
      metrics    = { lost = [var.metrics_namespace, "hookgate_history_lost_total", "Sum", local.service] }
    }
    worker-history-removed-early = {
      page       = "history-removed-early"
      what       = "The history reached its maximum size, so a worker removed events before the end of their retention."
      above      = 0
      minutes    = 1
      missing    = "notBreaching"
      expression = "removed"
      metrics    = { removed = [var.metrics_namespace, "hookgate_history_removed_early_total", "Sum", local.service] }
    }
  }

  api_alarms = {
    # Every minute, each worker adds one sample per backlog to a single series. The trimmed count (TC) is the number of
    # samples above the age, so dividing it by the number of reports gives the number of destinations.
    worker-tenant-backlogs = {
      page       = "worker-tenant-backlogs"
      what       = "More than ${var.tenant_backlogs_threshold} destinations have had an event in their backlog for more than ${var.thresholds.backlog_oldest_seconds} s."
      above      = var.tenant_backlogs_threshold
      minutes    = 5
      missing    = "notBreaching"
      expression = "old / reports"
      metrics = {
        old     = [var.metrics_namespace, "hookgate_worker_backlog_oldest_seconds", "TC(${var.thresholds.backlog_oldest_seconds}:)", local.service]
        reports = [var.metrics_namespace, "hookgate_worker_in_flight", "SampleCount", local.service]
      }
    }
    worker-control-unreachable = {
      page       = "control-unreachable"
      what       = "A worker cannot read the control store, so events of new and changed tenants are waiting."
      above      = 0
      minutes    = 3
      missing    = "notBreaching"
      expression = "unreachable"
      metrics    = { unreachable = [var.metrics_namespace, "hookgate_control_unreachable", "Maximum", local.service] }
    }
    worker-control-tenants-unreadable = {
      page       = "control-tenants-unreadable"
      what       = "A worker cannot decrypt or parse the settings of some tenants. An encryption key is probably missing."
      above      = 0
      minutes    = 1
      missing    = "notBreaching"
      expression = "tenants"
      metrics    = { tenants = [var.metrics_namespace, "hookgate_control_tenants_unreadable", "Maximum", local.service] }
    }
    worker-control-snapshot-stale = {
      page       = "control-snapshot-stale"
      what       = "A worker cannot write its snapshot of the control store."
      above      = 0
      minutes    = 15
      missing    = "notBreaching"
      expression = "stale"
      metrics    = { stale = [var.metrics_namespace, "hookgate_control_snapshot_stale", "Maximum", local.service] }
    }
  }

  relay_alarms = [for relay in var.relay[*] : {
    relay-parked = {
      page       = "relay-parked"
      what       = "Rows of the outbox failed permanently. They block their keys until an operator acts."
      above      = 0
      minutes    = 1
      missing    = "notBreaching"
      expression = "parked"
      metrics    = { parked = [var.metrics_namespace, "hookgate_worker_outbox_parked", "Maximum", { service = local.relay_name }] }
    }
    relay-oldest-row = {
      page       = "relay-oldest-row"
      what       = "A row has been in the outbox for more than ${relay.oldest_row_seconds} s, or the relay is not reporting metrics."
      above      = relay.oldest_row_seconds
      minutes    = 5
      missing    = "breaching"
      expression = "age"
      metrics    = { age = [var.metrics_namespace, "hookgate_worker_outbox_oldest_seconds", "Maximum", { service = local.relay_name }] }
    }
    relay-pull-failures = {
      page       = "relay-pull-failures"
      what       = "The relay cannot read the outbox."
      above      = 0
      minutes    = 5
      missing    = "notBreaching"
      expression = "failures"
      metrics    = { failures = [var.metrics_namespace, "hookgate_worker_pull_failures_total", "Sum", { service = local.relay_name }] }
    }
    relay-stopped = {
      page       = "relay-stopped"
      what       = "No relay is running, so rows are waiting in the outbox."
      above      = 0
      minutes    = 5
      missing    = "breaching"
      expression = "IF(running < 1, 1, 0)"
      metrics = {
        running = ["ECS/ContainerInsights", "RunningTaskCount", "Maximum", { ClusterName = var.cluster_name, ServiceName = local.relay_name }]
      }
    }
  }]
}

resource "aws_cloudwatch_metric_alarm" "this" {
  for_each = local.alarms

  alarm_name          = "${var.name}-${each.key}"
  alarm_description   = "${each.value.what} What to do: docs/operations/alarms.md, ${each.value.page}."
  comparison_operator = "GreaterThanThreshold"
  threshold           = each.value.above
  evaluation_periods  = each.value.minutes
  datapoints_to_alarm = each.value.minutes
  treat_missing_data  = each.value.missing
  actions_enabled     = true
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = var.tags

  metric_query {
    id          = "result"
    label       = each.key
    expression  = each.value.expression
    return_data = true
  }

  dynamic "metric_query" {
    for_each = each.value.metrics

    content {
      id          = metric_query.key
      return_data = false

      metric {
        namespace   = metric_query.value[0]
        metric_name = metric_query.value[1]
        stat        = metric_query.value[2]
        dimensions  = metric_query.value[3]
        period      = 60
      }
    }
  }
}
