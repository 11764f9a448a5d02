//! One request of a visitor who has signed in, and the URLs that its page refers to.

use axum::http::{Method, StatusCode};
use hookgate_api::{Actor, ManagedBy, Role, Tenant};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::client::{ApiCall, ApiClient, Problem, Result};
use crate::fields::Fields;

pub(crate) struct Visit {
    pub client: ApiClient,
    /// Whether a session identifies the visitor, and not a single sign-on proxy.
    pub has_session: bool,
    /// The tenant in the URL. Without one, the page is about all tenants.
    pub tenant: Option<String>,
    /// The other variable in the URL's path.
    pub object: String,
    pub fields: Fields,
    /// The time in milliseconds since the Unix epoch.
    pub now: u64,
}

/// Encodes one segment of a path.
pub(crate) fn encode_path_segment(text: &str) -> impl std::fmt::Display {
    const ESCAPED_CHARS: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    utf8_percent_encode(text, ESCAPED_CHARS)
}

/// Appends a query to a path.
pub(crate) fn with_query(path: &str, pairs: &[(&str, impl AsRef<str>)]) -> String {
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish();
    format!("{path}{}{query}", if query.is_empty() { "" } else { "?" })
}

pub(crate) fn tenant_scoped_path(tenant: Option<&str>, target: &str) -> String {
    match tenant {
        Some(tenant) => format!("/tenants/{}{target}", encode_path_segment(tenant)),
        None => target.to_owned(),
    }
}

/// Returns the URL of a page for one tenant, or for all. `target` is empty or starts with `/` or `?`.
pub(crate) fn link(tenant: Option<&str>, target: &str) -> String {
    format!("/console{}", tenant_scoped_path(tenant, target))
}

/// Returns whether a text from a request is the path of one of the console's pages, and can be the target of a redirect.
pub(crate) fn is_console_path(url: &str) -> bool {
    url.starts_with("/console")
        && !url.contains("/.")
        && url.bytes().all(|byte| byte.is_ascii_graphic())
}

impl Visit {
    pub fn actor(&self) -> &Actor {
        &self.client.actor
    }

    /// Calls the API for this visit's tenant, or for all tenants. Also returns the entity tag.
    pub async fn send<T: DeserializeOwned>(&self, call: ApiCall) -> Result<(T, String)> {
        let target = tenant_scoped_path(self.tenant.as_deref(), &call.target);
        self.client.send(ApiCall { target, ..call }).await
    }

    pub async fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T> {
        Ok(self.send(ApiCall::new(Method::GET, target)).await?.0)
    }

    pub async fn post<T: DeserializeOwned>(&self, target: &str, body: &Value) -> Result<T> {
        Ok(self
            .send(ApiCall::new(Method::POST, target).with_json(body))
            .await?
            .0)
    }

    /// Returns the URL of another page for the same tenant.
    pub fn link(&self, target: &str) -> String {
        link(self.tenant.as_deref(), target)
    }

    /// Returns whether to offer actions. The API decides whether they are allowed.
    pub fn can_act(&self) -> bool {
        self.actor().role != Role::Viewer
    }

    /// Returns whether to offer changes to the tenant's sources, destinations and routes.
    pub async fn can_edit(&self) -> bool {
        self.tenant.is_some()
            && self.can_act()
            && self
                .get::<Tenant>("")
                .await
                .is_ok_and(|tenant| tenant.managed_by == ManagedBy::Api)
    }

    pub fn is_admin(&self) -> bool {
        self.actor().role == Role::Admin
    }

    pub fn is_operator(&self) -> bool {
        self.actor().tenant.is_none()
    }

    /// Fails instead of showing a form that the API would reject.
    pub fn require(&self, is_allowed: bool) -> Result<()> {
        let message = || format!("the role {} may not do this", self.actor().role.name());
        is_allowed
            .then_some(())
            .ok_or_else(|| Problem::new(StatusCode::FORBIDDEN, &message()))
    }

    /// Returns a source's name, with its tenant on a page about all tenants.
    pub fn source_name(&self, tenant: &str, source: &str) -> String {
        match self.tenant {
            Some(_) => source.to_owned(),
            None => format!("{tenant}/{source}"),
        }
    }
}
