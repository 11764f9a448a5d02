//! Tests consuming the embedded queue through its SQS-compatible API with unmodified AWS SDKs. This file starts the
//! gateways for those tests.

pub mod client;
mod contract;
pub mod documented;
mod keys;
mod limits;
mod python;
mod reclaim;
mod rejections;
mod restarts;

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

use client::Consumer;
use hookgate_backends::aws::Aws;
use hookgate_tests::cli;
use hookgate_tests::gateway::{self, Gateway};
use tempfile::TempDir;

use crate::setup::{self, SECRET};

pub const ACCESS_SECRET: &str = "an-access-secret-of-the-tests";

const LISTENER_CONFIG: &str =
    "\n[queue.listen]\naddress = \"127.0.0.1:0\"\naccess_keys.worker = \"env:ACCESS\"\n";

pub const ENVIRONMENT: [(&str, &str); 4] = [
    ("SECRET", SECRET),
    ("ACCESS", ACCESS_SECRET),
    ("AWS_ACCESS_KEY_ID", "worker"),
    ("AWS_SECRET_ACCESS_KEY", ACCESS_SECRET),
];

/// A gateway whose queue is open to consumers, and the gateway's directory.
pub struct QueueSite {
    pub directory: TempDir,
    pub gateway: Gateway,
    /// The AWS emulator that hosts the queue, or `None` if the gateway uses its embedded queue.
    emulator: Option<Arc<Aws>>,
    /// The name of the queue, without `.fifo`.
    queue_name: String,
}

/// Creates a directory whose configuration has the lines `extra_config` and one source.
fn configured_directory(extra_config: &str) -> TempDir {
    let config =
        setup::base_config() + extra_config + &setup::orders_source("acme", "orders", "SECRET");
    setup::configured_directory(&config)
}

/// Runs a `hookgate` command and returns its exit code, standard output and standard error.
pub async fn hookgate(directory: &TempDir, arguments: &str) -> (i32, String, String) {
    let mut command = gateway::command(directory.path());
    command.args(arguments.split(' ')).envs(ENVIRONMENT);
    let output = cli::run(&mut command).await;
    let code = output.code.expect("an exit code");
    (code, output.stdout, output.stderr)
}

impl QueueSite {
    /// Starts a gateway with the embedded queue, with `extra_config` added to its configuration.
    pub async fn start(extra_config: &str) -> Self {
        Self::serve(
            configured_directory(&format!("{LISTENER_CONFIG}{extra_config}")),
            &[],
        )
        .await
    }

    /// Starts a gateway after `fill` has created its data directory.
    pub async fn start_with_data(
        extra_config: &str,
        fill: impl AsyncFnOnce(&std::path::Path),
    ) -> Self {
        let directory = configured_directory(&format!("{LISTENER_CONFIG}{extra_config}"));
        fill(&directory.path().join("data")).await;
        Self::serve(directory, &[]).await
    }

    /// Starts a gateway whose queue is in the AWS emulator. A message moves to the dead-letter queue after three
    /// receives.
    pub async fn on_sqs(extra_config: &str) -> Self {
        let aws = Aws::start().unwrap_or_else(|error| panic!("{error}"));
        Self::in_emulator(Arc::new(aws), "events".into(), extra_config).await
    }

    /// Like [`Self::on_sqs`], but creates a queue with a unique name in an emulator that is started only once.
    pub async fn in_shared_emulator() -> Self {
        static AWS: LazyLock<Arc<Aws>> =
            LazyLock::new(|| Arc::new(Aws::start().unwrap_or_else(|error| panic!("{error}"))));
        Self::in_emulator(
            Arc::clone(&AWS),
            format!("{}-events", fastrand::u64(..)),
            "",
        )
        .await
    }

    async fn in_emulator(aws: Arc<Aws>, queue_name: String, extra_config: &str) -> Self {
        let endpoint = aws.endpoint();
        let directory = configured_directory(&format!(
            "[aws]\nregion = \"eu-central-1\"\nendpoint = \"{endpoint}\"\n\
             [queue]\nkind = \"sqs\"\nsqs.url = \"{endpoint}/000000000000/{queue_name}.fifo\"\n{extra_config}"
        ));
        let (code, _, output) = hookgate(&directory, "dev create-tables").await;
        assert_eq!(code, 0, "{output}");
        Self {
            emulator: Some(aws),
            queue_name,
            ..Self::serve(directory, &[]).await
        }
    }

    async fn serve(directory: TempDir, extra_env: &[(&str, &str)]) -> Self {
        let environment = [&ENVIRONMENT, extra_env].concat();
        let started = Gateway::start(directory.path(), &environment).await;
        Self {
            directory,
            gateway: started.unwrap_or_else(|error| panic!("{error}")),
            emulator: None,
            queue_name: "events".into(),
        }
    }

    /// Kills the gateway and starts it again.
    pub async fn restart(self) -> Self {
        self.restart_with(&[]).await
    }

    async fn restart_with(mut self, environment: &[(&str, &str)]) -> Self {
        if !self.gateway.has_exited() {
            self.gateway.kill().await.expect("it ends");
        }
        Self::serve(self.directory, environment).await
    }

    /// Returns the address of the queue's SQS endpoint.
    pub fn queue(&self) -> SocketAddr {
        match &self.emulator {
            Some(aws) => ([127, 0, 0, 1], aws.port()).into(),
            None => self.gateway.queue.expect("a listener for consumers"),
        }
    }

    /// Delivers an event and returns the response status.
    pub async fn deliver(&self, id: &str, customer: &str) -> u16 {
        self.deliver_with_note(id, customer, "note").await
    }

    /// Delivers an event with `note` in its body and returns the response status.
    pub async fn deliver_with_note(&self, id: &str, customer: &str, note: &str) -> u16 {
        let signed = setup::order("acme/orders", SECRET, id, customer, note);
        self.gateway.status_of(&signed).await
    }

    /// Delivers events and expects 202 for each. The first letter of an event's id is its ordering key.
    pub async fn accept(&self, ids: &[&str]) {
        for id in ids {
            assert_eq!(self.deliver(id, &id[..1]).await, 202, "{id}");
        }
    }

    /// Returns a consumer with a valid access key.
    pub fn consumer(&self) -> Consumer {
        let mut consumer = Consumer::new(self.queue(), "worker", ACCESS_SECRET);
        consumer.url = consumer.url.replace("events", &self.queue_name);
        consumer
    }
}
