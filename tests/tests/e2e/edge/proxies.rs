//! Runs nginx and HAProxy in front of the gateway, with the configurations in the guide.

use super::*;

const GUIDE: &str = include_str!("../../../../docs/guides/network.md");

/// Runs nginx as one process that writes only to its own directory.
const NGINX_CONFIG: &str = "daemon off; master_process off; pid nginx.pid; events {}
http { access_log off; client_body_temp_path tmp; proxy_temp_path tmp;
fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
@SERVER@ }";

/// Returns the `[server]` settings below a heading of the guide, and an allowlist.
fn settings(heading: &str) -> String {
    let block = setup::code_blocks(GUIDE.split_once(heading).unwrap().1, "toml")[0];
    let keys: String = block
        .lines()
        .skip(1)
        .map(|line| format!("server.{line}\n"))
        .collect();
    format!("{keys}{SOURCE_KEY_PREFIX}.allow_from = ['127.0.0.3']")
}

fn snippet(language: &str, gateway: &Gateway) -> String {
    setup::code_blocks(GUIDE, language)[0].replace("127.0.0.1:8080", &gateway.ingress.to_string())
}

async fn assert_senders_are_known(authority: &Authority, proxy: SocketAddr) {
    for (peer, claimed, expected) in [(3, "127.0.0.2", 202), (2, "127.0.0.3", 403)] {
        let request = delivery(&[
            ("X-Forwarded-For", claimed),
            ("Forwarded", &format!("for={claimed}")),
        ]);
        assert_eq!(
            authority
                .client(None)
                .send(connect(peer, proxy).await, &request)
                .await,
            Some(expected)
        );
    }
}

#[tokio::test]
async fn nginx_reports_the_sender() {
    let (site, authority) = tls_site(&[&settings("### nginx")]).await;
    let gateway = site.serve().await;
    let address = free_address();
    let directory = site.path().to_str().unwrap();
    let server = snippet("nginx", &gateway).replace("/etc/nginx", directory);
    assert_contains(&server, "listen 443");
    let server = server.replace("listen 443", &format!("listen {address}"));
    write(
        &site,
        "nginx.conf",
        &NGINX_CONFIG.replace("@SERVER@", &server),
    );
    let _nginx = start_server(
        &format!("nginx -e stderr -p {directory} -c nginx.conf"),
        address,
    )
    .await;
    assert_senders_are_known(&authority, address).await;
}

#[tokio::test]
async fn haproxy_reports_the_sender_in_both_versions() {
    let (site, authority) = tls_site(&[TLS_CONFIG, &settings("### HAProxy")]).await;
    let gateway = site.serve().await;
    for version in ["send-proxy-v2", "send-proxy"] {
        let address = free_address();
        let config = snippet("haproxy", &gateway).replace("send-proxy-v2", version);
        assert_contains(&config, "bind :443");
        write(
            &site,
            "haproxy.cfg",
            &config.replace("bind :443", &format!("bind {address}")),
        );
        let line = format!(
            "haproxy -db -n 100 -f {}/haproxy.cfg",
            site.path().display()
        );
        let _haproxy = start_server(&line, address).await;
        assert_senders_are_known(&authority, address).await;
    }
}
