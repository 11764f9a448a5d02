//! Writes the demo's configuration and its secrets, and builds the shop's order webhooks.

use std::net::SocketAddr;
use std::path::Path;

use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::Signed;
use hookgate_tests::published::{self, Published};
use hookgate_tests::sign;
use rustix::process::Signal;

use crate::Failure;

pub const GITHUB_SECRET: &str = "a secret that only this demo knows";
pub const STRIPE_SECRET: &str = "whsec_demo_0123456789abcdef";
const SIGNING_SECRET: &str = "a signing secret that only this demo knows";

/// A valid order total in JSON. `TOTAL_AS_TEXT` is the malformed total of the event that the shop rejects.
pub const VALID_TOTAL: &str = "100.50";
pub const TOTAL_AS_TEXT: &str = r#""100,50""#;

/// The initial configuration. The visibility timeout is the minimum, because the events that were in flight at a kill
/// stay hidden until it expires.
const CONFIG: &str = r#"
[server]
listen = "127.0.0.1:0"
drain_delay = "0s"

[admin]
listen = "127.0.0.1:0"

[plugins]
cache = "compiled"

[history]

[worker]
visibility = "3s"

[tenants.acme.sources.github]
plugin = "github"
secrets.secret = ["env:DEMO_GITHUB"]

[tenants.acme.sources.stripe]
plugin = "stripe"
secrets.secret = ["env:DEMO_STRIPE"]

[tenants.acme.sources.orders]
plugin = "hmac"
secrets.secret = ["env:DEMO_GITHUB"]
options.header = "X-Orders-Signature"
options.signed = "{timestamp}.{body}"
options.timestamp = "header:X-Orders-Timestamp"
options.id = "json:/id"
options.ordering_key = "json:/customer"
"#;

/// Writes the configuration, with one source for each published signature of the named plugins. Returns those
/// signatures.
pub fn configure(directory: &Path, names: &[String]) -> Result<Vec<Published>, Failure> {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("../plugins");
    let sources = sources.canonicalize()?;
    let mut config = CONFIG.to_owned();
    let mut published_vectors = Vec::new();
    for plugin in names {
        published_vectors.extend(published::load(
            &sources,
            plugin,
            &directory.join("secrets"),
        )?);
    }
    for published in &published_vectors {
        config.push('\n');
        config.push_str(&published.config);
    }
    std::fs::write(directory.join("hookgate.toml"), config)?;
    Ok(published_vectors)
}

/// Starts `hookgate serve` and waits until it is ready.
pub async fn start(directory: &Path) -> Result<Gateway, Failure> {
    let environment = [
        ("DEMO_GITHUB", GITHUB_SECRET),
        ("DEMO_STRIPE", STRIPE_SECRET),
    ];
    Ok(Gateway::start(directory, &environment).await?)
}

/// Adds the shop to the configuration as the destination of all events, and makes the running process reload the file.
pub fn add_shop(directory: &Path, gateway: &Gateway, shop: SocketAddr) -> Result<(), Failure> {
    let file = directory.join("hookgate.toml");
    let old_config = std::fs::read_to_string(&file)?;
    let config = format!(
        r#"{old_config}
[destinations.shop]
url = "http://{shop}/"
secrets = ["file:signing.key"]
allow_private = true

[[routes]]
to = ["shop"]
"#
    );
    std::fs::write(directory.join("signing.key"), SIGNING_SECRET)?;
    // The process also polls the file, so it must never see a partly written one.
    let temporary_file = directory.join("hookgate.toml.new");
    std::fs::write(&temporary_file, config)?;
    std::fs::rename(&temporary_file, &file)?;
    Ok(gateway.signal(Signal::HUP)?)
}

/// Returns an order's delivery, signed with the timestamp `at`.
pub fn order(id: &str, customer: &str, total: &str, at: u64) -> Signed {
    let body =
        format!(r#"{{"id":"{id}","customer":"{customer}","total":{total},"note":"caf\u00e9"}}"#);
    let timestamp = at.to_string();
    let signature = sign::hmac_sha256_hex(
        GITHUB_SECRET,
        &[timestamp.as_bytes(), b".", body.as_bytes()],
    );
    let headers = [
        ("X-Orders-Timestamp", timestamp.as_str()),
        ("X-Orders-Signature", &signature),
    ];
    Signed::post("acme/orders", &headers, body)
}
