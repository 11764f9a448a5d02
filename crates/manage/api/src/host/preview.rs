//! The input and the result of a preview, which shows how an event would be delivered.

use hookgate_config::schema::api::HIDDEN;
use hookgate_message::Message;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::document::TenantConfig;

/// A stored event to preview.
pub struct PreviewInput {
    /// The name of the event's tenant.
    pub tenant: String,
    /// The tenant's settings, unless the file defines it.
    pub config: Option<TenantConfig>,
    /// Whether global routes and destinations are omitted.
    pub is_restricted: bool,
    /// The message as it was queued, with its kept signatures.
    pub message: Message,
}

/// How the current settings would deliver an event. All of it is untrusted text.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct EventPreview {
    /// The result of each route. A tenant token does not see the global ones.
    pub routes: Vec<RoutePreview>,
    /// The destinations that the routes select.
    pub destinations: Vec<DestinationPreview>,
    /// Whether no route matches, and the event would be skipped instead of parked.
    #[serde(default)]
    pub skipped: bool,
    /// Whether no route matches, and the event would park its key.
    #[serde(default)]
    pub parked: bool,
    /// The reason why there is no preview, such as a payload that is not stored.
    pub error: Option<String>,
}

/// The result of one route.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RoutePreview {
    /// The route's name. The routes of the file are numbered from 1.
    pub name: String,
    /// Whether the route belongs to no tenant.
    pub global: bool,
    /// The route's destinations.
    pub to: Vec<String>,
    /// `matched`, `skipped` (a pattern does not match), `filtered` (`when` is false) or `failed`.
    pub result: String,
    /// The explanation of the result.
    pub reason: String,
}

/// The requests that one destination would get.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DestinationPreview {
    /// The destination. A tenant's own is named `TENANT/NAME`.
    pub name: String,
    /// The URL from which the body would be fetched, or `hidden` for a tenant token. The API then shows no requests.
    pub refetch: Option<String>,
    /// The first 20 requests.
    pub requests: Vec<RequestPreview>,
    /// The number of all requests.
    pub items: usize,
    /// The error with which the event would be parked.
    pub error: Option<String>,
}

/// An HTTP request, or the message for another kind of destination.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RequestPreview {
    /// The method. Empty, like `url`, for other destinations than HTTP.
    pub method: String,
    /// The URL.
    pub url: String,
    /// Each header as `NAME: VALUE`. Secrets are shown as `***`.
    pub headers: Vec<String>,
    /// The body, if it is UTF-8. The API returns the first 64 KiB.
    pub body: Option<String>,
    /// Any other body, with the same limit.
    pub body_base64: Option<String>,
    /// The size of the whole body.
    pub body_bytes: usize,
}

impl EventPreview {
    pub(crate) fn failed(error: String) -> Self {
        Self {
            error: Some(error),
            ..Self::default()
        }
    }

    /// Removes the parts that a tenant token with these destinations must not see.
    pub(crate) fn restrict_to(&mut self, visible: &[String]) {
        self.routes.retain(|route| !route.global);
        self.destinations
            .retain(|destination| visible.contains(&destination.name));
        for destination in &mut self.destinations {
            if let Some(url) = &mut destination.refetch {
                *url = HIDDEN.into();
            }
        }
    }
}
