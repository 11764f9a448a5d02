# Scales the workers between `tasks` and `max_tasks`, on CPU and on the events in flight, whichever needs more tasks.
# A removed task drains first.

variable "max_tasks" {
  description = "Maximum number of worker tasks. By default it equals `tasks`, so the workers do not scale. Each task applies a destination's whole `max_concurrent`, and its whole `max_per_second` unless rates are shared."
  type        = number
  default     = null

  validation {
    condition     = var.max_tasks == null ? true : var.max_tasks >= var.tasks && floor(var.max_tasks) == var.max_tasks
    error_message = "The workers' max_tasks must be a whole number of at least tasks (${var.tasks}).\nhint: raise max_tasks, or omit it for a fixed number of workers."
  }
}

locals {
  max_tasks = coalesce(var.max_tasks, var.tasks)
  is_scaled = local.max_tasks > var.tasks

  # A key of `settings` replaces that of `queue`. 100 is the worker's default.
  max_in_flight = coalesce(
    one([for entry in var.settings.entries : tonumber(entry.value) if entry.table == "worker" && entry.key == "max_in_flight"]),
    var.queue.max_in_flight,
    100,
  )

  # Stopping a worker can repeat deliveries, and a new one needs minutes to start, so spare workers are kept for a while.
  scale_in_seconds  = 900
  scale_out_seconds = 120

  in_flight_inputs = {
    in_flight = { name = "hookgate_worker_in_flight", stat = "Average" }
    failures  = { name = "hookgate_worker_parking_failures_total", stat = "Sum" }
  }
}

# The service ignores changes to its desired count, so even a fixed number of workers needs this target: registering it
# moves the count into the range.
resource "aws_appautoscaling_target" "this" {
  service_namespace  = "ecs"
  resource_id        = "service/${var.cluster_name}/${aws_ecs_service.this.name}"
  scalable_dimension = "ecs:service:DesiredCount"
  min_capacity       = var.tasks
  max_capacity       = local.max_tasks
  tags               = var.tags
}

resource "aws_appautoscaling_policy" "cpu" {
  count = local.is_scaled ? 1 : 0

  name               = "${local.service_name}-cpu"
  policy_type        = "TargetTrackingScaling"
  service_namespace  = aws_appautoscaling_target.this.service_namespace
  resource_id        = aws_appautoscaling_target.this.resource_id
  scalable_dimension = aws_appautoscaling_target.this.scalable_dimension

  target_tracking_scaling_policy_configuration {
    target_value       = 60
    scale_in_cooldown  = local.scale_in_seconds
    scale_out_cooldown = local.scale_out_seconds

    predefined_metric_specification {
      predefined_metric_type = "ECSServiceAverageCPUUtilization"
    }
  }
}

# Messages wait for a worker when all slots (`max_in_flight`) are taken. The depth and the age of the queue or a backlog
# would also grow for one blocked key or a paused destination, which no number of workers can help.
resource "aws_appautoscaling_policy" "in_flight" {
  count = local.is_scaled ? 1 : 0

  name               = "${local.service_name}-in-flight"
  policy_type        = "TargetTrackingScaling"
  service_namespace  = aws_appautoscaling_target.this.service_namespace
  resource_id        = aws_appautoscaling_target.this.resource_id
  scalable_dimension = aws_appautoscaling_target.this.scalable_dimension

  target_tracking_scaling_policy_configuration {
    target_value       = 70
    scale_in_cooldown  = local.scale_in_seconds
    scale_out_cooldown = local.scale_out_seconds

    customized_metric_specification {
      dynamic "metrics" {
        for_each = local.in_flight_inputs

        content {
          id          = metrics.key
          return_data = false

          metric_stat {
            stat = metrics.value.stat

            metric {
              namespace   = var.metrics_namespace
              metric_name = metrics.value.name

              dimensions {
                name  = "service"
                value = local.service_name
              }
            }
          }
        }
      }

      # While the parking table fails, events that cannot be delivered keep their slots, and would fill every new worker
      # too. The result is then 0, which leaves scaling to the CPU.
      metrics {
        id          = "used"
        label       = "Percentage of the slots in use"
        expression  = "IF(failures > 0, 0, 100 * in_flight / ${local.max_in_flight})"
        return_data = true
      }
    }
  }
}
