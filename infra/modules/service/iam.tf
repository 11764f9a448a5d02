# Two roles: the gateway's task role, and the execution role that Fargate uses to fetch images and secrets and to write
# logs.

locals {
  assume = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { Service = "ecs-tasks.amazonaws.com" }
      Action    = "sts:AssumeRole"
      Condition = {
        StringEquals = { "aws:SourceAccount" = local.account }
        # The wildcard is needed because a task's ARN is only assigned when the task starts.
        ArnLike = { "aws:SourceArn" = "arn:${local.partition}:ecs:${local.region}:${local.account}:*" }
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

  task_statements = concat(var.task_statements, flatten(var.payloads[*].gateway_statements), flatten(var.history[*].task_statements), local.execute_statements, [
    {
      Sid      = "Metrics"
      Effect   = "Allow"
      Action   = ["logs:CreateLogStream", "logs:PutLogEvents"]
      Resource = ["${aws_cloudwatch_log_group.metrics.arn}:log-stream:${local.metrics_stream}"]
    },
  ])

  execution_statements = concat(
    [
      {
        Sid    = "Log"
        Effect = "Allow"
        Action = ["logs:CreateLogStream", "logs:PutLogEvents"]
        # The suffix of a log stream's name is only assigned when its task starts.
        Resource = [for name in ["gateway", "collector"] : "${aws_cloudwatch_log_group.gateway.arn}:log-stream:${name}/*"]
      },
    ],
    [
      for arns in [values(var.secret_arns)] : {
        Sid      = "Secrets"
        Effect   = "Allow"
        Action   = ["secretsmanager:GetSecretValue"]
        Resource = sort(distinct(arns))
      } if length(arns) > 0
    ],
    [
      for arns in [values(var.secret_arns)] : {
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
  name               = "${var.name}-${local.region}-gateway"
  description        = "What Hookgate ${var.name} may do: claim, send, and tell its metrics"
  assume_role_policy = local.assume
  tags               = var.tags
}

resource "aws_iam_role_policy" "task" {
  name   = "gateway"
  role   = aws_iam_role.task.id
  policy = jsonencode({ Version = "2012-10-17", Statement = local.task_statements })
}

resource "aws_iam_role" "execution" {
  name               = "${var.name}-${local.region}-execution"
  description        = "How Fargate starts Hookgate ${var.name}: image, secrets, log"
  assume_role_policy = local.assume
  tags               = var.tags
}

resource "aws_iam_role_policy" "execution" {
  name   = "execution"
  role   = aws_iam_role.execution.id
  policy = jsonencode({ Version = "2012-10-17", Statement = local.execution_statements })
}
