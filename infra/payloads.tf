# The payload store for large events and spill.

data "aws_caller_identity" "this" {}

locals {
  has_payloads = module.inputs.payloads == null ? true : module.inputs.payloads.enabled

  # What the gateways and the workers need to use the store, or null if it is off. The bucket's expiry comes from
  # modules/configuration, which uses this value, so `[*]` would be a cycle.
  payloads = local.has_payloads ? module.bucket[0].client : null

  # Bucket names are global, and have at most 63 characters.
  default_bucket = substr("${var.name}-payloads-${data.aws_caller_identity.this.account_id}-${local.region}", 0, 63)
}

# The bucket also exists while the store is off, because it may still hold events.
module "bucket" {
  source = "./modules/bucket"
  count  = 1 # Existing states have the bucket at this index.

  name              = coalesce(one(module.inputs.payloads[*].bucket), one(module.inputs.claim_check_bucket[*].name), local.default_bucket)
  is_payload_store  = true
  expire_days       = coalesce(one(module.inputs.payloads[*].expire_days), one(module.inputs.claim_check_bucket[*].expire_days), ceil(module.configuration.claim_ttl_seconds / 86400))
  claim_ttl_seconds = module.configuration.claim_ttl_seconds
  kms_key_arn       = local.kms_key_arn
  tags              = var.tags
}
