# Renders the tables `template`, `transform_options`, `refetch` and `kafka` of each destination as dotted TOML keys.

locals {
  nested_tables = ["template", "transform_options", "refetch", "kafka"]

  # Each table and the tables within it, by TOML path. A table that is not set is null.
  tables_by_path = {
    for name, destination in var.destinations : name => merge(
      { for table in local.nested_tables : table => destination[table] },
      { for table in ["headers", "secret_fields"] : "template.${table}" => try(destination.template[table], null) },
      { for table in ["headers", "secret_headers", "basic_auth", "oauth2"] : "refetch.${table}" => try(destination.refetch[table], null) },
      { "refetch.oauth2.parameters" = try(destination.refetch.oauth2.parameters, null) },
    )
  }

  # The values of these keys, and all values in these tables, are names of secrets.
  secret_paths = [
    "template.secret_fields",
    "refetch.secret_headers", "refetch.basic_auth.password", "refetch.oauth2.client_secret", "refetch.certificate_authorities",
    "kafka.password", "kafka.certificate_authorities", "kafka.client_certificate", "kafka.client_key",
  ]

  nested_settings = {
    for name, tables in local.tables_by_path : name => flatten([
      for path, table in tables : [
        for key, value in table : {
          key       = "${path}.${can(regex("^[a-z_]+$", key)) ? key : jsonencode(key)}"
          value     = value
          is_secret = contains(local.secret_paths, path) || contains(local.secret_paths, "${path}.${key}") || ("${path}.${key}" == "refetch.proxy" && can(regex("^[A-Za-z_][A-Za-z0-9_]*$", value)))
        } if value != null && !contains(keys(tables), "${path}.${key}")
      ] if table != null
    ])
  }
}
