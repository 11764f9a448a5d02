//! The contract that both stores pass, through the HTTP interface. This file contains the setup.

mod access;
mod display_names;
mod follower;
mod host;
mod identity;
mod input;
mod masking;
mod objects;
mod plugins;
mod queue;
mod replays;
mod reshape;
mod secrets;
mod sessions;
mod tokens;
mod validation;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderMap, Request};
use hookgate_backends::postgres::Postgres;
use hookgate_history::{DeliveryRecord, HistoryStore, Record, Retention};
use hookgate_postgres_client::{DatabaseSettings, Purpose};
use hookgate_process::clock::{Clock as _, ManualClock};
use hookgate_sql::Connecting;
use hookgate_telemetry::ControlMetrics;
use host::{Applied, TestHost};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::follower::Awaited;
use crate::*;

const ADMIN_TOKEN: &str = "the-admin-token-of-the-tests";
const KEY: &str = "the first encryption key of the tests";
const NEW_KEY: &str = "the second encryption key of the tests";
const HOUR: Duration = Duration::from_hours(1);

const FILE_TENANT: &str = "
    sources.github = { plugin = 'github', secrets.secret = ['env:GITHUB'], options.probe = true }
    destinations.app = { url = 'https://user:hush@example.com/hush?hush', headers.a = 'hush', proxy = 'http://user:password@proxy', merge.table = 't' }
    routes = [{ to = ['app'] }]
    display_name = ' In File '
    limits.rate = 0.5";

/// A place for a store, which does not exist yet.
struct Site {
    location: Location,
    directory: TempDir,
    clock: Arc<ManualClock>,
    /// Makes new connections to PostgreSQL fail.
    is_down: Arc<AtomicBool>,
}

/// One gateway's API and follower.
struct Process {
    api: Api,
    follower: Follower,
    host: Arc<TestHost>,
    metrics: ControlMetrics,
    runtime: Runtime,
}

struct Reply {
    status: u16,
    headers: HeaderMap,
    body: Value,
}

impl Site {
    fn sqlite() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self {
            location: Location::Directory(directory.path().join("control")),
            directory,
            clock: ManualClock::at(1_800_000_000_000),
            is_down: Arc::default(),
        }
    }

    fn postgres() -> Self {
        Self::from_url(&Postgres::shared().url("postgres"))
    }

    fn from_url(url: &str) -> Self {
        let site = Self::sqlite();
        let is_down = Arc::clone(&site.is_down);
        let borrow = DatabaseSettings::from_url(url)
            .unwrap()
            .for_store(Purpose::Other);
        let connect = move || -> Connecting {
            if is_down.load(SeqCst) {
                Box::pin(async { Err("no connection".to_owned()) })
            } else {
                borrow()
            }
        };
        let schema = format!("control_{}", fastrand::u64(..));
        Self {
            location: Location::Postgres {
                schema,
                connect: Arc::new(connect),
            },
            ..site
        }
    }

    fn settings(&self, keys: &[&str]) -> Arc<ControlSettings> {
        let keys = keys
            .iter()
            .map(|key| EncryptionKey::new(key.as_bytes()).unwrap());
        let tenant = TenantDocument::from_file(&FILE_TENANT.parse::<toml::Table>().unwrap().into());
        Arc::new(ControlSettings {
            location: self.location.clone(),
            keys: Keyring::new(keys.collect()).unwrap(),
            admin_token: Some(TokenDigest::new(ADMIN_TOKEN.as_bytes())),
            file_tenants: [("in-file".into(), tenant)].into(),
            global_destinations: ["archive".into(), "acme/global".into()].into(),
            allows_destinations: true,
            single_sign_on: None,
            brand: Arc::default(),
            audit_retention: 24 * HOUR,
        })
    }

    fn start(&self) -> Process {
        self.start_with("snapshot", &[KEY])
    }

    fn start_with(&self, snapshot: &str, keys: &[&str]) -> Process {
        self.start_expecting(snapshot, keys, ExpectedStore::default())
    }

    fn start_expecting(&self, snapshot: &str, keys: &[&str], expected: ExpectedStore) -> Process {
        let host = Arc::new(TestHost {
            settings: self.settings(keys).into(),
            history: self.history(),
            tenants: Mutex::default(),
            plugins: Mutex::default(),
            compiler: Mutex::default(),
            backlog_reads: AtomicU32::new(0),
            queues: Mutex::new(vec!["large".into(), "small".into()]),
        });
        let metrics = ControlMetrics::default();
        let snapshot = self.directory.path().join(snapshot);
        let follower = Follower::start(
            host.clone(),
            snapshot,
            expected,
            self.clock.clone(),
            metrics.clone(),
        )
        .unwrap();
        Process {
            api: Api::new(
                host.clone(),
                follower.clone(),
                self.clock.clone(),
                metrics.clone(),
            ),
            follower,
            host,
            metrics,
            runtime: tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap(),
        }
    }

    /// Returns a place for a history, in the same kind of database.
    fn history(&self) -> Location {
        match self.location.clone() {
            Location::Directory(_) => Location::Directory(self.directory.path().join("history")),
            Location::Postgres { schema, connect } => Location::Postgres {
                schema: schema + "_history",
                connect,
            },
        }
    }

    /// Creates the history, with one rejected delivery of `acme/x`. Returns the delivery's id.
    fn create_history(&self) -> String {
        let mut store = HistoryStore::create(&self.history()).unwrap();
        let now = self.clock.wall_ms();
        store
            .maintain(
                Retention {
                    max_age: 24 * HOUR,
                    max_size: 1 << 30,
                },
                now,
            )
            .unwrap();
        let delivery = uuid::Builder::from_unix_timestamp_millis(now, &[0; 10]).into_uuid();
        let rejection = json!({ "delivery": delivery, "source": "acme/x", "status": 503, "kind": "store", "reason": "internal" });
        let record = DeliveryRecord {
            delivery,
            source: "acme/x".into(),
            id: String::new(),
            status: 503,
            rejection: rejection.to_string().into(),
        };
        store.write(&[Record::Delivery(record)]).unwrap();
        delivery.to_string()
    }

    fn store(&self) -> ControlStore {
        ControlStore::open(&self.location).unwrap()
    }
}

impl Process {
    /// Sends a request such as `GET tenants`.
    fn send(
        &self,
        token: &str,
        line: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Reply {
        let (method, path) = line.split_once(' ').unwrap();
        let mut request = Request::builder()
            .method(method)
            .uri(format!("/api/v1/{path}"));
        for (name, value) in headers
            .iter()
            .chain(&[("authorization", &*format!("Bearer {token}"))])
        {
            request = request.header(*name, *value);
        }
        self.runtime.block_on(async {
            let response = self.api.respond(
                request.body(body.into()).unwrap(),
                Ipv4Addr::LOCALHOST.into(),
            );
            let (head, body) = response.await.into_parts();
            let body = serde_json::from_slice(&body.collect().await.unwrap().to_bytes());
            Reply {
                status: head.status.as_u16(),
                headers: head.headers,
                body: body.unwrap_or_default(),
            }
        })
    }

    /// Sends a request, expects a status, and returns the body.
    #[track_caller]
    fn expect(&self, token: &str, line: &str, body: &Value, status: u16) -> Value {
        let reply = self.send(token, line, &[], body.to_string());
        assert_eq!(reply.status, status, "{line} {body}: {}", reply.body);
        reply.body
    }

    #[track_caller]
    fn request_as_admin(&self, line: &str, body: &Value, status: u16) -> Value {
        self.expect(ADMIN_TOKEN, line, body, status)
    }

    #[track_caller]
    fn get(&self, path: &str) -> Value {
        self.request_as_admin(&format!("GET {path}"), &json!({}), 200)
    }

    /// Creates a tenant, and returns a token for it.
    fn create_tenant(&self, name: &str) -> String {
        self.request_as_admin(&format!("PUT tenants/{name}"), &json!({}), 201);
        self.create_token(&json!({ "name": name, "role": "tenant", "tenant": name }))
    }

    fn create_token(&self, settings: &Value) -> String {
        self.request_as_admin("POST tokens", settings, 201)["secret"]
            .as_str()
            .unwrap()
            .into()
    }

    fn refresh(&self, tenant: &str) -> bool {
        self.runtime
            .block_on(self.follower.check(Awaited::Tenant(tenant.into())))
    }

    fn applied_config(&self, tenant: &str) -> Option<Applied> {
        self.refresh(tenant);
        self.host.tenants.lock().unwrap().get(tenant).cloned()
    }

    fn reload(&self, settings: Arc<ControlSettings>) {
        *self.host.settings.lock().unwrap() = settings;
        self.follower.rebuild();
    }
}

fn source(secret: &str) -> Value {
    json!({ "plugin": "github", "secrets": { "secret": [secret] } })
}

/// Returns one field of each item of a list.
fn field_values<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list["items"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| item[field].as_str().unwrap())
        .collect()
}

/// Defines a module with one test for each store.
macro_rules! contract {
    ($(fn $name:ident($site:ident) $body:block)*) => {$(
        mod $name {
            use super::*;

            fn run($site: &Site) $body

            #[test]
            fn sqlite() {
                run(&Site::sqlite());
            }

            #[test]
            fn postgres() {
                run(&Site::postgres());
            }
        }
    )*};
}
use contract;

contract! {
    fn a_later_schema_is_used_only_if_it_allows_this_release(site) {
        assert!(ControlStore::open_existing(&site.location).unwrap().is_none());
        site.store().execute("INSERT INTO {schema_versions} VALUES (10, 9)");
        site.store().execute("INSERT INTO {schema_versions} VALUES (11, 11)");
        assert!(matches!(ControlStore::open(&site.location), Err(ControlError::Version(11))));
    }

    fn an_older_schema_is_neither_used_nor_changed(site) {
        let store = site.store();
        store.execute("UPDATE {schema_versions} SET version = 8, works_from = 1");
        assert!(matches!(ControlStore::open(&site.location), Err(ControlError::Outdated(8))));
        assert!(matches!(ControlStore::open_existing(&site.location), Err(ControlError::Outdated(8))));
        assert_eq!(store.execute("SELECT version FROM {schema_versions}").len(), 1);
    }
}

#[test]
fn a_transaction_pooler_works() {
    let pooler = Postgres::shared().pooler().unwrap();
    let process = Site::from_url(&pooler.url("postgres")).start();
    let token = process.create_tenant("acme");
    process.expect(&token, "PUT tenants/acme/sources/gh", &source("a"), 201);
    assert_eq!(process.applied_config("acme").unwrap().secrets, ["a"]);
}

#[test]
fn a_backup_of_a_store_in_use_has_its_tenants_and_tokens() {
    let site = Site::sqlite();
    let restored_site = Site::sqlite();
    let [from, to] = [&site, &restored_site].map(|site| site.location.directory().unwrap());
    assert_eq!(back_up(from, to).unwrap(), None);
    let process = site.start();
    let token = process.create_tenant("acme");
    assert_eq!(back_up(from, to).unwrap(), Some(1));
    restored_site
        .start()
        .expect(&token, "GET tenants/acme", &json!({}), 200);
}

#[test]
fn the_stored_openapi_document_is_current() {
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../docs/reference/openapi.json"
    );
    let mut document = openapi();
    document.sort_all_objects();
    hookgate_config::reference::assert_current(path.as_ref(), &format!("{document:#}\n"));
}
