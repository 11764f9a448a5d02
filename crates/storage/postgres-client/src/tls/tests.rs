//! Compares the worker with `psql` at real PostgreSQL servers.

mod revocation;
mod version1;

use hookgate_backends::postgres::{Postgres, program};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::DatabaseSettings;

type Identity = CertifiedIssuer<'static, KeyPair>;

/// Creates a certificate. Without an issuer it is self-signed and marked as an authority, as `openssl req -x509` does.
fn identity(common_name: &str, names: &[&str], issuer: Option<&Identity>) -> Identity {
    let names: Vec<_> = names.iter().map(ToString::to_string).collect();
    let mut params = CertificateParams::new(names).unwrap();
    let key = KeyPair::generate().unwrap();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    let Some(issuer) = issuer else {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        return Identity::self_signed(params, key).unwrap();
    };
    Identity::signed_by(params, key, issuer).unwrap()
}

fn server(identity: &Identity, settings: &str, extra: &[(&str, &str)]) -> Postgres {
    let certificate = identity.pem();
    let key = identity.key().serialize_pem();
    let files = [
        &[("server.crt", &*certificate), ("server.key", &*key)],
        extra,
    ]
    .concat();
    Postgres::start(&format!("ssl = on\n{settings}"), &files).unwrap()
}

/// Returns whether the worker connects. Relative paths start in `directory`.
async fn can_connect(url: &str, directory: &Path) -> bool {
    DatabaseSettings::from_url_relative_to(url, directory)
        .unwrap()
        .migrate()
        .await
        .is_ok()
}

async fn psql_connects(url: &str, directory: &Path) -> bool {
    let mut psql = tokio::process::Command::new(program("psql").unwrap());
    psql.args([url, "-wXc", "SELECT"])
        .current_dir(directory)
        .env("HOME", directory);
    psql.output().await.unwrap().status.success()
}

#[tokio::test]
async fn each_sslmode_accepts_the_certificates_that_psql_accepts() {
    let authority = identity("authority", &[], None);
    let directory = tempfile::tempdir().unwrap();
    let write = |name, identity: &Identity| {
        std::fs::write(directory.path().join(name), identity.pem()).unwrap();
    };
    write("stranger.pem", &identity("stranger", &[], None));
    // Each server, and whether its certificate names `localhost`.
    for (certificate, is_self_signed, has_name) in [
        (
            identity("db", &["localhost"], Some(&authority)),
            false,
            true,
        ),
        (
            identity("localhost", &["db.test"], Some(&authority)),
            false,
            false,
        ),
        (identity("localhost", &[], None), true, true),
        (identity("db", &[], None), true, false),
    ] {
        write(
            "root.pem",
            if is_self_signed {
                &certificate
            } else {
                &authority
            },
        );
        let server = server(&certificate, "", &[]);
        let base_url = server.url("postgres").replace("127.0.0.1", "localhost");
        for (query, expected) in [
            ("sslmode=require", true),
            (
                "ssl=true&gssencmode=disable&client_encoding=UTF8&target_session_attrs=primary&keepalives_count=3",
                true,
            ),
            ("sslmode=allow", true),
            ("sslmode=require&sslrootcert=root.pem", true),
            ("sslmode=require&sslrootcert=stranger.pem", false),
            ("sslmode=verify-ca&sslrootcert=root.pem", true),
            ("sslmode=verify-ca&sslrootcert=stranger.pem", false),
            ("sslmode=verify-ca", false),
            ("sslmode=verify-full&sslrootcert=root.pem", has_name),
            ("sslmode=verify-full&sslrootcert=stranger.pem", false),
        ] {
            let url = format!("{base_url}?{query}");
            let by_psql = psql_connects(&url, directory.path()).await;
            assert_eq!(
                (by_psql, can_connect(&url, directory.path()).await),
                (expected, expected),
                "{url}"
            );
        }
    }
}

#[tokio::test]
async fn a_client_certificate_is_presented() {
    let authority = identity("localhost", &[], None);
    let directory = tempfile::tempdir().unwrap();
    let server = server(
        &authority,
        "ssl_ca_file = 'ca.crt'",
        &[("ca.crt", &authority.pem())],
    );
    let client = identity("worker", &[], Some(&authority));
    std::fs::write(directory.path().join("a.crt"), client.pem()).unwrap();
    std::fs::write(directory.path().join("a.key"), client.key().serialize_pem()).unwrap();
    let url = server.url("postgres") + "?sslmode=require&sslcert=a.crt&sslkey=a.key";
    let settings = DatabaseSettings::from_url_relative_to(&url, directory.path()).unwrap();
    settings.migrate().await.unwrap();
    let database = crate::Database::new(settings);
    let query = "SELECT client_dn FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    let row = database
        .connection()
        .await
        .unwrap()
        .query_one(query, &[])
        .await
        .unwrap();
    assert_eq!(row.get::<_, &str>(0), "/CN=worker");
}

/// PostgreSQL supports direct TLS from version 17, so a proxy terminates it here, with the same requirement of ALPN.
#[tokio::test]
async fn a_direct_connection_starts_with_tls_and_names_its_protocol() {
    let certificate = identity("localhost", &[], None);
    let key = certificate.key().serialize_der().try_into().unwrap();
    let config = rustls::ServerConfig::builder_with_provider(tls::provider());
    let config = config
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth();
    let mut config = config
        .with_single_cert(vec![certificate.der().clone()], key)
        .unwrap();
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = Postgres::shared().port();
    let url = Postgres::shared().database().await.unwrap().url;
    let url = url.replace(
        &format!("127.0.0.1:{port}"),
        &listener.local_addr().unwrap().to_string(),
    );
    tokio::spawn(async move {
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
        let mut client = acceptor.accept(listener.accept().await?.0).await?;
        assert!(client.get_ref().1.alpn_protocol().is_some());
        tokio::io::copy_bidirectional(
            &mut client,
            &mut TcpStream::connect(("127.0.0.1", port)).await?,
        )
        .await
    });
    assert!(
        can_connect(
            &(url + "?sslmode=require&sslnegotiation=direct"),
            Path::new("")
        )
        .await
    );
}

#[tokio::test]
async fn the_bounds_on_the_tls_version_are_enforced() {
    let settings = "ssl_max_protocol_version = 'TLSv1.2'";
    let server = server(&identity("localhost", &[], None), settings, &[]);
    let url = server.url("postgres") + "?sslmode=require&ssl_min_protocol_version=";
    assert!(can_connect(&format!("{url}TLSv1"), Path::new("")).await);
    assert!(!can_connect(&format!("{url}TLSv1.3"), Path::new("")).await);
}
