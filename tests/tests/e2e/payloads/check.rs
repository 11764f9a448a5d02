//! Tests the warnings and errors of `hookgate check` about the payload store.

use hookgate_backends::s3::S3Server;
use hookgate_tests::assert::assert_contains;

use super::backends::{failing_s3, s3_config};
use super::*;

#[tokio::test]
async fn a_provider_that_never_retries_gets_a_warning_unless_it_spills() {
    let site = AppSite::new(&[MEMORY_QUEUE_CONFIG]).await;
    assert_contains(&site.run("check --offline").await, "never retries");
    site.configure(&[]);
    let report = site.run("check --offline").await;
    assert!(!report.contains("never retries"), "{report}");
}

#[tokio::test]
async fn invalid_settings_and_an_unusable_store_are_errors() {
    let (_server, endpoint) = failing_s3().await;
    for (settings, key) in [
        (format!("{MEMORY_QUEUE_CONFIG}\n{SPILL_CONFIG}"), "overload"),
        (
            format!("{DIRECTORY_CONFIG}\ntenants.acme.sources.events.max_body = '33MiB'"),
            "max_body",
        ),
        (s3_config(&endpoint, "check"), "payload"),
    ] {
        let site = AppSite::new(&[&settings]).await;
        let (succeeded, report) = site.try_run("check").await;
        assert!(!succeeded, "{settings}: {report}");
        assert_contains(&report, key);
    }
}

#[tokio::test]
async fn a_lifecycle_rule_that_is_missing_too_short_or_too_broad_gets_a_warning() {
    // Lifecycle rules belong to the whole bucket, so this test does not share its server.
    let server = S3Server::start().unwrap_or_else(|error| panic!("{error}"));
    let store = s3_config(&server.endpoint(), "p");
    let retention = "queue.embedded = { retention = '14days', dead_letter_retention = '14days' }";
    let site = AppSite::new(&[&store, QUEUE_LISTENER_CONFIG, retention]).await;
    assert_contains(&site.run("check").await, "lifecycle rule");
    let rule = |prefix: &str, days: u32| {
        format!(
            "<Rule><ID>{prefix}</ID><Status>Enabled</Status><Filter><Prefix>{prefix}</Prefix></Filter>\
             <Expiration><Days>{days}</Days></Expiration></Rule>"
        )
    };
    for (rules, warns) in [
        (rule("p/large/", 30), false),
        (rule("p/large/", 14), true),
        (rule("p/", 30), true),
        (rule("p/large/", 30) + &rule("p/kept/", 90), true),
        (rule("p/large/", 30) + &rule("p/spill/acme/", 90), true),
    ] {
        let body = format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>");
        server.request("PUT", "?lifecycle=", &body).unwrap();
        let report = site.run("check").await;
        assert_eq!(
            report.contains("lifecycle rule"),
            warns,
            "{rules}: {report}"
        );
    }

    // Without a retention, a message can outlive any rule.
    let body = format!(
        "<LifecycleConfiguration>{}</LifecycleConfiguration>",
        rule("p/large/", 30)
    );
    server.request("PUT", "?lifecycle=", &body).unwrap();
    site.configure(&[&store, QUEUE_LISTENER_CONFIG]);
    assert_contains(&site.run("check").await, "hint: remove the rule");
}
