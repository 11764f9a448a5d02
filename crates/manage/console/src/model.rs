//! Generic forms of the API's lists and objects, for which `hookgate-api` has one type per route.

use axum::http::StatusCode;
use hookgate_api::{Finding, Gap, TextScan};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::client::{Problem, Result};

#[derive(Deserialize)]
pub(crate) struct List<T> {
    pub items: Vec<T>,
    pub next: Option<String>,
    #[serde(default)]
    pub gaps: Vec<Gap>,
    pub scan: Option<TextScan>,
    #[serde(default)]
    pub warnings: Vec<Finding>,
}

/// A source, a destination or a route.
#[derive(Deserialize)]
pub(crate) struct TenantObject<S = IgnoredAny> {
    pub name: String,
    pub url: Option<String>,
    /// Whether the visitor may change it.
    pub editable: bool,
    pub settings: S,
    pub warnings: Vec<Finding>,
}

impl<S> TenantObject<S> {
    /// Fails instead of showing a form that the API would reject.
    pub fn require_editable(&self) -> Result<()> {
        if self.editable {
            return Ok(());
        }
        let message = "the configuration file defines this, or it has settings that need an admin";
        Err(Problem::new(StatusCode::FORBIDDEN, message).with_hint("ask an operator to change it"))
    }
}
