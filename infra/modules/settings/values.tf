# The requirements for values. The program checks the rest, such as the units of durations.

locals {
  json_strings = "\\[(${local.json_string},?)*\\]"

  # What each type looks like in JSON. TOML has no null, which is the only word with an `n` outside of strings.
  type_patterns = {
    "any"                       = "(${local.json_string}|[^\"n])*"
    "boolean"                   = "true|false"
    "list"                      = "\\[(${local.json_string}|[0-9,])*\\]"
    "list of strings"           = local.json_strings
    "number"                    = "[0-9.]+"
    "number or string"          = "[0-9.]+|${local.json_string}"
    "string"                    = local.json_string
    "string or list of strings" = "${local.json_string}|${local.json_strings}"
  }

  reference      = "env:[A-Za-z_][A-Za-z0-9_]*|(secretsmanager|ssm):[^#]+(#.+)?"
  reference_hint = "a secret reference: \"env:NAME\", \"secretsmanager:NAME\" or \"ssm:NAME\""
  https_url      = "https://[A-Za-z0-9.-]+(:443)?([/?].*)?"

  worker_proxy_ports = join("|", flatten([443, var.worker[*].proxy_ports]))
  # The gateways reach the workers' proxies only with the API, for test events.
  gateway_proxy_ports = var.has_api ? local.worker_proxy_ports : "443"

  # `keys` is a regular expression for the end of a pattern. The first match applies to the value, or to each element
  # of a list. Any other key for a secret must be a reference.
  formats = [
    { keys = "^admin\\.token", format = "env:[A-Za-z_][A-Za-z0-9_]*", hint = "use \"env:NAME\", because the metrics collector needs the token too and cannot fetch a secret." },
    { keys = "destinations\\.\\*\\.url", format = "${local.reference}|${local.https_url}", hint = "use https://HOST/PATH on port 443, or ${local.reference_hint}." },
    { keys = "(refetch\\.url|oauth2\\.token_url)", format = local.https_url, hint = "use https://HOST/PATH, on port 443." },
    { keys = "^(aws|fetch)\\.proxy", format = "env:[A-Za-z_][A-Za-z0-9_]*|http://[A-Za-z0-9.-]+:(${local.gateway_proxy_ports})/?", hint = "use http://HOST:PORT with a port that the gateways may connect to (${local.gateway_proxy_ports}), or \"env:NAME\" for a URL with a password." },
    { keys = "\\.proxy", format = "${local.reference}|http://[A-Za-z0-9.-]+:(${local.worker_proxy_ports})/?", hint = "use http://HOST:PORT with a port from `worker.proxy_egress`, or for a URL with a password, ${local.reference_hint}." },
    { keys = "client_certificate\\.authority", format = "${local.reference}|/.+|(?s:.*-----BEGIN CERTIFICATE.*)", hint = "use the PEM text, an absolute path in the image, or ${local.reference_hint}." },
    { keys = "(\\.certificate|\\.client_certificate|^(tenants|destinations)\\..*\\.certificate_authorities)", format = "${local.reference}|/.+", hint = "use an absolute path in the image, or ${local.reference_hint}." },
    { keys = "destinations\\.\\*\\.queue", format = "https://sqs\\.[a-z0-9-]+\\.amazonaws\\.com(\\.cn)?/[0-9]{12}/[A-Za-z0-9_-]+\\.fifo", hint = "use https://sqs.REGION.amazonaws.com/ACCOUNT/NAME.fifo." },
    { keys = "merge\\.stage", format = "(s3|gs)://[a-z0-9][a-z0-9._-]+[a-z0-9](/[A-Za-z0-9_.-]+)*/?", hint = "use s3://BUCKET/DIRECTORY or gs://BUCKET/DIRECTORY. The directory may contain letters, digits, `-`, `_`, `.` and `/`." },
    { keys = "kafka\\.brokers", format = "[A-Za-z0-9._-]+:(${join("|", flatten([443, var.worker[*].kafka_ports]))})", hint = "list each broker as \"HOST:PORT\", and add the port to `worker.kafka_egress`." },
    { keys = "sources\\.\\*\\.overload", format = var.has_payloads ? ".*" : "reject", hint = "use \"reject\", or turn `payloads` on for \"spill\"." },
    { keys = "^limits\\.scope", format = "process|fleet", hint = "use \"process\" or \"fleet\"." },
  ]

  formats_of = {
    for key in local.allowed : key.name => concat(
      [for rule in local.formats : rule if length(regexall("${rule.keys}$", key.pattern)) > 0],
      [for rule in [{ format = local.reference, hint = "secrets are never written inline. Use ${local.reference_hint}." }] : rule if key.secret],
      [{ format = "(?s:.*)", hint = "" }],
    )[0]
  }

  # The hints for the requirements that each key does not meet. They never show the value, which may be a secret.
  requirements_of = {
    for key in local.allowed : key.name => (
      !can([regex("^(${local.type_patterns[key.type]})$", jsonencode(key.value)), 0][1]) ? [key.type == "any" ? "remove each null from it." : "its type must be: ${key.type}."] :
      key.type != "any" && !can([[for value in flatten([key.value]) : regex("^(${local.formats_of[key.name].format})$", value)], 0][1]) ? [local.formats_of[key.name].hint] : []
    )
  }
}
