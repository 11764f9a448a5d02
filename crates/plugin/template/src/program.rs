//! The interface through which the worker runs filters, templates and transforms.

use std::path::Path;
use std::sync::Arc;

use crate::{Format, Input, Template};

/// One result of a program. A template has exactly one. A field that is `None` keeps the event's value.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Item {
    /// The body.
    pub body: Vec<u8>,
    /// The body's media type.
    pub content_type: Option<String>,
    /// The id.
    pub id: Option<String>,
    /// The event type.
    pub kind: Option<String>,
}

/// The failure of a program.
#[derive(Debug, PartialEq, Eq)]
pub struct ProgramError {
    /// The reason.
    pub message: String,
    /// Whether a busy machine may be the cause.
    pub is_temporary: bool,
}

impl From<String> for ProgramError {
    fn from(message: String) -> Self {
        Self {
            message,
            is_temporary: false,
        }
    }
}

/// A function of an event. It has no side effects, so a call may be repeated.
pub trait Program: Send + Sync {
    /// Compiles the code that the first call would otherwise have to compile. This method blocks.
    fn prepare(&self) {}

    /// Runs with the full limits, which can take seconds.
    fn run(&self, input: &Input) -> Result<Vec<Item>, ProgramError>;

    /// Runs for a few milliseconds at most. Returns `None` if that is not enough, or the program fails.
    fn run_briefly(&self, input: &Input) -> Option<Vec<Item>>;
}

/// The location of a transform's code.
#[derive(Debug, Clone, Copy)]
pub enum TransformSource<'a> {
    /// The name of a built-in transform.
    BuiltIn(&'a str),
    /// A WebAssembly component.
    File(&'a Path),
}

/// A transform with its options.
pub struct LoadedTransform {
    /// The program.
    pub program: Arc<dyn Program>,
    /// The SHA-256 digest of the component.
    pub digest: [u8; 32],
}

/// Creates programs that run in the WebAssembly sandbox.
pub trait ProgramLoader: Send + Sync {
    /// Compiles a transform, and lets it check its options, which are JSON. This method blocks.
    fn transform(
        &self,
        source: TransformSource<'_>,
        options: String,
    ) -> Result<LoadedTransform, String>;

    /// Returns a template, which is compiled at its first call.
    fn template(&self, source: &str, format: Format) -> Arc<dyn Program>;
}

fn single_item(text: String) -> Vec<Item> {
    vec![Item {
        body: text.into_bytes(),
        ..Item::default()
    }]
}

impl Program for Template {
    fn run(&self, input: &Input) -> Result<Vec<Item>, ProgramError> {
        Ok(single_item(self.render(input)?))
    }

    fn run_briefly(&self, input: &Input) -> Option<Vec<Item>> {
        self.render_briefly(input).map(single_item)
    }
}
