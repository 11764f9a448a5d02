//! Tests the responses that providers require, and how long providers keep retrying.

use hookgate_ingest::outcome::{HttpResponse, Outcome};
use hookgate_plugin_host::Plugin as _;
use hookgate_plugin_host::delivery::RejectKind;

use crate::presets::{SHIPPED, shipped_plugin};

fn response_for(name: &str, outcome: Outcome) -> HttpResponse {
    outcome.into_response(Some(shipped_plugin(name).manifest()))
}

#[test]
fn every_provider_gets_a_retry_status_that_it_retries() {
    for name in SHIPPED.names() {
        for outcome in [
            Outcome::InFlight,
            Outcome::TooSlow,
            Outcome::Overloaded {
                limit: hookgate_ingest::outcome::OverloadLimit::Pressure,
                retry_after: 1,
            },
            Outcome::Unavailable,
            Outcome::PluginSlow,
            Outcome::PluginFault,
        ] {
            let status = response_for(name, outcome).status;
            assert!(
                shipped_plugin(name).manifest().retries_on(status),
                "{name}: {status}"
            );
        }
    }
    assert_eq!(response_for("front", Outcome::Unavailable).status, 500);
}

#[test]
fn postmark_gets_no_409_which_would_be_final() {
    assert_eq!(response_for("postmark", Outcome::InFlight).status, 503);
}

#[test]
fn vonage_gets_a_retry_response_for_an_unsigned_callback_but_not_a_forged_one() {
    let status = |kind| response_for("vonage", Outcome::Rejected(kind)).status;
    assert_eq!(status(RejectKind::MissingSignature), 503);
    assert_eq!(status(RejectKind::BadSignature), 401);
}

#[test]
fn the_401_of_xero_has_no_body() {
    let rejection = response_for("xero", Outcome::Rejected(RejectKind::BadSignature));
    assert_eq!((rejection.status, rejection.body.len()), (401, 0));
}

#[test]
fn providers_that_require_status_200_get_it() {
    let names = "cashfree figma flutterwave flutterwave-v3 line linear mailgun manus maxio mercado-pago pandadoc podium \
                 postmark quickbooks shopline signable tiktok todoist veriff wise \
                 akeneo-event-platform alchemy asana coinbase-commerce coinflow elevenlabs fourthwall lemonsqueezy \
                 messagebird messenger nmi nylas plaid plivo smartsheet surge webflow whatsapp workos x-twitter";
    for name in names.split(' ') {
        assert_eq!(
            shipped_plugin(name).manifest().accepted_status,
            Some(200),
            "{name}"
        );
    }
}

const DAY: u64 = 86_400;

#[test]
fn events_are_remembered_until_the_last_documented_retry() {
    let mut too_short_windows = vec![
        ("alchemy", 15 + 60 + 600),
        ("azure-event-grid", DAY),
        ("chargebee", 3 * DAY),
        ("deepgram", 10 * 30),
        ("recurly", 3 * DAY),
        ("sinch", 81_920),
        ("uber-eats", 1 + 2 + 4 + 8 + 16 + 32),
        ("veriff", 7 * DAY),
        ("vonage", DAY),
        ("wise", 14 * DAY),
    ];
    too_short_windows
        .retain(|(name, last)| shipped_plugin(name).manifest().retry_window_s < Some(*last));
    assert_eq!(too_short_windows, []);
}

#[test]
fn a_signed_event_time_is_still_within_tolerance_at_the_last_retry() {
    let mut short = vec![
        ("linear", 60 + 3600 + 6 * 3600),
        ("recharge", 2 * DAY),
        ("tailscale", DAY),
        ("truelayer", 3 * DAY),
        ("walmart", (5 + 15 + 45) * 60),
    ];
    short.retain(|(name, last)| shipped_plugin(name).manifest().max_age_s <= Some(*last));
    assert_eq!(short, []);
}

#[test]
fn a_provider_that_treats_a_status_as_final_gets_a_different_retry_status() {
    for (name, last) in [
        ("azure-devops", 429),
        ("azure-devops", 500),
        ("btcpay", 409),
        ("datadog", 429),
        ("google-push", 429),
        ("sinch", 409),
    ] {
        let manifest = shipped_plugin(name).manifest();
        assert!(
            !manifest.retries_on(last) && manifest.retries_on(503),
            "{name}"
        );
    }
}
