//! Tests private certificate authorities, client certificates and proxies.

use std::net::SocketAddr;
use std::sync::Arc;

use rcgen::{
    BasicConstraints, Certificate, CertificateParams, IsCa, Issuer, KeyPair, date_time_ymd,
};
use rustls::server::WebPkiClientVerifier;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;

struct Identity {
    certificate: Certificate,
    key: KeyPair,
    params: CertificateParams,
}

impl Identity {
    /// Creates a certificate that expires in `year`. Without an issuer it is self-signed and marked as an authority, as
    /// `openssl req -x509` does.
    fn new(name: &str, year: i32, issuer: Option<&Self>) -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new([name.into()]).expect("a name");
        params
            .distinguished_name
            .push(rcgen::DnType::CommonName, name);
        params.not_after = date_time_ymd(year, 1, 1);
        let certificate = if let Some(issuer) = issuer {
            params.signed_by(&key, &Issuer::from_params(&issuer.params, &issuer.key))
        } else {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.self_signed(&key)
        };
        Self {
            certificate: certificate.expect("a certificate"),
            key,
            params,
        }
    }

    /// Terminates TLS in front of `application`. Requires client certificates from `clients`, if given.
    async fn serve(&self, application: &MockServer, clients: Option<&Self>) -> SocketAddr {
        let verifier = clients.map_or(WebPkiClientVerifier::no_client_auth(), |authority| {
            let roots = hookgate_net::tls::roots([authority.certificate.der().clone()]);
            WebPkiClientVerifier::builder(roots.into())
                .build()
                .expect("a verifier")
        });
        let config = rustls::ServerConfig::builder().with_client_cert_verifier(verifier);
        let key = self.key.serialize_der().try_into().expect("a key");
        let config = config.with_single_cert(vec![self.certificate.der().clone()], key);
        let acceptor = TlsAcceptor::from(Arc::new(config.expect("a pair")));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let plain_address = application.address;
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                if let (Ok(mut from), Ok(mut to)) = (
                    acceptor.accept(stream).await,
                    TcpStream::connect(plain_address).await,
                ) {
                    let _ = tokio::io::copy_bidirectional(&mut from, &mut to).await;
                }
            }
        });
        address
    }
}

const TRUSTED_CA_CONFIG: &str = "certificate_authorities = 'trusted.pem'\n";

#[tokio::test]
async fn a_trusted_certificate_must_still_be_current_and_name_the_host() {
    let destination_test = DestinationTest::new();
    let application = MockServer::with_status(200).await.unwrap();
    let self_signed = |name, year| Identity::new(name, year, None);
    let authority = self_signed("authority", 2999);
    let other_identity = self_signed("127.0.0.1", 2999);
    let issue_identity = |year| Identity::new("127.0.0.1", year, Some(&authority));
    for (server, trusted, code, expected) in [
        (issue_identity(2999), Some(&authority), 0, "ok"),
        (issue_identity(2999), None, 0, "ok"),
        (issue_identity(2999), Some(&other_identity), 1, "TLS failed"),
        (issue_identity(2001), Some(&authority), 1, "expired"),
        (issue_identity(2001), None, 1, "expired"),
        (self_signed("127.0.0.1", 2999), None, 0, "ok"),
        (
            self_signed("127.0.0.1", 2999),
            Some(&other_identity),
            1,
            "TLS failed",
        ),
        (self_signed("127.0.0.1", 2001), None, 1, "expired"),
        (
            self_signed("other.test", 2999),
            None,
            1,
            "not valid for name",
        ),
    ] {
        let pem = trusted.unwrap_or(&server).certificate.pem();
        destination_test.site.write(
            "trusted.pem",
            format!("\u{feff}{}", pem.replace('\n', "\r\n")),
        );
        let url = format!("https://{}/", server.serve(&application, None).await);
        destination_test
            .expect(&url, TRUSTED_CA_CONFIG, code, expected)
            .await;
    }
    let url = format!(
        "url = 'https://{}/'\nallow_private = true",
        other_identity.serve(&application, None).await
    );
    assert_contains(
        &destination_test
            .run("destinations test app", &url, &[])
            .await,
        "TLS failed",
    );
    destination_test
        .site
        .write("trusted.pem", authority.certificate.pem());
    let url = format!(
        "url = 'https://{}/'\nallow_private = true",
        issue_identity(2999).serve(&application, None).await
    );
    let system_trust_env = [("SSL_CERT_FILE", "trusted.pem")];
    assert_contains(
        &destination_test
            .run("destinations test app", &url, &system_trust_env)
            .await,
        "ok: 200",
    );
    assert_eq!(application.requests().len(), 4);
}

#[tokio::test]
async fn a_client_certificate_is_presented_and_its_key_is_checked() {
    let trial = DestinationTest::new();
    let application = MockServer::with_status(200).await.unwrap();
    let server = Identity::new("127.0.0.1", 2999, None);
    let client = Identity::new("worker", 2999, Some(&server));
    let url = format!(
        "https://{}/",
        server.serve(&application, Some(&server)).await
    );
    trial.site.write("trusted.pem", server.certificate.pem());
    trial.site.write("client.pem", client.certificate.pem());
    trial.site.write("client.key", client.key.serialize_pem());
    trial.site.write("other.key", server.key.serialize_pem());
    trial.site.write(
        "both.pem",
        &(client.key.serialize_pem() + &client.certificate.pem()),
    );
    for (settings, code, expected) in [
        ("", 1, "client_certificate"),
        (
            "client_certificate = 'client.pem'\nclient_key = 'file:client.key'",
            0,
            "ok",
        ),
        ("client_certificate = 'both.pem'", 0, "ok"),
        ("client_certificate = 'client.pem'", 78, "no private key"),
        (
            "client_certificate = 'client.pem'\nclient_key = 'other.key'",
            78,
            "cannot be used with",
        ),
    ] {
        trial
            .expect(
                &url,
                &format!("{TRUSTED_CA_CONFIG}{settings}"),
                code,
                expected,
            )
            .await;
    }
    assert_eq!(application.requests().len(), 2);
}

#[tokio::test]
async fn only_the_proxy_gets_the_proxys_credentials() {
    let trial = DestinationTest::new();
    let application = MockServer::with_status(200).await.unwrap();
    let server = Identity::new("app.test", 2999, None);
    trial.site.write("trusted.pem", server.certificate.pem());
    for (url, upstream, line) in [
        (
            "https://app.test/a",
            server.serve(&application, None).await,
            "CONNECT app.test:443 ",
        ),
        (
            "http://u:p@app.test/a",
            application.address,
            "POST http://app.test/a ",
        ),
    ] {
        let proxy = MockServer::proxy(upstream).await.unwrap();
        trial
            .site
            .write("proxy.url", format!("http://u:p%40ss@{}\n", proxy.address));
        trial
            .expect(
                url,
                &format!("{TRUSTED_CA_CONFIG}proxy = 'file:proxy.url'"),
                0,
                "ok",
            )
            .await;
        let head = &proxy.requests()[0];
        assert!(
            head.starts_with(line) && head.contains("Basic dTpwQHNz"),
            "{head}"
        );
    }
    assert_eq!(application.requests()[0].header("proxy-authorization"), "");

    let echo_headers =
        |request: &RecordedRequest| Some((407, format!("hidden {:?}", request.head.headers)));
    let rejecting_proxy = MockServer::start(echo_headers).await.unwrap().address;
    let settings = format!("proxy = 'http://u:hidden@{rejecting_proxy}'");
    for url in ["https://app.test/", "http://app.test/"] {
        let printed = trial.expect(url, &settings, 1, "would retry").await;
        assert!(
            printed.contains("`proxy`")
                && !printed.contains("hidden")
                && !printed.contains("dTpoaWRkZW4"),
            "{printed}"
        );
    }
}

#[tokio::test]
async fn proxy_variables_apply_only_if_enabled_and_the_target_is_still_filtered() {
    let trial = DestinationTest::new();
    let application = MockServer::with_status(200).await.unwrap();
    let proxy = MockServer::proxy(application.address).await.unwrap();
    let proxy_url = format!("http://{}", proxy.address);
    let test = "destinations test app";
    let variables = [("HTTP_PROXY", &*proxy_url)];
    let local_settings = format!(
        "url = 'http://{}/'\nallow_private = true\n",
        application.address
    );
    let port = application.address.port();
    let unresolvable = "a".repeat(64);
    for (arguments, destination, expected) in [
        (
            "check --role worker --offline",
            local_settings.clone(),
            "HTTP_PROXY is ignored",
        ),
        (test, local_settings + "proxy = 'environment'", "ok: 200"),
        (
            test,
            format!("url = 'http://localhost:{port}/'\nproxy = '{proxy_url}'"),
            "the address is private",
        ),
        (
            test,
            format!("url = 'http://{unresolvable}.invalid/'\nproxy = '{proxy_url}'"),
            "needs `allow_private = true`",
        ),
    ] {
        let printed = trial.run(arguments, &destination, &variables).await;
        assert!(printed.contains(expected), "{expected}: {printed}");
    }
    assert!(proxy.requests().is_empty());
    let remote_settings = "url = 'http://app.test/'\nallow_private = true\nproxy = 'environment'";
    assert_contains(
        &trial.run(test, remote_settings, &variables).await,
        "ok: 200",
    );
    assert_eq!(proxy.requests().len(), 1);
}

#[tokio::test]
async fn gateway_and_worker_reach_aws_through_a_proxy() {
    let aws = Aws::start().unwrap();
    let proxy = MockServer::proxy(([127, 0, 0, 1], aws.port()).into())
        .await
        .unwrap();
    // Nothing listens at the endpoint, so only the proxy can reach the emulator.
    let endpoint = format!("http://127.0.0.1:{}", port());
    let directory = setup::directory();
    let queue = format!("{endpoint}/000000000000/events.fifo");
    let proxy_setting = format!("proxy = 'http://{}'", proxy.address);
    let backends = format!(
        "[aws]\nregion = 'eu-central-1'\nendpoint = '{endpoint}'\n{proxy_setting}\n[queue]\nkind = 'sqs'\nsqs.url = '{queue}'\n"
    );
    setup::configure(
        directory.path(),
        &(setup::base_config() + &backends + &setup::orders_source("acme", "orders", "SECRET")),
    )
    .unwrap();
    for command in ["dev create-tables", "check"] {
        let (code, _, printed) = crate::consume::hookgate(&directory, command).await;
        assert_eq!(code, 0, "{printed}");
    }
    let worker = format!(
        "[worker]\ndead_letters = '{endpoint}/000000000000/events-dead.fifo'\n[parking]\npath = 'parking'\n[[routes]]\nto = []\n"
    );
    std::fs::write(directory.path().join("hookgate.toml"), backends + &worker).unwrap();
    let mut check_command = gateway::command(directory.path());
    let check_output = check_command
        .args(["check", "--role", "worker"])
        .envs(crate::consume::ENVIRONMENT)
        .output()
        .await
        .unwrap();
    assert!(check_output.status.success(), "{check_output:?}");
}
