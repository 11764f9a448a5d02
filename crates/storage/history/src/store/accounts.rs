//! The events that have stayed with the owner of a shared source, because their account was not bound when they arrived.
//!
//! Once the account is bound, they can be copied to its tenant, whose replay jobs then send them like any of its events. A
//! copy's key is derived from the original's and the tenant's name. Copying again therefore changes nothing, and erasing a
//! copy finds the original. An event is copied to one tenant only, even if its account moves to another.

use std::collections::BTreeSet;

use hookgate_message::{Message, Name, Received, attribute};
use uuid::Uuid;

use super::HistoryStore;
use super::ranges::{self, ADD_ERASURE, Erasures, account_marker};
use super::search::{EventSummary, Filter, MAX_PAGE, Order, Search};
use crate::activity::Endpoint;
use crate::database::{Access, Database, Scope, row};
use crate::error::Result;
use crate::key::{self, COPY_FIELD};
use crate::record::{EventRecord, Record, Step, StepKind, tenant_of};

/// The name in [`Filter::fields`] that selects events by their account. It is not a JSON pointer.
pub const ACCOUNT_FIELD: &str = "account";

/// The field of an original that has been copied. It has two values: the tenant's name, and the empty string.
const COPIED_TO: &str = "copied-to";

/// An account of which the owner of a shared source has received events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeenAccount {
    /// The source as `OWNER/SOURCE`.
    pub source: String,
    /// The account's id.
    pub account: String,
    /// The time of the latest such event, in milliseconds since the Unix epoch.
    pub last_event_at: u64,
}

/// The numbers of an account's events at the owner that a tenant may receive.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EarlierCounts {
    /// All of them.
    pub events: u64,
    /// Those from before the start of the tenant's history, which cannot take them.
    pub too_old: u64,
    /// Those of the others whose bodies are not stored.
    pub without_body: u64,
    /// Those that have been copied to the tenant.
    pub copied: u64,
    /// False if the count has stopped at its limit.
    pub is_complete: bool,
}

/// Selects the events of one account at the owner of its source.
#[derive(Debug, Clone)]
pub struct AccountEvents {
    /// The source's tenant.
    pub owner: Name,
    /// The source's name.
    pub source: Name,
    /// The account's id.
    pub account: String,
    /// The earliest time of arrival.
    pub since: Option<u64>,
    /// The time before which the events arrived.
    pub until: Option<u64>,
}

impl AccountEvents {
    /// Returns the filter for the events themselves.
    pub fn originals_filter(&self) -> Filter {
        Filter {
            source: Some(self.source.to_string()),
            fields: vec![(ACCOUNT_FIELD.into(), self.account.clone())],
            since: self.since,
            until: self.until,
            ..Filter::for_tenant(self.owner.as_str())
        }
    }

    /// Returns the filter for a tenant's copies of them.
    pub fn copies_filter(&self, tenant: &str) -> Filter {
        let mut filter = self.originals_filter();
        filter.tenant = Some(tenant.to_owned());
        filter.source = Some(Name::shared(&self.owner, &self.source).to_string());
        filter.fields.push(copy_field());
        filter
    }
}

fn copy_field() -> (String, String) {
    (COPY_FIELD.0.into(), COPY_FIELD.1.into())
}

/// Converts an original's key to that of a tenant's copy, or back. The time, the version and the variant stay the same.
fn counterpart_key(key: Uuid, tenant: &str) -> Uuid {
    let mask = key::field_term(COPY_FIELD.0, tenant).cast_unsigned() >> 2;
    Uuid::from_u128(key.as_u128() ^ u128::from(mask))
}

/// Adds an erased range for each of these new events that its source's owner has received for an erased account.
pub(super) fn exclude_erased<'a>(
    database: &mut dyn Database,
    events: impl Iterator<Item = (Uuid, &'a Received<'a>)>,
    erasures: &mut Erasures,
) -> Result<()> {
    if erasures.is_empty() {
        return Ok(());
    }
    let mut ranges = Vec::new();
    for (key, event) in events {
        if let Some(account) = event.account()
            && erasures.covers(
                &account_marker(event.tenant, &format!("{}/{account}", event.source)),
                key,
            )
        {
            erasures.add(event.tenant, key..=key);
            ranges.push(row![key, key, event.tenant, key::time(key)]);
        }
    }
    database.write(Scope::Catalog, &[(ADD_ERASURE, ranges)])
}

/// Returns the records that mark an event as copied, and those of a tenant's copy.
fn copy_records(
    mut message: Message,
    original: &EventSummary,
    (tenant, source): (&str, &Name),
    now: u64,
) -> [Record; 3] {
    let copied_marker = Record::Event(EventRecord {
        message: message.clone(),
        queued_at: 0,
        fields: [tenant, ""].map(|to| (COPIED_TO.into(), to.into())).into(),
    });
    let key = counterpart_key(original.delivery, tenant);
    message.edit_context(|context| {
        context.insert("delivery".into(), key.to_string().into());
        context.remove("tenant_version");
        context.remove("queue_epoch");
    });
    for (name, value) in &mut message.attributes {
        if name == attribute::SOURCE {
            *value = format!("/{tenant}/{source}");
        }
    }
    // A digest names no tenant.
    let owner_prefix = original.source.replace('/', ".");
    if let Some(rest) = message.group_id.strip_prefix(&owner_prefix) {
        message.group_id = format!("{tenant}.{source}{rest}");
    }
    let reason = "the event arrived before its account was bound, and has been copied for a replay";
    [
        copied_marker,
        Record::Event(EventRecord {
            message,
            queued_at: original.queued_at.unwrap_or_default(),
            fields: vec![copy_field()],
        }),
        Record::Step {
            event: key,
            tenant: tenant.to_owned(),
            at: now,
            serial: 0,
            step: Step::new(StepKind::Rerouted, "", reason),
        },
    ]
}

impl HistoryStore {
    /// Returns the accounts of which owners have received events, or one owner has.
    pub fn seen_accounts(&mut self, owner: Option<&str>) -> Result<Vec<SeenAccount>> {
        let sql = "SELECT tenant, name, succeeded_at FROM {health} WHERE endpoint = $1 AND $2 IN ('', tenant)";
        let parameters = row![Endpoint::Account as i64, owner.unwrap_or_default()];
        let mut accounts = Vec::new();
        for row in self.read_activity(sql, &parameters)? {
            let (source, account) = row.text(1)?.split_once('/').unwrap_or_default();
            accounts.push(SeenAccount {
                source: format!("{}/{source}", row.text(0)?),
                account: account.to_owned(),
                last_event_at: row.unsigned(2)?,
            });
        }
        Ok(accounts)
    }

    /// Forgets the accounts whose latest event is from before `time`.
    pub(crate) fn expire_accounts(&mut self, time: u64) -> Result<()> {
        let values = row![Endpoint::Account as i64, time];
        // Reading does not hold up the recorders.
        let sql = "SELECT name FROM {health} WHERE endpoint = $1 AND succeeded_at < $2 LIMIT 1";
        if self.read_activity(sql, &values)?.is_empty() {
            return Ok(());
        }
        self.delete_accounts("succeeded_at < $2", &values.0)
    }

    fn delete_accounts(&mut self, condition: &str, values: &[hookgate_sql::Value]) -> Result<()> {
        let sql = format!("DELETE FROM {{health}} WHERE endpoint = $1 AND {condition}");
        self.transact(Access::Write, |database, _| {
            database.query(Scope::Catalog, &sql, values).map(drop)
        })
    }

    /// Returns those of the events that have been copied to a tenant, or to any if the name is empty.
    fn copied_to(&mut self, tenant: &str, events: &[Uuid]) -> Result<BTreeSet<Uuid>> {
        let term = key::field_term(COPIED_TO, tenant);
        let query = format!("SELECT event FROM {{terms}} WHERE term = {term} AND");
        let rows = self.query_events(&query, events)?;
        rows.iter().map(|row| Ok(row.key(0)?)).collect()
    }

    /// Removes the events that have been copied to another tenant. Returns the number that have been copied to this one.
    fn retain_for(&mut self, tenant: &str, events: &mut Vec<Uuid>) -> Result<u64> {
        let copied = self.copied_to("", events)?;
        let copied_to_tenant = self.copied_to(tenant, events)?;
        events.retain(|event| copied_to_tenant.contains(event) || !copied.contains(event));
        Ok(copied_to_tenant.len() as u64)
    }

    /// Removes the events whose copies would be older than the records that a tenant's history keeps. Returns their number.
    fn retain_recent(&mut self, tenant: &str, events: &mut Vec<Uuid>) -> Result<u64> {
        let Some(oldest) = events.iter().min() else {
            return Ok(0);
        };
        let lowest = key::first_key_at(key::time(*oldest));
        let erasures = self.transact(Access::Read, |database, _| {
            Erasures::read(database, lowest, Uuid::max())
        })?;
        let count = events.len();
        events.retain(|event| !erasures.is_trimmed(tenant, counterpart_key(*event, tenant)));
        Ok((count - events.len()) as u64)
    }

    /// Counts the events of an account that a tenant may receive, and stops soon after `limit`.
    pub fn count_earlier(
        &mut self,
        events: &AccountEvents,
        tenant: &str,
        limit: u64,
    ) -> Result<EarlierCounts> {
        let filter = events.originals_filter();
        let mut counts = EarlierCounts::default();
        let mut cursor = None;
        while !counts.is_complete && counts.events < limit {
            let page = self.search(&filter, Order::OldestFirst, cursor, MAX_PAGE)?;
            let mut keys = page.events.iter().map(|event| event.delivery).collect();
            counts.copied += self.retain_for(tenant, &mut keys)?;
            counts.events += keys.len() as u64;
            counts.too_old += self.retain_recent(tenant, &mut keys)?;
            counts.without_body += (keys.len() - self.count_payloads(&keys)?) as u64;
            counts.is_complete = page.next.is_none();
            cursor = page.next;
        }
        Ok(counts)
    }

    /// Copies an account's events to a tenant. Those that are too old for its history, or have no stored body, are left out.
    pub fn copy_to_tenant(&mut self, events: &AccountEvents, tenant: &str, now: u64) -> Result<()> {
        let filter = events.originals_filter();
        let source = Name::shared(&events.owner, &events.source);
        let mut cursor = None;
        loop {
            let mut page = self.search(&filter, Order::OldestFirst, cursor, MAX_PAGE)?;
            let mut keys = page.limit_to_batch();
            self.retain_for(tenant, &mut keys)?;
            self.retain_recent(tenant, &mut keys)?;
            let mut messages = self.messages(&keys)?;
            // An erasure that concerned a copy has erased its original too.
            let copy_keys = messages
                .keys()
                .map(|key| counterpart_key(*key, tenant))
                .collect();
            self.transact(Access::Exclusive, |database, _| {
                ranges::exempt(database, tenant, &copy_keys)
            })?;
            let copies = page.events.iter().filter_map(|original| {
                let message = messages.remove(&original.delivery)?;
                Some(copy_records(message, original, (tenant, &source), now))
            });
            self.write(&copies.flatten().collect::<Vec<_>>())?;
            cursor = page.next;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    /// Erases an account's events at the owner of its source, including those that are recorded later.
    pub fn erase_account(&mut self, events: &AccountEvents, now: u64) -> Result<()> {
        let name = format!("{}/{}", events.source, events.account);
        let until = events.until.unwrap_or(now);
        let marker = account_marker(events.owner.as_str(), &name);
        let range = row![key::last_key_before(until), Uuid::nil(), &*marker, now];
        self.delete_keys(&[], vec![range])?;
        let filter = events.originals_filter();
        self.erase_each(&filter, |store, event, changed| {
            store
                .delete_event(&event.delivery.to_string(), &filter, now, changed)
                .map(drop)
        })?;
        let values = row![
            Endpoint::Account as i64,
            events.owner.as_str(),
            &*name,
            until
        ];
        self.delete_accounts(
            "tenant = $2 AND name = $3 AND succeeded_at <= $4",
            &values.0,
        )
    }

    /// Erases the originals of all of a tenant's copies.
    pub(super) fn erase_originals(&mut self, tenant: &str, now: u64) -> Result<()> {
        let copies = Filter {
            fields: vec![copy_field()],
            ..Filter::for_tenant(tenant)
        };
        self.erase_each(&copies, |store, copy, changed| {
            store.delete_original(copy, now, changed)
        })
    }

    /// Deletes the original of an event, if it is a copy.
    pub(super) fn delete_original(
        &mut self,
        event: &EventSummary,
        now: u64,
        changed: &mut BTreeSet<i64>,
    ) -> Result<()> {
        let source = event.source.rsplit('/').next().unwrap_or_default();
        if let Some((owner, _)) = Name::split_shared(source) {
            let key = counterpart_key(event.delivery, tenant_of(&event.source));
            self.delete_event(
                &key.to_string(),
                &Filter::for_tenant(owner.as_str()),
                now,
                changed,
            )?;
        }
        Ok(())
    }

    /// Calls `delete` for each matching event, and then removes the deleted rows from the disk.
    fn erase_each(
        &mut self,
        filter: &Filter,
        delete: impl Fn(&mut Self, &EventSummary, &mut BTreeSet<i64>) -> Result<()>,
    ) -> Result<()> {
        let mut changed_partitions = BTreeSet::new();
        let mut search = Search {
            filter,
            order: Order::OldestFirst,
            after: None,
            limit: MAX_PAGE,
            has_copies: true,
        };
        loop {
            let events = self.transact(Access::Read, |database, partitions| {
                search.run(database, partitions)
            })?;
            let Some(last) = events.last() else {
                return changed_partitions
                    .into_iter()
                    .try_for_each(|id| self.finish_erasure(id));
            };
            search.after = Some(last.delivery);
            for event in &events {
                delete(self, event, &mut changed_partitions)?;
            }
        }
    }
}
