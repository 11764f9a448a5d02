# Renders and checks `[limits]` and `[tenants.TENANT.limits]`.

locals {
  limits = merge({ limits = var.limits }, { for tenant, limits in var.tenant_limits : "tenants.${tenant}.limits" => limits })

  limit_lines  = { for path, limits in local.limits : path => [for key, value in limits : "${key} = ${jsonencode(value)}" if value != null] }
  limit_tables = [for path, lines in local.limit_lines : "[${path}]\n${join("\n", lines)}\n" if length(lines) > 0]

  limit_patterns = {
    rate     = "(?i)^ *[0-9]*\\.?[0-9]+ *(/ *([1-9][0-9]* *)?(ms|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?) *)?$"
    burst    = "^[1-9][0-9]*$"
    max_body = "(?i)^ *[0-9.]*[1-9][0-9.]* *([kmg]i?b?|b) *$"
  }

  invalid_limits = flatten([
    for path, limits in local.limits : [
      for key, value in limits : "${path}.${key} = ${jsonencode(value)}" if value != null && !can(regex(local.limit_patterns[key], value))
    ]
  ])
}
