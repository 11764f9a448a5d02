# The table for events that have not been delivered yet. It stores the destinations' backlogs and pauses, parked keys with
# their events, the progress of partly delivered events, and the audit log of operator actions.
#
# Time to live only removes the records of completed events. Parked events stay until an operator acts on them.

data "aws_region" "this" {}

resource "aws_dynamodb_table" "this" {
  name                        = var.name
  billing_mode                = "PAY_PER_REQUEST"
  hash_key                    = "pk"
  range_key                   = "sk"
  deletion_protection_enabled = var.deletion_protection
  tags                        = merge(var.tags, { "hookgate:backlog-default" = "on" })

  attribute {
    name = "pk"
    type = "S"
  }

  attribute {
    name = "sk"
    type = "S"
  }

  ttl {
    attribute_name = "expires_at"
    enabled        = true
  }

  point_in_time_recovery {
    enabled = true
  }

  server_side_encryption {
    enabled     = true
    kms_key_arn = var.kms_key_arn
  }

  lifecycle {
    # Only a table that this resource creates gets the tag. It is never added to an existing or imported table.
    ignore_changes = [tags["hookgate:backlog-default"]]
  }
}

# Lets workers use a new table without `hookgate migrate`. An existing table may have items to convert, so it gets "false".
resource "aws_dynamodb_table_item" "backlog_default" {
  # Unlike `name`, `id` is unknown while the table is being replaced, so the item is replaced with it.
  table_name = aws_dynamodb_table.this.id
  hash_key   = aws_dynamodb_table.this.hash_key
  range_key  = aws_dynamodb_table.this.range_key

  item = jsonencode({
    pk      = { S = "settings" }
    sk      = { S = "enabled-by-default" }
    setting = { S = tostring(try(aws_dynamodb_table.this.tags["hookgate:backlog-default"], null) == "on") }
  })

  lifecycle {
    # Adding or removing the tag later must not change the setting.
    ignore_changes = [item]
  }
}

locals {
  region = one(try(data.aws_region.this[*].region, data.aws_region.this[*].name)) # AWS provider 6 has `region`, 5 has `name`.

  # Allows exactly the API calls of the workers and of `hookgate migrate`. IAM authorizes a transaction by the actions
  # that it contains.
  statements = [
    {
      Sid    = "Parking"
      Effect = "Allow"
      Action = [
        "dynamodb:DeleteItem",
        "dynamodb:GetItem",
        "dynamodb:PutItem",
        "dynamodb:Query",
        "dynamodb:UpdateItem",
      ]
      Resource = [aws_dynamodb_table.this.arn]
    },
    {
      # DynamoDB decrypts the table key on behalf of the caller, so the caller needs this permission.
      Sid       = "ParkingKey"
      Effect    = "Allow"
      Action    = ["kms:Decrypt"]
      Resource  = [var.kms_key_arn]
      Condition = { StringEquals = { "kms:ViaService" = "dynamodb.${local.region}.amazonaws.com" } }
    },
  ]
}
