//! Searches a tenant's events. Ids, keys and the fields in `search` have indexes. Other text is found by reading the events.

use std::time::Duration;

use hookgate_history::{EventSummary, Filter, HistoryStore, MAX_PAGE, Order, Page, Payloads};
use hookgate_message::Received;
use hookgate_process::clock::Clock;
use hookgate_schema::api::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::events::{Event, EventFilter, Gap, gaps_and_warnings, scope_filter, tenant_name};
use super::scope::{TenantScope, check_terms};
use crate::problem::{ApiError, ApiResult, Finding};

/// The time after which a request stops reading events.
const SCAN_TIMEOUT: Duration = Duration::from_secs(2);

/// The order of a list of events.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum EventOrder {
    Newest,
    Oldest,
}

/// The form of a page of events.
#[derive(Clone, Copy, Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct PageOptions {
    /// The events that come first. Default `newest`, which is the only order for `q` and `text`.
    order: Option<EventOrder>,
    /// Whether each event has its `request`. A page then ends after about 4 MiB of bodies.
    requests: Option<bool>,
}

/// One page of events.
#[derive(Serialize, ToSchema)]
pub(crate) struct EventList {
    items: Vec<Event>,
    /// The value of `after` for the next page, if there is one.
    next: Option<String>,
    /// The gaps in the period of this page.
    gaps: Vec<Gap>,
    /// The time before which events are no longer kept, if the period of this page reaches past it.
    removed_before: Option<Timestamp>,
    /// With `requests=true`, the `delivery` of each item whose stored request is damaged. Missing if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    damaged: Vec<String>,
    /// Set if the page was searched for text.
    #[serde(skip_serializing_if = "Option::is_none")]
    scan: Option<TextScan>,
    /// Values in the request that may not mean what was intended, and a period that is no longer kept. Missing if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<Finding>,
}

/// The progress of a search for text.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TextScan {
    /// The number of events that this request has read.
    pub events: u64,
    /// The time of arrival of the oldest of them.
    pub oldest: Option<Timestamp>,
}

/// One page's search for text.
struct Scanner<'a> {
    store: &'a mut HistoryStore,
    /// The text in lower case.
    text: String,
    clock: &'a dyn Clock,
}

impl Scanner<'_> {
    fn is_found_in(&self, value: &str) -> bool {
        value.to_lowercase().contains(&self.text)
    }

    /// Returns for each event whether it has the text.
    fn matches(&mut self, events: &[EventSummary]) -> ApiResult<Vec<bool>> {
        let deliveries: Vec<_> = events.iter().map(|event| event.delivery).collect();
        let messages = self.store.messages(&deliveries)?;
        let has_text = |event: &EventSummary| {
            let key = event.key.as_deref().unwrap_or_default();
            let received = messages
                .get(&event.delivery)
                .and_then(|message| Received::read(message).ok());
            [
                &*event.kind,
                &*event.id,
                &*event.provider_id,
                &*event.effect,
                key,
            ]
            .into_iter()
            .any(|value| self.is_found_in(value))
                || received.is_some_and(|received| {
                    self.is_found_in(&String::from_utf8_lossy(&received.body))
                })
        };
        Ok(events.iter().map(has_text).collect())
    }

    fn run(
        &mut self,
        filter: &Filter,
        mut after: Option<Uuid>,
        limit: usize,
    ) -> ApiResult<(Page, TextScan)> {
        let deadline = self.clock.monotonic() + SCAN_TIMEOUT;
        let mut result_page = Page::default();
        let mut scan = TextScan::default();
        loop {
            let page = self
                .store
                .search(filter, Order::NewestFirst, after, MAX_PAGE)?;
            for gap in page.gaps {
                if result_page.gaps.iter().all(|known| known.from != gap.from) {
                    result_page.gaps.push(gap);
                }
            }
            result_page.removed = page.removed;
            let final_delivery = page
                .events
                .last()
                .map(|event| event.delivery)
                .filter(|_| page.next.is_none());
            let mut remaining_events = &page.events[..];
            while !remaining_events.is_empty() {
                let batch;
                (batch, remaining_events) =
                    remaining_events.split_at(Page::batch_length(remaining_events));
                for (event, is_match) in batch.iter().zip(self.matches(batch)?) {
                    scan.events += 1;
                    scan.oldest = Some(Timestamp(event.received_at));
                    after = Some(event.delivery);
                    result_page.events.extend(is_match.then(|| event.clone()));
                    if result_page.events.len() == limit {
                        break;
                    }
                }
                if result_page.events.len() == limit || self.clock.monotonic() >= deadline {
                    result_page.next = after.filter(|_| after != final_delivery);
                    return Ok((result_page, scan));
                }
            }
            if page.next.is_none() {
                return Ok((result_page, scan));
            }
        }
    }
}

/// Returns `filter`, limited to the events that have `value` as an id or as their ordering key, unless there are none.
fn narrow_filter_by_index(
    store: &mut HistoryStore,
    scope: &TenantScope,
    filter: &Filter,
    value: &str,
) -> ApiResult<Option<Filter>> {
    let filter_with = |id: Option<&str>, key: Option<&str>| Filter {
        id: filter.id.clone().or(id.map(str::to_owned)),
        key: filter.key.clone().or(key.map(str::to_owned)),
        ..filter.clone()
    };
    let mut candidates = Vec::new();
    if filter.id.is_none() {
        candidates.push(filter_with(Some(value), None));
        // The id of a delivery leads to its event, even if that delivery was a duplicate.
        if Uuid::try_parse(value).is_ok() {
            let timeline = store.timelines(value, &scope_filter(scope), 1)?.0.pop();
            candidates.extend(timeline.and_then(|timeline| timeline.event).map(|event| {
                Filter {
                    tenant: (filter.tenant.clone())
                        .or_else(|| filter.source.is_none().then(|| tenant_name(&event.source))),
                    source: filter.source.clone().or(Some(event.source)),
                    ..filter_with(Some(&event.id), None)
                }
            }));
        }
    }
    if filter.key.is_none() {
        candidates.push(filter_with(None, Some(value)));
    }
    for candidate in candidates {
        if !store
            .search(&candidate, Order::NewestFirst, None, 1)?
            .events
            .is_empty()
        {
            return Ok(Some(candidate));
        }
    }
    Ok(None)
}

fn unindexed_field_warning() -> Finding {
    Finding {
        field: String::new(),
        message: "a JSON field is found only in events that arrived while their source listed it in `search`".into(),
        hint: Some("search for its value as text instead".into()),
    }
}

/// Returns the warning for a tenant's filter that has a shared source's name without the owner.
fn shared_source_warning(scope: &TenantScope, filter: &Filter) -> Option<Finding> {
    let source = scope.shared_source_named(filter.source.as_deref()?)?;
    Some(Finding {
        field: "source".into(),
        message: "the tenant has no source of its own with this name".into(),
        hint: Some(format!("write the shared source as {source}")),
    })
}

pub(crate) fn search(
    store: &mut HistoryStore,
    scope: &TenantScope,
    mut filter: EventFilter,
    (after, limit): (Option<Uuid>, usize),
    options: PageOptions,
    clock: &dyn Clock,
) -> ApiResult<EventList> {
    let now = clock.wall_ms();
    let mut warnings = filter.warnings(now);
    check_terms([("q", &filter.q), ("text", &filter.text)])?;
    let trim_non_empty =
        |value: Option<String>| Some(value?.trim().to_owned()).filter(|value| !value.is_empty());
    let search_term = trim_non_empty(filter.q.take());
    let mut text = trim_non_empty(filter.text.take());
    if search_term.is_some() && text.is_some() {
        return Err(ApiError::invalid("text", "set either `q` or `text`"));
    }
    let order = match options.order {
        None | Some(EventOrder::Newest) => Order::NewestFirst,
        Some(EventOrder::Oldest) if search_term.is_none() && text.is_none() => Order::OldestFirst,
        Some(EventOrder::Oldest) => {
            return Err(ApiError::invalid(
                "order",
                "`q` and `text` find the newest events first",
            ));
        }
    };
    let mut filter = filter.restrict_to(scope, now)?;
    if let Some(value) = search_term {
        match narrow_filter_by_index(store, scope, &filter, &value)? {
            Some(narrowed) => filter = narrowed,
            None => text = Some(value),
        }
    }
    let (mut page, scan) = if let Some(text) = text {
        let mut scanner = Scanner {
            store,
            text: text.to_lowercase(),
            clock,
        };
        let (page, scan) = scanner.run(&filter, after, limit)?;
        (page, Some(scan))
    } else {
        (store.search(&filter, order, after, limit)?, None)
    };
    let (gaps, removal) = gaps_and_warnings(&page.gaps, page.removed, &filter, scope);
    warnings.extend(removal);
    warnings.extend(shared_source_warning(scope, &filter));
    warnings.extend(
        (page.events.is_empty() && !filter.fields.is_empty()).then(unindexed_field_warning),
    );
    let visible = scope.visible_destinations();
    let mut payloads = match options.requests {
        Some(true) => store.payloads(&page.limit_to_batch())?,
        _ => Payloads::default(),
    };
    let to_api_event = |event: EventSummary| Event {
        request: payloads.intact.remove(&event.delivery).map(Into::into),
        ..Event::new(event, visible.as_deref())
    };
    Ok(EventList {
        items: page.events.into_iter().map(to_api_event).collect(),
        removed_before: page.removed.map(|period| Timestamp(period.before)),
        next: page.next.map(|next| next.to_string()),
        gaps,
        damaged: payloads.damaged.iter().map(Uuid::to_string).collect(),
        scan,
        warnings,
    })
}
