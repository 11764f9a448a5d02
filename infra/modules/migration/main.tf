# Runs `hookgate migrate` while the workers are stopped, and makes the apply wait for the result.

locals {
  task        = jsondecode(var.task)
  network     = local.task.networkConfiguration.awsvpcConfiguration
  command     = local.task.overrides.containerOverrides[0]
  vpc_options = { Subnets = local.network.subnets, SecurityGroups = local.network.securityGroups, AssignPublicIp = local.network.assignPublicIp }

  # No service has an empty name, so without `workers`, the state machine finds none to stop.
  workers         = coalesce(var.workers, { service_name = "", min_tasks = 0, stop_timeout_seconds = 0 })
  worker_service  = { Cluster = local.task.cluster, Service = local.workers.service_name }
  active_services = "$states.result.Services[Status = 'ACTIVE']"
  active_workers  = "$states.result.Services[Status = 'ACTIVE' and ServiceName = '${local.workers.service_name}']"

  api_call = { Type = "Task", Retry = [{ ErrorEquals = ["States.ALL"], IntervalSeconds = 2, MaxAttempts = 4 }] }
  sdk      = "arn:${local.partition}:states:::aws-sdk"

  # After an error, the workers must still be started, and the apply must still get the result.
  on_error = {
    for next in ["CheckStopped", "ResumeScaling", "CheckCaller"] : next => { ErrorEquals = ["States.ALL"], Assign = { failed = true }, Next = next }
  }

  scaling = {
    for is_suspended in [true, false] : is_suspended ? "suspend" : "resume" => merge(local.api_call, {
      Resource = "${local.sdk}:applicationautoscaling:registerScalableTarget"
      Arguments = {
        ServiceNamespace  = "ecs"
        ScalableDimension = "ecs:service:DesiredCount"
        ResourceId        = "service/${basename(local.task.cluster)}/${local.workers.service_name}"
        SuspendedState    = { for kind in ["DynamicScalingIn", "DynamicScalingOut", "ScheduledScaling"] : "${kind}Suspended" => is_suspended }
      }
    })
  }
  # This error means that the service has no scalable target.
  not_scaled = ["ApplicationAutoScaling.ValidationException"]

  states = {
    Start = {
      Type = "Pass"
      Assign = {
        stack       = "{% $exists($states.input.stack) ? $states.input.stack : '' %}"
        installed   = true
        has_workers = false
        migrated    = false
        failed      = false
        polls       = 0
      }
      Next = "DescribeServices"
    }
    DescribeServices = merge(local.api_call, {
      Resource  = "${local.sdk}:ecs:describeServices"
      Arguments = { Cluster = local.task.cluster, Services = [for service in var.services : service.name] }
      Assign = {
        installed   = "{% $count(${local.active_services}) > 0 %}"
        has_workers = "{% $count(${local.active_workers}) > 0 %}"
        tasks       = "{% $max([${local.workers.min_tasks}, ${local.active_workers}.DesiredCount]) %}"
      }
      Catch = [local.on_error.CheckCaller]
      Next  = "CheckWorkers"
    })
    CheckWorkers = { Type = "Choice", Choices = [{ Condition = "{% $has_workers %}", Next = "SuspendScaling" }], Default = "Migrate" }

    SuspendScaling = merge(local.scaling.suspend, {
      Catch = [{ ErrorEquals = local.not_scaled, Next = "StopWorkers" }, local.on_error.ResumeScaling]
      Next  = "StopWorkers"
    })
    StopWorkers = merge(local.api_call, {
      Resource  = "${local.sdk}:ecs:updateService"
      Arguments = merge(local.worker_service, { DesiredCount = 0 })
      Catch     = [local.on_error.CheckStopped]
      Next      = "Poll"
    })

    # Waits until the service has one deployment and no tasks: first after StopWorkers, and again after DeployWorkers.
    Poll = { Type = "Wait", Seconds = 5, Assign = { polls = "{% $polls + 1 %}" }, Next = "DescribeWorkers" }
    DescribeWorkers = merge(local.api_call, {
      Resource  = "${local.sdk}:ecs:describeServices"
      Arguments = { Cluster = local.task.cluster, Services = [local.workers.service_name] }
      Assign    = { idle = "{% $count($states.result.Services[0].Deployments) = 1 and $states.result.Services[0].RunningCount + $states.result.Services[0].PendingCount = 0 %}" }
      Catch     = [local.on_error.CheckStopped]
      Next      = "CheckIdle"
    })
    CheckIdle = {
      Type = "Choice"
      Choices = [
        { Condition = "{% $idle and $migrated %}", Next = "StartWorkers" },
        { Condition = "{% $idle %}", Next = "WaitForDrain" },
        { Condition = "{% $polls < 120 %}", Next = "Poll" },
      ]
      Default = "TimedOut"
    }
    TimedOut = { Type = "Pass", Assign = { failed = true }, Next = "StartWorkers" }
    # ECS no longer counts a task that is draining.
    WaitForDrain = { Type = "Wait", Seconds = local.workers.stop_timeout_seconds, Next = "Migrate" }

    Migrate = {
      Type = "Task"
      # This integration waits for the task, and fails if its essential container exits with an error.
      Resource = "arn:${local.partition}:states:::ecs:runTask.sync"
      Arguments = {
        Cluster              = local.task.cluster
        TaskDefinition       = local.task.taskDefinition
        LaunchType           = local.task.launchType
        PlatformVersion      = local.task.platformVersion
        NetworkConfiguration = { AwsvpcConfiguration = local.vpc_options }
        Overrides            = { ContainerOverrides = [{ Name = local.command.name, Command = local.command.command }] }
      }
      TimeoutSeconds = 3600
      Assign         = { migrated = true }
      Retry          = [{ ErrorEquals = ["States.ALL"], IntervalSeconds = 10, MaxAttempts = 1 }]
      # A first installation may still lack its secrets, and has nothing that the migration would have to convert.
      Catch = [{ ErrorEquals = ["States.ALL"], Assign = { failed = "{% $installed %}" }, Next = "CheckStopped" }]
      Next  = "CheckStopped"
    }
    CheckStopped = {
      Type = "Choice"
      Choices = [
        { Condition = "{% $has_workers and $failed %}", Next = "StartWorkers" },
        { Condition = "{% $has_workers %}", Next = "DeployWorkers" },
      ]
      Default = "CheckCaller"
    }

    # The old deployment must be gone before the count is raised, or ECS could start old workers on the migrated stores.
    DeployWorkers = merge(local.api_call, {
      Resource  = "${local.sdk}:ecs:updateService"
      Arguments = merge(local.worker_service, { TaskDefinition = local.task.taskDefinition, NetworkConfiguration = { AwsvpcConfiguration = local.vpc_options } })
      Catch     = [local.on_error.CheckStopped]
      Next      = "Poll"
    })
    StartWorkers = merge(local.api_call, {
      Resource  = "${local.sdk}:ecs:updateService"
      Arguments = merge(local.worker_service, { DesiredCount = "{% $tasks %}" })
      Catch     = [local.on_error.ResumeScaling]
      Next      = "ResumeScaling"
    })
    ResumeScaling = merge(local.scaling.resume, {
      Catch = [{ ErrorEquals = local.not_scaled, Next = "CheckCaller" }, local.on_error.CheckCaller]
      Next  = "CheckCaller"
    })

    # No apply waits for an execution that an operator has started.
    CheckCaller = { Type = "Choice", Choices = [{ Condition = "{% $stack = '' %}", Next = "CheckResult" }], Default = "Signal" }
    Signal = merge(local.api_call, {
      Resource  = "${local.sdk}:cloudformation:signalResource"
      Arguments = { StackName = "{% $stack %}", LogicalResourceId = "Migration", UniqueId = "migration", Status = "{% $failed ? 'FAILURE' : 'SUCCESS' %}" }
      Next      = "CheckResult"
    })
    CheckResult = { Type = "Choice", Choices = [{ Condition = "{% $failed %}", Next = "Failed" }], Default = "Succeeded" }
    Succeeded   = { Type = "Succeed" }
    Failed      = { Type = "Fail", Error = "MigrationFailed", Cause = "See the first step that failed, and the log of the migration task." }
  }
}

resource "aws_sfn_state_machine" "this" {
  #checkov:skip=CKV_AWS_284:The state machine makes one call at a time, so a trace would repeat its execution history
  #checkov:skip=CKV_AWS_285:Step Functions keeps the history of a standard workflow for 90 days, and the task has its own log

  name       = "${var.name}-migration"
  role_arn   = aws_iam_role.state_machine.arn
  definition = jsonencode({ QueryLanguage = "JSONata", TimeoutSeconds = 3 * 3600, StartAt = "Start", States = local.states })
  tags       = var.tags

  depends_on = [aws_iam_role_policy.state_machine]
}

# The provider can neither start an execution nor wait for one, but it waits for a stack. This stack starts the execution,
# and is complete when the execution signals success. After a failure, the next apply replaces the stack.
resource "aws_cloudformation_stack" "this" {
  #checkov:skip=CKV_AWS_124:The alarm below reports a failure

  count = var.automatic ? 1 : 0

  # A new name replaces the stack.
  name = "${var.name}-migration-${substr(sha256(coalesce(var.trigger, var.task)), 0, 12)}"
  tags = var.tags

  template_body = jsonencode({
    Description = "Hookgate: runs the state machine ${aws_sfn_state_machine.this.name} once, and waits for its result"
    Resources = {
      Schedule = {
        Type = "AWS::Scheduler::Schedule"
        Properties = {
          Name = "${var.name}-migration"
          # `timestamp` is evaluated when the stack is created. The margin lets new roles and policies propagate.
          ScheduleExpression = "at(${trimsuffix(timeadd(timestamp(), "2m"), "Z")})"
          FlexibleTimeWindow = { Mode = "OFF" }
          Target = {
            Arn     = aws_sfn_state_machine.this.arn
            RoleArn = aws_iam_role.schedule.arn
            Input   = { "Fn::Sub" = jsonencode({ stack = "$${AWS::StackId}" }) }
          }
        }
      }
      Migration = {
        Type           = "AWS::CloudFormation::WaitCondition"
        DependsOn      = "Schedule"
        CreationPolicy = { ResourceSignal = { Count = 1, Timeout = "PT3H" } }
      }
    }
  })

  timeouts {
    create = "190m"
  }

  lifecycle {
    # CloudFormation cannot update a wait condition.
    ignore_changes = [template_body, tags, tags_all]
  }

  depends_on = [aws_iam_role_policy.schedule, aws_cloudwatch_metric_alarm.failed]
}

resource "aws_cloudwatch_metric_alarm" "failed" {
  alarm_name          = "${var.name}-migration-failed"
  alarm_description   = "The migration failed or timed out. See the last execution of the state machine ${aws_sfn_state_machine.this.name}."
  comparison_operator = "GreaterThanThreshold"
  threshold           = 0
  evaluation_periods  = 1
  treat_missing_data  = "notBreaching"
  alarm_actions       = var.alarm_actions
  tags                = var.tags

  metric_query {
    id          = "total"
    expression  = "SUM(METRICS())"
    return_data = true
  }

  dynamic "metric_query" {
    for_each = { failed = "ExecutionsFailed", timed_out = "ExecutionsTimedOut" }

    content {
      id = metric_query.key

      metric {
        namespace   = "AWS/States"
        metric_name = metric_query.value
        dimensions  = { StateMachineArn = aws_sfn_state_machine.this.arn }
        stat        = "Sum"
        period      = 300
      }
    }
  }
}
