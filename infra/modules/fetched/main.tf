# The data that gateways fetch at run time: the configuration in S3, and secrets given as references.

data "aws_caller_identity" "this" {}
data "aws_partition" "this" {}

locals {
  here = { for service in ["secretsmanager", "ssm"] : service => "arn:${data.aws_partition.this.partition}:${service}:${var.region}:${data.aws_caller_identity.this.account_id}" }

  actions = { secretsmanager = ["secretsmanager:GetSecretValue"], ssm = ["ssm:GetParameter", "ssm:GetParameters"] }

  # Access is granted by path prefix, so the policy does not change when secrets are added.
  secret_arns = {
    for path in [for path in var.secret_paths : regex("^(?P<service>[^:]*):?(?P<name>.*)$", path)] : path.service => (
      startswith(path.name, "arn:") ? "${path.name}*" :
      path.service == "ssm" ? "${local.here.ssm}:parameter/${trimprefix(path.name, "/")}*" :
      "${local.here.secretsmanager}:secret:${path.name}*"
    )...
  }

  outside = [for reference in var.references : reference if !anytrue([for path in var.secret_paths : startswith(reference, path)])]

  services = distinct(concat(
    [for arn in flatten(values(local.secret_arns)) : "${split(":", arn)[2]}.${split(":", arn)[3]}.amazonaws.com"],
    var.object == null ? [] : ["s3.${var.region}.amazonaws.com"],
  ))

  object_statements = [
    for object in aws_s3_object.configuration : {
      Sid      = "Configuration"
      Effect   = "Allow"
      Action   = ["s3:GetObject"]
      Resource = ["arn:${data.aws_partition.this.partition}:s3:::${object.bucket}/${object.key}"]
    }
  ]

  worker_statements = concat(local.object_statements, [
    for object in var.object[*] : {
      Sid       = "ConfigurationKey"
      Effect    = "Allow"
      Action    = ["kms:Decrypt"]
      Resource  = [var.kms_key_arn]
      Condition = { StringEquals = { "kms:ViaService" = "s3.${var.region}.amazonaws.com" } }
    }
  ])

  gateway_statements = concat(
    local.object_statements,
    [
      for service, arns in local.secret_arns : {
        Sid      = "SecretsIn${title(service)}"
        Effect   = "Allow"
        Action   = local.actions[service]
        Resource = arns
      }
    ],
    [
      for services in [local.services] : {
        Sid       = "FetchedKeys"
        Effect    = "Allow"
        Action    = ["kms:Decrypt"]
        Resource  = distinct(concat([var.kms_key_arn], var.secret_key_arns))
        Condition = { StringEquals = { "kms:ViaService" = services } }
      } if length(services) > 0
    ],
  )
}

resource "aws_s3_object" "configuration" {
  count = var.object == null ? 0 : 1

  bucket = var.object.bucket
  key    = var.object.key
  # The `# begin` and `# end` lines let a gateway detect a truncated configuration.
  content                = "# begin\n${var.configuration}# end\n"
  content_type           = "application/toml"
  server_side_encryption = "aws:kms"
  kms_key_id             = var.kms_key_arn

  # Skips the provider's default tags, because an S3 object can have at most ten tags.
  override_provider {
    default_tags {
      tags = {}
    }
  }
}
