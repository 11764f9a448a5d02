//! Tests notifications that report only that something changed. Two changes produce identical bytes but are two events.

use hookgate_tests::assert::assert_contains;
use hookgate_tests::provider::Signed;

use super::{Row, assert_all_queued, post, post_hex, site};

const CLIENT_STATE: &str = "client-state-of-mine-0123";

/// Returns a test case that sends the same delivery twice to a source with a single secret.
fn sent_twice(from: &'static str, name: &'static str, secret: &str, delivery: Signed) -> Row {
    Row::new(from, name, secret, vec![delivery.clone(), delivery])
}

fn clickup() -> Row {
    const KEY: &str = "app-secret-of-0123456789";
    let body = br#"{"event":"folderUpdated","folder_id":"96772212","webhook_id":"7fa3ec74-69a8-4530-a251-8a13730bd204"}"#;
    let citation = "developer.clickup.com/docs/webhookfolderpayloads: folderUpdated names the folder and no more";
    let delivery = post_hex("clickup", "X-Signature", KEY, body);
    sent_twice(citation, "clickup", KEY, delivery)
}

fn dropbox() -> Row {
    const KEY: &str = "app-secret-of-0123456789";
    let body = br#"{"list_folder": {"accounts": ["dbid:AAH"]}, "delta": {"users": [12345678]}}"#;
    let citation = "prismatic.io, example payload of Dropbox: ids of accounts only";
    let delivery = post_hex("dropbox", "X-Dropbox-Signature", KEY, body);
    sent_twice(citation, "dropbox", KEY, delivery)
}

fn graph_drive() -> Row {
    let body = format!(
        r##"{{"value":[{{"subscriptionId":"aa269f87-2a92-4cff-a43e-2771878c3727","clientState":"{CLIENT_STATE}","resource":"me/drive/root","tenantId":"t","resourceData":{{"@odata.type":"#Microsoft.Graph.DriveItem"}},"subscriptionExpirationDateTime":"2026-12-30T03:28:25+00:00","changeType":"updated"}}]}}"##
    );
    let citation = "microsoftgraph/microsoft-graph-docs#11776: resourceData is empty for drives";
    let delivery = post("microsoft-graph", &[], &body);
    sent_twice(citation, "microsoft-graph", CLIENT_STATE, delivery)
}

fn nuvemshop() -> Row {
    const KEY: &str = "nuvemshop-app-secret-0123";
    let body = br#"{"store_id":123456,"event":"product/updated","id":34879}"#;
    let citation =
        "tiendanube.github.io/api-documentation/resources/webhook: store, event and id, no more";
    let delivery = post_hex("nuvemshop", "X-Linkedstore-Hmac-Sha256", KEY, body);
    sent_twice(citation, "nuvemshop", KEY, delivery)
}

fn sharepoint() -> Row {
    let body = format!(
        r#"{{"value":[{{"subscriptionId":"91779246-afe9-4525-b122-6c199ae89211","clientState":"{CLIENT_STATE}","expirationDateTime":"2026-12-30T17:27:00.0000000Z","resource":"b9f6f714-9df8-470b-b22e-653855e1c181","tenantId":"00000000-0000-0000-0000-000000000000","siteUrl":"/","webId":"dbc5a806-e4d4-46e5-951c-6344d70b62fa"}}]}}"#
    );
    let citation =
        "learn.microsoft.com/sharepoint/dev/apis/webhooks: it names the list, not what changed";
    let delivery = post("sharepoint", &[], &body);
    sent_twice(citation, "sharepoint", CLIENT_STATE, delivery)
}

fn mollie_classic() -> Row {
    const KEY: &str = "a-token-in-the-url-01234";
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    let source = format!("acme/mollie-classic?secret={KEY}");
    let citation =
        "docs.mollie.com, classic webhooks: id=tr_..., the same for every change of the payment";
    let delivery = Signed::post(&source, &form, "id=tr_d0b0E3EA3v");
    Row {
        plugin: "token",
        lines: "options.token = \"query:secret\"\nrepeat = \"deliver\"",
        ..sent_twice(citation, "mollie-classic", KEY, delivery)
    }
}

/// Each row cites the public report that it is based on.
#[tokio::test]
async fn identical_pings_are_all_queued() {
    let rows = [
        clickup(),
        dropbox(),
        graph_drive(),
        nuvemshop(),
        sharepoint(),
        mollie_classic(),
    ];
    assert_all_queued(&rows).await;
}

/// From prometheus/alertmanager#3370 and #3326: a watchdog alert is sent every minute with identical fields.
#[tokio::test]
async fn check_asks_whether_heartbeats_are_duplicates_and_names_the_fix() {
    const KEY: &str = "a-bearer-token-0123456789";
    let bearer_options = "options.token = \"header:Authorization\"\noptions.prefix = \"Bearer \"";
    let secret = [("secret", KEY.as_bytes())];
    let site = site().source("plain", "token", &secret, bearer_options);
    let (passed, output) = site.check().await;
    assert!(!passed, "{output}");
    assert_contains(&output, "error: tenants.acme.sources.plain.repeat: ");
    assert_contains(&output, "\"deliver\"");

    let body =
        r#"{"version":"4","status":"firing","alerts":[{"labels":{"alertname":"Watchdog"}}]}"#;
    let heartbeat = post(
        "switch",
        &[("Authorization", &format!("Bearer {KEY}"))],
        body,
    );
    let heartbeat_case = Row {
        from: "prometheus/alertmanager#3370",
        source: "switch",
        plugin: "token",
        secrets: vec![("secret", KEY.into())],
        lines: "options.token = \"header:Authorization\"\noptions.prefix = \"Bearer \"\nrepeat = \"deliver\"",
        deliveries: vec![heartbeat.clone(), heartbeat.clone(), heartbeat],
    };
    assert_all_queued(&[heartbeat_case]).await;
}

/// From prismatic.io's example Dropbox payload. A setting that has no effect for this provider must be harmless.
#[tokio::test]
async fn a_content_ttl_of_a_second_is_accepted() {
    let key: &[u8] = b"app-secret-of-0123456789";
    let lines = "content_ttl = \"1s\"";
    let site = site().source("dropbox", "dropbox", &[("secret", key)], lines);
    let (passed, output) = site.check().await;
    assert!(passed, "{output}");
}
