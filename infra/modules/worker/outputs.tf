output "toml" {
  description = "The deployed worker configuration. Save it to a file to validate it with `hookgate check --role worker --config FILE`. With `api`, it is the gateways' configuration."
  value       = local.tomls.worker
}

output "parked_toml" {
  description = "The worker configuration without secrets. Together with `operator_policy`, it is sufficient for `hookgate parked`, and `destinations pause` and `resume`."
  value       = module.toml["parked"].toml
}

output "operator_toml" {
  description = "The destinations and routes without secrets. Append this and `parking_toml` to a gateway configuration that lacks them, for `hookgate parked`, and `destinations pause` and `resume`."
  value       = module.toml["operator"].toml
}

output "shared_toml" {
  description = "The worker's sections for a configuration that it shares with the gateways, for `api.worker_toml` in modules/configuration."
  value       = local.shared_toml
}

output "parking_toml" {
  description = "The section `[parking]`, for `parking.toml` in modules/configuration."
  value       = local.tables.parking
}

output "parking_statements" {
  description = "IAM statements that give access to the parking table. With the management API, the gateways need them too."
  value       = module.parking.statements
}

output "parking_read_statements" {
  description = "IAM statements that let the gateways only read the parking table, for `max_backlog`, `max_stored` and shared rates."
  value       = local.parking_read_statements
}

output "rate_sharing_statements" {
  description = "IAM statements that let the gateways write their shares of rates, and nothing else. They also need `parking_read_statements`."
  value       = local.rate_sharing_statements
}

output "service_name" {
  description = "Name of the ECS service, which is also the `service` label of the worker's metrics."
  value       = aws_ecs_service.this.name
}

output "destination_names" {
  description = "The destinations that the workers deliver to, without those of the management API's tenants."
  value       = local.destinations_of.worker
}

output "security_group_id" {
  description = "The security group of the workers and the relay."
  value       = aws_security_group.worker.id
}

output "table" {
  description = "The parking table's name, for `parking.table`."
  value       = module.parking.table
}

output "table_arn" {
  description = "The parking table's ARN."
  value       = module.parking.arn
}

output "task_role_arn" {
  description = "ARN of the worker's task role."
  value       = aws_iam_role.task.arn
}

output "task_policy" {
  description = "IAM policy (JSON) of the worker's task role."
  value       = aws_iam_role_policy.task.policy
}

output "operator_policy" {
  description = "IAM policy (JSON) that an operator needs to run `hookgate parked`, and `destinations pause` and `resume`."
  value       = jsonencode({ Version = "2012-10-17", Statement = module.parking.statements })
}

output "execution_policy" {
  description = "IAM policy (JSON) of the task execution role, which Fargate uses to start tasks."
  value       = aws_iam_role_policy.execution.policy
}

output "relay_toml" {
  description = "The deployed relay configuration, or null without a relay."
  value       = lookup(local.tomls, "relay", null)
}

output "relay_task_role_arn" {
  description = "ARN of the relay's task role, or null without a relay."
  value       = one(aws_iam_role.relay[*].arn)
}

output "relay_task_policy" {
  description = "IAM policy (JSON) of the relay's task role, or null without a relay."
  value       = one(aws_iam_role_policy.relay[*].policy)
}

output "migrate_tasks" {
  description = "Inputs for `aws ecs run-task --cli-input-json` that run `hookgate migrate`, keyed by `worker` and, with a relay, `relay`. The worker's task also migrates the parking table, the history and the control store."
  value       = local.migrate_tasks

  # These tasks can start before the services exist.
  depends_on = [
    aws_iam_role_policy.execution,
    aws_iam_role_policy.task,
    aws_vpc_security_group_egress_rule.tls,
    aws_vpc_security_group_egress_rule.proxy,
    aws_vpc_security_group_egress_rule.database,
    aws_vpc_security_group_egress_rule.database_group,
    module.egress,
  ]
}

output "needed_variables" {
  description = "The names of the secrets that the worker and the relay receive."
  value       = local.needed
}

output "alarm_names" {
  description = "Full CloudWatch alarm names, keyed by short name."
  value       = { for name, alarm in aws_cloudwatch_metric_alarm.this : name => alarm.alarm_name }
}

output "max_age_seconds" {
  description = "`retry.max_age` in seconds."
  value       = module.max_age.seconds

  precondition {
    condition     = try(module.max_age.seconds > 0, false)
    error_message = "retry.max_age is ${jsonencode(var.retry.max_age)}, which is not a positive duration.\nhint: give each number a lower-case unit, as in \"3days\" or \"1day 12h\"."
  }
}

output "scaling" {
  description = "The `min_tasks` and `max_tasks` of the workers, and the `max_in_flight` from which autoscaling computes their load."
  value = {
    min_tasks     = aws_appautoscaling_target.this.min_capacity
    max_tasks     = aws_appautoscaling_target.this.max_capacity
    max_in_flight = local.max_in_flight
  }
}

output "alarm_thresholds" {
  description = "The value above which each alarm fires, keyed like `alarm_names`."
  value       = { for name, alarm in aws_cloudwatch_metric_alarm.this : name => alarm.threshold }
}
