# Runs the gateways as Fargate tasks that shut down gracefully.
#
# During a deployment, a new task becomes ready and an old task is removed from the load balancer. After the
# deregistration delay, the old task receives SIGTERM and keeps serving for `drain_delay`. It then finishes in-flight
# deliveries (at most one lease), waits for claims to be settled (at most 30 s) and exits. The stop timeout must exceed
# the sum of these times, and Fargate allows at most 120 s.

data "aws_caller_identity" "this" {}
data "aws_partition" "this" {}
data "aws_region" "this" {}

locals {
  partition = data.aws_partition.this.partition
  account   = data.aws_caller_identity.this.account_id
  region    = one(try(data.aws_region.this[*].region, data.aws_region.this[*].name)) # AWS provider 6 has `region`, 5 has `name`.

  # The longest lease (the time a gateway has to process one delivery), and how long shutdown waits for claims to be
  # settled. See crates/app/config-file/src/policy.rs and crates/app/service/src/serving.rs.
  lease_seconds  = 30
  settle_seconds = 30
  stop_seconds   = var.drain_delay_seconds + local.lease_seconds + local.settle_seconds

  # The load balancer detects that a gateway is not ready after two failed health checks, 5 s apart.
  check_seconds   = 5
  checks          = 2
  notices_seconds = local.check_seconds * local.checks

  platform_version = "1.4.0"

  # The memory sizes in MiB that Fargate allows for each CPU size.
  sizes = {
    256   = [512, 1024, 2048]
    512   = range(1024, 4096 + 1, 1024)
    1024  = range(2048, 8192 + 1, 1024)
    2048  = range(4096, 16384 + 1, 1024)
    4096  = range(8192, 30720 + 1, 1024)
    8192  = range(16384, 61440 + 1, 4096)
    16384 = range(32768, 122880 + 1, 8192)
  }

  # Drops log lines when CloudWatch is unavailable, so that logging never blocks deliveries.
  log_options = {
    awslogs-group   = aws_cloudwatch_log_group.gateway.name
    awslogs-region  = local.region
    mode            = "non-blocking"
    max-buffer-size = "25m"
  }

  in_s3 = var.configuration_object != null

  # The volume where the gateway caches the last valid configuration from S3 and the snapshot of the control store. The
  # volume is lost with the task, so a failed gateway container is restarted within the same task.
  config_cache = "config-cache"
  keeps_copy = [
    for name in [local.config_cache] : {
      mountPoints   = [{ sourceVolume = name, containerPath = "/${name}", readOnly = false }]
      restartPolicy = { enabled = true, ignoredExitCodes = [0], restartAttemptPeriod = 300 }
    } if local.in_s3 || var.api != null
  ]

  # With the management API, the configuration also has the worker's sections, which a gateway must not act on.
  role_arguments = var.api == null ? [] : ["--role", "gateway"]

  containers = jsonencode([merge(local.gateway, local.keeps_copy...), merge(local.collector, local.collector_secrets...)])

  gateway = {
    name        = "gateway"
    image       = var.image
    essential   = true
    command     = concat(["--log-format", "json", "serve"], local.role_arguments, ["--config", local.in_s3 ? var.configuration_object.url : "env:HOOKGATE_CONFIG"])
    user        = "65532:65532"
    stopTimeout = var.stop_timeout_seconds
    ulimits     = [{ name = "nofile", softLimit = 65536, hardLimit = 65536 }]
    # The execute-command agent runs as root, needs a writable root filesystem, and leaves zombie processes.
    readonlyRootFilesystem = !var.execute_command
    linuxParameters = merge(
      { capabilities = { drop = var.execute_command ? [] : ["ALL"] } },
      var.execute_command ? { initProcessEnabled = true } : {},
    )
    environment = concat(
      [
        # Nothing reads the digest. It forces new tasks when a setting changes that running gateways cannot reload.
        local.in_s3 ? { name = "HOOKGATE_SECTIONS_DIGEST", value = var.configuration_object.sections_digest } : { name = "HOOKGATE_CONFIG", value = var.configuration },
        { name = "RUST_LOG", value = var.log_filter },
      ],
      [for name, value in var.environment : { name = name, value = value }],
    )
    secrets      = [for name, arn in var.secret_arns : { name = name, valueFrom = arn }]
    portMappings = [for port in concat([var.port, var.admin_port], var.api[*].port) : { containerPort = port, protocol = "tcp" }]
    healthCheck = {
      command     = concat(["CMD", "/hookgate", "health"], local.in_s3 ? ["--admin", "127.0.0.1:${var.admin_port}"] : ["--config", "env:HOOKGATE_CONFIG"])
      interval    = 10
      timeout     = 5
      retries     = 3
      startPeriod = 60
    }
    # ECS stops containers in reverse dependency order, so the collector keeps running during the drain.
    dependsOn = [{ containerName = local.collector.name, condition = "START" }]
    logConfiguration = {
      logDriver = "awslogs"
      options   = merge(local.log_options, { awslogs-stream-prefix = "gateway" })
    }
  }
}

resource "aws_cloudwatch_log_group" "gateway" {
  name              = var.log_group_names.gateway
  retention_in_days = var.log_retention_days
  kms_key_id        = var.kms_key_arn
  tags              = var.tags
}

resource "aws_ecs_cluster" "this" {
  name = var.name
  tags = var.tags

  setting {
    name  = "containerInsights"
    value = "enabled"
  }
}

resource "aws_ecs_task_definition" "this" {
  family                   = var.name
  requires_compatibilities = ["FARGATE"]
  network_mode             = "awsvpc"
  cpu                      = var.cpu
  memory                   = var.memory
  execution_role_arn       = aws_iam_role.execution.arn
  task_role_arn            = aws_iam_role.task.arn
  container_definitions    = local.containers
  tags                     = var.tags

  runtime_platform {
    operating_system_family = "LINUX"
    cpu_architecture        = var.architecture
  }

  dynamic "volume" {
    for_each = local.keeps_copy

    content {
      name                = local.config_cache
      configure_at_launch = false
    }
  }

  lifecycle {
    precondition {
      condition     = length(local.containers) <= 65536
      error_message = "The container definitions need ${length(local.containers)} bytes, but a task definition is limited to 65536.\nhint: set configuration_object to store the configuration in S3, and name secrets by reference."
    }

    precondition {
      condition     = var.stop_timeout_seconds > local.stop_seconds
      error_message = "A stop timeout of ${var.stop_timeout_seconds} s would kill gateways that are still draining. It must exceed ${local.stop_seconds} s: drain_delay (${var.drain_delay_seconds} s) + the longest lease (${local.lease_seconds} s) + ${local.settle_seconds} s for settling claims.\nhint: raise stop_timeout_seconds (Fargate allows 120 s), or lower drain_delay_seconds."
    }

    precondition {
      condition     = var.drain_delay_seconds >= local.notices_seconds
      error_message = "With a drain_delay of ${var.drain_delay_seconds} s, gateways would stop before the load balancer detects that they are not ready. Detection takes ${local.notices_seconds} s: ${local.checks} failed health checks, ${local.check_seconds} s apart.\nhint: use at least ${local.notices_seconds} s."
    }

    precondition {
      condition     = try(contains(local.sizes[var.cpu], var.memory), false)
      error_message = "Fargate does not support tasks with ${var.cpu} CPU units and ${var.memory} MiB.\nhint: ${try("with ${var.cpu} units use one of ${join(", ", local.sizes[var.cpu])} MiB", "use 256, 512, 1024, 2048, 4096, 8192 or 16384 CPU units")}."
    }
  }
}

resource "aws_ecs_service" "this" {
  #checkov:skip=CKV_AWS_332:1.4.0 is the latest version. Pinning it prevents a change under a running service

  name                               = var.name
  cluster                            = aws_ecs_cluster.this.id
  task_definition                    = aws_ecs_task_definition.this.arn
  launch_type                        = "FARGATE"
  platform_version                   = local.platform_version
  desired_count                      = var.min_tasks
  deployment_minimum_healthy_percent = 100
  deployment_maximum_percent         = 200
  health_check_grace_period_seconds  = 60
  enable_execute_command             = var.execute_command
  propagate_tags                     = "SERVICE"
  tags                               = var.tags

  deployment_circuit_breaker {
    enable   = true
    rollback = true
  }

  network_configuration {
    subnets          = var.task_subnet_ids
    security_groups  = concat([aws_security_group.gateway.id], var.history[*].security_group_id)
    assign_public_ip = false
  }

  load_balancer {
    target_group_arn = aws_lb_target_group.this.arn
    container_name   = local.gateway.name
    container_port   = var.port
  }

  dynamic "load_balancer" {
    for_each = aws_lb_target_group.api

    content {
      target_group_arn = load_balancer.value.arn
      container_name   = local.gateway.name
      container_port   = load_balancer.value.port
    }
  }

  lifecycle {
    # Autoscaling manages the task count.
    ignore_changes = [desired_count]
  }

  depends_on = [
    var.after,
    aws_lb_listener.this,
    aws_lb_listener.api,
    aws_vpc_security_group_egress_rule.api_to_gateways,
    aws_vpc_security_group_ingress_rule.from_api,
    aws_iam_role_policy.execution,
    aws_iam_role_policy.task,
    aws_vpc_security_group_egress_rule.aws,
    module.egress,
  ]
}
