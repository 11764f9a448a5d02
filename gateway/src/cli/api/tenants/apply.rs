//! `hookgate tenants apply`: prints the differences between a file and the management API, validates them, and applies them.

use std::fs::File;
use std::io::{self, Read as _, Write};
use std::path::{Path, PathBuf};

use hookgate_config::problem::io_reason;
use hookgate_message::escape;
use hookgate_recovery::restore::count_with_noun;
use http::{HeaderValue, Method, header};
use serde_json::{Value, json};

use super::export::read_tenant;
use super::file::{self, entries};
use super::plan::{PlannedChange, Stage, TenantPlan};
use super::progress::StepCounter;
use crate::cli::admin_client::AdminClientError;
use crate::cli::api::{ApiArgs, ApiClient, ApiCommand, print};

const MAX_FILE_BYTES: u64 = 256 << 20;

/// The arguments of `tenants apply`.
#[derive(Debug, clap::Args)]
pub struct ApplyArgs {
    /// A file in the format of `tenants export`, or - for standard input
    file: PathBuf,
    /// Also delete the sources, destinations, routes, accounts, limits and routing that the file lacks, within the tenants that it names
    #[arg(long)]
    prune: bool,
    /// Only print and validate the changes
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    api: ApiArgs,
}

impl ApplyArgs {
    fn invalid_file_error(&self, message: &str) -> AdminClientError {
        let text = format!("{}: {message}", self.file.display());
        AdminClientError::Absent(escape::lines(&text))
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
    ) -> Result<(Vec<PlannedChange>, Vec<String>), AdminClientError> {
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
            changes.extend(plan.changes);
            unlisted.extend(plan.unlisted);
            progress.advance(err);
        }
        // A destination that still has a backlog must not hold up the changes of other tenants.
        changes.sort_by_key(|change| change.stage.max(Stage::Activation));
        Ok((changes, unlisted))
    }
}

impl ApiCommand for ApplyArgs {
    fn call(&self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), AdminClientError> {
        let tenants = self
            .read()
            .map_err(|message| self.invalid_file_error(&message))?;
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
        };
        let mut result = rollout.validate(self.dry_run, err);
        if result.is_ok() && !self.dry_run {
            result = rollout.apply(text, err);
        }
        let body = json!({
            "ok": result.is_ok(), "dry_run": self.dry_run, "changes": rollout.reports, "unlisted": unlisted,
        });
        let count = count_with_noun(changes.len() as u64, "change");
        client.print(&body, out, |out| match &result {
            Err(_) => Ok(()),
            Ok(()) if changes.is_empty() => writeln!(out, "no changes"),
            Ok(()) if self.dry_run => writeln!(out, "would have applied {count}"),
            Ok(()) => writeln!(out, "applied {count}"),
        })?;
        result
    }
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
}

impl Rollout<'_> {
    /// Lets the API validate the changes that do not depend on earlier ones.
    fn validate(&mut self, is_dry_run: bool, err: &mut dyn Write) -> Result<(), AdminClientError> {
        let mut progress = StepCounter::new("validating changes", self.changes.len());
        for (change, report) in self.changes.iter().zip(&mut self.reports) {
            progress.advance(err);
            if !change.is_checkable {
                continue;
            }
            let target = format!("{}?dry_run=true", change.path);
            match self
                .client
                .call(http_method(change), &target, &change.after)
            {
                Ok(body) if is_dry_run => record_warnings(&body, report, err)?,
                Ok(_) => {}
                Err(error) => {
                    report["status"] = "failed".into();
                    return Err(change_failed_error(change, &error, "nothing was changed"));
                }
            }
        }
        let unchecked_changes = self.changes.iter().filter(|change| !change.is_checkable);
        let count = unchecked_changes.count() as u64;
        if is_dry_run && count > 0 {
            let count = count_with_noun(count, "change");
            writeln!(
                err,
                "note: the API can validate {count} only after the earlier ones are applied"
            )?;
        }
        Ok(())
    }

    /// Applies the changes, and stops at the first failure.
    fn apply(&mut self, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), AdminClientError> {
        let total = self.changes.len();
        let mut progress = StepCounter::new("applying changes", total);
        let mut is_held = false;
        for (done, (change, report)) in self.changes.iter().zip(&mut self.reports).enumerate() {
            let body = match send(self.client, change) {
                Ok(body) => body,
                Err(error) => {
                    // Without a response of the API itself, the change may have been stored.
                    let is_rejected = match &error {
                        AdminClientError::Api(status, _) => status.is_client_error(),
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

fn change_failed_error(
    change: &PlannedChange,
    error: &AdminClientError,
    state: &str,
) -> AdminClientError {
    let path = escape::line(&change.path);
    AdminClientError::Absent(format!(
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

fn conflict_error(message: &str) -> AdminClientError {
    AdminClientError::Api(http::StatusCode::CONFLICT, message.to_owned())
}

/// Returns whether the destination of a change has a backlog or parked events.
fn has_events(
    client: &ApiClient,
    PlannedChange { path, tenant, .. }: &PlannedChange,
) -> Result<bool, AdminClientError> {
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
fn send(client: &ApiClient, change: &PlannedChange) -> Result<Value, AdminClientError> {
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
