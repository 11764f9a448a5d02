//! Combines and validates the `[limits]` sections.

use std::num::NonZeroU32;
use std::time::Duration;

use hookgate_config::schema::{LimitScope, LimitsTable};
use hookgate_ingest::tenants::{RateLimit, TenantLimits};
use hookgate_worker::hosted::LocalStores;

use super::api::ApiSettings;
use super::problem::{KeyPath, Problem, Problems};
use super::settings::{Role, Settings};
use super::units::EventRate;

/// The default of `max_backlog`.
const DEFAULT_MAX_BACKLOG: u64 = 1_000_000;

/// The default of `max_spill`.
const DEFAULT_MAX_SPILL: usize = 1 << 30;

/// The longest time in which a tenant may be left to regain its burst. The rate limiter counts nanoseconds in 64 bits.
const MAX_REFILL_TIME: Duration = Duration::from_hours(24 * 366);

/// Returns `None` for a rate of zero.
fn with_burst(rate: EventRate, burst: Option<u32>) -> Option<RateLimit> {
    let EventRate { events, period } = rate;
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "`EventRate::parse` has checked the range"
    )]
    let own_burst = NonZeroU32::new(events.ceil() as u32)?;
    let interval =
        Duration::try_from_secs_f64(period.as_secs_f64() / events).unwrap_or(Duration::MAX);
    Some(RateLimit {
        interval: interval.max(Duration::from_nanos(1)),
        burst: burst.and_then(NonZeroU32::new).unwrap_or(own_burst),
    })
}

/// Returns the limits that result if `overrides` overrides `defaults`. A `rate` also replaces the default `burst`.
pub(super) fn effective_limits(overrides: &LimitsTable, defaults: &LimitsTable) -> TenantLimits {
    let burst = overrides
        .burst
        .or(defaults.burst.filter(|_| overrides.rate.is_none()));
    let max_backlog = overrides
        .max_backlog
        .or(defaults.max_backlog)
        .unwrap_or(DEFAULT_MAX_BACKLOG);
    TenantLimits {
        rate: overrides
            .rate
            .or(defaults.rate)
            .and_then(|rate| with_burst(rate, burst)),
        max_body: overrides.max_body.or(defaults.max_body).map(|size| size.0),
        max_backlog: Some(max_backlog).filter(|max| *max > 0),
        max_stored: overrides
            .max_stored
            .or(defaults.max_stored)
            .map(|size| size.0 as u64)
            .filter(|max| *max > 0),
        max_spill: Some(
            overrides
                .max_spill
                .or(defaults.max_spill)
                .map_or(DEFAULT_MAX_SPILL, |size| size.0) as u64,
        ),
    }
}

impl ApiSettings {
    /// Returns the limits of a tenant that has none of its own, as the API shows them.
    pub fn shown_limits(&self) -> hookgate_config::schema::Limits {
        let mut limits = self.written_limits();
        limits.max_backlog = limits.max_backlog.or(DEFAULT_MAX_BACKLOG.try_into().ok());
        (limits.max_spill).get_or_insert_with(|| format!("{}GiB", DEFAULT_MAX_SPILL >> 30));
        limits
    }

    /// Returns the limits of a tenant that has set `overrides`.
    pub fn tenant_limits(&self, overrides: &LimitsTable) -> TenantLimits {
        effective_limits(overrides, &self.default_limits)
    }
}

/// Adds the problems of `[limits]` and of each tenant's limits.
pub(super) fn validate<'a>(
    defaults: &'a LimitsTable,
    tenants: impl Iterator<Item = (&'a str, &'a LimitsTable)>,
    server_max_body: usize,
    problems: &mut Problems,
) {
    let tenants =
        tenants.map(|(name, limits)| (KeyPath::new(&["tenants", name, "limits"]), limits));
    for (at, limits) in std::iter::once((KeyPath::new(&["limits"]), defaults)).chain(tenants) {
        let rate = effective_limits(limits, defaults).rate;
        let max_body = limits.max_body.map(|size| size.0);
        for (key, is_zero) in [
            ("burst", limits.burst == Some(0)),
            ("max_body", max_body == Some(0)),
            (
                "max_spill",
                limits.max_spill.is_some_and(|size| size.0 == 0),
            ),
        ] {
            if is_zero {
                problems.add_new(Problem::error(
                    at.then(key),
                    "the value must be greater than zero",
                ));
            }
        }
        if limits
            .max_spill
            .zip(effective_limits(limits, defaults).max_stored)
            .is_some_and(|(spill, stored)| spill.0 as u64 > stored)
        {
            let problem = Problem::warning(
                at.then("max_spill"),
                "`max_stored` is lower, and also applies to the spill",
            );
            problems.add_new(problem.hint("raise `max_stored`"));
        }
        if limits.scope.is_some() && !std::ptr::eq(limits, defaults) {
            let problem = Problem::error(at.then("scope"), "this key applies to all tenants");
            problems.add_new(problem.hint("move it to [limits]"));
        }
        if limits.burst.is_some() && rate.is_none() {
            problems.add_new(Problem::warning(
                at.then("burst"),
                "this key has no effect without `rate`",
            ));
        }
        if (limits.rate.is_some() || limits.burst.is_some())
            && rate.is_some_and(|rate| {
                rate.interval.saturating_mul(rate.burst.get()) > MAX_REFILL_TIME
            })
        {
            let problem = Problem::error(
                at.clone(),
                "at this `rate`, regaining one `burst` would take more than a year",
            );
            problems.add_new(problem.hint("raise `rate`, or lower `burst`"));
        }
        if max_body.is_some_and(|max| max > server_max_body) {
            let message =
                format!("`server.max_body` is lower ({server_max_body} bytes), and also applies");
            problems.add_new(
                Problem::warning(at.then("max_body"), message).hint("raise `server.max_body`"),
            );
        }
    }
}

/// Warns of each `max_stored` in the file. Call this if the gateway can read no parking store.
pub(super) fn warn_of_unread_parking(config: &crate::Config, problems: &mut Problems) {
    let tenants = config.tenants.iter();
    let tenants =
        tenants.map(|(name, tenant)| (KeyPath::new(&["tenants", name, "limits"]), &tenant.limits));
    for (at, limits) in tenants.chain([(KeyPath::new(&["limits"]), &config.limits)]) {
        if limits.max_stored.is_some_and(|size| size.0 > 0) {
            let problem = Problem::warning(
                at.then("max_stored"),
                "waiting and parked events do not count, because this gateway has neither a worker nor a shared parking store",
            );
            problems.add_new(problem.hint("name the workers' table or database in [parking]"));
        }
    }
}

/// Warns of `limits.scope = "fleet"` if there can be several gateways, but they cannot find each other.
pub(super) fn warn_of_unshared_rates(settings: &Settings, problems: &mut Problems) {
    let sections = &settings.worker.sections;
    let has_local_stores = settings.backend.queue_directory().is_some()
        && !settings.api.as_ref().is_some_and(|api| api.is_shared)
        && !settings.backend.store.is_remote();
    if sections.limit_scope() == LimitScope::Fleet
        && sections.parking_directory().is_some()
        && !has_local_stores
    {
        problems.add_new(LocalStores::unshared_rates());
    }
}

/// Returns the path of each `max_backlog` and `max_stored` in `config` that sets a limit.
pub(super) fn parking_limits(config: &crate::Config) -> Vec<KeyPath> {
    let tenants = config.tenants.iter();
    let tenants =
        tenants.map(|(name, tenant)| (KeyPath::new(&["tenants", name, "limits"]), &tenant.limits));
    let mut paths = Vec::new();
    for (at, limits) in tenants.chain([(KeyPath::new(&["limits"]), &config.limits)]) {
        if limits.max_backlog.is_some_and(|events| events > 0) {
            paths.push(at.then("max_backlog"));
        }
        if limits.max_stored.is_some_and(|size| size.0 > 0) {
            paths.push(at.then("max_stored"));
        }
    }
    paths
}

/// Warns of each of the `limits` if the process is a gateway whose worker runs separately with a parking file.
pub(super) fn warn_of_separate_file(
    settings: &Settings,
    limits: &[KeyPath],
    problems: &mut Problems,
) {
    let sections = &settings.worker.sections;
    if settings.role != Role::Gateway
        || !sections.delivers()
        || sections.parking_directory().is_none()
    {
        return;
    }
    for at in limits {
        let problem = Problem::warning(
            at.clone(),
            "waiting and parked events count against no `max_backlog` or `max_stored`, because `--role gateway` cannot read \
             the worker's parking file",
        );
        problems
            .add_new(problem.hint("omit `--role`, or set `parking.table` or `parking.database`"));
    }
}

/// Adds the problems of `history_retention` in `[limits]` and in each tenant's limits. `max_age` is `history.retention`.
pub(super) fn validate_retention(
    config: &crate::Config,
    max_age: Option<Duration>,
    problems: &mut Problems,
) {
    let tenants = config.tenants.iter();
    let tenants =
        tenants.map(|(name, tenant)| (KeyPath::new(&["tenants", name, "limits"]), &tenant.limits));
    for (at, limits) in tenants.chain([(KeyPath::new(&["limits"]), &config.limits)]) {
        let Some(own) = limits.history_retention else {
            continue;
        };
        let key_path = at.then("history_retention");
        problems.add_new(match max_age {
            _ if own.0.is_zero() => Problem::error(key_path, "the value must be greater than zero"),
            None => Problem::warning(key_path, "this key has no effect without `[history]`"),
            Some(max_age) if max_age < own.0 => {
                Problem::warning(key_path, "`history.retention` is shorter, and also applies")
            }
            Some(_) => continue,
        });
    }
}

/// Returns the `history_retention` of each tenant of the file to which one applies.
pub(super) fn retentions(config: &crate::Config) -> Vec<(String, Duration)> {
    let default_retention = config.limits.history_retention;
    let tenants = config.tenants.iter();
    tenants
        .filter_map(|(name, tenant)| {
            Some((
                name.clone(),
                tenant.limits.history_retention.or(default_retention)?.0,
            ))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(text: &str) -> Result<LimitsTable, toml::de::Error> {
        toml::from_str(text)
    }

    #[test]
    fn a_rate_is_parsed_in_common_notations() {
        for (text, interval, burst) in [
            ("100", 10, 100),
            ("0.5", 2_000, 1),
            ("'100'", 10, 100),
            ("'100/s'", 10, 100),
            ("' 600 / Min '", 100, 600),
            ("'30/10m'", 20_000, 30),
        ] {
            let overrides = limits(&format!("rate = {text}")).unwrap();
            let rate = effective_limits(&overrides, &LimitsTable::default())
                .rate
                .unwrap();
            assert_eq!(
                (rate.interval, rate.burst.get()),
                (Duration::from_millis(interval), burst),
                "{text}"
            );
        }
        for text in [
            "-1", "nan", "inf", "true", "'fast'", "'5/'", "'5/0s'", "1e30",
        ] {
            let error = limits(&format!("rate = {text}")).unwrap_err();
            assert!(error.message().contains("is not a rate"), "{text}: {error}");
        }
    }

    #[test]
    fn a_tenant_overrides_single_keys() {
        let defaults = limits("rate = 10\nburst = 50\nmax_body = '1KiB'").unwrap();
        let effective_for = |text| effective_limits(&limits(text).unwrap(), &defaults);
        let burst = |text| effective_for(text).rate.map(|rate| rate.burst.get());
        assert_eq!(
            ["", "burst = 2", "rate = 1000", "rate = 0"].map(burst),
            [Some(50), Some(2), Some(1_000), None]
        );
        assert_eq!(
            (effective_for("").max_body, effective_for("").max_backlog),
            (Some(1_024), Some(1_000_000))
        );
        assert_eq!(effective_for("max_backlog = 0").max_backlog, None);
        assert_eq!(
            ["", "max_stored = '0B'", "max_stored = '1KiB'"]
                .map(|text| effective_for(text).max_stored),
            [None, None, Some(1_024)]
        );
    }
}
