//! Runs a command on all pages of the parked keys, with its progress and its plan.

use std::collections::HashSet;
use std::io::Write;
use std::time::Duration;

use hookgate_backlog::command::report::fingerprint;
use hookgate_backlog::command::{
    Command, CommandKind, DetailedReport, RelatedStores, Row, SkipUnit,
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use super::ChangeArgs;
use super::print::{count, print_rerouted_totals};
use super::store::{ParkingAccess, outside_runtime};
use crate::cli::command_error::CommandError;
use crate::cli::plan::{PLAN_CHANGED, plan_id};

/// The interval between progress lines.
pub(super) const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The parked keys of a store, at one destination or at all.
pub(super) struct Pages<'a> {
    store: &'a ParkingAccess,
    destination: Option<&'a str>,
    pub unit: SkipUnit,
    pub related: RelatedStores,
}

fn as_dry_run(command: &Command) -> Command {
    Command {
        dry_run: true,
        ..command.clone()
    }
}

impl<'a> Pages<'a> {
    pub fn new(store: &'a ParkingAccess, destination: Option<&'a str>) -> Self {
        Self {
            store,
            destination,
            unit: SkipUnit::Item,
            related: RelatedStores::default(),
        }
    }

    pub async fn page(
        &self,
        command: &Command,
        plan: Option<String>,
    ) -> Result<DetailedReport, CommandError> {
        let page = (self.store).page((command, self.destination), self.unit, &self.related, plan);
        Box::pin(page).await
    }

    /// Identifies the removals and moves of a dry run, with one item for each key that has any.
    fn effects(&self, kind: CommandKind, found: &DetailedReport) -> Vec<String> {
        let removes = matches!(kind, CommandKind::Skip | CommandKind::Drop);
        let rows = found.report.keys.iter();
        let effect = |row: &Row| {
            // The number of unexamined events grows with every arrival.
            let rerouting = row
                .rerouting
                .as_ref()
                .map(|it| (&it.events, it.unexamined > 0));
            fingerprint(&(row.target(kind), self.unit, rerouting))
        };
        rows.filter(|row| removes || row.rerouting.is_some())
            .map(effect)
            .collect()
    }

    /// Changes one page, unless that would have other effects than `confirmed`.
    async fn confirmed_page(
        &self,
        command: &Command,
        confirmed: Option<&HashSet<String>>,
    ) -> Result<DetailedReport, CommandError> {
        let Some(confirmed) = confirmed else {
            return self.page(command, None).await;
        };
        let found = self.page(&as_dry_run(command), None).await?;
        let effects = self.effects(command.what, &found);
        if !effects.iter().all(|effect| confirmed.contains(effect)) {
            return Err(CommandError::other(PLAN_CHANGED));
        }
        let rows = found.report.keys.iter().chain(&found.report.spared);
        let command = Command {
            confirmed: Some(rows.map(|row| row.target(command.what)).collect()),
            ..command.clone()
        };
        self.page(&command, found.plan).await
    }

    /// Runs a command that changes keys. The report of a dry run has its plan.
    pub async fn change(
        &mut self,
        command: &Command,
        ChangeArgs {
            plan: options,
            common,
            ..
        }: &ChangeArgs,
        err: &mut dyn Write,
    ) -> Result<DetailedReport, CommandError> {
        if !options.dry_run && options.plan.is_none() {
            return self.run(command, None, err).await;
        }
        let dry_run = as_dry_run(command);
        if dry_run.previews_retry() && matches!(self.store, ParkingAccess::Store(_)) {
            self.related.rules = outside_runtime(|| common.config.file.retry_rules());
        }
        let mut found = self.run(&dry_run, None, err).await?;
        let effects = self.effects(command.what, &found);
        let id = plan_id(&effects);
        options.check(&id).map_err(CommandError::other)?;
        if options.dry_run {
            found.plan = Some(id);
            return Ok(found);
        }
        let confirmed = effects.into_iter().collect();
        let changed = self.run(command, Some(&confirmed), err).await?;
        print_rerouted_totals(&found.report.keys, err);
        if let missed @ 1.. = found
            .report
            .keys
            .len()
            .saturating_sub(changed.report.keys.len())
        {
            let keys = count(missed as u64, "key");
            let _ = writeln!(
                err,
                "warning: nothing was done to {keys} that changed meanwhile"
            );
        }
        Ok(changed)
    }

    /// Runs a command page by page, up to its limit, and prints progress to `err`.
    pub async fn run(
        &self,
        command: &Command,
        confirmed: Option<&HashSet<String>>,
        err: &mut dyn Write,
    ) -> Result<DetailedReport, CommandError> {
        let mut full_report = DetailedReport::default();
        let mut rest = command.clone();
        let started_at = Instant::now();
        let mut ticks = interval_at(started_at + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            let progress = count(full_report.report.keys.len() as u64, "key");
            let report_progress = || {
                let _ = writeln!(err, "{progress} after {} s", started_at.elapsed().as_secs());
            };
            let page = self.confirmed_page(&rest, confirmed);
            match with_progress(page, &mut ticks, report_progress).await {
                Ok(page) => full_report.extend(page),
                Err(error) if full_report.report.changed => {
                    let note = format!("{progress} changed before this error: see `parked audit`");
                    return Err(error.followed_by(&note));
                }
                Err(error) => return Err(error),
            }
            rest.after.clone_from(&full_report.report.next);
            rest.limit = command
                .limit
                .map(|limit| limit.saturating_sub(full_report.report.keys.len()));
            if rest.after.is_none() || rest.limit == Some(0) {
                return Ok(full_report);
            }
        }
    }
}

/// Awaits `work` and calls `report_progress` on every tick until it completes.
async fn with_progress<T>(
    work: impl Future<Output = T>,
    ticks: &mut Interval,
    mut report_progress: impl FnMut(),
) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return done,
            _ = ticks.tick() => report_progress(),
        }
    }
}
