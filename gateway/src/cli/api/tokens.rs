//! `hookgate tokens`: creates, lists and revokes the tokens of the management API.

use std::io::Write;

use clap::Subcommand;
use http::Method;
use serde_json::{Value, json};

use super::{ApiArgs, ApiCommand, parse_name, print};
use crate::cli::command_error::CommandError;

/// The subcommands of `tokens`.
#[derive(Debug, Subcommand)]
pub enum TokensCommand {
    /// List the tokens, without their secrets
    List {
        /// Only the tokens of this tenant
        #[arg(long, value_parser = parse_name)]
        tenant: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Create a token, and print its secret once
    #[command(group = clap::ArgGroup::new("permissions").required(true).args(["role", "tenant"]))]
    Create {
        /// A label for people
        name: String,
        /// Let the token do everything, or read everything except secrets
        #[arg(long, value_parser = ["admin", "viewer"])]
        role: Option<String>,
        /// Let the token manage only this tenant
        #[arg(long, value_parser = parse_name)]
        tenant: Option<String>,
        /// The time after which the token expires, such as 90days [default: never]
        #[arg(long, value_name = "DURATION")]
        expires_in: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Revoke a token at all gateways at once
    Revoke {
        /// The token's id, as `tokens list` prints it
        #[arg(value_parser = parse_name)]
        id: String,
        #[command(flatten)]
        api: ApiArgs,
    },
}

impl ApiCommand for TokensCommand {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let (Self::List { api, .. } | Self::Create { api, .. } | Self::Revoke { api, .. }) = self;
        let client = api.connect()?;
        match self {
            Self::List { tenant, .. } => {
                let body = client.list(
                    "tokens",
                    tenant.as_ref().map(|name| format!("tenant={name}")),
                )?;
                let columns = [
                    ("ID", "/id"),
                    ("NAME", "/name"),
                    ("ROLE", "/role"),
                    ("TENANT", "/tenant"),
                    ("EXPIRES", "/expires_at"),
                ];
                client.print(&body, out, |out| {
                    print::print_list(&body, "token", columns, out)
                })
            }
            Self::Create {
                name,
                role,
                tenant,
                expires_in,
                ..
            } => {
                let role = role.as_deref().unwrap_or("tenant");
                let settings = json!({ "name": name, "role": role, "tenant": tenant, "expires_in": expires_in });
                let body = client.call(Method::POST, "tokens", &settings)?;
                client.print(&body, out, |out| {
                    let expiry = match body["token"]["expires_at"].as_str() {
                        Some(time) => {
                            format!("expires at {}", hookgate_message::escape::line(time))
                        }
                        None => "never expires".to_owned(),
                    };
                    print::print_warnings(&body, err)?;
                    writeln!(
                        err,
                        "created the token {}, which {expiry}; its secret is shown only once",
                        print::display_value(&body["token"]["id"])
                    )?;
                    writeln!(out, "{}", print::display_value(&body["secret"]))
                })
            }
            Self::Revoke { id, .. } => {
                let body = client.call(Method::DELETE, &format!("tokens/{id}"), &Value::Null)?;
                client.print(&body, out, |out| writeln!(out, "revoked the token {id}"))
            }
        }
    }
}
