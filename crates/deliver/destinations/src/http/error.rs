//! The error for invalid settings of an HTTP destination.

/// The error returned when the settings or secrets of an HTTP destination are invalid.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// A secret is shorter than 16 bytes. Contains the secret's length.
    #[error(
        "the secret has {0} bytes, but at least 16 are required\n\
         hint: generate a secret with `echo whsec_$(openssl rand -base64 32)`"
    )]
    Short(usize),
    /// A secret starts with `whsec_`, but the rest is not valid base64.
    #[error("the secret starts with `whsec_`, but the rest is not valid base64")]
    NotBase64,
    /// The URL's host is not a public address, and private addresses are not allowed.
    #[error(
        "{0} is not a public address\n\
         hint: if this is intended, set `allow_private = true`, or add `--allow-private` to `--to`"
    )]
    Private(String),
}
