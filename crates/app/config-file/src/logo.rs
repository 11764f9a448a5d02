//! Reads the file of `api.portal_logo`.

use std::path::Path;

use hookgate_api::Logo;

use super::problem::{KeyPath, Problem, Problems};
use super::secret::Environment;

/// The maximum size of the file, in bytes.
const MAX_LOGO_BYTES: usize = 256 << 10;

fn load(path: &Path, environment: &impl Environment) -> Result<Logo, String> {
    // Reading a pipe or a device might never end.
    if path.metadata().is_ok_and(|file| !file.is_file()) {
        return Err("is not a regular file".into());
    }
    let content = environment
        .file(path)
        .map_err(|error| format!("cannot be read: {error}"))?;
    if content.len() > MAX_LOGO_BYTES {
        return Err(format!("is larger than {} KiB", MAX_LOGO_BYTES >> 10));
    }
    Logo::new(content).ok_or_else(|| "is not a PNG, JPEG, WebP or SVG image".into())
}

/// Returns the logo, or adds a warning. A logo is no reason to stop receiving events.
pub(super) fn read(
    path: &Path,
    environment: &impl Environment,
    problems: &mut Problems,
) -> Option<Logo> {
    match load(path, environment) {
        Ok(logo) => Some(logo),
        Err(reason) => {
            let message = format!(
                "the portal has no logo, because {} {reason}",
                path.display()
            );
            problems.add(Problem::warning(
                KeyPath::new(&["api", "portal_logo"]),
                message,
            ));
            None
        }
    }
}
