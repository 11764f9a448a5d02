//! One request of a visitor who has signed in, and the URLs that its page refers to.

use std::collections::HashMap;

use axum::body::{Body, to_bytes};
use axum::http::StatusCode;
use axum::http::request::Parts;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::client::{ApiClient, Problem, Result};
use crate::model::Actor;
use crate::session::check_origin;

/// The maximum size of a form in bytes.
const MAX_FORM: usize = 64 << 10;

/// The fields of a form or a query. Values are trimmed, and empty ones are omitted.
pub(crate) struct Fields(HashMap<String, String>);

impl Fields {
    /// Reads the query, or the body of a form from this origin.
    pub async fn read(request: &Parts, body: Body) -> Result<Self> {
        let text = if request.method.is_safe() {
            request.uri.query().unwrap_or_default().to_owned().into()
        } else {
            check_origin(request)?;
            let too_large = |_| {
                Problem::new(
                    StatusCode::PAYLOAD_TOO_LARGE,
                    "a form must have at most 64 KiB",
                )
            };
            to_bytes(body, MAX_FORM).await.map_err(too_large)?
        };
        let pairs = form_urlencoded::parse(&text)
            .map(|(name, value)| (name.into_owned(), value.trim().to_owned()));
        Ok(Self(pairs.filter(|(_, value)| !value.is_empty()).collect()))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns those of the named fields that are set.
    pub fn select(&self, names: &[&'static str]) -> Vec<(&'static str, &str)> {
        names
            .iter()
            .filter_map(|name| Some((*name, self.get(name)?)))
            .collect()
    }
}

pub(crate) struct Visit {
    pub client: ApiClient,
    pub actor: Actor,
    /// The tenant in the URL. Without one, the page is about all tenants.
    pub tenant: Option<String>,
    /// The other variable in the URL's path.
    pub object: String,
    pub fields: Fields,
    /// The time in milliseconds since the Unix epoch.
    pub now: u64,
}

/// Encodes one segment of a path.
pub(crate) fn segment(text: &str) -> impl std::fmt::Display {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    utf8_percent_encode(text, RESERVED)
}

/// Appends a query to a path.
pub(crate) fn with_query(path: &str, pairs: &[(&str, impl AsRef<str>)]) -> String {
    let query = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs)
        .finish();
    format!("{path}{}{query}", if query.is_empty() { "" } else { "?" })
}

fn scoped(tenant: Option<&str>, target: &str) -> String {
    match tenant {
        Some(tenant) => format!("/tenants/{}{target}", segment(tenant)),
        None => target.to_owned(),
    }
}

/// Returns the URL of a page for one tenant, or for all. `target` is empty or starts with `/` or `?`.
pub(crate) fn link(tenant: Option<&str>, target: &str) -> String {
    format!("/console{}", scoped(tenant, target))
}

impl Visit {
    /// Calls the API for this visit's tenant, or for all tenants.
    pub async fn get<T: DeserializeOwned>(&self, target: &str) -> Result<T> {
        self.client
            .get(&scoped(self.tenant.as_deref(), target))
            .await
    }

    pub async fn post<T: DeserializeOwned>(&self, target: &str, body: &Value) -> Result<T> {
        self.client
            .post(&scoped(self.tenant.as_deref(), target), body)
            .await
    }

    /// Returns the URL of another page for the same tenant.
    pub fn link(&self, target: &str) -> String {
        link(self.tenant.as_deref(), target)
    }

    /// Returns whether to offer actions. The API decides whether they are allowed.
    pub fn can_act(&self) -> bool {
        self.actor.role != "viewer"
    }

    pub fn is_operator(&self) -> bool {
        self.actor.tenant.is_none()
    }

    /// Returns a source's name, with its tenant on a page about all tenants.
    pub fn source_name(&self, tenant: &str, source: &str) -> String {
        match self.tenant {
            Some(_) => source.to_owned(),
            None => format!("{tenant}/{source}"),
        }
    }
}
