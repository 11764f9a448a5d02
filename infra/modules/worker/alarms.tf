# Alarms, each of which docs/operations/aws.md explains. Those on the queue ring earlier than modules/observability's, which are
# about whatever consumes: here a worker is known to be there.

locals {
  queue   = { QueueName = var.queue_name }
  service = { service = local.service_name }

  alarms = merge(local.worker_alarms, local.circuit_alarms)

  # An alarm: its heading in docs/operations/aws.md, over how many minutes, beyond what, and what is computed from which metrics.
  # `missing` is what counts where there is no data.
  worker_alarms = {
    worker-parked = {
      page       = "worker-parked"
      what       = "Events failed for good: their keys are parked and wait for somebody."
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
      what       = "A key has been parked for more than ${var.thresholds.parked_oldest_seconds} s."
      above      = var.thresholds.parked_oldest_seconds
      minutes    = 1
      missing    = "notBreaching"
      expression = "age"
      metrics    = { age = [var.metrics_namespace, "hookgate_worker_parked_oldest_seconds", "Maximum", local.service] }
    }
    worker-parking-failures = {
      page       = "worker-parking-failures"
      what       = "The parking table does not answer the workers: events wait in the queue."
      above      = 0
      minutes    = 3
      missing    = "notBreaching"
      expression = "failures"
      metrics    = { failures = [var.metrics_namespace, "hookgate_worker_parking_failures_total", "Sum", local.service] }
    }
    worker-oldest-message = {
      page       = "worker-oldest-message"
      what       = "The oldest message waits for more than ${var.thresholds.oldest_message_seconds} s: a destination is down or slow, or workers are too few."
      above      = var.thresholds.oldest_message_seconds
      minutes    = 5
      missing    = "notBreaching"
      expression = "age"
      metrics    = { age = ["AWS/SQS", "ApproximateAgeOfOldestMessage", "Maximum", local.queue] }
    }
    worker-lag = {
      page       = "worker-lag"
      what       = "More than ${var.thresholds.lag_messages} messages wait that no worker has taken."
      above      = var.thresholds.lag_messages
      minutes    = 10
      missing    = "notBreaching"
      expression = "visible"
      metrics    = { visible = ["AWS/SQS", "ApproximateNumberOfMessagesVisible", "Maximum", local.queue] }
    }
    worker-pull-failures = {
      page       = "worker-pull-failures"
      what       = "The queue does not answer the workers."
      above      = 0
      minutes    = 5
      missing    = "notBreaching"
      expression = "failures"
      metrics    = { failures = [var.metrics_namespace, "hookgate_worker_pull_failures_total", "Sum", local.service] }
    }
    worker-stopped = {
      page       = "worker-stopped"
      what       = "No worker runs: events wait in the queue."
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
      what       = "The workers tell no metrics: the alarms on parked keys and circuits are blind."
      above      = 0
      minutes    = 5
      missing    = "breaching"
      expression = "IF(in_flight >= 0, 0, 1)"
      metrics    = { in_flight = [var.metrics_namespace, "hookgate_worker_in_flight", "Maximum", local.service] }
    }
  }

  # One for each destination, so that its name says which.
  circuit_alarms = {
    for name in keys(var.destinations) : "worker-circuit-open-${name}" => {
      page       = "worker-circuit-open"
      what       = "The destination ${name} is left alone after failures in a row: its events wait."
      above      = 0
      minutes    = var.thresholds.circuit_open_minutes
      missing    = "notBreaching"
      expression = "open"
      metrics    = { open = [var.metrics_namespace, "hookgate_worker_circuit_open", "Maximum", merge(local.service, { destination = name })] }
    }
  }
}

resource "aws_cloudwatch_metric_alarm" "this" {
  for_each = local.alarms

  alarm_name          = "${var.name}-${each.key}"
  alarm_description   = "${each.value.what} What to do: docs/operations/aws.md, ${each.value.page}."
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
