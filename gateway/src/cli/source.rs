//! Shared code for commands that act on a source of the file or of the API: resolves its name, and finds the gateway's address.

mod loading;

use hookgate_config_file::problem::nearest_name_hint;
use hookgate_config_file::settings::SourceSettings;
use hookgate_config_file::tls::TlsListener;
use hookgate_config_file::{LoadedConfig, Problems, Settings};
use hookgate_message::Name;
use hookgate_net::address::connectable;
use hookgate_net::client::endpoint::Endpoint;
use hookgate_plugin_host::SandboxError;
pub(super) use loading::ConfiguredSources;

use super::command_error::CommandError;
use super::stored_tenants;

/// Maximum number of sources listed in the hint for an unknown source.
const MAX_LISTED_SOURCES: usize = 20;

/// An error in selecting or loading a source, or in locating its gateway.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    #[error("{0}")]
    Config(Problems),
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error("there is no source `{source}`\nhint: {hint}", source = .0, hint = .1)]
    Unknown(String, String),
    #[error("specify the source to send to, as TENANT/SOURCE\nhint: {0}")]
    SourceRequired(String),
    #[error("the source is unavailable: {0}")]
    Unavailable(String),
    #[error("cannot read the tenants of the management API: {0}")]
    ControlStore(String),
    #[error("TLS: {0}")]
    Tls(String),
    #[error(
        "`--to {0}` is not a valid address\nhint: write it as http://HOST:PORT or https://HOST:PORT"
    )]
    Address(String),
}

impl SourceError {
    #[expect(
        clippy::needless_pass_by_value,
        reason = "this is an argument of `map_err`"
    )]
    fn control_store(error: CommandError) -> Self {
        Self::ControlStore(error.to_string())
    }
}

/// Returns a source's name as TENANT/SOURCE.
pub(super) fn full_name(source: &SourceSettings) -> String {
    format!("{}/{}", source.tenant, source.name)
}

/// Splits `TENANT/OWNER_SOURCE` into the tenant and `OWNER/SOURCE`. Returns `None` for any other name.
pub(super) fn split_shared_source(named: &str) -> Option<(Name, String)> {
    let (tenant, name) = named.split_once('/')?;
    let (owner, source) = Name::split_shared(name)?;
    Some((Name::new(tenant)?, format!("{owner}/{source}")))
}

/// Returns the selected source as TENANT/SOURCE: `named` if given, or else the only source. The API's sources count only if the
/// file has none.
pub(super) fn resolve_name(
    named: Option<&str>,
    loaded: &LoadedConfig,
) -> Result<String, SourceError> {
    let mut source_names: Vec<_> = loaded.settings.sources.iter().map(full_name).collect();
    let api_sources = match named {
        Some(named) => {
            stored_tenants::sources_of(loaded, named.split('/').next().unwrap_or_default())
        }
        None if source_names.is_empty() => stored_tenants::all_sources(loaded),
        None => Ok(Vec::new()),
    };
    source_names.extend(
        api_sources
            .map_err(SourceError::control_store)?
            .iter()
            .map(full_name),
    );
    match named {
        Some(named) if source_names.iter().any(|one| one == named) => Ok(named.into()),
        Some(named) => Err(SourceError::Unknown(
            named.into(),
            known_sources_hint(named, source_names),
        )),
        None if source_names.len() == 1 => Ok(source_names.remove(0)),
        None => Err(SourceError::SourceRequired(known_sources_hint(
            "",
            source_names,
        ))),
    }
}

/// Returns a hint that suggests a source with a similar name, or lists the sources if none is similar.
fn known_sources_hint(named: &str, mut all: Vec<String>) -> String {
    all.sort_unstable();
    let hint = nearest_name_hint(named, "sources", all.iter().map(String::as_str));
    if all.len() <= MAX_LISTED_SOURCES || !hint.starts_with("sources: ") {
        return hint;
    }
    let omitted = all.len() - MAX_LISTED_SOURCES;
    format!(
        "sources: {}, and {omitted} more",
        all[..MAX_LISTED_SOURCES].join(", ")
    )
}

/// Returns the endpoint at which the gateway receives deliveries: `to` if given, or else the configured listen address.
pub(super) fn gateway_endpoint(
    to: Option<&str>,
    settings: &Settings,
) -> Result<Endpoint, SourceError> {
    let certificate = settings.own_certificate(TlsListener::Ingress);
    let proxy_protocol = to.is_none()
        && settings.proxies.proxy_protocol
        && settings
            .proxies
            .ranges
            .contains(connectable(settings.listen).ip());
    let (url, certificate) = if let Some(to) = to {
        // `--to` may name a different gateway, so an unreadable local certificate is not an error.
        (to.to_owned(), certificate.ok().flatten())
    } else {
        let certificate = certificate.map_err(|error| SourceError::Tls(error.to_string()))?;
        let scheme = if certificate.is_some() {
            "https"
        } else {
            "http"
        };
        (
            format!("{scheme}://{}", connectable(settings.listen)),
            certificate,
        )
    };
    match Endpoint::from_url(&url, certificate) {
        Ok((destination, target)) if target == "/" => Ok(Endpoint {
            proxy_protocol,
            ..destination
        }),
        _ => Err(SourceError::Address(url)),
    }
}
