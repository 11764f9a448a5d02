//! Tests what `hookgate check` reports about certificates, proxies and allowlists.

use super::*;

#[tokio::test]
async fn invalid_network_settings_are_errors_that_name_their_key() {
    let (site, authority) = tls_site(&[]).await;
    authority.issue(HOST).install(&site, "other");
    let url = format!("https://{}/dir", site.application.address);
    let acme = |domains: &str| {
        format!(
            "server.acme = {{ domains = [{domains}], email = 'a@example.test', directory_url = '{url}' }}"
        )
    };
    let client = |tls: &str, file: &str, names: &str| {
        format!(
            "{tls}\n{SOURCE_KEY_PREFIX}.client_certificate = {{ authority = '{file}', names = [{names}] }}"
        )
    };
    for (settings, key) in [
        (TLS_CONFIG.replace("hooks.key", "other.key"), "tls_"),
        (
            TLS_CONFIG.replace("hooks.pem", "missing.pem"),
            "missing.pem",
        ),
        ("server.proxy_protocol = true".into(), "trusted_proxies"),
        (
            TRUSTED_PROXIES_CONFIG.replace("/8", "/33"),
            "trusted_proxies",
        ),
        (
            format!("{TRUSTED_PROXIES_CONFIG}\nserver.forwarded_header = 'via'"),
            "x-forwarded-for",
        ),
        (format!("{SOURCE_KEY_PREFIX}.allow_from = []"), "allow_from"),
        (
            format!("{SOURCE_KEY_PREFIX}.allow_from = ['a.test']"),
            "allow_from",
        ),
        (acme(""), "domains"),
        (acme("'*.example.test'"), "domains"),
        (acme("'127.0.0.1'"), "domains"),
        (client("", "ca.pem", "'a.test'"), "TLS"),
        (client(TLS_CONFIG, "ca.pem", ""), "names"),
        (client(TLS_CONFIG, "hooks.key", "'a.test'"), "authority"),
    ] {
        site.configure(&[&settings]);
        let (passed, text) = site.try_run("check").await;
        assert!(!passed && text.contains(key), "{settings}\n{text}");
    }
}

#[tokio::test]
async fn trusting_every_address_is_a_warning() {
    let site = AppSite::new(&["server.trusted_proxies = ['0.0.0.0/0']"]).await;
    let text = site.run("check").await;
    assert_contains(&text, "warning");
    assert_contains(&text, "trusted_proxies");
}
