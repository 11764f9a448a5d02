//! Builds all destinations of a worker, each with the builder of its kind.

use std::collections::BTreeMap;
use std::hash::Hash as _;
use std::mem::take;

use hookgate_destinations::ConfiguredDestination;
use hookgate_destinations::unavailable::Unavailable;
use hookgate_engine::routing::Declaration;
use hookgate_policy::backoff::MAX_AGE;
use hookgate_policy::breaker;
use hookgate_policy::breaker::Breaker;
use hookgate_policy::destination::{Destination, Destinations};

use super::file::{DeclaredDestination, ParsedSections};
use super::loader::{Fingerprint, Loader};
use super::{database, destination, http, kafka, merge, reject_unused, reshape};

/// Builds the destinations. One that has an error is replaced by a placeholder at which events wait.
pub(super) fn read(
    file: &ParsedSections,
    loader: &mut Loader<'_>,
) -> (
    Destinations<ConfiguredDestination>,
    BTreeMap<String, Declaration>,
) {
    let mut destinations = Destinations::new();
    let mut declarations = BTreeMap::new();
    for declared in file.all_destinations() {
        let section = declared.section;
        let earlier_error = loader.first_error.take();
        loader.fingerprint = Fingerprint::default();
        let built_destination = build(file, &declared, loader);
        let reshaper = reshape::read(file, section, &declared.at, loader);
        let error = loader.first_error.clone();
        let mut fingerprint = take(&mut loader.fingerprint);
        loader.first_error = earlier_error.or_else(|| error.clone());
        let database = section
            .database
            .as_ref()
            .map(|name| (file.databases.get(name), &file.horizon));
        (section, database, file.retry.attempts, file.retry.max_age).hash(&mut fingerprint);
        let unavailable_destination = || Destination {
            call: ConfiguredDestination::Unavailable(Box::new(Unavailable {
                reason: error
                    .clone()
                    .unwrap_or_else(|| "its secrets were not read".into()),
                is_owned: declared.tenant.is_some(),
                max_age: file.retry.max_age.unwrap_or(MAX_AGE),
                guards_sequence: section.first_sequence.is_some(),
            })),
            breaker: Breaker::with_growing_cooldown(breaker::Limits::default()),
        };
        destinations.insert(
            declared.name.clone(),
            built_destination
                .filter(|_| error.is_none())
                .unwrap_or_else(unavailable_destination),
        );
        let declaration = Declaration {
            at: declared.at,
            is_owned: declared.tenant.is_some(),
            fingerprint: fingerprint.into_bytes(),
            reshaper: reshaper.filter(|_| error.is_none()),
            error,
            ..Declaration::from(section)
        };
        declarations.insert(declared.name, declaration);
    }
    reject_unused(file, loader);
    (destinations, declarations)
}

pub(super) fn build(
    file: &ParsedSections,
    DeclaredDestination {
        name,
        at: table,
        section,
        tenant,
    }: &DeclaredDestination<'_>,
    loader: &mut Loader<'_>,
) -> Option<Destination<ConfiguredDestination>> {
    let key_path = |key: &str| table.then(key);
    destination::warn_of_endless_attempts(section, &file.retry, table, loader);
    if file.is_api_tenant
        && let Some(url) = &section.url
    {
        // A tenant's URL must never be read as a reference to one of the operator's secrets.
        loader.ok_or_report(&key_path("url"), destination::parse_url(url))?;
    }
    if let Some(url) = section.queue.as_deref().map(str::trim) {
        let message = "the worker receives from this queue, so its events would circulate\nhint: use another queue";
        loader.reject(
            key_path("queue"),
            file.consumes_queue(url).then_some(message),
        );
        return Some(destination::sqs_destination(
            (url, Some(name)),
            section,
            file.retry.attempts(),
            key_path,
            loader,
        ));
    }
    if let Some(table) = &section.kafka {
        destination::reject_inapplicable_keys(destination::KAFKA_KIND, section, key_path, loader);
        return Some(Destination {
            breaker: Breaker::new(
                destination::read_limits(section, key_path, loader).within(file.retry.attempts()),
            ),
            call: ConfiguredDestination::Kafka(Box::new(kafka::read(
                table,
                section,
                &key_path("kafka"),
                loader,
            )?)),
        });
    }
    match (&section.merge, &section.database) {
        (Some(merge), _) => merge::read(file, (section, merge), table, loader),
        (None, Some(named)) => {
            let database = database::read_by_name(file, named, key_path("database"), loader);
            destination::postgres_destination(
                (name, section),
                database,
                file.retry.attempts(),
                key_path,
                loader,
            )
        }
        (None, None) => {
            let mut built_destination = http::read(section, &file.retry, key_path, loader)?;
            // The API hides these settings, but shows the destination's responses.
            if (file.api.is_some() || tenant.is_some())
                && let ConfiguredDestination::Http(http) = &mut built_destination.call
            {
                let templates = section
                    .template
                    .iter()
                    .flat_map(|template| template.headers.values().chain(&template.path));
                http.mask_settings(templates.map(String::as_str));
            }
            Some(built_destination)
        }
    }
}
