//! Selects events of the history, within what a token may see.

use hookgate_config::schema::api::Timestamp;
use hookgate_config::schema::parse_account;
use hookgate_config::units::{Moment, Period};
use hookgate_history::{self as history, Filter, State};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::events::EventState;
use super::scope::{TenantScope, check_terms};
use crate::problem::{ApiError, ApiResult, Finding};
use crate::time::{self, SearchTime};

/// Selects events. An event must match every condition that is set.
#[derive(Default, Serialize, Deserialize, ToSchema, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct EventFilter {
    /// Without a tenant in the path: the tenant's name. It need not exist any more.
    pub(super) tenant: Option<String>,
    /// The source, as `OWNER/SOURCE` or by its name. `*` matches any text. A shared source includes the events of bound accounts,
    /// but within one tenant a name alone is one of its own sources.
    source: Option<String>,
    /// The event type. `*` matches any text.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// The provider's id, or the `ce-id`.
    id: Option<String>,
    /// The ordering key, or the message group.
    key: Option<String>,
    /// The provider's account, at a shared source.
    #[serde(skip_serializing_if = "Option::is_none")]
    account: Option<String>,
    /// The state at `destination`, or at any destination.
    state: Option<EventState>,
    /// A destination that has attempted or stored the event.
    destination: Option<String>,
    /// The earliest time of arrival. It may also be relative, as in `today`, `7d` or `2 hours ago`.
    #[schema(value_type = Option<Timestamp>)]
    #[param(value_type = Option<Timestamp>)]
    since: Option<SearchTime>,
    /// The time before which the event arrived. The same date as in `since` selects that whole day.
    #[schema(value_type = Option<Timestamp>)]
    #[param(value_type = Option<Timestamp>)]
    until: Option<SearchTime>,
    /// A JSON pointer that the source names in `search` and its value, as in `/data/customer=cus_123`. Separate several
    /// with line feeds.
    field: Option<String>,
    /// Any id or ordering key. If no event has that one, the value is used as `text`, and in a search of all tenants also
    /// as a tenant's name or words of its display name. A replay cannot have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) q: Option<String>,
    /// Text in the body, the type or an id, in any letter case and however JSON escapes or spaces it, or an id that a destination
    /// got. Each request reads events for at most 2 seconds, so a page can be empty although more follow. A replay cannot have
    /// this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) text: Option<String>,
}

impl EventFilter {
    fn period(&self, now: u64) -> Period {
        let [since, until] = [&self.since, &self.until].map(|end| end.as_ref()?.resolve(now));
        Period::new(since, until)
    }

    /// Returns the warnings about the period.
    pub(crate) fn warnings(&self, now: u64) -> Vec<Finding> {
        [("since", &self.since), ("until", &self.until)]
            .into_iter()
            .filter_map(|(field, end)| {
                time::field_warning(field, Moment::warning(end.as_ref()?.text()?))
            })
            .chain(time::field_warning("until", self.period(now).warning()))
            .collect()
    }

    pub(crate) fn restrict_to(self, scope: &TenantScope, now: u64) -> ApiResult<Filter> {
        let Period { since, until } = self.period(now);
        if self.q.is_some() || self.text.is_some() {
            return Err(ApiError::invalid(
                "filter",
                "`q` and `text` work only in a search\nhint: select the events by their id, key, type or time",
            ));
        }
        check_terms([
            ("source", &self.source),
            ("type", &self.kind),
            ("id", &self.id),
            ("key", &self.key),
            ("account", &self.account),
            ("destination", &self.destination),
            ("field", &self.field),
        ])?;
        let destination = self
            .destination
            .map(|name| scope.named_destination("destination", &name));
        let mut fields = self.field.as_deref().map_or(Ok(Vec::new()), parse_fields)?;
        if let Some(account) = self.account {
            let account = parse_account(account)
                .map_err(|error| ApiError::invalid("account", error.to_string()))?;
            fields.push((history::ACCOUNT_FIELD.into(), account));
        }
        Ok(Filter {
            tenant: scope.selected_tenant(self.tenant)?,
            source: self.source,
            kind: self.kind,
            id: self.id,
            key: self.key,
            among: self.state.and_then(|_| scope.visible_destinations()),
            state: self.state.map(State::from),
            destination: destination.transpose()?,
            since,
            until,
            fields,
            term: None,
        })
    }
}

/// Parses the value of `field`.
fn parse_fields(text: &str) -> ApiResult<Vec<(String, String)>> {
    let invalid = || ApiError::invalid("field", "write the value as /data/customer=cus_123");
    let parse_pair = |pair: &str| {
        let (pointer, value) = pair.split_once('=').ok_or_else(invalid)?;
        Ok((format!("/{pointer}"), value.to_owned()))
    };
    let pairs = text.strip_prefix('/').ok_or_else(invalid)?;
    pairs.split("\n/").map(parse_pair).collect()
}

impl From<Filter> for EventFilter {
    fn from(filter: Filter) -> Self {
        Self {
            tenant: None,
            source: filter.source,
            kind: filter.kind,
            id: filter.id,
            key: filter.key,
            state: filter.state.map(EventState::from),
            destination: filter.destination,
            since: filter.since.map(Timestamp).map(SearchTime::Stored),
            until: filter.until.map(Timestamp).map(SearchTime::Stored),
            account: (filter.fields.iter())
                .find(|(name, _)| name == history::ACCOUNT_FIELD)
                .map(|(_, account)| account.clone()),
            field: (filter.fields.iter())
                .filter(|(pointer, _)| pointer.starts_with('/'))
                .map(|(pointer, value)| format!("{pointer}={value}"))
                .reduce(|all, next| format!("{all}\n{next}")),
            q: None,
            text: None,
        }
    }
}
