//! Reads plugin and preset files, guarding against special files and oversized files.

use std::io::Read;
use std::path::Path;

use rustix::fs::{Mode, OFlags};

/// Maximum size of a plugin file in bytes. This is several times the size of a bundled language runtime.
const MAX_PLUGIN_BYTES: u64 = 128 << 20;
/// Maximum size of a preset file in bytes.
pub const MAX_PRESET_BYTES: u64 = 1 << 20;

/// Returns whether the path has the extension `.wasm`, ignoring case.
pub fn is_component(path: &Path) -> bool {
    has_extension(path, "wasm")
}

/// Returns whether the path has the extension `.json`, ignoring case.
pub fn is_preset(path: &Path) -> bool {
    has_extension(path, "json")
}

fn has_extension(path: &Path, kind: &str) -> bool {
    let extension = path.extension();
    extension.is_some_and(|extension| extension.eq_ignore_ascii_case(kind))
}

/// Reads a plugin or preset file, following symbolic links. Fails if the file exceeds the size limit, or if it is not a
/// regular file, because reading a special file could block forever.
pub fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let max = if is_component(path) {
        MAX_PLUGIN_BYTES
    } else {
        MAX_PRESET_BYTES
    };
    // Check before opening: opening a pipe without a writer would block, and opening a device can have side effects.
    if !std::fs::metadata(path)?.is_file() {
        return Err(not_regular_file_error());
    }
    let flags = OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let file = std::fs::File::from(rustix::fs::open(path, flags, Mode::empty())?);
    // Check again, because the file may have been replaced since the first check.
    let found = file.metadata()?;
    if !found.is_file() {
        return Err(not_regular_file_error());
    }
    let too_large = || {
        let message = format!("the file is larger than {} MiB", max >> 20);
        std::io::Error::new(std::io::ErrorKind::FileTooLarge, message)
    };
    if found.len() > max {
        return Err(too_large());
    }
    let mut bytes = Vec::with_capacity(usize::try_from(found.len()).unwrap_or_default());
    file.take(max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max {
        Err(too_large())
    } else {
        Ok(bytes)
    }
}

/// The error for a JSON file that is not UTF-8, such as the UTF-16 that PowerShell writes.
#[derive(Debug, thiserror::Error)]
#[error("line {line} is not UTF-8, which JSON requires; save the file as UTF-8")]
pub struct NotUtf8 {
    line: usize,
}

/// Returns the contents of a JSON file as a string, without a byte order mark.
pub fn json_text(bytes: &[u8]) -> Result<&str, NotUtf8> {
    let valid = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    // UTF-16 without a byte order mark can be valid UTF-8, but it contains NUL bytes, which JSON never does.
    let text = valid.split_once('\0').map_or(valid, |(before, _)| before);
    if text.len() < bytes.len() {
        let line = text.matches('\n').count() + 1;
        return Err(NotUtf8 { line });
    }
    Ok(text.trim_start_matches('\u{feff}'))
}

fn not_regular_file_error() -> std::io::Error {
    std::io::Error::new(
        std::io::ErrorKind::InvalidInput,
        "the path is not a regular file",
    )
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;

    use rustix::fs::{CWD, FileType, mknodat};

    use super::*;

    #[test]
    fn only_regular_files_and_their_symlinks_are_read_and_reads_never_block() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        mknodat(CWD, path("pipe.wasm"), FileType::Fifo, Mode::RWXU, 0).unwrap();
        symlink("pipe.wasm", path("link.wasm")).unwrap();
        symlink("/dev/zero", path("zero.wasm")).unwrap();
        let _socket = UnixListener::bind(path("socket.wasm")).unwrap();
        fs::create_dir(path("directory.wasm")).unwrap();
        for name in [
            "pipe.wasm",
            "link.wasm",
            "zero.wasm",
            "socket.wasm",
            "directory.wasm",
        ] {
            let rejection = read(&path(name)).unwrap_err();
            assert_eq!(
                rejection.to_string(),
                "the path is not a regular file",
                "{name}"
            );
        }
        fs::write(path("a.wasm"), "a").unwrap();
        symlink("a.wasm", path("b.wasm")).unwrap();
        assert_eq!(read(&path("b.wasm")).unwrap(), b"a");
    }

    #[test]
    fn non_utf8_json_is_reported_with_its_line() {
        for (bytes, line) in [
            (&b"\xff\xfe{\0}\0"[..], 1),
            (b"{\0}\0", 1),
            (b"\0{\0}", 1),
            (b"[\r\n\"caf\xe9\"]", 2),
        ] {
            assert_eq!(json_text(bytes).unwrap_err().line, line, "{bytes:?}");
        }
        assert_eq!(json_text("\u{feff}\"é\"".as_bytes()).unwrap(), "\"é\"");
    }

    #[test]
    fn files_larger_than_any_plugin_or_preset_are_rejected_unread() {
        let directory = tempfile::tempdir().unwrap();
        for (name, max) in [("a.wasm", MAX_PLUGIN_BYTES), ("a.json", MAX_PRESET_BYTES)] {
            let path = directory.path().join(name);
            // The file is sparse, so it uses no disk space.
            File::create(&path).unwrap().set_len(max + 1).unwrap();
            let rejection = read(&path).unwrap_err().to_string();
            assert!(
                rejection.contains("the file is larger than"),
                "{name}: {rejection}"
            );
        }
        File::create(directory.path().join("a.json"))
            .unwrap()
            .set_len(MAX_PRESET_BYTES)
            .unwrap();
        assert_eq!(
            read(&directory.path().join("a.json")).unwrap().len() as u64,
            MAX_PRESET_BYTES
        );
    }
}
