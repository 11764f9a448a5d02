# Warns if the queue would not let the worker retry a failing event for `retry.max_age`.
#
# This matters only while the backlog is off, because a failing event then waits in the queue. The plan cannot know
# whether `hookgate migrate` has turned the backlog on, so a conflict does not fail the plan.

locals {
  max_age_seconds = sum(concat([0], module.worker[*].max_age_seconds))

  # A waiting message is received again every 12 hours. Like `hookgate check`, this allows for 10 restarts.
  needed_receives = module.inputs.worker == null ? 0 : ceil(local.max_age_seconds / (12 * 3600)) + 10

  retention_covers_max_age = var.retention_seconds > local.max_age_seconds
  retention_message        = "The queue keeps messages for ${var.retention_seconds} s, but the worker retries an event for ${local.max_age_seconds} s (worker.retry.max_age). While the backlog is off, a long outage would make the worker park events early, in the last tenth of the retention period, so that SQS does not delete them.\nhint: if the backlog is on, ignore this warning. Otherwise raise retention_seconds above ${local.max_age_seconds} (SQS allows 14 days), or set a shorter worker.retry.max_age."

  receives_cover_max_age = module.queue.max_receive_count >= local.needed_receives
  receives_message       = "max_receive_count is ${module.queue.max_receive_count}, but the worker retries an event for ${local.max_age_seconds} s (worker.retry.max_age) and receives it again every 12 hours and at each restart. While the backlog is off, a long outage would turn events into dead letters.\nhint: if the backlog is on, ignore this warning. Otherwise omit max_receive_count (the default with the worker is 100), or set it to at least ${local.needed_receives}."
}

check "max_age" {
  assert {
    condition     = local.retention_covers_max_age
    error_message = local.retention_message
  }

  assert {
    condition     = local.receives_cover_max_age
    error_message = local.receives_message
  }
}
