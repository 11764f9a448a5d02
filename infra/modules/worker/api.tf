# With the management API, the workers run the gateways' image and read the gateways' configuration, which names the
# control store. The relay is not affected.

locals {
  has_api    = var.api != null
  api_object = try(var.api_configuration.object, null)

  # The volume for the snapshot of the control store, and for the last valid configuration from S3. Without the API, a
  # worker needs no writable directory.
  config_cache = "config-cache"

  api_container = [
    for api in var.api[*] : {
      image       = api.image
      mountPoints = [{ sourceVolume = local.config_cache, containerPath = "/${local.config_cache}", readOnly = false }]
      # The volume is lost with the task, so a failed container is restarted within the same task.
      restartPolicy = { enabled = true, ignoredExitCodes = [0], restartAttemptPeriod = 300 }
    }
  ]

  worker_containers = jsonencode([merge(local.containers.worker, local.api_container...), local.collectors.worker])
}
