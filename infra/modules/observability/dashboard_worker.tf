# The worker's part of the dashboard.

locals {
  worker_outcomes = ["done", "retried", "backlogged", "drained", "parked", "followed", "dropped", "filtered", "left"]

  # CloudWatch limits the number of metrics in a widget and in a dashboard.
  destinations = [for position, name in flatten(var.worker_service[*].destinations) : name if position < 100]

  # With the management API, a worker need not have destinations of its own.
  worker_widgets = [for widget in local.all_worker_widgets : widget if length(widget.lines) > 0]

  all_worker_widgets = flatten([
    for worker in var.worker_service[*] : [
      {
        title = "Worker: events per minute, by outcome"
        stat  = "Sum"
        lines = [for outcome in local.worker_outcomes : [var.metrics_namespace, "hookgate_worker_events_total", "service", worker.service_name, "outcome", outcome]]
      },
      {
        title = "Worker: average time from receipt to delivery, in seconds"
        stat  = "Average"
        lines = [[var.metrics_namespace, "hookgate_worker_delivery_seconds", "service", worker.service_name]]
      },
      {
        title = "Worker: events in the backlog, by destination"
        stat  = "Maximum"
        lines = [for name in local.destinations : [var.metrics_namespace, "hookgate_worker_backlog_events", "service", worker.service_name, "destination", name]]
      },
      {
        title = "Worker: age of the oldest event in the backlog, in seconds"
        stat  = "Maximum"
        lines = concat(
          [for name in local.destinations : [var.metrics_namespace, "hookgate_worker_backlog_oldest_seconds", "service", worker.service_name, "destination", name]],
          # This series also covers the destinations of the API's tenants.
          var.has_api ? [[var.metrics_namespace, "hookgate_worker_backlog_oldest_seconds", "service", worker.service_name]] : [],
        )
      },
      {
        title = "Worker: destinations that are paused or have an open circuit breaker"
        stat  = "Maximum"
        lines = [for name in local.destinations : [var.metrics_namespace, "hookgate_worker_circuit_open", "service", worker.service_name, "destination", name]]
      },
      {
        title = "Worker: parked keys, parked events, events in flight"
        stat  = "Maximum"
        lines = [
          for metric in ["hookgate_worker_parked_keys", "hookgate_worker_parked_events", "hookgate_worker_in_flight"] :
          [var.metrics_namespace, metric, "service", worker.service_name]
        ]
      },
      {
        title = "Worker problems: failed receives, failed calls to the parking table, expired receipt handles"
        stat  = "Sum"
        lines = [
          for metric in ["hookgate_worker_pull_failures_total", "hookgate_worker_parking_failures_total", "hookgate_worker_receipts_lost_total"] :
          [var.metrics_namespace, metric, "service", worker.service_name]
        ]
      },
      {
        title = "Running workers, and their CPU and memory usage in percent"
        stat  = "Average"
        lines = [
          ["ECS/ContainerInsights", "RunningTaskCount", "ClusterName", var.cluster_name, "ServiceName", worker.service_name],
          ["AWS/ECS", "CPUUtilization", "ClusterName", var.cluster_name, "ServiceName", worker.service_name],
          ["AWS/ECS", "MemoryUtilization", "ClusterName", var.cluster_name, "ServiceName", worker.service_name],
        ]
      },
    ]
  ])
}
