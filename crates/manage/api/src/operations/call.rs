//! The caller and the preconditions of a change, and the result of an operation on one object.

use std::sync::Mutex;

use axum::http::StatusCode;
use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::Actor;
use crate::model::to_json;
use crate::problem::{ApiError, ApiResult, Finding};
use crate::store::tenants::TenantRow;

/// A request for a change.
pub(crate) struct Call {
    pub actor: Actor,
    pub if_match: Option<String>,
    pub if_none_match: Option<String>,
    /// Whether the change is only validated.
    pub is_dry_run: bool,
    /// The id of the plan that the caller has confirmed.
    pub plan: Option<String>,
    /// For a dry run of several changes: the tenant as the earlier ones have left it, if there were any.
    pub draft: Option<Mutex<Option<TenantRow>>>,
}

impl Call {
    /// Checks the preconditions against an object's current value, if it exists.
    pub(super) fn check(&self, current: Option<&impl Serialize>) -> ApiResult<()> {
        let current = current.map(etag);
        // Shells and clients often drop the quotes, and proxies that compress a response make its tag weak.
        let matches_etag = |header: &str| {
            let mut tags = header
                .split(',')
                .map(|tag| tag.trim().trim_start_matches("W/").trim_matches('"'));
            current.as_ref().is_some_and(|current| {
                tags.any(|tag| tag == "*" || tag == current.trim_matches('"'))
            })
        };
        let precondition_failed = |header, message| {
            Err(ApiError::at(
                StatusCode::PRECONDITION_FAILED,
                header,
                message,
            ))
        };
        match (&self.if_match, &self.if_none_match) {
            (Some(header), _) if !matches_etag(header) => precondition_failed(
                "If-Match",
                "the object has changed or does not exist\nhint: read it again, and repeat the change with its ETag",
            ),
            (_, Some(header)) if matches_etag(header) => {
                precondition_failed("If-None-Match", "the object already exists")
            }
            _ => Ok(()),
        }
    }
}

/// Returns the entity tag of a value, with its quotes.
pub(crate) fn etag(value: &impl Serialize) -> String {
    let digest = digest(&SHA256, to_json(value).to_string().as_bytes());
    format!("\"{}\"", HEXLOWER.encode(&digest.as_ref()[..12]))
}

/// Where a tenant is defined. The API cannot change a tenant of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ManagedBy {
    /// The management API.
    Api,
    /// The configuration file.
    File,
}

/// An object as it is after an operation.
pub(crate) struct Outcome<T> {
    pub value: T,
    pub managed_by: ManagedBy,
    pub etag: String,
    pub is_new: bool,
    /// For a source, a destination or a route: whether the caller may change it.
    pub is_editable: bool,
    pub warnings: Vec<Finding>,
}

impl<T: Serialize> Outcome<T> {
    pub(super) fn new(value: T, managed_by: ManagedBy) -> Self {
        Self {
            etag: etag(&value),
            value,
            managed_by,
            is_new: false,
            is_editable: false,
            warnings: Vec::new(),
        }
    }
}
