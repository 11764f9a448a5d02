# Converts the variables that hold objects, and warns of attributes that the conversion drops.
#
# These variables have the type `any`, because Terraform would otherwise drop an unknown attribute before the module could
# see it. Use `module.inputs.NAME` instead of `var.NAME`. Only a variable's own validations must use the unconverted value.

module "inputs" {
  source = "./modules/inputs"

  tenants              = var.tenants
  limits               = var.limits
  tenant_limits        = var.tenant_limits
  tenant_accounts      = var.tenant_accounts
  server               = var.server
  plugins              = var.plugins
  sqs                  = var.sqs
  pressure             = var.pressure
  tls                  = var.tls
  configuration_object = var.configuration_object
  redis                = var.redis
  separate_queues      = var.separate_queues
  tracing              = var.tracing
  thresholds           = var.thresholds
  worker               = var.worker
  history              = var.history
  api                  = var.api
  payloads             = var.payloads
  claim_check_bucket   = var.claim_check_bucket
}

module "unknown_attributes" {
  source = "./modules/unknown-attributes"

  converted = module.inputs
  given = {
    tenants              = var.tenants
    limits               = var.limits
    tenant_limits        = var.tenant_limits
    tenant_accounts      = var.tenant_accounts
    server               = var.server
    plugins              = var.plugins
    sqs                  = var.sqs
    pressure             = var.pressure
    tls                  = var.tls
    configuration_object = var.configuration_object
    redis                = var.redis
    separate_queues      = var.separate_queues
    tracing              = var.tracing
    thresholds           = var.thresholds
    worker               = var.worker
    history              = var.history
    api                  = var.api
    payloads             = var.payloads
    claim_check_bucket   = var.claim_check_bucket
  }
}

check "attributes" {
  assert {
    condition     = length(module.unknown_attributes.paths) == 0
    error_message = "These attributes are unknown and have no effect: ${join(", ", module.unknown_attributes.paths)}.\nhint: compare their spelling with modules/inputs/variables.tf. Set other keys of the configuration in `settings`."
  }
}
