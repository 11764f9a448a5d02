//! Finds passwords in the file that `passfile` names (see "The Password File" in the PostgreSQL manual).

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use hookgate_config::problem::io_reason;
use zeroize::Zeroizing;

use crate::url_error::UrlError;

/// Lines of the form `HOST:PORT:DATABASE:USER:PASSWORD`.
pub(crate) struct PasswordFile(Zeroizing<Vec<u8>>);

impl PasswordFile {
    /// Reads the file. Where psql would ignore the file, this fails, because the login would fail with a vaguer error.
    pub fn read(path: &Path) -> Result<Self, UrlError> {
        let unusable_error = |reason: String| {
            UrlError::Invalid(format!(
                "cannot use the `passfile` {}: {reason}",
                path.display()
            ))
        };
        let metadata =
            std::fs::metadata(path).map_err(|error| unusable_error(io_reason(&error)))?;
        if !metadata.is_file() {
            return Err(unusable_error("it is not a regular file".into()));
        }
        if metadata.permissions().mode() & 0o077 != 0 {
            return Err(unusable_error(
                "it has group or world access; restrict it with `chmod 600`".into(),
            ));
        }
        let text = std::fs::read(path).map_err(|error| unusable_error(io_reason(&error)))?;
        Ok(Self(Zeroizing::new(text)))
    }

    /// Returns the password in the first line that matches the host, port, database and user in `wanted`.
    pub fn find(&self, wanted: [&str; 4]) -> Option<Zeroizing<Vec<u8>>> {
        let lines = self.0.split(|&byte| byte == b'\n');
        let mut entries = lines.filter(|line| !line.starts_with(b"#"));
        let password = entries.find_map(|line| {
            let mut rest = line.strip_suffix(b"\r").unwrap_or(line);
            for value in wanted {
                let (text, next) = split_first_field(rest);
                if !rest.starts_with(b"*:") && text.as_slice() != value.as_bytes() {
                    return None;
                }
                rest = next?;
            }
            Some(split_first_field(rest).0)
        });
        password.filter(|password| !password.is_empty())
    }
}

/// Returns the first field without its escapes, and the text after its colon if it has one.
fn split_first_field(mut rest: &[u8]) -> (Zeroizing<Vec<u8>>, Option<&[u8]>) {
    let mut text = Zeroizing::new(Vec::with_capacity(rest.len()));
    loop {
        match rest {
            [] => return (text, None),
            [b':', next @ ..] => return (text, Some(next)),
            [b'\\', byte, next @ ..] | [byte, next @ ..] => {
                text.push(*byte);
                rest = next;
            }
        }
    }
}

#[cfg(test)]
mod tests;
