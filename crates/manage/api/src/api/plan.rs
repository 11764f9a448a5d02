//! A plan is what a change does to events. A dry run returns its id, and a call that names the id fails if the plan has changed.

use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use hookgate_config::problem::{KeyPath, Problem};

use crate::operations::call::{Call, etag};
use crate::problem::{ApiError, ApiResult, Finding};

/// The header in which a response has the id of its plan.
pub const PLAN_HEADER: &str = "hookgate-plan";

/// The id of a plan that affects no events.
pub const EMPTY_PLAN: &str = "none";

#[derive(Default)]
pub(super) struct Plan {
    /// The facts that must still hold when the change is made.
    facts: Vec<String>,
    /// The descriptions of the effects.
    pub warnings: Vec<Finding>,
}

impl Plan {
    pub fn of_facts(facts: impl IntoIterator<Item = String>) -> Self {
        Self {
            facts: facts.into_iter().collect(),
            warnings: Vec::new(),
        }
    }

    /// Adds an effect that must stay exactly as `message` describes it.
    pub fn add(&mut self, message: String) {
        self.add_ongoing(message.clone(), message);
    }

    /// Adds an effect that also applies to later events, so that the numbers in `message` may grow while `fact` holds.
    pub fn add_ongoing(&mut self, fact: String, message: String) {
        self.facts.push(fact);
        self.note(message);
    }

    /// Describes events that the change leaves alone.
    pub fn note(&mut self, message: String) {
        let warning = Problem::error(KeyPath::default(), message);
        self.warnings.push(warning.into());
    }

    pub fn id(&self) -> String {
        if self.facts.is_empty() {
            EMPTY_PLAN.into()
        } else {
            etag(&self.facts).replace('"', "")
        }
    }

    /// Fails if the call names another plan.
    pub fn check(&self, call: &Call) -> ApiResult<()> {
        if call.plan.as_ref().is_none_or(|id| *id == self.id()) {
            return Ok(());
        }
        Err(ApiError::at(
            StatusCode::PRECONDITION_FAILED,
            "plan",
            "the affected events have changed, so nothing was done\nhint: repeat the dry run, and name its plan",
        ))
    }

    /// Adds the plan's id to a response.
    pub fn label(&self, mut response: Response) -> Response {
        if let Ok(id) = HeaderValue::try_from(self.id()) {
            response.headers_mut().insert(PLAN_HEADER, id);
        }
        response
    }
}
