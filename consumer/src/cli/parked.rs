//! `hookgate-worker parked …`: on the table, or on the file of a worker that is stopped, else through the admin listener
//! of the one that runs.

use std::io::Write;

use clap::{Args, Subcommand};
use http::Method;
use serde_json::Value;

use super::ask::{LATER, ask};
use super::source::ConfigFile;
use super::{FAILED, Refusal, failed, runtime};
use crate::config::Places;
use crate::parking::ParkingError;
use crate::parking::command::{Command, What, Which};
use crate::parking::dynamodb::DynamoParking;
use crate::parking::file::FileParking;
use crate::work::wall_ms;
use crate::worker::ParkingSettings;

/// The commands on parked keys.
#[derive(Debug, Subcommand)]
pub(super) enum ParkedCommand {
    /// List the keys that are parked
    List(Look),
    /// Show keys with their events, as JSON
    Show(Look),
    /// Try all events of keys again, in order; unpark those of which none is left
    Retry(Change),
    /// Remove the first event of keys, and try the others again
    Skip(Change),
    /// Remove all events of keys: they never have their effect
    Drop(Change),
}

#[derive(Debug, Args)]
pub(super) struct Look {
    #[command(flatten)]
    which: Which,
    #[command(flatten)]
    config: ConfigFile,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Args)]
pub(super) struct Change {
    #[command(flatten)]
    which: Which,
    #[command(flatten)]
    config: ConfigFile,
    /// Do it with every parked key
    #[arg(long)]
    all: bool,
    /// Only tell what would be done
    #[arg(long)]
    dry_run: bool,
    /// Events a second of each key's retry; 0 for as fast as can be
    #[arg(long, default_value_t = 0)]
    rate: u32,
}

impl ParkedCommand {
    pub(super) fn run(&self, out: &mut dyn Write) -> Result<(), Refusal> {
        let look = |what, look: &Look| Command {
            what,
            which: look.which.clone(),
            dry_run: false,
            rate: 0,
            who: String::new(),
        };
        let change = |what, change: &Change| {
            if change.which.is_all() && !change.all {
                let what =
                    "error: no key is named\nhint: name one with `--key`, or all with `--all`";
                return Err((FAILED, what.to_owned()));
            }
            Ok(Command {
                what,
                which: change.which.clone(),
                dry_run: change.dry_run,
                rate: change.rate,
                who: std::env::var("USER").unwrap_or_else(|_| "unknown".into()),
            })
        };
        let (config, command, json) = match self {
            Self::List(args) => (&args.config, look(What::List, args), args.json),
            Self::Show(args) => (&args.config, look(What::Show, args), true),
            Self::Retry(args) => (&args.config, change(What::Retry, args)?, false),
            Self::Skip(args) => (&args.config, change(What::Skip, args)?, false),
            Self::Drop(args) => (&args.config, change(What::Drop, args)?, false),
        };
        let places = config.places()?;
        let told = match &places.parking {
            ParkingSettings::File(directory) => match FileParking::open(directory) {
                Ok(parking) => runtime()?.block_on(command.run(&parking, wall_ms())),
                Err(ParkingError::InUse(_)) => Ok(tell(&places, &command)?),
                Err(error) => return Err(failed(error)),
            },
            ParkingSettings::Table(table) => runtime()?.block_on(async {
                let parking = DynamoParking::new(table.clone()).await;
                command.run(&parking, wall_ms()).await
            }),
        };
        let told = told.map_err(failed)?;
        let shown = if json {
            writeln!(out, "{told:#}")
        } else {
            table(&told, out)
        };
        shown.map_err(failed)
    }
}

/// Has the worker that runs do it.
fn tell(places: &Places, command: &Command) -> Result<Value, Refusal> {
    let body = serde_json::to_vec(command).map_err(failed)?;
    let (status, body) = ask(places, Method::POST, "/parked", body, LATER)?;
    if !status.is_success() {
        return Err(failed(format!(
            "the worker says: {}",
            String::from_utf8_lossy(&body)
        )));
    }
    serde_json::from_slice(&body).map_err(failed)
}

fn table(told: &Value, out: &mut dyn Write) -> std::io::Result<()> {
    let keys = told["keys"].as_array().map_or(&[][..], Vec::as_slice);
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        Value::Null => "-".into(),
        other => other.to_string(),
    };
    for key in keys {
        let columns = [
            "key",
            "state",
            "events",
            "source",
            "type",
            "first",
            "destination",
            "error",
        ];
        let row: Vec<String> = columns.iter().map(|name| text(&key[name])).collect();
        writeln!(out, "{}", row.join("  "))?;
    }
    let plural = if keys.len() == 1 { "" } else { "s" };
    let changed = match told["changed"].as_bool() {
        Some(true) => ", changed",
        _ => "",
    };
    writeln!(out, "{} key{plural}{changed}", keys.len())
}
