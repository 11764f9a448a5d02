use hookgate_policy::destination::Deliver as _;

use crate::worker::tests::load_text;

/// Returns a configuration whose destination has these settings.
fn config_with_settings(settings: &str) -> String {
    format!(
        "[[routes]]\nto = ['app']\n\
         [destinations.app]\nurl = 'http://app.test/'\n{settings}"
    )
}

/// Returns the problems of a destination with these settings.
fn problems_with_settings(settings: &str) -> String {
    let text = config_with_settings(settings);
    let files = [
        ("good", "hidden-value\r\n"),
        ("lines", "hidden\r\nX-B: c"),
        ("empty", ""),
    ];
    let problems =
        load_text(&text, &files).map_or_else(|problems| problems, |loaded| loaded.problems);
    problems.to_string()
}

#[test]
fn each_mistake_in_headers_and_credentials_is_named() {
    let oauth2 = |url| {
        format!(
            "oauth2 = {{ token_url = '{url}', client_id = 'a', client_secret = 'file:good' }}\n"
        )
    };
    let public_oauth2 = oauth2("https://id.test/");
    expect_problems(&[
        ("headers.X-A = \"hidden\\r\\nX-B: c\"", "line break"),
        ("secret_headers.X-A = 'file:lines'", "line break"),
        ("secret_headers.X-A = 'file:empty'", "is empty"),
        ("secret_headers.X-A = 'hidden'", "never the secret itself"),
        ("headers.'X A' = 'hidden'", "not a valid header name"),
        ("headers.Host = 'hidden'", "only Hookgate"),
        ("headers.Webhook_Id = 'hidden'", "only Hookgate"),
        (
            "headers.X-A = 'a'\nsecret_headers.x-a = 'file:good'",
            "set twice",
        ),
        (
            "headers.Authorization = 'Bearer hidden'",
            "use `secret_headers`",
        ),
        ("headers.X-A = '{{ body.hidden }}'", "not a template"),
        (
            "headers.X-A = '{% if hidden %}a{% endif %}'",
            "not a template",
        ),
        ("headers = ['hidden']", "table"),
        (
            "basic_auth = { user = 'a:hidden', password = 'file:good' }",
            "colon",
        ),
        (
            "basic_auth = { user = 'a', password = 'file:lines' }",
            "line break",
        ),
        (
            "basic_auth = { user = 'a', password = 'hidden' }",
            "never the secret itself",
        ),
        ("basic_auth = 'a:hidden'", "basic_auth"),
        ("basic_auth = { user = 'a' }", "required"),
        (
            "basic_auth = { user = 'a', password = 'file:good' }",
            "without encryption",
        ),
        (
            &format!("{public_oauth2}basic_auth = {{ user = 'a', password = 'file:good' }}"),
            "cannot be combined",
        ),
        (
            &format!("{public_oauth2}secret_headers.Authorization = 'file:good'"),
            "set this header",
        ),
        (&oauth2("https://10.0.0.1/?hidden"), "not a public address"),
        (&oauth2("https://localhost/?hidden"), "the local host"),
        (&oauth2("hidden"), "not a valid http"),
        ("oauth2 = {}", "required"),
    ]);
}

#[test]
fn each_mistake_in_tls_proxies_and_retries_is_named() {
    expect_problems(&[
        ("certificate_authorities = 'good'", "no valid certificate"),
        (
            "certificate_authorities = 'missing.pem'",
            "cannot read the file",
        ),
        ("client_key = 'good'", "required when `client_key` is set"),
        (
            "client_certificate = '-----BEGIN PRIVATE KEY-----hidden'",
            "the value is PEM text",
        ),
        ("proxy = 'socks5://u:hidden@proxy.test'", "not supported"),
        (
            "proxy = 'http://u:hidden@proxy.test'",
            "written in the file",
        ),
        ("retry_statuses = [200]", "from 300 to 599"),
        (
            "retry_statuses = [404]\npark_statuses = ['404']",
            "also in `retry_statuses`",
        ),
        ("request = 'get'", "original"),
        ("[retry]\nmax_age = '0'", "greater than zero"),
    ]);
}

/// Checks that each setting has the expected problem, and that no problem quotes the text `hidden`.
fn expect_problems(cases: &[(&str, &str)]) {
    for (settings, expected) in cases {
        let problems = problems_with_settings(settings);
        assert!(
            problems.contains(expected) && !problems.contains("hidden"),
            "{settings}: {problems}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_rate_limit_sets_the_interval_between_requests() {
    for (settings, milliseconds) in [
        ("", 0),
        ("max_per_second = 10", 100),
        ("max_per_second = 0.25", 4_000),
        ("max_per_second = '30/m'", 2_000),
        ("max_per_second = '1e-300'", 365 * 86_400_000),
    ] {
        let worker = load_text(&config_with_settings(settings), &[])
            .unwrap()
            .settings;
        let pace = worker
            .routing
            .get("app")
            .unwrap()
            .destination
            .call
            .pace()
            .unwrap();
        let started_at = tokio::time::Instant::now();
        pace.next_request().await;
        pace.next_request().await;
        assert_eq!(started_at.elapsed().as_millis(), milliseconds, "{settings}");
    }
    expect_problems(&[
        ("max_per_second = -1", "not a rate"),
        ("refetch.max_per_second = '3/x'", "not a rate"),
    ]);
}

#[test]
fn a_preset_has_the_rate_of_its_service_unless_one_is_set() {
    for (settings, milliseconds) in [
        ("template.preset = 'Slack'", 1_000),
        ("template.preset = 'pagerduty'", 500),
        ("template.preset = 'slack'\nmax_per_second = 0", 0),
    ] {
        let section: super::Written = toml::from_str(settings).unwrap();
        assert_eq!(section.interval().as_millis(), milliseconds, "{settings}");
    }
}
