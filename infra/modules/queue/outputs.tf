output "url" {
  description = "The queue's URL, for `queue.sqs.url`."
  value       = aws_sqs_queue.this.url
}

output "arn" {
  description = "The queue's ARN."
  value       = aws_sqs_queue.this.arn
}

output "name" {
  description = "The queue's name, as used in CloudWatch dimensions."
  value       = aws_sqs_queue.this.name
}

output "dead_letter_url" {
  description = "The dead-letter queue's URL."
  value       = aws_sqs_queue.dead_letters.url
}

output "dead_letter_arn" {
  description = "The dead-letter queue's ARN."
  value       = aws_sqs_queue.dead_letters.arn
}

output "dead_letter_name" {
  description = "The dead-letter queue's name, as used in CloudWatch dimensions."
  value       = aws_sqs_queue.dead_letters.name
}

output "retention_seconds" {
  description = "How long the queue keeps messages."
  value       = var.retention_seconds
}

output "dead_letter_retention_seconds" {
  description = "How long the dead-letter queue keeps messages."
  value       = var.dead_letter_retention_seconds
}

output "max_message_bytes" {
  description = "Maximum message size including attributes, for `queue.max_message`."
  value       = local.max_message_bytes
}

output "max_receive_count" {
  description = "Number of receives before a message moves to the dead-letter queue."
  value       = var.max_receive_count
}

output "gateway_statements" {
  description = "IAM statements for the gateway's role."
  value       = local.statements
}

output "consumer_statements" {
  description = "The IAM statements of `consumer_policy`."
  value       = local.consumer_statements
}

output "consumer_policy" {
  description = "IAM policy (JSON) with the permissions that a queue consumer needs. Attach it to the consumers' role."
  value       = jsonencode({ Version = "2012-10-17", Statement = local.consumer_statements })
}
