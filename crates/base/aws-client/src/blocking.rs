//! Reads from AWS in synchronous code, such as while a configuration is loaded.

use std::time::Duration;

use tokio::runtime::Runtime;

use crate::AwsSettings;
use crate::reader::{AwsReader, ReadError, ReadSession};

/// The default timeout of each request to AWS.
const WAIT_LIMIT: Duration = Duration::from_secs(5);

/// An [`AwsReader`] with a private Tokio runtime. Both are created on first use.
#[derive(Default)]
pub struct BlockingReader {
    runtime: Option<Runtime>,
    reader: Option<(AwsSettings, AwsReader)>,
}

impl BlockingReader {
    /// Runs `work` and blocks until it finishes. `wait_limit` limits each request, and defaults to 5 seconds.
    /// It takes effect on the first call, and again when `settings` change.
    ///
    /// # Panics
    ///
    /// Panics if called from an asynchronous task.
    pub fn run<T>(
        &mut self,
        settings: &AwsSettings,
        wait_limit: Option<Duration>,
        work: impl AsyncFnOnce(&ReadSession<'_>) -> T,
    ) -> Result<T, ReadError> {
        let runtime = match &mut self.runtime {
            Some(runtime) => runtime,
            none => {
                let mut builder = tokio::runtime::Builder::new_current_thread();
                let build_result = builder.enable_all().build();
                none.insert(build_result.map_err(|error| ReadError::Unusable(error.to_string()))?)
            }
        };
        runtime.block_on(async {
            let reader = match self.reader.take() {
                Some((cached_settings, reader)) if cached_settings == *settings => reader,
                _ => AwsReader::new(settings, wait_limit.unwrap_or(WAIT_LIMIT)).await,
            };
            let (_, reader) = self.reader.insert((settings.clone(), reader));
            Ok(work(&reader.session().await?).await)
        })
    }
}

impl Drop for BlockingReader {
    fn drop(&mut self) {
        // Simply dropping a runtime would wait for pending DNS lookups, and would panic inside an asynchronous task.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// The last value that was fetched, and the failure of the last attempt.
pub struct LastValue<T> {
    /// The last value that was read.
    pub value: Option<T>,
    /// The error of the last attempt, if it failed.
    pub failure: Option<ReadError>,
}

impl<T> Default for LastValue<T> {
    fn default() -> Self {
        let value = None;
        let failure = None;
        Self { value, failure }
    }
}

impl<T> LastValue<T> {
    /// Returns the last value, or the reason why there is none.
    pub fn get(&self) -> Result<&T, String> {
        let failure = self.failure.as_ref();
        let reason =
            || failure.map_or("the value has not been fetched".into(), ToString::to_string);
        self.value.as_ref().ok_or_else(reason)
    }

    /// Describes the failure of the last attempt to read `location`, if it failed.
    pub fn describe_problem(&self, location: &dyn std::fmt::Display) -> Option<String> {
        let reason = self.failure.as_ref()?;
        Some(match self.value {
            Some(_) => {
                format!("cannot read {location}, so the previous value stays in use: {reason}")
            }
            None => format!("cannot read {location}: {reason}"),
        })
    }
}
