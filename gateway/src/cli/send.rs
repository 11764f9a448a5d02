//! `hookgate send`: signs the sample event of a source's plugin with the source's secret, and sends it to a running
//! gateway.
//!
//! No signing code per scheme is needed, because the command signs whatever the plugin passes to the host for
//! verification. The command reads the gateway's configuration and needs access to the source's secrets, unless it
//! asks the management API for a test event. Like the gateway, it never prints them.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use data_encoding::BASE64;
use hookgate_api::TestDelivery;
use hookgate_listeners::client::{self, ClientError};
use hookgate_message::escape;
use hookgate_net::client::endpoint::{BufferedResponse, Endpoint};
use hookgate_plugin_host::sample::{self, SampleError, SampleRequest, SampleValues};
use hookgate_process::clock::{Clock, SystemClock};
use http::{Method, StatusCode};
use serde_json::json;

use super::admin_client::runtime;
use super::api::{ApiClient, ObjectName, OptionalApi, parse, percent_encode};
use super::command_error::CommandError;
use super::history::write_json;
use super::source::{self, ConfiguredSources, SourceError};
use super::{ConfigFile, EXIT_FAILED, EXIT_OK, report_result};

/// The arguments of `send`.
#[derive(Debug, clap::Args)]
pub struct SendCommand {
    /// The source to send to [default: the only source in the configuration]
    #[arg(value_name = "TENANT/SOURCE")]
    source: Option<String>,
    /// The configuration that defines the source
    #[command(flatten)]
    config: ConfigFile,
    /// The gateway's address, as http://HOST:PORT or https://HOST:PORT [default: the listen address in the
    /// configuration]
    #[arg(long, value_name = "URL", conflicts_with_all = ["api", "token"])]
    to: Option<String>,
    #[command(flatten)]
    api: OptionalApi,
    /// Print one JSON object with `deliveries`
    #[arg(long)]
    json: bool,
    /// The event id, shared by all deliveries if --count is given [default: a new id for each delivery]
    #[arg(long)]
    id: Option<String>,
    /// Number of deliveries to send, one after another
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    count: u32,
    /// A file to send unchanged instead of the sample's body
    #[arg(long, value_name = "FILE")]
    body: Option<PathBuf>,
    /// Add a header, or replace one of the sample's headers; {id} and {timestamp} are substituted
    #[arg(long = "header", value_name = "NAME:VALUE", value_parser = header)]
    headers: Vec<(String, String)>,
}

fn header(text: &str) -> Result<(String, String), String> {
    let (name, value) = text
        .split_once(':')
        .ok_or("the header has no `:` between its name and value")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

/// An error that prevented sending a delivery or receiving its response.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error("signing the sample: {0}")]
    Sample(#[from] SampleError),
    #[error("reading {}: {reason}", path.display())]
    Body { path: PathBuf, reason: io::Error },
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Api(#[from] CommandError),
    #[error("cannot write the output: {0}")]
    Output(#[from] io::Error),
}

/// Sends the deliveries. Returns exit code 0 if every response had a 2xx status.
pub(super) fn run(send: &SendCommand, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let code = |is_accepted| if is_accepted { EXIT_OK } else { EXIT_FAILED };
    report_result(send.run(out).map(code), err)
}

impl SendCommand {
    fn run(&self, out: &mut dyn Write) -> Result<bool, SendError> {
        let body = self.body.as_deref().map(read).transpose()?;
        let api = self
            .to
            .is_none()
            .then(|| self.api.connect(&self.config.config));
        match api.transpose()?.flatten() {
            Some(api) => self.send_through_api(&api, body.as_deref(), out),
            None => self.send_directly(body.as_ref(), out),
        }
    }

    /// Calls `send` once for each delivery, and prints the results. `gateway` precedes each request's path.
    fn repeat(
        &self,
        gateway: &str,
        out: &mut dyn Write,
        mut send: impl FnMut() -> Result<TestDelivery, SendError>,
    ) -> Result<bool, SendError> {
        let mut deliveries = Vec::new();
        let mut are_accepted = true;
        for _ in 0..self.count {
            let delivery = send()?;
            are_accepted &= (200..300).contains(&delivery.status);
            if self.json {
                deliveries.push(delivery);
            } else {
                writeln!(
                    out,
                    "{}",
                    escape::line(&format!("{} {gateway}{}", delivery.method, delivery.target))
                )?;
                print_response(&delivery, out)?;
            }
        }
        if self.json {
            write_json(&json!({ "deliveries": deliveries }), out)?;
        }
        Ok(are_accepted)
    }

    /// Returns the API's path for the source, which a tenant with one source need not name.
    fn source_path(&self, api: &ApiClient) -> Result<String, SendError> {
        let required = || {
            SourceError::SourceRequired("`hookgate sources list TENANT` prints the names".into())
        };
        if let Some(name) = &self.source {
            return Ok(name
                .parse::<ObjectName>()
                .map_err(|_| required())?
                .path("sources"));
        }
        let sources =
            api.tenant_scoped_path(Some(api.own_tenant()?.ok_or_else(required)?), "sources")?;
        match api.get(&sources)?["items"].as_array().map(Vec::as_slice) {
            Some([only]) => Ok(format!(
                "{sources}/{}",
                percent_encode(only["name"].as_str().unwrap_or_default())
            )),
            _ => Err(required().into()),
        }
    }

    fn send_through_api(
        &self,
        api: &ApiClient,
        body: Option<&[u8]>,
        out: &mut dyn Write,
    ) -> Result<bool, SendError> {
        let path = format!("{}/test", self.source_path(api)?);
        let headers: Vec<_> = self
            .headers
            .iter()
            .map(|(name, value)| format!("{name}: {value}"))
            .collect();
        let request = json!({ "id": self.id, "headers": headers, "body_base64": body.map(|body| BASE64.encode(body)) });
        self.repeat("", out, || {
            Ok(parse(api.call(Method::POST, &path, &request)?)?)
        })
    }

    fn send_directly(&self, body: Option<&Bytes>, out: &mut dyn Write) -> Result<bool, SendError> {
        let mut loaded =
            hookgate_config_file::open(&self.config.config).map_err(SourceError::Config)?;
        let name = source::resolve_name(self.source.as_deref(), &loaded)?;
        // Drop the other sources, so that their secrets are not fetched.
        let all_sources = Arc::make_mut(&mut loaded.settings.sources);
        all_sources.retain(|source| source::full_name(source) == name);
        let sources = ConfiguredSources::new(&loaded)?;
        let source = sources.get(&name)?;
        let gateway_endpoint = source::gateway_endpoint(self.to.as_deref(), &loaded.settings)?;
        let runtime = runtime()?;
        self.repeat(&gateway_endpoint.to_string(), out, || {
            let values = self.sample_values(&name, body.cloned());
            let request = sample::sign(&source.plugin, &source.setup, &values)?;
            Ok(TestDelivery {
                method: request.method.to_string(),
                target: request.shown_target(),
                ..delivery_from_response(&runtime.block_on(post(&gateway_endpoint, request))?)
            })
        })
    }

    fn sample_values(&self, source: &str, body: Option<Bytes>) -> SampleValues {
        let id = self.id.clone();
        SampleValues {
            path: format!("/in/{source}"),
            id: id.unwrap_or_else(|| format!("send-{}", uuid::Uuid::now_v7())),
            now_ms: SystemClock.wall_ms(),
            headers: self.headers.clone(),
            body,
        }
    }
}

fn read(path: &Path) -> Result<Bytes, SendError> {
    let bytes = std::fs::read(path).map_err(|reason| SendError::Body {
        path: path.into(),
        reason,
    })?;
    Ok(bytes.into())
}

pub(super) async fn post(
    to: &Endpoint,
    request: SampleRequest,
) -> Result<BufferedResponse, ClientError> {
    let SampleRequest {
        method,
        target,
        headers,
        body,
        tokens: _,
    } = request;
    client::deliver(to, &method, &target, &headers, body).await
}

/// Returns the parts of a delivery that its response has.
fn delivery_from_response(reply: &BufferedResponse) -> TestDelivery {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let delivery = reply.headers.get("hookgate-delivery");
    TestDelivery {
        delivery: delivery.map(|id| text(id.as_bytes())).unwrap_or_default(),
        status: reply.status.as_u16(),
        headers: (reply.headers.iter())
            .map(|(name, value)| format!("{name}: {}", text(value.as_bytes())))
            .collect(),
        body: text(&reply.body),
        ..TestDelivery::default()
    }
}

/// Prints the response's status, its `hookgate-*` and `retry-after` headers, and its body.
pub(super) fn show(reply: &BufferedResponse, out: &mut dyn Write) -> io::Result<()> {
    print_response(&delivery_from_response(reply), out)
}

fn print_response(delivery: &TestDelivery, out: &mut dyn Write) -> io::Result<()> {
    match StatusCode::from_u16(delivery.status) {
        Ok(status) => writeln!(out, "{status}")?,
        Err(_) => writeln!(out, "{}", delivery.status)?,
    }
    for header in &delivery.headers {
        if header.starts_with("hookgate-") || header.starts_with("retry-after:") {
            writeln!(out, "{}", escape::line(header))?;
        }
    }
    if !delivery.body.is_empty() {
        // Escape the body, because the response to a handshake echoes text from the request.
        writeln!(out, "{}", escape::lines(delivery.body.trim_end()))?;
    }
    Ok(())
}
