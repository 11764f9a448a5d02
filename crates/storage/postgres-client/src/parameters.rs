//! Splits a connection URL into the parameters of libpq (see "Parameter Key Words" in the PostgreSQL manual), and
//! decides which of them the driver receives.

use std::collections::BTreeMap;

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, percent_encode};

use crate::url_error::UrlError;

/// Parameters of psql that change nothing for the worker. It always uses UTF-8, version 3.0 of the protocol and a server
/// that accepts writes, and it uses neither Kerberos nor encrypted keys.
const IGNORED_PARAMETERS: [&str; 11] = [
    "client_encoding",
    "fallback_application_name",
    "gssdelegation",
    "gsslib",
    "krbsrvname",
    "max_protocol_version",
    "sslcompression",
    "sslkeylogfile",
    "sslpassword",
    "sslsni",
    "target_session_attrs",
];

/// Parameters of psql that are not implemented, each with the values that describe what the worker does anyway.
const UNSUPPORTED_PARAMETERS: [(&str, &[&str]); 12] = [
    ("gssencmode", &["disable", "prefer"]),
    ("min_protocol_version", &["3.0"]),
    ("oauth_client_id", &[]),
    ("oauth_client_secret", &[]),
    ("oauth_issuer", &[]),
    ("oauth_scope", &[]),
    ("replication", &["0", "false", "no", "off"]),
    ("require_auth", &[]),
    ("requirepeer", &[]),
    ("scram_client_key", &[]),
    ("scram_server_key", &[]),
    ("sslcertmode", &["allow"]),
];

/// Decoded parameters by name. An empty value selects the default. The type has no `Debug` because of the password.
#[derive(Default)]
pub(crate) struct Parameters(BTreeMap<String, Vec<u8>>);

/// One entry of the lists `host`, `hostaddr` and `port`. An empty field selects the default.
pub(crate) struct Server {
    pub host: String,
    pub address: String,
    pub port: String,
}

impl Parameters {
    /// Parses a URL. As in libpq, the query overrides the other parts, and the last value of a parameter is used.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let rest = strip_scheme(url).ok_or(UrlError::Scheme)?;
        let (login, rest) = rest.split_at(userinfo_end(rest));
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        if rest.contains('@') {
            return Err(UrlError::At);
        }
        let login = login.strip_suffix('@').unwrap_or(login);
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (servers, database) = rest.split_once('/').unwrap_or((rest, ""));
        let servers = servers.split(',').map(host_and_port);
        let servers = servers.collect::<Option<Vec<_>>>();
        let servers =
            servers.ok_or_else(|| UrlError::Invalid("invalid value for option `host`".into()))?;
        let (hosts, ports): (Vec<_>, Vec<_>) = servers.into_iter().unzip();
        let hosts = hosts.join(",");
        let ports = ports.join(",");
        let mut parameters = Self::default();
        for (name, value) in [
            ("user", user),
            ("password", password),
            ("host", hosts.as_str()),
            ("port", ports.as_str()),
            ("dbname", database),
        ] {
            if !value.is_empty() {
                parameters.set(name, value);
            }
        }
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            let name_and_value = parameter.split_once('=');
            match name_and_value
                .ok_or_else(|| UrlError::Invalid("a parameter has no value".into()))?
            {
                // JDBC URLs have `ssl=true`, and `requiressl` is the predecessor of `sslmode`.
                ("ssl", "true") | ("requiressl", "1") => parameters.add("sslmode", b"require"),
                ("requiressl", "0") => parameters.add("sslmode", b"prefer"),
                ("ssl", value) => parameters.add("sslmode", value.as_bytes()),
                (name, value) => parameters.set(name, value),
            }
        }
        Ok(parameters)
    }

    fn set(&mut self, name: &str, value: &str) {
        let name = percent_decode_str(name).decode_utf8_lossy().into_owned();
        self.0.insert(name, percent_decode_str(value).collect());
    }

    /// Sets a parameter unless it is already set.
    pub fn add(&mut self, name: &str, value: &[u8]) {
        self.0.entry(name.into()).or_insert_with(|| value.to_vec());
    }

    /// Returns a parameter's value unless that is empty.
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.0
            .get(name)
            .map(Vec::as_slice)
            .filter(|value| !value.is_empty())
    }

    /// Removes a parameter, and returns its value unless that is empty.
    pub fn take_bytes(&mut self, name: &str) -> Option<Vec<u8>> {
        self.0.remove(name).filter(|value| !value.is_empty())
    }

    /// Like [`Self::take_bytes`], for a parameter that is text.
    pub fn take(&mut self, name: &str) -> Option<String> {
        let value = self.take_bytes(name)?;
        Some(String::from_utf8_lossy(&value).into_owned())
    }

    /// Removes `host`, `hostaddr` and `port`, and returns at least one server. A single port applies to all servers.
    pub fn take_servers(&mut self) -> Result<Vec<Server>, UrlError> {
        let [hosts, addresses, mut ports] = ["host", "hostaddr", "port"].map(|name| {
            let list = self.take(name);
            let entries = list.iter().flat_map(|list| list.split(','));
            entries.map(str::to_owned).collect::<Vec<_>>()
        });
        let count = hosts.len().max(addresses.len()).max(1);
        if ports.len() == 1 {
            ports = vec![ports.concat(); count];
        }
        let lengths = [hosts.len(), addresses.len(), ports.len()];
        if lengths.iter().any(|&length| length != 0 && length != count) {
            return Err(UrlError::Invalid(
                "`host`, `hostaddr` and `port` have different numbers of entries".into(),
            ));
        }
        let servers = (0..count).map(|index| Server {
            host: hosts.get(index).cloned().unwrap_or_default(),
            address: addresses.get(index).cloned().unwrap_or_default(),
            port: ports.get(index).cloned().unwrap_or_default(),
        });
        Ok(servers.collect())
    }

    /// Returns the driver's URL for one server with the remaining parameters. The driver rejects unknown ones by name.
    pub fn driver_url(&self, server: &Server) -> Result<String, UrlError> {
        let server_parameters = [
            ("host", server.host.as_bytes()),
            ("hostaddr", server.address.as_bytes()),
            ("port", server.port.as_bytes()),
        ];
        let shared_parameters = self.0.iter();
        let shared_parameters =
            shared_parameters.map(|(name, value)| (name.as_str(), value.as_slice()));
        let mut query = Vec::new();
        for (name, value) in shared_parameters.chain(server_parameters) {
            if value.is_empty() || IGNORED_PARAMETERS.contains(&name) {
                continue;
            }
            if let Some((_, harmless)) = UNSUPPORTED_PARAMETERS
                .iter()
                .find(|(other, _)| *other == name)
            {
                if harmless.iter().any(|other| other.as_bytes() == value) {
                    continue;
                }
                return Err(unsupported_error(name, harmless));
            }
            let name = match name {
                "keepalives_count" => "keepalives_retries",
                name => name,
            };
            query.push(format!(
                "{}={}",
                percent_encode(name.as_bytes(), NON_ALPHANUMERIC),
                percent_encode(value, NON_ALPHANUMERIC)
            ));
        }
        Ok(format!("postgres://?{}", query.join("&")))
    }
}

fn unsupported_error(name: &str, harmless: &[&str]) -> UrlError {
    UrlError::Invalid(if harmless.is_empty() {
        format!("the option `{name}` is not supported")
    } else {
        format!("the option `{name}` supports only: {}", harmless.join(", "))
    })
}

/// Splits `HOST:PORT` or `[ADDRESS]:PORT`. The port is optional.
fn host_and_port(server: &str) -> Option<(&str, &str)> {
    let Some(bracketed) = server.strip_prefix('[') else {
        return Some(server.split_once(':').unwrap_or((server, "")));
    };
    match bracketed.split_once(']')? {
        (address, "") => Some((address, "")),
        (address, rest) => Some((address, rest.strip_prefix(':')?)),
    }
}

/// Returns whether a URL has a PostgreSQL scheme.
pub fn is_url(url: &str) -> bool {
    strip_scheme(url).is_some()
}

fn strip_scheme(url: &str) -> Option<&str> {
    let url = url.trim_start_matches('\u{feff}').trim();
    let (scheme, rest) = url.split_once("://")?;
    matches!(&*scheme.to_ascii_lowercase(), "postgres" | "postgresql").then_some(rest)
}

/// Returns the position after the `@` that ends the user name and password, or 0 if there are none. An `@` in the value
/// of a parameter does not count, but a password may contain `/` and `?`.
fn userinfo_end(url: &str) -> usize {
    let Some((before, _)) = url.split_once('@') else {
        return 0;
    };
    let query = before
        .split_once('/')
        .and_then(|(hosts, path)| Some((hosts, path.split_once('?')?.1)));
    let has_only_ports = |hosts: &str| {
        let mut ports = hosts
            .split(',')
            .filter_map(|host| Some(host.rsplit(']').next()?.split_once(':')?.1));
        ports.all(|port| port.parse::<u16>().is_ok())
    };
    match query {
        Some((hosts, query)) if query.contains('=') && has_only_ports(hosts) => 0,
        _ => before.len() + 1,
    }
}

#[cfg(test)]
mod tests;
