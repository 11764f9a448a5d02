//! Finds the events that have an id or a text, in whichever form a person has seen it.
//!
//! Ids, ordering keys and deliveries have indexes. Everything else is found by reading the events.

mod ids;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use hookgate_message::{KeptNames, Message, Received};
use uuid::Uuid;

use super::HistoryStore;
use super::search::{EventSummary, Filter, MAX_PAGE, Order, Page};
use crate::error::Result;
use crate::payload;
use crate::record::tenant_of;
use crate::term::SearchTerm;
use ids::SentId;
use text::TextPattern;

impl SearchTerm {
    /// Returns whether the value can select all events of a tenant. Within one tenant, that would hide the other results.
    pub fn can_name_tenant(&self, filter: &Filter) -> bool {
        !self.is_text && filter.tenant.is_none()
    }

    /// Returns the tenants that have the value as their name, or as whole words of their display name.
    fn named_tenants(&self) -> BTreeSet<String> {
        let display_names = self.display_names.iter();
        let named = display_names.filter(|(_, name)| text::has_words(name, &self.value));
        let tenants = named.map(|(tenant, _)| tenant.clone());
        tenants.chain([self.value.to_lowercase()]).collect()
    }
}

/// The events that were read for one page.
#[derive(Debug, Default)]
pub struct Scan {
    /// Their number.
    pub events: u64,
    /// The time of arrival of the last one, in milliseconds since the Unix epoch.
    pub reached: Option<u64>,
    /// The tenants whose events are in the page because the term names them.
    pub tenants: BTreeSet<String>,
    /// The events whose payloads could not be searched.
    pub damaged: BTreeSet<Uuid>,
    /// The number of events that did not match, and whose bodies are not stored.
    pub without_body: u64,
}

impl Scan {
    /// Returns the warning about this number of events [without a body](Self::without_body), if there are any.
    pub fn unstored_warning(count: u64) -> Option<String> {
        (count > 0).then(|| {
            format!("events whose bodies are not stored could not be searched for text: {count}")
        })
    }
}

/// Decides whether events have a term.
struct Matcher {
    text: TextPattern,
    id: SentId,
    tenants: BTreeSet<String>,
}

impl Matcher {
    fn matches_summary(&self, event: &EventSummary) -> bool {
        let key = event.key.as_deref().unwrap_or_default();
        let values = [
            &*event.kind,
            &event.id,
            &event.provider_id,
            &event.effect,
            key,
        ];
        values.iter().any(|value| self.text.is_in(value)) || self.id.names_event(event)
    }

    fn matches_request(&self, message: &Message, body: &[u8]) -> bool {
        let Ok(event) = Received::read(message) else {
            return self.text.is_in_body(body, None);
        };
        // A match must not confirm a guess at a value that is never shown.
        let has_header = event.context.headers.iter().any(|(name, value)| {
            self.id.equals(value) && !payload::is_masked(&KeptNames::of(message), name)
        });
        has_header
            || self.id.equals(&message.deduplication_id)
            || event
                .traceparent
                .is_some_and(|text| self.id.names_trace(text))
            || self.text.is_in_body(body, event.content_type)
    }
}

impl HistoryStore {
    /// Like [`Self::search`], but also returns which events were read, if [`Filter::term`] required that. Reading stops when
    /// `is_out_of_time` returns true, so a page can be empty although more follow.
    pub fn find(
        &mut self,
        filter: &Filter,
        order: Order,
        page: (Option<Uuid>, usize),
        is_out_of_time: impl Fn() -> bool,
    ) -> Result<(Page, Option<Scan>)> {
        let (after, limit) = page;
        let mut filter = filter.clone();
        let Some(term) = filter.term.take() else {
            return Ok((self.search(&filter, order, after, limit)?, None));
        };
        if !term.is_text
            && let Some(narrowed) = self.narrow_by_index(&filter, &term.value)?
        {
            return Ok((self.search(&narrowed, order, after, limit)?, None));
        }
        let matcher = Matcher {
            text: TextPattern::new(&term.value),
            id: SentId::new(&term.value, self)?,
            tenants: if term.can_name_tenant(&filter) {
                term.named_tenants()
            } else {
                BTreeSet::new()
            },
        };
        let (page, scan) = self.scan(&filter, &matcher, order, page, is_out_of_time)?;
        Ok((page, Some(scan)))
    }

    /// Returns `filter`, limited to the events that have `value` as an id or as their ordering key, unless there are none.
    fn narrow_by_index(&mut self, filter: &Filter, value: &str) -> Result<Option<Filter>> {
        let mut candidates = Vec::new();
        for value in ids::spellings(value) {
            if filter.id.is_none() {
                candidates.push(Filter {
                    id: Some(value.clone()),
                    ..filter.clone()
                });
                candidates.extend(self.narrow_to_delivery(filter, &value)?);
            }
            if filter.key.is_none() {
                candidates.push(Filter {
                    key: Some(value),
                    ..filter.clone()
                });
            }
        }
        for candidate in candidates {
            let page = self.search(&candidate, Order::NewestFirst, None, 1)?;
            if !page.events.is_empty() {
                return Ok(Some(candidate));
            }
        }
        Ok(None)
    }

    /// Returns `filter`, limited to the event of a delivery, even if that delivery was a duplicate.
    fn narrow_to_delivery(&mut self, filter: &Filter, value: &str) -> Result<Option<Filter>> {
        // The gateway's own traces are named after the delivery.
        let delivery = ids::trace_id(value).unwrap_or(value);
        if Uuid::try_parse(delivery).is_err() {
            return Ok(None);
        }
        let within = Filter {
            tenant: filter.tenant.clone(),
            ..Filter::default()
        };
        let timeline = self.timelines(delivery, &within, 1)?.0.pop();
        Ok(timeline.and_then(|timeline| timeline.event).map(|event| {
            let own_tenant = || tenant_of(&event.source).to_owned();
            Filter {
                tenant: (filter.tenant.clone())
                    .or_else(|| filter.source.is_none().then(own_tenant)),
                source: filter.source.clone().or(Some(event.source)),
                id: Some(event.id),
                ..filter.clone()
            }
        }))
    }

    fn scan(
        &mut self,
        filter: &Filter,
        matcher: &Matcher,
        order: Order,
        (mut after, limit): (Option<Uuid>, usize),
        is_out_of_time: impl Fn() -> bool,
    ) -> Result<(Page, Scan)> {
        let limit = limit.clamp(1, MAX_PAGE);
        let mut found = Page::default();
        let mut scan = Scan::default();
        loop {
            let mut page = self.search(filter, order, after, MAX_PAGE)?;
            let events = std::mem::take(&mut page.events);
            let has_more = page.next.is_some();
            found.append(page);
            let mut remaining = &events[..];
            while !remaining.is_empty() {
                let batch = &remaining[..Page::batch_length(remaining)];
                let read =
                    self.scan_batch(batch, matcher, (&mut found.events, limit), &mut scan)?;
                after = Some(batch[read - 1].delivery);
                remaining = &remaining[read..];
                if found.events.len() == limit || is_out_of_time() {
                    found.next = after.filter(|_| !remaining.is_empty() || has_more);
                    return Ok((found, scan));
                }
            }
            if !has_more {
                return Ok((found, scan));
            }
        }
    }

    /// Adds the matching events to `found`, until it has `limit`. Returns how many events were read, which is at least one.
    fn scan_batch(
        &mut self,
        batch: &[EventSummary],
        matcher: &Matcher,
        (found, limit): (&mut Vec<EventSummary>, usize),
        scan: &mut Scan,
    ) -> Result<usize> {
        let deliveries: Vec<_> = batch.iter().map(|event| event.delivery).collect();
        let mut payloads = BTreeMap::new();
        for row in self.payload_rows("event, payload", &deliveries)? {
            payloads.insert(row.key(0)?, row);
        }
        for (index, event) in batch.iter().enumerate() {
            scan.events += 1;
            scan.reached = Some(event.received_at);
            let tenant = tenant_of(&event.source);
            let mut is_match = matcher.matches_summary(event);
            if matcher.tenants.contains(tenant) {
                scan.tenants.insert(tenant.to_owned());
                is_match = true;
            }
            let row = payloads.get(&event.delivery);
            scan.without_body += u64::from(!is_match && row.is_none());
            if let Some(row) = row.filter(|_| !is_match) {
                match row
                    .bytes(1)
                    .ok()
                    .and_then(|stored| payload::split(stored).ok())
                {
                    Some((message, body)) => is_match = matcher.matches_request(&message, &body),
                    None => _ = scan.damaged.insert(event.delivery),
                }
            }
            found.extend(is_match.then(|| event.clone()));
            if found.len() == limit {
                return Ok(index + 1);
            }
        }
        Ok(batch.len())
    }
}
