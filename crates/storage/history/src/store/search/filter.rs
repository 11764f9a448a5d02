//! The filter that selects events, and its translation into SQL conditions and index entries.

use std::fmt::Write as _;

use hookgate_message::selector;
use serde::{Deserialize, Serialize};

use crate::database::{Database, Scope, Value, like_pattern};
use crate::error::Result;
use crate::key;
use crate::record::State;
use crate::term::SearchTerm;

/// The maximum number of sources whose indexes a search follows one by one.
const MAX_INDEXED_SOURCES: usize = 16;

/// Selects events. An event must match every condition that is set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Filter {
    /// The tenant's name.
    pub tenant: Option<String>,
    /// The source as `OWNER/SOURCE`, or only its name, as [`selector`] describes it. `*` matches any text.
    pub source: Option<String>,
    /// The event type. `*` matches any text.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// The `ce-id` or the provider's id.
    pub id: Option<String>,
    /// The ordering key or the message group.
    pub key: Option<String>,
    /// The state at [`Self::destination`], or at any destination.
    pub state: Option<State>,
    /// A destination that has attempted or stored the event.
    pub destination: Option<String>,
    /// The earliest time of arrival, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// The time before which the event arrived.
    pub until: Option<u64>,
    /// JSON pointers that the source names in `search`, with their values.
    pub fields: Vec<(String, String)>,
    /// Makes [`Self::state`] ignore all other destinations than these.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub among: Option<Vec<String>>,
    /// Any id or text. It is not stored, so a replay job cannot have it.
    #[serde(skip)]
    pub term: Option<SearchTerm>,
}

/// An index, as its table and first column, and the value to find.
pub(super) type IndexEntry = (&'static str, &'static str, Value);

impl Filter {
    /// Selects all events of a tenant.
    pub fn for_tenant(tenant: &str) -> Self {
        Self {
            tenant: Some(tenant.to_owned()),
            ..Self::default()
        }
    }

    /// Returns a filter that also excludes the events that arrived at or after `time`.
    #[must_use]
    pub fn before(&self, time: u64) -> Self {
        Self {
            until: Some(self.until.map_or(time, |until| until.min(time))),
            ..self.clone()
        }
    }

    /// Returns the patterns for `TENANT/SOURCE`. The list is empty if the filter has no source.
    fn source_patterns(&self) -> Vec<String> {
        (self.source.as_deref())
            .map(|source| selector::patterns(self.tenant.as_deref(), source))
            .unwrap_or_default()
    }

    /// Returns the only source that can match, as `TENANT/SOURCE`.
    pub(in crate::store) fn qualified_source(&self) -> Option<String> {
        let [source] = <[_; 1]>::try_from(self.source_patterns()).ok()?;
        (!source.contains('*')).then_some(source)
    }

    /// Returns the condition on the column `e.source`, if the filter has a source, and adds its parameters.
    fn source_condition(&self, parameters: &mut Vec<Value>) -> Option<String> {
        let conditions = self.source_patterns().into_iter().map(|pattern| {
            if pattern.contains('*') {
                parameters.push(like_pattern(&pattern));
                format!("e.source LIKE ${} ESCAPE '!'", parameters.len())
            } else {
                parameters.push(pattern.as_str().into());
                format!("e.source = ${}", parameters.len())
            }
        });
        conditions.reduce(|all, next| format!("{all} OR {next}"))
    }

    /// Returns the sources in a partition that can match, if their indexes are worth following. For a filter without a tenant,
    /// this reads one index entry for each of the partition's sources.
    fn sources(&self, database: &mut dyn Database, scope: Scope) -> Result<Option<Vec<Value>>> {
        if let Some(source) = self.qualified_source() {
            return Ok(Some(vec![source.as_str().into()]));
        }
        let mut parameters = Vec::new();
        let (None, Some(condition)) = (&self.tenant, self.source_condition(&mut parameters)) else {
            return Ok(None);
        };
        let sql = format!(
            "WITH RECURSIVE found (source) AS (
                SELECT min(source) FROM {{events}}
                UNION ALL
                SELECT (SELECT min(n.source) FROM {{events}} n WHERE n.source > found.source) FROM found WHERE found.source IS NOT NULL
            ) SELECT e.source FROM found e WHERE {condition} LIMIT {}",
            MAX_INDEXED_SOURCES + 1
        );
        let mut sources = Vec::new();
        for row in database.query(scope, &sql, &parameters)? {
            sources.push(row.text(0)?.into());
        }
        Ok((sources.len() <= MAX_INDEXED_SOURCES).then_some(sources))
    }

    /// Returns the index entries of which every matching event in a partition has at least one. `None` stands for all events.
    pub(super) fn index_entries(
        &self,
        database: &mut dyn Database,
        scope: Scope,
    ) -> Result<Vec<Option<IndexEntry>>> {
        if let Some(entries) = self.term_entries() {
            return Ok(entries.into_iter().map(Some).collect());
        }
        let entry = |table, column, value: Option<&str>| Some((table, column, value?.into()));
        let by_state = entry("{states}", "state", self.state.map(State::name));
        if self.state.is_some_and(|state| state != State::Delivered) {
            return Ok(vec![by_state]);
        }
        if let Some(sources) = self.sources(database, scope)? {
            let by_source = |source| Some(("{events}", "source", source));
            return Ok(sources.into_iter().map(by_source).collect());
        }
        let kind = self.kind.as_deref().filter(|kind| !kind.contains('*'));
        Ok(vec![
            entry("{events}", "tenant", self.tenant.as_deref())
                .or(entry(
                    "{states}",
                    "destination",
                    self.destination.as_deref(),
                ))
                .or(entry("{events}", "kind", kind))
                .or(by_state),
        ])
    }

    /// Returns the index entries for an id, a field or a key, which are the most selective conditions.
    fn term_entries(&self) -> Option<Vec<IndexEntry>> {
        let term_entry = |term: i64| ("{terms}", "term", term.into());
        let by_id = |id: &str| ("{events}", "id_term", key::id_term(id).into());
        if let Some(id) = &self.id {
            return Some(vec![by_id(id), term_entry(key::provider_id_term(id))]);
        }
        if let Some((pointer, value)) = self.fields.first() {
            return Some(vec![term_entry(key::field_term(pointer, value))]);
        }
        let name = self.key.as_ref()?;
        let group_entries = key::group_value(name)
            .into_iter()
            .flat_map(|value| [term_entry(key::key_term(value)), by_id(value)]);
        Some(
            group_entries
                .chain([term_entry(key::key_term(name))])
                .collect(),
        )
    }

    /// Returns the conditions on the row `e` of the events, and adds their parameters.
    ///
    /// Conditions on other tables are scalar subqueries, which no planner turns into a join.
    pub(super) fn conditions(&self, parameters: &mut Vec<Value>) -> String {
        let mut sql = (self.source_condition(parameters))
            .map(|condition| format!(" AND ({condition})"))
            .unwrap_or_default();
        let mut add_condition = |condition: &str, values: &[Value]| {
            let mut condition = condition.to_owned();
            for (value, placeholder) in values.iter().zip(["$a", "$b"]) {
                parameters.push(value.clone());
                condition = condition.replace(placeholder, &format!("${}", parameters.len()));
            }
            let _ = write!(sql, " AND ({condition})");
        };
        if let Some(tenant) = self.tenant.as_deref() {
            add_condition("e.tenant = $a", &[tenant.into()]);
        }
        match self.kind.as_deref() {
            Some(kind) if kind.contains('*') => {
                add_condition("e.kind LIKE $a ESCAPE '!'", &[like_pattern(kind)]);
            }
            Some(kind) => add_condition("e.kind = $a", &[kind.into()]),
            None => {}
        }
        match self.id.as_deref() {
            Some(id) if key::base_id(id) == id => add_condition(
                "e.id_term = $a OR e.provider_id = $b",
                &[key::id_term(id).into(), id.into()],
            ),
            Some(id) => add_condition("e.id = $a OR e.provider_id = $a", &[id.into()]),
            None => {}
        }
        if let Some(name) = self.key.as_deref() {
            add_condition("e.subject = $a OR e.message_group = $a", &[name.into()]);
        }
        for (pointer, value) in &self.fields {
            add_condition(
                "(SELECT 1 FROM {terms} t WHERE t.term = $a AND t.event = e.event) = 1",
                &[key::field_term(pointer, value).into()],
            );
        }
        let state_subquery = |condition| {
            format!(
                "(SELECT 1 FROM {{states}} s WHERE s.event = e.event AND {condition} LIMIT 1) = 1"
            )
        };
        match (self.state.map(State::name), self.destination.as_deref()) {
            (Some(state), Some(name)) => add_condition(
                &state_subquery("s.state = $a AND s.destination = $b"),
                &[state.into(), name.into()],
            ),
            (Some(state), None) => match &self.among {
                // Names contain no line feed. The empty name, which stands for all destinations, is always in the list.
                Some(names) => add_condition(
                    &state_subquery(
                        "s.state = $a AND replace($b, '\n' || s.destination || '\n', '') <> $b",
                    ),
                    &[
                        state.into(),
                        format!("\n\n{}\n", names.join("\n")).as_str().into(),
                    ],
                ),
                None => add_condition(&state_subquery("s.state = $a"), &[state.into()]),
            },
            (None, Some(name)) => {
                add_condition(&state_subquery("s.destination = $a"), &[name.into()]);
            }
            (None, None) => {}
        }
        sql
    }
}
