//! Where secrets are, and how their values are had.
//!
//! A value is read, made into a key and forgotten; it never stands in the configuration, in a message or in
//! debug output, and its memory is overwritten before it is given back. What surrounds the process comes through [`Environment`], so that tests own it.

mod aws;
mod lint;

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};
use zeroize::Zeroizing;

use crate::problem::{file_hint, io_reason};

pub use aws::{AwsSecret, SecretService};

/// The end of what is said of a text that is no reference. The text may be the secret itself: it is not repeated.
const NO_REFERENCE: &str = "neither `env:NAME` nor `file:PATH`\n\
    hint: a secret itself never stands here, only where it is\n\
    for AWS, write `secretsmanager:NAME`, `secretsmanager:NAME#key` and `ssm:NAME`";

/// The environment and the files around the process.
pub trait Environment {
    /// Returns the environment variable's value, or none where it is not set.
    fn variable(&self, name: &str) -> Option<Vec<u8>>;

    /// Returns the file's bytes.
    fn file(&self, path: &Path) -> io::Result<Vec<u8>>;

    /// Returns the bytes of the configuration, where that is an object in S3.
    fn object(&self) -> Result<Vec<u8>, String> {
        Err("only the gateway reads S3\nhint: name a file, or `env:NAME`".into())
    }

    /// Returns the value of a secret that AWS keeps.
    fn aws_secret(&self, _secret: &AwsSecret) -> Result<SecretValue, String> {
        Err("secrets in AWS can be named only in a configuration file\n\
             hint: hand it over as `env:NAME` or `file:PATH`"
            .into())
    }
}

/// The process's own surroundings.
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

/// A secret's value. Shown nowhere.
pub struct SecretValue(Zeroizing<Vec<u8>>);

impl SecretValue {
    /// Takes the bytes.
    pub fn new(value: Vec<u8>) -> Self {
        Self(Zeroizing::new(value))
    }

    /// Returns the bytes.
    pub fn expose(&self) -> &[u8] {
        &self.0
    }

    /// Returns what an editor or a shell has most likely added to it, if anything. Never a part of the value.
    pub fn oddity(&self) -> Option<&'static str> {
        lint::of(self.expose())
    }
}

impl fmt::Debug for SecretValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretValue(withheld)")
    }
}

/// Where one value of a secret is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretRef {
    /// In this environment variable.
    Env(String),
    /// In this file, whose one trailing newline is no part of it.
    File(PathBuf),
    /// At AWS.
    Aws(Box<AwsSecret>),
}

impl SecretRef {
    /// Reads `env:NAME`, `file:PATH`, `secretsmanager:NAME` or `ssm:NAME`.
    pub fn parse(text: &str) -> Option<Self> {
        let aws = |keeper, name| Some(Self::Aws(Box::new(AwsSecret::parse(keeper, name)?)));
        match text.split_once(':')? {
            (_, "") => None,
            ("env", name) => Some(Self::Env(name.to_owned())),
            ("file", path) => Some(Self::File(path.into())),
            ("secretsmanager", name) => aws(SecretService::SecretsManager, name),
            ("ssm", name) => aws(SecretService::Ssm, name),
            _ => None,
        }
    }

    /// Returns the secret, where AWS keeps it.
    pub fn at_aws(&self) -> Option<&AwsSecret> {
        match self {
            Self::Aws(secret) => Some(secret),
            Self::Env(_) | Self::File(_) => None,
        }
    }

    /// Returns the reference with a path that starts at this directory.
    #[must_use]
    pub fn below(&self, directory: &Path) -> Self {
        match self {
            Self::Env(_) | Self::Aws(_) => self.clone(),
            Self::File(path) => Self::File(directory.join(path)),
        }
    }

    /// Returns the value, or why it cannot be had.
    pub fn read(&self, from: &impl Environment) -> Result<SecretValue, String> {
        match self {
            Self::Env(name) => from.variable(name).map(SecretValue::new).ok_or_else(|| {
                format!("the environment variable {name} is not set\nhint: set it before the program starts")
            }),
            Self::File(path) => {
                let read = from.file(path).map_err(|error| {
                    let (path, reason) = (path.display(), io_reason(&error));
                    format!("cannot read the file {path}: {reason}
hint: {}", file_hint(&error))
                })?;
                Ok(SecretValue::new(without_newline(read)))
            }
            Self::Aws(secret) => {
                let value = from.aws_secret(secret);
                value.map_err(|why| format!("cannot read {secret}: {why}"))
            }
        }
    }
}

impl fmt::Display for SecretRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Env(name) => write!(f, "env:{name}"),
            Self::File(path) => write!(f, "file:{}", path.display()),
            Self::Aws(secret) => secret.fmt(f),
        }
    }
}

fn without_newline(mut value: Vec<u8>) -> Vec<u8> {
    if value.last() == Some(&b'\n') {
        value.pop();
        if value.last() == Some(&b'\r') {
            value.pop();
        }
    }
    value
}

impl<'de> Deserialize<'de> for SecretRef {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        Self::parse(&text).ok_or_else(|| D::Error::custom(format!("it is {NO_REFERENCE}")))
    }
}

/// Where the active values of a secret are.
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
        f.write_str("a list of where its values are, such as [\"env:NAME\", \"file:PATH\"]")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<SecretRefs, A::Error> {
        let mut refs = Vec::new();
        while let Some(text) = list.next_element::<String>()? {
            let wrong = || A::Error::custom(format!("one of its values is {NO_REFERENCE}"));
            refs.push(SecretRef::parse(&text).ok_or_else(wrong)?);
        }
        if refs.is_empty() {
            return Err(A::Error::custom(
                "it has no values\nhint: name where one is, such as [\"env:NAME\"]",
            ));
        }
        Ok(SecretRefs(refs))
    }
}
