//! Converts the worker's preview of an event to the form that the management API and `hookgate routes test` share.

use data_encoding::BASE64;
use hookgate_api::{DestinationPreview, EventPreview, RequestPreview, RoutePreview, TenantConfig};
use hookgate_worker::preview as worker;

/// `config` is `None` for a tenant of the file. Bodies are truncated to `max_body` bytes.
pub fn describe(
    preview: worker::Preview,
    config: Option<&TenantConfig>,
    max_body: usize,
) -> EventPreview {
    let routes = preview.routes.into_iter().map(|route| {
        let owner_config = config.filter(|_| route.is_owned);
        let name = owner_config.and_then(|config| config.route_names.get(route.index).cloned());
        RoutePreview {
            name: name.unwrap_or_else(|| (route.index + 1).to_string()),
            global: !route.is_owned,
            to: route.to,
            result: route.result.into(),
            reason: route.reason,
        }
    });
    let destinations = preview.destinations.into_iter().map(|destination| {
        let requests = destination.requests.into_iter();
        DestinationPreview {
            name: destination.name,
            refetch: destination.refetch,
            requests: requests.map(|built| request(built, max_body)).collect(),
            items: destination.items,
            error: destination.error,
        }
    });
    EventPreview {
        routes: routes.collect(),
        destinations: destinations.collect(),
        skipped: preview.is_skipped,
        parked: preview.is_parked,
        error: None,
    }
}

fn request(request: worker::RequestPreview, max_body: usize) -> RequestPreview {
    let body = &request.body;
    let headers = request.headers.iter();
    let text = str::from_utf8(body).ok();
    RequestPreview {
        method: request.method,
        url: request.url,
        headers: headers
            .map(|(name, value)| format!("{name}: {value}"))
            .collect(),
        body: text.map(|text| text[..text.floor_char_boundary(max_body)].to_owned()),
        body_base64: text
            .is_none()
            .then(|| BASE64.encode(&body[..body.len().min(max_body)])),
        body_bytes: body.len(),
    }
}
