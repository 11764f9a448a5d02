//! Reads and changes the handling of a tenant's events whose type has no route.

use hookgate_config::schema::Unmatched;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Control;
use super::call::{Call, ManagedBy, Outcome, etag};
use super::tenants::Edit;
use crate::host::worker::RouteCoverage;
use crate::model::document::TenantDocument;
use crate::problem::{ApiResult, Finding};
use crate::store::audit::AuditRecord;

/// The settings for all routes of a tenant.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RoutingSettings {
    /// The handling of events whose type has no route.
    pub unmatched: Option<Unmatched>,
}

/// The routing settings of a tenant.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TenantRouting {
    /// The tenant's own settings.
    pub settings: RoutingSettings,
    /// The values that apply where the tenant has none.
    pub defaults: RoutingSettings,
    /// One for each source at which an event of an unrouted type would park its key.
    pub warnings: Vec<Finding>,
}

impl TenantRouting {
    fn into_outcome(self, managed_by: ManagedBy) -> Outcome<Self> {
        Outcome {
            etag: etag(&self.settings),
            ..Outcome::new(self, managed_by)
        }
    }
}

fn settings_of(document: &TenantDocument) -> RoutingSettings {
    RoutingSettings {
        unmatched: document.unmatched,
    }
}

impl Control {
    pub fn route_coverage(&self, tenant: &str, document: &TenantDocument) -> RouteCoverage {
        let config = document.outline(|_| false).to_config(tenant);
        self.host.route_coverage(&self.with_shared_plugins(config))
    }

    pub(super) fn routing_of(&self, tenant: &str, document: &TenantDocument) -> TenantRouting {
        let coverage = self.route_coverage(tenant, document);
        let default = if coverage.skips_by_default {
            Unmatched::Skip
        } else {
            Unmatched::Park
        };
        let warnings = coverage.warnings.into_iter().map(|problem| Finding {
            field: String::new(),
            ..problem.into()
        });
        TenantRouting {
            settings: settings_of(document),
            defaults: RoutingSettings {
                unmatched: Some(default),
            },
            warnings: warnings.collect(),
        }
    }

    pub fn get_routing(&self, tenant: &str) -> ApiResult<Outcome<TenantRouting>> {
        let (document, managed_by) = self.document(tenant)?;
        Ok(self.routing_of(tenant, &document).into_outcome(managed_by))
    }

    pub fn put_routing(
        &self,
        call: &Call,
        tenant: &str,
        settings: RoutingSettings,
    ) -> ApiResult<Outcome<TenantRouting>> {
        self.edit(call, tenant, |document| {
            call.check(Some(&settings_of(document)))?;
            document.unmatched = settings.unmatched;
            let audit_object = format!("tenants/{tenant}/routing");
            Ok(Edit {
                outcome: self
                    .routing_of(tenant, document)
                    .into_outcome(ManagedBy::Api),
                audit: AuditRecord {
                    fields: vec!["unmatched".into()],
                    ..self.audit(&call.actor, "update", Some(tenant), audit_object)
                },
                checked: None,
            })
        })
    }
}
