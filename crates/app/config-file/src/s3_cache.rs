//! Detects a truncated configuration in S3, and keeps a local copy of the last valid configuration.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use hookgate_config::document::in_s3;
use hookgate_plugin_host::crypto;

use super::problem::io_reason;

/// The environment variable that sets the cache directory. This cannot be a configuration key, because the cache is
/// needed when the configuration cannot be read.
const DIRECTORY_VARIABLE: &str = "HOOKGATE_CONFIG_CACHE";

/// Returns whether the first line is `# begin`, which requires the last line to be `# end`.
pub fn has_begin_marker(text: &[u8]) -> bool {
    is_comment(non_blank_lines(text).next(), "begin")
}

/// Rejects text that is empty or lacks its `# end` marker. The marker is needed because TOML that is truncated between
/// two lines still parses.
pub(super) fn check_not_truncated(text: &[u8]) -> Result<(), &'static str> {
    match non_blank_lines(text).next_back() {
        None => Err("the S3 object is empty\nhint: upload the whole configuration"),
        last if has_begin_marker(text) && !is_comment(last, "end") => Err(
            "the S3 object is truncated: its first line is `# begin`, but its last is not `# end`\n\
             hint: upload the whole configuration",
        ),
        _ => Ok(()),
    }
}

/// Returns the lines that are not blank.
fn non_blank_lines(text: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text);
    let lines = text.split(|b| b"\r\n".contains(b)).map(<[u8]>::trim_ascii);
    lines.filter(|line| !line.is_empty())
}

fn is_comment(line: Option<&[u8]>, word: &str) -> bool {
    let comment = line.and_then(|line| line.strip_prefix(b"#"));
    comment.is_some_and(|text| text.trim_ascii().eq_ignore_ascii_case(word.as_bytes()))
}

/// The local copy of the configuration that a gateway most recently accepted.
pub struct LastGoodCopy {
    /// The path of the copy.
    pub path: PathBuf,
}

impl LastGoodCopy {
    /// Locates the copy of a configuration. Returns `None` if `file` is not an S3 URL.
    pub fn for_file(file: &Path) -> Option<Self> {
        let name = HEXLOWER.encode(&crypto::sha256(in_s3(file)?.as_bytes())[..8]);
        let directory = std::env::var_os(DIRECTORY_VARIABLE).filter(|named| !named.is_empty());
        let directory = PathBuf::from(directory.unwrap_or_else(|| "config-cache".into()));
        let path = directory.join(name).with_extension("toml");
        Some(Self { path })
    }

    /// Reads the copy. Returns `None` if it is missing or unreadable.
    pub fn read(&self) -> Option<Vec<u8>> {
        fs::read(&self.path).ok()
    }

    /// Replaces the copy atomically.
    pub fn write(&self, text: &[u8]) -> Result<(), String> {
        // The temporary file has a random name, because several gateways may share the directory.
        let temporary_path = self.path.with_extension(fastrand::u64(..).to_string());
        self.write_via_temporary(&temporary_path, text)
            .map_err(|error| {
                let _ = fs::remove_file(&temporary_path);
                let path = self.path.display();
                let reason = io_reason(&error);
                format!(
                    "cannot save the configuration's last good copy as {path}: {reason}\n\
                 hint: set {DIRECTORY_VARIABLE} to a directory that the gateway can write to"
                )
            })
    }

    fn write_via_temporary(&self, new: &Path, text: &[u8]) -> io::Result<()> {
        let directory = self.path.parent().unwrap_or(Path::new("."));
        let mut builder = DirBuilder::new();
        let mut options = File::options();
        builder.recursive(true).mode(0o700).create(directory)?;
        let mut file = options.write(true).create_new(true).mode(0o600).open(new)?;
        file.write_all(text)?;
        file.sync_all()?;
        fs::rename(new, &self.path)?;
        File::open(directory)?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_config_with_markers_is_rejected_if_truncated_at_any_position() {
        for (first, rest) in [
            ("# begin", "\n[a]\nb = 1\n\n# end"),
            ("\u{feff}\r\n #BEGIN", " \r\n[a]\r\n#  End"),
            ("# Begin", "\r[a]\r# end"),
        ] {
            let check_truncated_at =
                |at| check_not_truncated(format!("{first}{}", &rest[..at]).as_bytes());
            assert!(
                (0..rest.len()).all(|at| check_truncated_at(at).is_err()),
                "{first:?}"
            );
            assert_eq!(check_truncated_at(rest.len()), Ok(()));
        }
    }

    #[test]
    fn a_config_without_markers_is_rejected_only_when_blank() {
        assert_eq!(
            check_not_truncated(b"# begin with the server\n[server]\n"),
            Ok(())
        );
        assert!(check_not_truncated(b" \r\n").unwrap_err().contains("empty"));
    }
}
