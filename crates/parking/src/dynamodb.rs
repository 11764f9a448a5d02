//! A parking store in a DynamoDB table, which any number of workers can share.
//!
//! | `pk` | `sk` | Content |
//! |---|---|---|
//! | `keys` | The ordering key | A key that is parked for all destinations: state, rate, time parked, event count and the worker that is retrying it |
//! | `key#` + ordering key | `k#` | A marker for such a key, so that events need not read the partition `keys` |
//! | `key#` + ordering key | `e#` + sequence | An event, or the first part of a large event |
//! | `key#` + ordering key | `p#` + sequence + `#` + number | A further part of an event that is too large for one item |
//! | `done#` + idempotency key | `-` | The destinations that have received the event; expires by TTL (`expires_at`) |
//! | `audit` | Time and a random suffix | An audit record |
//!
//! `backlog_items` lists the items of the backlog.
//!
//! An event and its key's event count change in one transaction, so a key is unparked exactly when its last event is
//! removed. Transactions that conflict with each other are retried.

mod backlog;
mod backlog_items;
mod backlog_writes;
mod calls;
mod identity;
mod pacing;
mod probe;
mod record;
mod tenants;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use async_trait::async_trait;
use aws_config::retry::RetryConfig;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::builders::TransactWriteItemBuilder;
use aws_sdk_dynamodb::types::{AttributeValue, Delete, TransactWriteItem};
use hookgate_delivery::event::Event;
use hookgate_delivery::failpoint;
use hookgate_delivery::parking::command::{Audit, Change, Step};
use hookgate_delivery::parking::store::ParkedStore;
use hookgate_delivery::parking::{
    COLLISION_SUFFIX, FINISHED, Key, KeyState, MAX_LEASE_AHEAD, ParkedEvent, ParkingError, damaged,
    lease_duration,
};
use hookgate_net::proxy::Proxy;
use hookgate_worker_aws::client::ClientSettings;
use record::{
    EventState, Item, as_bytes, as_number, as_text, event_primary_key, is_acknowledged,
    marker_primary_key, number_value, parked_key, parked_key_primary_key, part_primary_key,
    primary_key, progress_item, progress_key, read, text_value, unpack_event,
};

/// The number of attempts of an operation between which the delay grows.
const MAX_BACKOFF_ATTEMPTS: u32 = 8;

/// The timeout for one DynamoDB operation.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The name and location of the DynamoDB table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableSettings {
    /// The table's name.
    pub table: String,
    /// The AWS region. `None` uses the region from the environment.
    pub region: Option<String>,
    /// The endpoint URL. `None` uses the default AWS endpoint.
    pub endpoint: Option<String>,
}

/// A parking store in a DynamoDB table.
#[derive(Clone)]
pub struct DynamoParking {
    client: Client,
    table: String,
    /// A random id that identifies this worker as the holder of a retry lease.
    worker: String,
    /// Whether the backlog was on when the settings were last read. Every parked key then has a marker.
    has_markers: Arc<AtomicBool>,
    pacers: Arc<[pacing::ShardPacer; backlog_items::SHARD_COUNT as usize]>,
}

impl DynamoParking {
    /// Creates the store without sending any request to the table.
    pub async fn new(settings: TableSettings) -> Self {
        Self::with_proxy(settings, None).await
    }

    /// Like [`Self::new`], with `aws.proxy`.
    pub(crate) async fn with_proxy(settings: TableSettings, proxy: Option<Proxy>) -> Self {
        let calls = ClientSettings {
            region: settings.region.as_deref(),
            endpoint: settings.endpoint.as_deref(),
            key: None,
            timeout: TIMEOUT,
            // Every operation is safe to repeat, so the SDK may retry it.
            retry: RetryConfig::standard(),
        };
        let config = aws_sdk_dynamodb::config::Builder::from(&calls.config_with_proxy(proxy).await)
            .push_auth_scheme(hookgate_aws::CachingSigner::default());
        Self::with_client(Client::from_conf(config.build()), settings.table)
    }

    /// Creates the store with an existing client.
    pub(crate) fn with_client(client: Client, table: String) -> Self {
        Self {
            client,
            table,
            worker: format!("{:032x}", fastrand::u128(..)),
            has_markers: Arc::default(),
            pacers: Arc::default(),
        }
    }

    /// Checks that the table is usable by querying for one key.
    pub async fn check(&self) -> Result<(), ParkingError> {
        self.keys_for_all(None, 1).await.map(drop)
    }

    /// Reassembles an event from its items. Returns `None` if the event was removed in the meantime.
    async fn read_parked_event(
        &self,
        group: &str,
        head: &Item,
    ) -> Result<Option<ParkedEvent>, ParkingError> {
        let mut packed_event = read(head, "event", as_bytes)?.to_vec();
        let sequence = read(head, "sk", as_text)?.trim_start_matches("e#");
        for part in 1..read(head, "parts", as_number)? {
            let part = usize::try_from(part).unwrap_or(usize::MAX);
            let Some(item) = self.get(part_primary_key(group, sequence, part)).await? else {
                return Ok(None);
            };
            packed_event.extend_from_slice(read(&item, "event", as_bytes)?);
        }
        let state: EventState = serde_json::from_str(read(head, "state", as_text)?)?;
        let event = unpack_event(&packed_event).unwrap_or_else(|_| {
            damaged::placeholder(damaged::salvage(&packed_event), group, sequence)
        });
        Ok(Some(ParkedEvent {
            failed: event.is_damaged().then(damaged::failure).or(state.failed),
            event,
            parked_at: state.parked_at,
            done: state.done,
            acknowledged: is_acknowledged(head)?,
        }))
    }

    /// Stores an event and applies the update `key` to the key's record, unless the event is already stored. Returns
    /// `false` if the condition of that update fails.
    async fn add(
        &self,
        mut parked: ParkedEvent,
        key: TransactWriteItem,
        marker: Option<TransactWriteItem>,
    ) -> Result<bool, ParkingError> {
        failpoint::here(failpoint::BEFORE_PARK);
        loop {
            let event = &parked.event;
            // Keep the event's progress record, because a retry may have changed it since it was read.
            let mut items = vec![key.clone()];
            items.extend(self.put_requests(&parked)?);
            items.extend(marker.clone());
            match self.run_transaction(items).await? {
                None => return Ok(true),
                Some(failed_conditions) if failed_conditions.first() == Some(&true) => {
                    return Ok(false);
                }
                Some(_) => {}
            }
            match self
                .get(event_primary_key(event.group(), &event.sequence))
                .await?
            {
                Some(head) if read(&head, "known_by", as_text)? == event.idempotency_key() => {
                    return Ok(true);
                }
                Some(_) => parked.event.sequence.push(COLLISION_SUFFIX),
                None => {}
            }
        }
    }

    async fn apply_step(&self, step: &Step, change: &Change) -> Result<(), ParkingError> {
        if step.remove.len() > 1 {
            // Stop any retry first. Otherwise it could deliver the events that are about to be dropped.
            self.set_state(&step.group, KeyState::Parked, change)
                .await?;
        }
        for sequence in &step.remove {
            self.remove_event(&step.group, sequence).await?;
        }
        self.set_state(&step.group, step.state, change).await
    }

    async fn set_state(
        &self,
        group: &str,
        state: KeyState,
        change: &Change,
    ) -> Result<(), ParkingError> {
        let values = [
            (":state", text_value(state.name())),
            (":rate", number_value(change.audit.rate)),
            (":shares", AttributeValue::Bool(change.shares_rate())),
        ];
        let update_expression = "SET #state = :state, #rate = :rate, shares_rate = :shares";
        self.update_key(group, update_expression, "attribute_exists(pk)", values)
            .await
            .map(drop)
    }
}

#[async_trait]
impl ParkedStore for DynamoParking {
    async fn park_event(&self, parked: &ParkedEvent, now: u64) -> Result<(), ParkingError> {
        let group = parked.event.group();
        let key = self.update(
            parked_key_primary_key(group),
            "SET #state = :parked, since = if_not_exists(since, :now), #rate = :none ADD events :one",
            None,
            [
                (":parked", text_value("parked")),
                (":now", number_value(now)),
                (":none", number_value(0)),
                (":one", number_value(1)),
            ],
        )?;
        let marker = self.put_request(marker_primary_key(group))?;
        self.add(parked.clone(), key, Some(marker)).await.map(drop)
    }

    async fn append_if_parked(&self, event: &Event, now: u64) -> Result<bool, ParkingError> {
        // Most keys are not parked.
        if self
            .get(parked_key_primary_key(event.group()))
            .await?
            .is_none()
        {
            return Ok(false);
        }
        let done_destinations = self.read_progress(event.idempotency_key()).await?;
        let parked = ParkedEvent::waiting(event.clone(), done_destinations, now);
        let key = self.update(
            parked_key_primary_key(event.group()),
            "ADD events :one",
            Some("attribute_exists(pk)"),
            [(":one", number_value(1))],
        )?;
        self.add(parked, key, None).await
    }

    async fn lease_key(&self, group: &str, now: u64) -> Result<Option<Key>, ParkingError> {
        let lease_end = now + u64::try_from(lease_duration().as_millis()).unwrap_or(u64::MAX);
        self.update_key(
            group,
            "SET #worker = :mine, #until = :until",
            "#state = :retry AND (attribute_not_exists(#worker) OR #worker = :mine OR #until < :now OR #until > :latest)",
            [
                (":mine", text_value(&self.worker)),
                (":until", number_value(lease_end)),
                (":retry", text_value("retry")),
                (":now", number_value(now)),
                (":latest", number_value(now + MAX_LEASE_AHEAD)),
            ],
        )
        .await
    }

    async fn remove_event(&self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        for _ in 0..MAX_BACKOFF_ATTEMPTS {
            let first_part = self.get(event_primary_key(group, sequence)).await?;
            let key = self.get(parked_key_primary_key(group)).await?;
            let (Some(first_part), Some(key)) = (first_part, &key) else {
                return Ok(key.is_none());
            };
            let idempotency_key = read(&first_part, "known_by", as_text)?;
            let acknowledged = is_acknowledged(&first_part)?;
            let events = parked_key(key)?.events;
            let mut items = Vec::new();
            let delete_event = Delete::builder()
                .table_name(&self.table)
                .set_key(Some(event_primary_key(group, sequence)))
                .condition_expression("acknowledged = :seen")
                .expression_attribute_values(":seen", AttributeValue::Bool(acknowledged))
                .build();
            items.push(self.transaction_item(delete_event, TransactWriteItemBuilder::delete)?);
            for part in 1..read(&first_part, "parts", as_number)? {
                let part = usize::try_from(part).unwrap_or(usize::MAX);
                items.push(self.delete_request(part_primary_key(group, sequence, part))?);
            }
            items.push(if acknowledged {
                self.delete_request(progress_key(idempotency_key))?
            } else {
                self.put_request(progress_item(idempotency_key, &[FINISHED.to_owned()])?)?
            });
            if events <= 1 {
                items.push(self.delete_request(marker_primary_key(group))?);
            }
            items.push(if events > 1 {
                self.update(
                    parked_key_primary_key(group),
                    "ADD events :less",
                    Some("events > :one"),
                    [(":less", number_value(-1)), (":one", number_value(1))],
                )?
            } else {
                let delete_key = Delete::builder()
                    .table_name(&self.table)
                    .set_key(Some(parked_key_primary_key(group)))
                    .condition_expression("events = :seen")
                    .expression_attribute_values(":seen", number_value(events))
                    .build();
                self.transaction_item(delete_key, TransactWriteItemBuilder::delete)?
            });
            if self.run_transaction(items).await?.is_none() {
                return Ok(events <= 1);
            }
        }
        Err(self.table_error("an event was modified concurrently on every attempt to remove it"))
    }

    async fn mark_acknowledged(&self, event: &Event) -> Result<(), ParkingError> {
        let mut sequence = event.sequence.clone();
        loop {
            let event_key = event_primary_key(event.group(), &sequence);
            let update_result = self.update(
                event_key.clone(),
                "SET acknowledged = :yes",
                Some("known_by = :event"),
                [
                    (":yes", AttributeValue::Bool(true)),
                    (":event", text_value(event.idempotency_key())),
                ],
            )?;
            if self.run_transaction(vec![update_result]).await?.is_none() {
                return Ok(());
            }
            if self.get(event_key).await?.is_none() {
                // The event was removed in the meantime, so its progress record is no longer needed.
                return self.delete_progress(event.idempotency_key()).await;
            }
            sequence.push(COLLISION_SUFFIX);
        }
    }

    async fn record_failure(&self, parked: &ParkedEvent) -> Result<(), ParkingError> {
        let group = parked.event.group();
        let sequence = &parked.event.sequence;
        let event = self.update(
            event_primary_key(group, sequence),
            "SET #state = :state",
            Some("attribute_exists(pk)"),
            [(":state", EventState::encode(parked)?)],
        )?;
        let progress = self.delete_request(progress_key(parked.event.idempotency_key()))?;
        for _ in 0..MAX_BACKOFF_ATTEMPTS {
            let Some(key) = self.key_for_all(group).await? else {
                return Ok(());
            };
            let mut items = vec![event.clone(), progress.clone()];
            let first_event = self.events_for_all(group, None, 1).await?.pop();
            if first_event.is_none_or(|first_event| first_event.event.sequence >= *sequence) {
                // The count changes if an event is stored after the read above.
                items.push(self.update(
                    parked_key_primary_key(group),
                    "SET #state = :parked REMOVE #worker, #until",
                    Some("events = :events OR (attribute_exists(pk) AND attribute_not_exists(events))"),
                    [(":parked", text_value("parked")), (":events", number_value(key.events))],
                )?);
            }
            match self.run_transaction(items).await? {
                Some(failed_conditions) if failed_conditions.first() == Some(&false) => {}
                // The event's condition fails if it was dropped in the meantime, which is not an error.
                _ => return Ok(()),
            }
        }
        Err(self.table_error("new events of the key interrupted every attempt to stop its retry"))
    }

    async fn read_progress(&self, idempotency_key: &str) -> Result<Vec<String>, ParkingError> {
        match self.get(progress_key(idempotency_key)).await? {
            Some(item) => Ok(serde_json::from_str(read(&item, "done", as_text)?)?),
            None => Ok(Vec::new()),
        }
    }

    async fn write_progress(
        &self,
        idempotency_key: &str,
        done: &[String],
    ) -> Result<(), ParkingError> {
        self.put(progress_item(idempotency_key, done)?).await
    }

    async fn delete_progress(&self, idempotency_key: &str) -> Result<(), ParkingError> {
        self.delete(progress_key(idempotency_key)).await
    }

    async fn audit_records(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        let newest_first_query = self.partition_query("audit").scan_index_forward(false);
        let records = self.query_items(newest_first_query, limit).await?;
        let parsed_records = records
            .iter()
            .map(|item| Ok(serde_json::from_str(read(item, "record", as_text)?)?));
        parsed_records.collect()
    }

    async fn key_for_all(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        let key_item = self.get(parked_key_primary_key(group)).await?;
        key_item.as_ref().map(parked_key).transpose()
    }

    async fn keys_for_all(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Key)>, ParkingError> {
        let query = self.partition_query_after("keys", after.filter(|after| !after.is_empty()));
        let items = self.query_items(query, limit).await?;
        let page = items.iter().map(|item| {
            let group = read(item, "sk", as_text)?;
            Ok((group.to_owned(), parked_key(item)?))
        });
        page.collect()
    }

    async fn events_for_all(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError> {
        // `!` sorts before every character of a sequence number, and `$` sorts after `#`.
        let query = self.range_query(group, &format!("e#{}!", after.unwrap_or_default()), "e$");
        for _ in 0..MAX_BACKOFF_ATTEMPTS {
            let first_parts = self.query_items(query.clone(), limit).await?;
            let mut events = Vec::new();
            for head in &first_parts {
                events.extend(self.read_parked_event(group, head).await?);
            }
            if events.len() == first_parts.len() {
                return Ok(events);
            }
        }
        Err(self.table_error("part of an event was missing on every attempt to read it"))
    }

    async fn change_for_all(&self, change: &Change) -> Result<(), ParkingError> {
        let mut record = primary_key(
            "audit",
            &format!("{:020}#{:016x}", change.audit.at, fastrand::u64(..)),
        );
        record.insert(
            "record".into(),
            text_value(serde_json::to_string(&change.audit)?),
        );
        self.put(record).await?;
        for step in &change.steps {
            self.apply_step(step, change).await?;
        }
        Ok(())
    }
}
