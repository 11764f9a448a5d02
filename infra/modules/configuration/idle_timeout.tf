# Computes the gateway's idle connection timeout in seconds. The load balancer's idle timeout must be shorter.

locals {
  # The duration units that the gateway accepts.
  unit_seconds = merge([
    for names, seconds in {
      "ns nsec nanos"             = 0.000000001
      "us usec µs"                = 0.000001
      "ms msec millis"            = 0.001
      "s sec secs second seconds" = 1
      "m min mins minute minutes" = 60
      "h hr hrs hour hours"       = 3600
      "d day days"                = 86400
      "w wk wks week weeks"       = 604800
      "M month months"            = 2630016
      "y yr yrs year years"       = 31557600
    } : { for name in split(" ", names) : name => seconds }
  ]...)

  # If `idle_timeout` is not set, the gateway uses 75 s or `header_timeout`, whichever is longer.
  default_idle_seconds = 75

  idle_key   = var.server.idle_timeout == null ? "header_timeout" : "idle_timeout"
  idle_text  = var.server[local.idle_key] == null ? "0s" : var.server[local.idle_key]
  idle_parts = regexall("([0-9.]*)([^0-9.]*)", replace(local.idle_text, "/\\s/", ""))

  idle_seconds = try(max(
    sum([for part in local.idle_parts : part[0] * local.unit_seconds[part[1]]]),
    var.server.idle_timeout == null ? local.default_idle_seconds : 0,
  ), null)
}
