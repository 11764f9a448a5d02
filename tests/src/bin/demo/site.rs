//! Writes the demo's gateway and worker configurations and their secrets, and builds the shop's order webhooks.

use std::net::SocketAddr;
use std::path::Path;

use hookgate_tests::gateway::Gateway;
use hookgate_tests::provider::Signed;
use hookgate_tests::published::{self, Published};
use hookgate_tests::sign;

use crate::Failure;

pub const GITHUB_SECRET: &str = "a secret that only this demo knows";
pub const STRIPE_SECRET: &str = "whsec_demo_0123456789abcdef";
const ACCESS_SECRET: &str = "an access secret that only this demo knows";
const SIGNING_SECRET: &str = "a signing secret that only this demo knows";

/// A valid order total in JSON. `TOTAL_AS_TEXT` is the malformed total of the event that the shop rejects.
pub const TOTAL: &str = "100.50";
pub const TOTAL_AS_TEXT: &str = r#""100,50""#;

const GATEWAY: &str = r#"
[server]
listen = "127.0.0.1:0"
drain_delay = "0s"

[admin]
listen = "127.0.0.1:0"

[plugins]
cache = "compiled"

[queue.listen]
address = "127.0.0.1:0"
access_keys.worker = "file:access.key"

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

/// Writes the gateway's configuration, with one source for each published signature of the named plugins. Returns those
/// signatures.
pub fn configure_gateway(directory: &Path, names: &[String]) -> Result<Vec<Published>, Failure> {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("../plugins");
    let sources = sources.canonicalize()?;
    let mut config = GATEWAY.to_owned();
    let mut all = Vec::new();
    for plugin in names {
        all.extend(published::load(
            &sources,
            plugin,
            &directory.join("secrets"),
        )?);
    }
    for published in &all {
        config.push('\n');
        config.push_str(&published.config);
    }
    std::fs::write(directory.join("hookgate.toml"), config)?;
    std::fs::write(directory.join("access.key"), ACCESS_SECRET)?;
    Ok(all)
}

pub async fn start_gateway(directory: &Path) -> Result<Gateway, Failure> {
    let environment = [
        ("DEMO_GITHUB", GITHUB_SECRET),
        ("DEMO_STRIPE", STRIPE_SECRET),
    ];
    Ok(Gateway::start(directory, &environment).await?)
}

/// Writes the worker's configuration. The visibility timeout is short, because a killed worker's events stay hidden
/// until it expires.
pub fn configure_worker(
    directory: &Path,
    gateway: &Gateway,
    shop: SocketAddr,
) -> Result<(), Failure> {
    let queue = gateway.queue.ok_or("the gateway has no queue listener")?;
    let config = format!(
        r#"
[queue]
url = "http://{queue}/000000000000/events.fifo"
access_key = "worker"
secret = "file:access.key"
visibility = "3s"

[admin]
listen = "127.0.0.1:0"

[destinations.shop]
url = "http://{shop}/"
secrets = ["file:signing.key"]
allow_private = true

[[routes]]
to = ["shop"]
"#
    );
    std::fs::write(directory.join("worker.toml"), config)?;
    std::fs::write(directory.join("signing.key"), SIGNING_SECRET)?;
    Ok(())
}

/// Returns an order's delivery, signed with the timestamp `at`.
pub fn order(id: &str, customer: &str, total: &str, at: u64) -> Signed {
    let body =
        format!(r#"{{"id":"{id}","customer":"{customer}","total":{total},"note":"caf\u00e9"}}"#);
    let at = at.to_string();
    let signature = sign::hmac_sha256_hex(GITHUB_SECRET, &[at.as_bytes(), b".", body.as_bytes()]);
    let headers = [
        ("X-Orders-Timestamp", at.as_str()),
        ("X-Orders-Signature", &signature),
    ];
    Signed::post("acme/orders", &headers, body)
}
