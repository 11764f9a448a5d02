//! A claim store in a DynamoDB table, with one item per claim and the partition key `pk`.
//!
//! Claiming is a conditional write that returns the existing item if the condition fails. A new, duplicate or in-flight
//! event therefore takes one round trip, and a takeover takes two. The shared [`rules`] decide what the existing item
//! means, and the conditions only guard against concurrent changes. The conditions check expiry themselves, because
//! DynamoDB can take days to delete expired items.

mod create;
mod inspect;
mod record;
mod scan;

use std::time::Duration;

use aws_config::SdkConfig;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::error::SdkError;
use aws_sdk_dynamodb::operation::delete_item::DeleteItemError;
use aws_sdk_dynamodb::operation::put_item::PutItemError;
use aws_sdk_dynamodb::operation::update_item::UpdateItemError;
use aws_sdk_dynamodb::types::ReturnValuesOnConditionCheckFailure;
use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
pub use create::create_parking_table;
use hookgate_aws_client as aws;
use hookgate_aws_client::{AwsHttpClient, AwsSettings, CachingSigner, CallFailure, SkewMonitor};
use hookgate_interfaces::store::{
    Claim, ClaimRequest, ClaimResult, ClaimStore, ClaimToken, Release, ReopenRequest, Replication,
    Settlement, StoreError, rules,
};
use hookgate_process::clock::SharedClock;
use record::{Item, number_attribute, string_attribute};

/// The maximum number of attempts to claim a record that keeps changing, after which the store reports that it is busy.
const MAX_CLAIM_ATTEMPTS: usize = 4;

/// The settings of the DynamoDB claim store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DynamoSettings {
    /// The AWS connection settings.
    pub aws: AwsSettings,
    /// The table's name.
    pub table: String,
    /// The timeout for one DynamoDB call.
    pub timeout: Duration,
}

/// A claim store backed by DynamoDB.
pub struct DynamoStore {
    client: Client,
    table: String,
    clock: SharedClock,
}

/// Why a conditional write did not succeed: either its condition failed on the returned item, or the call itself
/// failed.
enum WriteFailure {
    Condition(Option<Item>),
    Failed(StoreError),
}

impl DynamoStore {
    /// Creates a store for the configured table without making any network calls.
    pub fn new(shared: &SdkConfig, settings: &DynamoSettings, compared: SkewMonitor) -> Self {
        let clock = SharedClock::clone(&compared.1);
        let config = aws_sdk_dynamodb::config::Builder::from(shared)
            .push_auth_scheme(CachingSigner::default())
            .http_client(AwsHttpClient::client(
                settings.timeout,
                Some(compared),
                settings.aws.proxy.clone(),
            ))
            .build();
        Self {
            client: Client::from_conf(config),
            table: settings.table.clone(),
            clock,
        }
    }

    /// Writes a complete record if the existing one is absent or expired. If `expected_generation` is set, also overwrites a
    /// `processing` record of that generation or a lower one.
    async fn put(
        &self,
        key: &str,
        claim: &Claim,
        expected_generation: Option<u32>,
        now: u64,
    ) -> Result<(), WriteFailure> {
        let mut put = self
            .client
            .put_item()
            .table_name(&self.table)
            .set_item(Some(record::to_item(key, claim)))
            .expression_attribute_values(":now", number_attribute(now / 1000))
            .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld);
        let mut condition = "attribute_not_exists(pk) OR expires_at <= :now".to_owned();
        if let Some(generation) = expected_generation {
            condition += " OR (#state = :processing AND generation <= :generation)";
            put = put
                .expression_attribute_names("#state", "state")
                .expression_attribute_values(":processing", string_attribute(record::PROCESSING))
                .expression_attribute_values(":generation", number_attribute(generation));
        }
        let put = put.condition_expression(condition).send().await;
        put.map(drop)
            .map_err(|error| match error.as_service_error() {
                Some(PutItemError::ConditionalCheckFailedException(rejection)) => {
                    WriteFailure::Condition(rejection.item.clone())
                }
                _ => WriteFailure::Failed(to_store_error(&error)),
            })
    }

    /// Makes the delivery the owner of a `processing` record, provided that the record still has the token in `seen`.
    /// The group, queue, generation and time of the first claim are not changed.
    async fn take_over(
        &self,
        key: &str,
        seen: &Claim,
        new_claim: &Claim,
    ) -> Result<(), WriteFailure> {
        let update = self
            .client
            .update_item()
            .table_name(&self.table)
            .key("pk", string_attribute(key))
            .update_expression(
                "SET #token = :mine, lease_until = :lease_until, expires_at = :expires_at",
            )
            .condition_expression("#token = :seen AND #state = :processing")
            .expression_attribute_names("#token", "token")
            .expression_attribute_names("#state", "state")
            .expression_attribute_values(":mine", record::token_attribute(new_claim.token))
            .expression_attribute_values(":seen", record::token_attribute(seen.token))
            .expression_attribute_values(":processing", string_attribute(record::PROCESSING))
            .expression_attribute_values(":lease_until", number_attribute(new_claim.lease_until))
            .expression_attribute_values(":expires_at", number_attribute(new_claim.expires_at))
            .return_values_on_condition_check_failure(ReturnValuesOnConditionCheckFailure::AllOld)
            .send()
            .await;
        update.map(drop).map_err(|error| write_failure(&error))
    }

    async fn delete(&self, key: &str, token: ClaimToken) -> Result<(), StoreError> {
        let delete_result = self
            .client
            .delete_item()
            .table_name(&self.table)
            .key("pk", string_attribute(key))
            .condition_expression("#token = :mine AND #state = :processing")
            .expression_attribute_names("#token", "token")
            .expression_attribute_names("#state", "state")
            .expression_attribute_values(":mine", record::token_attribute(token))
            .expression_attribute_values(":processing", string_attribute(record::PROCESSING))
            .send()
            .await;
        delete_result
            .map(drop)
            .or_else(|error| match error.as_service_error() {
                Some(DeleteItemError::ConditionalCheckFailedException(_)) => Ok(()),
                _ => Err(to_store_error(&error)),
            })
    }

    async fn end_lease(&self, key: &str, token: ClaimToken) -> Result<(), StoreError> {
        let result = self
            .client
            .update_item()
            .table_name(&self.table)
            .key("pk", string_attribute(key))
            .update_expression("SET lease_until = :over")
            .condition_expression("#token = :mine AND #state = :processing")
            .expression_attribute_names("#token", "token")
            .expression_attribute_names("#state", "state")
            .expression_attribute_values(":over", number_attribute(0_u64))
            .expression_attribute_values(":mine", record::token_attribute(token))
            .expression_attribute_values(":processing", string_attribute(record::PROCESSING))
            .send()
            .await;
        match result.map_err(|error| write_failure(&error)) {
            Ok(_) | Err(WriteFailure::Condition(_)) => Ok(()),
            Err(WriteFailure::Failed(error)) => Err(error),
        }
    }
}

impl ClaimStore for DynamoStore {
    async fn claim(&self, request: &ClaimRequest) -> Result<ClaimResult, StoreError> {
        let mut existing_claim: Option<Claim> = None;
        for _ in 0..MAX_CLAIM_ATTEMPTS {
            let now = self.clock.wall_ms();
            let (claimed, write) = rules::claim(existing_claim.clone(), request, now);
            let Some(record) = write else {
                return Ok(claimed);
            };
            let write_result = match &existing_claim {
                // The record has this request's token, so an earlier attempt succeeded. The request is the owner,
                // whatever lease that attempt wrote.
                Some(own_claim) if own_claim.token == request.token => return Ok(claimed),
                Some(other) if !other.is_expired(now) => {
                    self.take_over(&request.key, other, &record).await
                }
                _ => self.put(&request.key, &record, None, now).await,
            };
            existing_claim = match write_result {
                Ok(()) => return Ok(claimed),
                Err(WriteFailure::Condition(item)) => {
                    item.as_ref().map(record::parse_claim).transpose()?
                }
                Err(WriteFailure::Failed(error)) => return Err(error),
            };
        }
        Err(StoreError::Busy(
            "the claim record was modified concurrently on every attempt".into(),
        ))
    }

    async fn settle(&self, settlement: &Settlement) -> Result<Replication, StoreError> {
        let claim = &settlement.claim;
        let now = self.clock.wall_ms();
        let expected_generation = Some(claim.generation);
        match self
            .put(&settlement.key, claim, expected_generation, now)
            .await
        {
            Ok(()) | Err(WriteFailure::Condition(_)) => Ok(Replication::Durable),
            Err(WriteFailure::Failed(error)) => Err(error),
        }
    }

    async fn release(&self, key: &str, token: ClaimToken, mode: Release) -> Result<(), StoreError> {
        match mode {
            Release::Delete => self.delete(key, token).await,
            Release::EndLease => self.end_lease(key, token).await,
        }
    }

    async fn forget(&self, key: &str, request: &ReopenRequest) -> Result<bool, StoreError> {
        let now = self.clock.wall_ms();
        let generation = request.generation;
        let mut update =
            "SET #state = :processing, #token = :new, lease_until = :over, first_at = :now_ms, \
                          generation = :next"
                .to_owned();
        if request.queue.is_some() {
            update += ", queue = :queue";
        }
        update += " REMOVE accepted_at, #response";
        let mut update_request = self
            .client
            .update_item()
            .table_name(&self.table)
            .key("pk", string_attribute(key))
            .update_expression(update)
            .condition_expression(
                "#state = :accepted AND generation = :generation AND expires_at > :now",
            )
            .expression_attribute_names("#state", "state")
            .expression_attribute_names("#token", "token")
            .expression_attribute_names("#response", "response")
            .expression_attribute_values(":processing", string_attribute(record::PROCESSING))
            .expression_attribute_values(":accepted", string_attribute(record::ACCEPTED))
            .expression_attribute_values(":new", record::token_attribute(ClaimToken::new()))
            .expression_attribute_values(":over", number_attribute(0_u64))
            .expression_attribute_values(":now_ms", number_attribute(now))
            .expression_attribute_values(":now", number_attribute(now / 1000))
            .expression_attribute_values(":generation", number_attribute(generation))
            .expression_attribute_values(":next", number_attribute(generation.saturating_add(1)));
        if let Some(queue) = &request.queue {
            update_request =
                update_request.expression_attribute_values(":queue", string_attribute(queue));
        }
        let update_result = update_request.send().await;
        match update_result.map_err(|error| write_failure(&error)) {
            Ok(_) => Ok(true),
            Err(WriteFailure::Condition(_)) => Ok(false),
            Err(WriteFailure::Failed(error)) => Err(error),
        }
    }

    async fn get_claim(&self, key: &str) -> Result<Option<Claim>, StoreError> {
        let response = self
            .client
            .get_item()
            .table_name(&self.table)
            .key("pk", string_attribute(key))
            .consistent_read(true)
            .send()
            .await;
        let response = response.map_err(|error| to_store_error(&error))?;
        let claim = response
            .item
            .as_ref()
            .map(record::parse_claim)
            .transpose()?;
        let now = self.clock.wall_ms();
        Ok(claim.filter(|claim| !claim.is_expired(now)))
    }
}

fn write_failure(error: &SdkError<UpdateItemError, HttpResponse>) -> WriteFailure {
    match error.as_service_error() {
        Some(UpdateItemError::ConditionalCheckFailedException(rejection)) => {
            WriteFailure::Condition(rejection.item.clone())
        }
        _ => WriteFailure::Failed(to_store_error(error)),
    }
}

fn to_store_error<E>(error: &SdkError<E, HttpResponse>) -> StoreError
where
    E: aws_sdk_dynamodb::error::ProvideErrorMetadata + std::error::Error + 'static,
{
    match aws::failure(error) {
        CallFailure::Rejected(reason) => StoreError::Refused(reason),
        CallFailure::Busy(reason) => StoreError::Busy(reason),
        CallFailure::Ambiguous(reason) => StoreError::Ambiguous(reason),
    }
}
