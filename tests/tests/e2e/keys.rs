//! Tests fetching signing keys by URL with the real binary, for SNS and Google. A local test server takes the place of
//! their hosts.
//!
//! The gateway finds that server through `[fetch] addresses` and trusts only the test's certificate authority.
//! Everything else is as in production: TLS, the allow list, the cache, and running the plugin again after its key has
//! been fetched.

use std::collections::HashMap;
use std::fs;
use std::sync::{Arc, Mutex};

use data_encoding::{BASE64, BASE64URL_NOPAD};
use hookgate_process::clock::{Clock as _, SystemClock};
use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::until;
use hookgate_tests::provider::{Connection, Response, Signed};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

use crate::{develop, setup};

const HOST: &str = "sns.eu-west-1.amazonaws.com";
/// Certificate paths in the format that SNS uses.
const GOOD_CERTIFICATE_PATH: &str = "/SimpleNotificationService-good.pem";
const OTHER_CERTIFICATE_PATH: &str = "/SimpleNotificationService-other.pem";
const MISSING_CERTIFICATE_PATH: &str = "/SimpleNotificationService-none.pem";
const PLAIN_TEXT_PATH: &str = "/SimpleNotificationService-text.pem";
const TOPIC: &str = "arn:aws:sns:eu-west-1:123456789012:orders";
/// A pattern that matches all topics of the account.
const TOPIC_PATTERN: &str = "arn:aws:sns:eu-west-1:123456789012:*";
/// A test-only private key that signs in the place of SNS. `CERTIFICATE` is its certificate.
const KEY: &[u8] = include_bytes!("../../fixtures/sns.pk8");
const CERTIFICATE: &str = include_str!("../../fixtures/sns.pem");

/// The host of Google's signing keys, which are the same for all Google customers.
const GOOGLE_KEYS_HOST: &str = "www.googleapis.com";

/// The documents that a mock provider host serves, by path, and the paths that were requested.
#[derive(Default)]
struct KeyServer {
    documents: Mutex<HashMap<String, (u16, String)>>,
    requests: Mutex<Vec<String>>,
}

impl KeyServer {
    fn set_document(&self, path: &str, status: u16, document: &str) {
        self.documents
            .lock()
            .unwrap()
            .insert(path.into(), (status, document.into()));
    }

    fn requests(&self, path: &str) -> usize {
        self.requests
            .lock()
            .unwrap()
            .iter()
            .filter(|requests| *requests == path)
            .count()
    }

    fn respond(&self, head: &str) -> String {
        let path = head.split(' ').nth(1).unwrap_or_default().to_owned();
        let stored_document = self.documents.lock().unwrap().get(&path).cloned();
        let (status, document) = stored_document.unwrap_or((404, String::new()));
        self.requests.lock().unwrap().push(path);
        format!(
            "HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{document}",
            document.len()
        )
    }
}

/// Starts a mock HTTPS server for `host`. Returns its address and the PEM certificate of its authority.
async fn serve(host: &str, site: Arc<KeyServer>) -> (std::net::SocketAddr, String) {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let leaf = CertificateParams::new(vec![host.to_owned()])
        .unwrap()
        .signed_by(&key, &authority)
        .unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let tls = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![leaf.der().clone()],
            PrivateKeyDer::try_from(key.serialize_der()).unwrap(),
        )
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(tls));
    let server = hookgate_tests::http_server::listen(move |stream| {
        let acceptor = acceptor.clone();
        let site = Arc::clone(&site);
        async move {
            let Ok(mut stream) = acceptor.accept(stream).await else {
                return;
            };
            let mut head = vec![0; 4096];
            let length = stream.read(&mut head).await.unwrap_or(0);
            let response = site.respond(&String::from_utf8_lossy(&head[..length]));
            let _ = stream.write_all(response.as_bytes()).await;
            let _ = stream.shutdown().await;
        }
    });
    (server.await.unwrap(), authority.pem())
}

/// Signs bytes with the test key, as the provider would with its own.
fn signature(signed: &[u8]) -> Vec<u8> {
    let pair = RsaKeyPair::from_pkcs8(KEY).unwrap();
    let mut signature = vec![0; pair.public().modulus_len()];
    let random = SystemRandom::new();
    pair.sign(&RSA_PKCS1_SHA256, &random, signed, &mut signature)
        .unwrap();
    signature
}

/// Returns a signed SNS message.
fn message(fields: &[(&str, &str)], certificate: &str) -> Signed {
    let signed_text: String = fields
        .iter()
        .map(|(name, value)| format!("{name}\n{value}\n"))
        .collect();
    let signature = signature(signed_text.as_bytes());
    let mut body: serde_json::Map<_, _> = fields
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).into()))
        .collect();
    body.insert("SignatureVersion".into(), "2".into());
    body.insert("Signature".into(), BASE64.encode(&signature).into());
    body.insert("SigningCertURL".into(), certificate.into());
    let body = serde_json::Value::Object(body).to_string();
    Signed::post(
        "acme/sns",
        &[("content-type", "text/plain; charset=UTF-8")],
        body,
    )
}

fn notification(id: &str, certificate: &str) -> Signed {
    let fields = [
        ("Message", "an order was paid"),
        ("MessageId", id),
        ("Timestamp", "2026-01-01T00:00:00.000Z"),
        ("TopicArn", TOPIC),
        ("Type", "Notification"),
    ];
    message(&fields, certificate)
}

fn subscription(url: &str) -> Signed {
    let fields = [
        ("Message", "You have chosen to subscribe"),
        ("MessageId", "s-1"),
        ("SubscribeURL", url),
        ("Timestamp", "2026-01-01T00:00:00.000Z"),
        ("Token", "2336412f37"),
        ("TopicArn", TOPIC),
        ("Type", "SubscriptionConfirmation"),
    ];
    message(&fields, &certificate_url(GOOD_CERTIFICATE_PATH))
}

fn certificate_url(path: &str) -> String {
    format!("https://{HOST}{path}")
}

/// Starts a gateway with an SNS source that fetches certificates from the mock server.
async fn gateway(sns: &Arc<KeyServer>) -> (Gateway, tempfile::TempDir) {
    let (address, authority) = serve(HOST, Arc::clone(sns)).await;
    let config = format!(
        "{}\n[fetch]\ncertificate_authorities = \"authority.pem\"\naddresses.\"{HOST}\" = \"{address}\"\n\n\
         [tenants.acme.sources.sns]\nplugin = \"aws-sns\"\nkey_hosts = [\"{HOST}\"]\noptions.topics = \"{TOPIC_PATTERN}\"\n\
         max_age = \"23days\"\n",
        setup::base_config()
    );
    let directory = setup::configured_directory(&config);
    fs::write(directory.path().join("authority.pem"), authority).unwrap();
    let link = directory.path().join("plugins/aws-sns.wasm");
    std::os::unix::fs::symlink(setup::plugin("aws-sns"), link).unwrap();
    (Gateway::serve(directory.path(), &[]).await, directory)
}

#[tokio::test]
async fn plugin_test_fetches_the_certificate_of_a_recorded_delivery() {
    let sns = Arc::new(KeyServer::default());
    sns.set_document(GOOD_CERTIFICATE_PATH, 200, CERTIFICATE);
    let (gateway, directory) = gateway(&sns).await;
    let work_dir = directory.path();
    let to_flag = format!("--to http://{}", gateway.ingress);
    let (_recorder, recorder) = develop::record(work_dir, &to_flag).await;
    let signed = notification("n-1", &certificate_url(GOOD_CERTIFICATE_PATH));
    let response = Connection::to(recorder).send(&signed).await;
    assert_eq!(response.status, 202);
    let (code, output) =
        develop::run_cli(work_dir, "plugin test aws-sns --vectors deliveries").await;
    assert!(code == 0 && output.contains("accepted n-1"), "{output}");
    assert_eq!(sns.requests(GOOD_CERTIFICATE_PATH), 2);
}

#[tokio::test]
async fn sns_is_verified_by_certificates_that_are_fetched_and_its_subscription_is_confirmed() {
    let sns = Arc::new(KeyServer::default());
    let (gateway, _directory) = gateway(&sns).await;
    let mut connection = Connection::to(gateway.ingress);
    let mut send = async |signed: &Signed| -> Response { connection.send(signed).await };

    // When the certificate host returns an error, the sender is asked to retry.
    sns.set_document(GOOD_CERTIFICATE_PATH, 503, "");
    let signed = notification("n-0", &certificate_url(GOOD_CERTIFICATE_PATH));
    assert_eq!(send(&signed).await.status, 503);
    sns.set_document(OTHER_CERTIFICATE_PATH, 200, CERTIFICATE);
    let signed = notification("n-1", &certificate_url(OTHER_CERTIFICATE_PATH));
    assert_eq!(send(&signed).await.status, 202);
    let retry_response = send(&notification(
        "n-1",
        &certificate_url(OTHER_CERTIFICATE_PATH),
    ))
    .await;
    assert_eq!(
        (retry_response.status, retry_response.duplicate),
        (200, true)
    );
    assert_eq!(sns.requests(OTHER_CERTIFICATE_PATH), 1, "fetched once");

    // The cases are a host that is not SNS, a host that is not allowed, a missing file, and a file that is not a
    // certificate.
    for certificate in [
        "https://evil.example/a.pem".to_owned(),
        "https://sns.eu-west-2.amazonaws.com/a.pem".to_owned(),
        certificate_url(MISSING_CERTIFICATE_PATH),
        certificate_url(PLAIN_TEXT_PATH),
        certificate_url("/elsewhere/SimpleNotificationService-good.pem"),
    ] {
        sns.set_document(PLAIN_TEXT_PATH, 200, "hello");
        let response = send(&notification("n-2", &certificate)).await;
        assert_eq!(response.status, 401, "{certificate}");
    }
    let mut tampered = notification("n-3", &certificate_url(OTHER_CERTIFICATE_PATH));
    tampered.body = String::from_utf8_lossy(&tampered.body)
        .replace("was paid", "is free")
        .into();
    assert_eq!(send(&tampered).await.status, 401);

    // A subscription is confirmed before the gateway responds, and never through a URL on a foreign host.
    sns.set_document(GOOD_CERTIFICATE_PATH, 200, CERTIFICATE);
    let confirm = "/?Action=ConfirmSubscription&Token=2336412f37";
    until("the failure is no longer remembered", async || {
        let signed = notification("n-4", &certificate_url(GOOD_CERTIFICATE_PATH));
        gateway.send(&signed).await.is_success()
    })
    .await;
    assert_eq!(
        send(&subscription(
            "https://evil.example/?Action=ConfirmSubscription"
        ))
        .await
        .status,
        400
    );
    sns.set_document(confirm, 500, "");
    assert_eq!(
        send(&subscription(&certificate_url(confirm))).await.status,
        503,
        "not confirmed, so not answered"
    );
    sns.set_document(confirm, 200, "<ConfirmSubscriptionResponse/>");
    assert_eq!(
        send(&subscription(&certificate_url(confirm))).await.status,
        200
    );
    assert_eq!(sns.requests(confirm), 2);
    assert_eq!(
        gateway.queued_events().await.len(),
        2,
        "handshakes are no events"
    );
    let fetch_count = gateway
        .metric("hookgate_key_fetches_total{result=\"ok\"}")
        .await
        .unwrap();
    assert_eq!(fetch_count, 2);
}

/// SNS signs its fields line by line, so a line break inside a field could be reinterpreted as the start of another
/// field.
#[tokio::test]
async fn signed_sns_fields_may_not_contain_control_characters() {
    let sns = Arc::new(KeyServer::default());
    sns.set_document(OTHER_CERTIFICATE_PATH, 200, CERTIFICATE);
    let (gateway, _directory) = gateway(&sns).await;
    let mut connection = Connection::to(gateway.ingress);
    let mut send = async |signed: &Signed| -> Response { connection.send(signed).await };
    // An attacker gets a message signed for their own topic, with the remaining fields embedded in its text, and then
    // splits it so that it appears to come from our topic.
    let shifted_fields = [
        ("Message", "hello"),
        ("MessageId", "n-9"),
        ("Timestamp", "2026-01-01T00:00:00.000Z"),
        (
            "TopicArn",
            "arn:aws:sns:eu-west-1:123456789012:orders\nMessageId\nreal\nTimestamp\n2026-01-01T00:00:00.000Z\n\
             TopicArn\narn:aws:sns:eu-west-1:999999999999:own",
        ),
        ("Type", "Notification"),
    ];
    assert_eq!(
        send(&message(
            &shifted_fields,
            &certificate_url(OTHER_CERTIFICATE_PATH)
        ))
        .await
        .status,
        400
    );

    let fields = [
        ("Message", "hello"),
        ("MessageId", "n-9"),
        ("Subject", "an order"),
        ("Timestamp", "2026-01-01T00:00:00.000Z"),
        ("TopicArn", TOPIC),
        ("Type", "Notification"),
    ];
    let malformed = "hookgate_rejected_total{tenant=\"acme\",source=\"sns\",reason=\"malformed\"}";
    let rejected_before = gateway.metric(malformed).await.unwrap();
    let mut rejected_count = 0;
    for position in 1..5 {
        for character in (0..=0x1f).chain([0x7f]).map(char::from) {
            let mut fields = fields;
            let value = format!("{}{character}", fields[position].1);
            fields[position].1 = &value;
            let response = send(&message(&fields, &certificate_url(OTHER_CERTIFICATE_PATH))).await;
            assert_eq!(response.status, 400, "{:?}", fields[position]);
            assert_eq!(response.body, r#"{"error":"malformed delivery"}"#);
            rejected_count += 1;
        }
    }
    assert_eq!(
        gateway.metric(malformed).await.unwrap(),
        rejected_before + rejected_count
    );
    assert_eq!(
        send(&message(&fields, &certificate_url(OTHER_CERTIFICATE_PATH)))
            .await
            .status,
        202
    );
    gateway.terminate().await.unwrap();
}

/// Returns a Pub/Sub push request with a token that Google signed for the account `email`. The account's owner chooses
/// `audience`.
fn push(id: &str, audience: &str, email: &str) -> Signed {
    let now = SystemClock.wall_ms() / 1000;
    let claims = json!({
        "iss": "https://accounts.google.com", "aud": audience, "email": email, "email_verified": true,
        "iat": now, "exp": now + 600,
    });
    let head = json!({"alg": "RS256", "kid": "k1", "typ": "JWT"});
    let parts = [head, claims].map(|part| BASE64URL_NOPAD.encode(part.to_string().as_bytes()));
    let signed = parts.join(".");
    let signature = BASE64URL_NOPAD.encode(&signature(signed.as_bytes()));
    let body = json!({"message": {"messageId": id, "data": "e30="}}).to_string();
    let token = format!("Bearer {signed}.{signature}");
    let headers = [
        ("content-type", "application/json"),
        ("authorization", &token),
    ];
    Signed::post("acme/pubsub", &headers, body)
}

/// Anyone with a Google account can get a token for any audience. A source from 0.1.0 that names no account keeps
/// working, but the risk is reported everywhere that an operator might look.
#[tokio::test]
async fn a_source_rejects_the_tokens_of_other_google_customers() {
    let google = Arc::new(KeyServer::default());
    let pair = RsaKeyPair::from_pkcs8(KEY).unwrap();
    let key: ring::rsa::PublicKeyComponents<Vec<u8>> = pair.public().into();
    let [n, e] = [key.n, key.e].map(|number| BASE64URL_NOPAD.encode(&number));
    let keys = json!({"keys": [{"kty": "RSA", "alg": "RS256", "use": "sig", "kid": "k1", "n": n, "e": e}]});
    google.set_document("/oauth2/v3/certs", 200, &keys.to_string());
    let (address, authority) = serve(GOOGLE_KEYS_HOST, Arc::clone(&google)).await;
    let own_email = "push@ours.example";
    let foreign_email = "push@theirs.example";
    let directory = setup::configured_directory(&format!(
        "{}\n[fetch]\ncertificate_authorities = \"authority.pem\"\n\
         addresses.\"{GOOGLE_KEYS_HOST}\" = \"{address}\"\n\n[tenants.acme.sources.pubsub]\nplugin = \"google-pubsub\"\n\
         key_hosts = [\"{GOOGLE_KEYS_HOST}\"]\noptions.audience = \"orders\"\noptions.email = \"{own_email}\"\n",
        setup::base_config()
    ));
    fs::write(directory.path().join("authority.pem"), authority).unwrap();
    for file in ["jwt.wasm", "google-pubsub.json"] {
        let plugin_path = gateway::plugins_directory()
            .join(file)
            .canonicalize()
            .unwrap();
        std::os::unix::fs::symlink(plugin_path, directory.path().join("plugins").join(file))
            .unwrap();
    }
    let gateway = Gateway::serve(directory.path(), &[]).await;
    let mut connection = Connection::to(gateway.ingress);
    let mut send = async |signed: Signed| connection.send(&signed).await.status;
    assert_eq!(send(push("2", "orders", foreign_email)).await, 401);
    assert_eq!(send(push("3", "others", own_email)).await, 401);
    assert_eq!(send(push("4", "orders", own_email)).await, 202);
    assert_eq!(gateway.queued_events().await.len(), 1);
    gateway.terminate().await.unwrap();
}

#[tokio::test]
async fn truelayer_is_verified_by_the_sources_key_set_for_its_path_and_with_its_token() {
    const LIVE_HOST: &str = "webhooks.truelayer.com";
    const TOKEN: &str = "a-token-of-the-webhook-uri";
    let vectors = include_str!("../../../plugins/truelayer/vectors.json");
    let vector = &vectors.parse::<serde_json::Value>().unwrap()[0];
    let host = Arc::new(KeyServer::default());
    let keys = format!(r#"{{"keys":[{}]}}"#, vector["public_key"].as_str().unwrap());
    host.set_document("/.well-known/jwks", 200, &keys);
    let (address, authority) = serve(LIVE_HOST, Arc::clone(&host)).await;
    let fetch = format!(
        "\n[fetch]\ncertificate_authorities = 'authority.pem'\naddresses.'{LIVE_HOST}' = '{address}'\n"
    );
    let mut site = hookgate_tests::site::Site::new(&(setup::base_config() + &fetch));
    site.write("authority.pem", authority);
    let hosts = format!("key_hosts = ['{LIVE_HOST}']");
    let any_age = format!("{hosts}\nmax_age = '100years'");
    let sources = [
        ("plain", "tl-webhook", &*any_age, 202),
        ("slash", "tl-webhook/", &any_age, 202),
        ("elsewhere", "other", &any_age, 401),
        ("stale", "tl-webhook", &hosts, 401),
        ("hostless", "tl-webhook", "max_age = '100years'", 503),
    ];
    for (name, path, extra_config, _) in sources {
        let lines = format!(
            "public_url = 'https://a.test/{path}'\noptions.token_parameter = 't'\n{extra_config}"
        );
        site = site.source(name, "truelayer", &[("token", TOKEN.as_bytes())], &lines);
    }
    let (_, output) = site.check().await;
    assert_contains(&output, "hostless.key_hosts: this key is missing");

    let gateway = site.serve().await;
    let headers = vector["headers"].as_object().unwrap().iter();
    let headers: Vec<_> = headers
        .map(|(name, value)| (&**name, value.as_str().unwrap()))
        .collect();
    let send = async |target: &str| {
        let signed = Signed::post(
            target,
            &headers,
            vector["body"].as_str().unwrap().to_owned(),
        );
        gateway.status_of(&signed).await
    };
    assert_eq!(send("acme/plain").await, 401);
    assert_eq!(send("acme/plain?t=another").await, 401);
    for (name, _, _, status) in sources {
        assert_eq!(
            send(&format!("acme/{name}?t={TOKEN}")).await,
            status,
            "{name}"
        );
    }
    let events = gateway.queued_events().await;
    assert_eq!(events.len(), 2);
    assert_eq!(events[0]["attributes"]["ce-id"], vector["event_id"]);
    assert!(!format!("{events:?}{}", site.log()).contains(TOKEN));
}
