//! The route that validates a series of changes to one tenant, in which later changes depend on earlier ones.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use axum::body::Body;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use hookgate_config::schema::{DestinationSettings, RouteSettings, SourceSettings};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::effects::{self, Change};
use super::extract::{self, BODY_TIMEOUT, DryRun, MAX_BODY_BYTES};
use super::objects::AffectsEvents;
use super::plan::EMPTY_PLAN;
use super::state::ApiState;
use super::{former_tenant, reply};
use crate::follower::Awaited;
use crate::model::document::TenantDocument;
use crate::operations::Control;
use crate::operations::accounts::AccountPath;
use crate::operations::call::Call;
use crate::operations::objects::TenantObject;
use crate::operations::tenants::FormerTenant;
use crate::problem::{ApiError, ApiResult, Finding, ProblemDetails};

/// The maximum number of changes that one request validates.
pub const MAX_VALIDATED_CHANGES: usize = 1000;

pub(super) fn routes() -> OpenApiRouter<Arc<ApiState>> {
    OpenApiRouter::new().routes(routes!(validate_changes))
}

/// Changes to one tenant.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TenantChanges {
    /// Up to 1,000 changes in their order, of 2 MiB together.
    #[serde(default)]
    changes: Vec<TenantChange>,
}

/// One `PUT` or `DELETE`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TenantChange {
    /// The path below the tenant's, without percent-encoding: `limits`, `routing`, `sources/NAME`, `destinations/NAME`,
    /// `routes/NAME` or `accounts/OWNER/SOURCE/ACCOUNT`. It is empty for the tenant itself.
    path: String,
    /// The body of the `PUT`. Without it, the change is a `DELETE`.
    #[schema(value_type = Option<Object>)]
    settings: Option<Value>,
}

/// The results of the changes.
#[derive(Serialize, ToSchema)]
struct Validation {
    /// One item for each valid change, up to the first invalid one.
    items: Vec<ValidChange>,
    /// The response that the first invalid change would get.
    error: Option<ProblemDetails>,
}

/// A change that would succeed.
#[derive(Serialize, ToSchema)]
struct ValidChange {
    /// The problems that would not prevent it, and its effects on events.
    warnings: Vec<Finding>,
    /// The `Hookgate-Plan` of its dry run after the earlier changes.
    plan: String,
    /// The tenant's settings before the change, if the change may affect events.
    #[serde(skip)]
    effect: Option<(TenantDocument, Change)>,
}

fn parse<T: DeserializeOwned>(settings: &Value) -> ApiResult<T> {
    let body = settings.to_string();
    if body.len() > MAX_BODY_BYTES {
        return Err(ApiError::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "the settings must be at most 64 KiB",
        ));
    }
    extract::parse(body.as_bytes())
}

/// Runs the operations of the API on a draft of one tenant.
struct DraftRun<'a> {
    control: &'a Control,
    call: &'a Call,
    tenant: &'a str,
    former: FormerTenant,
}

fn object_effect<T: AffectsEvents + DeserializeOwned>(
    name: &str,
    settings: Option<&Value>,
) -> Option<Change> {
    match settings {
        Some(settings) => parse::<T>(settings).ok()?.replacement(name.into()),
        None => Some(T::deletion(name.into())),
    }
}

impl TenantChange {
    fn effect(&self) -> Option<Change> {
        let settings = self.settings.as_ref();
        match self.path.split_once('/').unwrap_or((&self.path, "")) {
            ("", _) => Change::of_tenant(&parse(settings?).ok()?),
            ("limits", _) => parse(settings?).ok().map(Change::PutLimits),
            ("routing", _) => parse(settings?).ok().map(Change::PutRouting),
            ("sources", name) => object_effect::<SourceSettings>(name, settings),
            ("destinations", name) => object_effect::<DestinationSettings>(name, settings),
            ("routes", name) => object_effect::<RouteSettings>(name, settings),
            _ => None,
        }
    }
}

impl DraftRun<'_> {
    fn change(&self, change: &TenantChange) -> ApiResult<Vec<Finding>> {
        let Self {
            control,
            call,
            tenant,
            former,
        } = *self;
        let segments: Vec<_> = change.path.splitn(4, '/').collect();
        Ok(match (&segments[..], change.settings.as_ref()) {
            ([""], Some(settings)) => {
                control
                    .put_tenant(call, tenant, &parse(settings)?, former)?
                    .warnings
            }
            (["limits"], Some(settings)) => {
                control
                    .put_limits(call, tenant, &parse(settings)?)?
                    .warnings
            }
            (["routing"], Some(settings)) => {
                control
                    .put_routing(call, tenant, parse(settings)?)?
                    .value
                    .warnings
            }
            (["sources", name], settings) => self.object::<SourceSettings>(name, settings)?,
            (["destinations", name], settings) => {
                self.object::<DestinationSettings>(name, settings)?
            }
            (["routes", name], settings) => self.object::<RouteSettings>(name, settings)?,
            (["accounts", owner, source, account], settings) => {
                let path = AccountPath::new(tenant.into(), (owner, source), (*account).into())?;
                match settings {
                    Some(_) => control.bind_account(call, &path)?.warnings,
                    None => control.unbind_account(call, &path)?.warnings,
                }
            }
            _ => return Err(ApiError::invalid("path", "there is no such change")),
        })
    }

    fn object<T: TenantObject>(
        &self,
        name: &str,
        settings: Option<&Value>,
    ) -> ApiResult<Vec<Finding>> {
        let Self {
            control,
            call,
            tenant,
            ..
        } = *self;
        Ok(match settings {
            Some(settings) => {
                control
                    .put_object::<T>(call, tenant, name, &parse(settings)?)?
                    .warnings
            }
            None => control.delete_object::<T>(call, tenant, name)?.warnings,
        })
    }

    fn validate(&self, changes: &[TenantChange]) -> ApiResult<Validation> {
        let mut validation = Validation {
            items: Vec::new(),
            error: None,
        };
        // A new tenant has no events.
        let exists = self.control.document(self.tenant).is_ok();
        for change in changes {
            let effect = change.effect().filter(|_| exists).and_then(|effect| {
                Some((
                    self.control.draft_document(self.call, self.tenant).ok()?,
                    effect,
                ))
            });
            match self.change(change) {
                Ok(warnings) => validation.items.push(ValidChange {
                    warnings,
                    plan: EMPTY_PLAN.into(),
                    effect,
                }),
                Err(error) if error.status().is_server_error() => return Err(error),
                Err(error) => {
                    validation.error = Some(error.into());
                    break;
                }
            }
        }
        Ok(validation)
    }
}

/// Validates changes as if each followed the earlier ones. The tenant need not exist, and nothing is saved.
#[utoipa::path(
    post, path = "/tenants/{tenant}/validate", tag = "tenants", request_body = TenantChanges,
    params(("tenant" = String, Path), DryRun),
    responses((status = OK, description = "The results", body = Validation)),
)]
async fn validate_changes(
    State(state): State<Arc<ApiState>>,
    Path(tenant): Path<String>,
    call: Call,
    body: Body,
) -> ApiResult<Response> {
    let body = extract::read_body(body, (2 << 20, "2 MiB"), BODY_TIMEOUT).await?;
    let TenantChanges { changes } = extract::parse(&body)?;
    if changes.len() > MAX_VALIDATED_CHANGES {
        let message = format!("the value must have at most {MAX_VALIDATED_CHANGES} entries");
        return Err(ApiError::invalid("changes", message));
    }
    // A plugin may just have been uploaded at another gateway.
    let plugins: BTreeSet<String> = changes
        .iter()
        .filter_map(|change| Some(change.settings.as_ref()?["plugin"].as_str()?.to_owned()))
        .collect();
    for plugin in plugins {
        state
            .follower
            .refresh_awaited(Awaited::Plugin(plugin))
            .await;
    }
    let former = former_tenant::find(&state, &tenant).await?;
    let call = Call {
        actor: call.actor,
        if_match: None,
        if_none_match: None,
        is_dry_run: true,
        plan: None,
        draft: Some(Mutex::default()),
    };
    let validation = state.change(call, &tenant, move |control, call, tenant| {
        DraftRun {
            control,
            call,
            tenant,
            former,
        }
        .validate(&changes)
    });
    let mut validation = validation.await?;
    for item in &mut validation.items {
        if let Some((document, change)) = item.effect.take() {
            let plan =
                Box::pin(effects::describe(&state, (&tenant, document), change, true)).await?;
            item.plan = plan.id();
            item.warnings.extend(plan.warnings);
        }
    }
    Ok(reply::json(StatusCode::OK, &validation))
}
