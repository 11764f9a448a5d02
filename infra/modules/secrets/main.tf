# Creates empty secrets. To keep the values out of the Terraform state, set them manually or from a pipeline:
# aws secretsmanager put-secret-value --secret-id NAME --secret-string file://VALUE

resource "aws_secretsmanager_secret" "this" {
  #checkov:skip=CKV2_AWS_57:Providers issue and rotate these values. A source accepts both the old and the new value during a rotation

  for_each = var.names

  name                    = "${var.prefix}/${each.key}"
  description             = each.value
  kms_key_id              = var.kms_key_arn
  recovery_window_in_days = var.recovery_window_days
  tags                    = var.tags
}
