output "dns_name" {
  description = "DNS name of the load balancer. Point your public DNS name to it."
  value       = aws_lb.this.dns_name
}

output "zone_id" {
  description = "The load balancer's hosted zone, for an alias record."
  value       = aws_lb.this.zone_id
}

output "load_balancer_arn" {
  description = "The load balancer's ARN."
  value       = aws_lb.this.arn
}

output "load_balancer_suffix" {
  description = "ARN suffix of the load balancer, as used in CloudWatch dimensions."
  value       = aws_lb.this.arn_suffix
}

output "target_group_suffix" {
  description = "ARN suffix of the target group, as used in CloudWatch dimensions."
  value       = aws_lb_target_group.this.arn_suffix
}

output "api_load_balancer" {
  description = "The `dns_name`, `zone_id` and `security_group_id` of the management API's load balancer, or null without `api`."
  value       = one([for api in aws_lb.api : { dns_name = api.dns_name, zone_id = api.zone_id, security_group_id = aws_security_group.api[0].id }])
}

output "security_group_id" {
  description = "The gateways' security group."
  value       = aws_security_group.gateway.id
}

output "cluster_arn" {
  description = "The ECS cluster's ARN."
  value       = aws_ecs_cluster.this.arn
}

output "cluster_name" {
  description = "Name of the ECS cluster."
  value       = aws_ecs_cluster.this.name
}

output "service_name" {
  description = "Name of the ECS service."
  value       = aws_ecs_service.this.name
}

output "task_role_arn" {
  description = "ARN of the gateways' task role."
  value       = aws_iam_role.task.arn
}

output "task_policy" {
  description = "IAM policy (JSON) of the gateways' task role."
  value       = aws_iam_role_policy.task.policy
}

output "execution_policy" {
  description = "IAM policy (JSON) of the task execution role, which Fargate uses to start tasks."
  value       = aws_iam_role_policy.execution.policy
}

output "access_log_policy" {
  description = "Bucket policy (JSON) that lets the load balancer write to `access_log_bucket`."
  value       = var.access_log_bucket == null ? null : local.access_log_policy
}

output "task_definition_arn" {
  description = "ARN of the gateways' task definition, with its revision."
  value       = aws_ecs_task_definition.this.arn

  # A task of this definition can start before the service exists.
  depends_on = [aws_iam_role_policy.execution, aws_iam_role_policy.task, aws_vpc_security_group_egress_rule.aws, module.egress]
}

output "platform_version" {
  description = "The Fargate platform version of the gateways."
  value       = local.platform_version
}
