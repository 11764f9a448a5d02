//! Lists the problems for the management API.

use async_trait::async_trait;
use hookgate_api::{ProblemHost, ProblemList, ProblemRequest};

use super::TenantHost;

#[async_trait]
impl ProblemHost for TenantHost {
    async fn problems(&self, request: ProblemRequest) -> ProblemList {
        self.problems.find(request).await
    }

    fn has_global_routes(&self, tenant: &str) -> bool {
        self.problems.tenants.has_global_routes(tenant)
    }
}
