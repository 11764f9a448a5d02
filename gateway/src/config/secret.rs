//! Secrets as [`hookgate_config::secret`] reads them, and the passwords of Redis.

pub use hookgate_config::secret::{
    Environment, ProcessEnvironment, SecretRef, SecretRefs, SecretValue,
};

use crate::store::redis::Password;

/// Returns a password: the value as text, or why it cannot be had.
pub fn password(at: &SecretRef, from: &impl Environment) -> Result<Password, String> {
    let value = at.read(from)?;
    if let Some(oddity) = value.oddity() {
        tracing::warn!("{at} is odd: {oddity}");
    }
    let text = std::str::from_utf8(value.expose());
    let text = text.map_err(|_| format!("{at} is not text"))?;
    Ok(Password::new(text))
}
