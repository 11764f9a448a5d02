//! `hookgate tenants`, `sources`, `routes`, `accounts` and `tokens`, and the parts of `destinations` that call the
//! management API.

pub(super) mod accounts;
mod client;
pub(super) mod destinations;
pub(super) mod objects;
pub(super) mod plugins;
mod print;
mod recover;
mod settings;
mod tenant_queue;
pub(super) mod tenants;
pub(super) mod tokens;

use std::io::Write;

pub(super) use client::{
    ApiAddress, ApiClient, ApiOptions, OptionalApi, parse, percent_encode, with_plan, with_query,
};
pub(super) use print::print_warnings;

use super::ConfigFile;
use super::command_error::{CommandError, exit_code};

/// A subcommand with the options that locate the API.
#[derive(Debug, clap::Args)]
pub struct ApiArgs {
    #[command(flatten)]
    options: ApiOptions,
    #[command(flatten)]
    file: ConfigFile,
}

impl ApiArgs {
    fn connect(&self) -> Result<ApiClient, CommandError> {
        self.options.connect(&self.file.config)
    }
}

/// A command that calls the API.
pub(super) trait ApiCommand {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError>;

    /// Runs the command and returns its exit code.
    fn run(&self, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
        exit_code(self.call(out, err), err)
    }
}

/// The error for `--who` in a command that uses the API.
pub(super) const WHO_NOT_SUPPORTED: &str = "the API records the name of the token, and does not take `--who`\nhint: put the name into `--reason`";

/// Parses a name, which becomes a segment of a path.
pub(super) fn parse_name(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    (!text.is_empty() && text.bytes().all(is_valid))
        .then(|| text.to_owned())
        .ok_or("a name consists of letters, digits and hyphens")
}

/// An object of a tenant.
#[derive(Debug, Clone)]
pub struct ObjectName {
    pub(super) tenant: String,
    name: String,
}

impl std::str::FromStr for ObjectName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (tenant, local_name) = text.split_once('/').ok_or("write it as TENANT/NAME")?;
        Ok(Self {
            tenant: parse_name(tenant)?,
            name: parse_name(local_name)?,
        })
    }
}

impl std::fmt::Display for ObjectName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.tenant, self.name)
    }
}

impl ObjectName {
    pub(super) fn path(&self, collection: &str) -> String {
        format!("tenants/{}/{collection}/{}", self.tenant, self.name)
    }
}
