# Two roles: the state machine may run only the migration's task definition and change only the workers' service, and the
# schedule may only start the state machine.

data "aws_caller_identity" "this" {}
data "aws_partition" "this" {}
data "aws_region" "this" {}

data "aws_ecs_task_definition" "this" {
  task_definition = local.task.taskDefinition
}

locals {
  partition = data.aws_partition.this.partition
  account   = data.aws_caller_identity.this.account_id
  region    = one(try(data.aws_region.this[*].region, data.aws_region.this[*].name)) # AWS provider 6 has `region`, 5 has `name`.

  service_arn_prefix = replace(local.task.cluster, ":cluster/", ":service/")

  worker_statements = flatten([
    for workers in var.workers[*] : [
      {
        Sid      = "Workers"
        Effect   = "Allow"
        Action   = ["ecs:UpdateService"]
        Resource = ["${local.service_arn_prefix}/${workers.service_name}"]
      },
      {
        # A target's ARN is random. The call also needs ecs:UpdateService, which limits it to the workers.
        Sid       = "Scaling"
        Effect    = "Allow"
        Action    = ["application-autoscaling:RegisterScalableTarget"]
        Resource  = ["arn:${local.partition}:application-autoscaling:${local.region}:${local.account}:scalable-target/*"]
        Condition = { StringEquals = { "application-autoscaling:service-namespace" = "ecs" } }
      },
    ]
  ])

  assume = {
    for service in ["states", "scheduler"] : service => jsonencode({
      Version = "2012-10-17"
      Statement = [{
        Effect    = "Allow"
        Principal = { Service = "${service}.amazonaws.com" }
        Action    = "sts:AssumeRole"
        Condition = { StringEquals = { "aws:SourceAccount" = local.account } }
      }]
    })
  }
}

resource "aws_iam_role" "state_machine" {
  name               = "${var.name}-${local.region}-migration"
  description        = "Hookgate ${var.name}: stops the workers and runs the migration task"
  assume_role_policy = local.assume.states
  tags               = var.tags
}

resource "aws_iam_role_policy" "state_machine" {
  name = "migration"
  role = aws_iam_role.state_machine.id

  policy = jsonencode({
    Version = "2012-10-17"
    Statement = concat(local.worker_statements, [
      {
        Sid      = "Services"
        Effect   = "Allow"
        Action   = ["ecs:DescribeServices"]
        Resource = [for service in var.services : "${local.service_arn_prefix}/${service.name}"]
      },
      {
        Sid       = "Run"
        Effect    = "Allow"
        Action    = ["ecs:RunTask"]
        Resource  = [local.task.taskDefinition]
        Condition = { ArnEquals = { "ecs:cluster" = local.task.cluster } }
      },
      {
        Sid       = "TaskRoles"
        Effect    = "Allow"
        Action    = ["iam:PassRole"]
        Resource  = [data.aws_ecs_task_definition.this.task_role_arn, data.aws_ecs_task_definition.this.execution_role_arn]
        Condition = { StringEquals = { "iam:PassedToService" = "ecs-tasks.amazonaws.com" } }
      },
      {
        # The wildcard is needed because a task's ARN is only assigned when the task starts.
        Sid      = "Follow"
        Effect   = "Allow"
        Action   = ["ecs:DescribeTasks", "ecs:StopTask"]
        Resource = ["${replace(local.task.cluster, ":cluster/", ":task/")}/*"]
      },
      {
        # Step Functions learns from this managed rule that the task has stopped.
        Sid      = "TaskEvents"
        Effect   = "Allow"
        Action   = ["events:DescribeRule", "events:PutRule", "events:PutTargets"]
        Resource = ["arn:${local.partition}:events:${local.region}:${local.account}:rule/StepFunctionsGetEventsForECSTaskRule"]
      },
      {
        Sid      = "Signal"
        Effect   = "Allow"
        Action   = ["cloudformation:SignalResource"]
        Resource = ["arn:${local.partition}:cloudformation:${local.region}:${local.account}:stack/${var.name}-migration-*"]
      },
    ])
  })
}

resource "aws_iam_role" "schedule" {
  name               = "${var.name}-${local.region}-migration-schedule"
  description        = "Hookgate ${var.name}: starts the migration during an apply"
  assume_role_policy = local.assume.scheduler
  tags               = var.tags
}

resource "aws_iam_role_policy" "schedule" {
  name = "start"
  role = aws_iam_role.schedule.id

  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = ["states:StartExecution"], Resource = [aws_sfn_state_machine.this.arn] }]
  })
}
