//! Reads and deletes the keys that releases up to 0.4.0 parked for all destinations.
//!
//! A file has them in the tables `keys` and `events`, and PostgreSQL in `parked_keys` and `parked_events`. DynamoDB has these items:
//!
//! | `pk` | `sk` | Content |
//! |---|---|---|
//! | `keys` | The ordering key | Its state |
//! | `key#` + ordering key | `k#` | A marker |
//! | `key#` + ordering key | `e#` + sequence | An event, or the first part of a large event |
//! | `key#` + ordering key | `p#` + sequence + `#` + number | A further part |

use std::ops::Bound::{Excluded, Unbounded};

use hookgate_backlog::{Key, KeyState, ParkedEvent, ParkingError, checksum, split_body};
use hookgate_parking::any::AnyParking;
use hookgate_parking::dynamodb::DynamoParking;
use hookgate_parking::dynamodb::record::{Item, as_bytes, as_number, as_text, primary_key, read};
use hookgate_parking::file::layout::repair::decode_parked;
use hookgate_parking::file::layout::{EVENTS, KEYS};
use hookgate_policy::damaged;
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use serde::Deserialize;

/// The number of keys that are read at a time.
const KEYS_PER_PAGE: u8 = 32;

/// The number of events that are read at a time. Each can have 1 MiB.
const EVENTS_PER_PAGE: u8 = 8;

/// Returns the next keys after `after`, in order. A key whose state cannot be read is parked.
pub(super) async fn keys(
    parking: &AnyParking,
    after: &str,
) -> Result<Vec<(String, Key)>, ParkingError> {
    let key = |is_retried, since, rate: u64, shares_rate| Key {
        state: if is_retried {
            KeyState::Retry
        } else {
            KeyState::Parked
        },
        since,
        rate: rate.try_into().unwrap_or(u32::MAX),
        shares_rate,
        events: 0,
    };
    match parking {
        AnyParking::File(file) => {
            let after = after.to_owned();
            file.read(move |transaction| {
                let rows = transaction
                    .open_table(KEYS)?
                    .range::<&str>((Excluded(&*after), Unbounded))?;
                let keys = rows.take(KEYS_PER_PAGE.into()).map(|row| {
                    let (name, stored) = row?;
                    let stored = serde_json::from_slice(stored.value());
                    Ok((
                        name.value().to_owned(),
                        stored.unwrap_or(key(false, 0, 0, false)),
                    ))
                });
                keys.collect()
            })
            .await
        }
        AnyParking::Database(database) => {
            let sql = "
                SELECT key, is_retried, since, rate, shares_rate FROM {schema}.parked_keys WHERE key > $1 ORDER BY key LIMIT $2";
            let rows = database
                .read(sql, &[&after, &i64::from(KEYS_PER_PAGE)])
                .await?;
            let keys = rows.iter().map(|row| {
                let number = |column: usize| row.try_get(column).map(i64::unsigned_abs);
                let key = key(row.try_get(1)?, number(2)?, number(3)?, row.try_get(4)?);
                Ok((row.try_get(0)?, key))
            });
            keys.collect()
        }
        AnyParking::Table(table) => {
            let query =
                table.partition_query_after("keys", Some(after).filter(|it| !it.is_empty()));
            let items = table.query_items(query, KEYS_PER_PAGE.into()).await?;
            let keys = items.iter().map(|item| {
                let is_retried = matches!(read(item, "state", as_text), Ok("retry"));
                let [since, rate] =
                    ["since", "rate"].map(|name| read(item, name, as_number).unwrap_or(0));
                let key = key(is_retried, since, rate, is_true(item, "shares_rate"));
                Ok((read(item, "sk", as_text)?.to_owned(), key))
            });
            keys.collect()
        }
    }
}

/// Returns a key's next events after the position `after`, in order.
pub(super) async fn events(
    parking: &AnyParking,
    key: &str,
    after: &str,
) -> Result<Vec<ParkedEvent>, ParkingError> {
    match parking {
        AnyParking::File(file) => {
            let key = key.to_owned();
            let after = after.to_owned();
            file.read(move |transaction| {
                let next_key = format!("{key}\0");
                let range = (Excluded((&*key, &*after)), Excluded((&*next_key, "")));
                let rows = transaction.open_table(EVENTS)?.range(range)?;
                let events = rows.take(EVENTS_PER_PAGE.into()).map(|row| {
                    let (at, stored) = row?;
                    Ok(decode(&key, at.value().1, stored.value()))
                });
                events.collect()
            })
            .await
        }
        AnyParking::Database(database) => {
            let sql = "
                SELECT sequence, record::text, acknowledged FROM {schema}.parked_events WHERE key = $1 AND sequence > $2
                ORDER BY sequence LIMIT $3";
            let rows = database
                .read(sql, &[&key, &after, &i64::from(EVENTS_PER_PAGE)])
                .await?;
            let events = rows.iter().map(|row| {
                Ok(ParkedEvent {
                    acknowledged: row.try_get(2)?,
                    ..decode(key, row.try_get(0)?, row.try_get::<_, &str>(1)?.as_bytes())
                })
            });
            events.collect()
        }
        AnyParking::Table(table) => {
            // `!` sorts before every character of a position, and `$` after `#`.
            let query = table.range_query(key, &format!("e#{after}!"), "e$");
            let mut events = Vec::new();
            for head in table.query_items(query, EVENTS_PER_PAGE.into()).await? {
                events.push(assemble(table, key, &head).await?);
            }
            Ok(events)
        }
    }
}

/// Deletes a key with its events. After an interruption, the key and some complete events remain.
pub(super) async fn delete(parking: &AnyParking, key: &str) -> Result<(), ParkingError> {
    match parking {
        AnyParking::File(file) => {
            let key = key.to_owned();
            file.transact(move |transaction| {
                let next_key = format!("{key}\0");
                let range = (&*key, "")..(&*next_key, "");
                transaction
                    .open_table(EVENTS)?
                    .retain_in(range, |_, _| false)?;
                transaction.open_table(KEYS)?.remove(&*key)?;
                Ok(())
            })
            .await
        }
        AnyParking::Database(database) => {
            let sql = "
                WITH events AS (DELETE FROM {schema}.parked_events WHERE key = $1)
                DELETE FROM {schema}.parked_keys WHERE key = $1";
            database.execute(sql, &[&key]).await
        }
        AnyParking::Table(table) => {
            for (first, last) in [("e#", "e$"), ("p#", "p$"), ("k#", "k#")] {
                let query = table
                    .range_query(key, first, last)
                    .projection_expression("pk, sk");
                for item in table.query_items(query, usize::MAX).await? {
                    table.delete(item).await?;
                }
            }
            table.delete(primary_key("keys", key)).await
        }
    }
}

fn is_true(item: &Item, name: &str) -> bool {
    item.get(name)
        .is_some_and(|value| value.as_bool() == Ok(&true))
}

/// Returns the placeholder of a damaged event. Its body keeps what is left of the record.
fn placeholder(salvaged: Option<Event>, key: &str, position: &str, stored: &[u8]) -> Event {
    Event {
        body: String::from_utf8_lossy(stored).into_owned(),
        ..damaged::placeholder(salvaged, key, position)
    }
}

fn decode(key: &str, position: &str, stored: &[u8]) -> ParkedEvent {
    decode_parked(stored).unwrap_or_else(|_| {
        let salvaged = damaged::salvage::<ParkedEvent>(stored);
        ParkedEvent {
            parked_at: salvaged.as_ref().map_or(0, |parked| parked.parked_at),
            event: placeholder(salvaged.map(|parked| parked.event), key, position, stored),
            failed: Some(damaged::failure()),
            done: Vec::new(),
            acknowledged: true,
        }
    })
}

/// The attribute `state` of an event's first item.
#[derive(Default, Deserialize)]
struct EventState {
    parked_at: u64,
    failed: Option<FailureRecord>,
    done: Vec<String>,
}

async fn assemble(
    table: &DynamoParking,
    key: &str,
    head: &Item,
) -> Result<ParkedEvent, ParkingError> {
    let position = read(head, "sk", as_text)?.trim_start_matches("e#");
    let mut stored = Vec::new();
    let mut append = |item: &Item| {
        let part = read(item, "event", as_bytes);
        part.map(|part| stored.extend_from_slice(part)).is_ok()
    };
    let parts = read(head, "parts", as_number).unwrap_or(u64::MAX);
    let mut count = u64::from(append(head));
    while count < parts {
        let at = primary_key(&format!("key#{key}"), &format!("p#{position}#{count:03}"));
        if !table.get(at).await?.is_some_and(|item| append(&item)) {
            break;
        }
        count += 1;
    }
    // Without its state, an event goes again to the destinations that already have it.
    let state: EventState = (read(head, "state", as_text).ok())
        .and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default();
    let unpack = || {
        let (json, body) = split_body(checksum::verified(&stored).ok()?).ok()?;
        Some(Event {
            body: body.to_owned(),
            ..serde_json::from_slice(json).ok()?
        })
    };
    // Events of 0.2.0 have no checksum that would reveal a missing part.
    let event = (unpack().filter(|_| count == parts))
        .unwrap_or_else(|| placeholder(damaged::salvage(&stored), key, position, &stored));
    Ok(ParkedEvent {
        failed: event.is_damaged().then(damaged::failure).or(state.failed),
        event,
        parked_at: state.parked_at,
        done: state.done,
        acknowledged: is_true(head, "acknowledged"),
    })
}
