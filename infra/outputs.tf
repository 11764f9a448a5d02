output "configuration" {
  description = "The deployed gateway configuration. Save it to a file to validate it with `hookgate check --config FILE`."
  value       = module.configuration.toml
}

output "configuration_url" {
  description = "S3 URL of the configuration, for `hookgate … --config`. Null if `configuration_object` is not set."
  value       = module.fetched.url
}

output "claim_ttl_seconds" {
  description = "How long an event is remembered for deduplication."
  value       = module.configuration.claim_ttl_seconds
}

output "dns_name" {
  description = "DNS name of the load balancer. Point your public DNS name to it."
  value       = module.service.dns_name
}

output "zone_id" {
  description = "The load balancer's hosted zone, for an alias record."
  value       = module.service.zone_id
}

output "api_url" {
  description = "URL of the management API at its load balancer, or null without `api`. Clients replace the host with a name that `api.certificate_arn` covers."
  value       = local.has_api ? "https://${module.service.api_load_balancer.dns_name}/api/v1" : null
}

output "api_load_balancer" {
  description = "The `dns_name` and `zone_id` of the management API's load balancer, for an alias record, and its `security_group_id`. Null without `api`."
  value       = module.service.api_load_balancer
}

output "secret_arns" {
  description = "ARNs of the created secrets, keyed by environment variable name. Store the secret values there."
  value       = module.secrets.arns
}

output "queue_url" {
  description = "URL of the queue that consumers read."
  value       = module.queue.url
}

output "queue_arn" {
  description = "The queue's ARN."
  value       = module.queue.arn
}

output "dead_letter_queue_url" {
  description = "URL of the dead-letter queue."
  value       = module.queue.dead_letter_url
}

output "separate_queues" {
  description = "The `url`, `arn` and `dead_letter_url` of each separate queue, keyed by name. Your own consumers must read these queues too."
  value       = { for name, queue in module.separate_queue : name => { url = queue.url, arn = queue.arn, dead_letter_url = queue.dead_letter_url } }
}

output "payloads_url" {
  description = "S3 URL of the payload store, or null if it is off."
  value       = one(local.payloads[*].url)
}

output "consumer_policy" {
  description = "IAM policy (JSON) with the permissions that a consumer needs on the shared queue and all separate queues, and to read large events."
  value       = jsonencode({ Version = "2012-10-17", Statement = concat(local.queue_statements.consumer_statements, flatten(local.payloads[*].consumer_statements)) })
}

output "task_role_arn" {
  description = "ARN of the gateways' task role."
  value       = module.service.task_role_arn
}

output "task_policy" {
  description = "IAM policy (JSON) of the gateways' task role."
  value       = module.service.task_policy
}

output "execution_policy" {
  description = "IAM policy (JSON) of the task execution role, which Fargate uses to start tasks."
  value       = module.service.execution_policy
}

output "alarm_names" {
  description = "Full CloudWatch alarm names, keyed by short name."
  value       = merge(module.observability.alarm_names, module.worker[*].alarm_names...)
}

output "worker_configuration" {
  description = "The deployed worker configuration. Save it to a file to validate it with `hookgate check --role worker --config FILE`. With `api`, it equals `configuration`."
  value       = one(module.worker[*].toml)
}

output "operator_configuration" {
  description = "The hookgate.toml for the runbook's commands: `configuration` with the worker's parking table, destinations and routes. Do not serve it, because the destinations may lack their secrets."
  value = join("\n", concat(
    [module.configuration.toml],
    [for toml in module.worker[*].parking_toml : toml if !local.gateways_use_parking],
    [for toml in module.worker[*].operator_toml : toml if !local.has_api],
  ))
}

output "worker_parked_configuration" {
  description = "The worker configuration without secrets, which is sufficient for `hookgate parked`, and `destinations pause` and `resume`."
  value       = one(module.worker[*].parked_toml)
}

output "worker_operator_policy" {
  description = "IAM policy (JSON) that an operator needs to run `hookgate parked`, and `destinations pause` and `resume`."
  value       = one(module.worker[*].operator_policy)
}

output "worker_task_role_arn" {
  description = "ARN of the worker's task role."
  value       = one(module.worker[*].task_role_arn)
}

output "worker_task_policy" {
  description = "IAM policy (JSON) of the worker's task role."
  value       = one(module.worker[*].task_policy)
}

output "worker_execution_policy" {
  description = "IAM policy (JSON) of the worker's task execution role."
  value       = one(module.worker[*].execution_policy)
}

output "worker_security_group_id" {
  description = "Security group of the workers and the relay. A database's security group must admit it."
  value       = one(module.worker[*].security_group_id)
}

output "migrate_tasks" {
  description = "Inputs for `aws ecs run-task --cli-input-json` that run `hookgate migrate`, keyed by `worker` and, with a relay, `relay`. The worker's task also migrates the parking table, the history and the control store."
  value       = merge({}, module.worker[*].migrate_tasks...)
}

output "migration_arn" {
  description = "The state machine that stops the workers and runs `hookgate migrate`, or null without `worker` and `history`."
  value       = one(module.migration[*].state_machine_arn)
}

output "relay_configuration" {
  description = "The deployed relay configuration, or null without a relay."
  value       = one(module.worker[*].relay_toml)
}

output "relay_task_role_arn" {
  description = "ARN of the relay's task role, or null without a relay."
  value       = one(module.worker[*].relay_task_role_arn)
}

output "relay_task_policy" {
  description = "IAM policy (JSON) of the relay's task role, or null without a relay."
  value       = one(module.worker[*].relay_task_policy)
}

output "history_security_group_id" {
  description = "Security group of the history's clients, or null without a history. The gateways and workers have it. Attach it to an operator's machine too. An existing database must admit it."
  value       = one(module.history[*].security_group_id)
}

output "history_variables" {
  description = "One line `NAME=SECRET_ARN` for each environment variable that `hookgate history` and `hookgate replays` need, or null without a history."
  value       = one(module.history[*].variables)
}

output "history_operator_policy" {
  description = "IAM policy (JSON) that an operator needs to run `hookgate history` and `hookgate replays`, or null without a history."
  value       = one(module.history[*].operator_policy)
}

output "cache_id" {
  description = "ID of the ElastiCache replication group, if `store = \"redis\"`."
  value       = one(module.cache[*].id)
}

output "access_log_policy" {
  description = "Bucket policy (JSON) that lets the load balancer write to `access_log_bucket`."
  value       = module.service.access_log_policy
}
