//! Tests that the API and the command line find ids and text in the forms in which people see them.

use super::*;

const BATCH: &str = r#"{"id":"e 1","customer":"ann","name":"J\u00fcrgen \ud83d\ude00","url":"https:\/\/a.example\/b","status":"refunded","items":[1,2]}"#;

#[tokio::test]
async fn sent_ids_escaped_text_and_display_names_are_found_by_the_api_and_the_commands() {
    let application = Application::start().await;

    let site = site_with(&format!(
        "[history]\n[tenants.filed]\ndisplay_name = 'Initech Ltd'\n{}",
        application.tenant("filed", "")
    ));
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    let mut splitting = destination(&application);
    splitting["transform"] = "split".into();
    splitting["transform_options"] = json!({ "items": "/items" });
    client
        .expect("PUT tenants/acme/destinations/app", splitting, 200)
        .await;
    client
        .expect(
            "PUT tenants/acme",
            json!({ "display_name": "Müller & Söhne" }),
            200,
        )
        .await;

    send(&gateway, "filed", "f1").await;
    application.mock.until_calls(1).await;
    let signature = hookgate_tests::sign::hmac_sha256_hex(SECRET, &[BATCH.as_bytes()]);
    let batch = Signed::post("acme/orders", &[("X-Orders-Signature", &signature)], BATCH);
    gateway.assert_status(&batch, 202).await;
    until("both events are delivered", async || {
        ids(&client.get("events?state=delivered").await) == "e 1 f1"
    })
    .await;
    client
        .expect(
            "POST tenants/acme/replays",
            json!({ "filter": {}, "new_key": true }),
            201,
        )
        .await;
    application.mock.until_calls(5).await;

    let keys = application.mock.idempotency_keys();
    let headers = application.mock.latest_request().unwrap().0;
    let texts = [
        "Jürgen 😀",
        "https://a.example/b",
        r#""status": "refunded""#,
        "müller & söhne",
    ];
    let sent = keys[1..]
        .iter()
        .map(String::as_str)
        .chain(headers["ce-id"].to_str());
    let cases = sent.chain(texts).map(|value| (value, "e 1"));
    let url = format!("http://{}", client.0);
    let variables = [
        ("HOOKGATE_API_URL", &*url),
        ("HOOKGATE_API_TOKEN", ADMIN_TOKEN),
    ];
    let remote = Site::for_gateway(setup::directory(), &variables);
    for (value, expected) in cases.chain([("Initech", "f1"), ("Jörgen", "")]) {
        let encoded = hookgate_message::header::encode(value).replace('&', "%26");
        assert_eq!(
            ids(&client.get(&format!("events?q={encoded}")).await),
            expected,
            "{value}"
        );
        for site in [&*site, &remote] {
            let mut command = site.command("history search --json --find");
            let printed = cli::expect(command.arg(value), 0).await.stdout;
            let events = serde_json::from_str::<Value>(&printed).unwrap()["events"].take();
            assert_eq!(ids(&json!({ "items": events })), expected, "{value}");
        }
    }
    for site in [&*site, &remote] {
        site.expect("history search --text jürgen", 0, "1 event\n")
            .await;
        site.expect("history search --text Initech", 0, "0 events")
            .await;
    }
}

#[tokio::test]
async fn a_search_for_text_says_how_many_bodies_are_not_stored() {
    let application = Application::start().await;
    let site = site_with("[history]\n");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;
    let mut source = orders_source();
    source["store_bodies"] = false.into();
    client
        .expect("PUT tenants/acme/sources/orders", source, 200)
        .await;
    send(&gateway, "acme", "a1").await;
    until("the event is delivered", async || {
        ids(&client.get("events?state=delivered").await) == "a1"
    })
    .await;

    let warning = "events whose bodies are not stored could not be searched for text: 1";
    let page = client.get("events?q=needle").await;
    assert_eq!(page["warnings"][0]["message"], warning);
    let url = format!("http://{}", client.0);
    let variables = [
        ("HOOKGATE_API_URL", &*url),
        ("HOOKGATE_API_TOKEN", ADMIN_TOKEN),
    ];
    let remote = Site::for_gateway(setup::directory(), &variables);
    for site in [&*site, &remote] {
        site.expect("history search --text needle", 0, warning)
            .await;
    }
}
