//! Fetches a configuration from S3, and the secrets that it refers to from Secrets Manager and Parameter Store.
//!
//! The values are fetched in advance and then read through [`Environment`], like files and variables. If a refresh
//! fails, the previous value is kept. Fetching blocks, so it must not run on an async runtime's threads. No request is
//! sent unless the configuration is in S3 or refers to a secret in AWS.

use std::io;
use std::path::Path;
use std::time::Duration;

use hookgate_aws_client::AwsSettings;
use hookgate_aws_client::blocking::{BlockingReader, LastValue};
use hookgate_aws_client::reader::{ReadError, ReadSession};
use hookgate_aws_client::s3::S3Object;
use hookgate_aws_client::secret_cache::SecretCache;
use hookgate_config::document::in_s3;
use hookgate_config::secret::AwsSecret;

use super::secret::{Environment, ProcessEnvironment, SecretRef, SecretValue};
use super::{Settings, s3_cache};

/// The error for a secret in AWS that was not fetched because of `--offline`.
pub const OFFLINE_ERROR: &str = "AWS is not contacted with `--offline`";

/// The process's environment variables and files, plus the values fetched from AWS.
#[derive(Default)]
pub struct AwsEnvironment {
    object: Option<S3Object>,
    text: LastValue<Vec<u8>>,
    /// The secrets that were fetched.
    pub secrets: SecretCache,
    is_offline: bool,
    timeout: Option<Duration>,
    to_s3: BlockingReader,
}

impl AwsEnvironment {
    /// Creates an environment, and fetches the configuration's text if `file` is an S3 URL.
    pub fn with_config_text(file: &Path) -> Self {
        let mut environment = Self::default();
        environment.fetch_text(file);
        environment
    }

    /// Creates an environment, and fetches the secrets in `references` that are stored in AWS.
    pub fn with_secrets<'a>(
        settings: &Settings,
        references: impl IntoIterator<Item = &'a SecretRef>,
    ) -> Self {
        let mut fetched = Self::default();
        fetched.fetch_secrets(settings, references);
        fetched
    }

    /// Creates an environment with a custom timeout for each request to AWS.
    pub fn with_timeout(timeout: Duration) -> Self {
        Self {
            timeout: Some(timeout),
            ..Self::default()
        }
    }

    /// Disables fetching secrets from now on.
    pub fn go_offline(&mut self) {
        self.is_offline = true;
    }

    /// Fetches the configuration's text if `file` is an S3 URL and the object has changed.
    pub fn fetch_text(&mut self, file: &Path) {
        self.text.failure = in_s3(file).and_then(|path| self.read_object(path).err());
    }

    fn read_object(&mut self, path: &str) -> Result<(), ReadError> {
        let object = match &mut self.object {
            Some(object) => object,
            none => none.insert(S3Object::parse(path)?),
        };
        // The `[aws]` section is inside the object, so the region and endpoint can only come from the environment.
        let settings = AwsSettings::default();
        let timeout = self.timeout;
        let fetch_object = async |round: &ReadSession<'_>| object.read(round).await;
        if let Some(text) = self.to_s3.run(&settings, timeout, fetch_object)?? {
            self.text.value = Some(text);
        }
        Ok(())
    }

    /// Returns the current text of a configuration that is stored in S3.
    pub fn text(&self) -> Option<&[u8]> {
        self.text.value.as_deref()
    }

    /// Uses `text` instead of the S3 object's contents until the next fetch.
    pub fn set_text(&mut self, text: Vec<u8>) {
        (self.object, self.text.value) = (None, Some(text));
    }

    /// Fetches the secrets in `references` that are stored in AWS.
    pub fn fetch_secrets<'a>(
        &mut self,
        settings: &Settings,
        references: impl IntoIterator<Item = &'a SecretRef>,
    ) {
        if !self.is_offline {
            self.secrets
                .fetch(&settings.secrets_at, self.timeout, references);
        }
    }

    /// Returns a message, with the reason, for each item whose most recent fetch failed.
    pub fn problems(&self, file: &Path) -> impl Iterator<Item = String> {
        let text = self.text.describe_problem(&file.display());
        text.into_iter().chain(self.secrets.failures())
    }
}

impl Environment for AwsEnvironment {
    fn variable(&self, name: &str) -> Option<Vec<u8>> {
        ProcessEnvironment.variable(name)
    }

    fn file(&self, path: &Path) -> io::Result<Vec<u8>> {
        ProcessEnvironment.file(path)
    }

    fn object(&self) -> Result<Vec<u8>, String> {
        let text = self.text.get()?;
        s3_cache::check_not_truncated(text)?;
        Ok(text.clone())
    }

    fn aws_secret(&self, secret: &AwsSecret) -> Result<SecretValue, String> {
        self.secrets.get(secret).ok_or(OFFLINE_ERROR)?
    }
}
