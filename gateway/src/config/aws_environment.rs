//! What a configuration needs of AWS: its own text, where that is in S3, and the secrets that it names.
//!
//! These are fetched first, and then read like files and variables. What cannot be fetched again keeps its last value.
//! Fetching blocks, so it is for plain threads. Where nothing names AWS, nothing is asked.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::time::Duration;

use hookgate_config::document::in_s3;
use hookgate_config::secret::AwsSecret;
use tokio::runtime::Runtime;

use super::secret::{Environment, ProcessEnvironment, SecretRef, SecretValue};
use super::{Settings, s3_cache};
use crate::aws::reader::{AwsReader, ReadError, ReadSession};
use crate::aws::s3::S3Object;
use crate::aws::{AwsSettings, secrets};

/// The time that AWS has for each answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// The reason that a secret has no value where none is fetched.
pub const OFFLINE: &str = "AWS is not asked offline";

/// The process's surroundings, and what was fetched from AWS.
#[derive(Default)]
pub struct AwsEnvironment {
    object: Option<S3Object>,
    text: LastValue<Vec<u8>>,
    secrets: BTreeMap<AwsSecret, LastValue<SecretValue>>,
    /// The secrets that got another value since [`Self::take_changed`].
    changed: BTreeSet<AwsSecret>,
    is_offline: bool,
    patience: Option<Duration>,
    to_s3: BlockingReader,
    to_secrets: BlockingReader,
}

/// The last value that was fetched, and the failure of the last attempt.
struct LastValue<T> {
    value: Option<T>,
    failure: Option<ReadError>,
}

impl<T> Default for LastValue<T> {
    fn default() -> Self {
        let (value, failure) = (None, None);
        Self { value, failure }
    }
}

impl<T> LastValue<T> {
    fn get(&self) -> Result<&T, String> {
        let failure = self.failure.as_ref();
        let why = || failure.map_or("it was not fetched".into(), ToString::to_string);
        self.value.as_ref().ok_or_else(why)
    }

    fn trouble(&self, place: &dyn std::fmt::Display) -> Option<String> {
        let why = self.failure.as_ref()?;
        Some(match self.value {
            Some(_) => format!("cannot read {place}, so what was read before holds: {why}"),
            None => format!("cannot read {place}: {why}"),
        })
    }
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
        let wanted: BTreeSet<_> = places.into_iter().filter_map(SecretRef::at_aws).collect();
        if wanted.is_empty() || self.is_offline {
            return;
        }
        let name = |secret: &'a AwsSecret| (secret.keeper, secret.name.as_str());
        let names = wanted.iter().copied().map(name).collect();
        let read = async |round: &ReadSession<'_>| secrets::read(round, names).await;
        let texts = self
            .to_secrets
            .run(&settings.secrets_at, self.patience, read);
        for secret in wanted {
            let text = texts.as_ref().and_then(|all| all[&name(secret)].as_ref());
            let value = text.map_err(ReadError::clone).and_then(|text| {
                let value = secret.value_in(text);
                value.map_err(|why| ReadError::Unfit(why.into()))
            });
            let held = self.secrets.entry(secret.clone()).or_default();
            held.failure = value.as_ref().err().cloned();
            if let Ok(value) = value
                && held.value.as_ref().map(SecretValue::expose) != Some(value.expose())
            {
                held.value = Some(value);
                self.changed.insert(secret.clone());
            }
        }
    }

    /// Forgets all secrets but these.
    pub fn keep<'a>(&mut self, places: impl Iterator<Item = &'a SecretRef>) {
        let kept: BTreeSet<_> = places.filter_map(SecretRef::at_aws).collect();
        self.secrets.retain(|secret, _| kept.contains(secret));
    }

    /// Returns the secrets that got another value since the last call.
    pub fn take_changed(&mut self) -> BTreeSet<AwsSecret> {
        std::mem::take(&mut self.changed)
    }

    /// Returns whether secrets are lacking through no fault of theirs: AWS did not answer, or refused them all.
    pub fn is_cut_off(&self) -> bool {
        let lacking = self.secrets.values().filter(|held| held.value.is_none());
        let mut failures = lacking.filter_map(|held| held.failure.as_ref());
        let is_refused = |failure: &&ReadError| matches!(failure, ReadError::Failed(_));
        let refused = failures.clone().filter(is_refused).count();
        failures.any(ReadError::passes) || (refused > 0 && refused == self.secrets.len())
    }

    /// Returns what the last attempts could not fetch, each with its reason.
    pub fn troubles(&self, file: &Path) -> impl Iterator<Item = String> {
        let secrets = self.secrets.iter();
        let secrets = secrets.filter_map(|(secret, held)| held.trouble(secret));
        let text = self.text.trouble(&file.display());
        text.into_iter().chain(secrets)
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
        let value = self.secrets.get(secret).ok_or(OFFLINE)?.get()?;
        Ok(SecretValue::new(value.expose().to_vec()))
    }
}

/// A reader on a runtime of its own, both made at the first use.
#[derive(Default)]
struct BlockingReader {
    runtime: Option<Runtime>,
    reader: Option<(AwsSettings, AwsReader)>,
}

impl BlockingReader {
    fn run<T>(
        &mut self,
        settings: &AwsSettings,
        patience: Option<Duration>,
        work: impl AsyncFnOnce(&ReadSession<'_>) -> T,
    ) -> Result<T, ReadError> {
        let runtime = match &mut self.runtime {
            Some(runtime) => runtime,
            none => {
                let mut builder = tokio::runtime::Builder::new_current_thread();
                let built = builder.enable_all().build();
                none.insert(built.map_err(|error| ReadError::Unfit(error.to_string()))?)
            }
        };
        runtime.block_on(async {
            let reader = match self.reader.take() {
                Some((made_for, reader)) if made_for == *settings => reader,
                _ => AwsReader::new(settings, patience.unwrap_or(PATIENCE)).await,
            };
            let (_, reader) = self.reader.insert((settings.clone(), reader));
            Ok(work(&reader.round().await?).await)
        })
    }
}

impl Drop for BlockingReader {
    fn drop(&mut self) {
        // Dropped as it is, a runtime waits for name lookups, and panics within a task.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
