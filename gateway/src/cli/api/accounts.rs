//! `hookgate accounts`: binds the accounts of shared sources to tenants.

use std::io::Write;

use clap::{Args, Subcommand};
use hookgate_api::{EarlierEvents, Timestamp};
use hookgate_config::schema::{InvalidAccount, parse_account};
use hookgate_config::units::{Moment, Period};
use hookgate_message::escape;
use hookgate_repair::restore::count_with_noun;
use http::Method;
use serde_json::{Value, json};

use super::objects::NamedTenant;
use super::{ApiArgs, ApiCommand, ObjectName, parse, parse_name, percent_encode, print};
use crate::cli::command_error::CommandError;
use crate::cli::times::parse_time;

/// The subcommands of `accounts`.
#[derive(Debug, Subcommand)]
pub enum AccountsCommand {
    /// List the accounts that are bound to a tenant
    List(NamedTenant),
    /// List the accounts that have sent events but belong to no tenant
    Unbound {
        /// Only the accounts at this tenant's sources
        #[arg(long, value_name = "TENANT", value_parser = parse_name)]
        owner: Option<String>,
        #[command(flatten)]
        api: ApiArgs,
    },
    /// Give an account's events to a tenant from now on
    Bind(NamedAccount),
    /// Give an account's events to the source's owner again
    Unbind(NamedAccount),
    /// Send a tenant the events that arrived before their account was bound to it
    Replay(ReplayArgs),
}

/// An account of a tenant.
#[derive(Debug, Args)]
pub struct NamedAccount {
    #[command(flatten)]
    named: NamedTenant,
    /// The shared source
    #[arg(value_name = "OWNER/SOURCE")]
    source: ObjectName,
    /// The provider's id of the account
    #[arg(value_parser = account)]
    account: String,
}

/// The arguments of `accounts replay`.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    #[command(flatten)]
    account: NamedAccount,
    /// Only events that arrived at or after this time, such as 2026-01-31 or 7d
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<Moment>,
    /// Only events that arrived before this time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<Moment>,
    /// Use new idempotency keys, so that an application that has had the events as the owner's processes them again
    #[arg(long)]
    new_key: bool,
    /// Only count the events
    #[arg(long)]
    dry_run: bool,
}

pub(in crate::cli) fn account(text: &str) -> Result<String, InvalidAccount> {
    parse_account(text.to_owned())
}

impl NamedAccount {
    fn path(&self) -> String {
        let tenant = &self.named.tenant;
        format!(
            "tenants/{tenant}/accounts/{}/{}",
            self.source,
            percent_encode(&self.account)
        )
    }

    fn describe(&self) -> String {
        format!(
            "the account {} of {}",
            escape::line(&self.account),
            self.source
        )
    }

    fn bind(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let client = self.named.api.connect()?;
        let body = client.call(Method::PUT, &self.path(), &Value::Null)?;
        client.print(&body, out, |out| {
            let tenant = &self.named.tenant;
            let source = print::display_value(&body["source_name"]);
            writeln!(out, "{} is bound to {tenant}, whose routes know the source as {source}", self.describe())?;
            if let Some(count @ 1..) = body["earlier_events"].as_u64() {
                writeln!(
                    out,
                    "{} arrived before; `hookgate accounts replay` with the same arguments sends them to {tenant}",
                    count_with_noun(count, "event")
                )?;
            }
            print::print_warnings(&body, err)
        })
    }

    fn unbind(&self, out: &mut dyn Write) -> Result<(), CommandError> {
        let client = self.named.api.connect()?;
        client.call(Method::DELETE, &self.path(), &Value::Null)?;
        client.print(&json!({ "deleted": self.path() }), out, |out| {
            writeln!(out, "{} is unbound", self.describe())
        })
    }
}

impl ReplayArgs {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let client = self.account.named.api.connect()?;
        let period = Period::new(self.since, self.until);
        let settings = json!({
            "since": period.since.map(Timestamp), "until": period.until.map(Timestamp), "new_key": self.new_key,
        });
        let path = format!("{}/replay", self.account.path());
        if self.dry_run {
            let body = client.call(Method::POST, &format!("{path}?dry_run=true"), &settings)?;
            let earlier_events: EarlierEvents = parse(body.clone())?;
            return client.print(&body, out, |out| {
                let events = count_with_noun(earlier_events.replayable(), "event");
                if earlier_events.is_complete {
                    writeln!(out, "would replay {events}")?;
                } else {
                    writeln!(out, "there are more than {events}; replay them in parts, with --since and --until")?;
                }
                if earlier_events.already_replayed > 0 {
                    writeln!(out, "the tenant already has {} of them from an earlier replay", earlier_events.already_replayed)?;
                }
                print::print_warnings(&body, err)
            });
        }
        let job = client.call(Method::POST, &path, &settings)?;
        client.print(&job, out, |out| {
            let id = &job["id"];
            writeln!(
                out,
                "created the replay {id}; `hookgate replays show {id}` shows its progress"
            )?;
            print::print_warnings(&job, err)
        })
    }
}

impl ApiCommand for AccountsCommand {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        match self {
            Self::List(named) => {
                let client = named.api.connect()?;
                let body = client.list(&format!("tenants/{}/accounts", named.tenant), None)?;
                let columns = [
                    ("SOURCE", "/source"),
                    ("ACCOUNT", "/account"),
                    ("NAME IN ROUTES", "/source_name"),
                ];
                client.print(&body, out, |out| {
                    print::print_list(&body, "account", columns, out)?;
                    let mut accounts: Vec<_> =
                        body["items"].as_array().into_iter().flatten().collect();
                    accounts.dedup_by_key(|account| &account["source"]);
                    accounts
                        .into_iter()
                        .try_for_each(|account| print::print_warnings(account, err))
                })
            }
            Self::Unbound { owner, api } => {
                let client = api.connect()?;
                let filter = owner.as_ref().map(|owner| format!("owner={owner}"));
                let body = client.list("unbound-accounts", filter)?;
                let columns = [
                    ("SOURCE", "/source"),
                    ("ACCOUNT", "/account"),
                    ("LAST EVENT", "/last_event_at"),
                ];
                client.print(&body, out, |out| {
                    print::print_list(&body, "unbound account", columns, out)
                })
            }
            Self::Bind(account) => account.bind(out, err),
            Self::Unbind(account) => account.unbind(out),
            Self::Replay(arguments) => arguments.call(out, err),
        }
    }
}
