//! Provides each test with a table in an in-process DynamoDB emulator, behind a proxy that applies DynamoDB's limits.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::{
    AttributeDefinition, BillingMode, KeySchemaElement, KeyType, ScalarAttributeType,
};
use aws_sdk_sqs::config::Credentials;
use hookgate_backends::proxy::dynamodb::DynamoProxy;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use super::*;

pub(super) const TABLE_NAME: &str = "parking";

pub(super) struct Table {
    pub(super) client: Client,
    pub(super) proxy: DynamoProxy,
    _stop: oneshot::Sender<()>,
}

impl Table {
    pub(super) async fn new() -> Self {
        let table = Self::without_table().await;
        let text = ScalarAttributeType::S;
        let mut request = table.client.create_table().table_name(TABLE_NAME);
        for (name, kind) in [("pk", KeyType::Hash), ("sk", KeyType::Range)] {
            let attribute = AttributeDefinition::builder().attribute_name(name);
            let attribute = attribute.attribute_type(text.clone()).build().unwrap();
            let key = KeySchemaElement::builder().attribute_name(name);
            let key = key.key_type(kind).build().unwrap();
            request = request.attribute_definitions(attribute).key_schema(key);
        }
        let request = request
            .billing_mode(BillingMode::PayPerRequest)
            .send()
            .await;
        request.unwrap();
        table
    }

    /// Starts the emulator without creating the table.
    pub(super) async fn without_table() -> Self {
        let database = dynoxide::Database::memory().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = DynamoProxy::start(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (stop, stopped) = oneshot::channel::<()>();
        tokio::spawn(async move {
            let shutdown = async {
                let _ = stopped.await;
            };
            dynoxide::server::serve_with_shutdown(listener, database, shutdown).await
        });
        let config = aws_sdk_dynamodb::Config::builder()
            .behavior_version_latest()
            .region(aws_sdk_dynamodb::config::Region::new("eu-central-1"))
            .endpoint_url(proxy.endpoint())
            .credentials_provider(Credentials::new("test", "test", None, None, "tests"))
            .http_client(aws_smithy_http_client::Builder::new().build_http());
        Self {
            client: Client::from_conf(config.build()),
            proxy,
            _stop: stop,
        }
    }

    /// Returns a store for this table. Each returned store acts as a separate worker.
    pub(super) fn parking(&self) -> DynamoParking {
        DynamoParking::with_client(self.client.clone(), TABLE_NAME.to_owned())
    }
}

#[tokio::test]
async fn the_error_names_a_missing_table() {
    let table = Table::without_table().await;
    let error = table.parking().check().await.unwrap_err().to_string();
    assert!(
        error.contains("the parking table parking failed: ResourceNotFoundException"),
        "{error}"
    );
    assert!(error.contains("`parking.table`"), "{error}");
}

#[tokio::test]
async fn another_number_of_shards_is_rejected() {
    use hookgate_backlog::store::BacklogStore as _;
    let table = Table::new().await;
    let parking = table.parking();
    parking.put_setting("shards", "8").await.unwrap();
    parking.overview().await.unwrap();

    parking.put_setting("shards", "32").await.unwrap();
    let error = parking.overview().await.err().unwrap().to_string();
    assert!(error.contains("it has 32 shards"), "{error}");
}

#[tokio::test]
async fn throttling_is_reported_as_throttling() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let respond_throttled = async |_| {
        let error = r#"{"__type":"com.amazonaws.dynamodb.v20120810#ProvisionedThroughputExceededException"}"#;
        let status = http::StatusCode::BAD_REQUEST;
        Ok::<_, http::Error>(hookgate_process::admin::response(
            status,
            "application/x-amz-json-1.0",
            error,
        ))
    };
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(
                http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), service_fn(respond_throttled)),
            );
        }
    });
    let config = Table::without_table()
        .await
        .client
        .config()
        .to_builder()
        .endpoint_url(endpoint);
    let config = config.retry_config(aws_config::retry::RetryConfig::disabled());
    let parking =
        DynamoParking::with_client(Client::from_conf(config.build()), TABLE_NAME.to_owned());
    let error = parking.check().await.unwrap_err().to_string();
    assert!(
        error.contains("DynamoDB is throttling requests")
            && error.contains("raise the table's capacity"),
        "{error}"
    );
}
