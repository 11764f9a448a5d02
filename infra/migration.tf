# Migrates the shared stores before the services get a new image. A new gateway is ready even if it cannot read an
# unmigrated control store, and would reject the webhooks of the API's tenants.

locals {
  has_worker = module.inputs.worker != null

  # Without a worker, only the history's database needs migrations.
  gateway_migrate_task = jsonencode({
    cluster         = module.service.cluster_arn
    taskDefinition  = module.service.task_definition_arn
    launchType      = "FARGATE"
    platformVersion = module.service.platform_version
    networkConfiguration = {
      awsvpcConfiguration = { subnets = var.task_subnet_ids, securityGroups = concat([module.service.security_group_id], module.history[*].security_group_id), assignPublicIp = "DISABLED" }
    }
    overrides = { containerOverrides = [{ name = "gateway", command = ["migrate", "--config", local.config_arguments.gateway] }] }
  })
}

module "migration" {
  source = "./modules/migration"
  count  = local.has_worker || module.inputs.history != null ? 1 : 0

  name          = coalesce(var.migration_name, "${var.name}-db")
  task          = local.has_worker ? module.worker[0].migrate_tasks.worker : local.gateway_migrate_task
  automatic     = var.migrate
  alarm_actions = var.alarm_actions
  tags          = var.tags

  # The services wait for this module, so their names cannot come from their outputs.
  services = merge({ gateway = { name = var.name } }, { for worker in module.inputs.worker[*] : "worker" => { name = "${var.name}-worker" } })
  workers = one([
    for worker in module.inputs.worker[*] : { service_name = "${var.name}-worker", min_tasks = worker.tasks, stop_timeout_seconds = worker.stop_timeout_seconds }
  ])

  # Other changes need no migration, so they neither stop the workers nor depend on a database.
  trigger = jsonencode([var.image, [for worker in module.inputs.worker[*] : [worker.image, worker.table_name, keys(worker.databases)]]])
}
