//! Suspends the gateway (SIGSTOP) during a delivery, as happens when a virtual machine is paused, and resumes it after
//! the provider has timed out and retried. The event must be in the queue once, and the retry must be reported as a
//! duplicate.

use std::fs;
use std::path::Path;
use std::time::Duration;

use hookgate_backends::proxy::Moment;
use hookgate_tests::gateway::{Gateway, provider_id};
use hookgate_tests::poll::DEADLINE;
use hookgate_tests::provider::{Connection, Response, Signed};
use rustix::process::Signal;
use serde_json::Value;
use tokio::time::timeout;

use crate::setup;

/// The provider's timeout. The gateway gives up after 70% of it.
const PROVIDER_TIMEOUT: Duration = Duration::from_millis(400);

/// Returns a plugin that accepts every delivery, takes the event id from the `x-id` header, and declares a short
/// provider timeout.
fn short_timeout_plugin() -> Vec<u8> {
    let manifest = format!(
        r#"{{"v":1,"name":"impatient","version":"1","timeout_ms":{}}}"#,
        PROVIDER_TIMEOUT.as_millis()
    );
    setup::component(&manifest, include_str!("../../guests/accept.wat"))
}

/// Starts a gateway that suspends itself the first time it reaches the fail point `point`, if one is given.
async fn gateway(directory: &Path, point: Option<&str>) -> Gateway {
    let failpoints = point.map(|point| format!("{point}=1*return(stop)"));
    let environment = [("FAILPOINTS", failpoints.as_deref().unwrap_or_default())];
    Gateway::serve(directory, &environment).await
}

async fn deliver(gateway: &Gateway, signed: &Signed) -> Response {
    let response = timeout(DEADLINE, Connection::to(gateway.ingress).deliver(signed)).await;
    response.expect("a response in time").expect("a response")
}

/// Keeps the gateway suspended at its fail point for longer than any timeout, while the provider retries. Returns the
/// responses to the first attempt and to the retry.
async fn send_while_suspended(gateway: &Gateway, signed: &Signed) -> [Response; 2] {
    let retry_while_suspended = async {
        gateway.until_suspended().await;
        let retry = deliver(gateway, signed);
        let resume_later = async {
            // This sleep is deliberate: the test is about time passing while the gateway is suspended.
            tokio::time::sleep(2 * PROVIDER_TIMEOUT).await;
            assert!(gateway.is_stopped().expect("the process is there"));
            gateway.signal(Signal::CONT).expect("the process is there");
        };
        tokio::join!(retry, resume_later).0
    };
    tokio::join!(deliver(gateway, signed), retry_while_suspended).into()
}

async fn stop_at(point: &str) {
    let config = setup::base_config() + "\n[tenants.acme.sources.shop]\nplugin = \"impatient\"\n";
    let directory = setup::configured_directory(&config);
    fs::write(
        directory.path().join("plugins/impatient.wasm"),
        short_timeout_plugin(),
    )
    .expect("a plugin");
    let suspending_gateway = gateway(directory.path(), Some(point)).await;
    let signed = Signed::post("acme/shop", &[("x-id", "e-1")], "{}");
    let [first, retry] = send_while_suspended(&suspending_gateway, &signed).await;
    let late_response = deliver(&suspending_gateway, &signed).await;
    assert!(
        [202, 503].contains(&first.status) && !first.duplicate,
        "{point}: at first {first:?}"
    );
    for response in [&retry, &late_response] {
        assert!(
            response.status == 200 && response.duplicate,
            "{point}: then {response:?}"
        );
    }
    assert_eq!(retry.body, late_response.body, "{point}");
    if first.is_success() {
        assert_eq!(first.body, late_response.body, "{point}");
    }
    suspending_gateway.stop().await;
    let next_gateway = gateway(directory.path(), None).await;
    let events = next_gateway.queued_events().await;
    let ids: Vec<_> = events
        .iter()
        .map(|event| provider_id(&event["attributes"]))
        .collect();
    assert_eq!(
        ids,
        ["e-1"],
        "{point}: {events:#?}\nat first {first:?}\nnow {:?}",
        Moment::now()
    );
    let response_json: Value =
        serde_json::from_slice(&late_response.body).expect("the answer is JSON");
    let context = events[0]["attributes"]["hookgate"].as_str();
    let context: Value = serde_json::from_str(context.unwrap_or_default()).expect("JSON");
    assert_eq!(response_json["delivery_id"], context["delivery"], "{point}");
}

#[tokio::test]
async fn an_event_of_a_suspended_gateway_is_queued_once_and_its_retry_is_a_duplicate() {
    let points = [
        "before-commit",
        "inside-commit",
        "after-commit",
        "before-answer",
        "inside-answer",
    ];
    let stop_tasks = points.map(|point| tokio::spawn(stop_at(point)));
    for stop in stop_tasks {
        stop.await.expect("nothing lost and nothing doubled");
    }
}
