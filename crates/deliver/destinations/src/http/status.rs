//! Decides what the result of an HTTP request means for the event: whether it is retried, and whether the attempt
//! counts against its limit.

use std::collections::BTreeSet;
use std::time::Duration;

use hookgate_interfaces::failure::Failure;
use hookgate_policy::outcome::{Counting, FailedAttempt, FailureCause};
use http::StatusCode;

/// The client errors that do not prove the event faulty. A deployment or a wrong setting causes most of them for all events,
/// and 409 may mean that an earlier attempt is still being processed.
const AMBIGUOUS_STATUSES: [u16; 7] = [401, 403, 404, 405, 408, 409, 425];

/// A status code, or all codes of a class such as `4xx`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StatusPattern {
    /// One status, such as 404.
    Code(u16),
    /// All statuses with this first digit.
    Class(u16),
}

impl StatusPattern {
    /// Parses a code from 300 to 599, or `3xx`, `4xx` or `5xx`.
    pub fn parse(text: &str) -> Option<Self> {
        match text.trim().to_ascii_lowercase().as_str() {
            "3xx" => Some(Self::Class(3)),
            "4xx" => Some(Self::Class(4)),
            "5xx" => Some(Self::Class(5)),
            code => code
                .parse()
                .ok()
                .filter(|code| (300..600).contains(code))
                .map(Self::Code),
        }
    }
}

/// A destination's exceptions to the default meaning of each status.
#[derive(Debug, Default)]
pub struct StatusRules {
    /// The statuses after which an event is retried.
    pub retry: BTreeSet<StatusPattern>,
    /// The statuses after which an event is parked.
    pub park: BTreeSet<StatusPattern>,
    /// Whether timeouts and 5xx responses count as attempts even while no other event succeeds.
    pub limits_server_errors: bool,
}

impl StatusRules {
    /// Classifies a response that is not a success. `after` is the delay that the response requested.
    pub fn classify(
        &self,
        status: StatusCode,
        reason: String,
        after: Option<Duration>,
    ) -> FailedAttempt {
        let code = status.as_u16();
        // A listed code takes precedence over a listed class.
        let mut patterns =
            [StatusPattern::Code(code), StatusPattern::Class(code / 100)].into_iter();
        let listed_pattern =
            patterns.find(|pattern| self.retry.contains(pattern) || self.park.contains(pattern));
        let is_limited = self.limits_server_errors && status.is_server_error();
        let (failure, counting) = match code {
            _ if listed_pattern.is_some_and(|pattern| self.park.contains(&pattern)) => {
                (Failure::Permanent(reason), Counting::Always)
            }
            410 if listed_pattern != Some(StatusPattern::Code(410)) => {
                (Failure::Gone(reason), Counting::Never)
            }
            503 if is_limited => (
                Failure::Unavailable { reason, after },
                Counting::WhileCircuitIsClosed,
            ),
            _ if is_limited => (Failure::Transient { reason, after }, Counting::Always),
            // Only a proxy responds with 407, so the request has not reached the destination.
            407 | 429 | 502 | 503 => (Failure::Unavailable { reason, after }, Counting::Never),
            // The destination asks for the event again, so it is still working on an earlier attempt.
            409 if after.is_some() => (Failure::Transient { reason, after }, Counting::Never),
            _ if status.is_client_error()
                && !AMBIGUOUS_STATUSES.contains(&code)
                && listed_pattern.is_none() =>
            {
                (Failure::Permanent(reason), Counting::Always)
            }
            _ => (
                Failure::Transient { reason, after },
                Counting::WhileOthersSucceed,
            ),
        };
        FailedAttempt::http(failure, counting, FailureCause::Status(status))
    }

    /// Classifies a request that got no response.
    pub(super) fn without_response(&self, cause: FailureCause, reason: String) -> FailedAttempt {
        let (failure, counting) = match cause {
            // The request may have arrived, and the event may be the reason why no response did.
            FailureCause::Timeout | FailureCause::Closed => {
                if self.limits_server_errors {
                    (Failure::transient(reason), Counting::Always)
                } else {
                    (Failure::transient(reason), Counting::WhileOthersSucceed)
                }
            }
            _ => (Failure::unavailable(reason), Counting::Never),
        };
        FailedAttempt::http(failure, counting, cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what happens to an event after each of the space-separated statuses.
    fn actions(rules: &StatusRules, statuses: &str) -> Vec<String> {
        let action_for_status =
            |status: &str| match rules.classify(status.parse().unwrap(), String::new(), None) {
                FailedAttempt {
                    failure: Failure::Permanent(_),
                    ..
                } => "park".into(),
                FailedAttempt {
                    failure: Failure::Gone(_),
                    ..
                } => "pause".into(),
                failed => format!("{:?}", failed.counting),
            };
        let mut actions: Vec<String> = statuses.split(' ').map(action_for_status).collect();
        actions.dedup();
        actions
    }

    #[test]
    fn each_status_has_its_default_action() {
        for (statuses, expected) in [
            ("407 429 502 503", "Never"),
            (
                "301 302 307 401 403 404 405 408 409 425 500 501 504 599",
                "WhileOthersSucceed",
            ),
            ("410", "pause"),
            ("400 402 406 413 415 422 431 499", "park"),
        ] {
            assert_eq!(actions(&StatusRules::default(), statuses), [expected]);
        }
    }

    #[test]
    fn a_conflict_with_retry_after_uses_up_no_attempts() {
        let after = Some(Duration::from_secs(1));
        let failed = StatusRules::default().classify(StatusCode::CONFLICT, String::new(), after);
        assert_eq!(
            (failed.failure.after(), failed.counting),
            (after, Counting::Never)
        );
    }

    #[test]
    fn a_listed_code_overrides_a_listed_class_and_the_default() {
        let parse_patterns = |text: &str| {
            text.split(' ')
                .map(|pattern| StatusPattern::parse(pattern).unwrap())
                .collect()
        };
        let mut rules = StatusRules {
            retry: parse_patterns("4XX 307"),
            park: parse_patterns("3xx 422 503"),
            limits_server_errors: false,
        };
        assert_eq!(actions(&rules, "400 409 307"), ["WhileOthersSucceed"]);
        assert_eq!(actions(&rules, "301 422 503"), ["park"]);
        assert_eq!(actions(&rules, "429 410"), ["Never", "pause"]);
        rules.retry = parse_patterns("410");
        assert_eq!(actions(&rules, "410"), ["WhileOthersSucceed"]);
    }

    #[test]
    fn a_configured_attempt_limit_still_applies_to_timeouts_and_server_errors() {
        let rules = StatusRules {
            limits_server_errors: true,
            ..StatusRules::default()
        };
        assert_eq!(actions(&rules, "500 502 504"), ["Always"]);
        assert_eq!(
            actions(&rules, "503 429 404"),
            ["WhileCircuitIsClosed", "Never", "WhileOthersSucceed"]
        );
        let counting = |cause| rules.without_response(cause, String::new()).counting;
        assert_eq!(counting(FailureCause::Timeout), Counting::Always);
        assert_eq!(counting(FailureCause::Connection), Counting::Never);
    }
}
