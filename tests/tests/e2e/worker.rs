//! Gateway, worker and destination as three processes: the worker killed at each of its fail points, a poison event
//! whose key waits while others go on, repaired and retried in order, dead letters brought home, and its exit codes.

use std::path::Path;

use aws_sdk_dynamodb::config::Credentials;
use aws_sdk_dynamodb::types::{
    AttributeDefinition, BillingMode, KeySchemaElement, KeyType, ScalarAttributeType,
};
use hookgate_backends::aws::Aws;
use hookgate_consumer::failpoint;
use hookgate_tests::worker::{self, Destination, Worker};
use serde_json::Value;
use tokio::task::JoinSet;

use crate::consume::client::Consumer;
use crate::consume::{ACCESS_SECRET, Consumed};
use crate::remote::site::stand_in;
use crate::world::{self, until};

/// Events of each customer.
const EACH: usize = 8;
const TABLE: &str = "parking";
const CUSTOMERS: [&str; 3] = ["ann", "bob", "eve"];
/// What the destination's keys begin with.
const SOURCE: &str = "/acme/orders ";
/// The event that its destination refuses, and how many of its customer come before it.
const POISON: (&str, usize) = ("bob3", 3);

/// Stories at once, of three processes each: more of them hold up each other beyond what a step may take.
const AT_ONCE: usize = 3;

/// Where what failed is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Parking {
    File,
    Table,
}

/// A worker's directory beside a gateway.
struct Site {
    consumed: Consumed,
    destination: Destination,
    directory: tempfile::TempDir,
    /// An account of the stand-in for AWS.
    account: String,
}

impl Site {
    async fn new(more: &str) -> Self {
        Self::parking(Parking::File, more).await
    }

    async fn parking(parking: Parking, more: &str) -> Self {
        let account = Aws::account();
        let parking = match parking {
            Parking::File => String::new(),
            Parking::Table => {
                let endpoint = stand_in().endpoint();
                create_table(&endpoint, &account).await;
                format!(
                    r#"
[parking]
table = "{TABLE}"
region = "eu-central-1"
endpoint = "{endpoint}"
"#
                )
            }
        };
        let consumed = Consumed::start(more).await;
        let destination = Destination::default();
        let at = destination.listen().await.expect("a destination");
        let directory = world::directory();
        let queue = format!("http://{}/000000000000", consumed.queue());
        let config = format!(
            r#"
[queue]
url = "{queue}/events.fifo"
dead_letters = "{queue}/events-dead.fifo"
access_key = "worker"
secret = "file:access.key"
visibility = "3s"

[admin]
listen = "127.0.0.1:{}"

[retry]
attempts = 3
first = "10ms"
most = "50ms"

[destinations.effects]
url = "http://{at}/"
secrets = ["file:signing.key"]
allow_private = true

[[routes]]
to = ["effects"]
{parking}"#,
            port()
        );
        for (file, text) in [
            ("worker.toml", config.as_str()),
            ("access.key", ACCESS_SECRET),
            ("signing.key", "a-signing-secret-of-the-tests"),
        ] {
            std::fs::write(directory.path().join(file), text).expect("a file");
        }
        Self {
            consumed,
            destination,
            directory,
            account,
        }
    }

    fn environment<'a>(&'a self, failpoints: &'a str) -> [(&'static str, &'a str); 3] {
        [
            ("FAILPOINTS", failpoints),
            ("AWS_ACCESS_KEY_ID", &self.account),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
        ]
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    async fn worker(&self, failpoints: &str) -> Worker {
        let started = Worker::start(self.path(), &self.environment(failpoints)).await;
        started.unwrap_or_else(|error| panic!("{error}: {}", self.log()))
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.path().join("worker.log")).unwrap_or_default()
    }

    async fn deliver_all(&self) {
        for n in 0..EACH {
            for customer in CUSTOMERS {
                let id = format!("{customer}{n}");
                assert_eq!(self.consumed.deliver(&id, customer).await, 202);
            }
        }
    }

    /// Returns the effects of one customer's events, in their order.
    fn effects_of(&self, customer: &str) -> Vec<String> {
        let all = self.destination.effects().into_iter();
        let ids = all.filter_map(|id| Some(id.strip_prefix(SOURCE)?.to_owned()));
        ids.filter(|id| id.starts_with(customer)).collect()
    }

    /// Returns whether so many events had their effect and the queue is empty. The gateway is asked last: many stories
    /// at once that ask their gateways all the time leave their workers no core.
    async fn is_consumed(&self, effects: usize) -> bool {
        let gateway = &self.consumed.gateway;
        self.destination.effects().len() == effects
            && gateway.events().await.expect("its events").is_empty()
    }

    /// Waits until the queue is empty, with a worker that is started again where a fail point killed it.
    async fn consumed_by(&self, mut worker: Worker, effects: usize, deaths: &mut usize) -> Worker {
        loop {
            let ended = std::cell::Cell::new(false);
            let looked = std::cell::RefCell::new(&mut worker);
            until("the queue is consumed, or the worker killed", || async {
                ended.set(looked.borrow_mut().has_ended());
                ended.get() || self.is_consumed(effects).await
            })
            .await;
            if !ended.get() {
                return worker;
            }
            *deaths += 1;
            worker = self.worker("").await;
        }
    }

    async fn parked(&self, arguments: &[&str]) -> Value {
        let all = [&["parked"], arguments].concat();
        let mut command = worker::command(self.path());
        command.args(all).envs(self.environment(""));
        let output = command.output().await.expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{said}");
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }
}

async fn create_table(endpoint: &str, account: &str) {
    let config = aws_sdk_dynamodb::Config::builder()
        .behavior_version_latest()
        .region(aws_sdk_dynamodb::config::Region::new("eu-central-1"))
        .endpoint_url(endpoint)
        .credentials_provider(Credentials::new(account, "secret", None, None, "tests"))
        .http_client(aws_smithy_http_client::Builder::new().build_http());
    let client = aws_sdk_dynamodb::Client::from_conf(config.build());
    let mut made = client.create_table().table_name(TABLE);
    for (name, kind) in [("pk", KeyType::Hash), ("sk", KeyType::Range)] {
        let attribute = AttributeDefinition::builder().attribute_name(name);
        let attribute = attribute.attribute_type(ScalarAttributeType::S).build();
        let key = KeySchemaElement::builder().attribute_name(name);
        made = made
            .attribute_definitions(attribute.expect("an attribute"))
            .key_schema(key.key_type(kind).build().expect("a key"));
    }
    let made = made.billing_mode(BillingMode::PayPerRequest).send().await;
    made.expect("a table");
}

fn port() -> u16 {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    listener.local_addr().expect("an address").port()
}

fn numbered(customer: &str, count: usize) -> Vec<String> {
    (0..count).map(|n| format!("{customer}{n}")).collect()
}

/// Brings all events to their effects with one kill at this place; returns how often the worker died.
async fn story(parking: Parking, place: &'static str) -> usize {
    let site = Site::parking(parking, "").await;
    site.destination
        .refuse(&format!("{SOURCE}{}", POISON.0), 422);
    site.deliver_all().await;
    let (is_retry, mut deaths) = (place == failpoint::AFTER_RETRY, 0);
    let kill = format!("{place}=2*off->return");
    let worker = site.worker(if is_retry { "" } else { &kill }).await;
    let effects = EACH * CUSTOMERS.len() - (EACH - POISON.1);
    let worker = site.consumed_by(worker, effects, &mut deaths).await;
    for customer in CUSTOMERS {
        let count = if customer == "bob" { POISON.1 } else { EACH };
        assert_eq!(
            site.effects_of(customer),
            numbered(customer, count),
            "{place}"
        );
    }
    let listed = site.parked(&["list", "--json"]).await;
    let key = &listed["keys"][0];
    assert_eq!(key["events"], EACH - POISON.1, "{place}: {listed}");
    assert_eq!(
        (&key["first"], &key["state"]),
        (&POISON.0.into(), &"parked".into())
    );

    site.destination.heal();
    let mut worker = if is_retry {
        assert!(worker.terminate().await.expect("it ends").success());
        site.worker(&kill).await
    } else {
        worker
    };
    site.parked(&["retry", "--all"]).await;
    if is_retry {
        let looked = std::cell::RefCell::new(&mut worker);
        until("the worker is killed", || async {
            looked.borrow_mut().has_ended()
        })
        .await;
        deaths += 1;
        worker = site.worker("").await;
    }
    until("every event has its effect", || async {
        site.destination.effects().len() == EACH * CUSTOMERS.len()
    })
    .await;
    until("the key is unparked", || async {
        site.parked(&["list", "--json"]).await["keys"] == Value::Array(vec![])
    })
    .await;
    for customer in CUSTOMERS {
        assert_eq!(
            site.effects_of(customer),
            numbered(customer, EACH),
            "{place}"
        );
    }
    let repeated = site.destination.calls() - EACH * CUSTOMERS.len();
    assert!(
        repeated <= deaths * CUSTOMERS.len(),
        "{place}: {repeated} after {deaths} kills"
    );
    assert!(
        worker.terminate().await.expect("it ends").success(),
        "{place}"
    );
    deaths
}

async fn killed_everywhere(parking: Parking) {
    let (mut stories, mut left) = (JoinSet::new(), failpoint::ALL.into_iter());
    loop {
        while stories.len() < AT_ONCE
            && let Some(place) = left.next()
        {
            let local = move || async move { (place, story(parking, place).await) };
            stories.spawn_blocking(move || {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build();
                runtime.expect("a runtime").block_on(local())
            });
        }
        let Some(told) = stories.join_next().await else {
            return;
        };
        let (place, deaths) = told.expect("a story");
        assert_eq!(deaths, 1, "{place}: it shows nothing");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_event_has_its_effect_in_order_wherever_the_worker_is_killed() {
    killed_everywhere(Parking::File).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_failed_is_kept_in_a_table_as_well_wherever_the_worker_is_killed() {
    killed_everywhere(Parking::Table).await;
}

#[tokio::test]
async fn a_dead_letter_is_brought_home_and_retried() {
    let site = Site::new("\n[queue.embedded]\nmax_receives = 1\n").await;
    assert_eq!(site.consumed.deliver("ann0", "ann").await, 202);
    let Consumer { sqs: client, url } = site.consumed.consumer();
    let taken = client
        .receive_message()
        .queue_url(&url)
        .visibility_timeout(0);
    let taken = taken.send().await.expect("an answer").messages;
    assert_eq!(taken.map(|taken| taken.len()), Some(1));
    let worker = site.worker("").await;
    until("the dead letter is parked", || async {
        let listed = site.parked(&["show"]).await;
        listed["keys"][0]["first"] == "ann0"
    })
    .await;
    assert!(site.destination.effects().is_empty());
    site.parked(&["retry", "--source", "acme/orders"]).await;
    until("it has its effect", || async {
        site.effects_of("ann") == ["ann0"]
    })
    .await;
    assert!(worker.terminate().await.expect("it ends").success());
}

#[tokio::test]
async fn a_worker_says_what_is_wrong_with_its_configuration_and_exits_with_78() {
    let site = Site::new("").await;
    let checked = worker::run(site.path(), &["check"]).await.expect("it runs");
    assert!(checked.status.success(), "{checked:?}");
    std::fs::write(
        site.path().join("access.key"),
        "another-secret-of-the-tests",
    )
    .expect("a file");
    let refused = worker::run(site.path(), &["check"]).await.expect("it runs");
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(78));
    assert!(
        said.contains("SignatureDoesNotMatch") && said.contains("hint:"),
        "{said}"
    );
    std::fs::write(site.path().join("worker.toml"), "[queue]\nurl = 1\n").expect("a file");
    let refused = worker::run(site.path(), &["run"]).await.expect("it runs");
    assert_eq!(refused.status.code(), Some(78));
    let none = worker::run(site.path(), &["parked", "drop"])
        .await
        .expect("it runs");
    assert_eq!(none.status.code(), Some(1), "no key is named");
}

#[tokio::test]
async fn health_asks_the_worker_that_runs_and_needs_nothing_but_its_address() {
    let site = Site::new("").await;
    let asked = || worker::run(site.path(), &["health"]);
    let none = asked().await.expect("it runs");
    assert_eq!(none.status.code(), Some(1));
    let said = String::from_utf8_lossy(&none.stderr).into_owned();
    assert!(
        said.contains("does not answer") && said.contains("hint:"),
        "{said}"
    );
    let worker = site.worker("").await;
    until("it lives", || async {
        let told = asked().await.expect("it runs");
        told.status.success() && told.stdout == b"ok\n"
    })
    .await;
    std::fs::remove_file(site.path().join("access.key")).expect("a file");
    let config = std::fs::read_to_string(site.path().join("worker.toml")).expect("a file");
    let mut command = worker::command(site.path());
    command.args(["health", "--config", "env:WORKER_CONFIG"]);
    let told = command.env("WORKER_CONFIG", config).output().await;
    assert_eq!(told.expect("it runs").stdout, b"ok\n");
    assert!(worker.terminate().await.expect("it ends").success());
}
