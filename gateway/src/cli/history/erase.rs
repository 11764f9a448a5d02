//! `hookgate history erase`: erases one event, or everything about a tenant.

use std::io::Write;

use hookgate_api::CommandRecord;
use hookgate_history::Filter;
use hookgate_message::escape;

use super::access::History;
use super::{SourceFilter, count_with_noun, find, parse_non_empty, write_json};
use crate::cli::api::OptionalApi;
use crate::cli::command_error::CommandError;
use crate::cli::plan::{PlanArgs, plan_id};
use crate::cli::progress::Progress;

/// The arguments of `history erase`.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("what").required(true).args(["id", "all"]))]
pub struct EraseCommand {
    /// The provider's id, the ce-id, or the id of one of the event's deliveries
    #[arg(value_parser = parse_non_empty)]
    id: Option<String>,
    #[command(flatten)]
    within: SourceFilter,
    #[command(flatten)]
    api: OptionalApi,
    /// Erase all events, duplicates and rejections of the tenant
    #[arg(long, requires = "tenant", conflicts_with = "source")]
    all: bool,
    #[command(flatten)]
    plan: PlanArgs,
    /// Print one JSON object with `erased`, `dry_run` and `plan`
    #[arg(long)]
    json: bool,
}

impl EraseCommand {
    /// Returns the filter for the only source that has an event with this id.
    fn source_of(
        &self,
        history: &mut History,
        id: &str,
        err: &mut dyn Write,
    ) -> Result<Filter, CommandError> {
        let (timelines, _) = find(history, id, &self.within, err)?;
        let source = &timelines[0].source;
        if let Some(other) = timelines.iter().find(|timeline| timeline.source != *source) {
            let source = escape::line(source);
            let other_source = escape::line(&other.source);
            return Err(CommandError::Absent(format!(
                "both {source} and {other_source} have an event with this id\nhint: select one with `--tenant` or `--source`"
            )));
        }
        Ok(Filter {
            tenant: source.split('/').next().map(str::to_owned),
            source: Some(source.clone()),
            ..Filter::default()
        })
    }

    pub(super) fn run(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let mut history = self.within.open(&self.api)?;
        let scope_filter = match &self.id {
            Some(id) => self.source_of(&mut history, id, err)?,
            None => self.within.filter(),
        };
        let detail = match self.id.as_ref().zip(scope_filter.source.as_ref()) {
            Some((id, source)) => format!("the event {id} of {source}"),
            None => "all events".into(),
        };
        let plan_for = |count: u64| {
            let effect =
                (count > 0).then(|| format!("{:?}, {detail}: {count}", scope_filter.tenant));
            plan_id(effect.as_slice())
        };
        if self.plan.plan.is_some() {
            let count = history.erase(self.id.as_deref(), &scope_filter, true, drop)?;
            (self.plan.check(&plan_for(count))).map_err(CommandError::other)?;
        }
        if !self.plan.dry_run {
            let record = CommandRecord {
                who: &history.operator(None)?,
                action: "erase",
                tenant: scope_filter.tenant.as_deref(),
                object: "events",
                detail: &detail,
            };
            history.record(&self.within.file, &record, err);
        }
        let mut line = Progress::start();
        let show_progress = |erased| {
            line.show(
                err,
                format!("{} erased so far", count_with_noun(erased, "event")),
            );
        };
        let erased = history.erase(
            self.id.as_deref(),
            &scope_filter,
            self.plan.dry_run,
            show_progress,
        )?;
        if self.json {
            return Ok(write_json(
                &serde_json::json!({ "erased": erased, "dry_run": self.plan.dry_run, "plan": plan_for(erased) }),
                out,
            )?);
        }
        let verb = if self.plan.dry_run {
            "would erase"
        } else {
            "erased"
        };
        let tenant = escape::line(scope_filter.tenant.as_deref().unwrap_or_default());
        let tenant_suffix = match &scope_filter.source {
            None => format!(" of {tenant}, and its duplicates and rejections"),
            // The event is a bound account's, whose tenant `--source` need not name.
            Some(source) if source.contains('_') => format!(" of {tenant}"),
            Some(_) => String::new(),
        };
        writeln!(
            out,
            "{verb} {}{tenant_suffix}",
            count_with_noun(erased, "event")
        )?;
        self.plan.print_hint(Some(&plan_for(erased)), err);
        Ok(())
    }
}
