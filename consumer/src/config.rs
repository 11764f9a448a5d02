//! `worker.toml`: what the operator wrote, read strictly, and everything that is wrong with it.
//!
//! Unknown keys are refused, durations and sizes carry their unit, and a secret's value never stands here, only where it
//! is. Paths start at the file's directory.

mod destination;
mod file;
pub mod gateway;
mod reading;
#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::Path;

use hookgate_config::document::Document;
use hookgate_config::problem::{KeyPath, Problems, nearest};

use crate::aws::AccessKey;
use crate::backoff::Backoff;
use crate::bounds;
use crate::broker::sqs::QueueSettings;
use crate::destination::http::Http;
use crate::engine::Limits;
use crate::parking::dynamodb::TableSettings;
use crate::route::Route;
use crate::worker::{PARKING, ParkingSettings, Worker};
use file::{File, Parking, Queue};
use reading::Reading;

/// A file without errors.
pub struct Loaded<T = Worker<Http>> {
    /// The settings that come of it.
    pub settings: T,
    /// Its warnings.
    pub problems: Problems,
    /// The lines of its keys.
    pub document: Document,
}

/// The places that commands act on.
#[derive(Debug)]
pub struct Places {
    /// The parking.
    pub parking: ParkingSettings,
    /// The admin listener.
    pub admin: SocketAddr,
}

/// Reads a file, or the environment variable that `env:NAME` names.
pub fn load(path: &Path) -> Result<Loaded, Problems> {
    Reading::load(path, |file: File, reading| {
        let (queue, retry, at) = (&file.queue, &file.retry, KeyPath::new(&["queue"]));
        let limits = Limits {
            max_in_flight: queue.max_in_flight,
            max_bytes: queue.max_bytes.0,
            visibility: queue.visibility,
            drain: queue.drain,
        };
        for (key, wrong) in bounds::limits(&limits) {
            reading.refuse(at.then(key), wrong);
        }
        reading.refuse(
            KeyPath::new(&["retry", "attempts"]),
            bounds::not_zero(&retry.attempts),
        );
        if queue.url.is_none() {
            reading.error(
                at.then("url"),
                "it is missing\nhint: `hookgate queue keys new` prints it as QUEUE_URL",
            );
        }
        let [events, dead_letters] = [("url", &queue.url), ("dead_letters", &queue.dead_letters)]
            .map(|(key, url)| {
                let url = url.as_deref()?;
                reading.refuse(at.then(key), bounds::queue_url(url));
                Some(
                    QueueSettings::at(url, queue.visibility)
                        .with(queue.region.clone(), queue.endpoint.clone()),
                )
            });
        let destinations = file.destinations.iter().filter_map(|(name, written)| {
            let at = KeyPath::new(&["destinations", name]);
            destination::warn_of_endless_attempts(written, retry, &at, reading);
            Some((
                name.clone(),
                destination::read(written, |key| at.then(key), reading)?,
            ))
        });
        Some(Worker {
            destinations: destinations.collect(),
            routes: routes(&file, reading),
            key: access_key(queue, reading),
            parking: parking(&file.parking, reading),
            backoff: Backoff {
                attempts: retry.attempts,
                first: retry.first,
                most: retry.most,
            },
            admin: Some(file.admin.listen),
            limits,
            dead_letters,
            queue: events?,
        })
    })
}

/// Reads where parking and admin listener are, and nothing else: no secret is needed for that.
pub fn load_places(path: &Path) -> Result<Places, Problems> {
    let loaded = Reading::load(path, |file: File, reading| {
        Some(Places {
            parking: parking(&file.parking, reading),
            admin: file.admin.listen,
        })
    });
    Ok(loaded?.settings)
}

fn parking(written: &Parking, reading: &mut Reading<'_>) -> ParkingSettings {
    let at = |key| KeyPath::new(&["parking", key]);
    let Some(table) = &written.table else {
        for (key, value) in [("region", &written.region), ("endpoint", &written.endpoint)] {
            if value.is_some() {
                reading.error(at(key), "there is no `parking.table` that it could be of");
            }
        }
        let path = written.path.as_deref().unwrap_or(Path::new(PARKING));
        return ParkingSettings::File(reading.directory.join(path));
    };
    if written.path.is_some() {
        let what = "`parking.path` stands beside it\nhint: keep one: a file of this worker's, or a table of all";
        reading.error(at("table"), what);
    }
    if table.is_empty() {
        reading.error(at("table"), "it is empty: it is a table's name");
    }
    ParkingSettings::Table(TableSettings {
        table: table.clone(),
        region: written.region.clone(),
        endpoint: written.endpoint.clone(),
    })
}

fn routes(file: &File, reading: &mut Reading<'_>) -> Vec<Route> {
    let (at, names) = (
        KeyPath::new(&["routes"]),
        file.destinations.keys().map(String::as_str),
    );
    if file.routes.is_empty() {
        let what = "there are none: every event would be parked\nhint: add [[routes]] with to = [\"NAME\"]";
        reading.error(at.clone(), what);
    }
    let mut routes = Vec::new();
    for (index, written) in file.routes.iter().enumerate() {
        let at = at.element(index).then("to");
        let Some(to) = written.to.clone() else {
            reading.error(
                at,
                "it is missing\nhint: name destinations, or write `to = []` to drop such events",
            );
            continue;
        };
        for name in to
            .iter()
            .filter(|name| !file.destinations.contains_key(*name))
        {
            let hint = nearest(name, "destinations", names.clone());
            reading.error(
                at.clone(),
                format!(
                    "there is no destination `{}`\nhint: {hint}",
                    name.escape_debug()
                ),
            );
        }
        let [tenant, source, kind] = [&written.tenant, &written.source, &written.kind]
            .map(|pattern| pattern.as_deref().unwrap_or("*").to_owned());
        routes.push(Route {
            tenant,
            source,
            kind,
            to,
        });
    }
    let is_whole = !routes.is_empty() && routes.len() == file.routes.len();
    for name in file.destinations.keys() {
        if is_whole && !routes.iter().any(|route| route.to.contains(name)) {
            let what = "no route leads to it\nhint: name it in a route's `to`, or remove it";
            reading.error(KeyPath::new(&["destinations", name]), what);
        }
    }
    routes
}

fn access_key(queue: &Queue, reading: &mut Reading<'_>) -> Option<AccessKey> {
    let at = |key| KeyPath::new(&["queue", key]);
    let (missing, given) = match (&queue.access_key, &queue.secret) {
        (None, None) => return None,
        (Some(id), Some(secret)) => return reading.access_key(&at("secret"), id, secret),
        (Some(_), None) => ("secret", "access_key"),
        (None, Some(_)) => ("access_key", "secret"),
    };
    reading.error(
        at(missing),
        format!("it is missing, without which `{given}` is of no use"),
    );
    None
}
