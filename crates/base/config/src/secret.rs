//! Parses secret references such as `env:NAME`, and reads their values.
//!
//! A value is read, converted to a key and dropped. It never appears in the configuration, in a message or in debug
//! output, and its memory is zeroed before it is freed. Variables and files are accessed through [`Environment`], so
//! that tests can replace them.

mod aws;
mod lint;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};
use zeroize::Zeroizing;

use crate::problem::{file_hint, io_reason};

pub use aws::{AwsSecret, SecretService};

/// The end of the error message for text that is not a secret reference. The message does not quote the text, which may
/// be the secret itself.
const NOT_A_REFERENCE_MESSAGE: &str = "neither `env:NAME` nor `file:PATH`\n\
    hint: give a reference to the secret, never the secret itself\n\
    for AWS, write `secretsmanager:NAME`, `secretsmanager:NAME#key` or `ssm:NAME`";

/// Access to environment variables, files and values fetched from AWS.
pub trait Environment {
    /// Returns the value of an environment variable, or `None` if it is not set.
    fn variable(&self, name: &str) -> Option<Vec<u8>>;

    /// Reads the contents of a file.
    fn file(&self, path: &Path) -> io::Result<Vec<u8>>;

    /// Returns the contents of a configuration that is stored in S3.
    fn object(&self) -> Result<Vec<u8>, String> {
        Err("only the gateway can read its configuration from S3\nhint: specify a file or `env:NAME`".into())
    }

    /// Returns the value of a secret that is stored in AWS.
    fn aws_secret(&self, _secret: &AwsSecret) -> Result<SecretValue, String> {
        Err(
            "secrets in AWS can be referenced only in a configuration file\n\
            hint: pass the secret as `env:NAME` or `file:PATH`"
                .into(),
        )
    }

    /// Returns the value of a [`SecretRef::Stored`].
    fn stored_secret(&self, _index: usize) -> Option<Vec<u8>> {
        None
    }
}

/// The real environment variables and file system of this process.
#[derive(Debug, Clone, Copy, Default)]
pub struct ProcessEnvironment;

impl Environment for ProcessEnvironment {
    fn variable(&self, name: &str) -> Option<Vec<u8>> {
        std::env::var_os(name).map(std::ffi::OsString::into_encoded_bytes)
    }

    fn file(&self, path: &Path) -> io::Result<Vec<u8>> {
        std::fs::read(path)
    }
}

/// The value of a secret. `Debug` does not print it, and its memory is zeroed on drop.
pub struct SecretValue {
    bytes: Zeroizing<Vec<u8>>,
    /// The length of the value. Any further bytes are the trailing newline of an environment variable.
    length: usize,
}

impl SecretValue {
    /// Wraps the bytes of a secret.
    pub fn new(value: Vec<u8>) -> Self {
        Self {
            length: value.len(),
            bytes: Zeroizing::new(value),
        }
    }

    /// Wraps the value of an environment variable, and ignores one trailing newline. ECS and Kubernetes copy a secret
    /// that was stored from a file into the variable together with the file's newline.
    fn of_variable(value: Vec<u8>) -> Self {
        Self {
            length: length_without_newline(&value),
            bytes: Zeroizing::new(value),
        }
    }

    /// Returns the value with its trailing newline, if it came from an environment variable that has one. The other
    /// party may use the newline as part of the secret, so callers that can use several values should use both.
    pub fn with_newline(&self) -> Option<Self> {
        (self.length < self.bytes.len()).then(|| Self::new(self.bytes.to_vec()))
    }

    /// Restores the trailing newline of an environment variable. This is for passwords and access keys: a client can
    /// present only one value, and the server may have been given the same variable.
    #[must_use]
    pub fn verbatim(mut self) -> Self {
        self.length = self.bytes.len();
        self
    }

    /// Returns the secret's bytes, which must not be logged or printed.
    pub fn expose(&self) -> &[u8] {
        &self.bytes[..self.length]
    }

    /// Describes anything that an editor or shell probably added to the value, such as quotes or a byte order mark. The
    /// description never includes any part of the value.
    pub fn lint_warning(&self) -> Option<&'static str> {
        lint::check(self.expose())
    }
}

impl fmt::Debug for SecretValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretValue(withheld)")
    }
}

/// A reference to one value of a secret.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum SecretRef {
    /// The value is in this environment variable. One trailing newline is ignored; see [`SecretValue::with_newline`].
    Env(String),
    /// The value is in this file. One trailing newline is ignored.
    File(PathBuf),
    /// The value is in AWS Secrets Manager or Parameter Store.
    Aws(Box<AwsSecret>),
    /// The value was sent to the management API, and has this index among the secrets of its tenant. One trailing newline
    /// is ignored, as for a variable.
    Stored(usize),
}

/// The scheme of [`SecretRef::Stored`]. No path or URL starts with it.
const STORED_SCHEME: &str = "\0";

impl SecretRef {
    /// Parses `env:NAME`, `file:PATH`, `secretsmanager:NAME` or `ssm:NAME`.
    pub fn parse(text: &str) -> Option<Self> {
        let aws = |keeper, name| Some(Self::Aws(Box::new(AwsSecret::parse(keeper, name)?)));
        match text.split_once(':')? {
            (_, "") => None,
            ("env", name) => Some(Self::Env(name.to_owned())),
            ("file", path) => Some(Self::File(path.into())),
            ("secretsmanager", name) => aws(SecretService::SecretsManager, name),
            ("ssm", name) => aws(SecretService::Ssm, name),
            (STORED_SCHEME, index) => index.parse().ok().map(Self::Stored),
            _ => None,
        }
    }

    /// Returns the text that is parsed as [`Self::Stored`].
    pub fn stored_text(index: usize) -> String {
        format!("{STORED_SCHEME}:{index}")
    }

    /// Returns the AWS secret, if this refers to one.
    pub fn at_aws(&self) -> Option<&AwsSecret> {
        match self {
            Self::Aws(secret) => Some(secret),
            Self::Env(_) | Self::File(_) | Self::Stored(_) => None,
        }
    }

    /// Returns the file's path, if this refers to a file.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::File(path) => Some(path),
            Self::Env(_) | Self::Aws(_) | Self::Stored(_) => None,
        }
    }

    /// Returns a copy in which a relative file path is resolved against `directory`.
    #[must_use]
    pub fn below(&self, directory: &Path) -> Self {
        match self {
            Self::Env(_) | Self::Aws(_) | Self::Stored(_) => self.clone(),
            Self::File(path) => Self::File(directory.join(path)),
        }
    }

    /// Reads the value. The error is a message for the operator.
    pub fn read(&self, from: &(impl Environment + ?Sized)) -> Result<SecretValue, String> {
        match self {
            Self::Env(name) => from.variable(name).map(SecretValue::of_variable).ok_or_else(|| {
                format!("the environment variable {name} is not set\nhint: set the variable before starting the program")
            }),
            Self::File(path) => {
                let contents = from.file(path).map_err(|error| {
                    let path = path.display();
                    let reason = io_reason(&error);
                    format!("cannot read the file {path}: {reason}
hint: {}", file_hint(&error))
                })?;
                Ok(SecretValue::new(without_newline(contents)))
            }
            Self::Aws(secret) => {
                let value = from.aws_secret(secret);
                value.map_err(|cause| format!("cannot read {secret}: {cause}"))
            }
            Self::Stored(index) => from.stored_secret(*index).map(SecretValue::of_variable).ok_or_else(|| format!("the value is {NOT_A_REFERENCE_MESSAGE}")),
        }
    }
}

impl fmt::Display for SecretRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Env(name) => write!(f, "env:{name}"),
            Self::File(path) => write!(f, "file:{}", path.display()),
            Self::Aws(secret) => secret.fmt(f),
            Self::Stored(_) => f.write_str("the secret"),
        }
    }
}

fn without_newline(mut value: Vec<u8>) -> Vec<u8> {
    value.truncate(length_without_newline(&value));
    value
}

fn length_without_newline(value: &[u8]) -> usize {
    match value {
        [line @ .., b'\r', b'\n'] | [line @ .., b'\n'] => line.len(),
        _ => value.len(),
    }
}

impl<'de> Deserialize<'de> for SecretRef {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        Self::parse(&text)
            .ok_or_else(|| D::Error::custom(format!("the value is {NOT_A_REFERENCE_MESSAGE}")))
    }
}

/// References to all active values of a secret. There are several during a rotation.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SecretRefs(pub Vec<SecretRef>);

impl<'de> Deserialize<'de> for SecretRefs {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(SecretRefsVisitor)
    }
}

struct SecretRefsVisitor;

impl<'de> Visitor<'de> for SecretRefsVisitor {
    type Value = SecretRefs;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of secret references, such as [\"env:NAME\", \"file:PATH\"]")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<SecretRefs, A::Error> {
        let mut refs = Vec::new();
        while let Some(text) = list.next_element::<String>()? {
            let invalid_element = || {
                A::Error::custom(format!(
                    "an element of the list is {NOT_A_REFERENCE_MESSAGE}"
                ))
            };
            refs.push(SecretRef::parse(&text).ok_or_else(invalid_element)?);
        }
        if refs.is_empty() {
            return Err(A::Error::custom(
                "the list is empty\nhint: add a secret reference, such as [\"env:NAME\"]",
            ));
        }
        Ok(SecretRefs(refs))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_trailing_newline_of_a_variable_is_ignored_and_can_be_restored() {
        for (stored, expected) in [("a", "a"), ("a\n", "a"), ("a\r\n", "a"), ("a\n\n", "a\n")] {
            let value = SecretValue::of_variable(stored.into());
            assert_eq!(value.expose(), expected.as_bytes());
            assert_eq!(
                value.with_newline().as_ref().map(SecretValue::expose),
                (stored != expected).then_some(stored.as_bytes())
            );
            assert_eq!(value.verbatim().expose(), stored.as_bytes());
        }
    }
}
