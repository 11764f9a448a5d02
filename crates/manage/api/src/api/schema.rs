//! The parts of the OpenAPI document that all routes share.

use std::sync::LazyLock;

use serde_json::{Value, json};
use utoipa::OpenApi;

use crate::operations::activity::Period;
use crate::operations::events::EventState;
use crate::operations::search::EventOrder;
use crate::problem::ProblemDetails;

/// The complete document.
pub(super) static DOCUMENT: LazyLock<Value> = LazyLock::new(super::openapi);

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Hookgate management API",
        version = "1",
        description = "Manages the tenants of a Hookgate gateway, with their sources, destinations, routes, limits, tokens, plugins, events, replays and parked keys."
    ),
    components(schemas(ProblemDetails, EventOrder, EventState, Period))
)]
struct BaseDocument;

pub(super) fn base_document() -> utoipa::openapi::OpenApi {
    BaseDocument::openapi()
}

/// The errors that any route can return.
const ERRORS: [(u16, &str); 8] = [
    (400, "The path, the query or the JSON is malformed"),
    (401, "The token is missing, unknown, revoked or expired"),
    (403, "The token may not do this"),
    (
        404,
        "The object does not exist, or belongs to another tenant",
    ),
    (
        409,
        "The request conflicts with another object, a limit or the configuration",
    ),
    (422, "A field or a parameter is unknown, missing or invalid"),
    (429, "Too many requests or failed logins"),
    (
        503,
        "The control store, the history or the parking store cannot be used now",
    ),
];

/// The further errors that a change can return.
const CHANGE_ERRORS: [(u16, &str); 2] = [
    (412, "`If-Match` or `If-None-Match` does not hold"),
    (413, "The body is too large"),
];

/// Adds the security scheme and the error responses.
pub(super) fn complete_document(document: &utoipa::openapi::OpenApi) -> Value {
    let mut document = json!(document);
    document["components"]["securitySchemes"] =
        json!({ "token": { "type": "http", "scheme": "bearer" } });
    document["security"] = json!([{ "token": [] }]);
    let paths = document["paths"]
        .as_object_mut()
        .into_iter()
        .flat_map(|paths| paths.values_mut());
    for (method, operation) in paths.filter_map(Value::as_object_mut).flatten() {
        for (status, description) in ERRORS
            .iter()
            .chain(CHANGE_ERRORS.iter().filter(|_| method != "get"))
        {
            operation["responses"][status.to_string()] = json!({
                "description": description,
                "content": { "application/problem+json": { "schema": { "$ref": "#/components/schemas/ProblemDetails" } } },
            });
        }
    }
    document
}
