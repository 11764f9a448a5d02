//! Reads the parameters of a `service` (see "The Connection Service File" in the PostgreSQL manual).

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

use hookgate_config::problem::io_reason;
use hookgate_config::secret::Environment;
use zeroize::Zeroizing;

use crate::parameters::Parameters;
use crate::url_error::UrlError;

/// The default of `PGSYSCONFDIR` in Debian's build of libpq.
const SYSTEM_DIRECTORY: &str = "/etc/postgresql-common";

/// Replaces `service` with those parameters of the service that are not yet set. The user's file is searched first.
pub(crate) fn expand(
    parameters: &mut Parameters,
    environment: &dyn Environment,
) -> Result<(), UrlError> {
    let Some(name) = parameters.take("service") else {
        return Ok(());
    };
    let path_in = |variable: &str| {
        let value = environment.variable(variable)?;
        (!value.is_empty()).then(|| PathBuf::from(OsString::from_vec(value)))
    };
    let service_file = path_in("PGSERVICEFILE");
    let user_file = service_file.clone();
    let user_file = user_file.or_else(|| Some(path_in("HOME")?.join(".pg_service.conf")));
    let system = path_in("PGSYSCONFDIR").unwrap_or_else(|| SYSTEM_DIRECTORY.into());
    let mut searched_paths = Vec::new();
    for path in user_file
        .into_iter()
        .chain([system.join("pg_service.conf")])
    {
        let unusable_error = |reason: String| {
            UrlError::Invalid(format!(
                "cannot use the `service` file {}: {reason}",
                path.display()
            ))
        };
        let text = Zeroizing::new(match environment.file(&path) {
            Ok(text) => text,
            Err(error)
                if error.kind() == ErrorKind::NotFound && service_file.as_ref() != Some(&path) =>
            {
                Vec::new()
            }
            Err(error) => return Err(unusable_error(io_reason(&error))),
        });
        if add_section(&text, &name, parameters).map_err(unusable_error)? {
            return Ok(());
        }
        searched_paths.push(path.display().to_string());
    }
    Err(UrlError::Invalid(format!(
        "the `service` \"{name}\" is not defined in {}",
        searched_paths.join(" or ")
    )))
}

/// Adds the parameters in the section `name`, and returns whether there is such a section. Errors do not quote the
/// line, which may contain a password.
fn add_section(text: &[u8], name: &str, parameters: &mut Parameters) -> Result<bool, String> {
    let header = format!("[{name}]");
    let lines = text.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii);
    let mut lines = lines.zip(1_usize..);
    if !lines.any(|(line, _)| line.starts_with(header.as_bytes())) {
        return Ok(false);
    }
    for (line, number) in lines.take_while(|(line, _)| !line.starts_with(b"[")) {
        if line.is_empty() || line.starts_with(b"#") {
            continue;
        }
        let mut key_and_value = line.splitn(2, |&byte| byte == b'=');
        let key = key_and_value
            .next()
            .and_then(|key| str::from_utf8(key).ok());
        let key = key.filter(|key| key.bytes().all(|c| c.is_ascii_lowercase() || c == b'_'));
        match key.zip(key_and_value.next()) {
            Some(("service", _)) => return Err(format!("line {number} names another service")),
            Some((key, value)) => parameters.add(key, value),
            None => return Err(format!("line {number} does not have the form NAME=VALUE")),
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests;
