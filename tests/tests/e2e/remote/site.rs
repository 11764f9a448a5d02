//! A test site: a private claim store and FIFO queue, the gateways that share them, and the proxies in between.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use aws_sdk_sqs::config::{Credentials, SharedCredentialsProvider};
use aws_sdk_sqs::types::{DeleteMessageBatchRequestEntry, MessageSystemAttributeName};
use hookgate_aws_client as aws;
use hookgate_aws_client::AwsSettings;
use hookgate_backends::aws::Aws;
use hookgate_backends::postgres::Postgres;
use hookgate_backends::proxy::{FaultProxy, Plan, Protocol};
use hookgate_backends::redis::{Redis, RedisCluster};
use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli;
use hookgate_tests::gateway::{self, Gateway, StartError};
use hookgate_tests::poll::DEADLINE;
use hookgate_tests::provider::{Connection, Response, Signed};
use serde_json::Value;
use tempfile::TempDir;
use tokio::time::timeout;

use super::letters;
use crate::setup;

/// The secret of the source `orders`.
pub const SECRET: &str = "a secret that only this test knows";

/// The kind of claim store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoreKind {
    /// A DynamoDB table in the AWS emulator.
    DynamoDb,
    /// A single Redis server.
    Redis,
    /// A three-node Redis cluster.
    RedisCluster,
    /// A schema on the shared PostgreSQL server.
    Postgres,
}

impl StoreKind {
    /// Every kind of claim store.
    pub const ALL: [Self; 4] = [
        Self::DynamoDb,
        Self::Redis,
        Self::RedisCluster,
        Self::Postgres,
    ];
    /// The kinds that work through a proxy. A cluster does not, because it redirects clients to its nodes' own
    /// addresses, and the proxy does not know PostgreSQL's protocol.
    pub const PROXIED: [Self; 2] = [Self::DynamoDb, Self::Redis];
}

/// Returns the AWS emulator that tests share. Each site uses its own account.
pub fn emulator() -> &'static Aws {
    static AWS: OnceLock<Aws> = OnceLock::new();
    AWS.get_or_init(|| Aws::start().unwrap_or_else(|error| panic!("{error}")))
}

/// Returns the Redis server that tests share. Each site uses its own key prefix.
fn redis() -> &'static Redis {
    static REDIS: OnceLock<Redis> = OnceLock::new();
    REDIS.get_or_init(|| Redis::start(&[]).unwrap_or_else(|error| panic!("{error}")))
}

fn cluster() -> &'static RedisCluster {
    static CLUSTER: OnceLock<RedisCluster> = OnceLock::new();
    CLUSTER.get_or_init(|| RedisCluster::start().unwrap_or_else(|error| panic!("{error}")))
}

/// The addresses at which a gateway reaches its backends.
#[derive(Debug, Clone)]
pub struct Endpoints {
    /// The AWS endpoint URL.
    pub aws: String,
    /// The URL of the Redis server or of one cluster node.
    pub redis: String,
}

/// Proxies between one gateway and its backends.
pub struct Proxies {
    /// The proxy for AWS, which carries the calls to the queue and, if it is used, to the DynamoDB table.
    pub aws: FaultProxy,
    /// The proxy for Redis.
    pub redis: FaultProxy,
    /// The kind of claim store.
    pub kind: StoreKind,
}

impl Proxies {
    /// Returns the backend addresses that lead through these proxies.
    pub fn endpoints(&self) -> Endpoints {
        Endpoints {
            aws: format!("http://{}", self.aws.address()),
            redis: format!("redis://{}", self.redis.address()),
        }
    }

    /// Applies a fault plan to the calls to the claim store.
    pub fn break_store(&self, plan: Plan) {
        const ITEM_OPERATIONS: [&str; 4] = ["PutItem", "UpdateItem", "GetItem", "DeleteItem"];
        match self.kind {
            StoreKind::DynamoDb => self
                .aws
                .set_plan(ITEM_OPERATIONS.into_iter().fold(plan, Plan::for_operation)),
            StoreKind::Redis | StoreKind::RedisCluster => self.redis.set_plan(plan),
            StoreKind::Postgres => panic!("PostgreSQL has no proxy"),
        }
    }

    /// Applies a fault plan to the sends to the queue.
    pub fn break_queue(&self, plan: Plan) {
        self.aws.set_plan(plan.for_operation("SendMessageBatch"));
    }

    /// Stops injecting faults.
    pub fn recover(&self) {
        self.aws.set_plan(Plan::healthy());
        self.redis.set_plan(Plan::healthy());
    }
}

/// A message received from the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The message's position in the queue.
    pub position: u128,
    /// The message group id.
    pub group: String,
    /// The event id.
    pub id: String,
    /// The source's name.
    pub source: String,
    /// The parsed `hookgate` attribute.
    pub head: Value,
    /// The message body.
    pub body: String,
}

impl Message {
    /// Returns whether the message has the `possible-duplicate` flag.
    pub fn is_flagged(&self) -> bool {
        let flags = self.head["flags"].as_array();
        flags.is_some_and(|flags| flags.iter().any(|flag| flag == "possible-duplicate"))
    }
}

/// A claim store and a queue that gateways share.
pub struct RemoteSite {
    kind: StoreKind,
    aws: SocketAddr,
    /// The emulator account id, which is also the access key.
    pub account: String,
    client: aws_sdk_sqs::Client,
    /// The gateways' `FAILPOINT_TIMERS`.
    timers: &'static str,
}

impl RemoteSite {
    /// Creates a site with a new account, a new table or key prefix, and new queues.
    pub async fn new(kind: StoreKind) -> Self {
        Self::at(kind, emulator()).await
    }

    /// Like [`Self::new`], but uses the given emulator instead of the shared one.
    pub async fn at(kind: StoreKind, aws: &Aws) -> Self {
        let account = Aws::account();
        let settings = AwsSettings {
            region: Some("eu-central-1".into()),
            endpoint: Some(aws.endpoint()),
            proxy: None,
        };
        let credentials = Credentials::new(&account, "secret", None, None, "test");
        let sdk_config = aws::configuration(&settings, DEADLINE).await;
        let sdk_config = sdk_config
            .into_builder()
            .credentials_provider(SharedCredentialsProvider::new(credentials))
            .build();
        let site = Self {
            kind,
            aws: SocketAddr::from(([127, 0, 0, 1], aws.port())),
            account,
            client: aws_sdk_sqs::Client::new(&sdk_config),
            timers: "",
        };
        let directory = site.directory(&site.direct_endpoints(), "");
        let create_output = site.run(directory.path(), &["dev", "create-tables"]).await;
        assert_contains(&create_output, "dead-letter queue exist");
        site
    }

    /// Lengthens the gateways' timeouts, for a test that sends more than the emulator can answer in a second on a busy machine.
    pub fn with_long_timeouts(self) -> Self {
        Self {
            timers: "claim-timeout=5000;enqueue-timeout=4000",
            ..self
        }
    }

    /// Returns the backends' direct addresses, without proxies.
    pub fn direct_endpoints(&self) -> Endpoints {
        let redis = match self.kind {
            StoreKind::RedisCluster => cluster().url(),
            StoreKind::DynamoDb | StoreKind::Redis | StoreKind::Postgres => redis().url(),
        };
        Endpoints {
            aws: format!("http://{}", self.aws),
            redis,
        }
    }

    /// Starts the proxies for one gateway, initially without faults.
    pub async fn proxies(&self) -> Proxies {
        let aws = FaultProxy::start(self.aws, Protocol::Http, Plan::healthy());
        let redis = FaultProxy::start(redis().address(), Protocol::Redis, Plan::healthy());
        Proxies {
            aws: aws.await.expect("a proxy"),
            redis: redis.await.expect("a proxy"),
            kind: self.kind,
        }
    }

    /// Creates a gateway directory whose configuration has the lines `extra_config`, followed by both sources.
    pub fn directory(&self, endpoints: &Endpoints, extra_config: &str) -> TempDir {
        let store = match self.kind {
            StoreKind::DynamoDb => {
                "[store]\nkind = \"dynamodb\"\ndynamodb.table = \"claims\"\n".to_owned()
            }
            StoreKind::Redis | StoreKind::RedisCluster => format!(
                "[store]\nkind = \"redis\"\nredis.nodes = [\"{}\"]\nredis.cluster = {}\nredis.key_prefix = \"{}:\"\n",
                endpoints.redis,
                self.kind == StoreKind::RedisCluster,
                self.account,
            ),
            StoreKind::Postgres => format!(
                "[store]\nkind = \"postgres\"\ndatabase = \"main\"\n[databases.main]\nurl = \"{}\"\nschema = \"{}\"\n",
                Postgres::shared().url("postgres"),
                self.tenant(),
            ),
        };
        let backends = format!(
            "{store}\n[queue]\nkind = \"sqs\"\nsqs.url = \"{}\"\n\n[aws]\nregion = \"eu-central-1\"\nendpoint = \"{}\"\n",
            self.queue(),
            endpoints.aws
        );
        let orders = setup::orders_source(&self.tenant(), "orders", "SECRET");
        let orders = orders + "in_flight = \"take_over\"\n";
        let mut letters = letters::source(&self.tenant());
        if !self.timers.is_empty() {
            // Longer timeouts would change this default.
            letters += "in_flight = \"wait\"\n";
        }
        let config = setup::base_config() + &backends + extra_config + &orders + &letters;

        let directory = setup::configured_directory(&config);
        letters::add_plugin(directory.path());
        directory
    }

    /// Returns a tenant name that is unique to this site, because a retry may reach another site's gateway that has
    /// reused the port.
    pub fn tenant(&self) -> String {
        format!("t{}", self.account)
    }

    /// Returns a delivery to the source `orders`, where a copy of an in-flight event takes over the claim.
    pub fn order(&self, id: &str, customer: &str) -> Signed {
        let source = format!("{}/orders", self.tenant());
        setup::order(&source, SECRET, id, customer, "note")
    }

    /// Returns a delivery to the source `letters`, signed with the current time.
    pub fn letter(&self, id: &str, contact: &str) -> Signed {
        letters::letter(&self.tenant(), id, contact)
    }

    fn queue(&self) -> String {
        format!("http://{}/{}/events.fifo", self.aws, self.account)
    }

    /// Returns the environment variables for this site's gateways.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        vec![
            ("AWS_ACCESS_KEY_ID", self.account.clone()),
            ("AWS_SECRET_ACCESS_KEY", "secret".to_owned()),
            ("SECRET", SECRET.to_owned()),
            ("LETTERS", letters::secret()),
            ("FAILPOINT_TIMERS", self.timers.to_owned()),
        ]
    }

    /// Starts a gateway in a directory.
    pub async fn serve(&self, directory: &Path, failpoints: &str) -> Result<Gateway, StartError> {
        let environment = self.environment();
        let mut environment: Vec<_> = environment
            .iter()
            .map(|(name, value)| (*name, value.as_str()))
            .collect();
        environment.push(("FAILPOINTS", failpoints));
        Gateway::start(directory, &environment).await
    }

    /// Starts a gateway in a new directory that reaches the backends through `endpoints`.
    pub async fn node(&self, endpoints: &Endpoints, failpoints: &str) -> Node {
        let directory = self.directory(endpoints, "");
        self.node_in(directory, failpoints).await
    }

    /// Like [`Self::node`], but uses an existing directory.
    pub async fn node_in(&self, directory: TempDir, failpoints: &str) -> Node {
        let started = self.serve(directory.path(), failpoints).await;
        let gateway = started.unwrap_or_else(|error| panic!("no start: {error}"));
        Node { directory, gateway }
    }

    /// Runs a `hookgate` command and returns its exit code followed by all its output.
    pub async fn run(&self, directory: &Path, arguments: &[&str]) -> String {
        let mut command = gateway::command(directory);
        command.args(arguments).envs(self.environment());
        let output = cli::run_within(DEADLINE, &mut command).await;
        format!("{:?}\n{}", output.code, output.text())
    }

    /// Returns the state of an event's claim as `claims show` reports it, or `None` if there is no claim.
    pub async fn claim_state(&self, directory: &Path, event: &str) -> Option<String> {
        let event = format!("{}/{event}", self.tenant());
        let text = self
            .run(directory, &["claims", "show", "--json", &event])
            .await;
        let json = text.split_once('\n').map_or("", |(_, json)| json);
        let claim: Value = serde_json::from_str(json).unwrap_or_default();
        claim["claim"]["state"].as_str().map(str::to_owned)
    }

    /// Removes all messages from the queue and returns them in order.
    pub async fn drain_messages(&self) -> Vec<Message> {
        let mut all_messages = Vec::new();
        loop {
            let batch = self.receive_messages(10).await;
            if batch.is_empty() {
                all_messages.sort_by_key(|message: &Message| message.position);
                return all_messages;
            }
            all_messages.extend(batch);
        }
    }

    /// Removes up to `limit` messages from the queue. The SQS limit is ten.
    pub async fn receive_messages(&self, limit: i32) -> Vec<Message> {
        let received = self
            .client
            .receive_message()
            .queue_url(self.queue())
            .max_number_of_messages(limit)
            .message_attribute_names("All")
            .message_system_attribute_names(MessageSystemAttributeName::All)
            .send();
        let received = received.await.expect("the queue is readable");
        let received = received.messages.unwrap_or_default();
        if received.is_empty() {
            return Vec::new();
        }
        let entries = received.iter().enumerate().map(|(position, message)| {
            let handle = message.receipt_handle.clone().unwrap_or_default();
            let entry = DeleteMessageBatchRequestEntry::builder().id(position.to_string());
            entry.receipt_handle(handle).build().expect("an entry")
        });
        let delete = self.client.delete_message_batch().queue_url(self.queue());
        let delete_result = delete.set_entries(Some(entries.collect())).send().await;
        delete_result.expect("messages are deleted");
        received.iter().map(from_sqs_message).collect()
    }
}

fn from_sqs_message(message: &aws_sdk_sqs::types::Message) -> Message {
    let system = message.attributes.as_ref().expect("system attributes");
    let attributes: HashMap<&str, &str> = message
        .message_attributes
        .iter()
        .flatten()
        .filter_map(|(name, value)| Some((name.as_str(), value.string_value()?)))
        .collect();
    let source = attributes["ce-source"]
        .rsplit('/')
        .next()
        .unwrap_or_default();
    let head: Value = serde_json::from_str(attributes["hookgate"]).expect("JSON");
    let id = head["id"].as_str().unwrap_or(attributes["ce-id"]);
    Message {
        position: system[&MessageSystemAttributeName::SequenceNumber]
            .parse()
            .expect("a sequence number"),
        group: system[&MessageSystemAttributeName::MessageGroupId].clone(),
        // The id may be followed by `~` and the body's digest.
        id: id.split('~').next().unwrap_or_default().to_owned(),
        source: source.to_owned(),
        head,
        body: message.body.clone().unwrap_or_default(),
    }
}

/// A gateway and its directory.
pub struct Node {
    /// The directory that contains the gateway's configuration and log.
    pub directory: TempDir,
    /// The gateway process.
    pub gateway: Gateway,
}

impl Node {
    /// Sends a delivery once, on a new connection.
    pub async fn deliver(&self, signed: &Signed) -> Response {
        deliver(self.gateway.ingress, signed).await
    }

    /// Retries a delivery like a provider until it gets a 2xx. That response may mark a duplicate, because an attempt
    /// that was asked to retry may have completed in the background.
    pub async fn deliver_until_accepted(&self, signed: &Signed) -> Response {
        let mut last_response = self.deliver(signed).await;
        let started = tokio::time::Instant::now();
        while !last_response.is_success() {
            assert!(last_response.retry_after.is_some(), "{last_response:?}");
            assert!(
                started.elapsed() < DEADLINE,
                "not accepted, but {last_response:?}"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
            last_response = self.deliver(signed).await;
        }
        last_response
    }
}

/// Sends a delivery once, on a new connection.
pub async fn deliver(to: SocketAddr, signed: &Signed) -> Response {
    let response = timeout(DEADLINE, Connection::to(to).deliver(signed)).await;
    response.expect("a response in time").expect("a response")
}
