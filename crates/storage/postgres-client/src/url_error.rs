//! The error for an invalid database URL. Its messages never include the URL, which may contain a password.

use std::path::PathBuf;

/// The error returned when a database URL is invalid.
#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    /// The scheme is neither `postgres` nor `postgresql`.
    #[error(
        "the URL must start with postgres://\nhint: use the form postgres://USER@HOST:5432/DATABASE"
    )]
    Scheme,
    /// The URL contains more than one `@`, so part of the password would be mistaken for the host.
    #[error(
        "the URL contains more than one `@`\nhint: write `@` in a user name or a password as %40"
    )]
    At,
    /// The PostgreSQL driver rejected the URL. Contains the driver's message.
    #[error("{0}\nhint: use the form postgres://USER@HOST:5432/DATABASE?sslmode=verify-full")]
    Invalid(String),
    /// The `sslrootcert` file is unreadable or contains no valid certificates.
    #[error("cannot use the `sslrootcert` file {}: {reason}\n\
        hint: specify a file that contains certificates in PEM format", path.display())]
    Roots {
        /// The path of the file.
        path: PathBuf,
        /// A description of the problem.
        reason: String,
    },
}
