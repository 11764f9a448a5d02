//! `hookgate tenants`: creates, lists, pauses and deletes tenants, sets their limits, routing and queue, and keeps
//! them in a file.

mod apply;
mod export;
mod file;
mod plan;
mod secrets;

use std::io::Write;

use clap::Subcommand;
use http::{HeaderValue, Method, header};
use serde_json::{Value, json};

use super::objects::{NamedTenant, create, update};
use super::settings::SettingsArgs;
use super::tenant_queue::QueueArgs;
use super::{ApiArgs, ApiCommand, print, with_plan};
use crate::cli::command_error::CommandError;
use crate::cli::plan::PlanArgs;

/// The subcommands of `tenants`.
#[derive(Debug, Subcommand)]
pub enum TenantsCommand {
    /// List the tenants of the management API and of the configuration file
    List(ApiArgs),
    /// Print a tenant's state
    Show(NamedTenant),
    /// Create a tenant
    Create {
        #[command(flatten)]
        named: NamedTenant,
        /// Take over the events, history and tokens of the tenant that the configuration file had under this name
        #[arg(long)]
        inherit: bool,
        /// The name that the console and the portal show, such as "Acme Corp"
        #[arg(long, value_name = "TEXT")]
        display_name: Option<String>,
    },
    /// Change a tenant's display name
    Update {
        #[command(flatten)]
        named: NamedTenant,
        /// The name that the console and the portal show. An empty one removes it
        #[arg(long, value_name = "TEXT")]
        display_name: String,
    },
    /// Keep accepting a tenant's events, but stop delivering them
    Pause(NamedTenant),
    /// Respond to a tenant's deliveries with 404, stop delivering its events, and reject its tokens
    Disable {
        #[command(flatten)]
        named: NamedTenant,
        #[command(flatten)]
        plan: PlanArgs,
    },
    /// Make a paused or disabled tenant active again
    Resume(NamedTenant),
    /// Delete a tenant with its settings, secrets, tokens, events and history. This cannot be undone
    Delete {
        #[command(flatten)]
        named: NamedTenant,
        /// Confirm the deletion
        #[arg(long, required_unless_present_any = ["dry_run", "plan"])]
        yes: bool,
        #[command(flatten)]
        plan: PlanArgs,
    },
    /// Print a tenant's own limits, or change them
    Limits {
        #[command(flatten)]
        named: NamedTenant,
        #[command(flatten)]
        settings: SettingsArgs,
    },
    /// Print what becomes of a tenant's events whose type has no route, or set it with unmatched=skip or unmatched=park
    Routing {
        #[command(flatten)]
        named: NamedTenant,
        #[command(flatten)]
        settings: SettingsArgs,
    },
    /// Print a tenant's SQS queue, or move the tenant to another one while keeping its order
    Queue(QueueArgs),
    /// Print tenants as a TOML file for version control, without their secrets
    Export(export::ExportArgs),
    /// Make the tenants that a file names match it, and print the differences
    Apply(apply::ApplyArgs),
}

fn update_tenant(
    named: &NamedTenant,
    settings: &Value,
    plan: &PlanArgs,
    output: (&mut dyn Write, &mut dyn Write),
) -> Result<(), CommandError> {
    let client = named.api.connect()?;
    let path = format!("tenants/{}", named.tenant);
    // A misspelled name must not create a tenant.
    client.get(&path)?;
    let must_exist_header = (header::IF_MATCH, HeaderValue::from_static("*"));
    let target = with_plan(&path, plan);
    let response = client.send(Method::PUT, &target, Some(must_exist_header), settings)?;
    client.print_change(response, plan, output, |body, out| {
        print_state(body, plan, out)
    })
}

/// Omits the fields that are not set.
fn new_settings(inherit: bool, display_name: Option<&str>) -> Value {
    let mut settings = json!({});
    if inherit {
        settings["inherit"] = true.into();
    }
    if let Some(display_name) = display_name {
        settings["display_name"] = display_name.into();
    }
    settings
}

fn print_state(tenant: &Value, plan: &PlanArgs, out: &mut dyn Write) -> std::io::Result<()> {
    let name = print::display_value(&tenant["name"]);
    match &*print::display_value(&tenant["state"]) {
        "deleting" if plan.dry_run => writeln!(out, "{name}  would be deleted"),
        state if plan.dry_run => writeln!(out, "{name}  would be {state}"),
        state => writeln!(out, "{name}  {state}"),
    }
}

/// Reads the settings at a path below the tenant, or changes them. `describe_defaults` returns the last line.
fn show_or_set(
    named: &NamedTenant,
    (name, schema): (&str, &str),
    settings: &SettingsArgs,
    output: (&mut dyn Write, &mut dyn Write),
    describe_defaults: impl FnOnce(&Value) -> String,
) -> Result<(), CommandError> {
    let client = named.api.connect()?;
    let path = format!("tenants/{}/{name}", named.tenant);
    let response = if settings.is_empty() {
        client.send(Method::GET, &path, None, &Value::Null)?
    } else {
        update(&client, &path, schema, settings)?
    };
    client.print_change(response, &settings.plan, output, |body, out| {
        print::print_fields("", &body["settings"], out)?;
        writeln!(out, "{}", describe_defaults(body))?;
        if settings.plan.dry_run {
            writeln!(out, "dry run: nothing was changed")?;
        }
        Ok(())
    })
}

fn list(api: &ApiArgs, out: &mut dyn Write) -> Result<(), CommandError> {
    let client = api.connect()?;
    let body = client.list("tenants", None)?;
    let columns = [
        ("NAME", "/name"),
        ("STATE", "/state"),
        ("MANAGED BY", "/managed_by"),
        ("UPDATED", "/updated_at"),
        ("DISPLAY NAME", "/display_name"),
    ];
    client.print(&body, out, |out| {
        print::print_list(&body, "tenant", columns, out)
    })
}

impl ApiCommand for TenantsCommand {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let client_and_path = |named: &NamedTenant| {
            named
                .api
                .connect()
                .map(|client| (client, format!("tenants/{}", named.tenant)))
        };
        let no_plan = &PlanArgs::default();
        match self {
            Self::List(api) => list(api, out),
            Self::Show(named) => {
                let (client, path) = client_and_path(named)?;
                let body = client.get(&path)?;
                client.print(&body, out, |out| print::print_fields("", &body, out))
            }
            Self::Create {
                named,
                inherit,
                display_name,
            } => {
                let (client, path) = client_and_path(named)?;
                let settings = new_settings(*inherit, display_name.as_deref());
                let body = create(&client, &path, &settings)?.body;
                client.print(&body, out, |out| print_state(&body, no_plan, out))
            }
            Self::Update {
                named,
                display_name,
            } => update_tenant(
                named,
                &json!({ "display_name": display_name }),
                no_plan,
                (out, err),
            ),
            Self::Pause(named) => {
                update_tenant(named, &json!({ "state": "paused" }), no_plan, (out, err))
            }
            Self::Disable { named, plan } => {
                update_tenant(named, &json!({ "state": "disabled" }), plan, (out, err))
            }
            Self::Resume(named) => {
                update_tenant(named, &json!({ "state": "active" }), no_plan, (out, err))
            }
            Self::Delete { named, plan, .. } => {
                let (client, path) = client_and_path(named)?;
                let response =
                    client.send(Method::DELETE, &with_plan(&path, plan), None, &Value::Null)?;
                client.print_change(response, plan, (out, err), |body, out| {
                    print_state(body, plan, out)
                })
            }
            Self::Routing { named, settings } => show_or_set(
                named,
                ("routing", "RoutingSettings"),
                settings,
                (out, err),
                |body| {
                    let default = print::display_value(&body["defaults"]["unmatched"]);
                    format!("the default of unmatched is {default}")
                },
            ),
            Self::Queue(arguments) => arguments.call(out, err),
            Self::Export(arguments) => arguments.call(out, err),
            Self::Apply(arguments) => arguments.call(out, err),
            Self::Limits { named, settings } => {
                let verb = if settings.plan.dry_run {
                    "would come"
                } else {
                    "come"
                };
                show_or_set(named, ("limits", "Limits"), settings, (out, err), |_| {
                    format!("any other limits {verb} from [limits]")
                })
            }
        }
    }
}
