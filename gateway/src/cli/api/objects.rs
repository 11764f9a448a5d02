//! `hookgate sources` and `hookgate routes`, and the subcommands that they share with `hookgate destinations`.

use std::io::Write;

use clap::Subcommand;
use http::{HeaderValue, Method, header};
use serde_json::{Value, json};

use super::client::{ApiClient, ApiResponse, with_plan};
use super::recover::RecoverArgs;
use super::settings::{SettingsArgs, read_secret};
use super::{ApiArgs, ApiCommand, ObjectName, parse_name, print};
use crate::cli::command_error::CommandError;
use crate::cli::plan::PlanArgs;

/// A kind of object that tenants have.
#[derive(Clone, Copy)]
pub(in crate::cli) struct ObjectKind {
    noun: &'static str,
    /// The name of its settings in the OpenAPI document.
    schema: &'static str,
    /// The columns of a list after the name, each with a title and a JSON pointer.
    columns: [(&'static str, &'static str); 3],
}

const MANAGED_BY_COLUMN: (&str, &str) = ("MANAGED BY", "/managed_by");

/// The columns that a list has only if one of its objects has a value. At most two apply to one kind of object.
const OPTIONAL_COLUMNS: [(&str, &str); 3] = [
    ("WHEN", "/settings/when"),
    ("QUEUE", "/settings/queue"),
    ("TOPIC", "/settings/kafka/topic"),
];

const SOURCES: ObjectKind = ObjectKind {
    noun: "source",
    schema: "SourceSettings",
    columns: [
        ("PLUGIN", "/settings/plugin"),
        ("URL", "/url"),
        MANAGED_BY_COLUMN,
    ],
};

pub(in crate::cli) const DESTINATIONS: ObjectKind = ObjectKind {
    noun: "destination",
    schema: "DestinationSettings",
    columns: [
        ("URL", "/settings/url"),
        ("REQUEST", "/settings/request"),
        MANAGED_BY_COLUMN,
    ],
};

const ROUTES: ObjectKind = ObjectKind {
    noun: "route",
    schema: "RouteSettings",
    columns: [
        ("SOURCE", "/settings/source"),
        ("TYPE", "/settings/type"),
        ("TO", "/settings/to"),
    ],
};

/// The subcommands for one object of a tenant.
#[derive(Debug, Subcommand)]
pub enum ObjectCommand {
    /// Print the settings of a tenant's object, without the values of its secrets
    Show(NamedObject),
    /// Create an object for a tenant of the management API
    Create(ObjectChange),
    /// Change the given settings of an object, and keep the others
    Update(ObjectChange),
    /// Delete an object
    Delete {
        #[command(flatten)]
        named: NamedObject,
        #[command(flatten)]
        plan: PlanArgs,
    },
}

/// The arguments of a command for one object.
#[derive(Debug, clap::Args)]
pub struct NamedObject {
    /// The object's tenant and name
    #[arg(value_name = "TENANT/NAME")]
    object: ObjectName,
    #[command(flatten)]
    api: ApiArgs,
}

/// The arguments of `create` and `update`.
#[derive(Debug, clap::Args)]
pub struct ObjectChange {
    #[command(flatten)]
    named: NamedObject,
    #[command(flatten)]
    settings: SettingsArgs,
}

/// The arguments of a command for one tenant.
#[derive(Debug, clap::Args)]
pub struct NamedTenant {
    /// The tenant's name
    #[arg(value_parser = parse_name)]
    pub(super) tenant: String,
    #[command(flatten)]
    pub(super) api: ApiArgs,
}

/// The subcommands of `sources`.
#[derive(Debug, Subcommand)]
pub enum SourcesCommand {
    /// List a tenant's sources, with the URLs to give their providers
    List(NamedTenant),
    /// The subcommands that all objects have
    #[command(flatten)]
    Object(ObjectCommand),
    /// Give one of a source's secrets a new value, and accept the previous values for some time
    Rotate {
        #[command(flatten)]
        named: NamedObject,
        /// The new value, as env:NAME or file:PATH
        #[arg(value_name = "WHERE")]
        value: String,
        /// The secret's name
        #[arg(long, value_name = "NAME", default_value = "secret", value_parser = parse_name)]
        secret: String,
        /// How long the previous values are still accepted
        #[arg(long, value_name = "DURATION", default_value = "24h")]
        overlap: String,
    },
    /// Ask GitHub or Stripe for the events that never arrived. The run continues if this command is interrupted
    Recover(RecoverArgs),
}

/// The subcommands of `routes` that call the API.
#[derive(Debug, Subcommand)]
pub enum ApiRoutesCommand {
    /// List a tenant's routes
    List(NamedTenant),
    /// The subcommands that all objects have
    #[command(flatten)]
    Object(ObjectCommand),
}

/// Reads the settings at `path`, changes them, and writes them unless somebody else has changed them meanwhile.
pub(super) fn update(
    client: &ApiClient,
    path: &str,
    schema: &str,
    change: &SettingsArgs,
) -> Result<ApiResponse, CommandError> {
    let mut current_object = client.send(Method::GET, path, None, &Value::Null)?;
    let settings = change.apply(schema, current_object.body["settings"].take())?;
    let target = with_plan(path, &change.plan);
    let precondition = current_object.etag.map(|etag| (header::IF_MATCH, etag));
    client.send(Method::PUT, &target, precondition, &settings)
}

/// Creates the object at `path`, unless it exists.
pub(super) fn create(
    client: &ApiClient,
    path: &str,
    settings: &Value,
) -> Result<ApiResponse, CommandError> {
    let precondition = (header::IF_NONE_MATCH, HeaderValue::from_static("*"));
    client.send(Method::PUT, path, Some(precondition), settings)
}

impl ObjectKind {
    pub(super) fn list(
        self,
        client: &ApiClient,
        tenant: &str,
        out: &mut dyn Write,
    ) -> Result<(), CommandError> {
        let body = client.get(&format!("tenants/{tenant}/{}s", self.noun))?;
        let columns = [
            ("NAME", "/name"),
            self.columns[0],
            self.columns[1],
            self.columns[2],
        ];
        let is_used = |pointer: &str| {
            let mut items = body["items"].as_array().into_iter().flatten();
            items.any(|item| item.pointer(pointer).is_some())
        };
        let used_columns: Vec<_> = OPTIONAL_COLUMNS
            .into_iter()
            .filter(|(_, pointer)| is_used(pointer))
            .collect();
        let [name, first, second, third] = columns;
        client.print(&body, out, |out| match used_columns[..] {
            [] => print::print_list(&body, self.noun, columns, out),
            [fourth] => {
                print::print_list(&body, self.noun, [name, first, second, third, fourth], out)
            }
            [fourth, fifth, ..] => print::print_list(
                &body,
                self.noun,
                [name, first, second, third, fourth, fifth],
                out,
            ),
        })
    }
}

impl ApiCommand for (&ObjectCommand, ObjectKind) {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let (command, ObjectKind { noun, schema, .. }) = *self;
        let (NamedObject { object, api }, plan) = match command {
            ObjectCommand::Show(named) => (named, &PlanArgs::default()),
            ObjectCommand::Delete { named, plan } => (named, plan),
            ObjectCommand::Create(change) | ObjectCommand::Update(change) => {
                (&change.named, &change.settings.plan)
            }
        };
        let client = api.connect()?;
        let path = object.path(&format!("{noun}s"));
        let target = with_plan(&path, plan);
        let (response, verb) = match command {
            ObjectCommand::Show(_) => (client.send(Method::GET, &path, None, &Value::Null)?, None),
            ObjectCommand::Create(ObjectChange { settings, .. }) => (
                create(&client, &target, &settings.apply(schema, json!({}))?)?,
                Some("created"),
            ),
            ObjectCommand::Update(change) => (
                update(&client, &path, schema, &change.settings)?,
                Some("updated"),
            ),
            ObjectCommand::Delete { .. } => (
                client.send(Method::DELETE, &target, None, &Value::Null)?,
                Some("deleted"),
            ),
        };
        client.print_change(response, plan, (out, err), |body, out| {
            match verb {
                Some(verb) if plan.dry_run => {
                    writeln!(out, "would have {verb} the {noun} {object}")?;
                }
                Some(verb) => writeln!(out, "{verb} the {noun} {object}")?,
                None => print::print_fields("", &body["settings"], out)?,
            }
            if let Some(url) = body.get("url") {
                writeln!(
                    out,
                    "give the provider this URL: {}",
                    print::display_value(url)
                )?;
            }
            Ok(())
        })
    }
}

impl ApiCommand for SourcesCommand {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        match self {
            Self::List(named) => SOURCES.list(&named.api.connect()?, &named.tenant, out),
            Self::Object(command) => (command, SOURCES).call(out, err),
            Self::Recover(arguments) => arguments.call(out, err),
            Self::Rotate {
                named,
                value,
                secret,
                overlap,
            } => {
                let client = named.api.connect()?;
                let value = read_secret(value).map_err(CommandError::Absent)?;
                let path = format!("{}/secrets/{secret}", named.object.path("sources"));
                let body = client.call(
                    Method::PUT,
                    &path,
                    &json!({ "value": value, "overlap": overlap }),
                )?;
                client.print(&body, out, |out| {
                    print::print_fields("secrets.", &body["settings"]["secrets"], out)?;
                    print::print_warnings(&body, err)
                })
            }
        }
    }
}

impl ApiCommand for ApiRoutesCommand {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        match self {
            Self::List(named) => ROUTES.list(&named.api.connect()?, &named.tenant, out),
            Self::Object(command) => (command, ROUTES).call(out, err),
        }
    }
}
