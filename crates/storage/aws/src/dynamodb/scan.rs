//! Reads the table page by page for a search.
//!
//! The filter and the projection only shrink the responses: DynamoDB reads, and bills for, every item in full. The
//! reads are eventually consistent, which halves their cost.

use std::time::Duration;

use aws_sdk_dynamodb::operation::scan::ScanOutput;
use hookgate_interfaces::store::StoreError;
use hookgate_interfaces::store::search::{HASHED_KEY_PREFIX, ScanClaims, ScanPage};

use super::record::{self, Item, number_attribute, string_attribute};
use super::{DynamoStore, to_store_error};

/// The maximum number of items that one call reads. It keeps a page well within the timeout for one call.
const PAGE_SIZE: i32 = 1000;

/// The delays, in milliseconds, before each retry of a page. A long scan is likely to be throttled at some point, and
/// starting again would be billed again.
const RETRY_DELAYS_MS: [u64; 6] = [100, 200, 400, 800, 1600, 3200];

const PERMISSION_HINT: &str = "a search by a provider's id needs dynamodb:Scan on the table, which the gateways' role \
     does not have: use credentials that allow it, or use the message's full `ce-id` as the ID";

impl DynamoStore {
    async fn scan_once(&self, start: Option<Item>) -> Result<ScanOutput, StoreError> {
        let scan_result = self
            .client
            .scan()
            .table_name(&self.table)
            .set_exclusive_start_key(start)
            .limit(PAGE_SIZE)
            .projection_expression("pk, body_sha256")
            .filter_expression("begins_with(pk, :hashed) AND expires_at > :now")
            .expression_attribute_values(":hashed", string_attribute(HASHED_KEY_PREFIX))
            .expression_attribute_values(":now", number_attribute(self.clock.wall_ms() / 1000))
            .send()
            .await;
        scan_result.map_err(|error| match to_store_error(&error) {
            StoreError::Refused(reason) if reason.contains("AccessDenied") => {
                StoreError::Refused(format!("{reason}\nhint: {PERMISSION_HINT}"))
            }
            other => other,
        })
    }
}

impl ScanClaims for DynamoStore {
    type Cursor = Item;

    async fn scan_page(&self, cursor: Option<Item>) -> Result<ScanPage<Item>, StoreError> {
        let mut delays = RETRY_DELAYS_MS.into_iter();
        let output = loop {
            let scanned = Box::pin(self.scan_once(cursor.clone())).await;
            let is_temporary =
                matches!(scanned, Err(StoreError::Busy(_) | StoreError::Ambiguous(_)));
            match delays.next() {
                Some(ms) if is_temporary => tokio::time::sleep(Duration::from_millis(ms)).await,
                _ => break scanned?,
            }
        };
        let claims = output
            .items()
            .iter()
            .filter_map(record::parse_scanned_claim)
            .collect();
        Ok(ScanPage {
            claims,
            records_read: u64::try_from(output.scanned_count).unwrap_or_default(),
            next: output.last_evaluated_key.filter(|key| !key.is_empty()),
        })
    }
}
