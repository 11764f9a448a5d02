# Outputs for running one-off tasks beside the services, and for supplying the tasks with further secrets.

locals {
  ecs_services = merge(
    {
      gateway = {
        name                = module.service.service_name
        task_definition_arn = module.service.task_definition_arn
        security_group_ids  = concat([module.service.security_group_id], module.history[*].security_group_id)
      }
    },
    {
      for worker in module.worker : "worker" => {
        name                = worker.service_name
        task_definition_arn = jsondecode(worker.migrate_tasks.worker).taskDefinition
        security_group_ids  = concat([worker.security_group_id], module.history[*].security_group_id)
      }
    },
  )

  config_arguments = {
    gateway = local.in_s3 ? module.fetched.url : "env:HOOKGATE_CONFIG"
    worker  = local.in_s3 && local.has_api ? module.fetched.url : "env:HOOKGATE_CONFIG"
  }
}

output "services" {
  description = "The `name`, `task_definition_arn` and `security_group_ids` of each ECS service, keyed by `gateway` and, with a worker, `worker`."
  value       = local.ecs_services
}

output "check_tasks" {
  description = "Inputs for `aws ecs run-task --cli-input-json` that run `check --live` with a service's role and network, keyed like `services`."
  value = {
    for role, service in local.ecs_services : role => jsonencode({
      cluster         = module.service.cluster_arn
      taskDefinition  = service.task_definition_arn
      launchType      = "FARGATE"
      platformVersion = module.service.platform_version
      networkConfiguration = {
        awsvpcConfiguration = { subnets = var.task_subnet_ids, securityGroups = service.security_group_ids, assignPublicIp = "DISABLED" }
      }
      overrides = { containerOverrides = [{ name = role, command = ["check", "--live", "--role", role, "--config", local.config_arguments[role]] }] }
    })
  }
}

output "kms_key_arn" {
  description = "The key that encrypts the deployment's data. The tasks can read secrets that it encrypts."
  value       = local.kms_key_arn
}
