//! `hookgate history replay`: counts the selected events, and creates the job that sends them again.

use std::io::Write;

use hookgate_api::{ControlStore, ReplayPreview};
use hookgate_history::{
    Filter, Gap, HistoryStore, MAX_PAGE, Order, RemovedPeriod, ReplayRequest, State,
};
use hookgate_message::escape;
use serde::Serialize;

use super::access::History;
use super::filter::{self, EventFilter};
use super::{count_with_noun, only_tenant, parse_non_empty, replays, warn_of_gaps, write_json};
use crate::cli::admin_client::load_running_config;
use crate::cli::api::print_warnings;
use crate::cli::command_error::CommandError;
use crate::cli::operator::parse_note;
use crate::cli::progress::Progress;

/// The arguments of `history replay`.
#[derive(Debug, clap::Args)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "each is a flag of the command"
)]
pub struct ReplayCommand {
    #[command(flatten)]
    events: EventFilter,
    /// Select all events; this is required if there is no filter
    #[arg(long)]
    all: bool,
    /// Send the events only to this destination [default: the one in --destination, or else those of the current routes]
    #[arg(long, value_name = "NAME", value_parser = parse_non_empty)]
    to: Option<String>,
    /// The maximum number of attempts per second, or a rate such as 600/m; 0 for no limit
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = hookgate_config::units::flag::rate)]
    rate: u32,
    /// Send new idempotency keys, so that an idempotent application processes the events again
    #[arg(long)]
    new_key: bool,
    /// Count the events without creating a job
    #[arg(long)]
    dry_run: bool,
    /// Create the job without waiting for its end
    #[arg(long)]
    detach: bool,
    /// Your name in the audit record [default: $USER]
    #[arg(long, value_name = "NAME", value_parser = parse_note)]
    who: Option<String>,
    /// The reason to store in the audit record
    #[arg(long, value_name = "TEXT", value_parser = parse_note)]
    reason: Option<String>,
    /// Print one JSON object: the job as `replays show` does, or the counts if no job is created
    #[arg(long)]
    json: bool,
}

/// The events that a job would select now.
#[derive(Default, Serialize)]
struct Preview {
    events: u64,
    /// The events that cannot be sent, because their bodies are not stored.
    without_body: u64,
    /// The events that are left out for at least one destination, because they are still waiting or parked.
    pending: u64,
    /// The events that are still queued.
    still_live: u64,
    /// The events that the routes or an operator have dropped for any destination.
    dropped: u64,
    gaps: Vec<Gap>,
    #[serde(skip_serializing_if = "Option::is_none")]
    removed: Option<RemovedPeriod>,
}

impl Preview {
    fn read(
        history: &mut History,
        request: &ReplayRequest,
        err: &mut dyn Write,
    ) -> Result<Self, CommandError> {
        let counts = match history {
            History::Local(store) => {
                let counts = Self::count(store, request, err)?;
                let warnings = Vec::from_iter(ReplayPreview::pending_warning(counts.pending));
                print_warnings(&serde_json::json!({ "warnings": warnings }), err)?;
                counts
            }
            History::Remote(api) => {
                let preview = api.preview_replay(request)?;
                if !preview.is_complete {
                    writeln!(
                        err,
                        "warning: more events match than the API could count in time"
                    )?;
                }
                // The other warnings of the API repeat those of this command.
                let warnings_with_hints: Vec<_> = preview
                    .warnings
                    .iter()
                    .filter(|warning| warning.hint.is_some())
                    .collect();
                print_warnings(&serde_json::json!({ "warnings": warnings_with_hints }), err)?;
                Self {
                    events: preview.events,
                    without_body: preview.without_body,
                    pending: preview.pending,
                    still_live: preview.still_live.unwrap_or(0),
                    dropped: preview.dropped.unwrap_or(0),
                    ..Self::default()
                }
            }
        };
        let (gaps, removed) = history.omissions(&request.filter)?;
        Ok(Self {
            gaps,
            removed,
            ..counts
        })
    }

    fn count(
        store: &mut HistoryStore,
        request: &ReplayRequest,
        err: &mut dyn Write,
    ) -> Result<Self, CommandError> {
        let filter = &request.selection();
        let mut preview = Self::default();
        let mut progress = Progress::start();
        let mut page_cursor = None;
        loop {
            let page = store.search(filter, Order::OldestFirst, page_cursor, MAX_PAGE)?;
            let keys: Vec<_> = page.events.iter().map(|event| event.delivery).collect();
            preview.events += keys.len() as u64;
            preview.without_body += (keys.len() - store.count_payloads(&keys)?) as u64;
            for event in &page.events {
                preview.pending += u64::from(event.is_pending(request.to.as_deref()));
                preview.still_live += u64::from(event.state == State::Queued);
                preview.dropped += u64::from(event.is_dropped());
            }
            progress.show(
                err,
                format!("{} found so far", count_with_noun(preview.events, "event")),
            );
            page_cursor = page.next;
            if page_cursor.is_none() {
                return Ok(preview);
            }
        }
    }

    fn warn(&self, err: &mut dyn Write) -> std::io::Result<()> {
        if self.without_body > 0 {
            let events = count_with_noun(self.without_body, "event");
            writeln!(
                err,
                "warning: {events} cannot be replayed, because of `store_bodies = false`"
            )?;
        }
        let undelivered_counts = [
            (self.still_live, "still queued, which may arrive twice"),
            (self.dropped, "that had been dropped"),
        ];
        for (number, state) in undelivered_counts
            .into_iter()
            .filter(|(number, _)| *number > 0)
        {
            writeln!(
                err,
                "warning: the selection has {} {state}",
                count_with_noun(number, "event")
            )?;
        }
        if self.still_live + self.dropped > 0 {
            writeln!(
                err,
                "hint: `--state delivered --destination NAME` selects only the events that have arrived there"
            )?;
        }
        warn_of_gaps(&self.gaps, err)
    }
}

impl ReplayCommand {
    /// Returns the tenant that owns a destination. Fails if the configuration has destinations, but not this one.
    /// Without any, they may be in a worker's own file.
    fn owner_of(&self, history: &History, name: &str) -> Result<Option<String>, CommandError> {
        let unknown_destination_error = || {
            CommandError::Absent(format!(
                "the configuration has no destination `{}`\n\
                 hint: `hookgate destinations list` prints the names; a tenant's destination is TENANT/NAME",
                escape::line(name)
            ))
        };
        if let History::Remote(api) = history {
            // The API checks that a tenant's destination exists.
            return match (api.is_global(name)?, name.split_once('/')) {
                (Some(false), None) => Err(unknown_destination_error()),
                (Some(true), _) | (None, None) => Ok(None),
                (_, Some((tenant, _))) => Ok(Some(tenant.to_owned())),
            };
        }
        let (loaded, mut fetched) = load_running_config(&self.events.within.file.config)?;
        let sections = &loaded.settings.worker.sections;
        let names = sections.destination_names();
        if let Some(((tenant, local_name), api)) =
            name.split_once('/').zip(loaded.settings.api.as_ref())
            && names.iter().all(|known| known != name)
        {
            fetched.fetch_secrets(&loaded.settings, api.secrets());
            let (control, problems) = loaded.control(&fetched);
            let control = control.ok_or(CommandError::Config(problems))?;
            let store = ControlStore::open_existing(&control.location)?;
            if store
                .map(|store| store.has_destination(&control.keys, tenant, local_name))
                .transpose()?
                == Some(true)
            {
                return Ok(Some(tenant.to_owned()));
            }
        }
        let may_be_elsewhere = names.is_empty() && !sections.delivers();
        if may_be_elsewhere || names.iter().any(|known| known == name) {
            Ok(sections.destination_owner(name).map(str::to_owned))
        } else {
            Err(unknown_destination_error())
        }
    }

    /// Returns the full name of the destination and its owner. If the filter selects one tenant, a name that is not global
    /// is that of the tenant's own.
    fn destination(
        &self,
        history: &History,
        name: String,
        filter: &Filter,
    ) -> Result<(String, Option<String>), CommandError> {
        match (self.owner_of(history, &name), only_tenant(filter)) {
            (Err(CommandError::Absent(_)), Some(tenant)) if !name.contains('/') => {
                let full_name = format!("{tenant}/{name}");
                Ok((full_name.clone(), self.owner_of(history, &full_name)?))
            }
            (owner, _) => Ok((name, owner?)),
        }
    }

    fn request(&self, history: &mut History) -> Result<ReplayRequest, CommandError> {
        let mut filter = self.events.filter(history)?;
        if filter == Filter::default() && !self.all && !self.dry_run {
            let message = "no events are selected\nhint: add a filter such as `--since 1d`, or select all events with `--all`";
            return Err(CommandError::Absent(message.into()));
        }
        let destination_name = self.to.clone().or_else(|| filter.destination.clone());
        let (to, owner) = destination_name
            .map(|name| self.destination(history, name, &filter))
            .transpose()?
            .unzip();
        if let Some(owner) = owner.flatten() {
            let names_another = only_tenant(&filter).is_some_and(|tenant| tenant != owner);
            // Another tenant's source may be shared, and then has events of the destination's tenant.
            if *filter.tenant.get_or_insert_with(|| owner.clone()) != owner
                || (names_another && filter::arrival_cutoff(history, &filter)? == 0)
            {
                return Err(CommandError::Absent(format!(
                    "a destination of the tenant {owner} can get only that tenant's events"
                )));
            }
        }
        Ok(ReplayRequest {
            arrived_before: filter::arrival_cutoff(history, &filter)?,
            filter,
            to,
            rate: self.rate,
            new_key: self.new_key,
            who: history.operator(self.who.as_deref())?,
            reason: self.reason.clone().unwrap_or_default(),
            by_tenant: false,
        })
    }

    pub(super) fn run(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let mut history = self.events.open()?;
        let request = self.request(&mut history)?;
        let preview = Preview::read(&mut history, &request, err)?;
        preview.warn(err)?;
        filter::warn_of_retention(preview.removed, &request.filter, err)?;
        let exception = match preview.pending {
            0 => String::new(),
            count => format!(", except for {count} still waiting or parked"),
        };
        let plan = format!(
            "{} {}{exception}",
            count_with_noun(preview.events, "event"),
            replays::report::describe_request(&request)
        );
        if self.dry_run || preview.events == 0 {
            return Ok(match (self.json, preview.events) {
                (true, _) => write_json(&preview, out),
                (false, 0) => writeln!(out, "no event matches"),
                (false, _) => writeln!(out, "would replay {plan}"),
            }?);
        }
        let id = history.create_replay(&request)?;
        let record = hookgate_api::CommandRecord {
            who: &request.who,
            action: "create",
            tenant: only_tenant(&request.filter),
            object: &format!("replays/{id}"),
            detail: &plan,
        };
        history.record(&self.events.within.file, &record, err);
        if !self.json {
            writeln!(out, "replay {id}: {plan}")?;
        }
        match (self.detach, self.json) {
            (true, false) => Ok(()),
            (detach, json) => {
                replays::ShowOptions::for_new_job(!detach, json).show(&mut history, id, out, err)
            }
        }
    }
}
