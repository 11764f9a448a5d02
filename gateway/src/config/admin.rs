//! Who may ask the admin listener: the token's value, made into a key.

use super::LoadedConfig;
use super::problem::{KeyPath, Problem, Problems};
use super::secret::{Environment, SecretRef};
use crate::crypto::{Key, KeyForm};

impl LoadedConfig {
    /// Returns the admin listener's token; `None` where none is configured or, with a problem, where it is of no use.
    pub fn admin_token(&self, surroundings: &impl Environment) -> (Option<Key>, Problems) {
        let mut problems = self.problems.none();
        let path = KeyPath::new(&["admin", "token"]);
        let key = self.settings.admin_token.as_ref().and_then(|at| {
            if let Some(oddity) = at.read(surroundings).ok().and_then(|value| value.oddity()) {
                let what = format!("{at} is odd: {oddity}");
                problems.add(Problem::warning(path.clone(), what));
            }
            let key = token(at, surroundings);
            key.map_err(|what| problems.add(Problem::error(path.clone(), what)))
                .ok()
        });
        self.document.locate(&mut problems);
        (key, problems)
    }
}

/// Returns a token as it stands in a header, or why it cannot.
pub fn token(at: &SecretRef, surroundings: &impl Environment) -> Result<Key, String> {
    let value = at.read(surroundings)?;
    let is_text = value.expose().iter().all(u8::is_ascii_graphic);
    if !is_text {
        let what = "holds what a header cannot: letters, digits and signs without blanks are taken";
        return Err(format!("{at} {what}"));
    }
    Key::decode(KeyForm::Raw, value.expose(), false).map_err(|error| format!("{at}: {error}"))
}
