//! Checks that the DynamoDB table is suitable for claims.

use aws_sdk_dynamodb::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_dynamodb::operation::describe_table::DescribeTableError;
use aws_sdk_dynamodb::types::{
    KeySchemaElement, ScalarAttributeType, TableDescription, TimeToLiveStatus,
};
use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use hookgate_aws_client as aws;
use hookgate_aws_client::CallFailure;
use hookgate_aws_client::probe::FALSE_CONDITION;
use hookgate_interfaces::inspect::{Finding, Inspect, Inspection};

use super::DynamoStore;
use super::record::string_attribute;
use crate::aws_call_failed;

/// A key that cannot collide with an event's key: tenant names never start with `~`, and hashed keys are longer.
const PROBE_KEY: &str = "~check";

/// Reports every problem with the table that would cause claims to be lost or kept incorrectly.
impl Inspect for DynamoStore {
    async fn inspect(&self) -> Inspection {
        let response = self
            .client
            .describe_table()
            .table_name(&self.table)
            .send()
            .await;
        let mut findings = match response {
            Ok(described) => described
                .table
                .map_or(Vec::new(), |table| check_schema(&table)),
            Err(error) => vec![self.unreadable_table_finding(&error)],
        };
        if !findings.iter().any(Finding::is_error) {
            findings.extend(self.check_ttl().await);
            findings.extend(Box::pin(self.check_permissions()).await);
        }
        findings.into()
    }
}

impl DynamoStore {
    fn unreadable_table_finding(
        &self,
        error: &SdkError<DescribeTableError, HttpResponse>,
    ) -> Finding {
        let table = &self.table;
        if let Some(DescribeTableError::ResourceNotFoundException(_)) = error.as_service_error() {
            let region = self.client.config().region();
            let region = region.map_or_else(|| "the default region".into(), ToString::to_string);
            return Finding::error(format!("there is no table `{table}` in {region}")).hint(
                "check `store.dynamodb.table` and `aws.region`; in an emulator, `hookgate dev \
                 create-tables` creates the table",
            );
        }
        aws_call_failed(
            &format!("call dynamodb:DescribeTable on `{table}`"),
            &aws::failure(error),
        )
    }

    /// Returns a finding unless DynamoDB is configured to delete expired items. Correctness does not depend on the
    /// deletion, but storage cost does.
    async fn check_ttl(&self) -> Option<Finding> {
        let response = self
            .client
            .describe_time_to_live()
            .table_name(&self.table)
            .send()
            .await;
        let description = match response {
            Ok(read) => read.time_to_live_description,
            Err(error) => {
                let action = format!("call dynamodb:DescribeTimeToLive on `{}`", self.table);
                return Some(aws_call_failed(&action, &aws::failure(&error)));
            }
        };
        let attribute = description.as_ref().and_then(|ttl| ttl.attribute_name());
        let status = description
            .as_ref()
            .and_then(|ttl| ttl.time_to_live_status());
        let is_ttl_enabled = matches!(
            status,
            Some(TimeToLiveStatus::Enabled | TimeToLiveStatus::Enabling)
        );
        (!is_ttl_enabled || attribute != Some("expires_at")).then(|| {
            Finding::warning(format!(
                "the table `{}` does not delete expired claims: time to live is not enabled for \
                 the attribute `expires_at`",
                self.table
            ))
            .hint(
                "enable time to live for the attribute `expires_at`; otherwise the table grows \
                without limit",
            )
        })
    }

    /// Returns a finding for each missing permission. The probe calls do not modify the table.
    async fn check_permissions(&self) -> Vec<Finding> {
        let client = &self.client;
        let table = &self.table;
        let get = client
            .get_item()
            .table_name(table)
            .key("pk", string_attribute(PROBE_KEY))
            .send();
        let put = client
            .put_item()
            .table_name(table)
            .item("pk", string_attribute(PROBE_KEY));
        let put = put.condition_expression(FALSE_CONDITION).send();
        let update = client
            .update_item()
            .table_name(table)
            .key("pk", string_attribute(PROBE_KEY));
        let update = update.condition_expression(FALSE_CONDITION).send();
        let delete = client
            .delete_item()
            .table_name(table)
            .key("pk", string_attribute(PROBE_KEY));
        let delete = delete.condition_expression(FALSE_CONDITION).send();
        let (get, put, update, delete) = tokio::join!(get, put, update, delete);
        let probe_results = [
            ("GetItem", get.err().and_then(|error| probe_failure(&error))),
            ("PutItem", put.err().and_then(|error| probe_failure(&error))),
            (
                "UpdateItem",
                update.err().and_then(|error| probe_failure(&error)),
            ),
            (
                "DeleteItem",
                delete.err().and_then(|error| probe_failure(&error)),
            ),
        ];
        let denied_actions = probe_results
            .into_iter()
            .filter_map(|(action, failure)| Some((action, failure?)));
        denied_actions
            .map(|(action, failure)| {
                aws_call_failed(&format!("call dynamodb:{action} on `{table}`"), &failure)
            })
            .collect()
    }
}

fn probe_failure<E>(error: &SdkError<E, HttpResponse>) -> Option<CallFailure>
where
    E: ProvideErrorMetadata + std::error::Error + 'static,
{
    let is_condition = error.code() == Some("ConditionalCheckFailedException");
    (!is_condition).then(|| aws::failure(error))
}

fn check_schema(table: &TableDescription) -> Vec<Finding> {
    let name = table.table_name().unwrap_or("?");
    let keys: Vec<_> = table
        .key_schema()
        .iter()
        .map(KeySchemaElement::attribute_name)
        .collect();
    let is_text = table.attribute_definitions().iter().any(|attribute| {
        attribute.attribute_name() == "pk" && *attribute.attribute_type() == ScalarAttributeType::S
    });
    if keys == ["pk"] && is_text {
        return Vec::new();
    }
    let key_names = keys.join("`, `");
    vec![
        Finding::error(format!(
            "the table `{name}` has the key `{key_names}`, but the claim store needs `pk` (type S) as \
             the only key"
        ))
        .hint("a table's key cannot be changed: specify another table in `store.dynamodb.table`"),
    ]
}
