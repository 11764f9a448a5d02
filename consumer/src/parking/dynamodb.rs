//! Parking in a table of DynamoDB, which any number of workers use side by side.
//!
//! | `pk` | `sk` | what |
//! |---|---|---|
//! | `keys` | the key | a parked key: state, rate, since when, how many events, which worker tries it again |
//! | `key#` and the key | `e#` and the sequence | an event, or its beginning |
//! | the same | `p#`, sequence, `#`, number | the rest of an event that is too large for one item |
//! | `done#` and what an event is known by | `-` | the destinations that are done; deleted by age (`expires_at`) |
//! | `audit` | time and a random part | what an operator did |
//!
//! An event and its key's count change in one transaction, so that a key is unparked with its last event and never
//! before. What one transaction meets of another is tried again.

mod calls;
mod record;

use std::time::Duration;

use aws_config::retry::RetryConfig;
use aws_sdk_dynamodb::Client;
use aws_sdk_dynamodb::types::builders::TransactWriteItemBuilder;
use aws_sdk_dynamodb::types::{AttributeValue, Delete, Put, TransactWriteItem};

use super::command::{Audit, Change, Step};
use super::{FINISHED, Key, KeyState, NEXT_PLACE, ParkedEvent, Parking, ParkingError, TAKEN};
use crate::aws::ClientSettings;
use crate::event::Event;
use crate::failpoint;
use record::{
    EventState, Item, as_bytes, as_number, as_text, at, done_at, done_item, event_at,
    is_acknowledged, key_at, number, parked_key, part_at, read, text, unpacked,
};

/// How often a transaction is tried that met another.
const ROUNDS: u32 = 8;

/// How long a call may take.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Where the table is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableSettings {
    /// Its name.
    pub table: String,
    /// The region; none takes the environment's.
    pub region: Option<String>,
    /// The endpoint; none takes AWS's own.
    pub endpoint: Option<String>,
}

/// Parking in a table.
pub struct DynamoParking {
    client: Client,
    table: String,
    /// What this worker is known by to the others.
    worker: String,
}

impl DynamoParking {
    /// Makes a client. Nothing is called yet.
    pub async fn new(settings: TableSettings) -> Self {
        let calls = ClientSettings {
            region: settings.region.as_deref(),
            endpoint: settings.endpoint.as_deref(),
            key: None,
            timeout: TIMEOUT,
            // Every call may be made twice.
            retry: RetryConfig::standard(),
        };
        Self::with(Client::new(&calls.config().await), settings.table)
    }

    /// Uses this client.
    pub(super) fn with(client: Client, table: String) -> Self {
        Self {
            client,
            table,
            worker: format!("{:032x}", fastrand::u128(..)),
        }
    }

    /// Asks the table for a key, to know whether it can be used.
    pub async fn check(&self) -> Result<(), ParkingError> {
        self.keys(None, 1).await.map(drop)
    }

    /// Puts a whole event together from its items. Returns `None` if it left meanwhile.
    async fn parked(&self, group: &str, head: &Item) -> Result<Option<ParkedEvent>, ParkingError> {
        let mut packed = read(head, "event", as_bytes)?.to_vec();
        let sequence = read(head, "sk", as_text)?.trim_start_matches("e#");
        for part in 1..read(head, "parts", as_number)? {
            let part = usize::try_from(part).unwrap_or(usize::MAX);
            let Some(item) = self.get(part_at(group, sequence, part)).await? else {
                return Ok(None);
            };
            packed.extend_from_slice(read(&item, "event", as_bytes)?);
        }
        let state: EventState = serde_json::from_str(read(head, "state", as_text)?)?;
        Ok(Some(ParkedEvent {
            event: unpacked(&packed)?,
            parked_at: state.parked_at,
            failed: state.failed,
            done: state.done,
            acknowledged: is_acknowledged(head)?,
        }))
    }

    /// Stores an event and updates its key, unless the event is stored already. Returns `false` if the key refuses.
    async fn add(
        &self,
        mut parked: ParkedEvent,
        key: TransactWriteItem,
    ) -> Result<bool, ParkingError> {
        failpoint::here(failpoint::BEFORE_PARK);
        loop {
            let event = &parked.event;
            // The event's note of progress stays: a retry may have changed it since it was read.
            let mut items = vec![key.clone()];
            items.extend(self.puts(&parked)?);
            match self.write(items).await? {
                None => return Ok(true),
                Some(refused) if refused.first() == Some(&true) => return Ok(false),
                Some(_) => {}
            }
            match self.get(event_at(event.group(), &event.sequence)).await? {
                Some(head) if read(&head, "known_by", as_text)? == event.known_by() => {
                    return Ok(true);
                }
                Some(_) => parked.event.sequence.push(NEXT_PLACE),
                None => {}
            }
        }
    }

    async fn step(&self, step: &Step, change: &Change) -> Result<(), ParkingError> {
        if step.remove.len() > 1 {
            // Or a retry would deliver the events that are next to be dropped.
            self.set_state(&step.group, KeyState::Parked, change)
                .await?;
        }
        for sequence in &step.remove {
            self.finish(&step.group, sequence).await?;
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
            (":state", text(state.name())),
            (":rate", number(change.audit.rate)),
            (":shares", AttributeValue::Bool(change.shares_rate())),
        ];
        let update = "SET #state = :state, #rate = :rate, shares_rate = :shares";
        self.update_key(group, update, "attribute_exists(pk)", values)
            .await
            .map(drop)
    }
}

impl Parking for DynamoParking {
    async fn park(&self, parked: &ParkedEvent, now: u64) -> Result<(), ParkingError> {
        let group = parked.event.group();
        let key = self.update(
            key_at(group),
            "SET #state = :parked, since = if_not_exists(since, :now), #rate = :none ADD events :one",
            None,
            [
                (":parked", text("parked")),
                (":now", number(now)),
                (":none", number(0)),
                (":one", number(1)),
            ],
        )?;
        self.add(parked.clone(), key).await.map(drop)
    }

    async fn follow(&self, event: &Event, now: u64) -> Result<bool, ParkingError> {
        // Most keys are not parked.
        if self.get(key_at(event.group())).await?.is_none() {
            return Ok(false);
        }
        let parked = ParkedEvent {
            event: event.clone(),
            parked_at: now,
            failed: None,
            done: self.done(event.known_by()).await?,
            acknowledged: false,
        };
        let key = self.update(
            key_at(event.group()),
            "ADD events :one",
            Some("attribute_exists(pk)"),
            [(":one", number(1))],
        )?;
        self.add(parked, key).await
    }

    async fn key(&self, group: &str) -> Result<Option<Key>, ParkingError> {
        let found = self.get(key_at(group)).await?;
        found.as_ref().map(parked_key).transpose()
    }

    async fn keys(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<(String, Key)>, ParkingError> {
        let mut query = self.partition("keys");
        if let Some(after) = after.filter(|after| !after.is_empty()) {
            query = query
                .key_condition_expression("pk = :pk AND sk > :after")
                .expression_attribute_values(":after", text(after));
        }
        let items = self.items(query, limit).await?;
        let page = items.iter().map(|item| {
            let group = read(item, "sk", as_text)?;
            Ok((group.to_owned(), parked_key(item)?))
        });
        page.collect()
    }

    async fn events(
        &self,
        group: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<ParkedEvent>, ParkingError> {
        // `!` sorts before every character of a sequence, and `$` after `#`.
        let query = self
            .partition(&format!("key#{group}"))
            .key_condition_expression("pk = :pk AND sk BETWEEN :first AND :last")
            .expression_attribute_values(
                ":first",
                text(format!("e#{}!", after.unwrap_or_default())),
            )
            .expression_attribute_values(":last", text("e$"));
        for _ in 0..ROUNDS {
            let (heads, mut events) = (self.items(query.clone(), limit).await?, Vec::new());
            for head in &heads {
                events.extend(self.parked(group, head).await?);
            }
            if events.len() == heads.len() {
                return Ok(events);
            }
        }
        Err(self.broken("a part of an event was missing each time that it was read"))
    }

    async fn take(&self, group: &str, now: u64) -> Result<Option<Key>, ParkingError> {
        let until = now + u64::try_from(TAKEN.as_millis()).unwrap_or(u64::MAX);
        self.update_key(
            group,
            "SET #worker = :mine, #until = :until",
            "#state = :retry AND (attribute_not_exists(#worker) OR #worker = :mine OR #until < :now)",
            [
                (":mine", text(&self.worker)),
                (":until", number(until)),
                (":retry", text("retry")),
                (":now", number(now)),
            ],
        )
        .await
    }

    async fn finish(&self, group: &str, sequence: &str) -> Result<bool, ParkingError> {
        for _ in 0..ROUNDS {
            let head = self.get(event_at(group, sequence)).await?;
            let key = self.get(key_at(group)).await?;
            let (Some(head), Some(key)) = (head, &key) else {
                return Ok(key.is_none());
            };
            let known_by = read(&head, "known_by", as_text)?;
            let acknowledged = is_acknowledged(&head)?;
            let events = parked_key(key)?.events;
            let mut items = Vec::new();
            let gone = Delete::builder()
                .table_name(&self.table)
                .set_key(Some(event_at(group, sequence)))
                .condition_expression("acknowledged = :seen")
                .expression_attribute_values(":seen", AttributeValue::Bool(acknowledged))
                .build();
            items.push(self.item(gone, TransactWriteItemBuilder::delete)?);
            for part in 1..read(&head, "parts", as_number)? {
                let part = usize::try_from(part).unwrap_or(usize::MAX);
                items.push(self.delete_of(part_at(group, sequence, part))?);
            }
            items.push(if acknowledged {
                self.delete_of(done_at(known_by))?
            } else {
                let finished = done_item(known_by, &[FINISHED.to_owned()])?;
                let put = Put::builder().table_name(&self.table);
                let put = put.set_item(Some(finished)).build();
                self.item(put, TransactWriteItemBuilder::put)?
            });
            items.push(if events > 1 {
                self.update(
                    key_at(group),
                    "ADD events :less",
                    Some("events > :one"),
                    [(":less", number(-1)), (":one", number(1))],
                )?
            } else {
                let unparked = Delete::builder()
                    .table_name(&self.table)
                    .set_key(Some(key_at(group)))
                    .condition_expression("events = :seen")
                    .expression_attribute_values(":seen", number(events))
                    .build();
                self.item(unparked, TransactWriteItemBuilder::delete)?
            });
            if self.write(items).await?.is_none() {
                return Ok(events <= 1);
            }
        }
        Err(self.broken("an event changed each time that it was to leave"))
    }

    async fn acknowledged(&self, event: &Event) -> Result<(), ParkingError> {
        let mut sequence = event.sequence.clone();
        loop {
            let at = event_at(event.group(), &sequence);
            let noted = self.update(
                at.clone(),
                "SET acknowledged = :yes",
                Some("known_by = :event"),
                [
                    (":yes", AttributeValue::Bool(true)),
                    (":event", text(event.known_by())),
                ],
            )?;
            if self.write(vec![noted]).await?.is_none() {
                return Ok(());
            }
            if self.get(at).await?.is_none() {
                // Finished meanwhile.
                return self.forget(event.known_by()).await;
            }
            sequence.push(NEXT_PLACE);
        }
    }

    async fn fail_again(&self, parked: &ParkedEvent) -> Result<(), ParkingError> {
        let (group, sequence) = (parked.event.group(), &parked.event.sequence);
        let event = self.update(
            event_at(group, sequence),
            "SET #state = :state",
            Some("attribute_exists(pk)"),
            [(":state", EventState::of(parked)?)],
        )?;
        let key = self.update(
            key_at(group),
            "SET #state = :parked REMOVE #worker, #until",
            Some("attribute_exists(pk)"),
            [(":parked", text("parked"))],
        )?;
        let progress = self.delete_of(done_at(parked.event.known_by()))?;
        // Refused where it was dropped meanwhile.
        self.write(vec![event, key, progress]).await.map(drop)
    }

    async fn done(&self, known_by: &str) -> Result<Vec<String>, ParkingError> {
        match self.get(done_at(known_by)).await? {
            Some(item) => Ok(serde_json::from_str(read(&item, "done", as_text)?)?),
            None => Ok(Vec::new()),
        }
    }

    async fn progress(&self, known_by: &str, done: &[String]) -> Result<(), ParkingError> {
        self.put(done_item(known_by, done)?).await
    }

    async fn forget(&self, known_by: &str) -> Result<(), ParkingError> {
        self.delete(done_at(known_by)).await
    }

    async fn change(&self, change: &Change) -> Result<(), ParkingError> {
        let mut record = at(
            "audit",
            &format!("{:020}#{:016x}", change.audit.at, fastrand::u64(..)),
        );
        record.insert("record".into(), text(serde_json::to_string(&change.audit)?));
        self.put(record).await?;
        for step in &change.steps {
            self.step(step, change).await?;
        }
        Ok(())
    }

    async fn audit(&self, limit: usize) -> Result<Vec<Audit>, ParkingError> {
        let latest = self.partition("audit").scan_index_forward(false);
        let records = self.items(latest, limit).await?;
        let all = records
            .iter()
            .map(|item| Ok(serde_json::from_str(read(item, "record", as_text)?)?));
        all.collect()
    }
}
