//! Tests `sslcrl` and `sslcrldir`.

use rcgen::{
    CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber, date_time_ymd,
};

use super::version1::{elements, server_with, to_version1_pem};
use super::{Identity, can_connect, identity, psql_connects};

/// Returns a list in PEM format that is valid between two years.
fn list(issuer: &Identity, (from, until): (i32, i32), revoked: &[&Identity]) -> String {
    let revoked = revoked.iter().map(|certificate| {
        let fields = elements(elements(certificate.der())[0]);
        RevokedCertParams {
            serial_number: SerialNumber::from(fields[1][2..].to_vec()),
            revocation_time: date_time_ymd(from, 1, 1),
            reason_code: None,
            invalidity_date: None,
        }
    });
    let params = CertificateRevocationListParams {
        this_update: date_time_ymd(from, 1, 1),
        next_update: date_time_ymd(until, 1, 1),
        crl_number: SerialNumber::from(1_u64),
        issuing_distribution_point: None,
        revoked_certs: revoked.collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    params.signed_by(issuer).unwrap().pem().unwrap()
}

#[tokio::test]
async fn a_certificate_needs_a_current_crl_from_its_issuer_that_does_not_revoke_it() {
    let authority = identity("ca", &[], None);
    let same_name_ca = identity("ca", &[], None);
    let leaf = identity("db", &[], Some(&authority));
    let other_identity = identity("other", &[], None);
    let temp_dir = tempfile::tempdir().unwrap();
    let directory = temp_dir.path();
    for name in ["clean", "updated"] {
        std::fs::create_dir(directory.join(name)).unwrap();
    }
    for (name, text) in [
        ("root.pem", authority.pem()),
        (
            "clean.crl",
            list(&authority, (2020, 3000), &[&other_identity]),
        ),
        ("revoked.crl", list(&authority, (2020, 3000), &[&leaf])),
        ("root.crl", list(&authority, (2020, 3000), &[&authority])),
        ("expired.crl", list(&authority, (2020, 2021), &[])),
        ("namesake.crl", list(&same_name_ca, (2020, 3000), &[])),
        ("other.crl", list(&other_identity, (2020, 3000), &[])),
        ("clean/0123abcd.r0", list(&authority, (2020, 3000), &[])),
        ("updated/0123abcd.r0", list(&authority, (2020, 3000), &[])),
        (
            "updated/0123abcd.r1",
            list(&authority, (2021, 3000), &[&leaf]),
        ),
    ] {
        std::fs::write(directory.join(name), text).unwrap();
    }
    for certificate in [leaf.pem(), to_version1_pem(&leaf, &authority)] {
        let server = server_with(&certificate, leaf.key(), "");
        let base_url = server.url("postgres") + "?sslmode=verify-ca&sslrootcert=root.pem";
        for name in ["clean", "revoked", "root", "expired", "namesake", "other"] {
            let url = format!("{base_url}&sslcrl={name}.crl");
            let expected = name == "clean";
            let by_psql = psql_connects(&url, directory).await;
            assert_eq!(
                (by_psql, can_connect(&url, directory).await),
                (expected, expected),
                "{url}"
            );
        }
        assert!(can_connect(&format!("{base_url}&sslcrldir=clean"), directory).await);
        assert!(!can_connect(&format!("{base_url}&sslcrldir=updated"), directory).await);
    }
}
