//! Loads transforms, and the templates that must not run natively.
//!
//! They have the same kind of sandbox as providers, but a separate pool, so that they never take an instance from a delivery.

mod call;
mod runtime;

use std::path::PathBuf;
use std::sync::Arc;

use hookgate_template::Format;
use hookgate_template::program::{LoadedTransform, Program, ProgramLoader, TransformSource};

use crate::file;
use call::SandboxedProgram;
use runtime::TransformRuntime;

pub use runtime::BuiltInTransforms;

/// Creates programs that share one sandbox. The sandbox is created when the first component is compiled.
#[derive(Clone)]
pub struct TransformLoader(Arc<TransformRuntime>);

impl TransformLoader {
    /// `cache` and `runtimes` are as in [`SandboxLimits`](crate::SandboxLimits).
    pub fn new(
        built_in: &'static BuiltInTransforms,
        cache: Option<PathBuf>,
        runtimes: bool,
    ) -> Self {
        Self(Arc::new(TransformRuntime::new(built_in, cache, runtimes)))
    }
}

impl ProgramLoader for TransformLoader {
    fn transform(
        &self,
        source: TransformSource<'_>,
        options: String,
    ) -> Result<LoadedTransform, String> {
        let code = match source {
            TransformSource::BuiltIn(name) => self.0.built_in(name)?,
            TransformSource::File(path) => {
                let code = file::read(path)
                    .map_err(|error| error.to_string())
                    .and_then(|bytes| self.0.file(path, &bytes));
                code.map_err(|error| format!("cannot load {}: {error}", path.display()))?
            }
        };
        let digest = code.digest;
        let program = SandboxedProgram::new(Arc::clone(&self.0), Some(code), options);
        program.check().map_err(|error| {
            format!(
                "the transform rejects `transform_options`: {}",
                error.message
            )
        })?;
        Ok(LoadedTransform {
            program: Arc::new(program),
            digest,
        })
    }

    fn template(&self, source: &str, format: Format) -> Arc<dyn Program> {
        Arc::new(SandboxedProgram::new(
            Arc::clone(&self.0),
            None,
            serde_json::json!([format, source]).to_string(),
        ))
    }
}
