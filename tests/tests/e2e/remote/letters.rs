//! The test source `letters`, which uses Standard Webhooks. Its provider retries after 5 s, so its leases are short,
//! and a copy of an in-flight event is asked to retry.

use std::os::unix::fs::symlink;
use std::path::Path;

use data_encoding::{BASE64, HEXLOWER};
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_tests::provider::Signed;
use hookgate_tests::sign;

use super::site::SECRET;
use crate::setup;

/// Returns the source's section of a tenant's configuration.
pub fn source(tenant: &str) -> String {
    format!(
        "\n[tenants.{tenant}.sources.letters]\nplugin = \"standard-webhooks\"\n\
         secrets.secret = [\"env:LETTERS\"]\n"
    )
}

/// Returns the source's secret in the `whsec_` format in which the provider displays it.
pub fn secret() -> String {
    format!("whsec_{}", BASE64.encode(SECRET.as_bytes()))
}

/// Links the source's plugin into a gateway's plugin directory.
pub fn add_plugin(directory: &Path) {
    let name = "standard-webhooks";
    let link = directory.join("plugins").join(name).with_extension("wasm");
    symlink(setup::plugin(name), link).expect("a link");
}

/// Returns a delivery to this source, signed with the current time.
pub fn letter(tenant: &str, id: &str, contact: &str) -> Signed {
    let body =
        format!(r#"{{"type":"contact.created","data":{{"id":"{contact}"}},"event":"{id}"}}"#);
    let timestamp = (SystemClock.wall_ms() / 1000).to_string();
    let pieces = [id, ".", &timestamp, ".", &body].map(str::as_bytes);
    let signature = sign::hmac_sha256_hex(SECRET, &pieces);
    let signature = HEXLOWER.decode(signature.as_bytes()).expect("hexadecimal");
    let signature = format!("v1,{}", BASE64.encode(&signature));
    let headers = [
        ("content-type", "application/json"),
        ("webhook-id", id),
        ("webhook-timestamp", &timestamp),
        ("webhook-signature", &signature),
    ];
    Signed::post(&format!("{tenant}/letters"), &headers, body)
}
