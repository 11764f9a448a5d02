//! Reads the `[admin]` section: who may use the admin listener, and how commands reach it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use hookgate_config::problem::{KeyPath, Problems};
use hookgate_process::admin::{AdminAccess, AdminToken, TokenDirectories};

use super::file::{Admin, File};
use super::loader::Loader;

/// The address and token that commands use to reach a running worker.
#[derive(Debug)]
pub struct AdminEndpoint {
    /// The configured address of the admin listener.
    pub admin: SocketAddr,
    /// The directory of a parking file, in which its worker records the actual address.
    pub directory: Option<PathBuf>,
    /// The token that the listener requires, if any.
    pub token: Option<AdminToken>,
}

pub(super) fn read_access(admin: &Admin, loader: &mut Loader<'_>) -> AdminAccess {
    AdminAccess::new(admin.hosts.clone(), read_token(admin, loader))
}

fn read_token(admin: &Admin, loader: &mut Loader<'_>) -> Option<AdminToken> {
    let key_path = KeyPath::new(&["admin", "token"]);
    let value = loader.secret(&key_path, admin.token.as_ref()?)?;
    loader.ok_or_report(&key_path, AdminToken::new(value.expose()))
}

/// Reads how to reach the running worker. The only secret that is read is the token, and only if `with_token` is set.
pub(crate) fn load_endpoint(path: &Path, with_token: bool) -> Result<AdminEndpoint, Problems> {
    let load_result = Loader::load(path, |file: File, loader| {
        if with_token {
            loader.read_aws_proxy(file.aws.proxy.as_deref());
        }
        let parking = file.parking.directory(loader.directory);
        let directories = TokenDirectories {
            queue: None,
            parking: parking.filter(|_| file.outbox.is_none()),
            configuration: Some(loader.directory.to_owned()),
        };
        let token = with_token
            .then(|| read_token(&file.admin, loader).or_else(|| directories.worker_token()));
        Some(AdminEndpoint {
            admin: file.admin.listen,
            directory: directories.parking,
            token: token.flatten(),
        })
    });
    Ok(load_result?.settings)
}
