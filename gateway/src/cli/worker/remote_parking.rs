//! Runs the `parked` commands through the management API.

use hookgate_api::{ParkedKey, ParkedPage};
use hookgate_backlog::command::{
    Audit, Command, CommandKind, DetailedReport, Report, Row, SkipUnit, SkippedPart,
};
use hookgate_backlog::{KeyState, ParkedEvent};
use hookgate_policy::item::ItemPosition;
use http::Method;
use serde_json::{Value, json};

use crate::cli::api::{ApiClient, WHO_NOT_SUPPORTED, parse, with_plan, with_query};
use crate::cli::command_error::{CommandError, Result};
use crate::cli::operator::operator;
use crate::cli::plan::PlanArgs;
use crate::cli::times::format_time;

/// The maximum number of keys in a page, and of events that are shown of one key.
const MAX_ITEMS: usize = 100;

type Parameters = Vec<(&'static str, Option<String>)>;

pub(super) struct ApiParking(pub ApiClient);

fn to_row(key: ParkedKey) -> Row {
    let first_event = key.events.into_iter().next().unwrap_or_default();
    Row {
        key: key.key,
        state: if key.retrying {
            KeyState::Retry
        } else {
            KeyState::Parked
        },
        since: key.since.0,
        events: key.count,
        source: if key.tenant.is_empty() {
            String::new()
        } else {
            format!("/{}/{}", key.tenant, key.source)
        },
        kind: first_event.kind,
        first: first_event.id,
        sequence: key.sequence,
        // The API omits the empty name, which a failure without a destination has.
        destination: first_event
            .destination
            .or_else(|| first_event.error.as_ref().map(|_| String::new())),
        error: first_event.error,
        attempts: first_event.attempts,
        all: Vec::new(),
        parked_at: key.destinations,
        rerouting: key.rerouting.and_then(|found| parse(json!(found)).ok()),
        subject: key.subject,
    }
}

fn skipped_parts(key: &ParkedKey) -> Vec<SkippedPart> {
    let part = |destination: &String, item| SkippedPart {
        key: key.key.clone(),
        id: key
            .events
            .first()
            .map(|first| first.id.clone())
            .unwrap_or_default(),
        destination: (!destination.is_empty()).then(|| destination.clone()),
        item,
    };
    let items = key.skipped_items.iter().map(|item| {
        part(
            &item.destination,
            Some(ItemPosition {
                number: item.number,
                count: item.count,
            }),
        )
    });
    items
        .chain(key.skipped_whole_at.iter().map(|name| part(name, None)))
        .collect()
}

impl ApiParking {
    /// Returns the path and the filter of a command. Only a tenant token uses the routes of one tenant, so that an admin
    /// also finds the keys of a tenant that has been removed.
    fn selection(
        &self,
        command: &Command,
        destination: Option<&str>,
    ) -> Result<(String, Parameters)> {
        let mut source = command.which.source.as_deref();
        let mut tenant = self.0.own_tenant()?;
        if let Some((named, name)) = source
            .and_then(|source| source.strip_prefix('/')?.split_once('/'))
            .filter(|_| tenant.is_some())
        {
            source = Some(name);
            tenant = Some(named);
        }
        let filter = vec![
            ("key", command.which.key.clone()),
            ("source", source.map(str::to_owned)),
            ("type", command.which.kind.clone()),
            ("since", command.which.since.map(format_time)),
            ("until", command.which.until.map(format_time)),
            ("id", command.id.clone()),
            ("destination", destination.map(str::to_owned)),
        ];
        Ok((self.0.tenant_scoped_path(tenant, "parked")?, filter))
    }

    fn list(&self, command: &Command, destination: Option<&str>) -> Result<ParkedPage> {
        let (path, mut parameters) = self.selection(command, destination)?;
        parameters.extend([
            ("after", command.after.clone()),
            (
                "limit",
                command.limit.map(|limit| limit.min(MAX_ITEMS).to_string()),
            ),
            ("events", Some("0".into())),
        ]);
        self.0.read(&with_query(&path, parameters))
    }

    /// Returns the events of one key.
    fn events(
        &self,
        key: &str,
        command: &Command,
        destination: Option<&str>,
    ) -> Result<Vec<ParkedEvent>> {
        let mut single_key_command = command.clone();
        single_key_command.which.key = Some(key.to_owned());
        let (path, mut parameters) = self.selection(&single_key_command, destination)?;
        let count = command.events.unwrap_or(MAX_ITEMS);
        parameters.extend([
            ("events", Some(count.to_string())),
            ("records", Some("true".into())),
        ]);
        let page: ParkedPage = self.0.read(&with_query(&path, parameters))?;
        let events = page.items.into_iter().flat_map(|key| key.events);
        events.filter_map(|event| event.record).map(parse).collect()
    }

    fn apply_action(
        &self,
        action: &str,
        command: &Command,
        destination: Option<&str>,
        unit: SkipUnit,
        plan: Option<&str>,
    ) -> Result<(ParkedPage, Option<String>)> {
        if command.who != operator(None) {
            return Err(CommandError::other(WHO_NOT_SUPPORTED));
        }
        let (path, filter) = self.selection(command, destination)?;
        let filter: Value = filter
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect();
        let mut body = json!({
            "action": action, "filter": filter, "after": command.after, "reason": command.reason,
            "whole_event": unit == SkipUnit::Event,
        });
        let rate = if command.what == CommandKind::Replay {
            "total_rate"
        } else {
            "rate"
        };
        body[rate] = command.rate.into();
        let options = PlanArgs {
            dry_run: command.dry_run,
            plan: plan.map(str::to_owned),
        };
        let response = (self.0).send(Method::POST, &with_plan(&path, &options), None, &body)?;
        Ok((parse(response.body)?, response.plan))
    }

    fn report(
        &self,
        command: &Command,
        destination: Option<&str>,
        unit: SkipUnit,
        plan: Option<&str>,
    ) -> Result<DetailedReport> {
        let apply = |action| self.apply_action(action, command, destination, unit, plan);
        let (page, plan) = match command.what {
            CommandKind::List | CommandKind::Show => (self.list(command, destination)?, None),
            CommandKind::Retry | CommandKind::Replay => apply("retry")?,
            CommandKind::Stop => apply("stop")?,
            CommandKind::Skip => apply("skip")?,
            CommandKind::Drop => apply("drop")?,
        };
        let skipped = page.items.iter().flat_map(skipped_parts).collect();
        let mut keys: Vec<_> = page.items.into_iter().map(to_row).collect();
        if command.what == CommandKind::Show {
            for row in &mut keys {
                row.all = self.events(&row.key, command, destination)?;
            }
        }
        let report = Report {
            changed: command.changes() && !keys.is_empty(),
            keys,
            next: page.next,
            spared: page.spared.into_iter().map(to_row).collect(),
        };
        Ok(DetailedReport {
            report,
            skipped,
            plan,
        })
    }
}

impl ApiParking {
    /// Runs a command on one page of keys, and blocks. The report's `next` need not be a key. `plan` is that of the page's dry run.
    pub(super) fn page(
        &self,
        command: &Command,
        destination: Option<&str>,
        unit: SkipUnit,
        plan: Option<&str>,
    ) -> Result<DetailedReport, CommandError> {
        self.report(command, destination, unit, plan)
    }

    /// Returns the newest audit records, and blocks.
    pub(super) fn audit(&self, limit: usize) -> Result<Vec<Audit>, CommandError> {
        let list = self.0.get(&format!("parked/audit?limit={limit}"));
        list.and_then(|mut list| parse(list["items"].take()))
    }
}
