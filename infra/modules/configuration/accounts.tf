# Renders and checks `[tenants.TENANT.accounts]`.

locals {
  account_tables = [
    for tenant, sources in module.inputs.tenant_accounts :
    "[tenants.${tenant}.accounts]\n${join("", [for source, accounts in sources : "${jsonencode(source)} = ${jsonencode(accounts)}\n"])}"
    if length(sources) > 0
  ]

  # `settings` can define a source, or add `account` to one.
  shared_sources = flatten([
    [for tenant, sources in module.inputs.tenants : [for name, source in sources : "${tenant}/${name}" if source.account != null]],
    [for entry in var.settings.entries : replace(trimprefix(entry.table, "tenants."), ".sources.", "/") if entry.key == "account"],
  ])

  # With the management API, an owner that is not in `tenants` may be one of the API's tenants.
  unshared_sources = [
    for source in distinct(flatten([for sources in values(module.inputs.tenant_accounts) : keys(sources)])) : source
    if !contains(local.shared_sources, source) && (var.api == null || contains(keys(module.inputs.tenants), split("/", source)[0]))
  ]

  # The gateway ignores blanks around an account, and the letter case of a Shopify domain.
  bindings = flatten([
    for tenant, sources in module.inputs.tenant_accounts : [
      for source, accounts in sources : [
        for id in [for account in accounts : trimspace(account)] :
        { tenant = tenant, account = "${source}/${endswith(lower(id), ".myshopify.com") ? lower(id) : id}" }
      ]
    ]
  ])

  accounts_of_several_tenants = [
    for account, tenants in { for binding in local.bindings : binding.account => binding.tenant... } :
    "${account} (${join(", ", distinct(tenants))})" if length(distinct(tenants)) > 1
  ]
}
