# Runs the worker as Fargate tasks that deliver events from the queue to their destinations, in order per ordering key.
#
# Any number of tasks can run concurrently, because they park failed events in a shared table. Tasks accept no inbound
# connections. The admin listener is on the loopback interface, for the health check and the collector.
#
# On SIGTERM, a task stops receiving messages, continues in-flight events for `worker.drain`, and releases unfinished
# messages to the queue. The stop timeout must be longer than that, and Fargate allows at most 120 s.

data "aws_caller_identity" "this" {}
data "aws_partition" "this" {}
data "aws_region" "this" {}

locals {
  region = one(try(data.aws_region.this[*].region, data.aws_region.this[*].name)) # AWS provider 6 has `region`, 5 has `name`.

  service_name = "${var.name}-worker"

  # What differs between the tasks of the worker and those of the optional relay.
  services = merge(
    { worker = { name = local.service_name, command = ["serve", "--role", "worker"], stop_seconds = var.stop_timeout_seconds } },
    { for relay in var.relay[*] : "relay" => { name = local.relay_name, command = ["relay"], stop_seconds = local.relay_stop_seconds } },
  )

  config_arguments = { worker = local.api_object == null ? "env:HOOKGATE_CONFIG" : local.api_object.url, relay = "env:HOOKGATE_CONFIG" }

  # Only the task's own containers need the admin listener.
  admin_listen = "127.0.0.1:${var.admin_port}"

  # Time allowed for releasing unfinished messages after `worker.drain`. At most `max_in_flight` messages are released,
  # one at a time.
  give_back_seconds = 10
  stop_seconds      = var.drain_seconds + local.give_back_seconds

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

  # Drops log lines when CloudWatch is unavailable, so that logging never blocks event delivery.
  log_options = {
    awslogs-group   = aws_cloudwatch_log_group.worker.name
    awslogs-region  = local.region
    mode            = "non-blocking"
    max-buffer-size = "25m"
  }

  containers = {
    for key, service in local.services : key => {
      name        = key
      image       = var.image
      essential   = true
      command     = concat(["--log-format", "json"], service.command, ["--config", local.config_arguments[key]])
      user        = "65532:65532"
      stopTimeout = service.stop_seconds
      ulimits     = [{ name = "nofile", softLimit = 65536, hardLimit = 65536 }]
      # The execute-command agent runs as root, needs a writable root filesystem, and leaves zombie processes.
      readonlyRootFilesystem = !var.execute_command
      linuxParameters = merge(
        { capabilities = { drop = var.execute_command ? [] : ["ALL"] } },
        var.execute_command ? { initProcessEnabled = true } : {},
      )
      environment = concat(
        [
          # Nothing reads the digest. It forces new tasks when a setting changes that running workers cannot reload.
          key == "worker" && local.api_object != null ? { name = "HOOKGATE_SECTIONS_DIGEST", value = local.api_object.sections_digest } : { name = "HOOKGATE_CONFIG", value = local.tomls[key] },
          { name = "HOOKGATE_LOG", value = var.log_filter },
        ],
        [for name, value in var.environment : { name = name, value = value } if key == "worker"],
      )
      secrets = local.container_secrets[key]
      # Checks only that the process is alive. A restart would not fix an unreachable queue.
      healthCheck = {
        command     = ["CMD", "/hookgate", "health", "--live", "--admin", local.admin_listen]
        interval    = 10
        timeout     = 5
        retries     = 3
        startPeriod = 60
      }
      # ECS stops containers in reverse dependency order, so the collector keeps running during the drain.
      dependsOn = [{ containerName = local.collectors[key].name, condition = "START" }]
      logConfiguration = {
        logDriver = "awslogs"
        options   = merge(local.log_options, { awslogs-stream-prefix = key })
      }
    }
  }
}

resource "aws_cloudwatch_log_group" "worker" {
  name              = var.log_group_names.worker
  retention_in_days = var.log_retention_days
  kms_key_id        = var.kms_key_arn
  tags              = var.tags
}

# This security group deliberately allows no inbound traffic.
resource "aws_security_group" "worker" {
  name        = local.service_name
  description = "Hookgate ${var.name}: the workers"
  vpc_id      = var.vpc_id
  tags        = var.tags
}

resource "aws_vpc_security_group_egress_rule" "tls" {
  for_each = toset(var.egress_cidrs)

  security_group_id = aws_security_group.worker.id
  description       = "AWS and destinations, over TLS"
  cidr_ipv4         = each.value
  ip_protocol       = "tcp"
  from_port         = 443
  to_port           = 443
}

resource "aws_vpc_security_group_egress_rule" "proxy" {
  # AWS rejects duplicate rules, so this omits any that `tls` already has.
  for_each = {
    for rule in distinct(flatten([for proxy in var.proxy_egress : [for cidr in proxy.cidrs : { cidr = cidr, port = proxy.port }]])) :
    "${rule.cidr}:${rule.port}" => rule if !(rule.port == 443 && contains(var.egress_cidrs, rule.cidr))
  }

  security_group_id = aws_security_group.worker.id
  description       = "A proxy for destinations"
  cidr_ipv4         = each.value.cidr
  ip_protocol       = "tcp"
  from_port         = each.value.port
  to_port           = each.value.port
}

module "egress" {
  source = "../egress"

  security_group_id = aws_security_group.worker.id
  region            = local.region
  cidrs             = var.egress_cidrs
  prefix_lists      = var.egress_prefix_lists
  collector_image   = var.collector_image
}

resource "aws_ecs_task_definition" "this" {
  family                   = local.service_name
  requires_compatibilities = ["FARGATE"]
  network_mode             = "awsvpc"
  cpu                      = var.cpu
  memory                   = var.memory
  execution_role_arn       = aws_iam_role.execution.arn
  task_role_arn            = aws_iam_role.task.arn
  container_definitions    = local.worker_containers
  tags                     = var.tags

  runtime_platform {
    operating_system_family = "LINUX"
    cpu_architecture        = var.architecture
  }

  dynamic "volume" {
    for_each = var.api[*].image

    content {
      name                = local.config_cache
      configure_at_launch = false
    }
  }

  lifecycle {
    precondition {
      condition     = local.has_api ? length(local.worker_containers) <= 65536 : true
      error_message = "The worker's container definitions need ${length(local.worker_containers)} bytes, but a task definition is limited to 65536.\nhint: set configuration_object to store the configuration in S3."
    }

    precondition {
      condition     = var.stop_timeout_seconds > local.stop_seconds
      error_message = "A stop timeout of ${var.stop_timeout_seconds} s would kill workers that are still draining. It must exceed ${local.stop_seconds} s: drain_seconds (${var.drain_seconds} s) + ${local.give_back_seconds} s for releasing messages.\nhint: raise stop_timeout_seconds (Fargate allows 120 s), or lower drain_seconds."
    }

    precondition {
      condition     = try(contains(local.sizes[var.cpu], var.memory), false)
      error_message = "Fargate does not support tasks with ${var.cpu} CPU units and ${var.memory} MiB.\nhint: ${try("with ${var.cpu} units use one of ${join(", ", local.sizes[var.cpu])} MiB", "use 256, 512, 1024, 2048, 4096, 8192 or 16384 CPU units")}."
    }

    precondition {
      condition     = length(join("\n", local.bodies.worker)) <= 49152 && local.task_bytes.worker <= 65536
      error_message = "The configuration is too large. Its databases, destinations and routes need ${length(join("\n", local.bodies.worker))} of 49152 bytes. It is passed in an environment variable, and with escaped quotes and secrets, the task definition needs at least ${local.task_bytes.worker} of 65536 bytes.\nhint: use patterns in routes, or run two workers with separate queues."
    }
  }
}

resource "aws_ecs_service" "this" {
  #checkov:skip=CKV_AWS_332:1.4.0 is the latest version. Pinning it prevents a change under a running service

  name                               = local.service_name
  cluster                            = var.cluster_arn
  task_definition                    = aws_ecs_task_definition.this.arn
  launch_type                        = "FARGATE"
  platform_version                   = local.platform_version
  desired_count                      = var.tasks
  deployment_minimum_healthy_percent = 100
  deployment_maximum_percent         = 200
  enable_execute_command             = var.execute_command
  propagate_tags                     = "SERVICE"
  tags                               = var.tags

  deployment_circuit_breaker {
    enable   = true
    rollback = true
  }

  network_configuration {
    subnets          = var.task_subnet_ids
    security_groups  = concat([aws_security_group.worker.id], var.history[*].security_group_id)
    assign_public_ip = false
  }

  lifecycle {
    # Autoscaling owns the count once the service exists. See scaling.tf.
    ignore_changes = [desired_count]
  }

  depends_on = [
    var.after,
    aws_iam_role_policy.execution,
    aws_iam_role_policy.task,
    aws_vpc_security_group_egress_rule.tls,
    aws_vpc_security_group_egress_rule.proxy,
    aws_vpc_security_group_egress_rule.database,
    aws_vpc_security_group_egress_rule.database_group,
    aws_vpc_security_group_egress_rule.kafka,
    aws_vpc_security_group_egress_rule.kafka_group,
    module.egress,
  ]
}
