output "state_machine_arn" {
  description = "The state machine whose executions run the migration."
  value       = aws_sfn_state_machine.this.arn
}

output "completed" {
  description = "A value that is available only after the migration has succeeded, for `after` in modules/service and modules/worker."
  value       = one(aws_cloudformation_stack.this[*].id)
}
