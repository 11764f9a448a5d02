//! A mock of the APIs with which GitHub and Stripe list undelivered events.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, MutexGuard};

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse as _, Response};
use data_encoding::BASE64URL_NOPAD;
use hookgate_tests::sign;
use http::{HeaderMap, Method, StatusCode, Uri};
use ring::signature::{RSA_PKCS1_2048_8192_SHA256, RsaKeyPair, UnparsedPublicKey};

use super::*;

pub(super) const TOKEN: &str = "the-token-of-the-provider";
pub(super) const APP_KEY: &[u8] = include_bytes!("../../../../../fixtures/sns.pk8");
pub(super) const API_VERSION: &str = "2025-03-31.basil";

#[derive(Default)]
pub(super) struct Records {
    /// GitHub's attempts, oldest first. An attempt's id is its index.
    pub attempts: Vec<Value>,
    /// Stripe's events, oldest first.
    pub events: Vec<Value>,
    /// The ids of those that Stripe has delivered.
    pub delivered: HashSet<String>,
    /// The address at which GitHub reaches a gateway.
    pub gateway: Option<SocketAddr>,
    pub is_revoked: bool,
    /// The numbers of the requests that get a rate limit.
    pub limited: Vec<usize>,
    pub requests: usize,
    /// The number of requests for a redelivery that GitHub has yet to refuse.
    pub refusals: usize,
    /// The position at which Stripe inserts the event `evt_late` when a second page is requested.
    pub late_event: Option<usize>,
    /// Further fields of Stripe's endpoint.
    pub endpoint: serde_json::Map<String, Value>,
    /// The settings of GitHub's webhook or app. Without them, reading them is forbidden.
    pub settings: Option<Value>,
    /// The API to which GitHub redirects the requests for `repos/acme/old`.
    pub redirect: String,
    /// Whether GitHub omits the redeliveries from its list.
    pub lists_late: bool,
}

#[derive(Clone, Default)]
pub(super) struct Provider {
    pub url: String,
    records: Arc<Mutex<Records>>,
}

fn github_body(guid: &str) -> String {
    format!(r#"{{"action":"opened","repository":{{"id":1}},"number":"{guid}"}}"#)
}

pub(super) fn github_webhook(guid: &str) -> Signed {
    sign::github("acme/github", SECRET, guid, &github_body(guid))
}

fn stripe_event(id: &str, kind: &str, version: &str, created: u64) -> Value {
    json!({ "id": id, "type": kind, "api_version": version, "created": created, "data": { "object": { "id": "in_1" } } })
}

/// Its body is formatted in another way than the API's, and has another field.
pub(super) fn stripe_webhook(id: &str, version: &str) -> Signed {
    let mut event = stripe_event(id, "invoice.paid", version, 1);
    event["request"] = Value::Null;
    sign::stripe("acme/stripe", SECRET, sign::now(), &format!("{event:#}"))
}

fn is_app_token(token: &str) -> Option<()> {
    let (signed, signature) = token.rsplit_once('.')?;
    let decode = |part: &str| BASE64URL_NOPAD.decode(part.as_bytes()).ok();
    let key = RsaKeyPair::from_pkcs8(APP_KEY).unwrap();
    let key = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key.public());
    key.verify(signed.as_bytes(), &decode(signature)?).ok()?;
    let claims: Value = serde_json::from_slice(&decode(signed.split_once('.')?.1)?).ok()?;
    let lifetime = claims["exp"].as_u64()?.checked_sub(sign::now())?;
    (claims["iss"] == "Iv1.app" && lifetime <= 600).then_some(())
}

impl Provider {
    pub async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let provider = Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            ..Self::default()
        };
        let router = Router::new().fallback(respond).with_state(provider.clone());
        tokio::spawn(axum::serve(listener, router).into_future());
        provider
    }

    pub fn records(&self) -> MutexGuard<'_, Records> {
        self.records.lock().unwrap()
    }

    /// Records an attempt of GitHub's, `age` seconds ago.
    pub fn add_attempt(&self, guid: &str, status: u16, age: u64, is_redelivery: bool) {
        let time = std::time::UNIX_EPOCH + Duration::from_secs(sign::now() - age);
        let attempts = &mut self.records().attempts;
        attempts.push(json!({
            "id": attempts.len(), "guid": guid, "status_code": status, "redelivery": is_redelivery, "event": "issues",
            "delivered_at": humantime::format_rfc3339_seconds(time).to_string(),
        }));
    }

    /// Records an event of Stripe's, `age` seconds ago.
    pub fn add_event(&self, id: &str, kind: &str, age: u64) {
        self.records()
            .events
            .push(stripe_event(id, kind, API_VERSION, sign::now() - age));
    }

    /// Returns the GUID of each redelivery.
    pub fn redelivered(&self) -> Vec<String> {
        let records = self.records();
        let redeliveries = records
            .attempts
            .iter()
            .filter(|attempt| attempt["redelivery"] == true);
        redeliveries
            .map(|attempt| attempt["guid"].as_str().unwrap().to_owned())
            .collect()
    }

    fn guid(&self, id: &str) -> String {
        self.records().attempts[id.parse::<usize>().unwrap()]["guid"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    async fn redeliver(self, guid: String) {
        let gateway = self.records().gateway;
        let status = match gateway {
            Some(address) => Connection::to(address)
                .deliver(&github_webhook(&guid))
                .await
                .map_or(502, |response| response.status),
            None => 502,
        };
        if !self.records().lists_late {
            self.add_attempt(&guid, status, 0, true);
        }
    }

    fn list_attempts(&self, cursor: Option<&str>) -> Response {
        let attempts = &self.records().attempts;
        let end = cursor.map_or(attempts.len(), |cursor| cursor.parse().unwrap());
        let start = end.saturating_sub(100);
        let page: Vec<_> = attempts[start..end].iter().rev().collect();
        let link = format!(
            r#"<{}/repositories/1/hooks/7/deliveries?per_page=100&cursor={start}>; rel="next""#,
            self.url
        );
        (
            (start > 0).then_some([("link", link)]),
            json!(page).to_string(),
        )
            .into_response()
    }

    /// Like Stripe with more than 20 types, it does not filter by type.
    fn list_events<'a>(&self, parameter: impl Fn(&str) -> Option<&'a str>) -> Value {
        let lists_all = parameter("delivery_success") != Some("false");
        let [since, until] = ["created[gte]", "created[lt]"]
            .map(|name| parameter(name).unwrap().parse::<u64>().unwrap());
        let mut records = self.records();
        if let Some(index) = records
            .late_event
            .take_if(|_| parameter("starting_after").is_some())
        {
            let mut event = records.events[index].clone();
            event["id"] = "evt_late".into();
            records.events.insert(index, event);
        }
        let position_of = |id: &str| {
            records
                .events
                .iter()
                .position(|event| event["id"] == id)
                .unwrap()
        };
        let events = &records.events
            [..parameter("starting_after").map_or(records.events.len(), position_of)];
        let mut events = events.iter().rev().filter(|event| {
            (since..until).contains(&event["created"].as_u64().unwrap())
                && (lists_all || !records.delivered.contains(event["id"].as_str().unwrap()))
        });
        json!({ "data": events.by_ref().take(100).collect::<Vec<_>>(), "has_more": events.next().is_some() })
    }

    fn rejection(&self, path: &str, headers: &HeaderMap) -> Option<Response> {
        let token = headers["authorization"]
            .to_str()
            .unwrap()
            .strip_prefix("Bearer ")
            .unwrap();
        let is_valid = if path.starts_with("/app") {
            is_app_token(token).is_some()
        } else {
            token == TOKEN
        };
        let mut records = self.records();
        records.requests += 1;
        if records.is_revoked || !is_valid {
            return Some(
                (
                    StatusCode::UNAUTHORIZED,
                    format!("Invalid API key provided: {token}"),
                )
                    .into_response(),
            );
        }
        let exhausted = [
            ("x-ratelimit-remaining", "0".into()),
            ("x-ratelimit-reset", sign::now().to_string()),
        ];
        records.limited.contains(&records.requests).then(|| {
            if path.starts_with("/v1/") {
                StatusCode::TOO_MANY_REQUESTS.into_response()
            } else {
                (StatusCode::FORBIDDEN, exhausted).into_response()
            }
        })
    }
}

async fn respond(
    State(provider): State<Provider>,
    method: Method,
    uri: Uri,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    if let Some(response) = provider.rejection(uri.path(), &headers) {
        return response;
    }
    let pairs: Vec<_> =
        form_urlencoded::parse(query.as_deref().unwrap_or_default().as_bytes()).collect();
    let parameter = |name: &str| {
        pairs
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| &**value)
    };
    if let Some(rest) = uri.to_string().strip_prefix("/repos/acme/old") {
        let location = format!("{}/repositories/1{rest}", provider.records().redirect);
        return (StatusCode::TEMPORARY_REDIRECT, [("location", location)]).into_response();
    }
    let mut path = uri.path().to_owned();
    for webhook in [
        "/repos/acme/shop/hooks/7",
        "/repositories/1/hooks/7",
        "/orgs/acme/hooks/7",
        "/app/hook",
    ] {
        path = path.replace(webhook, "/hook");
    }
    match (
        method.as_str(),
        &path.split('/').skip(1).collect::<Vec<_>>()[..],
    ) {
        ("GET", ["hook" | "app"]) => match &provider.records().settings {
            Some(settings) => settings.to_string().into_response(),
            None => StatusCode::FORBIDDEN.into_response(),
        },
        ("GET", ["hook", "deliveries"]) => provider.list_attempts(parameter("cursor")),
        ("GET", ["hook", "deliveries", id]) => format!(
            r#"{{"request":{{"payload":{}}}}}"#,
            github_body(&provider.guid(id))
        )
        .into_response(),
        ("POST", ["hook", "deliveries", id, "attempts"]) => {
            let refusals = provider.records().refusals;
            if let Some(left) = refusals.checked_sub(1) {
                provider.records().refusals = left;
                return StatusCode::UNPROCESSABLE_ENTITY.into_response();
            }
            // The redelivery is recorded even if the client is killed.
            let guid = provider.guid(id);
            tokio::spawn(provider.redeliver(guid)).await.unwrap();
            (StatusCode::ACCEPTED, "{}").into_response()
        }
        ("GET", ["v1", "webhook_endpoints", "we_1"]) => {
            let mut endpoint =
                json!({ "enabled_events": ["invoice.paid"], "application": null, "created": 1 });
            endpoint
                .as_object_mut()
                .unwrap()
                .extend(provider.records().endpoint.clone());
            endpoint.to_string().into_response()
        }
        ("GET", ["v1", "events"]) => provider.list_events(parameter).to_string().into_response(),
        ("GET", ["v1", "events", id]) => json!(
            provider
                .records()
                .events
                .iter()
                .find(|event| event["id"] == *id)
        )
        .to_string()
        .into_response(),
        _ => StatusCode::NOT_FOUND.into_response(),
    }
}
