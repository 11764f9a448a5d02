//! Tests that credentials which come back from outside are neither shown nor logged.

use super::*;

/// Starts an application that rejects each request, and quotes it with the escapes of a cautious JSON encoder.
async fn start_echo_server() -> SocketAddr {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = String::new();
            while !request.ends_with('}') {
                request.push(stream.read_u8().await.unwrap().into());
            }
            let response = format!("HTTP/1.0 400 No\r\n\r\n{}", request.replace('+', "\\u002B"));
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    address
}

#[tokio::test]
async fn responses_rejections_and_settings_reveal_no_credential() {
    let source = "plugin = 'hmac'\nsecrets.secret = ['file:source.key']\n\
        options = { header = 'X-Orders-Signature', id = 'json:/id' }\n";
    let site = site_with(&format!(
        "[history]\n[tenants.acme.sources.orders]\n{source}\
         public_url = 'https://me:private+password@hooks.test/in/acme/orders'\n\
         [tenants.acme.sources.quiet]\n{source}store_bodies = false\n\
         [tenants.acme.destinations.app]\nurl = 'http://{}/private+path'\nallow_private = true\n\
         request = 'original'\nheaders.X-Fixed = 'private+header'\nsecret_headers.X-Key = 'file:app.key'\n\
         [[tenants.acme.routes]]\nto = ['app']\n",
        start_echo_server().await
    ));
    site.write("source.key", "private+secret+of+the+source");
    site.write("app.key", "private+key");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    let secret = "private+secret+of+the+source";
    assert_eq!(
        status(&gateway, "acme/orders?token=private+token", secret, "a1").await,
        202
    );
    let quiet_order = setup::order("acme/quiet", secret, "b1", "a-customer", "");
    assert_eq!(gateway.status_of(&quiet_order).await, 202);
    for (source, expected) in [("orders", 401), ("typo", 404)] {
        let path = format!("acme/{source}/{}", secret.replace('+', "%2B"));
        assert_eq!(status(&gateway, &path, "wrong", "c1").await, expected);
    }
    until("all failures are reported", async || {
        client.get("events?state=parked").await["items"][1].is_object()
            && client.get("rejections").await["items"][1].is_object()
            && site.log().matches("its key is parked").count() == 2
    })
    .await;
    let mut visible_text = site.log();
    assert_contains(&visible_text, "x-fixed: ***");
    assert!(!visible_text.contains("a-customer"), "{visible_text}");
    for path in ["parked", "rejections", "tenants/acme/sources/orders"] {
        visible_text += &client.get(path).await.to_string();
    }
    let delivery = client.get("events?id=a1").await["items"][0]["delivery"].take();
    let path = format!(
        "tenants/acme/deliveries/{}/message",
        delivery.as_str().unwrap()
    );
    visible_text += &client.get(&path).await.to_string();
    for command in ["history show a1 --json", "rejects show"] {
        visible_text += &site.run(command, 0).await;
    }
    assert!(!visible_text.contains("private"), "{visible_text}");
}
