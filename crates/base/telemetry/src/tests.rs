use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::*;

/// A metric parsed from the encoded output, with the label names of its samples.
#[derive(Default)]
struct Metric {
    name: String,
    kind: String,
    help: String,
    labels: BTreeSet<String>,
}

/// Returns telemetry in which every metric has at least one sample.
fn populated_telemetry() -> Telemetry {
    let telemetry = Telemetry::default();
    let name = |name| Name::new(name).unwrap();
    let source = telemetry.source(&name("t"), &name("s"));
    source.record_outcome(OutcomeLabel::Accepted);
    telemetry.record_step_duration(&source, Step::Accept, Duration::from_millis(5));
    telemetry.count_rejected(&source, "stale");
    telemetry.count_plugin_fault("p", "fuel");
    telemetry.count_key_match(&source, "secret", 0);
    telemetry.count_reused_id(&source);
    telemetry.set_source_silent(&source, Some(true));
    telemetry.set_recovery_failing(&source, true);
    telemetry.set_missing_types(&source, 1);
    telemetry.count_recovered(&source);
    telemetry.count_account_event(&source, "bound");
    telemetry.record_signature_age(-1500);
    telemetry.count_unclaimed(&source);
    telemetry.count_redelivered(&source);
    telemetry.count_unstable_id(&source);
    telemetry.set_queue_depth(0, 0, 0);
    telemetry.set_clock_skew("sqs", 0.5);
    telemetry.set_queue_state("events.fifo", Duration::ZERO, None);
    telemetry.count_consumer_request("ReceiveMessage", "ok");
    telemetry.key_fetched("ok");
    telemetry.count_limited(&source.tenant, "rate");
    telemetry.usage.set("t", "stored", 1, Some(2));
    telemetry.set_separate_queue_depth("large", 0);
    telemetry.count_reload(true);
    telemetry.count_backup(true);
    telemetry.certificates.set_expiry("server", 1, true);
    telemetry.certificates.set_failing("server", true);
    telemetry.control_metrics().count_request(200);
    telemetry.control_metrics().count_page(200);
    telemetry
}

fn metrics(text: &str) -> Vec<Metric> {
    let mut metrics: Vec<Metric> = Vec::new();
    for line in text.lines() {
        if let Some(help) = line.strip_prefix("# HELP ") {
            let (name, help) = help.split_once(' ').unwrap();
            let name = name.to_owned();
            let help = help.to_owned();
            metrics.push(Metric {
                name,
                help,
                ..Metric::default()
            });
        } else if let Some(kind) = line.strip_prefix("# TYPE ") {
            metrics.last_mut().unwrap().kind = kind.split(' ').next_back().unwrap().to_owned();
        } else if let Some((_, labels)) = line.split_once('{') {
            let labels = labels
                .split(',')
                .filter_map(|label| label.split_once("=\""));
            let labels = labels
                .map(|(label, _)| label.to_owned())
                .filter(|label| label != "le");
            metrics.last_mut().unwrap().labels.extend(labels);
        }
    }
    metrics
}

#[test]
fn the_documented_metrics_match_the_code() {
    let mut page = String::from(
        "# Metrics\n\n\
         <!-- Generated from the help texts in crates/base/telemetry/src/. After changing them, run:\n     \
         UPDATE=1 make test FILTER=documented_metrics -->\n\n\
         The gateway serves these metrics at `/metrics` on its admin listener, in the OpenMetrics text format.\n\
         In that output, counter names end in `_total`, and histogram names end in \
         `_bucket`, `_sum` and `_count`.\n\n\
         | Metric | Type | Labels | Meaning |\n|---|---|---|---|\n",
    );
    for metric in metrics(&populated_telemetry().encode()) {
        let labels: Vec<_> = metric
            .labels
            .iter()
            .map(|label| format!("`{label}`"))
            .collect();
        let Metric {
            name, kind, help, ..
        } = metric;
        let _ = writeln!(
            page,
            "| `{name}` | {kind} | {} | {help} |",
            labels.join(", ")
        );
    }
    let path = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../docs/reference/metrics.md"
    );
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, &page).unwrap();
    }
    assert_eq!(
        std::fs::read_to_string(path).unwrap_or_default(),
        page,
        "run the test with UPDATE=1 to regenerate the page"
    );
}

#[test]
fn a_deleted_tenant_leaves_no_series() {
    let telemetry = populated_telemetry();
    // The measurement removes these, once the tenant is gone.
    telemetry.usage.set("t", "stored", 0, Some(2));
    for (deleted, remains) in [("other", true), ("t", false)] {
        telemetry.remove_tenant(deleted);
        assert_eq!(telemetry.encode().contains(r#"tenant="t""#), remains);
    }
}

#[test]
fn metric_label_values_are_lower_case_words() {
    let text = populated_telemetry().encode();
    let assert_has_line =
        |line: &str| assert!(text.lines().any(|found| found == line), "{line}\n{text}");
    assert_has_line(r#"hookgate_deliveries_total{tenant="t",source="s",outcome="accepted"} 1"#);
    assert_has_line(r#"hookgate_rejected_total{tenant="t",source="s",reason="stale"} 1"#);
    assert_has_line(
        r#"hookgate_key_matches_total{tenant="t",source="s",secret="secret",place="0"} 1"#,
    );
    assert_has_line("hookgate_signed_age_seconds_sum -1.5");
    assert_has_line(r#"hookgate_source_steps_total{tenant="t",source="s",step="accept"} 1"#);
    assert_has_line(
        r#"hookgate_source_step_seconds_total{tenant="t",source="s",step="accept"} 0.005"#,
    );
}

#[test]
fn the_unstable_id_series_of_a_source_is_found_in_the_encoded_metrics() {
    let name = |name| Name::new(name).unwrap();
    let metrics_text = populated_telemetry().encode();
    let prefix = unstable_ids_series(&name("t"), &name("s"));
    let count = metrics_text
        .lines()
        .find_map(|line| line.strip_prefix(&prefix));
    assert_eq!(count, Some("1"));
}

#[test]
fn a_response_is_slow_above_a_second() {
    let telemetry = Telemetry::default();
    telemetry.record_response_time(Duration::from_secs(1));
    assert!(telemetry.encode().contains("hookgate_slow_answers_total 0"));
    telemetry.record_response_time(Duration::from_millis(1001));
    assert!(telemetry.encode().contains("hookgate_slow_answers_total 1"));
}

#[test]
fn a_hidden_idle_source_exports_all_outcome_series_after_its_first_delivery() {
    let name = |name| Name::new(name).unwrap();
    let telemetry = Telemetry::default();
    let series_count = || telemetry.encode().matches("deliveries_total{").count();
    telemetry.set_show_idle_sources(false);
    let source = telemetry.source(&name("t"), &name("s"));
    assert_eq!(source.count(OutcomeLabel::Accepted), 0);
    assert_eq!(series_count(), 0);

    source.record_outcome(OutcomeLabel::Accepted);
    assert_eq!(series_count(), OutcomeLabel::ALL.len());
    let reloaded_metrics = telemetry.source(&name("t"), &name("s"));
    assert_eq!(reloaded_metrics.count(OutcomeLabel::Accepted), 1);
}
