//! Tests how the parameters of libpq are combined, ignored and rejected.

use crate::DatabaseSettings;
use crate::settings::format_host;

#[test]
fn the_query_overrides_the_hosts_and_ports_of_the_url() {
    for (url, expected) in [
        ("postgres://a:1/d?port=2", "a:2"),
        ("postgres://a:1/d?host=b", "b:1"),
        ("postgres:///d?host=a,b&port=1", "a:1 b:1"),
        ("postgres:///d?host=a,b&port=1,2", "a:1 b:2"),
        ("postgres://a,[::1]:2/d", "a:5432 ::1:2"),
        ("postgres://:2/d", "/var/run/postgresql:2"),
        ("postgres://%2Frun%2Fdb/d", "/run/db:5432"),
    ] {
        let hosts = DatabaseSettings::from_url(url).unwrap().hosts;
        let addresses: Vec<_> = hosts.iter().map(format_host).collect();
        assert_eq!(addresses.join(" "), expected, "{url}");
    }
}

#[test]
fn harmless_parameters_change_nothing() {
    let url = "postgres://h/d?krbsrvname=pg&gsslib=gssapi&gssdelegation=0&sslpassword=x&replication=off\
        &sslcertmode=allow&min_protocol_version=3.0&max_protocol_version=latest&connect_timeout=";
    assert_eq!(
        DatabaseSettings::from_url(url).unwrap(),
        DatabaseSettings::from_url("postgres://h/d").unwrap()
    );
}

#[test]
fn an_unusable_parameter_is_rejected_by_name() {
    for (name, value) in [
        ("gssencmode", "require"),
        ("oauth_client_secret", "hunter2"),
        ("passfile", "missing"),
        ("port", "1,2"),
        ("replication", "database"),
        ("require_auth", "md5"),
        ("requirepeer", "postgres"),
        ("scram_client_key", "hunter2"),
        ("ssl_max_protocol_version", "TLSv1.1"),
        ("ssl_min_protocol_version", "SSLv3"),
        ("sslcertmode", "require"),
        ("sslcrl", "Cargo.toml"),
        ("sslcrl", "missing"),
        ("sslcrldir", "src"),
    ] {
        let error = DatabaseSettings::from_url(&format!("postgres://h/d?{name}={value}"));
        let message = error.unwrap_err().to_string();
        assert!(
            message.contains(&format!("`{name}`")) && !message.contains("hunter2"),
            "{message}"
        );
    }
}
