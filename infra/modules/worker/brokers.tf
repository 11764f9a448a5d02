# Access to the SQS queues and Kafka clusters of destinations.

locals {
  queue_pattern = "^https://sqs\\.(?P<region>[a-z0-9-]+)\\.amazonaws\\.com(?:\\.cn)?/(?P<account>[0-9]{12})/(?P<name>[A-Za-z0-9_-]+\\.fifo)$"

  # Each service may send only to the queues of its own destinations.
  queues_of = {
    for service in ["worker", "relay"] : service =>
    flatten([
      [for name in lookup(local.declared_for, service, []) : try([regex(local.queue_pattern, var.destinations[name].queue)], [])],
      [for url in var.settings.queues : try([regex(local.queue_pattern, url)], []) if service == "worker"],
    ])
  }

  send_statements = {
    for service in ["worker", "relay"] : service => concat(
      [
        for queues in [local.queues_of[service]] : {
          # Allows exactly the API calls in crates/deliver/destinations/src/sqs.rs.
          Sid      = "Send"
          Effect   = "Allow"
          Action   = ["sqs:GetQueueAttributes", "sqs:SendMessage"]
          Resource = distinct([for queue in queues : "arn:${data.aws_partition.this.partition}:sqs:${queue.region}:${queue.account}:${queue.name}"])
        } if length(queues) > 0
      ],
      [
        for queues in [local.queues_of[service]] : {
          Sid       = "SendKey"
          Effect    = "Allow"
          Action    = ["kms:Decrypt", "kms:GenerateDataKey"]
          Resource  = var.destination_key_arns
          Condition = { StringEquals = { "kms:ViaService" = distinct([for queue in queues : "sqs.${queue.region}.amazonaws.com"]) } }
        } if length(queues) > 0 && length(var.destination_key_arns) > 0
      ],
    )
  }
}

resource "aws_vpc_security_group_egress_rule" "kafka" {
  # AWS rejects duplicate rules, so this omits any that `tls`, `proxy` or `database` already has.
  for_each = {
    for rule in distinct(flatten([for kafka in var.kafka_egress : [for cidr in kafka.cidrs : { cidr = cidr, port = kafka.port }]])) :
    "${rule.cidr}:${rule.port}" => rule
    if !anytrue([for open in concat([{ port = 443, cidrs = var.egress_cidrs }], var.proxy_egress, var.database_egress) : open.port == rule.port && contains(open.cidrs, rule.cidr)])
  }

  security_group_id = aws_security_group.worker.id
  description       = "A Kafka cluster"
  cidr_ipv4         = each.value.cidr
  ip_protocol       = "tcp"
  from_port         = each.value.port
  to_port           = each.value.port
}

resource "aws_vpc_security_group_egress_rule" "kafka_group" {
  # The key is the position in the list, because the ID of a new security group is unknown at plan time.
  for_each = { for position, kafka in var.kafka_egress : position => kafka if length(kafka.cidrs) == 0 }

  security_group_id            = aws_security_group.worker.id
  description                  = "A Kafka cluster"
  referenced_security_group_id = each.value.security_group_id
  ip_protocol                  = "tcp"
  from_port                    = each.value.port
  to_port                      = each.value.port
}
