//! Searches a tenant's events. Ids, keys and the fields in `search` have indexes. Other text is found by reading the events.

mod display_names;

use std::collections::BTreeSet;
use std::time::Duration;

use hookgate_config::schema::api::Timestamp;
use hookgate_history::{EventSummary, Filter, HistoryStore, Order, Payloads, Scan, SearchTerm};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::Control;
use super::event_filter::EventFilter;
use super::events::Event;
use super::gaps::{Gap, gaps_and_warnings};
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
    /// The `delivery` of each event whose stored request is damaged, and was needed for `requests=true` or to search for text.
    /// Missing if there are none.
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
    /// The tenants whose events are in this page because `q` is their name, or is in their display name. Missing if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tenants: Vec<String>,
    /// The number of events that did not match, and whose bodies are not stored.
    #[serde(default)]
    pub without_body: u64,
}

impl From<Scan> for TextScan {
    fn from(scan: Scan) -> Self {
        Self {
            events: scan.events,
            without_body: scan.without_body,
            oldest: scan.reached.map(Timestamp),
            tenants: scan.tenants.into_iter().collect(),
        }
    }
}

/// Removes `q` and `text` from a filter, and returns the one that is set.
fn take_term(filter: &mut EventFilter) -> ApiResult<Option<SearchTerm>> {
    check_terms([("q", &filter.q), ("text", &filter.text)])?;
    let term = |value: Option<String>, is_text| {
        let value = Some(value?.trim().to_owned()).filter(|value| !value.is_empty())?;
        Some(SearchTerm {
            value,
            is_text,
            ..SearchTerm::default()
        })
    };
    match (term(filter.q.take(), false), term(filter.text.take(), true)) {
        (Some(_), Some(_)) => Err(ApiError::invalid("text", "set either `q` or `text`")),
        (any, text) => Ok(any.or(text)),
    }
}

/// Gives a term the display names, if it needs them. Events must be searchable while the control store is down, so its
/// failure is only returned as a warning.
fn add_display_names(term: &mut SearchTerm, filter: &Filter, control: &Control) -> Option<Finding> {
    if !term.can_name_tenant(filter) {
        return None;
    }
    let settings = control.host.settings();
    let Ok(names) = control.with_store(|store| settings.display_names(Some(store))) else {
        return Some(Finding {
            field: String::new(),
            message: "the display names of the tenants were not searched, because the control store is unavailable".into(),
            hint: Some("search for the tenant's name instead".into()),
        });
    };
    term.display_names = names;
    None
}

fn damage_warning(damaged: &BTreeSet<Uuid>) -> Option<Finding> {
    Some(Finding {
        field: String::new(),
        message: format!(
            "damaged payloads could not be searched: {}, such as that of the delivery {}",
            damaged.len(),
            damaged.first()?
        ),
        hint: None,
    })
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
    page: (Option<Uuid>, usize),
    options: PageOptions,
    control: &Control,
) -> ApiResult<EventList> {
    let clock = &control.clock;
    let now = clock.wall_ms();
    let mut warnings = filter.warnings(now);
    let term = take_term(&mut filter)?;
    let order = match options.order {
        None | Some(EventOrder::Newest) => Order::NewestFirst,
        Some(EventOrder::Oldest) if term.is_none() => Order::OldestFirst,
        Some(EventOrder::Oldest) => {
            return Err(ApiError::invalid(
                "order",
                "`q` and `text` find the newest events first",
            ));
        }
    };
    let mut filter = filter.restrict_to(scope, now)?;
    if let Some(mut term) = term {
        warnings.extend(add_display_names(&mut term, &filter, control));
        filter.term = Some(term);
    }
    let deadline = clock.monotonic() + SCAN_TIMEOUT;
    let (mut page, mut scan) =
        store.find(&filter, order, page, || clock.monotonic() >= deadline)?;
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
    if let Some(scan) = &mut scan {
        warnings.extend(damage_warning(&scan.damaged));
        warnings.extend(
            Scan::unstored_warning(scan.without_body).map(|message| Finding {
                field: String::new(),
                message,
                hint: None,
            }),
        );
        payloads.damaged.append(&mut scan.damaged);
    }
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
        scan: scan.map(TextScan::from),
        warnings,
    })
}
