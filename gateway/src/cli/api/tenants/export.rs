//! `hookgate tenants export`: reads tenants from the management API, and prints them without their secrets.

use std::io::Write;

use http::StatusCode;
use serde_json::{Value, json};

use super::file::{self, ACCOUNTS_TABLE, COLLECTIONS, SETTINGS_TABLES, TENANT_FIELDS};
use super::secrets;
use crate::cli::api::{ApiArgs, ApiClient, ApiCommand, parse_name};
use crate::cli::command_error::CommandError;
use crate::cli::progress::StepCounter;

/// The arguments of `tenants export`.
#[derive(Debug, clap::Args)]
pub struct ExportArgs {
    /// The tenants to export [default: all tenants of the management API]
    #[arg(value_name = "TENANT", value_parser = parse_name)]
    tenants: Vec<String>,
    #[command(flatten)]
    api: ApiArgs,
}

fn is_deleted(tenant: &Value) -> bool {
    matches!(tenant["state"].as_str(), Some("deleting" | "deleted"))
}

/// Returns `null` if there is nothing at `path`.
fn find(client: &ApiClient, path: &str) -> Result<Value, CommandError> {
    match client.get(path) {
        Err(CommandError::Api(status, _)) if status == StatusCode::NOT_FOUND => Ok(Value::Null),
        other => other,
    }
}

/// Returns all settings of a tenant, or `null` if it does not exist. Empty tables and collections are omitted.
pub(super) fn read_tenant(client: &ApiClient, name: &str) -> Result<Value, CommandError> {
    let path = format!("tenants/{name}");
    let current_tenant = find(client, &path)?;
    if current_tenant.is_null() || is_deleted(&current_tenant) {
        return Ok(Value::Null);
    }
    if current_tenant["managed_by"] != "api" {
        return Err(CommandError::Absent(format!(
            "the configuration file defines the tenant `{name}`\nhint: `export` and `apply` are for the tenants of the management API"
        )));
    }
    let mut tenant: Value = TENANT_FIELDS
        .iter()
        .filter_map(|field| Some((field.clone(), current_tenant.get(field)?.clone())))
        .collect();
    for table in SETTINGS_TABLES {
        let body = client.get(&format!("{path}/{table}"))?;
        if file::entries(&body["settings"]).next().is_some() {
            tenant[table] = body["settings"].clone();
        }
    }
    for collection in COLLECTIONS {
        let body = client.get(&format!("{path}/{collection}"))?;
        for item in body["items"].as_array().into_iter().flatten() {
            let object_name = item["name"].as_str().unwrap_or_default();
            tenant[collection][object_name] = item["settings"].clone();
        }
    }
    let accounts_page = client.list(&format!("{path}/{ACCOUNTS_TABLE}"), None)?;
    for item in accounts_page["items"].as_array().into_iter().flatten() {
        match &mut tenant[ACCOUNTS_TABLE][item["source"].as_str().unwrap_or_default()] {
            Value::Array(accounts) => accounts.push(item["account"].clone()),
            unset => *unset = json!([item["account"]]),
        }
    }
    Ok(tenant)
}

impl ApiCommand for ExportArgs {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let client = self.api.connect()?;
        if client.get("whoami")?["role"] != "admin" {
            writeln!(
                err,
                "warning: only an admin token sees every setting, so applying this file could remove some"
            )?;
        }
        let mut names = self.tenants.clone();
        if names.is_empty() {
            let body = client.list("tenants", None)?;
            let tenant_items = body["items"].as_array().into_iter().flatten();
            let api_tenants =
                tenant_items.filter(|tenant| tenant["managed_by"] == "api" && !is_deleted(tenant));
            names.extend(
                api_tenants.filter_map(|tenant| tenant["name"].as_str().map(str::to_owned)),
            );
        }
        let mut progress = StepCounter::new("reading tenants", names.len());
        let mut document = json!({ "tenants": {} });
        for name in &names {
            let mut tenant = read_tenant(&client, name)?;
            progress.advance(err);
            if tenant.is_null() {
                // A tenant of the list may have been deleted meanwhile.
                if self.tenants.is_empty() {
                    continue;
                }
                return Err(CommandError::Absent(format!(
                    "there is no tenant `{name}`\nhint: `hookgate tenants list` shows the tenants"
                )));
            }
            for collection in COLLECTIONS {
                let objects = tenant.get_mut(collection).and_then(Value::as_object_mut);
                for (_, settings) in objects.into_iter().flatten() {
                    *settings = secrets::mask_secrets(collection, settings);
                }
            }
            document["tenants"][name] = tenant;
        }
        client.print(&document, out, |out| {
            out.write_all(file::to_toml(&document["tenants"]).as_bytes())
        })
    }
}
