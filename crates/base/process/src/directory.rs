//! Creates directories that only the process's own user can access.

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

/// The file with the random id of a history or payload directory.
pub const STORE_ID_FILE: &str = "STORE-ID";

const OWNER_ONLY_MODE: u32 = 0o700;

/// Creates a directory and its missing parents with mode 0700, whatever the umask. A directory that already exists
/// keeps its mode, because the operator may have opened it to a backup job on purpose.
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    if path.as_os_str().is_empty() {
        return Ok(());
    }
    match (create_one(path), path.parent()) {
        (Err(error), Some(parent)) if error.kind() == io::ErrorKind::NotFound => {
            create_private_directory(parent)?;
            create_one(path)
        }
        (created, _) => created,
    }
}

fn create_one(path: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(OWNER_ONLY_MODE).create(path) {
        // The umask may also have removed permissions of the owner.
        Ok(()) if fs::metadata(path)?.permissions().mode() & OWNER_ONLY_MODE != OWNER_ONLY_MODE => {
            fs::set_permissions(path, Permissions::from_mode(OWNER_ONLY_MODE))
        }
        Err(_) if path.is_dir() => Ok(()),
        created => created,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn new_directories_are_private_and_existing_ones_keep_their_mode() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        fs::set_permissions(root, Permissions::from_mode(0o755)).unwrap();
        create_private_directory(&root.join("a/b")).unwrap();
        create_private_directory(root).unwrap();
        assert_eq!(mode(root), 0o755);
        assert_eq!(mode(&root.join("a")), 0o700);
        assert_eq!(mode(&root.join("a/b")), 0o700);
    }

    #[test]
    fn a_file_at_the_path_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = create_private_directory(file.path()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
    }
}
