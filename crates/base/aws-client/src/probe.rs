//! The results of the calls with which `check --live` tests permissions.

use std::error::Error;

use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use aws_smithy_runtime_api::client::result::SdkError;
use aws_smithy_types::error::metadata::ProvideErrorMetadata;
use hookgate_config::problem::{KeyPath, Problem};

/// A DynamoDB condition that is always false. A write with it tests the permission without changing anything.
pub const FALSE_CONDITION: &str = "attribute_exists(pk) AND attribute_not_exists(pk)";

/// The actions that have been tried on one resource.
#[derive(Debug)]
pub struct Probes {
    resource: String,
    allowed: Vec<&'static str>,
    errors: Vec<String>,
}

impl Probes {
    /// `resource` is its name in messages.
    pub fn new(resource: impl Into<String>) -> Self {
        Self {
            resource: resource.into(),
            allowed: Vec::new(),
            errors: Vec::new(),
        }
    }

    /// Records the result of an action, such as `s3:GetObject`.
    pub fn add(&mut self, action: &'static str, result: Result<(), impl std::fmt::Display>) {
        let resource = &self.resource;
        match result {
            Ok(()) => self.allowed.push(action),
            Err(error) => self
                .errors
                .push(format!("cannot call {action} on {resource}: {error}")),
        }
    }

    /// Records a call of the SDK. A request that is meant to fail, and gets one of the `expected` error codes, has been authorized.
    pub fn add_call<T, E>(
        &mut self,
        action: &'static str,
        result: Result<T, SdkError<E, HttpResponse>>,
        expected: &[&str],
    ) where
        E: ProvideErrorMetadata + Error + 'static,
    {
        let result = result.map(drop).or_else(|error| {
            let code = error.code().unwrap_or_default();
            if expected.iter().any(|expected| code.contains(expected)) {
                return Ok(());
            }
            let failure = crate::failure(&error);
            Err(format!("{failure}\nhint: {}", failure.hint()))
        });
        self.add(action, result);
    }

    /// Returns an error for each action that has failed, and a note that lists the others.
    pub fn problems(self, at: &KeyPath) -> Vec<Problem> {
        let errors = self.errors.into_iter();
        let mut problems: Vec<_> = errors
            .map(|error| Problem::error(at.clone(), error))
            .collect();
        if !self.allowed.is_empty() {
            let message = format!("allowed on {}: {}", self.resource, self.allowed.join(", "));
            problems.push(Problem::note(at.clone(), message));
        }
        problems
    }
}
