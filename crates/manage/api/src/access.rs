//! Decides who may use a route. A route without a rule is closed to everyone.
//!
//! The fields that a tenant token may set are listed beside their definitions, in [`crate::model`]. The destinations
//! that it sees in the history and the parking store are decided in [`crate::operations::scope`].

use axum::http::Method;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::problem::{ApiError, ApiResult};

/// The permissions of a token. `admin` may do anything, `viewer` may read anything, and `tenant` manages the sources,
/// destinations, routes and events of one tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// May do anything.
    Admin,
    /// May read anything.
    Viewer,
    /// Manages one tenant.
    Tenant,
}

impl Role {
    /// Returns the name that the API uses.
    pub fn name(self) -> &'static str {
        match self {
            Self::Admin => "admin",
            Self::Viewer => "viewer",
            Self::Tenant => "tenant",
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        [Self::Admin, Self::Viewer, Self::Tenant]
            .into_iter()
            .find(|role| role.name() == name)
    }
}

/// The token with which a request was made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[non_exhaustive]
pub struct Actor {
    /// The token's id, or `configuration` for `api.admin_token`.
    pub id: String,
    /// The token's name.
    pub name: String,
    /// The token's permissions.
    pub role: Role,
    /// The tenant of a token with the role `tenant`.
    pub tenant: Option<String>,
}

/// The tokens that may use a route, in addition to admin tokens.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    AnyToken,
    ViewerOrOwner,
    Viewer,
    Owner,
    AdminOnly,
}

/// `route` is the route's pattern, without `/api/v1`.
fn access_rule(method: &Method, route: &str) -> Option<Rule> {
    let method = if method == Method::HEAD {
        "GET"
    } else {
        method.as_str()
    };
    let segments: Vec<_> = route.split('/').skip(1).collect();
    Some(match (method, &segments[..]) {
        (_, ["tenants", "{tenant}", rest @ ..]) => return tenant_rule(method, rest),
        ("GET", ["whoami" | "providers" | "provider-names"] | ["providers", "{name}"]) => {
            Rule::AnyToken
        }
        (
            "GET",
            [
                "tenants" | "tokens" | "audit" | "encryption-keys" | "plugins" | "events"
                | "rejections" | "parked" | "activity" | "health" | "backlogs" | "queue"
                | "timelines" | "gaps" | "replays" | "claims" | "unbound-accounts"
                | "silent-sources" | "recovery-problems" | "problems",
            ]
            | ["replays", "{replay}"]
            | ["parked", "audit"]
            | ["plugins", "{plugin}"]
            | ["destinations", "{destination}", "status"]
            | ["deliveries", "{delivery}"],
        ) => Rule::Viewer,
        (
            "POST",
            ["tokens" | "replays" | "parked" | "erasures"]
            | ["replays", "{replay}", "cancel"]
            | ["claims", "forget"]
            | ["encryption-keys", "reencrypt"]
            | ["plugins", "{plugin}", "rollback"]
            | ["destinations", "{destination}", "pause" | "resume" | "test"],
        )
        | ("PUT" | "DELETE", ["plugins", "{plugin}"])
        | ("DELETE", ["tokens", "{id}"]) => Rule::AdminOnly,
        _ => return None,
    })
}

/// Like [`access_rule`], for the segments after `/tenants/{tenant}`.
fn tenant_rule(method: &str, segments: &[&str]) -> Option<Rule> {
    Some(match (method, segments) {
        (
            "GET",
            []
            | [
                "limits" | "events" | "rejections" | "replays" | "parked" | "sources"
                | "destinations" | "routes" | "routing" | "activity" | "health" | "backlogs"
                | "usage" | "timelines" | "gaps" | "accounts" | "silent-sources"
                | "recovery-problems" | "problems",
            ]
            | ["sources" | "destinations" | "routes", "{name}"]
            | ["accounts", "{owner}", "{source}", "{account}"]
            | ["sources", "{name}", "event-gaps" | "recovery"]
            | ["destinations", "{name}", "status"]
            | ["deliveries", "{delivery}"]
            | ["deliveries", "{delivery}", "preview" | "message"]
            | ["replays", "{replay}"],
        ) => Rule::ViewerOrOwner,
        ("PUT" | "DELETE", ["sources" | "destinations" | "routes", "{name}"])
        | ("DELETE", ["sessions"])
        | ("PUT", ["routing"] | ["sources", "{name}", "secrets", "{secret}"])
        | (
            "POST",
            ["replays" | "parked" | "portal-links"]
            | ["replays", "{replay}", "cancel"]
            | ["routes" | "destinations", "{name}", "preview"]
            | ["sources", "{name}", "test" | "recovery"]
            | ["destinations", "{name}", "pause" | "resume" | "test"],
        ) => Rule::Owner,
        ("GET", ["queue"]) => Rule::Viewer,
        ("PUT" | "DELETE", [] | ["queue"] | ["accounts", "{owner}", "{source}", "{account}"])
        | ("POST", ["validate"] | ["accounts", "{owner}", "{source}", "{account}", "replay"])
        | ("PUT", ["limits"]) => Rule::AdminOnly,
        _ => return None,
    })
}

/// Fails unless `actor` may make this request. `tenant` is the tenant in the request's path.
pub(crate) fn authorize(
    actor: &Actor,
    method: &Method,
    route: &str,
    tenant: Option<&str>,
) -> ApiResult<()> {
    if actor.role == Role::Tenant && tenant.is_some() && tenant != actor.tenant.as_deref() {
        return Err(ApiError::not_found("tenant"));
    }
    match (actor.role, access_rule(method, route)) {
        (Role::Admin, Some(_))
        | (_, Some(Rule::AnyToken | Rule::ViewerOrOwner))
        | (Role::Viewer, Some(Rule::Viewer))
        | (Role::Tenant, Some(Rule::Owner)) => Ok(()),
        (role, _) => Err(ApiError::forbidden(
            "",
            format!("a token with the role `{}` may not do this", role.name()),
        )),
    }
}
