//! Creates tables in an emulator, as Terraform does on AWS. An existing table keeps its items.

use aws_config::SdkConfig;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::error::{BuildError, ProvideErrorMetadata as _};
use aws_sdk_dynamodb::types::{
    AttributeDefinition, BillingMode, KeySchemaElement, KeyType, ScalarAttributeType,
    TimeToLiveSpecification,
};
use hookgate_aws_client as aws;

use super::DynamoStore;

impl DynamoStore {
    /// Creates the table of claims, unless it exists.
    pub async fn create_table(&self) -> Result<(), String> {
        create(&self.client, &self.table, &["pk"]).await
    }
}

/// Creates the table of a parking store, unless it exists.
pub async fn create_parking_table(config: &SdkConfig, table: &str) -> Result<(), String> {
    create(&Client::new(config), table, &["pk", "sk"]).await
}

/// `keys` has the partition key, and then the sort key if there is one.
async fn create(client: &Client, table: &str, keys: &[&str]) -> Result<(), String> {
    let build_error_text = |error: BuildError| error.to_string();
    let mut request = client.create_table().table_name(table);
    for (name, kind) in keys.iter().zip([KeyType::Hash, KeyType::Range]) {
        let key = KeySchemaElement::builder()
            .attribute_name(*name)
            .key_type(kind);
        let attribute = AttributeDefinition::builder()
            .attribute_name(*name)
            .attribute_type(ScalarAttributeType::S);
        request = request
            .key_schema(key.build().map_err(build_error_text)?)
            .attribute_definitions(attribute.build().map_err(build_error_text)?);
    }
    if let Err(error) = request
        .billing_mode(BillingMode::PayPerRequest)
        .send()
        .await
        && error.code() != Some("ResourceInUseException")
    {
        return Err(aws::failure(&error).to_string());
    }
    let ttl = TimeToLiveSpecification::builder()
        .attribute_name("expires_at")
        .enabled(true);
    let request = client.update_time_to_live().table_name(table);
    let request = request.time_to_live_specification(ttl.build().map_err(build_error_text)?);
    match request.send().await {
        Ok(_) => Ok(()),
        // AWS returns this error if time to live is already enabled.
        Err(error) if error.code() == Some("ValidationException") => Ok(()),
        Err(error) => Err(aws::failure(&error).to_string()),
    }
}
