//! Collects problems and resolves secret references while a configuration file is converted to settings.

use std::collections::{HashMap, HashSet};
use std::hash::{Hash as _, Hasher};
use std::path::Path;

use hookgate_aws_client::AwsSettings;
use hookgate_aws_client::client::AccessKey;
use hookgate_aws_client::secret_cache::SecretCache;
use hookgate_config::document::{Document, Shape};
use hookgate_config::problem::{KeyPath, Problem, Problems, Severity};
use hookgate_config::secret::{AwsSecret, Environment, ProcessEnvironment, SecretRef, SecretValue};
use hookgate_destinations::http::Secret;
use hookgate_engine::reshape::script::Script;
use hookgate_net::proxy::Proxy;
use ring::digest::{Context, SHA256};

/// A configuration that was loaded without errors.
pub struct Loaded<T> {
    /// The validated settings.
    pub settings: T,
    /// The warnings found while loading.
    pub problems: Problems,
    /// The parsed document, which maps keys to line numbers.
    pub document: Document,
}

impl<T> Loaded<T> {
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Loaded<U> {
        Loaded {
            settings: convert(self.settings),
            problems: self.problems,
            document: self.document,
        }
    }
}

/// Where a [`Loader`] gets the values of secrets.
pub(super) enum SecretSource<'a> {
    /// From this process's environment and files, and from AWS when a secret is first needed.
    Fetch,
    /// Like `Fetch`, but secrets in AWS are skipped, with a note for each.
    Offline,
    /// From an environment that has already fetched the secrets in AWS.
    Given(&'a dyn Environment),
    /// Nowhere. All secrets are skipped without a problem.
    Skip,
    /// Like `Skip`, but transforms are loaded, and the template engine is compiled if it is needed.
    Preview,
}

/// The state for loading one configuration file.
pub(super) struct Loader<'a> {
    /// The directory against which relative paths are resolved.
    pub directory: &'a Path,
    /// The region, endpoint and proxy for requests to AWS. By default, the first two come from the environment.
    pub aws: AwsSettings,
    /// If secrets are skipped, the resulting settings are incomplete and must not be run.
    pub secrets: SecretSource<'a>,
    pub aws_secrets: SecretCache,
    /// The first error since this field was last cleared.
    pub first_error: Option<String>,
    /// A digest of the secret values that were read since this field was last replaced.
    pub fingerprint: Fingerprint,
    /// Compiled filters that can be used again, by their digests.
    pub filters: HashMap<u64, Script>,
    problems: Vec<Problem>,
    /// A database is validated once for each section that uses it, so the same problem can be found repeatedly.
    seen_problems: HashSet<Problem>,
}

/// Computes the SHA-256 digest of values that implement `Hash`.
pub(super) struct Fingerprint(Context);

impl Default for Fingerprint {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl Fingerprint {
    pub fn into_bytes(self) -> Vec<u8> {
        self.0.finish().as_ref().to_vec()
    }
}

impl Hasher for Fingerprint {
    fn write(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    fn finish(&self) -> u64 {
        let digest = self.0.clone().finish();
        u64::from_be_bytes(digest.as_ref().first_chunk().copied().unwrap_or_default())
    }
}

impl<'a> Loader<'a> {
    pub fn new(directory: &'a Path, secrets: SecretSource<'a>) -> Self {
        Self {
            directory,
            aws: AwsSettings::default(),
            secrets,
            aws_secrets: SecretCache::default(),
            first_error: None,
            filters: HashMap::new(),
            fingerprint: Fingerprint::default(),
            problems: Vec::new(),
            seen_problems: HashSet::new(),
        }
    }

    pub fn into_problems(self) -> Vec<Problem> {
        self.problems
    }

    /// Parses a file and converts it to settings with `make`. `make` may return `None` only if it has recorded an error
    /// or has skipped a secret.
    pub fn load<F: Shape, T>(
        path: &Path,
        make: impl FnOnce(F, &mut Loader<'_>) -> Option<T>,
    ) -> Result<Loaded<T>, Problems> {
        let mut problems = Problems::of(path);
        let Some((document, file)) = Document::read(path, &ProcessEnvironment, &mut problems)
        else {
            return Err(problems);
        };
        let mut loader = Loader::new(path.parent().unwrap_or(Path::new("")), SecretSource::Fetch);
        let settings = make(file, &mut loader);
        let mut found_problems = problems.none();
        found_problems.add_all(loader.problems);
        problems.extend_new(found_problems);
        document.locate(&mut problems);
        match settings {
            Some(settings) if !problems.has_errors() => Ok(Loaded {
                settings,
                problems,
                document,
            }),
            _ => Err(problems),
        }
    }

    pub fn error(&mut self, at: KeyPath, message: impl Into<String>) {
        self.add(Problem::error(at, message));
    }

    pub fn add(&mut self, problem: Problem) {
        if problem.severity == Severity::Error {
            self.first_error.get_or_insert_with(|| problem.to_string());
        }
        if self.seen_problems.insert(problem.clone()) {
            self.problems.push(problem);
        }
    }

    pub fn warn(&mut self, at: KeyPath, message: impl Into<String>) {
        self.add(Problem::warning(at, message));
    }

    /// Records a [`Problem::mistake`].
    pub fn mistake(&mut self, at: KeyPath, message: impl Into<String>) {
        self.add(Problem::mistake(at, message));
    }

    /// Records `message` as an error, if there is one.
    pub fn reject(&mut self, at: KeyPath, message: Option<&str>) {
        if let Some(description) = message {
            self.error(at, description);
        }
    }

    /// Returns the `Ok` value, or records the error and returns `None`.
    pub fn ok_or_report<T>(&mut self, at: &KeyPath, result: Result<T, impl ToString>) -> Option<T> {
        result
            .map_err(|message| self.error(at.clone(), message.to_string()))
            .ok()
    }

    /// Resolves a secret reference. Warns if the value contains characters that an editor or a shell probably added.
    pub fn secret(&mut self, at: &KeyPath, secret_ref: &SecretRef) -> Option<SecretValue> {
        let value = self.read(at, secret_ref)?;
        self.lint(at, secret_ref, &value);
        Some(value)
    }

    /// Like [`Self::secret`], but keeps the trailing newline of a variable. See [`SecretValue::verbatim`].
    pub fn password(&mut self, at: &KeyPath, secret_ref: &SecretRef) -> Option<SecretValue> {
        let value = self.read(at, secret_ref)?.verbatim();
        self.lint(at, secret_ref, &value);
        Some(value)
    }

    /// Reads a signing secret. Returns an empty list if the secret is unusable.
    pub fn signing_secrets(&mut self, at: &KeyPath, secret_ref: &SecretRef) -> Vec<Secret> {
        let value = self.secret(at, secret_ref);
        let secrets = value.and_then(|value| self.ok_or_report(at, decode_signing_secrets(&value)));
        secrets.unwrap_or_default()
    }

    fn lint(&mut self, at: &KeyPath, secret_ref: &SecretRef, value: &SecretValue) {
        if let Some(oddity) = value.lint_warning() {
            let hint = "save only the secret itself, encoded as UTF-8";
            self.warn(
                at.clone(),
                format!("{secret_ref} looks wrong: {oddity}\nhint: {hint}"),
            );
        }
    }

    /// Reads a secret from wherever its reference points.
    pub fn read(&mut self, at: &KeyPath, secret_ref: &SecretRef) -> Option<SecretValue> {
        let value = match (&self.secrets, secret_ref.at_aws()) {
            (SecretSource::Skip | SecretSource::Preview, _) => return None,
            (SecretSource::Given(environment), _) => {
                secret_ref.below(self.directory).read(*environment)
            }
            (SecretSource::Offline, Some(_)) => {
                let problem = Problem::warning(
                    at.clone(),
                    format!("{secret_ref} is not read with `--offline`"),
                );
                self.add(Problem {
                    severity: Severity::Note,
                    ..problem
                });
                return None;
            }
            (SecretSource::Fetch, Some(secret)) => self.fetch(secret_ref, secret),
            (_, None) => secret_ref.below(self.directory).read(&ProcessEnvironment),
        };
        let value = self.ok_or_report(at, value)?;
        value.expose().hash(&mut self.fingerprint);
        Some(value)
    }

    fn fetch(&mut self, secret_ref: &SecretRef, secret: &AwsSecret) -> Result<SecretValue, String> {
        let cache = &mut self.aws_secrets;
        let aws = &self.aws;
        // During an outage, wait for one timeout instead of one for each secret.
        if cache.get(secret).is_none() && !cache.is_unreachable() {
            // Use another thread, because a library user may call this from an async task, where the cache's runtime
            // cannot block.
            std::thread::scope(|scope| drop(scope.spawn(|| cache.fetch(aws, None, [secret_ref]))));
        }
        let skipped_error = || Err("AWS was unreachable for an earlier secret".into());
        let value = cache.get(secret).unwrap_or_else(skipped_error);
        value.map_err(|reason| format!("cannot read {secret_ref}: {reason}"))
    }

    /// Reads a destination's `proxy` key.
    pub fn proxy(&mut self, at: &KeyPath, text: &str) -> Option<Proxy> {
        let proxy = match SecretRef::parse(text) {
            Some(secret_ref) => Proxy::parse(
                &String::from_utf8_lossy(self.read(at, &secret_ref)?.expose()),
                &ProcessEnvironment,
            ),
            None => Proxy::parse(text, &ProcessEnvironment),
        };
        self.checked_proxy(at, text, proxy)
    }

    /// Reads `aws.proxy`. Call this before any secret is read from AWS.
    pub fn read_aws_proxy(&mut self, text: Option<&str>) {
        let key_path = KeyPath::new(&["aws", "proxy"]);
        self.aws.proxy = text.and_then(|text| {
            self.checked_proxy(&key_path, text, Proxy::from_setting(text, self.directory))
        });
    }

    fn checked_proxy(
        &mut self,
        at: &KeyPath,
        text: &str,
        proxy: Result<Proxy, impl ToString>,
    ) -> Option<Proxy> {
        let proxy = self.ok_or_report(at, proxy)?;
        self.problems.extend(proxy.warning(text, at.clone()));
        Some(proxy)
    }

    pub fn access_key(
        &mut self,
        at: &KeyPath,
        id: &str,
        secret_ref: &SecretRef,
    ) -> Option<AccessKey> {
        let value = self.password(at, secret_ref)?;
        let text = std::str::from_utf8(value.expose()).map_err(|_| "the secret is not valid UTF-8");
        Some(AccessKey {
            id: id.to_owned(),
            secret: self.ok_or_report(at, text)?.to_owned().into(),
        })
    }
}

/// Decodes a signing secret. A variable that ends in a newline yields one secret with the newline and one without it,
/// if both are valid, because the receiver may verify with either.
fn decode_signing_secrets(value: &SecretValue) -> Result<Vec<Secret>, String> {
    let untrimmed = value.with_newline();
    let untrimmed = untrimmed.and_then(|untrimmed| Secret::new(untrimmed.expose()).ok());
    match (untrimmed, Secret::new(value.expose())) {
        (None, Err(error)) => Err(error.to_string()),
        (untrimmed, trimmed) => Ok(untrimmed.into_iter().chain(trimmed.ok()).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An environment in which every variable has this value.
    struct Variables(&'static str);

    impl Environment for Variables {
        fn variable(&self, _: &str) -> Option<Vec<u8>> {
            Some(self.0.into())
        }

        fn file(&self, _: &Path) -> std::io::Result<Vec<u8>> {
            Err(std::io::ErrorKind::NotFound.into())
        }
    }

    #[test]
    fn a_secret_variable_with_a_trailing_newline_signs_with_each_valid_variant() {
        for (text, expected) in [
            ("sixteen-bytes-ok", Some(1)),
            ("sixteen-bytes-ok\n", Some(2)),
            ("fifteen-bytes-x\n", Some(1)),
            ("whsec_MDEyMzQ1Njc4OWFiY2RlZg==\n", Some(1)),
            ("short\n", None),
        ] {
            let value = SecretRef::Env("A".into()).read(&Variables(text)).unwrap();
            let count = decode_signing_secrets(&value).map(|secrets| secrets.len());
            assert_eq!(count.ok(), expected, "{text:?}");
        }
    }
}
