//! Loads the bearer token that protects the admin listener.

use hookgate_process::admin::AdminToken;

use super::LoadedConfig;
use super::problem::{KeyPath, Problem, Problems};
use super::secret::{Environment, SecretRef};

impl LoadedConfig {
    /// Reads the admin listener's token. Returns `None` if no token is configured, or `None` and an error if it is
    /// unusable.
    pub fn admin_token(&self, environment: &impl Environment) -> (Option<AdminToken>, Problems) {
        let mut problems = self.problems.none();
        let path = KeyPath::new(&["admin", "token"]);
        let key = self.settings.admin_token.as_ref().and_then(|at| {
            if let Some(oddity) = at
                .read(environment)
                .ok()
                .and_then(|value| value.lint_warning())
            {
                let message = format!("{at} looks wrong: {oddity}");
                problems.add(Problem::warning(path.clone(), message));
            }
            let key = token(at, environment);
            key.map_err(|message| problems.add(Problem::error(path.clone(), message)))
                .ok()
        });
        self.document.locate(&mut problems);
        (key, problems)
    }
}

/// Reads a token and checks that it is long enough and valid in an HTTP header.
pub fn token(at: &SecretRef, environment: &impl Environment) -> Result<AdminToken, String> {
    let value = at.read(environment)?;
    AdminToken::new(value.expose()).map_err(|error| format!("{at}: {error}"))
}
