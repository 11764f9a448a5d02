//! Locates the management API, and sends requests to it.

use std::io::Write;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use hookgate_api::{PLAN_HEADER, WARNINGS_HEADER};
use hookgate_config_file::api::read_token;
use hookgate_config_file::secret::{Environment, ProcessEnvironment, SecretRef};
use hookgate_config_file::tls::TlsListener;
use hookgate_listeners::client::{ListenerKind, send_to};
use hookgate_message::escape;
use hookgate_net::address::connectable;
use hookgate_net::client::endpoint::Endpoint;
use hookgate_process::admin::AdminToken;
use http::{HeaderName, HeaderValue, Method, Request, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cli::admin_client::{load_running_config, runtime};
use crate::cli::command_error::{CommandError, Result};
use crate::cli::is_consumer;
use crate::cli::plan::{PLAN_CHANGED, PlanArgs};

const URL_VARIABLE: &str = "HOOKGATE_API_URL";
const TOKEN_VARIABLE: &str = "HOOKGATE_API_TOKEN";

/// The time that one request may take. A test of a destination includes that destination's timeout.
const TIMEOUT: Duration = Duration::from_mins(2);

/// The options that locate the API.
#[derive(Debug, clap::Args)]
pub struct ApiAddress {
    /// The URL of the management API [default: $HOOKGATE_API_URL, or else the address in the configuration]
    #[arg(long, value_name = "URL")]
    api: Option<String>,
    /// The API's token, as env:NAME or file:PATH [default: $HOOKGATE_API_TOKEN, or else the configuration's admin token]
    #[arg(long, value_name = "WHERE")]
    token: Option<String>,
}

/// The options of a command that uses the API only on request.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("api", |arg| arg.help("Use the management API at this URL [default: $HOOKGATE_API_URL, if there is no hookgate.toml and no --config]")),
    mut_arg("token", |arg| arg.help("Use the management API with this token, as env:NAME or file:PATH [default: $HOOKGATE_API_TOKEN]")),
)]
pub struct OptionalApi {
    #[command(flatten)]
    pub(in crate::cli) address: ApiAddress,
}

/// The options of all commands that call the API.
#[derive(Debug, clap::Args)]
pub struct ApiOptions {
    #[command(flatten)]
    pub(in crate::cli) address: ApiAddress,
    /// Print the API's response as JSON
    #[arg(long)]
    json: bool,
}

pub(in crate::cli) struct ApiClient {
    pub endpoint: Endpoint,
    /// The path up to and including `/api/v1`.
    base: String,
    token: AdminToken,
    /// The tenant of the token, once it has been read.
    own_tenant: OnceLock<Option<String>>,
    json: bool,
}

/// A successful response.
pub(in crate::cli) struct ApiResponse {
    pub body: Value,
    pub etag: Option<HeaderValue>,
    /// The id of the change's plan.
    pub plan: Option<String>,
}

fn load_token(reference: &SecretRef, environment: &impl Environment) -> Result<AdminToken> {
    let token_result = read_token(reference, environment);
    token_result
        .map(|(token, _)| token)
        .map_err(|error| CommandError::Absent(format!("the API's token cannot be used: {error}")))
}

fn env_variable(name: &str) -> Option<String> {
    std::env::var(name)
        .ok()
        .filter(|value| !value.trim().is_empty())
}

/// Encodes a segment of a path, or a value in a query.
pub(in crate::cli) fn percent_encode(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Appends the parameters that have a value to a path.
pub(in crate::cli) fn with_query<'a>(
    path: &str,
    parameters: impl IntoIterator<Item = (&'a str, Option<String>)>,
) -> String {
    let pair =
        |(name, value): (&str, Option<String>)| Some(format!("{name}={}", percent_encode(&value?)));
    let pairs: Vec<_> = parameters.into_iter().filter_map(pair).collect();
    format!("{path}?{}", pairs.join("&"))
}

/// Appends `--dry-run` or `--plan` to a path.
pub(in crate::cli) fn with_plan(path: &str, options: &PlanArgs) -> String {
    let dry_run = options.dry_run.then(|| "true".into());
    with_query(path, [("dry_run", dry_run), ("plan", options.plan.clone())])
}

/// Converts a response's body.
pub(in crate::cli) fn parse<T: DeserializeOwned>(body: Value) -> Result<T> {
    serde_json::from_value(body).map_err(|error| {
        CommandError::Absent(format!(
            "the API's response cannot be read: {}\nhint: use the same release as the gateway",
            escape::line(&error.to_string())
        ))
    })
}

impl OptionalApi {
    /// Like [`Self::connect`], for a command that a Rust `Consumer` has too.
    pub(in crate::cli) fn connect_for_worker(&self, config: &Path) -> Result<Option<ApiClient>> {
        if self.address.is_requested_for_worker(config) {
            self.connect(config)
        } else {
            Ok(None)
        }
    }

    /// Connects to the API if the user has asked for it.
    pub(in crate::cli) fn connect(&self, config: &Path) -> Result<Option<ApiClient>> {
        let is_requested = self.address.is_requested(config);
        is_requested
            .then(|| self.address.connect_unless_local(config))
            .transpose()
    }
}

impl ApiOptions {
    /// Returns whether the command line has `--json`.
    pub(in crate::cli) fn is_json(&self) -> bool {
        self.json
    }

    pub(in crate::cli) fn connect(&self, config: &Path) -> Result<ApiClient> {
        Ok(ApiClient {
            json: self.json,
            ..self.address.connect(config)?
        })
    }

    /// Like [`Self::connect`], for a command that can also work without the API.
    pub(in crate::cli) fn connect_unless_local(&self, config: &Path) -> Result<ApiClient> {
        Ok(ApiClient {
            json: self.json,
            ..self.address.connect_unless_local(config)?
        })
    }
}

impl ApiAddress {
    pub(in crate::cli) fn url(&self) -> Option<String> {
        self.api.clone().or_else(|| env_variable(URL_VARIABLE))
    }

    /// Returns whether the command line names an API or a token.
    pub(in crate::cli) fn has_explicit_options(&self) -> bool {
        self.api.is_some() || self.token.is_some()
    }

    /// Returns the URL for a command that can also work without the API. The variable may be set for other commands, and
    /// for another installation, so it does not override a configuration.
    fn url_unless_local(&self, config: &Path) -> Option<String> {
        let has_no_config = config == Path::new("hookgate.toml") && !config.exists();
        self.url().filter(|_| self.api.is_some() || has_no_config)
    }

    /// Returns whether such a command should use the API.
    pub(in crate::cli) fn is_requested(&self, config: &Path) -> bool {
        self.has_explicit_options() || self.url_unless_local(config).is_some()
    }

    /// Like [`Self::is_requested`], for a command that a Rust `Consumer` has too. The variable does not override its directory.
    pub(in crate::cli) fn is_requested_for_worker(&self, config: &Path) -> bool {
        self.has_explicit_options() || (self.is_requested(config) && !is_consumer(config))
    }

    /// Like [`Self::connect`], for a command that can also work without the API.
    pub(in crate::cli) fn connect_unless_local(&self, config: &Path) -> Result<ApiClient> {
        let url = self.url_unless_local(config);
        // The token in the environment belongs to the URL in the environment.
        let is_for_other_api = url.is_none() && self.token.is_none() && self.url().is_some();
        let token = if is_for_other_api {
            None
        } else {
            self.explicit_token()?
        };
        Self::connect_to(url, token, config)
    }

    fn explicit_token(&self) -> Result<Option<AdminToken>> {
        // The error does not quote the argument, which may be the token itself.
        let invalid_reference =
            || CommandError::Absent("`--token` is neither env:NAME nor file:PATH".into());
        let reference = match &self.token {
            Some(text) => Some(SecretRef::parse(text).ok_or_else(invalid_reference)?),
            None => env_variable(TOKEN_VARIABLE).map(|_| SecretRef::Env(TOKEN_VARIABLE.into())),
        };
        let token_result = reference.map(|reference| load_token(&reference, &ProcessEnvironment));
        token_result.transpose()
    }

    /// The configuration's token is sent only to the configuration's address.
    pub(in crate::cli) fn connect(&self, config: &Path) -> Result<ApiClient> {
        Self::connect_to(self.url(), self.explicit_token()?, config)
    }

    /// Connects to the configuration's API with its admin token, whatever the environment names.
    pub(in crate::cli) fn connect_from_config(config: &Path) -> Result<ApiClient> {
        Self::connect_to(None, None, config)
    }

    fn connect_to(
        url: Option<String>,
        mut found: Option<AdminToken>,
        config: &Path,
    ) -> Result<ApiClient> {
        let (url, certificate) = if let Some(url) = url {
            (url, None)
        } else {
            let (loaded, mut fetched) = load_running_config(config)?;
            let api = loaded
                .settings
                .api
                .as_ref()
                .filter(|api| api.listen.port() != 0);
            let api = api.ok_or_else(|| {
                CommandError::Absent(format!(
                    "{} has no [api] section with a fixed port\nhint: add one and restart the gateway, or pass `--api URL`",
                    config.display()
                ))
            })?;
            if let Some(reference) = api.admin_token().filter(|_| found.is_none()) {
                fetched.fetch_secrets(&loaded.settings, [reference]);
                found = Some(load_token(reference, &fetched)?);
            }
            let certificate = loaded.settings.own_certificate(TlsListener::Api);
            let certificate = certificate.map_err(CommandError::other)?;
            let scheme = if certificate.is_some() {
                "https"
            } else {
                "http"
            };
            (
                format!("{scheme}://{}", connectable(api.listen)),
                certificate,
            )
        };
        let (endpoint, path) = Endpoint::from_url(&url, certificate).map_err(|error| {
            CommandError::Absent(format!("the URL of the API cannot be used: {error}"))
        })?;
        let missing_token_error = || {
            CommandError::Absent(format!(
                "the API needs a token\nhint: pass `--token file:PATH`, or set {TOKEN_VARIABLE}"
            ))
        };
        Ok(ApiClient {
            endpoint,
            base: format!(
                "{}/api/v1",
                path.trim_end_matches('/').trim_end_matches("/api/v1")
            ),
            token: found.ok_or_else(missing_token_error)?,
            own_tenant: OnceLock::new(),
            json: false,
        })
    }
}

/// Describes an error response, with each of its fields and hints.
pub(super) fn describe_problem(problem: &Value) -> Option<String> {
    let line = |field: Option<&str>, message: &Value, hint: &Value| {
        if field == Some("plan") {
            return Some(PLAN_CHANGED.to_owned());
        }
        // The user has not set the preconditions.
        let field = field.filter(|field| !field.starts_with("If-"));
        let field = field.map(|field| format!("{field}: ")).unwrap_or_default();
        let hint = hint.as_str().map(|hint| format!("\nhint: {hint}"));
        Some(format!(
            "{field}{}{}",
            message.as_str()?,
            hint.unwrap_or_default()
        ))
    };
    let errors = problem["errors"].as_array()?.iter();
    let lines: Vec<_> = errors
        .filter_map(|error| line(error["field"].as_str(), &error["message"], &error["hint"]))
        .collect();
    if lines.is_empty() {
        line(None, &problem["detail"], &problem["hint"])
    } else {
        Some(lines.join("\nerror: "))
    }
}

impl ApiClient {
    /// Sends a request. `path` follows `/api/v1/`. A response without a 2xx status is an error.
    pub fn send(
        &self,
        method: Method,
        path: &str,
        precondition: Option<(HeaderName, HeaderValue)>,
        body: &Value,
    ) -> Result<ApiResponse> {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        self.send_bytes(method, path, precondition, "application/json", body.into())
    }

    /// Sends a file with `PUT`, and returns the body of the response.
    pub fn upload(&self, path: &str, content: Vec<u8>) -> Result<Value> {
        let content_type = "application/octet-stream";
        let response = self.send_bytes(Method::PUT, path, None, content_type, content)?;
        Ok(response.body)
    }

    fn send_bytes(
        &self,
        method: Method,
        path: &str,
        precondition: Option<(HeaderName, HeaderValue)>,
        content_type: &'static str,
        body: Vec<u8>,
    ) -> Result<ApiResponse> {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}/{path}", self.base))
            .header(header::AUTHORIZATION, self.token.authorization())
            .header(header::CONTENT_TYPE, content_type);
        if let Some((name, value)) = precondition {
            request = request.header(name, value);
        }
        let pending_response = send_to(ListenerKind::Api, &self.endpoint, request, body.into());
        let response =
            runtime()?.block_on(async { tokio::time::timeout(TIMEOUT, pending_response).await });
        let response = response.map_err(|_| {
            CommandError::Absent("the API did not respond within 2 minutes".into())
        })??;
        let body = match response.status.as_u16() {
            204 => {
                let warnings = response
                    .headers
                    .get(WARNINGS_HEADER)
                    .and_then(|value| serde_json::from_slice::<Value>(value.as_bytes()).ok());
                Some(warnings.map_or_else(|| json!({}), |list| json!({ "warnings": list })))
            }
            _ => serde_json::from_slice(&response.body).ok(),
        };
        match body {
            Some(body) if response.status.is_success() => Ok(ApiResponse {
                body,
                etag: response.headers.get(header::ETAG).cloned(),
                plan: (response.headers.get(PLAN_HEADER))
                    .and_then(|id| Some(escape::line(id.to_str().ok()?))),
            }),
            body => Err(CommandError::Api(
                response.status,
                body.as_ref().and_then(describe_problem).map_or_else(
                    || {
                        format!(
                            "{} responded with {}, but not as the management API does",
                            self.endpoint, response.status
                        )
                    },
                    |text| escape::lines(&text),
                ),
            )),
        }
    }

    /// Like [`Self::send`], without a precondition. Returns the body.
    pub fn call(&self, method: Method, path: &str, body: &Value) -> Result<Value> {
        Ok(self.send(method, path, None, body)?.body)
    }

    pub fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, &Value::Null)
    }

    /// Like [`Self::get`], and converts the body.
    pub fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        parse(self.get(path)?)
    }

    /// Returns the tenant of a tenant token.
    pub fn own_tenant(&self) -> Result<Option<&str>> {
        if self.own_tenant.get().is_none() {
            let tenant = self.get("whoami")?["tenant"].as_str().map(str::to_owned);
            self.own_tenant.get_or_init(|| tenant);
        }
        Ok(self.own_tenant.get().and_then(Option::as_deref))
    }

    /// Returns a path for a tenant. Without one, the path is for the token's own tenant, or else for all.
    pub fn tenant_scoped_path(&self, tenant: Option<&str>, path: &str) -> Result<String> {
        let tenant = if tenant.is_some() {
            tenant
        } else {
            self.own_tenant()?
        };
        Ok(match tenant {
            Some(tenant) => format!("tenants/{}/{path}", percent_encode(tenant)),
            None => path.to_owned(),
        })
    }

    /// Reads all pages of a list. `filter` is a query parameter.
    pub fn list(&self, path: &str, filter: Option<String>) -> Result<Value> {
        let filter = filter.map(|pair| format!("&{pair}")).unwrap_or_default();
        let mut items = Vec::new();
        let mut after_parameter = String::new();
        loop {
            let mut page = self.get(&format!("{path}?limit=1000{filter}{after_parameter}"))?;
            items.append(page["items"].as_array_mut().unwrap_or(&mut Vec::new()));
            match page["next"].as_str() {
                Some(next) => after_parameter = format!("&after={}", percent_encode(next)),
                None => return Ok(json!({ "items": items })),
            }
        }
    }

    /// Like [`Self::print`], for a change. Adds its warnings, and the plan of a dry run.
    pub fn print_change(
        &self,
        ApiResponse { mut body, plan, .. }: ApiResponse,
        options: &PlanArgs,
        (out, err): (&mut dyn Write, &mut dyn Write),
        as_text: impl FnOnce(&Value, &mut dyn Write) -> std::io::Result<()>,
    ) -> Result<()> {
        if let Some(id) = plan.as_deref().filter(|_| options.dry_run) {
            body["plan"] = id.into();
        }
        self.print(&body, out, |out| {
            as_text(&body, out)?;
            super::print_warnings(&body, err)?;
            options.print_hint(plan.as_deref(), err);
            Ok(())
        })
    }

    /// Prints a response as JSON, or else with `as_text`.
    pub fn print(
        &self,
        body: &Value,
        out: &mut dyn Write,
        as_text: impl FnOnce(&mut dyn Write) -> std::io::Result<()>,
    ) -> Result<()> {
        Ok(if self.json {
            writeln!(out, "{}", escape::lines(&format!("{body:#}")))
        } else {
            as_text(out)
        }?)
    }
}
