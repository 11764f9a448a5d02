//! `hookgate send`: the sample of a source's plugin, signed with the source's secret, to a running gateway.
//!
//! Needs no signer per scheme: what is to be signed is what the plugin asks the host to verify. Reads the same
//! configuration as the gateway, so it needs its secrets; they are printed no more than the gateway does.

use std::io::{self, Write};
use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use http::Uri;
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;

use super::{ConfigFile, FAILED, OK, here};
use crate::clock::{Clock, SystemClock};
use crate::config::problem::nearest;
use crate::config::secret::Process;
use crate::config::{self, Loaded, Problems, Settings};
use crate::http::client::{self, ClientError, Destination, Reply};
use crate::http::tls;
use crate::plugin::registry::Registry;
use crate::plugin::sample::{self, Draft, Request, SampleError};
use crate::plugin::{Sandbox, SandboxError, Setup, WasmPlugin};
use crate::telemetry::Telemetry;

/// The most sources that are named to somebody who named one that is none.
const MOST_NAMED: usize = 20;

/// What to send, and where to.
#[derive(Debug, clap::Args)]
pub struct SendCommand {
    /// The source [default: the configuration's only one]
    #[arg(value_name = "TENANT/SOURCE")]
    source: Option<String>,
    /// The configuration that says how the source is verified
    #[command(flatten)]
    config: ConfigFile,
    /// The gateway's address, as http://HOST:PORT or https://HOST:PORT [default: where the configuration says that it listens]
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    /// The event's id; with --count, all deliveries have it [default: a new one for each]
    #[arg(long)]
    id: Option<String>,
    /// How often to send it, one after the other
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    count: u32,
    /// A file to send in the place of the sample's body, as it is
    #[arg(long, value_name = "FILE")]
    body: Option<PathBuf>,
    /// A header in the place of the sample's, or beside them; {id} and {timestamp} are filled in
    #[arg(long = "header", value_name = "NAME:VALUE", value_parser = header)]
    headers: Vec<(String, String)>,
}

fn header(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once(':').ok_or("it has no `:`")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

/// Why nothing was sent, or nothing came back.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error("{0}")]
    Config(Problems),
    #[error(transparent)]
    Sandbox(#[from] SandboxError),
    #[error("there is no source `{source}`\nhint: {hint}", source = .0, hint = .1)]
    NoSource(String, String),
    #[error("name the source to send to, as TENANT/SOURCE\nhint: {0}")]
    WhichSource(String),
    #[error("the source cannot work: {0}")]
    Unavailable(String),
    #[error("signing the sample: {0}")]
    Sample(#[from] SampleError),
    #[error("reading {}: {reason}", path.display())]
    Body { path: PathBuf, reason: io::Error },
    #[error("TLS: {0}")]
    Tls(String),
    #[error("`--to {0}` is no address\nhint: write it as http://HOST:PORT or https://HOST:PORT")]
    Address(String),
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("cannot write: {0}")]
    Output(#[from] io::Error),
}

/// Sends; 0 where every answer was a 2xx.
pub(super) fn run(send: &SendCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    match send.run(out) {
        Ok(true) => OK,
        Ok(false) => FAILED,
        Err(error) => {
            let _ = writeln!(err, "error: {error}");
            FAILED
        }
    }
}

/// A source as the gateway has it.
struct Target {
    /// Its name, as TENANT/SOURCE.
    source: String,
    plugin: Arc<WasmPlugin>,
    setup: Arc<Setup>,
    to: Destination,
    /// Ends the sandboxes' clock when it is dropped.
    _sandbox: Sandbox,
}

impl SendCommand {
    fn run(&self, out: &mut dyn Write) -> Result<bool, SendError> {
        let target = self.target()?;
        let body = self.body.as_deref().map(read).transpose()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let mut good = true;
        for _ in 0..self.count {
            let draft = self.draft(&target.source, body.clone());
            let request = sample::sign(&target.plugin, &target.setup, &draft)?;
            let (method, path) = (&request.method, request.shown_target());
            writeln!(out, "{method} {}{path}", target.to)?;
            let reply = runtime.block_on(post(&target.to, request))?;
            show(&reply, out)?;
            good &= reply.status.is_success();
        }
        Ok(good)
    }

    fn target(&self) -> Result<Target, SendError> {
        let loaded = config::load(&self.config.config, &Process).map_err(SendError::Config)?;
        let source = self.named(&loaded.settings)?;
        let sandbox = Sandbox::new(loaded.settings.plugin.clone())?;
        let (registry, _) = loaded.plugins(&sandbox);
        let (plugin, setup) = prepared(&source, &loaded, &registry)?;
        Ok(Target {
            source,
            plugin,
            setup,
            to: self.destination(&loaded.settings)?,
            _sandbox: sandbox,
        })
    }

    /// Returns the source that is meant, as TENANT/SOURCE.
    fn named(&self, settings: &Settings) -> Result<String, SendError> {
        let all = settings.sources.iter();
        let mut all: Vec<_> = all.map(|s| format!("{}/{}", s.tenant, s.name)).collect();
        match &self.source {
            Some(named) if all.contains(named) => Ok(named.clone()),
            Some(named) => Err(SendError::NoSource(named.clone(), known(named, all))),
            None if all.len() == 1 => Ok(all.remove(0)),
            None => Err(SendError::WhichSource(known("", all))),
        }
    }

    /// Returns where the gateway is, and how it is spoken to.
    fn destination(&self, settings: &Settings) -> Result<Destination, SendError> {
        let own = settings.tls.as_ref().map(tls::own_certificate);
        let Some(to) = &self.to else {
            let own = own.transpose();
            let own = own.map_err(|error| SendError::Tls(error.to_string()))?;
            return Ok(Destination {
                tls: own.map(|own| by_tls(Some(own))).transpose()?,
                ..here(settings.listen).into()
            });
        };
        let wrong = || SendError::Address(to.clone());
        let url: Uri = to.parse().map_err(|_| wrong())?;
        let is_tls = match url.scheme_str() {
            Some("http") => false,
            Some("https") => true,
            _ => return Err(wrong()),
        };
        let authority = url
            .authority()
            .filter(|_| url.path() == "/")
            .ok_or_else(wrong)?;
        let host = authority
            .host()
            .trim_start_matches('[')
            .trim_end_matches(']');
        let port = authority
            .port_u16()
            .unwrap_or(if is_tls { 443 } else { 80 });
        let found = (host, port).to_socket_addrs().ok();
        Ok(Destination {
            address: found.and_then(|mut all| all.next()).ok_or_else(wrong)?,
            authority: authority.clone(),
            // A certificate that cannot be read is no matter where another gateway is spoken to.
            tls: is_tls
                .then(|| by_tls(own.and_then(Result::ok)))
                .transpose()?,
        })
    }

    fn draft(&self, source: &str, body: Option<Bytes>) -> Draft {
        let id = self.id.clone();
        Draft {
            path: format!("/in/{source}"),
            id: id.unwrap_or_else(|| format!("send-{}", uuid::Uuid::now_v7())),
            now_ms: SystemClock.wall_ms(),
            headers: self.headers.clone(),
            body,
        }
    }
}

/// Returns a source's plugin, and what it is told.
fn prepared(
    source: &str,
    loaded: &Loaded,
    registry: &Registry,
) -> Result<(Arc<WasmPlugin>, Arc<Setup>), SendError> {
    let (tenants, _) = loaded.tenants(registry, &Process, &Telemetry::default(), None);
    let none = || SendError::Unavailable("`hookgate check` says why".into());
    let (tenant, name) = source.split_once('/').ok_or_else(none)?;
    let ready = tenants.find(tenant, name).ok_or_else(none)?.state.as_ref();
    let ready = ready.map_err(|state| SendError::Unavailable(state.reason.clone()))?;
    let plugin = registry.get(&ready.plugin.manifest().name);
    Ok((
        Arc::clone(plugin.ok_or_else(none)?),
        Arc::clone(&ready.setup),
    ))
}

fn read(path: &Path) -> Result<Bytes, SendError> {
    let bytes = std::fs::read(path).map_err(|reason| SendError::Body {
        path: path.into(),
        reason,
    })?;
    Ok(bytes.into())
}

fn by_tls(own: Option<CertificateDer<'static>>) -> Result<Arc<ClientConfig>, SendError> {
    let config = client::tls::config(own);
    let config = config.map_err(|error| SendError::Tls(error.to_string()))?;
    Ok(Arc::new(config))
}

/// Says which source was meant or, where none is near, which there are.
fn known(named: &str, mut all: Vec<String>) -> String {
    all.sort_unstable();
    let hint = nearest(named, "sources", all.iter().map(String::as_str));
    if all.len() <= MOST_NAMED || !hint.starts_with("sources: ") {
        return hint;
    }
    let more = all.len() - MOST_NAMED;
    format!("sources: {}, and {more} more", all[..MOST_NAMED].join(", "))
}

async fn post(to: &Destination, request: Request) -> Result<Reply, ClientError> {
    let Request {
        method,
        target,
        headers,
        body,
        tokens: _,
    } = request;
    client::deliver(to, &method, &target, &headers, body).await
}

/// Returns the status, the headers that say what became of the delivery, and the body.
fn show(reply: &Reply, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{}", reply.status)?;
    let tells = |name: &str| name.starts_with("hookgate-") || name == "retry-after";
    for (name, value) in &reply.headers {
        if tells(name.as_str()) {
            writeln!(out, "{name}: {}", String::from_utf8_lossy(value.as_bytes()))?;
        }
    }
    if !reply.body.is_empty() {
        writeln!(out, "{}", String::from_utf8_lossy(&reply.body).trim_end())?;
    }
    Ok(())
}
