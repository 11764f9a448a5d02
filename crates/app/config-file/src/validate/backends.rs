//! Validates the rules that apply to every kind of store and queue or involve both: durability, water marks and timing.

use std::path::Path;
use std::time::Duration;

use hookgate_ingest::pipeline::Timing;
use hookgate_ingest::pressure;

use crate::policy::MAX_LEASE;
use crate::problem::{KeyPath, Problem, Problems};
use crate::settings::BackendSettings;
use crate::units::{Ttl, format_duration};
use crate::worker::sections::WorkerSections;
use crate::{Config, listen, queue, store};

pub(super) fn backend_settings(
    config: &Config,
    sections: &WorkerSections,
    directory: &Path,
    problems: &mut Problems,
) -> BackendSettings {
    let store = &config.store;
    let queue = &config.queue;
    let kind = |section| KeyPath::new(&[section, "kind"]);
    let both_embedded = store.kind.is_embedded() && queue.kind.is_embedded();
    for (section, is_memory) in [
        ("store", !store.kind.is_durable()),
        ("queue", !queue.kind.is_durable()),
    ] {
        // Warn only once if both the store and the queue are in memory.
        if is_memory && (section == "store" || store.kind.is_durable()) {
            let message = "nothing is durable: every event is lost when the gateway stops";
            problems.add_new(
                Problem::warning(kind(section), message)
                    .hint("use \"embedded\" except for benchmarks"),
            );
        }
    }
    let unused_path_checks = [
        ("store", store.path.is_some() && !store.kind.is_embedded()),
        (
            "queue",
            queue.path.is_some() && (!queue.kind.is_embedded() || both_embedded),
        ),
    ];
    for (section, _) in unused_path_checks
        .into_iter()
        .filter(|(_, is_unused)| *is_unused)
    {
        let message = if both_embedded {
            "this key is ignored, because the store and the queue share one database at `store.path`".to_owned()
        } else {
            format!("this key is ignored, because the {section} is not embedded")
        };
        problems.add_new(Problem::warning(KeyPath::new(&[section, "path"]), message));
    }
    BackendSettings {
        store: store::settings(
            store,
            sections.claims_database(),
            &config.aws,
            directory,
            problems,
        ),
        queue: queue::settings(
            &config.queue,
            config.store.kind,
            sections,
            &config.aws,
            directory,
            problems,
        ),
        policy: listen::queue_policy(config, sections.delivers(), problems),
    }
}

pub(super) fn pressure_limits(
    config: &Config,
    problems: &mut Problems,
) -> pressure::PressureLimits {
    let pressure_table = &config.queue.pressure;
    let key_path = |key| KeyPath::new(&["queue", "pressure", key]);
    let low_water = pressure_table
        .low_water
        .unwrap_or(pressure_table.high_water / 5 * 4);
    let zero_checks = [
        ("high_water", pressure_table.high_water == 0),
        ("poll", pressure_table.poll.0.is_zero()),
        ("max_running", pressure_table.max_running == 0),
        ("slow_send", pressure_table.slow_send.0.is_zero()),
    ];
    for (key, _) in zero_checks.into_iter().filter(|(_, is_zero)| *is_zero) {
        problems.add_new(Problem::error(
            key_path(key),
            "the value must be greater than zero",
        ));
    }
    if low_water > pressure_table.high_water {
        let message = "the value must not exceed `high_water`";
        problems.add_new(Problem::error(key_path("low_water"), message));
    }
    if let Some(warning) = config
        .queue
        .kind
        .high_water_problem(pressure_table.high_water)
    {
        problems.add_new(warning);
    }
    pressure::PressureLimits {
        high_water: pressure_table.high_water,
        low_water,
        poll: pressure_table.poll.0,
        max_running: pressure_table.max_running,
        slow_send: pressure_table.slow_send.0,
        memory_budget: config.server.memory_budget.0,
    }
}

/// Validates and returns the timing settings. Clock skew is zero if both the store and the queue run inside this
/// process.
pub(super) fn timing(config: &Config, problems: &mut Problems) -> Timing {
    let default_timing = Timing::default();
    let is_local = config.store.kind.is_local() && config.queue.kind.is_local();
    let timing = Timing {
        window: config.queue.window.0,
        skew: if is_local {
            Duration::ZERO
        } else {
            default_timing.skew
        },
        ..default_timing
    };
    if !timing.allows_lease(MAX_LEASE) {
        let min_window = 2 * (MAX_LEASE + 2 * timing.skew + timing.enqueue_timeout);
        let message = format!(
            "{} is too short: a lease of {} and an enqueue timeout of {} must fit into half of the window",
            format_duration(timing.window),
            format_duration(MAX_LEASE),
            format_duration(timing.enqueue_timeout),
        );
        let path = KeyPath::new(&["queue", "window"]);
        problems.add_new(
            Problem::error(path, message)
                .hint(format!("use at least \"{}\"", format_duration(min_window))),
        );
    }
    timing
}

/// Checks `store.claim_ttl`. A value that is too short for any provider is reported at that key instead of at each
/// source.
pub(super) fn check_store_ttl(config: &Config, timing: &Timing, problems: &mut Problems) {
    let minimum = timing.window + MAX_LEASE;
    if let Ttl::Fixed(ttl) = config.store.claim_ttl
        && ttl < minimum
    {
        let ttl = format_duration(ttl);
        let window = format_duration(timing.window);
        let max_lease_text = format_duration(MAX_LEASE);
        let message = format!(
            "{ttl} is too short: claims must last for at least the queue's deduplication window ({window}) plus one \
             lease ({max_lease_text})"
        );
        let problem = Problem::error(KeyPath::new(&["store", "claim_ttl"]), message);
        problems.add_new(problem.hint(format!(
            "use \"auto\", or at least \"{}\"",
            format_duration(minimum)
        )));
    }
}
