//! Builds the sample for a caller who must not learn the source's secrets.
//!
//! A source's options can copy any header into an event, where that caller could read a token or a valid signature. The
//! sample is therefore signed, and later verified, with a substitute for each secret.

use std::sync::Arc;

use super::{SampleError, SampleRequest, SampleValues, named_headers, sign};
use crate::{Plugin as _, SourceSetup, WasmPlugin, grammar};

/// The substitute need not be secret, because no request from outside is verified with it.
const SUBSTITUTE_SECRET: &str = "the-substitute-secret-of-a-test-event";

/// Returns the locator and the template of the token, for a generic plugin whose sample has none.
fn token_template(plugin: &WasmPlugin, setup: &SourceSetup) -> Option<(String, String)> {
    let sample = plugin.manifest().sample.as_ref()?;
    let texts = sample.headers.iter().map(|(_, value)| value);
    if texts
        .chain([&sample.target, &sample.body])
        .any(|text| text.contains("{signature"))
    {
        return None;
    }
    let locator = *grammar::split_alternatives(setup.options.get("token")?).first()?;
    let is_base64 = setup
        .options
        .get("encoding")
        .is_some_and(|name| name == "base64");
    let signature = if is_base64 {
        "{signature:base64}"
    } else {
        "{signature}"
    };
    let prefix = setup.options.get("prefix").map_or("", String::as_str);
    Some((locator.to_owned(), format!("{prefix}{signature}")))
}

/// Returns the signed sample, with the headers that the source's options need, and the only setup that accepts it.
pub fn sign_test_event(
    plugin: &WasmPlugin,
    source: &SourceSetup,
    mut values: SampleValues,
) -> Result<(SampleRequest, Arc<SourceSetup>), SampleError> {
    let setup = Arc::new(SourceSetup {
        label: source.label.clone(),
        keys: source.keys.with_every_secret(SUBSTITUTE_SECRET),
        options: source.options.clone(),
        public_url: source.public_url.clone(),
        signed_body: source.signed_body,
        max_body: source.max_body,
        ..SourceSetup::default()
    });
    let header_name = |locator: &str| locator.trim_start_matches("header:").to_ascii_lowercase();
    for (locator, value) in token_template(plugin, &setup)
        .into_iter()
        .chain(named_headers(plugin.manifest(), &setup))
    {
        if values
            .headers
            .iter()
            .all(|(given, _)| header_name(given) != header_name(&locator))
        {
            values.headers.push((locator, value));
        }
    }
    Ok((sign(plugin, &setup, &values)?, setup))
}
