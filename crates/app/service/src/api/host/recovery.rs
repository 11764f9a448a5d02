//! Reads a source's recovery for the management API, and stores its requests.

use async_trait::async_trait;
use hookgate_api::{RecoveryHost, RecoveryHostError, RecoveryProblem, RecoveryStatus};
use hookgate_recovery::state::RecoveryState;

use super::TenantHost;

#[async_trait]
impl RecoveryHost for TenantHost {
    async fn recovery(
        &self,
        (tenant, name): (&str, &str),
        request: Option<(u64, bool)>,
    ) -> Result<RecoveryStatus, RecoveryHostError> {
        use RecoveryHostError::{Conflict, Unavailable};
        let gateway = self.gateway.upgrade().ok_or(Unavailable)?;
        let tenants = gateway.tenants.load_full();
        let source = tenants.find(tenant, name).ok_or(Conflict(
            "the source accepts no deliveries now\nhint: check that its tenant is not disabled",
        ))?;
        let recovery = source.policy.recovery.as_ref().ok_or(Conflict(
            "the source has no recovery\nhint: set its `recover`",
        ))?;
        let store = self
            .parking()
            .map_err(|_| Conflict("the gateway has no parking store, so it recovers nothing"))?;
        let now = gateway.clock.wall_ms();
        let name = format!("{tenant}/{name}");
        let add_request =
            |state: &mut RecoveryState| request.is_none_or(|request| state.request(request, now));
        let update_result = RecoveryState::update(
            &store.store(),
            (&name, &recovery.settings),
            now,
            add_request,
        )
        .await;
        let (state, is_added) = update_result.map_err(|_| Unavailable)?;
        if !is_added {
            return Err(Conflict(
                "a requested run has not finished yet\nhint: wait for it",
            ));
        }
        if request.is_some() {
            gateway.recovery_requests.send_replace(());
        }
        Ok(state.status)
    }

    fn recovery_problems(&self, tenant: Option<&str>) -> Vec<RecoveryProblem> {
        let gateway = self.gateway.upgrade();
        gateway
            .iter()
            .flat_map(|gateway| gateway.recovery_problems.list(tenant))
            .map(|(tenant, name, found)| RecoveryProblem {
                tenant: tenant.to_string(),
                name: name.to_string(),
                message: found.message,
            })
            .collect()
    }
}
