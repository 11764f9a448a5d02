# Access to existing PostgreSQL databases, and the one-off tasks that migrate them and the parking table.
#
# The services do not migrate at startup. Their database role need not own the schema, and a database outage must not
# keep new tasks from delivering to the other destinations.

locals {
  named_databases = compact(concat([for destination in values(var.destinations) : destination.database], var.relay[*].database))

  # `sslrootcert` is not a key of the configuration. The worker finds that variable through the URL.
  database_lines = {
    for name, database in var.databases : name => [
      for key, value in database : "${key} = ${contains(["url", "password"], key) ? jsonencode("env:${value}") : jsonencode(value)}"
      if value != null && key != "sslrootcert"
    ]
  }

  database_secrets = { for name, database in var.databases : name => compact([database.url, database.password, database.sslrootcert]) }

  task_definitions = { worker = aws_ecs_task_definition.this.arn, relay = one(aws_ecs_task_definition.relay[*].arn) }

  # `migrate` connects to every database in a service's configuration, and the worker's includes the history.
  security_groups_of = {
    worker = concat([aws_security_group.worker.id], var.history[*].security_group_id)
    relay  = [aws_security_group.worker.id]
  }

  # The worker always has a task, because `migrate` also migrates the parking table.
  migrate_tasks = {
    for service, names in local.databases_of : service => jsonencode({
      cluster         = var.cluster_arn
      taskDefinition  = local.task_definitions[service]
      launchType      = "FARGATE"
      platformVersion = local.platform_version
      networkConfiguration = {
        awsvpcConfiguration = { subnets = var.task_subnet_ids, securityGroups = local.security_groups_of[service], assignPublicIp = "DISABLED" }
      }
      overrides = { containerOverrides = [{ name = service, command = ["migrate", "--config", local.config_arguments[service]] }] }
    }) if service == "worker" || length(names) > 0
  }
}

resource "aws_vpc_security_group_egress_rule" "database" {
  # AWS rejects duplicate rules, so this omits any that `tls` or `proxy` already has.
  for_each = {
    for rule in distinct(flatten([for database in var.database_egress : [for cidr in database.cidrs : { cidr = cidr, port = database.port }]])) :
    "${rule.cidr}:${rule.port}" => rule
    if !anytrue([for open in concat([{ port = 443, cidrs = var.egress_cidrs }], var.proxy_egress) : open.port == rule.port && contains(open.cidrs, rule.cidr)])
  }

  security_group_id = aws_security_group.worker.id
  description       = "A database"
  cidr_ipv4         = each.value.cidr
  ip_protocol       = "tcp"
  from_port         = each.value.port
  to_port           = each.value.port
}

resource "aws_vpc_security_group_egress_rule" "database_group" {
  # The key is the position in the list, because the ID of a new security group is unknown at plan time.
  for_each = { for position, database in var.database_egress : position => database if length(database.cidrs) == 0 }

  security_group_id            = aws_security_group.worker.id
  description                  = "A database"
  referenced_security_group_id = each.value.security_group_id
  ip_protocol                  = "tcp"
  from_port                    = each.value.port
  to_port                      = each.value.port
}
