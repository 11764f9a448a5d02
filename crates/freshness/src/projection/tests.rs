//! Tests the timing and failure handling of projections with a simulated clock. Tests against real tables are in
//! `tests/it/projections.rs`.

use std::collections::VecDeque;
use std::sync::Mutex;

use prometheus_client::registry::Registry;
use tokio::time::sleep;

use super::*;

/// One scripted result of the mock model. The number in `Version` is a version or a lag in seconds.
#[derive(Clone, Copy)]
enum Step {
    Version(u32),
    Fails,
    Hangs,
    Panics,
}

use Step::{Fails, Hangs, Panics, Version};

/// The scripted results of one model method. The last result repeats indefinitely.
struct Script(Mutex<(VecDeque<Step>, usize)>);

impl Script {
    fn from_steps(steps: &[Step]) -> Self {
        Self(Mutex::new((steps.iter().copied().collect(), 0)))
    }

    fn calls(&self) -> usize {
        self.0.lock().unwrap().1
    }

    async fn next(&self) -> Result<u32, &'static str> {
        let step = {
            let (steps, calls) = &mut *self.0.lock().unwrap();
            *calls += 1;
            let step = steps[0];
            steps.drain(..usize::from(steps.len() > 1));
            step
        };
        match step {
            Version(number) => Ok(number),
            Fails => Err("the store is away"),
            Hangs => std::future::pending().await,
            Panics => panic!("a fault of the model"),
        }
    }
}

struct Scripted {
    projected: Script,
    merged: Script,
    lag: Script,
}

impl Model for Scripted {
    type User = ();
    type View = ();
    type Error = &'static str;

    async fn projected(&self, (): &()) -> Result<Versioned<()>, Self::Error> {
        self.projected.next().await.map(versioned)
    }

    async fn lag(&self) -> Result<Duration, Self::Error> {
        Ok(Duration::from_secs(self.lag.next().await?.into()))
    }
}

impl Merge for Scripted {
    async fn merged(&self, (): &(), _: &Versioned<()>) -> Result<Versioned<()>, Self::Error> {
        self.merged.next().await.map(versioned)
    }
}

fn versioned(version: u32) -> Versioned<()> {
    let version = version.into();
    Versioned { view: (), version }
}

fn fresh_reading(version: u32) -> Reading<()> {
    Reading::Fresh(versioned(version))
}

fn stale_reading(version: u32) -> Reading<()> {
    Reading::Behind(versioned(version))
}

fn model(projected: &[Step], merged: &[Step], lag: &[Step]) -> Scripted {
    let [projected, merged, lag] = [projected, merged, lag].map(Script::from_steps);
    Scripted {
        projected,
        merged,
        lag,
    }
}

fn constant_model() -> Scripted {
    model(&[Version(0)], &[Version(0)], &[Version(0)])
}

fn start(model: Scripted) -> (Projection<Scripted>, Metrics) {
    let metrics = Metrics::default();
    let projection = Projection::start("p", model, Settings::default(), &metrics);
    (projection.unwrap(), metrics)
}

fn scrape(metrics: &Metrics) -> String {
    let mut registry = Registry::default();
    let mut text = String::new();
    metrics.register(&mut registry);
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    text
}

/// Returns the nonzero metric series, without their prefix and the projection's name.
fn alarm_state(metrics: &Metrics) -> String {
    let text = scrape(metrics).replace("projection=\"p\"", "");
    let series = text.lines().filter_map(|line| {
        let series = line.strip_prefix("hookgate_projection_")?;
        let is_zero = series.ends_with(" 0") || series.ends_with(" 0.0");
        (!is_zero).then(|| {
            series
                .replace(['{', ',', '"', '}'], "")
                .replace("_total", " ")
        })
    });
    series.collect::<Vec<_>>().join(", ")
}

#[tokio::test(start_paused = true)]
async fn a_wait_ends_when_the_version_arrives_or_within_500_ms() {
    let expected_metrics = "reads result=after-wait 1, failures call=projected 1";
    for (read_steps, expected, ms, calls, counted) in [
        (
            &[Version(5)][..],
            fresh_reading(5),
            0,
            1,
            "reads result=projection 1",
        ),
        (
            &[Version(6)],
            fresh_reading(6),
            0,
            1,
            "reads result=projection 1",
        ),
        (
            &[Version(4), Version(5)],
            fresh_reading(5),
            10,
            2,
            "reads result=after-wait 1",
        ),
        (
            &[Version(3), Fails, Version(5)],
            fresh_reading(5),
            30,
            3,
            expected_metrics,
        ),
        (
            &[Version(4)],
            stale_reading(4),
            450,
            8,
            "reads result=behind 1",
        ),
        (
            &[Version(3), Version(4), Version(2)],
            stale_reading(4),
            450,
            8,
            "reads result=behind 1",
        ),
        (
            &[Version(4), Hangs],
            stale_reading(4),
            500,
            2,
            "reads result=behind 1",
        ),
    ] {
        let (projection, metrics) = start(model(read_steps, &[Version(9)], &[Version(0)]));
        let started = Instant::now();
        assert_eq!(projection.read_or_wait(&(), 5).await, Ok(expected));
        let Scripted {
            projected, merged, ..
        } = projection.model();
        assert_eq!(
            (
                started.elapsed().as_millis(),
                projected.calls(),
                merged.calls()
            ),
            (ms, calls, 0)
        );
        assert_eq!(alarm_state(&metrics), counted);
    }
}

#[tokio::test(start_paused = true)]
async fn a_merge_is_immediate_and_a_failed_merge_falls_back_to_waiting() {
    let after_wait_metrics = "reads result=after-wait 1, failures call=merged 1";
    let failed_merge_metrics = "reads result=behind 1, failures call=merged 1";
    for (read_steps, merge, expected, ms, counted) in [
        (
            &[Version(5)][..],
            Panics,
            fresh_reading(5),
            0,
            "reads result=projection 1",
        ),
        (
            &[Version(1)],
            Version(5),
            fresh_reading(5),
            0,
            "reads result=merged 1",
        ),
        (
            &[Version(1)],
            Version(4),
            stale_reading(4),
            0,
            "reads result=behind 1",
        ),
        (
            &[Version(1), Version(5)],
            Fails,
            fresh_reading(5),
            10,
            after_wait_metrics,
        ),
        (
            &[Version(1)],
            Fails,
            stale_reading(1),
            450,
            failed_merge_metrics,
        ),
        (
            &[Version(1), Panics],
            Hangs,
            stale_reading(1),
            1000,
            failed_merge_metrics,
        ),
    ] {
        let (projection, metrics) = start(model(read_steps, &[merge], &[Version(0)]));
        let started = Instant::now();
        assert_eq!(projection.read_or_merge(&(), 5).await, Ok(expected));
        assert_eq!(
            (started.elapsed().as_millis(), &*alarm_state(&metrics)),
            (ms, counted)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_projection_is_an_error_and_does_not_query_the_write_model() {
    let (projection, _) = start(model(&[Fails], &[Panics], &[Version(0)]));
    assert_eq!(
        projection.read_or_wait(&(), 5).await,
        Err("the store is away")
    );
    assert_eq!(
        projection.read_or_merge(&(), 5).await,
        Err("the store is away")
    );
}

#[tokio::test(start_paused = true)]
async fn forged_versions_get_no_more_merges_than_their_share() {
    let settings = Settings {
        merge_share: 0.25,
        merge_rate: 0,
        ..Settings::default()
    };
    let projection =
        Projection::start("p", constant_model(), settings, &Metrics::default()).unwrap();
    for _ in 0..10_001 {
        assert_eq!(
            projection.read_or_merge(&(), i64::MAX).await,
            Ok(stale_reading(0))
        );
    }
    assert_eq!(projection.model().merged.calls(), 100 + 2500);
}

#[tokio::test(start_paused = true)]
async fn the_alarm_is_raised_after_a_minute_without_needing_a_read_and_clears_itself() {
    let (projection, metrics) = start(model(
        &[Version(0)],
        &[Version(0)],
        &[Version(60), Version(180), Version(0)],
    ));
    sleep(Duration::from_millis(500)).await;
    for (late_by, series) in [
        (None, "lag_seconds 60.0"),
        (Some(Duration::from_mins(3)), "lag_seconds 180.0, late 1"),
        (None, ""),
    ] {
        assert_eq!(
            (projection.late_by(), &*alarm_state(&metrics)),
            (late_by, series)
        );
        sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_unmeasurable_lag_grows_until_it_raises_the_alarm() {
    for broken in [Fails, Hangs, Panics] {
        for (steps, due) in [(&[broken][..], 60), (&[Version(50), broken], 10)] {
            let (projection, metrics) = start(model(&[Version(0)], &[Version(0)], steps));
            sleep(Duration::from_secs(due - 1)).await;
            assert_eq!(projection.late_by(), None);
            sleep(Duration::from_secs(4)).await;
            let series = alarm_state(&metrics);
            assert!(projection.late_by().is_some(), "{series}");
            assert!(series.starts_with("failures call=lag") && series.ends_with("late 1"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn projections_share_metrics_by_name_and_remove_gauges_and_polls_on_drop() {
    let (first, metrics) = start(constant_model());
    let start_named =
        |name| Projection::start(name, constant_model(), Settings::default(), &metrics);
    for name in ["p", "", "a\"b"] {
        assert_eq!(
            start_named(name).unwrap_err().to_string(),
            "the projection's name is invalid or already in use\n\
             hint: use a unique name that consists of letters, digits and `-_.:`"
        );
    }
    let _second = start_named("q").unwrap();
    let count = |words| scrape(&metrics).matches(words).count();
    assert_eq!(
        (count("TYPE hookgate_projection_late "), count("_late{")),
        (1, 2)
    );
    let readme = include_str!("../../README.md");
    for series in scrape(&metrics)
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        let (name, _) = series["hookgate_projection_".len()..]
            .split_once('{')
            .unwrap();
        assert!(readme.contains(&format!("| `{name}{{projection")), "{name}");
    }

    let model = Arc::downgrade(&first.model);
    drop(first);
    assert_eq!((count("_late{"), count("_lag_seconds{")), (1, 1));
    assert!(start_named("p").is_ok());
    sleep(Duration::from_secs(1)).await;
    assert_eq!(model.strong_count(), 0);
}

#[test]
fn a_setting_out_of_its_range_is_rejected_with_the_range() {
    let error_for = |change: fn(&mut Settings)| {
        let mut settings = Settings::default();
        change(&mut settings);
        let started = Projection::start("p", constant_model(), settings, &Metrics::default());
        started.unwrap_err().to_string()
    };
    let error_messages = [
        error_for(|settings| settings.max_wait = Duration::from_millis(501)),
        error_for(|settings| settings.max_lag = Duration::from_hours(2)),
        error_for(|settings| settings.poll_interval = Duration::ZERO),
        error_for(|settings| settings.timeout = Duration::from_secs(61)),
        error_for(|settings| settings.merge_share = 10.0),
    ];
    let expected = [
        "`max_wait` is 501ms\nhint: choose a value from 0ns to 500ms",
        "`max_lag` is 7200s\nhint: choose a value from 1ms to 3600s",
        "`poll_interval` is 0ns\nhint: choose a value from 1ms to 60s",
        "`timeout` is 61s\nhint: choose a value from 1ms to 60s",
        "`merge_share` is 10.0\nhint: choose a value from 0.0 to 1.0",
    ];
    assert_eq!(error_messages, expected);
}

#[test]
fn a_version_is_parsed_from_text_and_a_non_number_counts_as_the_highest() {
    let texts = ["7", " 7\r\n", "\"7\"", "007", "", " "];
    assert_eq!(texts.map(min_version), [7, 7, 7, 7, 0, 0]);
    for text in [&b"undefined"[..], b"7.5", b"9223372036854775808", b"\xff"] {
        assert_eq!(min_version(text), i64::MAX);
    }
}
