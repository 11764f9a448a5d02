//! The tokens that a process generates if `admin.token` is not set, and that local commands find in its directories.
//!
//! Each local store has a token, because processes that run separately may share only one directory. A token stays the
//! same across restarts.

use std::fs::{File, OpenOptions, Permissions};
use std::io::Read as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use ring::rand::{SystemRandom, generate};
use rustix::fs::OFlags;
use zeroize::Zeroizing;

use super::AdminToken;

/// The name of the file that holds a generated token.
pub const TOKEN_FILE: &str = "admin-listener.key";

/// The directory for the token of a container that has no local store. The images have it.
const RUNTIME_DIRECTORY: &str = "/run/hookgate";

const TOKEN_LENGTH: usize = 64;

const PRIVATE_MODE: u32 = 0o600;

/// The directories that may hold a generated token.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TokenDirectories {
    /// The directory of the embedded queue.
    pub queue: Option<PathBuf>,
    /// The directory of the parking file.
    pub parking: Option<PathBuf>,
    /// The directory of the configuration, which gets a token only if no other directory has one.
    pub configuration: Option<PathBuf>,
}

impl TokenDirectories {
    /// Returns the tokens for a listener, and creates the missing ones. There are none if no directory is writable.
    pub(super) fn open(&self) -> Vec<AdminToken> {
        let stores = self.queue.iter().chain(&self.parking);
        let mut tokens: Vec<_> = stores.filter_map(|store| open_own(store, true)).collect();
        for directory in self.fallbacks() {
            tokens.extend(open_own(directory, tokens.is_empty()));
        }
        tokens
    }

    /// Returns the token for a gateway's listener, if this user may read it.
    pub fn gateway_token(&self) -> Option<AdminToken> {
        self.find(self.queue.as_deref(), self.parking.as_deref())
    }

    /// Returns the token for a worker's listener, if this user may read it.
    pub fn worker_token(&self) -> Option<AdminToken> {
        self.find(self.parking.as_deref(), self.queue.as_deref())
    }

    fn fallbacks(&self) -> impl Iterator<Item = &Path> {
        std::iter::once(Path::new(RUNTIME_DIRECTORY)).chain(self.configuration.as_deref())
    }

    /// The other role's store comes last, because its token may be newer than the listener.
    fn find(&self, own_store: Option<&Path>, other_store: Option<&Path>) -> Option<AdminToken> {
        let mut directories = own_store
            .into_iter()
            .chain(self.fallbacks())
            .chain(other_store);
        directories.find_map(|directory| read(&options().open(directory.join(TOKEN_FILE)).ok()?))
    }
}

/// A command that root runs must neither follow a link nor wait for a pipe that the service has created.
fn options() -> OpenOptions {
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let mut options = OpenOptions::new();
    options.read(true).custom_flags(flags.bits().cast_signed());
    options
}

/// Returns `None` if the file is damaged, or if other users have access to it.
fn read(file: &File) -> Option<AdminToken> {
    let is_private = file.metadata().ok()?.mode() & 0o777 == PRIVATE_MODE;
    let mut value = Zeroizing::new([0; TOKEN_LENGTH]);
    (&*file).read_exact(&mut *value).ok()?;
    AdminToken::new(&*value).ok().filter(|_| is_private)
}

/// Reads the token in a file of this user, and replaces one that is unusable.
fn open_own(directory: &Path, should_create: bool) -> Option<AdminToken> {
    let file = options()
        .write(true)
        .create(should_create)
        .mode(PRIVATE_MODE)
        .open(directory.join(TOKEN_FILE))
        .ok()?;
    if file.metadata().ok()?.uid() != rustix::process::geteuid().as_raw() {
        return None;
    }
    // Processes that start together must get the same token.
    file.lock().ok()?;
    read(&file).or_else(|| {
        let random: [u8; TOKEN_LENGTH] = generate(&SystemRandom::new()).ok()?.expose();
        let value = Zeroizing::new(random.map(|byte| b"0123456789abcdef"[usize::from(byte % 16)]));
        file.set_permissions(Permissions::from_mode(PRIVATE_MODE))
            .ok()?;
        file.write_all_at(&*value, 0).ok()?;
        file.set_len(TOKEN_LENGTH as u64).ok()?;
        AdminToken::new(&*value).ok()
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn directories(root: &Path) -> TokenDirectories {
        TokenDirectories {
            queue: Some(root.join("data")),
            parking: Some(root.join("parking")),
            configuration: Some(root.to_owned()),
        }
    }

    fn accepts(tokens: &[AdminToken], sent: Option<AdminToken>) -> bool {
        let header = sent.unwrap().authorization();
        tokens.iter().any(|token| token.matches(&header))
    }

    #[test]
    fn commands_find_the_token_of_either_role_whichever_store_is_created_later() {
        for is_worker_first in [true, false] {
            let root = tempfile::tempdir().unwrap();
            let directories = directories(root.path());
            let first = directories.open();
            let store = if is_worker_first { "data" } else { "parking" };
            fs::create_dir(root.path().join(store)).unwrap();
            let mut roles = [first, directories.open()];
            roles.rotate_left(usize::from(is_worker_first));
            assert!(accepts(&roles[0], directories.gateway_token()));
            assert!(accepts(&roles[1], directories.worker_token()));
        }
    }

    #[test]
    fn a_token_is_kept_in_the_store_until_it_is_damaged_or_exposed() {
        let root = tempfile::tempdir().unwrap();
        let directories = directories(root.path());
        fs::create_dir(root.path().join("data")).unwrap();
        let path = root.path().join("data").join(TOKEN_FILE);
        let restart = || {
            assert!(accepts(&directories.open(), directories.gateway_token()));
            assert_eq!(path.metadata().unwrap().mode() & 0o777, PRIVATE_MODE);
            fs::read(&path).unwrap()
        };
        let first = restart();
        assert_eq!(restart(), first);
        assert!(!root.path().join(TOKEN_FILE).exists());
        fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        assert_ne!(restart(), first);
        fs::write(&path, "short").unwrap();
        assert_eq!(restart().len(), TOKEN_LENGTH);
    }

    #[test]
    fn a_missing_directory_or_a_link_gives_no_token() {
        let root = tempfile::tempdir().unwrap();
        assert!(directories(&root.path().join("missing")).open().is_empty());
        let other = tempfile::tempdir().unwrap();
        assert_eq!(directories(other.path()).open().len(), 1);
        let [target, link] = [&other, &root].map(|at| at.path().join(TOKEN_FILE));
        std::os::unix::fs::symlink(target, link).unwrap();
        assert!(directories(root.path()).open().is_empty());
        assert!(directories(root.path()).gateway_token().is_none());
    }
}
