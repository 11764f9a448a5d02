# The optional management API. Its control store is in the history's database.
#
# With the API, the workers run the gateways' image and read the gateways' configuration. That configuration includes the
# worker's sections, so modules/configuration and modules/worker use each other's outputs. The references are to
# `module.worker[0]`, because `[*]` would wait for the whole module.

locals {
  has_api        = module.inputs.api != null
  api_has_worker = local.has_api && module.inputs.worker != null

  api_configuration = !local.has_api ? null : {
    database             = "history"
    ingress_url          = module.inputs.api.ingress_url
    console_url          = module.inputs.api.console_url
    admin_token          = module.inputs.api.admin_token
    encryption_keys      = module.inputs.api.encryption_keys
    audit_retention_days = module.inputs.api.audit_retention_days
    worker_toml          = local.api_has_worker ? module.worker[0].shared_toml : null
    has_worker           = local.api_has_worker
  }

  api_service = !local.has_api ? null : {
    certificate_arn           = module.inputs.api.certificate_arn
    subnet_ids                = coalesce(module.inputs.api.subnet_ids, var.task_subnet_ids)
    client_cidrs              = module.inputs.api.client_cidrs
    client_security_group_ids = module.inputs.api.client_security_group_ids
    # The gateways send test events themselves, but never connect to the workers' databases.
    destination_egress = local.api_has_worker ? concat([{ port = 443, cidrs = module.inputs.worker.egress_cidrs }], module.inputs.worker.proxy_egress) : []
  }

  api_worker = !local.has_api ? null : { image = var.image, encryption_keys = module.inputs.api.encryption_keys }

  api_worker_configuration = !local.has_api ? null : {
    toml            = module.configuration.toml
    object          = local.in_s3 ? { url = module.fetched.url, sections_digest = module.configuration.sections_digest } : null
    task_statements = module.fetched.worker_statements
  }
}
