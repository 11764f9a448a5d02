output "table" {
  description = "The table's name, for `parking.table`."
  value       = aws_dynamodb_table.this.name

  # The first workers must find the setting when they start.
  depends_on = [aws_dynamodb_table_item.backlog_default]
}

output "arn" {
  description = "The table's ARN."
  value       = aws_dynamodb_table.this.arn
}

output "statements" {
  description = "IAM statements that give a worker or an operator access to the table."
  value       = local.statements
}
