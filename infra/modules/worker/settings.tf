# Adds the keys of `settings` to each configuration that configuration.tf renders.

locals {
  # The relay has no routes, and only destinations and databases that the variables declare. Only its file has `[reload]`.
  relay_tables = ["admin", "aws", "horizon", "reload", "retry"]

  history_entries = [for entry in var.settings.entries : entry if contains(["history", "databases.history"], entry.table) && var.history != null]

  files = {
    worker = {
      tables  = concat(local.heads, var.payloads[*].toml, [local.shared_toml])
      entries = [for entry in var.settings.entries : entry if entry.table != "reload"]
    }
    relay = {
      tables  = concat(local.relay_heads, flatten([for relay in var.relay[*] : local.bodies.relay]))
      entries = [for entry in var.settings.entries : entry if contains(local.relay_tables, entry.table)]
    }
    parked = {
      tables  = concat(local.heads, local.worker_tables, local.parked_body)
      entries = concat(local.history_entries, var.settings.operator_entries)
    }
    # `hookgate destinations pause` tries a local admin listener before the table. Without `admin_listen`, it would use the
    # gateway's port, and could pause a destination of a development instance on the operator's machine instead.
    operator = {
      tables  = concat(["[worker]\nadmin_listen = ${jsonencode(local.admin_listen)}\n"], local.parked_body)
      entries = var.settings.operator_entries
    }
  }
}

module "toml" {
  source   = "../toml-merge"
  for_each = local.files

  toml    = join("\n", each.value.tables)
  entries = each.value.entries
}
