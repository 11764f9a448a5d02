# The shared table in which all tasks park failed events.

module "parking" {
  source = "../parking"

  name                = coalesce(var.table_name, "${var.name}-parking")
  kms_key_arn         = var.kms_key_arn
  deletion_protection = var.deletion_protection
  tags                = var.tags
}

# Older states have the table at this address.
moved {
  from = aws_dynamodb_table.parking
  to   = module.parking.aws_dynamodb_table.this
}
