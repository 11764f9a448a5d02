//! The form in which clients get errors and warnings.

use hookgate_config::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An error or a warning about one field, in the words of `hookgate check`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Finding {
    /// The path of the field, such as `secrets.secret`. Empty if the finding concerns the whole object.
    pub field: String,
    /// The description of the problem.
    pub message: String,
    /// Advice on how to fix it.
    pub hint: Option<String>,
}

impl From<Problem> for Finding {
    fn from(problem: Problem) -> Self {
        Self {
            field: problem.path.to_string(),
            message: problem.what,
            hint: problem.hint,
        }
    }
}
