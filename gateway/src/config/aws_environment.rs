//! What a configuration needs of AWS: its own text, where that is in S3, and the secrets that it names.
//!
//! These are fetched first, and then read like files and variables. What cannot be fetched again keeps its last value.
//! Fetching blocks, so it is for plain threads. Where nothing names AWS, nothing is asked.

use std::io;
use std::path::Path;
use std::time::Duration;

use hookgate_config::document::in_s3;
use hookgate_config::secret::AwsSecret;
use hookgate_net::aws::AwsSettings;
use hookgate_net::aws::blocking::{BlockingReader, LastValue};
use hookgate_net::aws::reader::{ReadError, ReadSession};
use hookgate_net::aws::s3::S3Object;
use hookgate_net::aws::secret_cache::SecretCache;

use super::secret::{Environment, ProcessEnvironment, SecretRef, SecretValue};
use super::{Settings, s3_cache};

/// The reason that a secret has no value where none is fetched.
pub const OFFLINE: &str = "AWS is not asked offline";

/// The process's surroundings, and what was fetched from AWS.
#[derive(Default)]
pub struct AwsEnvironment {
    object: Option<S3Object>,
    text: LastValue<Vec<u8>>,
    /// The secrets that were fetched.
    pub secrets: SecretCache,
    is_offline: bool,
    patience: Option<Duration>,
    to_s3: BlockingReader,
}

impl AwsEnvironment {
    /// Fetches the configuration's text, where that is in S3.
    pub fn text_of(file: &Path) -> Self {
        let mut fetched = Self::default();
        fetched.fetch_text(file);
        fetched
    }

    /// Fetches those of these secrets that are at AWS.
    pub fn secrets_of<'a>(
        settings: &Settings,
        places: impl IntoIterator<Item = &'a SecretRef>,
    ) -> Self {
        let mut fetched = Self::default();
        fetched.fetch_secrets(settings, places);
        fetched
    }

    /// Makes one that gives AWS less time for each answer.
    pub fn within(patience: Duration) -> Self {
        Self {
            patience: Some(patience),
            ..Self::default()
        }
    }

    /// Has no secret fetched from now on.
    pub fn go_offline(&mut self) {
        self.is_offline = true;
    }

    /// Fetches the configuration's text, where that is in S3 and has changed.
    pub fn fetch_text(&mut self, file: &Path) {
        self.text.failure = in_s3(file).and_then(|path| self.read_object(path).err());
    }

    fn read_object(&mut self, path: &str) -> Result<(), ReadError> {
        let object = match &mut self.object {
            Some(object) => object,
            none => none.insert(S3Object::parse(path)?),
        };
        // `[aws]` stands in the object, so the environment alone can say where that is.
        let (settings, patience) = (AwsSettings::default(), self.patience);
        let read = async |round: &ReadSession<'_>| object.read(round).await;
        if let Some(text) = self.to_s3.run(&settings, patience, read)?? {
            self.text.value = Some(text);
        }
        Ok(())
    }

    /// Returns the text of a configuration in S3.
    pub fn text(&self) -> Option<&[u8]> {
        self.text.value.as_deref()
    }

    /// Puts a text in the place of the object's, until that is fetched again.
    pub fn hold(&mut self, text: Vec<u8>) {
        (self.object, self.text.value) = (None, Some(text));
    }

    /// Fetches those of these secrets that are at AWS.
    pub fn fetch_secrets<'a>(
        &mut self,
        settings: &Settings,
        places: impl IntoIterator<Item = &'a SecretRef>,
    ) {
        if !self.is_offline {
            self.secrets
                .fetch(&settings.secrets_at, self.patience, places);
        }
    }

    /// Returns what the last attempts could not fetch, each with its reason.
    pub fn troubles(&self, file: &Path) -> impl Iterator<Item = String> {
        let text = self.text.trouble(&file.display());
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
        s3_cache::check_whole(text)?;
        Ok(text.clone())
    }

    fn aws_secret(&self, secret: &AwsSecret) -> Result<SecretValue, String> {
        self.secrets.get(secret).ok_or(OFFLINE)?
    }
}
