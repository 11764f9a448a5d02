//! Reads the `OTEL_*` variables that the SDK leaves to the program, and validates those that it would silently ignore.
//!
//! An error names the variable but never quotes its value, which may contain credentials.

use std::time::Duration;

use hookgate_net::tls::{self, pem};
use http::Uri;
use rustls::ClientConfig;

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns an environment variable. An empty one counts as not set.
pub(crate) fn variable(name: &str) -> Option<String> {
    Some(std::env::var(name).ok()?.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Returns the name and value of an option of the exporter. The variable for traces takes precedence.
fn exporter_option(variables: Variables<'_>, option: &str) -> Option<(String, String)> {
    ["TRACES_", ""].into_iter().find_map(|signal| {
        let name = format!("OTEL_EXPORTER_OTLP_{signal}{option}");
        variables(&name).map(|value| (name, value))
    })
}

/// Parses an option of the exporter, if it is set.
fn parse_option<T>(
    variables: Variables<'_>,
    name: &str,
    expected: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, String> {
    exporter_option(variables, name)
        .map(|(name, value)| parse(&value).ok_or_else(|| format!("{name} must be {expected}")))
        .transpose()
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Sampler {
    /// The fraction of deliveries that are traced.
    pub ratio: f64,
    /// Whether a worker follows the gateway's decision.
    pub is_parent_based: bool,
}

impl Sampler {
    /// An unusable value is replaced by the default, as the OpenTelemetry specification requires.
    fn read(variables: Variables<'_>, ignored: &mut Vec<String>) -> Self {
        let name = variables("OTEL_TRACES_SAMPLER")
            .unwrap_or("parentbased_always_on".into())
            .to_ascii_lowercase();
        let root = name.strip_prefix("parentbased_");
        let ratio = match root.unwrap_or(&name) {
            "always_on" => 1.0,
            "always_off" => 0.0,
            "traceidratio" => variables("OTEL_TRACES_SAMPLER_ARG")
                .map_or(Some(1.0), |text| text.parse().ok())
                .filter(|ratio| (0.0..=1.0).contains(ratio))
                .unwrap_or_else(|| {
                    ignored.push("OTEL_TRACES_SAMPLER_ARG must be a number from 0 to 1".into());
                    1.0
                }),
            _ => {
                let names = "`always_on`, `always_off` or `traceidratio`";
                ignored.push(format!(
                    "OTEL_TRACES_SAMPLER must be {names}, optionally after `parentbased_`"
                ));
                return Self::read(&|_| None, ignored);
            }
        };
        Self {
            ratio,
            is_parent_based: root.is_some(),
        }
    }
}

pub(crate) struct TraceSettings {
    pub sampler: Sampler,
    pub url: String,
    pub timeout: Duration,
    pub tls: ClientConfig,
    /// The reasons why values were replaced by their defaults.
    pub ignored: Vec<String>,
}

impl TraceSettings {
    /// Returns `None` if tracing is off.
    pub fn read(variables: Variables<'_>) -> Result<Option<Self>, String> {
        let lowercase = |name| variables(name).map(|value| value.to_ascii_lowercase());
        match lowercase("OTEL_TRACES_EXPORTER").as_deref() {
            _ if lowercase("OTEL_SDK_DISABLED").as_deref() == Some("true") => return Ok(None),
            Some("none") => return Ok(None),
            None if exporter_option(variables, "ENDPOINT").is_none() => return Ok(None),
            Some(list) if !list.split(',').any(|name| name.trim() == "otlp") => {
                return Err("OTEL_TRACES_EXPORTER must be `otlp` or `none`".into());
            }
            _ => {}
        }
        let check_one_of = |name, expected, values: &[&str]| {
            parse_option(variables, name, expected, |text| {
                values.contains(&&*text.to_ascii_lowercase()).then_some(())
            })
        };
        check_one_of(
            "PROTOCOL",
            "`http/protobuf`, which collectors usually serve on port 4318",
            &["http/protobuf"],
        )?;
        check_one_of("COMPRESSION", "`gzip` or `none`", &["gzip", "none"])?;
        parse_option(
            variables,
            "HEADERS",
            "a list of NAME=VALUE, separated by commas",
            |text| {
                text.split_terminator(',').try_for_each(|pair| {
                    pair.split_once('=')?
                        .0
                        .trim()
                        .parse::<http::HeaderName>()
                        .ok()
                        .map(drop)
                })
            },
        )?;
        let timeout = parse_option(variables, "TIMEOUT", "a number of milliseconds", |text| {
            text.parse::<u32>().ok()
        });
        let mut ignored_reasons = Vec::from_iter(timeout.clone().err());
        let timeout = match timeout.unwrap_or_default() {
            // Zero means no limit, but a dead connection must not stop the export for good.
            Some(0) => Duration::from_hours(1),
            millis => Duration::from_millis(millis.unwrap_or(10_000).into()),
        };
        Ok(Some(Self {
            sampler: Sampler::read(variables, &mut ignored_reasons),
            url: url(variables)?,
            timeout,
            tls: client_config(variables)?,
            ignored: ignored_reasons,
        }))
    }
}

fn url(variables: Variables<'_>) -> Result<String, String> {
    let (name, url) = exporter_option(variables, "ENDPOINT")
        .unwrap_or((String::new(), "http://localhost:4318".into()));
    let is_usable = |url: Uri| {
        matches!(url.scheme_str(), Some("http" | "https"))
            && url
                .authority()
                .is_some_and(|host| !host.as_str().contains('@'))
    };
    match url.parse().is_ok_and(is_usable) {
        true if name.contains("TRACES") => Ok(url),
        true => Ok(format!("{}/v1/traces", url.trim_end_matches('/'))),
        false => Err(format!(
            "{name} must be a URL that starts with http:// or https:// and has no user name"
        )),
    }
}

fn client_config(variables: Variables<'_>) -> Result<ClientConfig, String> {
    let read_certificates = |name| {
        parse_option(
            variables,
            name,
            "the path of a readable PEM file with certificates",
            |path| pem::certificates(&std::fs::read(path).ok()?).ok(),
        )
    };
    let key = parse_option(
        variables,
        "CLIENT_KEY",
        "the path of a readable PEM file with a private key",
        |path| pem::private_key(&std::fs::read(path).ok()?).ok(),
    )?;
    let builder = tls::client_builder().with_root_certificates(
        read_certificates("CERTIFICATE")?.map_or_else(tls::shared_system_roots, |custom_roots| {
            tls::roots(custom_roots).into()
        }),
    );
    match (read_certificates("CLIENT_CERTIFICATE")?, key) {
        (None, None) => Ok(builder.with_no_client_auth()),
        (chain, key) => chain
            .zip(key)
            .and_then(|(chain, key)| builder.with_client_auth_cert(chain, key).ok())
            .ok_or("OTEL_EXPORTER_OTLP_CLIENT_KEY must be the key of OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the collector's URL, followed by any warnings. `_` at the start of a name stands for `EXPORTER_OTLP_`.
    fn read(pairs: &str) -> Result<Option<String>, String> {
        let read_variable = |name: &str| {
            let prefix = name.replace("OTEL_", "").replace("EXPORTER_OTLP", "") + "=";
            pairs
                .split(' ')
                .find_map(|pair| Some(pair.strip_prefix(&prefix)?.to_owned()))
        };
        Ok(TraceSettings::read(&read_variable)?
            .map(|settings| settings.url + &settings.ignored.concat()))
    }

    #[test]
    fn tracing_is_on_only_if_the_environment_asks_for_it() {
        for (pairs, url) in [
            ("SERVICE_NAME=a _PROTOCOL=grpc", None),
            ("_ENDPOINT=http://a SDK_DISABLED=True", None),
            ("_ENDPOINT=http://a TRACES_EXPORTER=none", None),
            (
                "TRACES_EXPORTER=OTLP",
                Some("http://localhost:4318/v1/traces"),
            ),
            ("_ENDPOINT=http://a _TIMEOUT=0", Some("http://a/v1/traces")),
            ("_ENDPOINT=http://a/b/", Some("http://a/b/v1/traces")),
            (
                "_ENDPOINT=http://a _TRACES_ENDPOINT=https://b/c",
                Some("https://b/c"),
            ),
        ] {
            assert_eq!(read(pairs).unwrap().as_deref(), url, "{pairs}");
        }
    }

    #[test]
    fn the_exporter_shares_the_system_certificates() {
        let roots = tls::shared_system_roots();
        assert!(!roots.is_empty(), "install the package ca-certificates");
        // Concurrent tests may hold a few references too.
        let configs = [(); 20].map(|()| client_config(&|_| None).unwrap());
        assert!(std::sync::Arc::strong_count(&roots) > configs.len());
    }

    #[test]
    fn an_unusable_sampler_or_timeout_is_only_a_warning() {
        for pairs in [
            "_TIMEOUT=hidden",
            "TRACES_SAMPLER=hidden",
            "TRACES_SAMPLER_ARG=NaN TRACES_SAMPLER=traceidratio",
        ] {
            let text = read(&format!("{pairs} TRACES_EXPORTER=otlp"))
                .unwrap()
                .unwrap();
            let name = pairs.split('=').next().unwrap();
            assert!(text.contains(name) && !text.contains("hidden"), "{text}");
        }
    }

    #[test]
    fn an_error_names_the_variable_and_not_its_value() {
        for pairs in [
            "_ENDPOINT=http://a:hidden@b",
            "_ENDPOINT=hidden:4318",
            "_TRACES_PROTOCOL=hidden",
            "_HEADERS=Authorization:hidden",
            "_CERTIFICATE=hidden",
        ] {
            let error = read(&format!("{pairs} TRACES_EXPORTER=otlp")).unwrap_err();
            assert!(
                error.contains(pairs.split('=').next().unwrap()) && !error.contains("hidden"),
                "{error}"
            );
        }
    }
}
