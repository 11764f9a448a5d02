//! Derives a source's `max_body` and `overload`, whose defaults depend on the payload store and on the provider.

use hookgate_config::schema::OverloadPolicy;
use hookgate_ingest::tenants::SourcePolicy;
use hookgate_message::MAX_LARGE_BODY;
use hookgate_plugin_host::Manifest;

use crate::problem::Problem;
use crate::settings::{Settings, SourceSettings, WorkerQueue};

const ADD_STORE_HINT: &str = "add a [payloads] section, and restart";

/// Returns whether a source must set `overload`, because its events could be lost in a fleet on SQS.
pub(super) fn needs_overload(manifest: &Manifest, settings: &Settings) -> bool {
    let is_sqs = matches!(settings.worker_queue, WorkerQueue::Sqs { .. });
    is_sqs && settings.payloads.is_none() && manifest.never_retries()
}

/// Sets both in `policy`, and returns their problems.
pub(super) fn apply(
    policy: &mut SourcePolicy,
    source: &SourceSettings,
    manifest: &Manifest,
    settings: &Settings,
) -> Vec<Problem> {
    let has_store = settings.payloads.is_some();
    let http = &settings.http;
    let max_large_body = MAX_LARGE_BODY.min(http.memory_budget / 2);
    let key_path = |key| source.path().then(key);
    let provider_max_body = manifest
        .max_body_bytes
        .map(|bytes| bytes.min(max_large_body))
        .filter(|bytes| has_store && *bytes > http.max_body);
    policy.max_body = source.max_body.or(provider_max_body);
    policy.spills = has_store
        && source.overload.map_or(
            manifest.never_retries() || source.account.is_some(),
            |overload| overload == OverloadPolicy::Spill,
        );

    let size = source.max_body.and_then(|bytes| match bytes {
        0 => Some(Problem::error(
            key_path("max_body"),
            "the value must be greater than zero",
        )),
        _ if bytes > MAX_LARGE_BODY => Some(Problem::error(
            key_path("max_body"),
            "the value must not exceed \"32MiB\"",
        )),
        _ if bytes > max_large_body.max(http.max_body) => Some(
            Problem::error(
                key_path("max_body"),
                format!(
                    "large bodies may use only half of `server.memory_budget`: {max_large_body} bytes"
                ),
            )
            .hint("raise the budget, or lower this limit"),
        ),
        _ if !has_store && bytes > settings.max_message => Some(
            Problem::mistake(
                key_path("max_body"),
                format!(
                    "bodies above `queue.max_message` ({} bytes) still get 413",
                    settings.max_message
                ),
            )
            .hint(ADD_STORE_HINT),
        ),
        _ => None,
    });
    let spill = (!has_store && source.overload == Some(OverloadPolicy::Spill)).then(|| {
        Problem::error(key_path("overload"), "\"spill\" needs a payload store").hint(ADD_STORE_HINT)
    });
    let overload = (source.overload.is_none() && needs_overload(manifest, settings)).then(|| {
        let message = "the provider never retries, so without a payload store each 413, 429 or 503 loses an event";
        Problem::error(key_path("overload"), message)
            .hint("set `payloads.url` to a bucket and restart, or accept those losses with `overload = \"reject\"`")
            .preventing_start()
    });
    size.into_iter().chain(spill).chain(overload).collect()
}
