# Two roles: the worker's task role, and the execution role that Fargate uses to fetch images and secrets and to write
# logs.

locals {
  assume = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { Service = "ecs-tasks.amazonaws.com" }
      Action    = "sts:AssumeRole"
      Condition = {
        StringEquals = { "aws:SourceAccount" = data.aws_caller_identity.this.account_id }
        # The wildcard is needed because a task's ARN is only assigned when the task starts.
        ArnLike = { "aws:SourceArn" = "arn:${data.aws_partition.this.partition}:ecs:${local.region}:${data.aws_caller_identity.this.account_id}:*" }
      }
    }]
  })

  # These actions do not support resource-level permissions.
  execute_statements = !var.execute_command ? [] : [{
    Sid      = "ExecuteCommand"
    Effect   = "Allow"
    Action   = ["ssmmessages:CreateControlChannel", "ssmmessages:CreateDataChannel", "ssmmessages:OpenControlChannel", "ssmmessages:OpenDataChannel"]
    Resource = ["*"]
  }]

  metrics_statement = {
    Sid      = "Metrics"
    Effect   = "Allow"
    Action   = ["logs:CreateLogStream", "logs:PutLogEvents"]
    Resource = ["${aws_cloudwatch_log_group.metrics.arn}:log-stream:${local.metrics_stream}"]
  }

  # The pattern admits no wildcards or policy variables, because the stage becomes part of an ARN.
  stage_pattern = "^s3://([a-z0-9][a-z0-9.-]+[a-z0-9](?:/[A-Za-z0-9_.-]+)*)/?$"
  stages = flatten([
    for table in flatten([[for destination in values(var.destinations) : destination.merge[*]], var.settings.stages]) :
    try([{ path = regex(local.stage_pattern, table.stage)[0], region = coalesce(table.region, local.region) }], [])
  ])

  stage_statements = concat(
    [
      for stages in [local.stages] : {
        # The worker writes each file with one request, and never reads, lists or deletes files.
        Sid      = "Stage"
        Effect   = "Allow"
        Action   = ["s3:PutObject"]
        Resource = distinct([for stage in stages : "arn:${data.aws_partition.this.partition}:s3:::${stage.path}/*"])
      } if length(stages) > 0
    ],
    [
      for stages in [local.stages] : {
        Sid       = "StageKey"
        Effect    = "Allow"
        Action    = ["kms:GenerateDataKey"]
        Resource  = var.destination_key_arns
        Condition = { StringEquals = { "kms:ViaService" = distinct([for stage in stages : "s3.${stage.region}.amazonaws.com"]) } }
      } if length(stages) > 0 && length(var.destination_key_arns) > 0
    ],
  )

  task_statements = concat(module.parking.statements, local.execute_statements, local.stage_statements, local.send_statements.worker, var.secret_statements, flatten(var.payloads[*].worker_statements), flatten(var.history[*].task_statements), flatten(var.api_configuration[*].task_statements), [
    {
      # Allows exactly the API calls in crates/storage/aws/src/broker.rs.
      Sid    = "Receive"
      Effect = "Allow"
      Action = [
        "sqs:ChangeMessageVisibility",
        "sqs:DeleteMessage",
        "sqs:GetQueueAttributes",
        "sqs:ReceiveMessage",
      ]
      Resource = concat([var.queue_arn, var.dead_letter_arn], [for queue in var.separate_queues : [queue.arn, queue.dead_letter_arn]]...)
    },
    {
      # SQS decrypts messages on behalf of the receiver, so the receiver needs this permission.
      Sid       = "Key"
      Effect    = "Allow"
      Action    = ["kms:Decrypt"]
      Resource  = [var.kms_key_arn]
      Condition = { StringEquals = { "kms:ViaService" = "sqs.${local.region}.amazonaws.com" } }
    },
    local.metrics_statement,
  ])

  execution_statements = concat(
    [
      {
        Sid    = "Log"
        Effect = "Allow"
        Action = ["logs:CreateLogStream", "logs:PutLogEvents"]
        # The suffix of a log stream's name is only assigned when its task starts.
        Resource = [for name in concat(keys(local.services), ["collector"]) : "${aws_cloudwatch_log_group.worker.arn}:log-stream:${name}/*"]
      },
    ],
    [
      for arns in [values(local.secret_arns)] : {
        Sid      = "Secrets"
        Effect   = "Allow"
        Action   = ["secretsmanager:GetSecretValue"]
        Resource = sort(distinct(arns))
      } if length(arns) > 0
    ],
    [
      for arns in [values(local.secret_arns)] : {
        Sid       = "SecretsKey"
        Effect    = "Allow"
        Action    = ["kms:Decrypt"]
        Resource  = sort(distinct(concat([var.kms_key_arn], var.secret_key_arns)))
        Condition = { StringEquals = { "kms:ViaService" = "secretsmanager.${local.region}.amazonaws.com" } }
      } if length(arns) > 0
    ],
    [
      for arn in var.repository_arns : {
        Sid      = "Image${index(var.repository_arns, arn)}"
        Effect   = "Allow"
        Action   = ["ecr:BatchCheckLayerAvailability", "ecr:BatchGetImage", "ecr:GetDownloadUrlForLayer"]
        Resource = [arn]
      }
    ],
    [
      for arns in [var.repository_arns] : {
        # This action does not support resource-level permissions.
        Sid      = "ImageLogin"
        Effect   = "Allow"
        Action   = ["ecr:GetAuthorizationToken"]
        Resource = ["*"]
      } if length(arns) > 0
    ],
  )
}

resource "aws_iam_role" "task" {
  name               = "${var.name}-${local.region}-worker"
  description        = "What the worker of Hookgate ${var.name} may do: receive, park, and tell its metrics"
  assume_role_policy = local.assume
  tags               = var.tags
}

resource "aws_iam_role_policy" "task" {
  name   = "worker"
  role   = aws_iam_role.task.id
  policy = jsonencode({ Version = "2012-10-17", Statement = local.task_statements })
}

resource "aws_iam_role" "execution" {
  name               = "${var.name}-${local.region}-worker-execution"
  description        = "How Fargate starts the worker of Hookgate ${var.name}: image, secrets, log"
  assume_role_policy = local.assume
  tags               = var.tags
}

resource "aws_iam_role_policy" "execution" {
  name   = "execution"
  role   = aws_iam_role.execution.id
  policy = jsonencode({ Version = "2012-10-17", Statement = local.execution_statements })
}
