//! Asks before a change destroys or reroutes events. The question comes from a dry run, and the change names that run's plan.

use axum::http::Method;
use hookgate_api::{EMPTY_PLAN, Finding, PLAN_HEADER};
use maud::{Markup, Render, html};
use serde::de::DeserializeOwned;

use crate::client::{ApiCall, Problem, Result};
use crate::view::components::{confirmation, notice};
use crate::view::form::render_finding;
use crate::visit::{Visit, tenant_scoped_path, with_query};

/// The hidden field with the id of the plan that the visitor has seen.
pub(super) const FIELD: &str = "plan";

/// The effects of a change, as a dry run has found them.
pub(crate) struct Plan {
    pub id: String,
    pub warnings: Vec<Finding>,
}

impl Default for Plan {
    fn default() -> Self {
        Self {
            id: EMPTY_PLAN.into(),
            warnings: Vec::new(),
        }
    }
}

impl Plan {
    /// Returns one question for two changes.
    pub fn and(&self, other: &Self) -> Self {
        let mut both = Self {
            id: self.id.clone(),
            warnings: self.warnings.clone(),
        };
        if other.id != EMPTY_PLAN {
            both.id += &other.id;
            let is_new = |new: &&Finding| self.warnings.iter().all(|it| it.message != new.message);
            both.warnings
                .extend(other.warnings.iter().filter(is_new).cloned());
        }
        both
    }

    /// Returns whether the change affects events, and the submitted form does not confirm that yet.
    pub fn needs_confirmation(&self, visit: &Visit) -> bool {
        self.id != EMPTY_PLAN && visit.fields.get(FIELD) != Some(&self.id)
    }
}

/// Shows the question above a form that has not been saved.
impl Render for Plan {
    fn render(&self) -> Markup {
        html! {
            (notice("warn", "nothing has been saved yet, because this change affects events", Some("save again to confirm it")))
            @for warning in &self.warnings { (render_finding("warn", warning)) }
        }
    }
}

/// Returns the response to a dry run for the visit's tenant, and the id of its plan.
pub(super) async fn dry_run<T: DeserializeOwned>(
    visit: &Visit,
    call: ApiCall,
) -> Result<(T, String)> {
    let target = tenant_scoped_path(visit.tenant.as_deref(), &call.target) + "?dry_run=true";
    visit
        .client
        .send_for_header(ApiCall { target, ..call }, PLAN_HEADER)
        .await
}

/// Returns a call that fails unless its effects are those of the plan `id`.
pub(super) fn with_plan(method: Method, target: &str, id: &str) -> ApiCall {
    ApiCall::new(method, &with_query(target, &[(FIELD, id)]))
}

/// Returns a call that fails unless its effects are those that the submitted form confirms.
pub(super) fn confirmed(visit: &Visit, method: Method, target: &str) -> ApiCall {
    with_plan(
        method,
        target,
        visit.fields.get(FIELD).unwrap_or(EMPTY_PLAN),
    )
}

/// Words the API's rejection of an outdated plan for the console.
pub(super) fn explain(problem: Problem) -> Problem {
    if !problem.is_about_plan() {
        return problem;
    }
    let message = "nothing was changed, because the affected events are no longer those that you have confirmed";
    Problem::new(problem.status(), message).with_hint("read the question again")
}

/// Shows a question with its plan. `button` gets the plan's id. If the change would be rejected, shows the reason instead.
pub(super) fn question(
    label: &str,
    text: &str,
    plan: &Result<Plan>,
    button: impl FnOnce(&str) -> Markup,
) -> Markup {
    match plan {
        Ok(plan) => {
            let body = html! { @for warning in &plan.warnings { (render_finding("warn", warning)) } (button(&plan.id)) };
            confirmation(label, text, body)
        }
        Err(problem) => confirmation(label, "This is not possible now.", problem),
    }
}
