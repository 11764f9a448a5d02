//! `hookgate tenants queue`: shows or changes the SQS queue of a tenant.

use std::io::Write;

use clap::Args;
use http::Method;
use serde_json::{Value, json};

use super::objects::NamedTenant;
use super::{ApiCommand, print};
use crate::cli::command_error::CommandError;

/// The arguments of `tenants queue`.
#[derive(Debug, Args)]
pub struct QueueArgs {
    #[command(flatten)]
    named: NamedTenant,
    /// Move the tenant to the separate queue with this name
    #[arg(long, value_name = "NAME")]
    to: Option<String>,
    /// Move the tenant to the shared queue
    #[arg(long, conflicts_with = "to")]
    shared: bool,
}

fn describe(name: &Value) -> String {
    match name {
        Value::Null => "the shared queue".to_owned(),
        name => format!("the queue {}", print::display_value(name)),
    }
}

impl ApiCommand for QueueArgs {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let client = self.named.api.connect()?;
        let tenant = &self.named.tenant;
        let path = format!("tenants/{tenant}/queue");
        let body = if self.shared || self.to.is_some() {
            client.call(Method::PUT, &path, &json!({ "name": self.to }))?
        } else {
            client.get(&path)?
        };
        client.print(&body, out, |out| {
            let queue = describe(&body["settings"]["name"]);
            match &body["moving"] {
                Value::Null => writeln!(out, "{tenant} uses {queue}")?,
                moving => writeln!(
                    out,
                    "{tenant} is moving to {queue}: its events from {} on wait until {} has no earlier ones",
                    print::display_value(&moving["switches_at"]),
                    describe(&moving["from"])
                )?,
            }
            print::print_warnings(&body, err)
        })
    }
}
