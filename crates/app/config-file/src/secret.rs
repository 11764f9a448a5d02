//! Re-exports the types of [`hookgate_config::secret`], and reads Redis passwords.

use hookgate_redis::Password;

pub use hookgate_config::secret::{
    Environment, ProcessEnvironment, SecretRef, SecretRefs, SecretValue,
};

/// Reads a Redis password. Fails if the value is unavailable or is not UTF-8.
pub fn password(at: &SecretRef, from: &impl Environment) -> Result<Password, String> {
    let value = at.read(from)?.verbatim();
    if let Some(oddity) = value.lint_warning() {
        tracing::warn!("{at} looks wrong: {oddity}");
    }
    let text = std::str::from_utf8(value.expose());
    let text = text.map_err(|_| format!("{at} is not UTF-8 text"))?;
    Ok(Password::new(text))
}

/// The secrets of one source, by name. Most sources have one, for which a `BTreeMap` would allocate ten times as much.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SecretMap(Box<[(String, Vec<SecretRef>)]>);

impl SecretMap {
    /// Returns each secret's name and the references to its values, in the order of the names.
    pub fn entries(&self) -> &[(String, Vec<SecretRef>)] {
        &self.0
    }

    /// Returns the names.
    pub fn keys(&self) -> impl Iterator<Item = &String> {
        self.0.iter().map(|(name, _)| name)
    }

    /// Returns the references of each secret.
    pub fn values(&self) -> impl Iterator<Item = &Vec<SecretRef>> {
        self.0.iter().map(|(_, references)| references)
    }

    /// Returns the references of one secret.
    pub fn get(&self, name: &str) -> Option<&Vec<SecretRef>> {
        let index = self
            .0
            .binary_search_by_key(&name, |(name, _)| name.as_str());
        Some(&self.0[index.ok()?].1)
    }

    /// Returns whether the source has this secret.
    pub fn contains_key(&self, name: &str) -> bool {
        self.get(name).is_some()
    }
}

impl FromIterator<(String, Vec<SecretRef>)> for SecretMap {
    fn from_iter<I: IntoIterator<Item = (String, Vec<SecretRef>)>>(entries: I) -> Self {
        let mut entries: Box<[_]> = entries.into_iter().collect();
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        Self(entries)
    }
}
