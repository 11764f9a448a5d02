# The keys that `settings` cannot have. `keys` is a regular expression for the start of a path, and `KEY` in a hint
# stands for the last part of that path.

locals {
  # Resources depend on these keys, or they cannot work on Fargate.
  reserved = [
    { keys = "(server|admin|api)\\.listen|worker\\.admin_listen", hint = "remove it. The load balancers, security groups and health checks use the module's ports." },
    { keys = "(server|api)\\.tls_(certificate|key)", hint = "use the variable `tls`." },
    { keys = "server\\.(trusted_proxies|forwarded_header|idle_timeout|header_timeout)", hint = "use `server.KEY`, which must match the load balancer." },
    { keys = "server\\.drain_delay", hint = "use `drain_delay_seconds`." },
    { keys = "server\\.proxy_protocol", hint = "use `preserve_client_ip`. The load balancer sends no PROXY header." },
    { keys = "server\\.acme", hint = "use `tls` or `certificate_arn`. Automatic certificates work on one machine only." },
    { keys = "api\\.(admin_token|encryption_keys|ingress_url|console_url)", hint = "use `api.KEY`." },
    { keys = "(api|history)\\.(path|database)", hint = "use `history.rds` or `history.database` to choose the database." },
    { keys = "api\\.destinations", hint = "set or omit `worker`." },
    { keys = "store\\.(kind|path)", hint = "use the variable `store`." },
    { keys = "store\\.claim_ttl", hint = "use `claim_ttl_seconds`." },
    { keys = "store\\.dynamodb\\.table", hint = "use `claims_table_name`." },
    { keys = "store\\.redis\\.wait_replicas", hint = "use `redis.wait_replicas`." },
    { keys = "store\\.redis\\.(nodes|cluster|sentinel_master|sentinel_password|username|password)", hint = "use `store = \"redis\"` and `redis`. The module creates the server and connects to it." },
    { keys = "queue\\.(kind|path|embedded|listen|sqs\\.url)|worker\\.dead_letters", hint = "the module creates the SQS queues. Configure them with `name`, `retention_seconds`, `dead_letter_retention_seconds`, `max_receive_count` and `visibility_timeout_seconds`." },
    { keys = "queue\\.max_message", hint = "remove it. The module sets it to the limit of its queues. Larger events go to the payload store." },
    { keys = "queue\\.sqs\\.separate", hint = "use `separate_queues`." },
    { keys = "queue\\.pressure\\.(high|low)_water", hint = "use `pressure.KEY`, from which an alarm is derived." },
    { keys = "worker\\.drain", hint = "use `worker.drain_seconds`." },
    { keys = "aws\\.(region|endpoint)", hint = "remove it. The tasks use the region of the AWS provider, where their resources are." },
    { keys = "tenants\\.[^.]+\\.limits\\.scope", hint = "use `limits.scope`, which applies to all tenants." },
    { keys = "(tenants\\.[^.]+\\.)?destinations\\.[^.]+\\.merge\\.(duckdb|program)", hint = "use `database` or `merge.stage`. Fargate tasks have neither DuckDB nor a durable disk." },
    { keys = "retry\\.max_age", hint = "use `worker.retry.max_age`, which is compared with the queue's retention." },
    { keys = "parking\\.(path|table|region|endpoint|database)", hint = "the module creates the parking table. Name it with `worker.table_name`." },
    { keys = "history\\.max_size", hint = "use `history.max_size_gib`." },
    { keys = "payloads\\.(directory|url|region|endpoint)", hint = "use `payloads.bucket`." },
    { keys = "outbox\\.(database|poll)", hint = "use `worker.relay.KEY`." },
  ]

  # These keys do not match the other variables.
  conflicting = concat(
    [
      for rule in [
        { applies = !var.has_api, keys = "api", hint = "set the variable `api`, which turns the management API on." },
        { applies = !var.has_history, keys = "history", hint = "set the variable `history`, which turns the history on." },
        { applies = var.has_history, keys = "databases\\.history\\.(url|password)", hint = "use `history.database.KEY`." },
        { applies = var.has_rds, keys = "aws\\.secret_refresh", hint = "use `secret_refresh_seconds`, which is compared with the rotation of the history's password." },
        { applies = var.store != "redis", keys = "store\\.redis", hint = "set `store = \"redis\"`." },
      ] : { keys = rule.keys, hint = rule.hint } if rule.applies
    ],
    # The variables' validations, permissions and the relay would not see a key that is added here.
    flatten([
      for worker in var.worker[*] : [
        for section in ["destinations", "databases"] : [
          for name in worker[section] : { keys = "${section}\\.\\Q${name}\\E", hint = "set it in `worker.${section}.${name}`, or move that whole entry to `settings`." }
        ]
      ]
    ]),
  )

  restrictions_of = {
    for key in local.given : key.name => concat(
      [for rule in concat(local.reserved, local.conflicting) : replace(rule.hint, "KEY", reverse(key.path)[0]) if length(regexall("^(${rule.keys})(\\.|$)", key.name)) > 0],
      contains(["worker", "relay"], key.role) && var.worker == null ? ["set `worker`. Only workers use this key."] : [],
    )
  }
}
