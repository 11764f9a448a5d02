# With the management API, the workers run `hookgate serve --role worker` from the gateways' image and configuration,
# because `hookgate-worker` does not read the control store. The relay is not affected.

locals {
  has_api = var.api != null

  # The worker's sections in the form of hookgate.toml. modules/configuration adds the queues' URLs and the history.
  shared_worker_keys = merge(var.queue, {
    dead_letters = var.dead_letter_url
    drain        = local.sections.queue.drain
    admin_listen = local.sections.admin.listen
  })
  shared_toml = join("\n", concat(
    ["[worker]\n${join("\n", [for key, value in local.shared_worker_keys : "${key} = ${jsonencode(value)}" if value != null])}\n"],
    [for section in ["retry", "parking"] : local.tables[section] if length(local.lines[section]) > 0],
    local.bodies.worker,
  ))

  api_object = try(var.api_configuration.object, null)

  worker_config_argument = !local.has_api ? "env:WORKER_CONFIG" : local.api_object == null ? "env:HOOKGATE_CONFIG" : local.api_object.url

  # The volume for the snapshot of the control store, and for the last valid configuration from S3.
  config_cache = "config-cache"

  # The settings in which the container differs from that of `hookgate-worker`.
  api_container = [
    for api in var.api[*] : {
      image   = api.image
      command = ["--log-format", "json", "serve", "--role", "worker", "--config", local.worker_config_argument]
      environment = concat(
        [
          # Nothing reads the digest. It forces new tasks when a setting changes that running workers cannot reload.
          local.api_object == null ? { name = "HOOKGATE_CONFIG", value = var.api_configuration.toml } : { name = "HOOKGATE_SECTIONS_DIGEST", value = local.api_object.sections_digest },
          { name = "HOOKGATE_LOG", value = var.log_filter },
        ],
        [for name, value in var.environment : { name = name, value = value }],
      )
      # Without `--live`, the check would also fail while the queue is unreachable, which a restart would not fix.
      healthCheck = {
        command     = ["CMD", "/hookgate", "health", "--live", "--admin", local.sections.admin.listen]
        interval    = 30
        timeout     = 5
        retries     = 3
        startPeriod = 60
      }
      mountPoints = [{ sourceVolume = local.config_cache, containerPath = "/${local.config_cache}", readOnly = false }]
      # The volume is lost with the task, so a failed container is restarted within the same task.
      restartPolicy = { enabled = true, ignoredExitCodes = [0], restartAttemptPeriod = 300 }
    }
  ]

  worker_containers = jsonencode([merge(local.containers.worker, local.api_container...), local.collectors.worker])
}
