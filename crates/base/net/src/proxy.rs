//! The `proxy` setting: which requests go through a forward proxy, and through which one.
//!
//! Error messages and the `Debug` output never include a proxy's URL, which may contain a password.

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use hookgate_config::problem::{KeyPath, Problem};
use hookgate_config::secret::{Environment, ProcessEnvironment, SecretRef};
use http::Uri;
use http::uri::Authority;
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use zeroize::Zeroizing;

use crate::address::{ip_literal, is_local_host};

/// The value of `proxy` that selects the proxies in the environment variables.
const FROM_ENVIRONMENT: &str = "environment";

/// The reason why a `proxy` setting cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProxyError {
    /// The value is not the URL of an HTTP proxy.
    #[error(
        "the value is neither \"environment\" nor the http:// URL of a proxy\n\
         hint: write it as \"http://HOST:PORT\", and percent-encode special characters in a password; \
         https:// and SOCKS proxies are not supported"
    )]
    Url,
    /// An environment variable does not hold the URL of an HTTP proxy. Contains the variable's name.
    #[error(
        "the environment variable {0} is not the http:// URL of a proxy\n\
         hint: set it to http://HOST:PORT; https:// and SOCKS proxies are not supported"
    )]
    Variable(String),
}

/// The rules that select a forward proxy for each request.
#[derive(Clone)]
pub struct Proxy {
    matcher: Arc<Matcher>,
    /// The proxy for `http`, the proxy for `https` and the exceptions, from which `matcher` was built.
    values: Arc<Zeroizing<[String; 3]>>,
    is_from_environment: bool,
    /// The local service from which the AWS SDK gets credentials. Its requests carry a token in clear text.
    credentials_endpoint: Option<Arc<Authority>>,
}

impl Proxy {
    /// Like [`Self::parse`] with the process's environment, but also accepts `env:NAME` and `file:PATH`. A relative
    /// path is resolved against `directory`.
    pub fn from_setting(text: &str, directory: &Path) -> Result<Self, String> {
        let parse =
            |text: &str| Self::parse(text, &ProcessEnvironment).map_err(|error| error.to_string());
        match SecretRef::parse(text) {
            Some(SecretRef::Aws(_)) => {
                Err("this URL cannot be stored in AWS\nhint: use `env:NAME` or `file:PATH`".into())
            }
            Some(reference) => {
                let value = reference.below(directory).read(&ProcessEnvironment)?;
                parse(&String::from_utf8_lossy(value.expose()))
            }
            None => parse(text),
        }
    }

    /// Parses `"environment"` or the URL of a proxy.
    pub fn parse(text: &str, environment: &impl Environment) -> Result<Self, ProxyError> {
        let text = text.trim_start_matches('\u{feff}').trim();
        let is_from_environment = text.eq_ignore_ascii_case(FROM_ENVIRONMENT);
        let values = if is_from_environment {
            let url = |name| match variable(name, environment) {
                // Other programs accept `HOST:PORT` in these variables.
                Some((name, value)) if !value.contains("://") => {
                    valid_proxy_url(&format!("http://{value}")).ok_or(ProxyError::Variable(name))
                }
                Some((name, value)) => valid_proxy_url(&value).ok_or(ProxyError::Variable(name)),
                None => Ok(String::new()),
            };
            let no_proxy = variable("NO_PROXY", environment).unwrap_or_default().1;
            [url("HTTP_PROXY")?, url("HTTPS_PROXY")?, no_proxy]
        } else {
            let url = valid_proxy_url(text).ok_or(ProxyError::Url)?;
            [url.clone(), url, String::new()]
        };
        let credentials_endpoint = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI", environment)
            .and_then(|(_, url)| url.parse::<Uri>().ok()?.into_parts().authority)
            .map(Arc::new);
        let [http, https, no_proxy] = &values;
        let matcher = Matcher::builder().http(http).https(https).no(no_proxy);
        Ok(Self {
            matcher: matcher.build().into(),
            values: Arc::new(values.into()),
            is_from_environment,
            credentials_endpoint,
        })
    }

    /// Returns a warning about the setting `text` at `at`, from which this value was parsed.
    pub fn warning(&self, text: &str, at: KeyPath) -> Option<Problem> {
        let (message, hint) = if self.values[..2].iter().all(String::is_empty) {
            (
                "neither HTTPS_PROXY nor HTTP_PROXY is set, so no proxy is used",
                "set the variables before starting the program",
            )
        } else if text.contains('@') && text.contains("://") {
            (
                "the proxy's credentials are written in the file",
                "keep the URL in a variable or a file, and write `env:NAME` or `file:PATH` here",
            )
        } else {
            return None;
        };
        Some(Problem::warning(at, message).hint(hint))
    }

    /// Returns the proxy for a request to `target`, or `None` if the request is sent directly.
    ///
    /// A link-local address, such as that of the instance metadata service, means something else at the proxy. So does
    /// a loopback address, but a proxy that the file names explicitly is used for it.
    pub fn intercept(&self, target: &Uri) -> Option<Intercept> {
        let host = target.host()?;
        let is_direct = ip_literal(host).is_some_and(is_link_local)
            || (is_local_host(host)
                && (self.is_from_environment
                    || target.authority() == self.credentials_endpoint.as_deref()));
        (!is_direct).then(|| self.matcher.intercept(target))?
    }
}

impl PartialEq for Proxy {
    fn eq(&self, other: &Self) -> bool {
        (&self.values, self.is_from_environment) == (&other.values, other.is_from_environment)
    }
}

impl Eq for Proxy {}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Proxy(withheld)")
    }
}

/// Returns a note for the unset `proxy` key at `at`, if the environment names a proxy.
pub fn ignored_variables(at: KeyPath, environment: &impl Environment) -> Option<Problem> {
    let mut names = ["HTTPS_PROXY", "HTTP_PROXY"].into_iter();
    let (name, _) = names.find_map(|name| variable(name, environment))?;
    let message =
        format!("the environment variable {name} is ignored, because this key is not set");
    Some(Problem::note(at, message).hint("to use the proxy, set `proxy = \"environment\"`"))
}

/// Returns the name and value of a variable that is not empty, in upper case or else in lower case.
fn variable(name: &str, environment: &impl Environment) -> Option<(String, String)> {
    let mut names = [name.to_owned(), name.to_ascii_lowercase()].into_iter();
    names.find_map(|name| {
        let value = environment.variable(&name)?;
        let value = String::from_utf8_lossy(&value).trim().to_owned();
        (!value.is_empty()).then_some((name, value))
    })
}

/// Returns `text` if it is a valid proxy URL. The matcher would silently ignore any other value.
fn valid_proxy_url(text: &str) -> Option<String> {
    let url: Uri = text.parse().ok()?;
    let authority = url.authority()?.as_str();
    let host = url.host()?;
    let is_valid = url.scheme_str() == Some("http")
        && !host.is_empty()
        && authority.matches('@').count() <= 1
        && (url.port().is_some() || authority.ends_with(host))
        && url.path_and_query().is_none_or(|rest| rest == "/")
        && !text.contains('#');
    is_valid.then(|| text.to_owned())
}

fn is_link_local(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => address.is_link_local(),
        // `fd00:ec2::/32` holds the IPv6 addresses of AWS's metadata and credential services.
        IpAddr::V6(address) => {
            address.is_unicast_link_local() || address.segments()[..2] == [0xfd00, 0xec2]
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    struct Variables(&'static [(&'static str, &'static str)]);

    impl Environment for Variables {
        fn variable(&self, name: &str) -> Option<Vec<u8>> {
            let matching_variable = self.0.iter().find(|(other, _)| *other == name);
            matching_variable.map(|(_, value)| value.as_bytes().to_vec())
        }

        fn file(&self, _: &Path) -> io::Result<Vec<u8>> {
            Err(io::ErrorKind::NotFound.into())
        }
    }

    fn proxy_for(proxy: &Proxy, target: &str) -> Option<String> {
        let intercept = proxy.intercept(&target.parse().unwrap())?;
        Some(intercept.uri().authority()?.to_string())
    }

    #[test]
    fn the_environment_selects_a_proxy_by_scheme_except_for_local_and_listed_hosts() {
        let variables = Variables(&[
            ("HTTPS_PROXY", " http://u:p@secure.test:1/ "),
            ("HTTP_PROXY", ""),
            ("http_proxy", "plain.test:2"),
            ("no_proxy", ".internal.test, 10.0.0.0/8"),
        ]);
        let proxy = Proxy::parse("Environment", &variables).unwrap();
        assert_eq!(
            proxy_for(&proxy, "https://app.test/").unwrap(),
            "secure.test:1"
        );
        assert_eq!(
            proxy_for(&proxy, "http://app.test/").unwrap(),
            "plain.test:2"
        );
        for direct in [
            "a.internal.test",
            "10.1.2.3",
            "localhost",
            "127.0.0.2",
            "[::1]",
            "169.254.0.7",
            "[fe80::1]",
            "[fd00:ec2::7]",
        ] {
            assert_eq!(
                proxy_for(&proxy, &format!("https://{direct}/")),
                None,
                "{direct}"
            );
        }
        assert_eq!(format!("{proxy:?}"), "Proxy(withheld)");
    }

    #[test]
    fn a_proxy_url_applies_to_all_but_link_local_hosts() {
        let proxy = Proxy::parse("HTTP://p.test:1", &Variables(&[("NO_PROXY", "*")])).unwrap();
        assert_eq!(proxy_for(&proxy, "https://127.0.0.1/").unwrap(), "p.test:1");
        assert_eq!(proxy_for(&proxy, "http://169.254.0.7/"), None);
        let container =
            Variables(&[("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:2/a")]);
        let proxy = Proxy::parse("http://p.test:1", &container).unwrap();
        assert_eq!(proxy_for(&proxy, "http://127.0.0.1:2/a"), None);
    }

    #[test]
    fn a_proxy_that_cannot_be_used_is_an_error_and_never_a_direct_connection() {
        for text in [
            "",
            "enviroment",
            "socks5://p.test:1",
            "https://p.test",
            "http://p.test:99999",
            "http://u:a@b@p.test",
            "http://u:12/b@p.test",
            "http://u:12#b@p.test",
        ] {
            let parse_result = Proxy::parse(text, &Variables(&[]));
            assert_eq!(parse_result, Err(ProxyError::Url), "{text}");
        }
        assert_eq!(
            Proxy::parse(
                FROM_ENVIRONMENT,
                &Variables(&[("https_proxy", "socks5://p")])
            ),
            Err(ProxyError::Variable("https_proxy".into()))
        );
    }
}
