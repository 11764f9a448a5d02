//! The contract that both stores pass, and the tests of the recorder. This file contains their setup.

mod accounts;
mod activity;
mod find;
mod recorder;
mod repair;
mod replays;
mod retention;
mod search;
mod shares;
mod timeline;

use std::sync::Arc;
use std::time::Duration;

use hookgate_backends::postgres::Postgres;
use hookgate_message::{Encoding, Message, attribute};
use hookgate_postgres_client::{DatabaseSettings, Purpose};
use serde_json::{Value, json};
use tempfile::TempDir;
use uuid::Uuid;

use crate::*;

/// The time at which the tests begin.
const START_MS: u64 = 1_800_000_000_000;

const DAY: u64 = 86_400_000;

const RETENTION: Retention = Retention {
    max_age: Duration::from_hours(30 * 24),
    max_size: 1 << 30,
};

/// A place for a store, which does not exist yet.
struct Site {
    location: Location,
    _directory: Option<TempDir>,
}

impl Site {
    fn sqlite() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self {
            location: Location::Directory(directory.path().join("history")),
            _directory: Some(directory),
        }
    }

    fn postgres() -> Self {
        Self::from_url(&Postgres::shared().url("postgres"))
    }

    fn from_url(url: &str) -> Self {
        let connect = DatabaseSettings::from_url(url)
            .unwrap()
            .for_store(Purpose::Other);
        let schema = format!("history_{}", fastrand::u64(..));
        Self {
            location: Location::Postgres { schema, connect },
            _directory: None,
        }
    }

    fn store(&self) -> HistoryStore {
        let mut store = HistoryStore::create(&self.location).unwrap();
        store.maintain(RETENTION, START_MS).unwrap();
        store
    }
}

/// Defines a module with one test for each store.
macro_rules! contract {
    ($(fn $name:ident($site:ident) $body:block)*) => {$(
        fn $name($site: &Site) $body

        mod $name {
            #[test]
            fn sqlite() {
                super::$name(&super::Site::sqlite());
            }

            #[test]
            fn postgres() {
                super::$name(&super::Site::postgres());
            }
        }
    )*};
}
use contract;

fn delivery_at(time: u64) -> Uuid {
    uuid::Builder::from_unix_timestamp_millis(time, &std::array::from_fn(|_| fastrand::u8(..)))
        .into_uuid()
}

/// An event of the tests, whose fields can be changed before it is recorded.
#[derive(Clone)]
struct Sample {
    delivery: Uuid,
    source: &'static str,
    kind: &'static str,
    id: String,
    key: Option<&'static str>,
    body: Vec<u8>,
    /// Further keys of the attribute `hookgate`.
    context: Value,
    fields: Vec<(String, String)>,
}

impl Sample {
    /// Creates an event that arrived `after` milliseconds after [`START_MS`].
    fn new(id: &str, after: u64) -> Self {
        Self {
            delivery: delivery_at(START_MS + after),
            source: "acme/orders",
            kind: "shop.paid",
            id: id.into(),
            key: None,
            body: format!("the body of {id}").into(),
            context: json!({}),
            fields: Vec::new(),
        }
    }

    fn message(&self) -> Message {
        let (body, encoding) = Encoding::encode(self.body.clone().into());
        let mut context = json!({
            "v": 1, "encoding": encoding, "received_at": key::time(self.delivery), "delivery": self.delivery, "generation": 0,
            "plugin": { "name": "shop", "version": "1" }, "effect": format!("{} {}", self.source, self.id),
        });
        context
            .as_object_mut()
            .unwrap()
            .extend(self.context.as_object().unwrap().clone());
        let attributes = [
            (attribute::ID, self.id.clone()),
            (attribute::SOURCE, format!("/{}", self.source)),
            (attribute::TYPE, self.kind.into()),
            (attribute::TIME, "2027-01-15T08:00:00Z".into()),
            (attribute::HOOKGATE, context.to_string()),
        ];
        let attributes = attributes
            .into_iter()
            .chain(self.key.map(|key| (attribute::SUBJECT, key.into())));
        Message {
            deduplication_id: "d".into(),
            group_id: format!(
                "{}.{}",
                self.source.replace('/', "."),
                self.key.unwrap_or(&self.id)
            ),
            attributes: attributes
                .map(|(name, value)| (name.into(), value))
                .collect(),
            body,
        }
    }

    fn event(&self) -> EventRecord {
        EventRecord {
            message: self.message(),
            queued_at: key::time(self.delivery) + 1,
            fields: self.fields.clone(),
        }
    }

    fn record(&self) -> Record {
        Record::Event(self.event())
    }

    /// Returns a step that happened `after` milliseconds after the event's arrival.
    fn step(&self, after: u32, kind: StepKind, destination: &str, detail: &str) -> Record {
        Record::Step {
            event: self.delivery,
            tenant: self.source.split('/').next().unwrap().into(),
            at: key::time(self.delivery) + u64::from(after),
            serial: after,
            step: Step {
                is_owned: destination == "acme/app",
                ..Step::new(kind, destination, detail)
            },
        }
    }

    /// Returns another delivery of the event: a duplicate if `status` is 0, and otherwise a rejection.
    fn redelivery(&self, after: u64, status: u16) -> DeliveryRecord {
        let rejection = json!({ "kind": "overloaded", "reason": "too many", "after": after })
            .to_string()
            .into();
        DeliveryRecord {
            delivery: delivery_at(START_MS + after),
            source: self.source.into(),
            id: self.id.clone(),
            status,
            rejection: if status == 0 { Vec::new() } else { rejection },
        }
    }
}

/// Returns the ids of all matching events, oldest first.
fn ids(store: &mut HistoryStore, filter: &Filter) -> Vec<String> {
    let page = store
        .search(filter, Order::OldestFirst, None, MAX_PAGE)
        .unwrap();
    page.events.into_iter().map(|event| event.id).collect()
}

fn timelines(store: &mut HistoryStore, id: &str) -> Vec<Timeline> {
    store.timelines(id, &Filter::default(), 100).unwrap().0
}

contract! {
    fn a_store_is_created_only_by_a_recorder(site) {
        HistoryStore::check(&site.location).unwrap();
        assert!(matches!(HistoryStore::open(&site.location), Err(HistoryError::Missing(_))));
        site.store().write(&[Sample::new("a", 0).record()]).unwrap();
        HistoryStore::check(&site.location).unwrap();
        assert_eq!(ids(&mut HistoryStore::open(&site.location).unwrap(), &Filter::default()), ["a"]);
    }

    fn a_later_schema_is_used_only_if_it_allows_this_release(site) {
        let mut store = site.store();
        store.execute("INSERT INTO {schema_versions} VALUES (6, 5)");
        HistoryStore::create(&site.location).unwrap();
        store.execute("INSERT INTO {schema_versions} VALUES (7, 7)");
        assert!(matches!(HistoryStore::create(&site.location), Err(HistoryError::Version { needed: 7, supported: 5 })));
    }

    fn an_older_schema_is_not_used(site) {
        site.store().execute("UPDATE {schema_versions} SET version = 4, works_from = 3");
        assert!(matches!(HistoryStore::create(&site.location), Err(HistoryError::Outdated(4))));
        assert!(matches!(HistoryStore::open(&site.location), Err(HistoryError::Outdated(4))));
    }

    fn payloads_of_versions_1_and_2_are_read(site) {
        let sample = Sample::new("a", 0);
        let mut store = site.store();
        store.write(&[sample.record()]).unwrap();
        let plain = payload::decompress(&store.stored_payloads()[0]).unwrap();
        for stored in [lz4_flex::block::compress_prepend_size(&plain), zstd::encode_all(&plain[..], 0).unwrap()] {
            store.replace_payloads(&stored);
            assert_eq!(store.messages(&[sample.delivery]).unwrap()[&sample.delivery], sample.message());
        }
    }
}

#[test]
fn a_transaction_pooler_works() {
    let pooler = Postgres::shared().pooler().unwrap();
    let mut store = Site::from_url(&pooler.url("postgres")).store();
    for n in 0..5 {
        store.write(&[Sample::new("a", n).record()]).unwrap();
    }
    assert_eq!(ids(&mut store, &Filter::default()).len(), 5);
}

#[test]
fn a_database_needs_utf8_and_may_publish_all_of_its_tables() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let database = runtime.block_on(Postgres::shared().database()).unwrap();
    let latin = format!("{}_latin", database.name);
    for sql in [
        "CREATE PUBLICATION everything FOR ALL TABLES",
        &format!("CREATE DATABASE {latin} ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0"),
    ] {
        runtime
            .block_on(database.client.batch_execute(sql))
            .unwrap();
    }
    let mut store = Site::from_url(&database.url).store();
    store.write(&[Sample::new("a", 0).record()]).unwrap();
    assert_eq!(store.erase_tenant("acme", START_MS, drop).unwrap(), 1);
    let error = HistoryStore::create(&Site::from_url(&Postgres::shared().url(&latin)).location)
        .err()
        .unwrap();
    assert!(error.to_string().contains("ENCODING 'UTF8'"), "{error}");
}
