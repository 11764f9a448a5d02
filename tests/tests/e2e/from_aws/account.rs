//! An account in the AWS emulator, and gateways that reach it through a fault-injecting proxy.

use std::fs;
use std::net::SocketAddr;

use hookgate_backends::aws::Aws;
use hookgate_backends::proxy::{FaultProxy, Plan, Protocol};
use hookgate_listeners::client;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::cli;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::until;
use http::{HeaderMap, Method};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use crate::setup;

pub const CONFIG_OBJECT_URL: &str = "s3://gateways/eu/hookgate.toml";

pub struct Account {
    pub proxy: FaultProxy,
    pub directory: TempDir,
    /// The region in which the test stores its data.
    pub region: &'static str,
    address: SocketAddr,
    /// The account's id, which the emulator expects as the access key id.
    pub id: String,
    _aws: Aws,
}

impl Account {
    pub async fn new() -> Self {
        let aws = Aws::start().unwrap();
        let address = ([127, 0, 0, 1], aws.port()).into();
        let proxy = FaultProxy::start(address, Protocol::Http, Plan::healthy());
        let account = Self {
            proxy: proxy.await.unwrap(),
            directory: setup::directory(),
            region: "us-east-1",
            address,
            id: Aws::account(),
            _aws: aws,
        };
        fs::create_dir(account.directory.path().join("plugins")).unwrap();
        account
            .request("s3", Method::PUT, "/gateways", None, "")
            .await;
        account
    }

    /// Sends a request directly to the emulator, bypassing the proxy. The emulator reads the account and the service
    /// from the signature but does not verify it.
    async fn request(
        &self,
        service: &str,
        method: Method,
        path: &str,
        target: Option<&str>,
        body: &str,
    ) -> HeaderMap {
        let scope = format!(
            "{}/20260101/{}/{service}/aws4_request",
            self.id, self.region
        );
        let signature =
            format!("AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host, Signature=0");
        let mut headers = HeaderMap::new();
        headers.insert("authorization", signature.parse().unwrap());
        if let Some(target) = target {
            headers.insert("x-amz-target", target.parse().unwrap());
            headers.insert(
                "content-type",
                "application/x-amz-json-1.1".parse().unwrap(),
            );
        }
        let endpoint = self.address.into();
        let body = body.to_owned().into();
        let reply = client::deliver(&endpoint, &method, path, &headers, body)
            .await
            .unwrap();
        assert!(reply.status.is_success(), "{target:?}: {:?}", reply.body);
        reply.headers
    }

    /// Uploads the configuration object and returns its ETag.
    pub async fn upload(&self, text: &str) -> String {
        let headers = self
            .request("s3", Method::PUT, &CONFIG_OBJECT_URL[4..], None, text)
            .await;
        headers["etag"].to_str().unwrap().to_owned()
    }

    pub async fn delete_object(&self) {
        self.request("s3", Method::DELETE, &CONFIG_OBJECT_URL[4..], None, "")
            .await;
    }

    pub async fn secrets_manager(&self, operation: &str, input: Value) {
        let target = format!("secretsmanager.{operation}");
        let body = input.to_string();
        self.request("secretsmanager", Method::POST, "/", Some(&target), &body)
            .await;
    }

    pub async fn put_parameter(&self, name: &str, value: &str) {
        let input =
            json!({ "Name": name, "Value": value, "Type": "SecureString", "Overwrite": true });
        let target = Some("AmazonSSM.PutParameter");
        let body = input.to_string();
        self.request("ssm", Method::POST, "/", target, &body).await;
    }

    /// Returns a `hookgate` command that uses the configuration in S3.
    pub fn command(&self, words: &str) -> Command {
        let mut command = gateway::command(self.directory.path());
        command
            .args(words.split(' '))
            .args(["--config", CONFIG_OBJECT_URL]);
        self.use_emulator(&mut command);
        command
    }

    /// Replaces the command's environment with one that sends all AWS requests through the proxy.
    pub fn use_emulator(&self, command: &mut Command) {
        command
            .env_clear()
            .env(
                "AWS_ENDPOINT_URL",
                format!("http://{}", self.proxy.address()),
            )
            .env("AWS_REGION", "us-east-1")
            .env("AWS_ACCESS_KEY_ID", &self.id)
            .env("AWS_SECRET_ACCESS_KEY", "none")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .env("SECRET", super::OLD_SECRET);
    }

    pub async fn serve(&self) -> Gateway {
        let started = Gateway::spawn(self.command("serve"), self.directory.path());
        started.await.unwrap()
    }

    /// Runs a command that must exit with `code` and print `text`.
    pub async fn expect(&self, words: &str, code: i32, text: &str) {
        let output = cli::expect(&mut self.command(words), code).await;
        assert_contains(&output.text(), text);
    }

    fn log(&self) -> String {
        fs::read_to_string(self.directory.path().join("log")).unwrap()
    }

    /// Waits until the log contains `text`.
    pub async fn until_logged(&self, text: &str) {
        until(text, async || self.log().contains(text)).await;
    }

    /// Waits until both the log and the `/readyz` field `field` contain `text`. Returns whether the gateway is ready at
    /// that point.
    pub async fn until_reported(&self, gateway: &Gateway, field: &str, text: &str) -> bool {
        let is_reported = async || gateway.readiness().await[field].to_string().contains(text);
        until(text, async || {
            is_reported().await && self.log().contains(text)
        })
        .await;
        let readiness = gateway.readiness().await;
        assert!(
            !format!("{readiness}{}", self.log()).contains("hush"),
            "a secret leaked"
        );
        readiness["ready"] == true
    }
}
