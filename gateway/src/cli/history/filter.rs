//! The filters with which `search`, `replay` and `export` select events.

use std::io::{self, Write};

use hookgate_config::units::{Moment, Period, flag};
use hookgate_history::{ACCOUNT_FIELD, Filter, Order, RemovedPeriod, State};

use super::access::History;
use super::{SourceFilter, only_tenant, parse_non_empty};
use crate::cli::admin_client::load_running_config;
use crate::cli::api::OptionalApi;
use crate::cli::api::accounts::account;
use crate::cli::command_error::CommandError;
use crate::cli::times::parse_time;

/// The arguments that select events.
#[derive(Debug, clap::Args)]
pub struct EventFilter {
    #[command(flatten)]
    pub within: SourceFilter,
    #[command(flatten)]
    api: OptionalApi,
    /// Only events of this type, such as stripe.invoice.paid; `*` matches any text
    #[arg(long = "type", value_name = "TYPE", value_parser = parse_non_empty)]
    kind: Option<String>,
    /// Only events with this provider's id or ce-id
    #[arg(long, value_parser = parse_non_empty)]
    id: Option<String>,
    /// Only events with this ordering key, which may also be written as `parked list` prints it
    #[arg(long, value_parser = parse_non_empty)]
    key: Option<String>,
    /// Only events of this account, at a shared source
    #[arg(long, value_parser = account)]
    account: Option<String>,
    /// Only events in this state at any destination: queued, waiting, delivered, filtered, parked, dropped or rerouted
    #[arg(long)]
    pub state: Option<State>,
    /// Only events that have reached this destination or its backlog; `--state` then applies to it alone
    #[arg(long, value_name = "NAME", value_parser = parse_non_empty)]
    pub destination: Option<String>,
    /// Only events that arrived at or after this time: 2026-01-31T12:00+01:00, 2026-01-31, today, Unix time, or an age such as 7d
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<Moment>,
    /// Only events that arrived before this time; the same date as in --since selects that whole day
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<Moment>,
    /// Only events with this value at a JSON pointer that their source names in `search`; can be repeated
    #[arg(long, value_name = "POINTER=VALUE", value_parser = parse_field_filter)]
    pub field: Vec<(String, String)>,
}

fn parse_field_filter(text: &str) -> Result<(String, String), &'static str> {
    let pair = text
        .split_once('=')
        .filter(|(pointer, _)| pointer.trim().starts_with('/'));
    let (pointer, value) = pair.ok_or("write it as /data/object/customer=cus_123")?;
    Ok((pointer.trim().to_owned(), value.to_owned()))
}

impl EventFilter {
    pub(super) fn open(&self) -> Result<History, CommandError> {
        self.within.open(&self.api)
    }

    /// Returns the full name of `--destination`. If the filter selects one tenant, a name that no global destination has or had
    /// is that of the tenant's own.
    fn full_destination(&self, history: &mut History) -> Result<Option<String>, CommandError> {
        let name = self.destination.as_ref().filter(|name| !name.contains('/'));
        let scope_filter = self.within.filter();
        let Some((tenant, name)) = only_tenant(&scope_filter).zip(name) else {
            return Ok(self.destination.clone());
        };
        let is_configured = match history {
            History::Local(_) => {
                let (loaded, _) = load_running_config(&self.within.file.config)?;
                let mut global = loaded.settings.worker.sections.global_destinations();
                global.any(|known| known == name)
            }
            History::Remote(api) => api.is_global(name)?.unwrap_or(true),
        };
        let global = Filter {
            destination: Some(name.clone()),
            ..Filter::default()
        };
        let is_global = is_configured
            || !history
                .search(&global, Order::NewestFirst, None, 1)?
                .events
                .is_empty();
        Ok(Some(if is_global {
            name.clone()
        } else {
            format!("{tenant}/{name}")
        }))
    }

    /// Returns the filter, and warns if its period is empty.
    pub(super) fn filter(&self, history: &mut History) -> Result<Filter, CommandError> {
        let period = Period::new(self.since, self.until);
        flag::warn(period.warning());
        let account = self
            .account
            .clone()
            .map(|id| (ACCOUNT_FIELD.to_owned(), id));
        Ok(Filter {
            kind: self.kind.clone(),
            id: self.id.clone(),
            key: self.key.clone(),
            state: self.state,
            destination: self.full_destination(history)?,
            since: period.since,
            until: period.until,
            fields: self.field.iter().cloned().chain(account).collect(),
            ..self.within.filter()
        })
    }
}

/// Returns the time before which the events that match now have arrived.
pub(super) fn arrival_cutoff(history: &mut History, filter: &Filter) -> Result<u64, CommandError> {
    let newest = history
        .search(filter, Order::NewestFirst, None, 1)?
        .events
        .pop();
    Ok(newest.map_or(0, |event| event.received_at + 1))
}

/// Warns if a filter's period reaches past the events that are kept.
pub(super) fn warn_of_retention(
    removed: Option<RemovedPeriod>,
    filter: &Filter,
    err: &mut dyn Write,
) -> io::Result<()> {
    removed.map_or(Ok(()), |removed| {
        writeln!(err, "warning: {}", removed.describe(filter))
    })
}
