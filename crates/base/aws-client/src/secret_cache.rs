//! The values of secret references that name Secrets Manager or Parameter Store.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use hookgate_config::secret::{AwsSecret, SecretRef, SecretValue};

use crate::blocking::{BlockingReader, LastValue};
use crate::reader::{ReadError, ReadSession};
use crate::{AwsSettings, secrets};

/// Secrets that were fetched from AWS. A secret that cannot be fetched again keeps its last value.
#[derive(Default)]
pub struct SecretCache {
    secrets: BTreeMap<AwsSecret, LastValue<SecretValue>>,
    /// The secrets whose value changed since [`Self::take_changed`].
    changed: BTreeSet<AwsSecret>,
    /// The settings with which `secrets` were fetched.
    origin: AwsSettings,
    reader: BlockingReader,
}

impl SecretCache {
    /// Fetches the references that name AWS and ignores the others. Blocks; see [`BlockingReader::run`].
    ///
    /// Values that were fetched with other `settings` are discarded, because the same name may have another value in
    /// another region or at another endpoint.
    pub fn fetch<'a>(
        &mut self,
        settings: &AwsSettings,
        wait_limit: Option<Duration>,
        references: impl IntoIterator<Item = &'a SecretRef>,
    ) {
        if self.origin != *settings {
            self.origin.clone_from(settings);
            self.secrets.clear();
        }
        let wanted_secrets: BTreeSet<_> = references
            .into_iter()
            .filter_map(SecretRef::at_aws)
            .collect();
        if wanted_secrets.is_empty() {
            return;
        }
        let name = |secret: &'a AwsSecret| (secret.keeper, secret.name.as_str());
        let names = wanted_secrets.iter().copied().map(name).collect();
        let read = async |round: &ReadSession<'_>| secrets::read(round, names).await;
        let texts = self.reader.run(settings, wait_limit, read);
        for secret in wanted_secrets {
            let text = texts.as_ref().and_then(|all| all[&name(secret)].as_ref());
            let value = text.map_err(ReadError::clone).and_then(|text| {
                let value = secret.value_in(text);
                value.map_err(|reason| ReadError::Unusable(reason.into()))
            });
            let cache_entry = self.secrets.entry(secret.clone()).or_default();
            cache_entry.failure = value.as_ref().err().cloned();
            if let Ok(value) = value
                && cache_entry.value.as_ref().map(SecretValue::expose) != Some(value.expose())
            {
                cache_entry.value = Some(value);
                self.changed.insert(secret.clone());
            }
        }
    }

    /// Returns a secret's value or the reason why it could not be read, or `None` if it was never requested.
    pub fn get(&self, secret: &AwsSecret) -> Option<Result<SecretValue, String>> {
        let value = self.secrets.get(secret)?.get();
        Some(value.map(|value| SecretValue::new(value.expose().to_vec())))
    }

    /// Returns whether the last fetch of some secret failed for a temporary reason, such as a timeout.
    pub fn is_unreachable(&self) -> bool {
        let mut failures = self
            .secrets
            .values()
            .filter_map(|last| last.failure.as_ref());
        failures.any(ReadError::is_transient)
    }

    /// Describes each secret whose last fetch failed.
    pub fn failures(&self) -> impl Iterator<Item = String> {
        self.secrets
            .iter()
            .filter_map(|(secret, last)| last.describe_problem(secret))
    }

    /// Removes every secret that `references` does not refer to.
    pub fn keep<'a>(&mut self, references: impl Iterator<Item = &'a SecretRef>) {
        let kept_secrets: BTreeSet<_> = references.filter_map(SecretRef::at_aws).collect();
        self.secrets
            .retain(|secret, _| kept_secrets.contains(secret));
    }

    /// Returns the secrets whose value has changed since the last call.
    pub fn take_changed(&mut self) -> BTreeSet<AwsSecret> {
        std::mem::take(&mut self.changed)
    }

    /// Returns whether any of the `needed` secrets are missing because AWS is unreachable or has rejected the requests
    /// for all of them. A problem with an individual secret does not count.
    pub fn is_cut_off<'a>(&self, needed: impl Iterator<Item = &'a SecretRef>) -> bool {
        let needed_secrets: BTreeSet<_> = needed.filter_map(SecretRef::at_aws).collect();
        let needed_secrets: Vec<_> = needed_secrets
            .into_iter()
            .filter_map(|secret| self.secrets.get(secret))
            .collect();
        let missing_secrets = needed_secrets
            .iter()
            .filter(|cached| cached.value.is_none());
        let mut failures = missing_secrets.filter_map(|cached| cached.failure.as_ref());
        let is_rejected = |failure: &&ReadError| matches!(failure, ReadError::Failed(_));
        let rejected = failures.clone().filter(is_rejected).count();
        failures.any(ReadError::is_transient) || (rejected > 0 && rejected == needed_secrets.len())
    }
}
