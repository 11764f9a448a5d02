//! The limits on waiting time, replica lag and load on the primary.
//!
//! The settings are validated once, at startup, so that later arithmetic on them cannot overflow.

use std::time::Duration;

use crate::error::StartError;

/// The settings of [`Replicas`](crate::Replicas). Start from [`Settings::default`] and change individual fields.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Settings {
    /// The interval between polls of each server. Defaults to 100 ms. Allowed range: 1 ms to 10 s.
    pub poll_interval: Duration,
    /// The timeout for a poll. A server that does not respond in time stops serving reads. Defaults to 1 s. Allowed
    /// range: 1 ms to 10 s.
    pub poll_timeout: Duration,
    /// The maximum time that a read waits for a replica to catch up. Defaults to 200 ms. The upper limit is 1 minute.
    pub max_wait: Duration,
    /// The lag above which a replica stops serving reads. Defaults to 10 s. Allowed range: 1 ms to 4 minutes.
    ///
    /// The upper limit ensures that every replica that serves reads has a write before the write's token
    /// [expires](crate::Token::LIFETIME).
    pub max_lag: Duration,
    /// The maximum fraction of all reads that may fall back to the primary. Defaults to 0.1. Allowed range: 0 to 1.
    pub primary_share: f64,
    /// The number of reads per second that the primary serves in addition to `primary_share`, so that a service with
    /// little traffic rejects no reads. Defaults to 100.
    pub primary_rate: u32,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            poll_interval: Duration::from_millis(100),
            poll_timeout: Duration::from_secs(1),
            max_wait: Duration::from_millis(200),
            max_lag: Duration::from_secs(10),
            primary_share: 0.1,
            primary_rate: 100,
        }
    }
}

impl Settings {
    pub(crate) fn check(&self) -> Result<(), StartError> {
        let millisecond = Duration::from_millis(1);
        let seconds = Duration::from_secs;
        check_range(
            "poll_interval",
            self.poll_interval,
            millisecond,
            seconds(10),
        )?;
        check_range("poll_timeout", self.poll_timeout, millisecond, seconds(10))?;
        check_range("max_wait", self.max_wait, Duration::ZERO, seconds(60))?;
        check_range("max_lag", self.max_lag, millisecond, seconds(240))?;
        check_range("primary_share", self.primary_share, 0.0, 1.0)
    }
}

pub(crate) fn check_range<T: PartialOrd + Copy + std::fmt::Debug>(
    name: &'static str,
    value: T,
    min: T,
    max: T,
) -> Result<(), StartError> {
    if (min..=max).contains(&value) {
        Ok(())
    } else {
        Err(StartError::Setting {
            name,
            value: format!("{value:?}"),
            range: format!("{min:?} to {max:?}"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_out_of_its_range_is_rejected_with_the_range() {
        let error_for = |change: fn(&mut Settings)| {
            let mut settings = Settings::default();
            change(&mut settings);
            settings.check().unwrap_err().to_string()
        };
        let error_messages = [
            error_for(|settings| settings.poll_interval = Duration::ZERO),
            error_for(|settings| settings.poll_timeout = Duration::from_secs(11)),
            error_for(|settings| settings.max_wait = Duration::from_secs(200)),
            error_for(|settings| settings.max_lag = Duration::from_secs(241)),
            error_for(|settings| settings.primary_share = 10.0),
            error_for(|settings| settings.primary_share = f64::NAN),
        ];
        let expected = [
            "`poll_interval` is 0ns\nhint: choose a value from 1ms to 10s",
            "`poll_timeout` is 11s\nhint: choose a value from 1ms to 10s",
            "`max_wait` is 200s\nhint: choose a value from 0ns to 60s",
            "`max_lag` is 241s\nhint: choose a value from 1ms to 240s",
            "`primary_share` is 10.0\nhint: choose a value from 0.0 to 1.0",
            "`primary_share` is NaN\nhint: choose a value from 0.0 to 1.0",
        ];
        assert_eq!(error_messages, expected);
    }
}
