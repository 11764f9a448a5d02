//! Authenticates and authorizes each request before its handler runs, and before its body is read.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Extension;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{MatchedPath, RawPathParams, Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;

use super::PATH_PREFIX;
use super::permits::PermitPurpose;
use super::state::ApiState;
use super::throttle::LoginQueue;
use crate::access::{self, Actor};
use crate::keys::TokenDigest;
use crate::operations::tokens::{has_token_format, unknown_token_error};
use crate::problem::{ApiError, ApiResult};

const INVALID_NAME_MESSAGE: &str =
    "a name in the path is not valid\nhint: use at most 63 lower-case letters, digits and hyphens";

const MISSING_TOKEN_MESSAGE: &str =
    "the request has no token\nhint: send the header `Authorization: Bearer TOKEN`";

const TOO_MANY_FAILURES: &str =
    "the token is not valid, and too many such requests have come from this address";

/// The sender of a request.
#[derive(Clone)]
pub(super) enum Caller {
    /// A client at this address, which must send a token.
    Client(IpAddr),
    /// The console, on behalf of a visitor whom it has identified.
    Console(Actor),
}

fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers
        .get(header::AUTHORIZATION)?
        .to_str()
        .ok()?
        .split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Looks a token up behind the other tokens of its tenant.
async fn verify(
    state: &Arc<ApiState>,
    token: TokenDigest,
    tenant: Option<&str>,
) -> ApiResult<Actor> {
    let lookup = state.look_up(tenant, PermitPurpose::TokenLookup, move |control| {
        control.authenticate(token)
    });
    lookup.await
}

/// Only a token that the store has gets a lookup of its own, so wrong tokens cannot delay it.
async fn verify_unknown(state: &Arc<ApiState>, token: TokenDigest) -> ApiResult<Actor> {
    let shared_state = Arc::clone(state);
    let look_up = move |tokens: Vec<TokenDigest>| async move {
        let owners = shared_state.run(move |control| control.token_owners(&tokens));
        owners.await
    };
    let owner = state.token_batches.find_owner(token, look_up).await?;
    let owner = owner.ok_or_else(unknown_token_error)?;
    verify(state, token, Some(owner.as_str())).await
}

pub(super) async fn authenticate(
    state: &Arc<ApiState>,
    secret: &str,
    peer: IpAddr,
) -> ApiResult<Actor> {
    let token = TokenDigest::new(secret.as_bytes());
    if let Some(actor) = state.control.configured_actor(token) {
        return Ok(actor);
    }
    let queue = state.throttles.login_queue(peer, token);
    let result = match &queue {
        LoginQueue::Known(tenant) => verify(state, token, tenant.as_deref()).await,
        LoginQueue::Throttled { seconds }
            if !has_token_format(secret) || state.throttles.is_invalid(token) =>
        {
            return Err(ApiError::Throttled(TOO_MANY_FAILURES, *seconds));
        }
        LoginQueue::Unknown | LoginQueue::Throttled { .. } => verify_unknown(state, token).await,
    };
    if !result
        .as_ref()
        .is_err_and(|error| error.status().is_server_error())
    {
        state
            .throttles
            .record_login(peer, token, result.as_ref().ok());
    }
    if result
        .as_ref()
        .is_err_and(|error| error.status() == StatusCode::UNAUTHORIZED)
    {
        state.throttles.record_invalid(token);
        if let LoginQueue::Throttled { seconds } = queue {
            return Err(ApiError::Throttled(TOO_MANY_FAILURES, seconds));
        }
    }
    result
}

/// Each kind of object may restrict its names further.
fn is_name(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// The dry run of a removal only reads, and the console's pages make it whenever they are shown.
fn is_change(request: &Request, route: &str) -> bool {
    let is_removal = request.method() == Method::DELETE || route.ends_with("/parked");
    !(request.method().is_safe() || (is_removal && request.uri().query() == Some("dry_run=true")))
}

pub(super) async fn guard(
    State(state): State<Arc<ApiState>>,
    Extension(caller): Extension<Caller>,
    route: MatchedPath,
    names: Result<RawPathParams, RawPathParamsRejection>,
    mut request: Request,
    next: Next,
) -> ApiResult<Response> {
    let is_console = matches!(caller, Caller::Console(_));
    let actor = match caller {
        Caller::Console(actor) => actor,
        Caller::Client(peer) => {
            let token = bearer_token(request.headers());
            let token = token
                .ok_or_else(|| ApiError::new(StatusCode::UNAUTHORIZED, MISSING_TOKEN_MESSAGE))?;
            let digest = TokenDigest::new(token.as_bytes());
            let actor = authenticate(&state, token, peer).await?;
            request.extensions_mut().insert(digest);
            actor
        }
    };
    if let Some(tenant) = &actor.tenant {
        state
            .throttles
            .admit_tenant(tenant, is_change(&request, route.as_str()), is_console)?;
    }
    // The file may give a global destination any name, and the provider names an account.
    let names = names.ok().filter(|names| {
        names
            .iter()
            .all(|(key, name)| matches!(key, "destination" | "account") || is_name(name))
    });
    let names = names.ok_or_else(|| {
        let advice = if route.as_str().ends_with("/{tenant}") {
            "; put any other text in `display_name`"
        } else {
            ""
        };
        ApiError::new(
            StatusCode::BAD_REQUEST,
            format!("{INVALID_NAME_MESSAGE}{advice}"),
        )
    })?;
    let tenant = names
        .iter()
        .find_map(|(key, name)| (key == "tenant").then_some(name));
    access::authorize(
        &actor,
        request.method(),
        route.as_str().trim_start_matches(PATH_PREFIX),
        tenant,
    )?;
    request.extensions_mut().insert(actor);
    Ok(next.run(request).await)
}
