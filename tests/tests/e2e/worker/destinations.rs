//! Tests destinations that are unreachable or have an invalid certificate.

use std::sync::Arc;
use std::time::Duration;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;

#[tokio::test]
async fn a_410_pauses_its_destination_and_events_stay_hidden_until_it_is_resumed() {
    for consumed in [Consumed::start("").await, Consumed::at_stand_in("").await] {
        let site = Site::beside(consumed, Parking::File).await;
        site.configure("\"3s\"", "\"6s\"");
        site.destination.refuse(&format!("{SOURCE}a0"), 410);
        site.consumed.accept(&["a0", "a1"]).await;
        let worker = site.worker("").await;
        site.logs("a destination is paused").await;
        site.destination.heal();
        site.consumed.accept(&["b0", "a2"]).await;
        tokio::time::sleep(Duration::from_secs(7)).await;
        assert_eq!(site.destination.calls(), 0);
        let metrics = page(&worker, "/metrics").await;
        for expected in [
            "destination_paused{destination=\"effects\"} 1",
            "circuit_open{destination=\"effects\"} 1",
            "in_flight 3",
            "receipts_lost_total 0",
            "parked_keys 0",
        ] {
            assert!(metrics.contains(expected), "{expected}: {metrics}");
        }
        assert_eq!(
            said(site.path(), "destinations list", 0).await,
            "effects  paused\n"
        );
        assert!(
            said(site.path(), "destinations resume efects", 1)
                .await
                .contains("did you mean `effects`?")
        );
        said(site.path(), "destinations resume effects", 0).await;
        site.emptied().await;
        assert_eq!(
            (site.effects_of("a"), site.destination.calls()),
            (numbered("a", 3), 4)
        );
    }
}

/// Puts a TLS proxy in front of the site's destination, with a certificate that expires in `year`. Writes the
/// certificate to `trusted.pem`.
async fn secure(site: &Site, year: i32) {
    let (key, mut params) = (
        KeyPair::generate().expect("a key"),
        CertificateParams::new(["127.0.0.1".into()]).expect("a name"),
    );
    params.not_after = date_time_ymd(year, 1, 1);
    let certificate = params.self_signed(&key).expect("a certificate");
    std::fs::write(site.path().join("trusted.pem"), certificate.pem()).expect("a file");
    let config = rustls::ServerConfig::builder().with_no_client_auth();
    let config = config.with_single_cert(vec![certificate.into()], key.into());
    let acceptor = TlsAcceptor::from(Arc::new(config.expect("a pair")));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    site.configure(
        &site.url,
        &format!("https://{}", listener.local_addr().expect("an address")),
    );
    let plain = site.destination.listen().await.expect("a port");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let (Ok(mut from), Ok(mut to)) = (
                acceptor.accept(stream).await,
                TcpStream::connect(plain).await,
            ) {
                let _ = tokio::io::copy_bidirectional(&mut from, &mut to).await;
            }
        }
    });
}

#[tokio::test]
async fn an_expired_certificate_is_refused_and_recorded_where_a_valid_one_is_taken() {
    for (year, calls, expected) in [(2001, 0, "certificate expired"), (2999, 1, "0 keys")] {
        let site = Site::new("").await;
        secure(&site, year).await;
        site.consumed.accept(&["a0"]).await;
        let _worker = Worker::start(site.path(), &[("SSL_CERT_FILE", "trusted.pem")])
            .await
            .unwrap();
        site.emptied().await;
        let listed = said(site.path(), "parked list", 0).await;
        assert!(listed.contains(expected), "{listed}");
        assert_eq!(site.destination.calls(), calls);
    }
}
