//! Builds a relay from a configuration file that has an `[outbox]` section.

use std::sync::Arc;

use hookgate_config::problem::KeyPath;
use hookgate_delivery::destination::Destinations;
use hookgate_schema::LimitScope;
use tokio_util::sync::CancellationToken;

use super::file::{File, Outbox};
use super::loader::Loader;
use super::{database, destination, read_backoff, reject_unused};
use crate::relay::{self, DestinationLimits, Relay};

/// The maximum number of outbox rows held in memory per destination. Each row can be up to 1 MiB.
const MAX_CONCURRENCY: usize = 1_000;

pub(super) fn read(file: &File, outbox: &Outbox, loader: &mut Loader<'_>) -> Option<Relay> {
    let key_path = |key| KeyPath::new(&["outbox", key]);
    reject_worker_sections(file, loader);
    let no_destinations_message = "no destinations are configured\n\
        hint: add [destinations.NAME] for each value in the outbox's `destination` column";
    loader.reject(
        KeyPath::new(&["destinations"]),
        file.destinations
            .is_empty()
            .then_some(no_destinations_message),
    );
    let is_in_range = (1..=60_000).contains(&outbox.poll.as_millis());
    loader.reject(
        key_path("poll"),
        (!is_in_range).then_some("the value must be between 1 ms and 1 minute"),
    );

    super::reshape::reject_all(
        file,
        "this key is only for workers, but a file with [outbox] configures a relay",
        loader,
    );
    let mut destinations = Destinations::new();
    let mut destination_limits = Vec::new();
    for (name, section) in &file.destinations {
        let key_path = |key: &str| KeyPath::new(&["destinations", name, key]);
        let too_many_message =
            "the value must not exceed 1000\nhint: lower the value and run more relays";
        loader.reject(
            key_path("max_concurrent"),
            (section.max_concurrent > MAX_CONCURRENCY).then_some(too_many_message),
        );
        let destination = match (&section.database, &section.queue) {
            (Some(_), _) => {
                let message =
                    "a relay sends only to HTTP and SQS\nhint: set `url` or `queue` instead";
                loader.error(key_path("database"), message);
                None
            }
            (None, Some(url)) => Some(destination::sqs_destination(
                (url, None),
                section,
                file.retry.attempts(),
                key_path,
                loader,
            )),
            (None, None) => super::http::read(section, &file.retry, key_path, loader),
        };
        destinations.extend(destination.map(|destination| (name.clone(), destination)));
        destination_limits.push(DestinationLimits {
            name: name.as_str().into(),
            max_concurrent: section.max_concurrent,
            timeout: section.timeout,
        });
    }
    let access = super::admin::read_access(&file.admin, loader);
    let backoff = read_backoff(&file.retry, loader);
    let missing_message = "this key is required\n\
        hint: set it to the name of the database in [databases] that contains the outbox";
    let database_name = loader.ok_or_report(
        &key_path("database"),
        outbox.database.as_ref().ok_or(missing_message),
    )?;
    reject_unused(file, loader);
    Some(Relay {
        outbox: relay::Outbox::new(database::read_by_name(
            file,
            database_name,
            key_path("database"),
            loader,
        )?),
        poll: outbox.poll,
        backoff,
        admin: file.admin.listen,
        access,
        directory: loader.directory.to_owned(),
        destinations,
        lanes: destination_limits,
        failing: relay::FailingRows::default(),
        telemetry: Arc::default(),
        stop: CancellationToken::new(),
    })
}

fn reject_worker_sections(file: &File, loader: &mut Loader<'_>) {
    let parking = &file.parking;
    for (table, is_set) in [
        ("queue", file.queue.url.is_some()),
        ("limits", file.limits.scope == LimitScope::Fleet),
        ("routes", !file.routes.is_empty()),
        ("tenants", !file.tenants.is_empty()),
        (
            "parking",
            parking.path.is_some() || parking.table.is_some() || parking.database.is_some(),
        ),
    ] {
        let message = "this section is only for workers, but a file with [outbox] configures a relay\n\
             hint: use separate files for the worker and the relay";
        loader.reject(KeyPath::new(&[table]), is_set.then_some(message));
    }
}
