//! Shows which routes match an event, and the requests that its destinations would get. It sends nothing.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use hookgate_backlog::command::rerouting::RetryRules;
use hookgate_destinations::ConfiguredDestination;
use hookgate_destinations::http::Http;
use hookgate_engine::reshape::Reshaper;
use hookgate_engine::reshape::input::InputCache;
use hookgate_engine::reshape::script::{Script, any_passes};
use hookgate_engine::routing::Routing;
use hookgate_engine::routing::route::source::{EventSource, SourceRules};
use hookgate_engine::routing::route::{LIST_SEPARATOR, Route, RouteIndex, SYSTEM_NAME};
use hookgate_engine::signature::without_owners_signature;
use hookgate_interfaces::failure::Failure;
use hookgate_mask::{MASK, is_credential_name};
use hookgate_message::pattern::matches_pattern;
use hookgate_message::{KeptNames, Message, Received};
use hookgate_policy::destination::TemplatedHead;
use hookgate_policy::outcome::FailedAttempt;
use hookgate_template::program::Item;
use http_body_util::BodyExt as _;
use percent_encoding::percent_decode_str;
use tokio::time::timeout;

/// The maximum number of requests for a destination, and the total size from which it gets no further ones.
const MAX_REQUESTS: usize = 20;
const MAX_BYTES: usize = 1 << 20;

/// The total time for the filters, transforms and templates of one preview for the management API.
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// The reader of a preview.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// Someone who can read the configuration file.
    Operator,
    /// A client of the management API, who does not see the file's paths and header values.
    Api,
    /// Like `Api`, without global routes and destinations.
    Tenant,
}

/// The results for one event.
#[derive(Default)]
pub struct Preview {
    /// The routes that apply to the event's tenant.
    pub routes: Vec<RoutePreview>,
    /// The destinations of the routes that match.
    pub destinations: Vec<DestinationPreview>,
    /// Whether no route matches, and `unmatched = "skip"` applies.
    pub is_skipped: bool,
    /// Whether no route matches, and the event parks its key.
    pub is_parked: bool,
}

/// The result of one route.
pub struct RoutePreview {
    /// Whether the route belongs to the tenant.
    pub is_owned: bool,
    /// Its position in its list, from 0.
    pub index: usize,
    /// The names of its destinations.
    pub to: Vec<String>,
    /// `matched`, `skipped`, `filtered` or `failed`.
    pub result: &'static str,
    /// The reason for the result.
    pub reason: String,
}

/// The requests for one destination.
#[derive(Default)]
pub struct DestinationPreview {
    /// The destination's name.
    pub name: String,
    /// The URL that would be fetched first. There are requests only if its response was supplied.
    pub refetch: Option<String>,
    /// The requests for the first items.
    pub requests: Vec<RequestPreview>,
    /// The number of items.
    pub items: usize,
    /// The reason why the event would not be delivered.
    pub error: Option<String>,
}

/// One request. Secrets are masked.
#[derive(Default)]
pub struct RequestPreview {
    /// The method, or nothing if the destination is not reached over HTTP.
    pub method: String,
    /// The URL, or nothing.
    pub url: String,
    /// The headers.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: Vec<u8>,
}

/// A route that the audience sees.
pub struct PreviewedRoute {
    /// Whether the route is the tenant's own.
    pub is_owned: bool,
    /// The position among the tenant's routes, or among the global ones.
    pub index: usize,
    /// The patterns and destinations.
    pub route: Route,
    /// The filter and its source.
    pub filter: Option<(Script, String)>,
}

/// A destination that the audience sees, without its secrets.
pub struct PreviewedDestination {
    /// Whether the destination is the tenant's own.
    pub is_owned: bool,
    /// `None` for other kinds of destination.
    pub http: Option<Box<Http>>,
    /// The refetch, transform and template.
    pub reshaper: Box<Reshaper>,
    /// The lowercase names of the headers whose values are masked.
    pub hidden_headers: Vec<String>,
    /// Whether the URL's path is masked.
    pub hides_path: bool,
    /// Whether the URL of a refetch is masked.
    pub hides_refetch: bool,
    /// The reason why the destination cannot be built.
    pub error: Option<String>,
}

/// The routes and destinations of one tenant.
#[derive(Default)]
pub struct Previewer {
    /// The shared sources of all tenants, and this tenant's sources that only an admin can change.
    pub sources: SourceRules,
    /// Whether the configuration file defines the tenant.
    pub is_file_tenant: bool,
    /// Includes the routes that the audience does not see.
    pub index: RouteIndex,
    /// The routes that the audience sees.
    pub routes: Vec<PreviewedRoute>,
    /// The destinations that the audience sees, by their full names.
    pub destinations: HashMap<String, PreviewedDestination>,
    /// Whether a preview ends after a time limit.
    pub has_time_limit: bool,
}

/// Masks the signatures in headers before a template can copy them.
fn mask_signatures(event: &mut Received<'_>, kept_names: &KeptNames) {
    for (_, value) in event
        .context
        .headers
        .iter_mut()
        .filter(|(name, _)| kept_names.is_signature(name))
    {
        *value = MASK.into();
    }
}

/// Masks the signatures and tokens in the query of a request that is about to be shown.
fn mask_query(event: &mut Received<'_>, kept_names: &KeptNames) {
    let is_hidden = |name: &str| {
        let name = percent_decode_str(name).decode_utf8_lossy();
        is_credential_name(&name) || kept_names.is_signature(&name)
    };
    if let Some(query) = &mut event.context.query {
        let pairs = query.split('&').map(|pair| match pair.split_once('=') {
            Some((name, _)) if is_hidden(name) => format!("{name}={MASK}"),
            _ => pair.to_owned(),
        });
        *query = pairs.collect::<Vec<_>>().join("&").into();
    }
}

impl Previewer {
    /// Returns the rules with which a worker that had just loaded these routes would retry the tenant's events.
    pub fn into_retry_rules(mut self) -> Arc<dyn RetryRules> {
        let mut namesakes = self.sources.shared.clone();
        namesakes.retain(|name| !self.is_file_tenant && self.sources.is_namesake(name));
        self.index.sources.shared = namesakes;
        let names = self.destinations.into_keys().collect();
        Arc::new(Routing::<ConfiguredDestination>::outline(self.index, names))
    }

    /// Previews a message that has its real body. `fetched` stands for the response to each `refetch`.
    pub async fn run(&self, message: &Message, fetched: Option<&[u8]>) -> Result<Preview, String> {
        let preview = self.evaluate(message, fetched);
        if !self.has_time_limit {
            return preview.await;
        }
        timeout(TIME_LIMIT, preview)
            .await
            .map_err(|_| format!("the preview took more than {TIME_LIMIT:?}"))?
    }

    async fn evaluate(&self, message: &Message, fetched: Option<&[u8]>) -> Result<Preview, String> {
        let mut event = Received::read(message).map_err(|error| error.to_string())?;
        let kept_names = KeptNames::of(message);
        mask_signatures(&mut event, &kept_names);
        let mut preview = Preview::default();
        let cache = InputCache::default();
        let source = EventSource {
            tenant: event.tenant,
            name: event.source,
            is_namesake: !self.is_file_tenant && self.sources.is_namesake(event.source),
        };
        for previewed in &self.routes {
            // Scripts may never wait, and the time limit applies only when this task does.
            tokio::task::yield_now().await;
            let (result, reason) = previewed.evaluate_route(&event, source, &cache).await;
            let mut destination_names = previewed.route.to.clone();
            destination_names.retain(|name| self.destinations.contains_key(name));
            for name in &destination_names {
                if result == "matched"
                    && preview.destinations.iter().all(|known| known.name != *name)
                {
                    let mut destination_preview = DestinationPreview {
                        name: name.clone(),
                        ..DestinationPreview::default()
                    };
                    let rendering = Box::pin(self.destinations[name].preview_requests(
                        &event,
                        &kept_names,
                        &cache,
                        fetched,
                        &mut destination_preview,
                    ))
                    .await;
                    destination_preview.error =
                        rendering.err().map(|failed| failed.failure.to_string());
                    preview.destinations.push(destination_preview);
                }
            }
            preview.routes.push(RoutePreview {
                is_owned: previewed.is_owned,
                index: previewed.index,
                to: previewed.route.to.clone(),
                result,
                reason,
            });
        }
        if self.index.matching(source, event.kind).next().is_none() {
            preview.is_skipped = self.index.skips_unmatched(None, source, event.kind);
            // A notification without a route is not sent at all.
            preview.is_parked = !preview.is_skipped && event.source != SYSTEM_NAME;
        }
        Ok(preview)
    }
}

impl PreviewedRoute {
    async fn evaluate_route(
        &self,
        event: &Received<'_>,
        source: EventSource<'_>,
        cache: &InputCache,
    ) -> (&'static str, String) {
        let route = &self.route;
        for (name, pattern, value) in [
            ("tenant", &route.tenant, event.tenant),
            ("source", &route.source, event.source),
            ("type", &route.kind, event.kind),
        ] {
            let mut patterns = pattern.split(LIST_SEPARATOR);
            let matches = match name {
                "source" => route.names_source(event.tenant, value),
                _ => patterns.any(|one| matches_pattern(one, value)),
            };
            if !matches {
                let pattern = pattern.replace(LIST_SEPARATOR, "` or `");
                return (
                    "skipped",
                    format!("the {name} `{value}` does not match `{pattern}`"),
                );
            }
        }
        if !route.matches_source(source, !self.is_owned) {
            let EventSource { tenant, name, .. } = source;
            let reason = format!(
                "a shared source is named `{name}`, and a tenant token could change `{tenant}/{name}`"
            );
            return ("skipped", reason);
        }
        if !route.matches_type(event.source, event.kind) {
            return (
                "skipped",
                "only a type that starts with `hookgate.` matches notifications".into(),
            );
        }
        let Some((filter, source)) = self.filter.as_ref().filter(|_| !route.to.is_empty()) else {
            return ("matched", "the tenant, source and type match".into());
        };
        match any_passes(std::slice::from_ref(filter), event, cache).await {
            Ok(true) => ("matched", format!("`{}` is true", source.trim())),
            Ok(false) => ("filtered", format!("`{}` is false", source.trim())),
            Err(failed) => ("failed", failed.failure.to_string()),
        }
    }
}

impl PreviewedDestination {
    async fn preview_requests(
        &self,
        event: &Received<'_>,
        kept_names: &KeptNames,
        cache: &InputCache,
        fetched: Option<&[u8]>,
        shown: &mut DestinationPreview,
    ) -> Result<(), FailedAttempt> {
        if let Some(error) = &self.error {
            return Err(Failure::unavailable(error).into());
        }
        let restricted = without_owners_signature(event).filter(|_| self.is_owned);
        let event = restricted.as_deref().unwrap_or(event);
        let mut resource = None;
        if let Some(refetch) = &self.reshaper.refetch {
            let path = refetch.path.text(event, cache).await?;
            shown.refetch = Some(if self.hides_refetch {
                MASK.into()
            } else {
                refetch.api.call.origin() + &path
            });
            let Some(body) = fetched else { return Ok(()) };
            resource = Some(Item {
                body: body.into(),
                content_type: Some("application/json".into()),
                ..Item::default()
            });
        }
        let items = self.reshaper.transformed(event, resource).await?;
        let mut bytes = 0;
        shown.items = items.len();
        for index in 0..items.len().min(MAX_REQUESTS) {
            tokio::task::yield_now().await;
            let item = items.event(event, index);
            let locate = |failed| items.locate(failed, index);
            let rendered = self
                .reshaper
                .render(&items, &item, cache)
                .await
                .map_err(locate)?;
            let mut masked_event = rendered.event(&item);
            mask_query(&mut masked_event, kept_names);
            let request = self
                .preview_request(&masked_event, &rendered.head)
                .await
                .map_err(locate)?;
            bytes += request.body.len();
            shown.requests.push(request);
            if bytes >= MAX_BYTES {
                break;
            }
        }
        Ok(())
    }

    async fn preview_request(
        &self,
        event: &Received<'_>,
        head: &TemplatedHead,
    ) -> Result<RequestPreview, FailedAttempt> {
        let Some(http) = &self.http else {
            let headers = event
                .headers()
                .map(|(name, value)| (name.to_owned(), value.into_owned()))
                .collect();
            return Ok(RequestPreview {
                headers,
                body: event.body.to_vec(),
                ..RequestPreview::default()
            });
        };
        let request = http
            .request(event, head)
            .map_err(|reason| Failure::Permanent(format!("cannot build the request: {reason}")))?;
        let (head, body) = request.into_parts();
        let Ok(body) = body.collect().await;
        let mut headers: Vec<_> = head
            .headers
            .iter()
            .map(|(name, value)| {
                (
                    name.to_string(),
                    String::from_utf8_lossy(value.as_bytes()).into_owned(),
                )
            })
            .collect();
        headers.retain(|(name, _)| !self.hidden_headers.contains(name));
        headers.extend(
            self.hidden_headers
                .iter()
                .map(|name| (name.clone(), MASK.into())),
        );
        let url = if self.hides_path {
            format!("{}/{MASK}", http.origin())
        } else {
            head.uri.to_string()
        };
        Ok(RequestPreview {
            method: head.method.to_string(),
            url,
            headers,
            body: body.to_bytes().into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use hookgate_policy::testing::sample;

    use super::*;

    #[tokio::test]
    async fn the_query_is_masked_only_in_the_request_that_is_shown() {
        const QUERY: &str = "key=a&api%5Fkey=b&page=2";
        let context = format!(r#""query":"{QUERY}","v":1"#);
        let message = sample("a", "e1", 1).with(r#""v":1"#, &context).whole();
        let kept_names = KeptNames::of(&message);
        let mut event = Received::read(&message).unwrap();
        mask_signatures(&mut event, &kept_names);
        assert_eq!(event.context.query.as_deref(), Some(QUERY));

        let destination = PreviewedDestination {
            is_owned: false,
            http: None,
            reshaper: Box::default(),
            hidden_headers: Vec::new(),
            hides_path: false,
            hides_refetch: false,
            error: None,
        };
        let cache = InputCache::default();
        let mut destination_preview = DestinationPreview::default();
        let rendering = destination.preview_requests(
            &event,
            &kept_names,
            &cache,
            None,
            &mut destination_preview,
        );
        assert!(Box::pin(rendering).await.is_ok());
        let headers = &destination_preview.requests[0].headers;
        let query = headers.iter().find(|(name, _)| name == "ce-hookgatequery");
        assert_eq!(query.unwrap().1, "key=***&api%255Fkey=***&page=2");
    }
}
