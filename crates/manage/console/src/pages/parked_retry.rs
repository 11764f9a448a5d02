//! Retries parked keys. If the current routes would drop or move any of their events, it shows those and asks first.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::Method;
use hookgate_api::{EMPTY_PLAN, ParkedKey, ReroutedEvents};
use maud::{Markup, html};
use serde_json::{Value, json};

use super::{parked, plan};
use crate::client::{ApiCall, Result};
use crate::model::List;
use crate::view::components::{action_button, notice, table};
use crate::view::format::{count, number};
use crate::view::layout::{Page, Reply};
use crate::view::message::Message;
use crate::visit::{Visit, with_query};

/// The fields that select keys, which have the names of the API's parameters.
const FILTER: [&str; 4] = ["key", "source", "type", "destination"];

/// The field with the position from which a retry continues.
pub(super) const REST: &str = "rest";

/// The time after which a retry asks to be continued. A proxy may close a connection that is idle for a minute.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of the API's pages that one question covers.
const MAX_PAGES: usize = 50;

/// The time after which a question covers no further pages.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of rows in a question.
const MAX_ROWS: usize = 100;

type Filter<'a> = [(&'static str, &'a str)];

fn request(filter: &Filter<'_>, after: Option<&str>) -> Value {
    json!({ "action": "retry", "filter": filter.iter().copied().collect::<Value>(), "after": after })
}

/// The destinations that some events move to, the one that they leave, and their type.
type Group = (Option<Vec<String>>, Option<String>, String);

/// The events of some keys that the routes drop or move.
#[derive(Default)]
struct Effects {
    keys: u64,
    /// The number of events in each group, and the first key with its part of them.
    groups: BTreeMap<Group, (u64, ParkedKey, ReroutedEvents)>,
    unexamined: u64,
}

impl Effects {
    fn add(&mut self, keys: Vec<ParkedKey>) {
        for mut key in keys {
            self.keys += 1;
            let Some(rerouting) = key.rerouting.take() else {
                continue;
            };
            self.unexamined += rerouting.unexamined;
            for events in rerouting.events {
                let group = (events.to.clone(), events.from.clone(), events.kind.clone());
                let count = events.count;
                self.groups
                    .entry(group)
                    .or_insert_with(|| (0, key.clone(), events))
                    .0 += count;
            }
        }
    }

    fn describe(&self) -> Option<String> {
        let groups = self.groups.values();
        let counts = groups.map(|(events, _, first)| (first.to.is_some(), *events));
        parked::describe_rerouting(&counts.collect::<Vec<_>>())
    }

    fn render(&self) -> Markup {
        let rows = html! {
            @for (total, key, events) in self.groups.values().take(MAX_ROWS) {
                tr {
                    td.clip { bdi { (events.kind) } }
                    td data-label="Events" { (number(*total)) }
                    td data-label="Parked for" { bdi { (events.from.as_deref().unwrap_or("–")) } }
                    td data-label="Result" {
                        @if let Some(to) = &events.to { span { "Moved to " bdi { (to.join(", ")) } } } @else { strong { "Dropped" } }
                    }
                    td.clip.mono data-label="First event" { a href=(parked::url(&key.tenant, &key.key)) { bdi { (events.first) } } }
                }
            }
        };
        html! {
            @if let Some(text) = self.describe() {
                (notice("warn", &format!("the current routes will {text}"), Some("to avoid that, change the routes before you retry")))
                div.card.flush { (table(&["Type", "Events", "Parked for", "Result", "First event"], rows)) }
                @if self.groups.len() > MAX_ROWS { p.muted { "These are the first " (MAX_ROWS) " of " (self.groups.len()) " rows." } }
            } @else if self.unexamined == 0 {
                (notice("good", "the current routes will neither drop nor move any event", None))
            }
            @if self.unexamined > 0 {
                (notice("warn", &format!("the routes may drop or move {} that could not be examined", count(self.unexamined, "event")), None))
            }
        }
    }
}

/// Returns the page from which the retry was started.
fn origin(visit: &Visit, query: &Filter<'_>) -> String {
    let path = if visit.fields.get("key").is_some() && visit.tenant.is_some() {
        "/parked/key"
    } else {
        "/parked"
    };
    with_query(&visit.link(path), query)
}

/// Shows what a retry would do, with a button that does exactly that.
pub(crate) async fn ask(visit: Arc<Visit>) -> Result<Reply> {
    let filter = visit.fields.select(&FILTER);
    let started = Instant::now();
    let mut effects = Effects::default();
    let mut plans = Vec::new();
    let mut cursor = visit.fields.get(REST).map(str::to_owned);
    loop {
        let call =
            ApiCall::new(Method::POST, "/parked").with_json(&request(&filter, cursor.as_deref()));
        let (page, id) = plan::dry_run::<List<ParkedKey>>(&visit, call).await?;
        effects.add(page.items);
        plans.push(id);
        cursor = page.next;
        if cursor.is_none() || plans.len() == MAX_PAGES || started.elapsed() >= QUESTION_TIMEOUT {
            break;
        }
    }
    let mut hidden = [&filter[..], &visit.fields.select(&[REST])].concat();
    hidden.extend(plans.iter().map(|id| (plan::FIELD, id.as_str())));
    let body = html! {
        (effects.render())
        @if cursor.is_some() {
            p.muted { "This covers the first " (count(effects.keys, "key")) ". You are asked again if the routes would drop or move events of the others." }
        }
        div.actions {
            (action_button(&visit.link("/parked"), "all", &format!("Retry {}", count(effects.keys, "key")), "primary", &hidden))
            a.button href=(origin(&visit, &filter)) { "Cancel" }
        }
    };
    Page::new("Confirm the retry", body).into()
}

/// Retries one page of keys. Returns `None` if its effects are not those of the plan `id`.
async fn retry_page(visit: &Visit, body: &Value, id: &str) -> Result<Option<List<ParkedKey>>> {
    match visit
        .send(plan::with_plan(Method::POST, "/parked", id).with_json(body))
        .await
    {
        Err(problem) if problem.is_about_plan() => Ok(None),
        result => Ok(Some(result?.0)),
    }
}

fn describe_result(visit: &Visit, done: &Effects) -> String {
    let retried = match done.keys {
        0 => return "no key was retried".into(),
        1 if visit.fields.get("key").is_some() => "the key is being retried".to_owned(),
        keys => format!("retrying {}", count(keys, "key")),
    };
    match done.describe() {
        Some(text) => format!("{retried}, and the routes {text}"),
        None => retried,
    }
}

fn show_result(visit: &Visit, done: &Effects, query: &Filter<'_>) -> Reply {
    let tone = if done.keys == 0 { "warn" } else { "good" };
    Reply::Result(
        origin(visit, query),
        Message::new(tone, &describe_result(visit, done), None),
    )
}

fn show_question(visit: &Visit, done: &Effects, query: &Filter<'_>, hint: Option<&str>) -> Reply {
    let url = with_query(&visit.link("/parked/retry"), query);
    if done.keys == 0 && hint.is_none() {
        return Reply::Redirect(url);
    }
    Reply::Result(
        url,
        Message::new("warn", &describe_result(visit, done), hint),
    )
}

/// Retries the keys that match the filter, as far as the submitted plans confirm the effects.
async fn retry_all(visit: &Visit) -> Result<Reply> {
    let mut query = visit.fields.select(&FILTER);
    let started = Instant::now();
    let mut done = Effects::default();
    let mut plans = visit.fields.get_all(plan::FIELD);
    let mut cursor = visit.fields.get(REST).map(str::to_owned);
    loop {
        let confirmed = plans.next();
        let body = request(&query, cursor.as_deref());
        let Some(page) = retry_page(visit, &body, confirmed.unwrap_or(EMPTY_PLAN)).await? else {
            query.extend(cursor.as_deref().map(|cursor| (REST, cursor)));
            let hint =
                confirmed.map(|_| "the events below are no longer those that you have confirmed");
            return Ok(show_question(visit, &done, &query, hint));
        };
        done.add(page.items);
        cursor = page.next;
        if cursor.is_none() || started.elapsed() >= TIMEOUT {
            query.extend(cursor.as_deref().map(|cursor| (REST, cursor)));
            return Ok(show_result(visit, &done, &query));
        }
    }
}

/// Retries the selected keys whose events the routes neither drop nor move.
async fn retry_selected(visit: &Visit) -> Result<Reply> {
    let query = visit.fields.select(&FILTER);
    let with_key = |key| [&query[..], &[("key", key)]].concat();
    let mut done = Effects::default();
    let mut unconfirmed = Vec::new();
    for key in visit.fields.get_all("selected") {
        match retry_page(visit, &request(&with_key(key), None), EMPTY_PLAN).await? {
            Some(page) => done.add(page.items),
            None => unconfirmed.push(key),
        }
    }
    let hint = format!(
        "{} stayed parked, because the routes would drop or move their events. Retry each from its page, or choose Retry all, to see and confirm that",
        count(unconfirmed.len() as u64, "key")
    );
    Ok(match unconfirmed[..] {
        [] => show_result(visit, &done, &query),
        [key] => show_question(visit, &done, &with_key(key), None),
        _ => Reply::Result(
            origin(visit, &query),
            Message::new("warn", &describe_result(visit, &done), Some(&hint)),
        ),
    })
}

pub(crate) async fn submit(visit: Arc<Visit>) -> Result<Reply> {
    match visit.fields.get("action") {
        Some("all") => retry_all(&visit).await,
        _ => retry_selected(&visit).await,
    }
}
