//! The flags that select parked keys. They also take the values that `hookgate history search` prints.

use std::collections::BTreeSet;
use std::io::Write;

use clap::{ArgMatches, Args, FromArgMatches};
use hookgate_backlog::command::{Command, CommandKind, KeyFilter, Row};
use hookgate_config::units::{Moment, Period, flag};
use hookgate_message::{Name, attribute, escape, selector};
use hookgate_policy::clock::wall_ms;

use super::pages::Pages;
use super::store::ParkingAccess;
use crate::cli::command_error::CommandError;

/// The maximum number of keys that an error lists.
const MAX_LISTED_KEYS: usize = 10;

/// The period of a [`KeyFilter`]'s flags. The filter's own numbers do not distinguish a date from its midnight.
#[derive(Debug)]
struct TypedPeriod(Period);

impl FromArgMatches for TypedPeriod {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let now = wall_ms();
        let parse_moment = |id| Moment::parse(matches.get_raw(id)?.next()?.to_str()?, now).ok();
        Ok(Self(Period::new(
            parse_moment("since"),
            parse_moment("until"),
        )))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|period| *self = period)
    }
}

impl Args for TypedPeriod {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}

#[derive(Debug, Args)]
pub struct Selection {
    // This field comes first, because `filter` removes the values that it reads.
    #[command(flatten)]
    period: TypedPeriod,
    /// Select only keys of this tenant
    #[arg(long, value_parser = parse_tenant)]
    tenant: Option<String>,
    #[command(flatten)]
    filter: KeyFilter,
    /// Select only the events that are parked for this destination alone
    #[arg(long, value_name = "NAME")]
    destination: Option<String>,
}

fn parse_tenant(text: &str) -> Result<String, &'static str> {
    let name = text.trim().trim_matches('/').to_ascii_lowercase();
    Name::new(&name)
        .map(|_| name)
        .ok_or("a name consists of letters, digits and hyphens")
}

fn removes_events(kind: CommandKind) -> bool {
    matches!(kind, CommandKind::Skip | CommandKind::Drop)
}

/// Returns the ordering key in a key of the form `TENANT.SOURCE.ORDERING_KEY`.
fn ordering_key(key: &str) -> Option<&str> {
    let mut parts = key.splitn(3, '.');
    Name::new(parts.next()?).and(Name::of_source(parts.next()?))?;
    parts.next()
}

/// Returns the keys that a command lists or shows.
async fn fetch_rows(
    store: &ParkingAccess,
    command: &Command,
    destination: Option<&str>,
    err: &mut dyn Write,
) -> Result<Vec<Row>, CommandError> {
    let pages = Pages::new(store, destination);
    Ok(Box::pin(pages.run(command, None, err)).await?.report.keys)
}

/// Returns the parked keys that have the ordering key `wanted`, among the sources that match a pattern.
async fn keys_with_ordering_key(
    store: &ParkingAccess,
    wanted: &str,
    source: Option<String>,
    err: &mut dyn Write,
) -> Result<Vec<String>, CommandError> {
    let mut list_command = Command::default();
    list_command.which.source = source;
    let mut keys = Vec::new();
    for row in fetch_rows(store, &list_command, None, err).await? {
        // An ordering key that is not valid in a message group is replaced by a digest.
        let is_match = if row.key.starts_with('~') {
            let mut show = Command {
                what: CommandKind::Show,
                events: Some(1),
                ..Command::default()
            };
            show.which.key = Some(row.key.clone());
            let shown_rows = fetch_rows(store, &show, None, err).await?;
            shown_rows
                .iter()
                .flat_map(|row| &row.all)
                .any(|parked| parked.event.attribute(attribute::SUBJECT) == Some(wanted))
        } else {
            ordering_key(&row.key) == Some(wanted)
        };
        keys.extend(is_match.then_some(row.key));
    }
    Ok(keys)
}

impl Selection {
    /// Returns whether no flag is set.
    pub(super) fn is_all(&self) -> bool {
        self.filter.is_all() && self.tenant.is_none() && self.destination.is_none()
    }

    /// Returns the filter's pattern. With `--tenant`, it starts with a slash, and so selects no other tenant's keys.
    fn source(&self, kind: CommandKind) -> Result<Option<String>, CommandError> {
        let source = self
            .filter
            .source
            .as_deref()
            .map(|source| source.trim().trim_matches('/').to_ascii_lowercase());
        Ok(match (&self.tenant, source) {
            (None, None) => None,
            (None, Some(name)) if Name::of_source(&name).is_some() => {
                // A script's `$TENANT/orders` must not select all tenants if the variable is empty.
                if removes_events(kind) {
                    return Err(CommandError::other(format!(
                        "`--source` names no tenant\nhint: write it as TENANT/{name}, or as '*/{name}' for all tenants"
                    )));
                }
                Some(format!("*/{name}"))
            }
            (None, Some(pattern)) => Some(pattern),
            (Some(tenant), source) => {
                let name = selector::name_within(tenant, source.as_deref().unwrap_or("*"));
                Some(format!("/{tenant}/{name}"))
            }
        })
    }

    /// Returns the filter for a command, and warns if its period is empty.
    pub(super) fn filter_for(&self, kind: CommandKind) -> Result<KeyFilter, CommandError> {
        let KeyFilter { since, until, .. } = self.filter;
        let period = match kind {
            // A script may rely on equal dates removing nothing.
            CommandKind::Skip | CommandKind::Drop => Period { since, until },
            _ => self.period.0,
        };
        flag::warn(period.warning());
        Ok(KeyFilter {
            source: self.source(kind)?,
            since: period.since,
            until: period.until,
            ..self.filter.clone()
        })
    }

    /// Names the tenants whose events a command removes because they have accounts at the source in `--source`.
    pub(super) fn warn_of_bound_accounts(
        &self,
        kind: CommandKind,
        keys: &[Row],
        err: &mut dyn Write,
    ) {
        if !removes_events(kind) || self.tenant.is_some() || self.filter.source.is_none() {
            return;
        }
        let tenants: BTreeSet<_> = keys
            .iter()
            .filter_map(|row| row.source.trim_start_matches('/').split_once('/'))
            .filter(|(_, name)| Name::split_shared(name).is_some())
            .map(|(tenant, _)| tenant)
            .collect();
        if !tenants.is_empty() {
            let _ = writeln!(
                err,
                "warning: `--source` includes the bound accounts of {}\nhint: `--tenant` selects the keys of one tenant",
                escape::line(&Vec::from_iter(tenants).join(", "))
            );
        }
    }

    /// Replaces an ordering key in `command` with its parked key, and returns the full name of the destination.
    pub(super) async fn resolve(
        &self,
        command: &mut Command,
        store: &ParkingAccess,
        err: &mut dyn Write,
    ) -> Result<Option<String>, CommandError> {
        if let Some(key) = resolve_key(&command.which, store, err).await? {
            command.which.key = Some(key);
        }
        let Some(name) = self
            .destination
            .as_deref()
            .filter(|name| !name.contains('/'))
        else {
            return Ok(self.destination.clone());
        };
        let list_first = Command {
            limit: Some(1),
            ..Command::default()
        };
        if fetch_rows(store, &list_first, Some(name), err)
            .await?
            .is_empty()
        {
            let source = command.which.source.as_deref().unwrap_or_default();
            let tenant = source
                .trim_start_matches('/')
                .split_once('/')
                .map(|(tenant, _)| tenant)
                .filter(|tenant| !tenant.contains('*'));
            // Repeating a command for a global destination must not remove the events of a tenant's own.
            if let Some(tenant) = tenant.filter(|_| !removes_events(command.what)) {
                return Ok(Some(format!("{tenant}/{name}")));
            }
            let _ = writeln!(err, "hint: write a tenant's own destination as TENANT/NAME");
        }
        Ok(self.destination.clone())
    }
}

/// Returns the parked key that `--key` stands for, if its value is an ordering key.
async fn resolve_key(
    filter: &KeyFilter,
    store: &ParkingAccess,
    err: &mut dyn Write,
) -> Result<Option<String>, CommandError> {
    let Some(wanted) = filter.key.as_deref() else {
        return Ok(None);
    };
    let mut exact_command = Command::default();
    exact_command.which.key = Some(wanted.to_owned());
    if !fetch_rows(store, &exact_command, None, err)
        .await?
        .is_empty()
    {
        return Ok(None);
    }
    // A value of this form is usually a key that is no longer parked, which is not worth reading all the others.
    if filter.source.is_none() && (wanted.starts_with('~') || ordering_key(wanted).is_some()) {
        let _ = writeln!(
            err,
            "hint: this key is not parked; if the value is an ordering key, add `--tenant` or `--source`"
        );
        return Ok(None);
    }
    let mut keys = keys_with_ordering_key(store, wanted, filter.source.clone(), err).await?;
    if keys.len() > 1 {
        keys.truncate(MAX_LISTED_KEYS);
        return Err(CommandError::other(format!(
            "several sources have parked this ordering key\nhint: add `--tenant` or `--source`, or use one of these keys: {}",
            escape::line(&keys.join(", "))
        )));
    }
    Ok(keys.pop())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_dates_select_a_day_but_equal_midnights_select_nothing() {
        for (time, kind, hours) in [
            ("2026-01-31", CommandKind::Retry, 24),
            ("2026-01-31", CommandKind::Drop, 0),
            ("2026-01-31T00:00:00Z", CommandKind::Retry, 0),
        ] {
            let matches = Selection::augment_args(clap::Command::new("parked"))
                .get_matches_from(["parked", "--since", time, "--until", time]);
            let filter = Selection::from_arg_matches(&matches)
                .unwrap()
                .filter_for(kind)
                .unwrap();
            assert_eq!(
                filter.until.unwrap() - filter.since.unwrap(),
                hours * 3_600_000,
                "{time}"
            );
        }
    }
}
