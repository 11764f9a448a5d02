//! Tests the gateway, the worker and a destination together. This file contains the shared setup.

mod admin;
mod backlog;
mod commands;
mod consumer;
mod destinations;
mod http;
mod kills;
mod libraries;
mod parked;
mod parking;
mod poison;
mod postgres;
mod reload;
mod shop;

use std::net::SocketAddr;
use std::path::Path;

use aws_sdk_dynamodb::config::Credentials;
use aws_sdk_dynamodb::types::{
    AttributeDefinition, BillingMode, KeySchemaElement, KeyType, ScalarAttributeType,
};
use hookgate_backends::aws::Aws;
use hookgate_backends::postgres::Postgres;
use hookgate_tests::poll::{until_within, until_zero};
use hookgate_tests::site::Site;
use hookgate_tests::worker::{Destination, Worker};
use hookgate_tests::{cli, gateway};
use serde_json::Value;

use crate::consume::{ACCESS_SECRET, QueueSite};
use crate::remote::site::emulator;
use crate::setup::{self, port};

const TABLE: &str = "parking";
/// The prefix of the event names that the mock destination records.
const SOURCE: &str = "/acme/orders ";
/// How long a test waits for a few events to pass through the parking store. Each takes several requests.
const PARKING_DEADLINE: std::time::Duration = std::time::Duration::from_mins(2);

/// The store in which the worker parks failed events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Parking {
    File,
    Table,
    Database,
}

/// A gateway, a mock destination, and a directory for workers that connect the two.
struct WorkerSite {
    consumed: QueueSite,
    destination: Destination,
    /// The destination's URL.
    url: String,
    site: Site,
    /// The account id in the AWS emulator.
    account: String,
    /// The endpoint of the parking table, or empty with another store.
    dynamodb: String,
    /// The address in `admin.listen`.
    admin: SocketAddr,
}

impl std::ops::Deref for WorkerSite {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl WorkerSite {
    async fn new(extra_config: &str) -> Self {
        Self::with_parking(Parking::File, extra_config).await
    }

    async fn with_parking(parking: Parking, extra_config: &str) -> Self {
        let site = Self::for_queue(QueueSite::start(extra_config).await, parking).await;
        match parking {
            Parking::File => {}
            Parking::Table => {
                create_table(&site.dynamodb, &site.account).await;
                site.run("migrate", 0).await;
            }
            Parking::Database => drop(run_cli(site.path(), "migrate", 0).await),
        }
        site
    }

    /// Creates a site for this gateway, without creating any tables that the parking store needs.
    async fn for_queue(queue_site: QueueSite, parking: Parking) -> Self {
        let is_embedded = queue_site.gateway.queue.is_some();
        // The emulator of a queue has it in the account of the gateway's key.
        let account = if is_embedded {
            Aws::account()
        } else {
            "worker".to_owned()
        };
        let mut dynamodb = String::new();
        let parking = match parking {
            Parking::File => "[parking]\npath = 'parking'\n".to_owned(),
            Parking::Database => {
                let url = Postgres::shared().database().await.expect("a database").url;
                format!("[parking]\ndatabase = 'main'\n[databases.main]\nurl = '{url}'\n")
            }
            Parking::Table => {
                dynamodb = start_dynamodb().await;
                format!(
                    r#"
[parking]
table = "{TABLE}"
region = "eu-central-1"
endpoint = "{dynamodb}"
"#
                )
            }
        };
        let destination = Destination::default();
        let application_address = destination.listen().await.expect("a destination");
        let directory = setup::directory();
        let admin = SocketAddr::from(([127, 0, 0, 1], port()));
        let address = queue_site.queue();
        let queue = if is_embedded {
            format!(
                "[queue.listen]\naddress = '{address}'\naccess_keys.worker = 'file:access.key'\n[worker]"
            )
        } else {
            format!(
                "[aws]\nregion = 'eu-central-1'\nendpoint = 'http://{address}'\n\
                 [queue]\nkind = 'sqs'\nsqs.url = 'http://{address}/000000000000/events.fifo'\n\
                 [worker]\ndead_letters = 'http://{address}/000000000000/events-dead.fifo'"
            )
        };
        let config = format!(
            r#"
{queue}
visibility = "3s"

[admin]
listen = "{admin}"

[retry]
attempts = 3
first = "10ms"
most = "50ms"

[destinations.effects]
url = "http://{application_address}/"
secrets = ["file:signing.key"]
allow_private = true

[[routes]]
to = ["effects"]
{parking}"#
        );
        for (file, text) in [
            ("hookgate.toml", config.as_str()),
            ("access.key", ACCESS_SECRET),
            ("signing.key", "a-signing-secret-of-the-tests"),
        ] {
            std::fs::write(directory.path().join(file), text).expect("a file");
        }
        let site = Site::for_worker(directory, &environment(&account, ""));
        Self {
            consumed: queue_site,
            destination,
            url: format!("http://{application_address}/"),
            site,
            account,
            dynamodb,
            admin,
        }
    }

    /// Makes the destination reject the order `id` with `status`.
    fn reject(&self, id: &str, status: u16) {
        let event = format!("{SOURCE}{id}");
        self.destination.reject(&event, status);
    }

    async fn worker(&self, failpoints: &str) -> Worker {
        let started = Worker::start(self.path(), &environment(&self.account, failpoints)).await;
        started.unwrap_or_else(|error| panic!("{error}: {}", self.log()))
    }

    /// Starts a worker with the same settings, except for the address of its admin listener.
    async fn second_worker(&self, failpoints: &str) -> Worker {
        let text = std::fs::read_to_string(self.path().join("hookgate.toml")).expect("a file");
        let text = text.replace(&self.admin.to_string(), "127.0.0.1:0");
        std::fs::write(self.path().join("second.toml"), text).expect("a file");
        let started = Worker::start_with(
            self.path(),
            &["--config", "second.toml"],
            &environment(&self.account, failpoints),
        )
        .await;
        started.unwrap_or_else(|error| panic!("{error}: {}", self.log()))
    }

    /// Runs a worker that passes the fail point `point` `passes` times and is killed there the next time.
    async fn until_killed_at(&self, point: &str, passes: usize) {
        let victim =
            std::cell::RefCell::new(self.worker(&format!("{point}={passes}*off->return")).await);
        let has_exited = || async { victim.borrow_mut().has_exited() };
        until_within(PARKING_DEADLINE, point, has_exited).await;
    }

    /// Waits until the queue is empty, and so are the backlogs of the worker that has the configured admin address.
    async fn until_drained(&self) {
        self.until_dequeued().await;
        until_zero("events in the backlogs", || async {
            self.destinations().await.lines().map(backlog_size).sum()
        })
        .await;
    }

    /// Waits until the site's destination has processed `count` events.
    async fn until_processed(&self, count: usize) {
        until_zero("events to process", || async {
            count.saturating_sub(self.destination.effects().len())
        })
        .await;
    }

    /// Returns the running worker's list of destinations, or nothing if no worker answers.
    async fn destinations(&self) -> String {
        let response = hookgate_tests::admin::try_get(self.admin, "/destinations").await;
        response.map_or(String::new(), |(_, body)| {
            String::from_utf8_lossy(&body).into()
        })
    }

    /// Waits until the queue is empty. Its events may still be in a backlog.
    async fn until_dequeued(&self) {
        let queue = self.consumed.consumer();
        let is_empty = || async { queue.depth().await == (0, 0) };
        until_within(PARKING_DEADLINE, "the queue is empty", is_empty).await;
    }

    /// Returns the ids of one customer's processed events, in processing order.
    fn effects_of(&self, customer: &str) -> Vec<String> {
        let effects = self.destination.effects().into_iter();
        let ids = effects.filter_map(|id| Some(id.strip_prefix(SOURCE)?.to_owned()));
        ids.filter(|id| id.starts_with(customer)).collect()
    }

    /// Returns whether `effects` events have been processed and the queue is empty. The gateway is queried last,
    /// because many concurrent tests that constantly poll their gateways would starve the workers of CPU.
    async fn is_consumed(&self, effects: usize) -> bool {
        let gateway = &self.consumed.gateway;
        self.destination.effects().len() == effects && gateway.queued_events().await.is_empty()
    }
}

/// Returns the size of the backlog in one line of a worker's list of destinations.
fn backlog_size(line: &str) -> usize {
    let line_parts = line.split_once(" in the backlog");
    let count = line_parts.and_then(|(before, _)| before.rsplit(' ').next());
    count.map_or(0, |count| count.parse().expect("a number"))
}

/// Starts a DynamoDB emulator that ends with the test, and returns its endpoint. The shared AWS emulator has one thread, which
/// the workers of several tests would overload.
async fn start_dynamodb() -> String {
    let database = dynoxide::Database::memory().expect("a database");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a listener");
    let address = listener.local_addr().expect("its address");
    tokio::spawn(dynoxide::server::serve_on(listener, database));
    format!("http://{address}")
}

/// Creates the parking table in an account of the AWS emulator. Returns a client of that account.
pub async fn create_table(endpoint: &str, account: &str) -> aws_sdk_dynamodb::Client {
    let config = aws_sdk_dynamodb::Config::builder()
        .behavior_version_latest()
        .region(aws_sdk_dynamodb::config::Region::new("eu-central-1"))
        .endpoint_url(endpoint)
        .credentials_provider(Credentials::new(account, "secret", None, None, "tests"))
        .http_client(aws_smithy_http_client::Builder::new().build_http());
    let client = aws_sdk_dynamodb::Client::from_conf(config.build());
    let mut create_request = client.create_table().table_name(TABLE);
    for (name, kind) in [("pk", KeyType::Hash), ("sk", KeyType::Range)] {
        let attribute = AttributeDefinition::builder().attribute_name(name);
        let attribute = attribute.attribute_type(ScalarAttributeType::S).build();
        let key = KeySchemaElement::builder().attribute_name(name);
        create_request = create_request
            .attribute_definitions(attribute.expect("an attribute"))
            .key_schema(key.key_type(kind).build().expect("a key"));
    }
    let create_result = create_request
        .billing_mode(BillingMode::PayPerRequest)
        .send()
        .await;
    create_result.expect("a table");
    client
}

fn numbered_ids(customer: &str, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{customer}{n}")).collect()
}

/// Runs a command of the worker, and expects this exit code. Returns all that it printed.
async fn run_cli(directory: &Path, arguments: &str, code: i32) -> String {
    let mut command = gateway::command(directory);
    command.args(arguments.split(' '));
    cli::expect(&mut command, code).await.text()
}

/// Returns the environment variables of a worker.
fn environment<'a>(account: &'a str, failpoints: &'a str) -> [(&'static str, &'a str); 4] {
    [
        ("FAILPOINTS", failpoints),
        setup::SHORT_TIMERS,
        ("AWS_ACCESS_KEY_ID", account),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
    ]
}
