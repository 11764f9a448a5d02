//! The location of a payload store.

use std::fmt;
use std::path::{Path, PathBuf};

use hookgate_aws_client::AwsSettings;
use hookgate_message::ObjectLocation;
use hookgate_postgres_client::DatabaseSettings;

use crate::objects::is_valid_key;

/// The bucket that pointers name if the store is a directory.
const DIRECTORY_BUCKET: &str = "hookgate-payloads";

/// The bucket that pointers name if the store is a database.
const DATABASE_BUCKET: &str = "hookgate-database";

/// The maximum length of a prefix, which leaves room for the rest of a key within the 1,024 bytes that S3 allows.
const MAX_PREFIX_LENGTH: usize = 512;

/// Where the objects are stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PayloadLocation {
    /// Files below this directory.
    Directory(PathBuf),
    /// Objects in S3.
    S3 {
        /// The bucket's name.
        bucket: String,
        /// The start of every key. It is empty or ends with a slash.
        prefix: String,
        /// The region, endpoint and proxy.
        aws: Box<AwsSettings>,
    },
    /// Tables in the queue's database.
    Postgres {
        /// The name in `[databases.NAME]`.
        name: String,
        /// The database's settings, once its secrets have been read. Without them, every operation fails.
        database: Option<Box<DatabaseSettings>>,
    },
}

impl PayloadLocation {
    /// Parses `s3://BUCKET` or `s3://BUCKET/PREFIX`. The error describes the allowed form.
    pub fn from_s3_url(url: &str, aws: AwsSettings) -> Result<Self, &'static str> {
        let scheme_and_path = url
            .trim()
            .split_once("://")
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("s3"));
        let path = scheme_and_path
            .ok_or("the value is not an S3 URL\nhint: write it as \"s3://BUCKET/PREFIX\"")?
            .1
            .trim_end_matches('/');
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        if !is_valid_key(bucket) || bucket.bytes().any(|byte| byte.is_ascii_uppercase()) {
            return Err(
                "the bucket's name must consist of lower-case letters, digits, `-` and `.`",
            );
        }
        if !is_valid_key(path) || prefix.len() > MAX_PREFIX_LENGTH {
            return Err(
                "the prefix must have at most 512 letters, digits, `-`, `_` and `.`, with single slashes between its parts",
            );
        }
        Ok(Self::S3 {
            bucket: bucket.to_owned(),
            prefix: if prefix.is_empty() {
                String::new()
            } else {
                format!("{prefix}/")
            },
            aws: aws.into(),
        })
    }

    /// Returns the directory, or `None` if the store is not one.
    pub fn directory(&self) -> Option<&Path> {
        match self {
            Self::Directory(path) => Some(path),
            Self::S3 { .. } | Self::Postgres { .. } => None,
        }
    }

    /// Returns how a pointer names the object with this key.
    pub(crate) fn locate(&self, key: &str) -> ObjectLocation {
        let (bucket, prefix) = match self {
            Self::Directory(_) => (DIRECTORY_BUCKET, ""),
            Self::Postgres { .. } => (DATABASE_BUCKET, ""),
            Self::S3 { bucket, prefix, .. } => (&**bucket, &**prefix),
        };
        ObjectLocation {
            bucket: bucket.to_owned(),
            key: format!("{prefix}{key}"),
        }
    }
}

impl fmt::Display for PayloadLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            Self::S3 { bucket, prefix, .. } => write!(f, "s3://{bucket}/{prefix}"),
            Self::Postgres { name, .. } => write!(f, "the database `{name}`"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_forms_of_an_s3_url_are_parsed() {
        let parse_location = |url| {
            PayloadLocation::from_s3_url(url, AwsSettings::default()).map(|at| at.to_string())
        };
        for (url, expected) in [
            ("s3://b", "s3://b/"),
            ("s3://b/", "s3://b/"),
            (" S3://b.c/P/q// ", "s3://b.c/P/q/"),
        ] {
            assert_eq!(parse_location(url).as_deref(), Ok(expected));
        }
        for url in [
            "",
            "b/p",
            "https://b/p",
            "s3://",
            "s3:///p",
            "s3://B",
            "s3://b/../p",
            "s3://b//p",
            "s3://b/a b",
            "s3://b?x",
        ] {
            assert!(parse_location(url).is_err(), "{url}");
        }
    }
}
