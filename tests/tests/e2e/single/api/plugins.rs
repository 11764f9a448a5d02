//! Tests plugins and presets that are uploaded to a fleet.

use hookgate_backends::postgres::Postgres;

use super::*;

/// Returns the `hmac` plugin under the name `hmax`, which no gateway has.
fn component() -> Vec<u8> {
    let mut bytes = std::fs::read(setup::plugin("hmac")).unwrap();
    let name = br#""name": "hmac""#;
    let start = bytes.windows(name.len()).position(|window| window == name);
    bytes[start.unwrap() + name.len() - 2] = b'x';
    bytes
}

/// Returns a preset as an editor on Windows saves it.
fn preset(version: &str, header: &str, required: &[&str]) -> Vec<u8> {
    let preset = json!({
        "v": 1, "name": "shop", "version": version, "of": "hmax", "required": required,
        "options": { "header": header, "id": "json:/id", "ordering_key": "json:/customer" },
    });
    format!("\u{feff}{preset:#}").replace('\n', "\r\n").into()
}

async fn assert_all_respond(gateways: &[Gateway], expected: u16) {
    for gateway in gateways {
        until("the plugin is in use", async || {
            status(gateway, "acme/orders", SECRET, "a0").await == expected
        })
        .await;
    }
}

#[tokio::test]
async fn a_plugin_is_uploaded_once_served_everywhere_and_rolled_back() {
    let application = Application::start().await;
    let server = Postgres::start("", &[]).unwrap();
    let sites = [(); 2].map(|()| site_with(&shared_store_config(&server.url("postgres"))));
    let gateways = [sites[0].serve().await, sites[1].serve().await];
    let [first, second] = [0, 1].map(|index| Client::for_gateway(&gateways[index]));
    first.onboard("acme", &application).await;
    let valid_preset = preset("1", "X-Orders-Signature", &[]);

    first
        .send(ADMIN_TOKEN, "PUT plugins/hmax", component(), 201)
        .await;
    until("both gateways have compiled it", async || {
        second.get("providers").await.to_string().contains("hmax")
    })
    .await;
    second
        .send(ADMIN_TOKEN, "PUT plugins/shop", valid_preset, 201)
        .await;
    let source = json!({ "plugin": "shop", "secrets": { "secret": [SECRET] } });
    first.create("acme/sources/new", source.clone()).await;
    for gateway in &gateways {
        assert_eq!(status(gateway, "acme/new", SECRET, "n1").await, 202);
    }
    first
        .expect("PUT tenants/acme/sources/orders", source, 200)
        .await;

    let stricter_preset = preset("2", "X-Orders-Signature", &["timestamp"]);
    let error = first
        .send(ADMIN_TOKEN, "PUT plugins/shop", stricter_preset, 409)
        .await;
    assert_contains(&error["detail"].to_string(), "tenants.acme.sources.new");
    first.expect("DELETE plugins/hmax", json!({}), 409).await;
    first
        .send(
            ADMIN_TOKEN,
            "PUT plugins/shop",
            preset("3", "X-Other", &[]),
            200,
        )
        .await;
    assert_all_respond(&gateways, 401).await;
    let plugin = second
        .expect("POST plugins/shop/rollback", json!({}), 200)
        .await;
    assert_eq!(plugin["versions"][0]["version"], "1");
    assert_all_respond(&gateways, 200).await;

    sites[0].configure(&format!(
        "[plugins.pinned]\nshop = '{}'\n{API_CONFIG}{}",
        "0".repeat(64),
        shared_store_config(&server.url("postgres"))
    ));
    assert_contains(
        &sites[0].run("check", 78).await,
        "the uploaded plugin has the SHA-256",
    );

    // This change reaches the snapshot after the plugin has.
    second.create("other", json!({})).await;
    server.crash().unwrap();
    let [_, gateway] = gateways;
    gateway.kill().await.unwrap();
    send(&sites[1].serve().await, "acme", "a1").await;
}

#[tokio::test]
async fn a_file_that_cannot_be_used_is_rejected_with_the_cause() {
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    let valid_preset = preset("1", "X-Orders-Signature", &[]);
    for (name, content, cause) in [
        ("hmax", b"\0asm\x01\0\0\0".to_vec(), "module"),
        (
            "hmax",
            Vec::new(),
            "neither a WebAssembly component nor a preset",
        ),
        (
            "other",
            valid_preset.clone(),
            "the name in the file's manifest is `shop`",
        ),
        (
            "shop",
            valid_preset.clone(),
            "the plugin `hmax`, which does not exist",
        ),
        (
            "github",
            component(),
            "a file in `plugins.directory` has this name",
        ),
    ] {
        let error = client
            .send(ADMIN_TOKEN, &format!("PUT plugins/{name}"), content, 422)
            .await;
        assert_contains(error["detail"].as_str().unwrap(), cause);
    }
}
