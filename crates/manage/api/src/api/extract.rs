//! Reads bodies, query parameters and preconditions. An error names its field, and never quotes a value, which may be a
//! secret.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, FromRequestParts, Query, Request};
use axum::http::request::Parts;
use axum::http::{HeaderName, StatusCode, Uri, header};
use hookgate_config::document::describe_serde_error;
use hookgate_config::problem::KeyPath;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_path_to_error::Segment;
use utoipa::IntoParams;

use crate::access::Actor;
use crate::operations::call::Call;
use crate::problem::{ApiError, ApiResult, Finding};

pub(super) const MAX_BODY_BYTES: usize = 64 << 10;

pub(super) const BODY_TIMEOUT: Duration = Duration::from_secs(10);

const DEFAULT_PAGE_SIZE: usize = 100;
const MAX_PAGE_SIZE: usize = 1000;

/// A JSON object. An empty body counts as an empty object, and the `Content-Type` is ignored.
pub(super) struct JsonBody<T>(pub T);

impl<T: DeserializeOwned, S: Sync> FromRequest<S> for JsonBody<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, _: &S) -> ApiResult<Self> {
        parse(
            &read_body(
                request.into_body(),
                (MAX_BODY_BYTES, "64 KiB"),
                BODY_TIMEOUT,
            )
            .await?,
        )
        .map(Self)
    }
}

/// Reads a body. The limit is given as a number of bytes and as text.
pub(super) async fn read_body(
    body: Body,
    (limit, shown): (usize, &str),
    timeout: Duration,
) -> ApiResult<Bytes> {
    let too_large = || {
        ApiError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the body must be at most {shown}"),
        )
    };
    match tokio::time::timeout(timeout, Limited::new(body, limit).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(too_large()),
        Ok(Err(_)) | Err(_) => Err(ApiError::new(
            StatusCode::BAD_REQUEST,
            "the body did not arrive completely",
        )),
    }
}

pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> ApiResult<T> {
    let body = match body
        .strip_prefix("\u{feff}".as_bytes())
        .unwrap_or(body)
        .trim_ascii_end()
    {
        [] => b"{}",
        body if body.trim_ascii_start().starts_with(b"{") => body,
        _ => {
            return Err(ApiError::new(
                StatusCode::BAD_REQUEST,
                "the body must be a JSON object, encoded as UTF-8",
            ));
        }
    };
    let mut json = serde_json::Deserializer::from_slice(body);
    let value = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let path = error
            .path()
            .iter()
            .fold(KeyPath::default(), |path, segment| match segment {
                Segment::Seq { index } => path.element(*index),
                Segment::Map { key } => path.then(key),
                Segment::Enum { .. } | Segment::Unknown => path,
            });
        invalid_body_error(path, error.inner())
    })?;
    json.end()
        .map_err(|error| invalid_body_error(KeyPath::default(), &error))?;
    Ok(value)
}

fn invalid_body_error(path: KeyPath, error: &serde_json::Error) -> ApiError {
    let text = error.to_string();
    if !error.is_data() {
        return ApiError::at(
            StatusCode::BAD_REQUEST,
            &path.to_string(),
            format!("the body is not valid JSON: {text}"),
        );
    }
    let message = text
        .rsplit_once(" at line ")
        .map_or(&*text, |(message, _)| message);
    if let Some(field) = message.strip_prefix("missing field ") {
        return ApiError::invalid(
            &path.then(field.trim_matches('`')).to_string(),
            "this key is required",
        );
    }
    let mut finding = Finding::from(describe_serde_error(path, message));
    finding.message = finding.message.replace("a table", "an object");
    ApiError::Rejected(StatusCode::UNPROCESSABLE_ENTITY, vec![finding])
}

/// The query parameters. An unknown one is an error, so that a misspelled `dry_run` changes nothing.
pub(super) struct QueryParameters<T>(pub T);

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for QueryParameters<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<Self> {
        parse_query(&parts.uri).map(Self)
    }
}

pub(super) fn parse_query<T: DeserializeOwned>(uri: &Uri) -> ApiResult<T> {
    Query::try_from_uri(uri)
        .map(|Query(query)| query)
        .map_err(|error| {
            let text = error.body_text();
            let (field, message) = text
                .split_once(": ")
                .and_then(|(_, cause)| cause.split_once(": "))
                .unwrap_or(("", &text));
            ApiError::at(StatusCode::BAD_REQUEST, field, message)
        })
}

/// Selects one page of a list.
#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Paging {
    /// The `next` of the previous page.
    pub after: Option<String>,
    /// The maximum number of items. Default 100.
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// Returns the value of a query's `limit`, or its default.
pub(super) fn page_size(limit: Option<usize>) -> ApiResult<usize> {
    let invalid_limit_error = || {
        ApiError::at(
            StatusCode::BAD_REQUEST,
            "limit",
            format!("the value must be from 1 to {MAX_PAGE_SIZE}"),
        )
    };
    Some(limit.unwrap_or(DEFAULT_PAGE_SIZE))
        .filter(|limit| (1..=MAX_PAGE_SIZE).contains(limit))
        .ok_or_else(invalid_limit_error)
}

impl Paging {
    /// Parses `after`.
    pub fn cursor<T: std::str::FromStr>(&self) -> ApiResult<Option<T>> {
        self.after
            .as_deref()
            .map(str::parse)
            .transpose()
            .map_err(|_| ApiError::invalid_cursor())
    }

    pub fn limit(&self) -> ApiResult<usize> {
        page_size(self.limit)
    }

    /// Reads the page. `read` returns up to the given number of items. Returns the items, and the cursor of the last one if
    /// more follow.
    pub fn read<T, E: Into<ApiError>>(
        &self,
        read: impl FnOnce(usize) -> Result<Vec<T>, E>,
        cursor: impl FnOnce(&T) -> String,
    ) -> ApiResult<(Vec<T>, Option<String>)> {
        let limit = self.limit()?;
        let mut items = read(limit + 1).map_err(Into::into)?;
        let next_cursor = (items.len() > limit).then(|| cursor(&items[limit - 1]));
        items.truncate(limit);
        Ok((items, next_cursor))
    }
}

/// The query parameters of a list: its filter and its page.
pub(super) struct ListQuery<T>(pub T, pub Paging);

impl<T: DeserializeOwned, S: Sync> FromRequestParts<S> for ListQuery<T> {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<Self> {
        Self::parse(&parts.uri)
    }
}

impl<T: DeserializeOwned> ListQuery<T> {
    pub fn parse(uri: &Uri) -> ApiResult<Self> {
        let (paging, filter) = split_query(uri, &["after", "limit"])?;
        Ok(Self(parse_query(&filter)?, paging))
    }
}

/// Parses the query parameters with these names, and returns the others. Serde cannot both flatten a struct and reject
/// unknown fields.
pub(super) fn split_query<T: DeserializeOwned>(uri: &Uri, names: &[&str]) -> ApiResult<(T, Uri)> {
    let pairs = uri.query().unwrap_or_default().split('&');
    let (named, others): (Vec<_>, Vec<_>) =
        pairs.partition(|pair| names.contains(&pair.split('=').next().unwrap_or_default()));
    let uri =
        |pairs: &[&str]| -> Uri { format!("/?{}", pairs.join("&")).parse().unwrap_or_default() };
    Ok((parse_query(&uri(&named))?, uri(&others)))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct DryRun {
    /// Only validates the request, and responds as if it had made the change.
    dry_run: Option<bool>,
}

/// Describes the headers that [`Call`] reads.
#[derive(IntoParams)]
#[into_params(parameter_in = Header)]
#[expect(dead_code, reason = "only the OpenAPI document uses the fields")]
pub(super) struct Preconditions {
    /// Makes the change only if the object still has this ETag.
    #[param(rename = "If-Match", nullable = false)]
    if_match: Option<String>,
    /// With `*`, makes the change only if the object does not exist.
    #[param(rename = "If-None-Match", nullable = false)]
    if_none_match: Option<String>,
}

pub(super) fn actor(parts: &Parts) -> ApiResult<Actor> {
    let actor = parts.extensions.get::<Actor>().cloned();
    actor.ok_or_else(|| ApiError::forbidden("", "the request was not authorized"))
}

pub(super) fn call(parts: &Parts, dry_run: Option<bool>) -> ApiResult<Call> {
    let list = |name: HeaderName| {
        let values = parts
            .headers
            .get_all(name)
            .iter()
            .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
        values.reduce(|list, value| format!("{list},{value}"))
    };
    Ok(Call {
        if_match: list(header::IF_MATCH),
        if_none_match: list(header::IF_NONE_MATCH),
        actor: actor(parts)?,
        is_dry_run: dry_run == Some(true),
        plan: None,
        draft: None,
    })
}

impl<S: Sync> FromRequestParts<S> for Call {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<Self> {
        let DryRun { dry_run } = parse_query(&parts.uri)?;
        call(parts, dry_run)
    }
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct PlanQuery {
    /// Only validates the request, and responds as if it had made the change. The header `Hookgate-Plan` identifies the effect
    /// on events, and is `none` if there is no such effect.
    dry_run: Option<bool>,
    /// The `Hookgate-Plan` of a dry run. If the effect would now be another, nothing is changed and the request gets 412.
    plan: Option<String>,
}

/// A call that may destroy or reroute events, and can name the plan of its dry run.
pub(super) struct PlannedCall(pub Call);

impl<S: Sync> FromRequestParts<S> for PlannedCall {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> ApiResult<Self> {
        let PlanQuery { dry_run, plan } = parse_query(&parts.uri)?;
        Ok(Self(Call {
            plan,
            ..call(parts, dry_run)?
        }))
    }
}
