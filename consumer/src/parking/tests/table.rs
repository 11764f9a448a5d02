//! Provides each test with a table in an in-process DynamoDB emulator.

use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::{
    AttributeDefinition, BillingMode, KeySchemaElement, KeyType, ScalarAttributeType,
};
use aws_sdk_sqs::config::Credentials;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use super::*;

const NAME: &str = "parking";

pub(super) struct Table {
    client: Client,
    _stop: oneshot::Sender<()>,
}

impl Table {
    pub(super) async fn new() -> Self {
        let table = Self::none().await;
        let text = ScalarAttributeType::S;
        let mut made = table.client.create_table().table_name(NAME);
        for (name, kind) in [("pk", KeyType::Hash), ("sk", KeyType::Range)] {
            let attribute = AttributeDefinition::builder().attribute_name(name);
            let attribute = attribute.attribute_type(text.clone()).build().unwrap();
            let key = KeySchemaElement::builder().attribute_name(name);
            let key = key.key_type(kind).build().unwrap();
            made = made.attribute_definitions(attribute).key_schema(key);
        }
        let made = made.billing_mode(BillingMode::PayPerRequest).send().await;
        made.unwrap();
        table
    }

    /// Starts the emulator without creating the table.
    pub(super) async fn none() -> Self {
        let database = dynoxide::Database::memory().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let (stop, stopped) = oneshot::channel::<()>();
        tokio::spawn(async move {
            let stopped = async {
                let _ = stopped.await;
            };
            dynoxide::server::serve_with_shutdown(listener, database, stopped).await
        });
        let config = aws_sdk_dynamodb::Config::builder()
            .behavior_version_latest()
            .region(aws_sdk_dynamodb::config::Region::new("eu-central-1"))
            .endpoint_url(endpoint)
            .credentials_provider(Credentials::new("test", "test", None, None, "tests"))
            .http_client(aws_smithy_http_client::Builder::new().build_http());
        Self {
            client: Client::from_conf(config.build()),
            _stop: stop,
        }
    }

    /// Returns a store for this table. Each returned store acts as a separate worker.
    pub(super) fn parking(&self) -> DynamoParking {
        DynamoParking::with(self.client.clone(), NAME.to_owned())
    }
}

#[tokio::test]
async fn a_table_that_is_not_there_is_named() {
    let table = Table::none().await;
    let error = table.parking().check().await.unwrap_err().to_string();
    assert!(
        error.contains("the parking table parking failed: ResourceNotFoundException"),
        "{error}"
    );
    assert!(error.contains("`parking.table`"), "{error}");
}
