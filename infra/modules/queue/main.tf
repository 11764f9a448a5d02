# The queue for accepted events, and its dead-letter queue. Both are FIFO queues in high-throughput mode, where
# deduplication and quotas apply per message group, so tenants do not affect each other.

resource "aws_sqs_queue" "dead_letters" {
  name                              = "${var.name}-dead.fifo"
  fifo_queue                        = true
  content_based_deduplication       = false
  deduplication_scope               = "messageGroup"
  fifo_throughput_limit             = "perMessageGroupId"
  message_retention_seconds         = var.dead_letter_retention_seconds
  max_message_size                  = local.max_message_bytes
  kms_master_key_id                 = var.kms_key_arn
  kms_data_key_reuse_period_seconds = var.kms_key_arn == null ? null : 300
  sqs_managed_sse_enabled           = var.kms_key_arn == null ? true : null
  tags                              = var.tags
}

resource "aws_sqs_queue" "this" {
  name                              = "${var.name}.fifo"
  fifo_queue                        = true
  content_based_deduplication       = false
  deduplication_scope               = "messageGroup"
  fifo_throughput_limit             = "perMessageGroupId"
  message_retention_seconds         = var.retention_seconds
  visibility_timeout_seconds        = var.visibility_timeout_seconds
  max_message_size                  = local.max_message_bytes
  kms_master_key_id                 = var.kms_key_arn
  kms_data_key_reuse_period_seconds = var.kms_key_arn == null ? null : 300
  sqs_managed_sse_enabled           = var.kms_key_arn == null ? true : null
  tags                              = var.tags

  redrive_policy = jsonencode({
    deadLetterTargetArn = aws_sqs_queue.dead_letters.arn
    maxReceiveCount     = var.max_receive_count
  })
}

# No other queue may use this dead-letter queue.
resource "aws_sqs_queue_redrive_allow_policy" "this" {
  queue_url = aws_sqs_queue.dead_letters.id

  redrive_allow_policy = jsonencode({
    redrivePermission = "byQueue"
    sourceQueueArns   = [aws_sqs_queue.this.arn]
  })
}

locals {
  # The maximum that AWS provider 5 allows. SQS itself has supported 1 MiB since August 2025.
  max_message_bytes = 262144

  key = var.kms_key_arn == null ? [] : [var.kms_key_arn]

  # Allows exactly the API calls in crates/storage/aws/src/sqs.rs, plus those that read the queue's depth and retention. With
  # a customer managed key, SQS requests a data key (GenerateDataKey) and then decrypts it (Decrypt).
  statements = concat(
    [
      {
        Sid      = "Send"
        Effect   = "Allow"
        Action   = ["sqs:GetQueueAttributes", "sqs:SendMessage"]
        Resource = [aws_sqs_queue.this.arn]
      },
      {
        Sid      = "ReadRetentionOfDeadLetters"
        Effect   = "Allow"
        Action   = ["sqs:GetQueueAttributes", "sqs:GetQueueUrl"]
        Resource = [aws_sqs_queue.dead_letters.arn]
      },
    ],
    [
      for key in local.key : {
        Sid      = "QueueKey"
        Effect   = "Allow"
        Action   = ["kms:Decrypt", "kms:GenerateDataKey"]
        Resource = [key]
      }
    ],
  )

  consumer_statements = concat(
    [
      {
        Sid    = "Receive"
        Effect = "Allow"
        Action = [
          "sqs:ChangeMessageVisibility",
          "sqs:DeleteMessage",
          "sqs:GetQueueAttributes",
          "sqs:ReceiveMessage",
        ]
        Resource = [aws_sqs_queue.this.arn]
      },
    ],
    [
      for key in local.key : {
        Sid      = "QueueKey"
        Effect   = "Allow"
        Action   = ["kms:Decrypt"]
        Resource = [key]
      }
    ],
  )
}
