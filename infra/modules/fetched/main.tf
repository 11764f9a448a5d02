# What running gateways fetch by themselves: their configuration from S3, and secrets by reference.

data "aws_caller_identity" "this" {}
data "aws_partition" "this" {}

locals {
  here = { for service in ["secretsmanager", "ssm"] : service => "arn:${data.aws_partition.this.partition}:${service}:${var.region}:${data.aws_caller_identity.this.account_id}" }

  actions = { secretsmanager = ["secretsmanager:GetSecretValue"], ssm = ["ssm:GetParameter", "ssm:GetParameters"] }

  # By path, so that the policy stays as it is however many secrets there are.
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

  gateway_statements = concat(
    [
      for object in aws_s3_object.configuration : {
        Sid      = "Configuration"
        Effect   = "Allow"
        Action   = ["s3:GetObject"]
        Resource = ["arn:${data.aws_partition.this.partition}:s3:::${object.bucket}/${object.key}"]
      }
    ],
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
  # By these two lines a gateway knows that it has all of the text.
  content                = "# begin\n${var.configuration}# end\n"
  content_type           = "application/toml"
  server_side_encryption = "aws:kms"
  kms_key_id             = var.kms_key_arn

  # An object takes ten tags at most.
  override_provider {
    default_tags {
      tags = {}
    }
  }
}
