//! Tests X.509 version 1 certificates. They are assembled here, because newer versions of OpenSSL create version 3.

use std::sync::Arc;

use hookgate_backends::postgres::Postgres;
use hookgate_net::tls::{pem, provider};
use rcgen::{CertificateParams, KeyPair, SigningKey as _, date_time_ymd};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{Identity, can_connect, identity, psql_connects, server};
use crate::DatabaseSettings;

/// Returns the length of the header and of the content of the first DER element.
fn header_and_content_lengths(der: &[u8]) -> (usize, usize) {
    match der[1] {
        0x81 => (3, der[2].into()),
        0x82 => (4, u16::from_be_bytes([der[2], der[3]]).into()),
        short => (2, short.into()),
    }
}

/// Returns the elements of a DER sequence.
pub(super) fn elements(der: &[u8]) -> Vec<&[u8]> {
    let mut rest = &der[header_and_content_lengths(der).0..];
    let mut children = Vec::new();
    while !rest.is_empty() {
        let (header, content) = header_and_content_lengths(rest);
        let (element, next) = rest.split_at(header + content);
        children.push(element);
        rest = next;
    }
    children
}

fn encode(tag: u8, content: &[u8]) -> Vec<u8> {
    let mut der = match u16::try_from(content.len()).unwrap().to_be_bytes() {
        [0, low] if low < 0x80 => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    der.extend_from_slice(content);
    der
}

/// Returns `certificate` without its version and extensions, signed by `signer`, in PEM format.
pub(super) fn to_version1_pem(certificate: &Identity, signer: &Identity) -> String {
    let outer_elements = elements(certificate.der());
    let signed_data = encode(0x30, &elements(outer_elements[0])[1..7].concat());
    let mut signature = signer.key().sign(&signed_data).unwrap();
    signature.insert(0, 0);
    let signature = encode(0x03, &signature);
    let der = encode(
        0x30,
        &[
            signed_data.as_slice(),
            outer_elements[1],
            signature.as_slice(),
        ]
        .concat(),
    );
    let lines: Vec<_> = der
        .chunks(48)
        .map(|line| data_encoding::BASE64.encode(line))
        .collect();
    format!(
        "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n",
        lines.join("\n")
    )
}

pub(super) fn server_with(certificate: &str, key: &KeyPair, settings: &str) -> Postgres {
    let key = key.serialize_pem();
    let files = [("server.crt", certificate), ("server.key", key.as_str())];
    Postgres::start(&format!("ssl = on\n{settings}"), &files).unwrap()
}

#[tokio::test]
async fn a_version_1_certificate_is_verified_as_psql_verifies_it() {
    let authority = identity("ca", &[], None);
    let same_name_ca = identity("ca", &[], None);
    let temp_dir = tempfile::tempdir().unwrap();
    let directory = temp_dir.path();
    std::fs::write(directory.join("root.pem"), authority.pem()).unwrap();
    std::fs::write(directory.join("namesake.pem"), same_name_ca.pem()).unwrap();
    let identity_valid_between = |from, until| {
        let mut params = CertificateParams::default();
        params.not_before = date_time_ymd(from, 1, 1);
        params.not_after = date_time_ymd(until, 1, 1);
        Identity::signed_by(params, KeyPair::generate().unwrap(), &authority).unwrap()
    };
    for (leaf, is_current, has_name) in [
        (identity("localhost", &[], Some(&authority)), true, true),
        (identity("db", &[], Some(&authority)), true, false),
        (identity_valid_between(2000, 2001), false, false),
        (identity_valid_between(3000, 3001), false, false),
    ] {
        let server = server_with(&to_version1_pem(&leaf, &authority), leaf.key(), "");
        let base_url = server.url("postgres").replace("127.0.0.1", "localhost");
        for (query, expected) in [
            ("sslmode=require", true),
            ("sslmode=require&ssl_max_protocol_version=TLSv1.2", true),
            ("sslmode=verify-ca&sslrootcert=root.pem", is_current),
            ("sslmode=verify-ca&sslrootcert=namesake.pem", false),
            ("sslmode=verify-full&sslrootcert=root.pem", has_name),
            ("sslmode=verify-full", false),
        ] {
            let url = format!("{base_url}?{query}");
            let by_psql = psql_connects(&url, directory).await;
            assert_eq!(
                (by_psql, can_connect(&url, directory).await),
                (expected, expected),
                "{url}"
            );
        }
    }
}

#[tokio::test]
async fn a_server_without_the_key_of_its_version_1_certificate_is_rejected() {
    let key_owner = identity("db", &[], None);
    let other_identity = identity("db", &[], None);
    let chain = pem::certificates(to_version1_pem(&key_owner, &key_owner).as_bytes()).unwrap();
    let settings = DatabaseSettings::from_url("postgres://localhost/a?sslmode=require").unwrap();
    for (version, signer, expected) in [
        (&TLS12, &key_owner, true),
        (&TLS12, &other_identity, false),
        (&TLS13, &key_owner, true),
        (&TLS13, &other_identity, false),
    ] {
        let key = pem::private_key(signer.key().serialize_pem().as_bytes()).unwrap();
        let key = provider().key_provider.load_private_key(key).unwrap();
        let resolver = SingleCertAndKey::from(CertifiedKey::new(chain.clone(), key));
        let config = rustls::ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[version])
            .unwrap()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(resolver));
        let (near, far) = tokio::io::duplex(65_536);
        let connector = TlsConnector::from(Arc::new(settings.tls()));
        let (connected, _accepted) = tokio::join!(
            connector.connect("localhost".try_into().unwrap(), near),
            TlsAcceptor::from(Arc::new(config)).accept(far)
        );
        assert_eq!(connected.is_ok(), expected, "{version:?}");
    }
}

#[tokio::test]
async fn a_version_1_client_certificate_logs_in_only_with_its_own_key() {
    let authority = identity("localhost", &[], None);
    let root = authority.pem();
    let files = [
        ("ca.crt", root.as_str()),
        ("cert.conf", "hostssl all all all cert\n"),
    ];
    let server = server(
        &authority,
        "ssl_ca_file = 'ca.crt'\nhba_file = 'data/cert.conf'",
        &files,
    );
    let client = identity("postgres", &[], Some(&authority));
    let temporary = tempfile::tempdir().unwrap();
    let directory = temporary.path();
    std::fs::write(
        directory.join("a.crt"),
        to_version1_pem(&client, &authority),
    )
    .unwrap();
    std::fs::write(directory.join("a.key"), client.key().serialize_pem()).unwrap();
    std::fs::write(directory.join("b.key"), authority.key().serialize_pem()).unwrap();
    let url = server.url("postgres") + "?sslmode=require";
    assert!(!can_connect(&url, directory).await);
    assert!(can_connect(&format!("{url}&sslcert=a.crt&sslkey=a.key"), directory).await);
    let mismatched_result = DatabaseSettings::from_url_relative_to(
        &format!("{url}&sslcert=a.crt&sslkey=b.key"),
        directory,
    );
    assert!(
        mismatched_result
            .unwrap_err()
            .to_string()
            .contains("`sslkey` cannot be used")
    );
}
