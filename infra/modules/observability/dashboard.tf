# A single dashboard that shows incoming deliveries, their outcomes, the queue backlog and the worker.

locals {
  region = one(try(data.aws_region.this[*].region, data.aws_region.this[*].name)) # AWS provider 6 has `region`, 5 has `name`.

  outcomes = ["accepted", "duplicate", "in-flight", "handshake", "rejected", "too-large", "too-slow", "unavailable", "plugin-fault", "overloaded"]
  steps    = ["read", "authenticate", "claim", "enqueue", "settle"]

  of_service = ["service", var.service_name]

  queues = concat([{ name = var.queue_name, dead_letter_name = var.dead_letter_name }], values(var.separate_queues))

  widgets = [
    {
      title = "Deliveries per minute, by outcome"
      stat  = "Sum"
      lines = [for outcome in local.outcomes : concat([var.metrics_namespace, "hookgate_deliveries_total"], local.of_service, ["outcome", outcome])]
    },
    {
      title = "Average duration of each step, in seconds"
      stat  = "Average"
      lines = [for step in local.steps : concat([var.metrics_namespace, "hookgate_step_seconds"], local.of_service, ["step", step])]
    },
    {
      title = "Queued messages: waiting, in flight and dead letters"
      stat  = "Maximum"
      lines = concat([
        for queue in local.queues : [
          ["AWS/SQS", "ApproximateNumberOfMessagesVisible", "QueueName", queue.name],
          ["AWS/SQS", "ApproximateNumberOfMessagesNotVisible", "QueueName", queue.name],
          ["AWS/SQS", "ApproximateNumberOfMessagesVisible", "QueueName", queue.dead_letter_name],
        ]
      ]...)
    },
    {
      title = "Age of the oldest message, in seconds"
      stat  = "Maximum"
      lines = [for queue in local.queues : ["AWS/SQS", "ApproximateAgeOfOldestMessage", "QueueName", queue.name]]
    },
    {
      title = "Ready gateways, and their CPU and memory usage in percent"
      stat  = "Average"
      lines = [
        [local.elb, "HealthyHostCount", "LoadBalancer", var.load_balancer_suffix, "TargetGroup", var.target_group_suffix],
        ["AWS/ECS", "CPUUtilization", "ClusterName", var.cluster_name, "ServiceName", var.service_name],
        ["AWS/ECS", "MemoryUtilization", "ClusterName", var.cluster_name, "ServiceName", var.service_name],
      ]
    },
    {
      title = "Gateway load: connections, deliveries in flight, memory used by bodies, backpressure"
      stat  = "Maximum"
      lines = [
        for metric in ["hookgate_connections", "hookgate_running_deliveries", "hookgate_in_flight_bytes", "hookgate_pressure"] :
        concat([var.metrics_namespace, metric], local.of_service)
      ]
    },
    {
      title = "Problems: unknown sources, unsettled claims, events sent without a claim, plugin faults, unavailable sources"
      stat  = "Sum"
      lines = [
        for metric in ["hookgate_unroutable_total", "hookgate_unsettled_total", "hookgate_unclaimed_total", "hookgate_plugin_faults_total", "hookgate_sources_unavailable"] :
        concat([var.metrics_namespace, metric], local.of_service)
      ]
    },
    {
      title = "Claim store: writes, throttled requests and cache memory usage"
      stat  = "Sum"
      lines = [
        for line in concat(
          [["AWS/DynamoDB", "ConsumedWriteCapacityUnits", "TableName", coalesce(var.table, "none")]],
          [for call in local.write_calls : ["AWS/DynamoDB", "ThrottledRequests", "TableName", coalesce(var.table, "none"), "Operation", call]],
          [for id in var.cache_member_ids : ["AWS/ElastiCache", "DatabaseMemoryUsagePercentage", "CacheClusterId", id]],
        ) : line if !contains(line, "none")
      ]
    },
  ]

  payload_widgets = [
    {
      title = "Payload store per minute: large events, spilled, drained, could not be spilled, errors"
      stat  = "Sum"
      lines = [
        for metric in ["hookgate_large_events_total", "hookgate_spilled_total", "hookgate_spill_drained_total", "hookgate_spill_rejected_total", "hookgate_payload_errors_total"] :
        concat([var.metrics_namespace, metric], local.of_service)
      ]
    },
    {
      title = "Spill: waiting events, age of the oldest in seconds, damaged events"
      stat  = "Maximum"
      lines = [
        for metric in ["hookgate_spill_events", "hookgate_spill_oldest_seconds", "hookgate_spill_damaged"] :
        concat([var.metrics_namespace, metric], local.of_service)
      ]
    },
  ]
}

data "aws_region" "this" {}

resource "aws_cloudwatch_dashboard" "this" {
  dashboard_name = var.name

  dashboard_body = jsonencode({
    widgets = [
      for place, widget in concat(local.widgets, [for widget in local.payload_widgets : widget if var.has_payloads], local.worker_widgets) : {
        type   = "metric"
        x      = 12 * (place % 2)
        y      = 6 * floor(place / 2)
        width  = 12
        height = 6
        properties = {
          title   = widget.title
          stat    = widget.stat
          period  = 60
          region  = local.region
          view    = "timeSeries"
          metrics = widget.lines
        }
      }
    ]
  })
}
