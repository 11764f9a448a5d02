//! `hookgate tenants apply`: prints the differences between a file and the management API, validates them, and applies them.

use std::collections::{BTreeMap, HashSet};
use std::fs::File;
use std::io::{self, Read as _, Write};
use std::path::{Path, PathBuf};

use hookgate_api::{EMPTY_PLAN, MAX_VALIDATED_CHANGES};
use hookgate_config::problem::io_reason;
use hookgate_message::escape;
use hookgate_repair::restore::count_with_noun;
use http::{HeaderValue, Method, StatusCode, header};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::export::read_tenant;
use super::file::{self, entries};
use super::plan::{PlannedChange, Stage, TenantPlan};
use crate::cli::api::client::describe_problem;
use crate::cli::api::{ApiArgs, ApiClient, ApiCommand, print};
use crate::cli::command_error::CommandError;
use crate::cli::plan::{PlanArgs, plan_id};
use crate::cli::progress::StepCounter;

const MAX_FILE_BYTES: u64 = 256 << 20;

/// The arguments of `tenants apply`.
#[derive(Debug, clap::Args)]
pub struct ApplyArgs {
    /// A file in the format of `tenants export`, or - for standard input
    file: PathBuf,
    /// Also delete the sources, destinations, routes, accounts, limits and routing that the file lacks, within the tenants that it names
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    plan: PlanArgs,
    #[command(flatten)]
    api: ApiArgs,
}

impl ApplyArgs {
    fn invalid_file_error(&self, message: &str) -> CommandError {
        let text = format!("{}: {message}", self.file.display());
        CommandError::Absent(escape::lines(&text))
    }

    fn read(&self) -> Result<Value, String> {
        let mut bytes = Vec::new();
        let read_result = match self.file.to_str() {
            Some("-") => io::stdin().take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes),
            _ => File::open(&self.file)
                .and_then(|opened| opened.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)),
        };
        if read_result.map_err(|error| io_reason(&error))? as u64 > MAX_FILE_BYTES {
            return Err("the file is larger than 256 MiB\nhint: split it by tenant".into());
        }
        file::parse(&bytes)
    }

    /// Returns the changes in their order, and the paths of the objects that are kept although the file lacks them.
    fn plan(
        &self,
        client: &ApiClient,
        tenants: &Value,
        err: &mut dyn Write,
    ) -> Result<(Vec<PlannedChange>, Vec<String>), CommandError> {
        let directory = self.file.parent().unwrap_or(Path::new(""));
        let mut progress = StepCounter::new("reading tenants", entries(tenants).count());
        let (mut changes, mut unlisted) = (Vec::new(), Vec::new());
        for (name, wanted) in entries(tenants) {
            let current_tenant = read_tenant(client, name)?;
            let plan = TenantPlan::new(name, [wanted, &current_tenant], self.prune, directory)
                .map_err(|message| self.invalid_file_error(&message))?;
            for note in &plan.notes {
                writeln!(err, "note: {}", escape::line(note))?;
            }
            for mut change in plan.changes {
                if !is_unchanged(client, &mut change)? {
                    changes.push(change);
                }
            }
            unlisted.extend(plan.unlisted);
            progress.advance(err);
        }
        // A destination that still has a backlog must not hold up the changes of other tenants.
        changes.sort_by_key(|change| change.stage.max(Stage::Activation));
        Ok((changes, unlisted))
    }
}

impl ApiCommand for ApplyArgs {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let tenants = self
            .read()
            .map_err(|message| self.invalid_file_error(&message))?;
        if entries(&tenants).next().is_none() {
            writeln!(
                err,
                "warning: the file names no tenant, so there is nothing to apply"
            )?;
        }
        let client = self.api.connect()?;
        let (changes, unlisted) = self.plan(&client, &tenants, err)?;
        let mut sink = io::sink();
        let text: &mut dyn Write = if self.api.options.is_json() {
            &mut sink
        } else {
            &mut *out
        };
        print_diff(&changes, &unlisted, text)?;
        let mut rollout = Rollout {
            client: &client,
            changes: &changes,
            reports: changes.iter().map(change_to_json).collect(),
            effects: BTreeMap::new(),
        };
        let mut result = rollout.validate(self.plan.dry_run, err);
        let plan = plan_id(&rollout.effects.values().cloned().collect::<Vec<_>>());
        result = result.and_then(|()| self.plan.check(&plan).map_err(CommandError::other));
        if result.is_ok() && !self.plan.dry_run {
            result = rollout.apply(text, err);
        }
        let body = json!({
            "ok": result.is_ok(), "dry_run": self.plan.dry_run, "changes": rollout.reports, "unlisted": unlisted, "plan": plan,
        });
        let count = count_with_noun(changes.len() as u64, "change");
        client.print(&body, out, |out| match &result {
            Err(_) => Ok(()),
            Ok(()) if changes.is_empty() => writeln!(out, "no changes"),
            Ok(()) if self.plan.dry_run => {
                writeln!(out, "would have applied {count}")?;
                self.plan.print_hint(Some(&plan), err);
                Ok(())
            }
            Ok(()) => writeln!(out, "applied {count}"),
        })?;
        result
    }
}

/// Lets the API compare the values of a source or destination that it does not show, and describes the differences.
fn is_unchanged(client: &ApiClient, change: &mut PlannedChange) -> Result<bool, CommandError> {
    if !matches!(change.stage, Stage::Source | Stage::Destination) || change.before.is_null() {
        return Ok(false);
    }
    let target = format!("{}?dry_run=true", change.path);
    let validated = match client.send(Method::PUT, &target, None, &change.after) {
        Ok(validated) => validated,
        // The validation reports this after the differences have been printed.
        Err(CommandError::Api(status, _)) if status.is_client_error() => return Ok(false),
        Err(error) => return Err(error),
    };
    change.describe_by(&validated.body["settings"]);
    if validated.body["settings"] != change.before {
        return Ok(false);
    }
    // Unlike the settings, the entity tag also covers the values that this token may not read.
    let current = client.send(Method::GET, &change.path, None, &Value::Null)?;
    Ok(current.etag == validated.etag)
}

/// Returns the indexes of the bindings whose source, or whose earlier binding, is among the changes.
fn dependent_bindings(changes: &[PlannedChange]) -> HashSet<usize> {
    let in_stage = |stage| {
        changes
            .iter()
            .enumerate()
            .filter(move |(_, change)| change.stage == stage)
    };
    let sources: HashSet<_> = in_stage(Stage::Source)
        .map(|(_, change)| &*change.path)
        .collect();
    let unbound: HashSet<_> = in_stage(Stage::UnboundAccount)
        .map(|(_, change)| change.relative_path())
        .collect();
    let bindings = in_stage(Stage::BoundAccount).filter(|(_, change)| {
        let segments: Vec<_> = change.relative_path().split('/').collect();
        let has_changed_source = matches!(segments[..], [_, owner, source, _] if sources.contains(&*format!("tenants/{owner}/sources/{source}")));
        has_changed_source || unbound.contains(change.relative_path())
    });
    bindings.map(|(index, _)| index).collect()
}

fn change_to_json(change: &PlannedChange) -> Value {
    json!({
        "action": change.action(), "path": change.path, "fields": change.fields, "status": "planned", "warnings": [],
    })
}

fn print_diff(
    changes: &[PlannedChange],
    unlisted: &[String],
    out: &mut dyn Write,
) -> io::Result<()> {
    for change in changes {
        let reason = match change.stage {
            Stage::Hold => " (only while its routes change)",
            _ => "",
        };
        let path = escape::line(&change.path);
        writeln!(out, "{} {path}{reason}", change.action())?;
        for field in &change.fields {
            let key = field["key"].as_str().unwrap_or_default();
            for (sign, side) in [('-', "from"), ('+', "to")] {
                if let Some(value) = field.get(side) {
                    writeln!(out, "  {sign} {key} = {}", file::format_inline_toml(value))?;
                }
            }
        }
    }
    for path in unlisted {
        let path = escape::line(path);
        writeln!(
            out,
            "keep {path}, which the file lacks (`--prune` deletes it)"
        )?;
    }
    Ok(())
}

/// Sends the changes, and records the result of each.
struct Rollout<'a> {
    client: &'a ApiClient,
    changes: &'a [PlannedChange],
    /// One for each change.
    reports: Vec<Value>,
    /// The paths and plans of the changes that affect events, by their index.
    effects: BTreeMap<usize, String>,
}

impl Rollout<'_> {
    /// Lets the API validate the changes.
    fn validate(&mut self, is_dry_run: bool, err: &mut dyn Write) -> Result<(), CommandError> {
        let changes = self.changes;
        let mut unchecked = dependent_bindings(changes);
        let mut by_tenant = BTreeMap::<&str, Vec<usize>>::new();
        let mut progress = StepCounter::new("validating changes", changes.len());
        for (index, change) in changes.iter().enumerate() {
            if !unchecked.contains(&index) {
                by_tenant.entry(&change.tenant).or_default().push(index);
            }
        }
        for (tenant, indexes) in by_tenant {
            // The effect of a change on events depends on the earlier changes.
            let is_single = matches!(indexes[..], [only] if changes[only].is_independent);
            let in_order = if is_single {
                Vec::new()
            } else {
                self.validate_in_order(tenant, &indexes)?
            };
            let mut results = in_order.into_iter();
            for index in indexes {
                progress.advance(err);
                let change = &changes[index];
                let result = match results.next() {
                    Some(result) => result,
                    None if change.is_independent => self.validate_alone(change),
                    None => {
                        unchecked.insert(index);
                        continue;
                    }
                };
                self.record_validation(index, result, is_dry_run, err)?;
            }
        }
        // The change of an existing object may affect events.
        for &index in unchecked
            .iter()
            .filter(|it| !changes[**it].before.is_null())
        {
            self.effects.insert(index, changes[index].path.clone());
        }
        if is_dry_run && !unchecked.is_empty() {
            let count = count_with_noun(unchecked.len() as u64, "change");
            writeln!(
                err,
                "note: the API can validate {count} only after the earlier ones are applied"
            )?;
        }
        Ok(())
    }

    fn validate_alone(&self, change: &PlannedChange) -> Result<Value, CommandError> {
        let target = format!("{}?dry_run=true", change.path);
        let response = (self.client).send(http_method(change), &target, None, &change.after)?;
        Ok(json!({ "warnings": response.body["warnings"], "plan": response.plan }))
    }

    /// Returns the results of one tenant's changes, up to the first failure. There are none for a tenant token, or
    /// if the changes are too large for one request.
    fn validate_in_order(
        &self,
        tenant: &str,
        indexes: &[usize],
    ) -> Result<Vec<Result<Value, CommandError>>, CommandError> {
        let changes = indexes.iter().take(MAX_VALIDATED_CHANGES).map(|index| {
            let change = &self.changes[*index];
            let path = percent_decode_str(change.relative_path()).decode_utf8_lossy();
            json!({ "path": path, "settings": change.after })
        });
        let request = json!({ "changes": changes.collect::<Value>() });
        let body = match self.client.call(
            Method::POST,
            &format!("tenants/{tenant}/validate"),
            &request,
        ) {
            Err(CommandError::Api(StatusCode::FORBIDDEN | StatusCode::PAYLOAD_TOO_LARGE, _)) => {
                return Ok(Vec::new());
            }
            other => other?,
        };
        let valid_changes = body["items"].as_array().into_iter().flatten().cloned();
        let error =
            describe_problem(&body["error"]).map(|text| CommandError::Absent(escape::lines(&text)));
        Ok(valid_changes.map(Ok).chain(error.map(Err)).collect())
    }

    fn record_validation(
        &mut self,
        index: usize,
        result: Result<Value, CommandError>,
        is_dry_run: bool,
        err: &mut dyn Write,
    ) -> Result<(), CommandError> {
        let report = &mut self.reports[index];
        let plan = result.as_ref().ok().and_then(|body| body["plan"].as_str());
        if let Some(id) = plan.filter(|id| *id != EMPTY_PLAN) {
            self.effects
                .insert(index, format!("{} {id}", self.changes[index].path));
        }
        match result {
            Ok(body) if is_dry_run => Ok(record_warnings(&body, report, err)?),
            Ok(_) => Ok(()),
            Err(error) => {
                report["status"] = "failed".into();
                Err(change_failed_error(
                    &self.changes[index],
                    &error,
                    "nothing was changed",
                ))
            }
        }
    }

    /// Applies the changes, and stops at the first failure.
    fn apply(&mut self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), CommandError> {
        let total = self.changes.len();
        let mut progress = StepCounter::new("applying changes", total);
        let mut is_held = false;
        for (done, (change, report)) in self.changes.iter().zip(&mut self.reports).enumerate() {
            let body = match send(self.client, change) {
                Ok(body) => body,
                Err(error) => {
                    // Without a response of the API itself, the change may have been stored.
                    let is_rejected = match &error {
                        CommandError::Api(status, _) => status.is_client_error(),
                        _ => false,
                    };
                    report["status"] = json!(if is_rejected { "failed" } else { "unknown" });
                    let mut state = format!("{done} of {total} changes were applied");
                    if !is_rejected {
                        state.push_str(", and this one may have been");
                    }
                    state.push_str("; applying the file again continues from there");
                    if is_held {
                        let tenant = &change.tenant;
                        state = format!(
                            "{state}\nwarning: the tenant stays paused until you run `hookgate tenants resume {tenant}`"
                        );
                    }
                    return Err(change_failed_error(change, &error, &state));
                }
            };
            is_held = change.stage == Stage::Hold || (is_held && change.stage != Stage::Release);
            report["status"] = "applied".into();
            writeln!(out, "{}d {}", change.action(), escape::line(&change.path))?;
            record_warnings(&body, report, err)?;
            progress.advance(err);
        }
        Ok(())
    }
}

fn change_failed_error(change: &PlannedChange, error: &CommandError, state: &str) -> CommandError {
    let path = escape::line(&change.path);
    CommandError::Absent(format!(
        "cannot {} {path}: {error}\n{state}",
        change.action()
    ))
}

fn record_warnings(body: &Value, report: &mut Value, err: &mut dyn Write) -> io::Result<()> {
    let warnings = body["warnings"].as_array().cloned().unwrap_or_default();
    if !warnings.is_empty() {
        writeln!(err, "{}:", print::display_value(&report["path"]))?;
    }
    report["warnings"] = Value::Array(warnings);
    print::print_warnings(body, err)
}

fn http_method(change: &PlannedChange) -> Method {
    if change.after.is_null() {
        Method::DELETE
    } else {
        Method::PUT
    }
}

fn conflict_error(message: &str) -> CommandError {
    CommandError::Api(StatusCode::CONFLICT, message.to_owned())
}

/// Returns whether the destination of a change has a backlog or parked events.
fn has_events(
    client: &ApiClient,
    PlannedChange { path, tenant, .. }: &PlannedChange,
) -> Result<bool, CommandError> {
    if client.get(&format!("{path}/status"))?["backlog_events"] != 0 {
        return Ok(true);
    }
    let name = path.rsplit('/').next().unwrap_or_default();
    let parked = client.list(
        &format!("tenants/{tenant}/parked"),
        Some(format!("destination={name}")),
    )?;
    Ok(parked["items"][0].is_object())
}

/// Makes one change, unless its object differs from that in the plan.
fn send(client: &ApiClient, change: &PlannedChange) -> Result<Value, CommandError> {
    let path = &change.path;
    let precondition = if change.before.is_null() {
        (header::IF_NONE_MATCH, HeaderValue::from_static("*"))
    } else {
        // A list has no ETags, so the object is read again.
        let current = client.send(Method::GET, path, None, &Value::Null)?;
        let is_unchanged = match current.body.get("settings") {
            Some(settings) => *settings == change.before,
            None => entries(&change.before).all(|(field, value)| current.body[field] == *value),
        };
        if !is_unchanged {
            return Err(conflict_error(
                "somebody else has changed it meanwhile\nhint: review that change with `--dry-run`",
            ));
        }
        let etag = current.etag.ok_or_else(|| {
            conflict_error("the response has no ETag\nhint: let the proxy in front of the API pass that header")
        })?;
        (header::IF_MATCH, etag)
    };
    if change.stage == Stage::DeletedDestination && has_events(client, change)? {
        return Err(conflict_error(
            "it has waiting or parked events\n\
             hint: wait until they are delivered or moved, or use `hookgate destinations delete`",
        ));
    }
    let response = client.send(http_method(change), path, Some(precondition), &change.after)?;
    Ok(response.body)
}
