//! Defines the faults that the proxy can inject, and the plans that decide when to inject them.

use std::collections::VecDeque;
use std::time::Duration;

/// A fault that the proxy applies to a request.
#[derive(Debug, Clone, PartialEq)]
pub enum Fault {
    /// The request is forwarded normally.
    None,
    /// The connection is closed before anything is read.
    Refuse,
    /// The request is forwarded after this delay.
    Delay(Duration),
    /// The connection is closed before the request reaches the server.
    CutBefore,
    /// The server processes the request, but the connection is closed instead of returning the response.
    CutAfter,
    /// The request is discarded without a response, and the connection stays open.
    Blackhole,
    /// The request is not forwarded, and the proxy responds with these bytes.
    Respond(Vec<u8>),
}

impl Fault {
    /// Returns a fault that responds with an AWS error, for example `aws(400, "ThrottlingException")`.
    pub fn aws(status: u16, kind: &str) -> Self {
        let body = format!(r#"{{"__type":"{kind}","message":"injected"}}"#);
        let length = body.len();
        Self::Respond(
            format!(
                "HTTP/1.1 {status} Injected\r\ncontent-type: application/x-amz-json-1.0\r\n\
                 x-amzn-errortype: {kind}\r\ncontent-length: {length}\r\n\r\n{body}"
            )
            .into_bytes(),
        )
    }

    /// Returns a fault that responds with a Redis error, for example
    /// `redis("LOADING Redis is loading the dataset in memory")`.
    pub fn redis(line: &str) -> Self {
        Self::Respond(format!("-{line}\r\n").into_bytes())
    }
}

/// Decides which faults are injected into which requests. The default plan injects none.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The operations that the plan applies to. If the list is empty, the plan applies to all.
    operations: Vec<String>,
    /// The number of requests that the plan has applied to so far.
    counted: u64,
    mode: Way,
}

#[derive(Debug, Clone, Default)]
enum Way {
    #[default]
    Healthy,
    Always(Fault),
    Script(VecDeque<Fault>),
    Random {
        seed: u64,
        faults: Vec<(f64, Fault)>,
    },
}

impl Plan {
    /// Returns a plan that injects no faults.
    pub fn healthy() -> Self {
        Self::default()
    }

    /// Returns a plan that injects `fault` into every request.
    pub fn always(fault: Fault) -> Self {
        Self::with_mode(Way::Always(fault))
    }

    /// Returns a plan that injects `faults` into consecutive requests, and forwards later requests normally.
    pub fn script(faults: impl IntoIterator<Item = Fault>) -> Self {
        Self::with_mode(Way::Script(faults.into_iter().collect()))
    }

    /// Returns a plan that injects each fault with the given probability. The probabilities must sum to at most 1.
    pub fn random(seed: u64, faults: impl IntoIterator<Item = (f64, Fault)>) -> Self {
        let faults = faults.into_iter().collect();
        Self::with_mode(Way::Random { seed, faults })
    }

    fn with_mode(mode: Way) -> Self {
        Self {
            mode,
            ..Self::default()
        }
    }

    /// Restricts the plan to an operation: a Redis command, or the part of `X-Amz-Target` after the dot. Repeated calls
    /// add more operations. Other requests are forwarded normally and do not advance the plan.
    #[must_use]
    pub fn for_operation(mut self, operation: &str) -> Self {
        self.operations.push(operation.to_owned());
        self
    }

    /// Returns whether to refuse the connection with index `number`.
    pub(super) fn refuses_connection(&mut self, number: u64) -> bool {
        match &mut self.mode {
            Way::Healthy => false,
            Way::Always(fault) => *fault == Fault::Refuse,
            Way::Script(faults) => {
                let is_refused = faults.front() == Some(&Fault::Refuse);
                if is_refused {
                    faults.pop_front();
                }
                is_refused
            }
            // Invert the seed, so that decisions about connections are independent of decisions about requests.
            Way::Random { seed, faults } => {
                choose_fault(!*seed, number, faults, |fault| *fault == Fault::Refuse)
                    == Fault::Refuse
            }
        }
    }

    /// Returns the request's index among those that the plan applies to, and its fault. Returns `None` if the plan does
    /// not apply to this operation.
    pub(super) fn next(&mut self, operation: &str) -> Option<(u64, Fault)> {
        if !self.operations.is_empty() && !self.operations.iter().any(|on| on == operation) {
            return None;
        }
        let number = self.counted;
        self.counted += 1;
        let fault = match &mut self.mode {
            Way::Healthy => Fault::None,
            Way::Always(fault) => fault.clone(),
            Way::Script(faults) => faults.pop_front().unwrap_or(Fault::None),
            Way::Random { seed, faults } => {
                choose_fault(*seed, number, faults, |fault| *fault != Fault::Refuse)
            }
        };
        Some((number, fault))
    }
}

/// Chooses the fault for index `number`. The result depends only on the seed and the index, not on earlier decisions.
fn choose_fault(
    seed: u64,
    number: u64,
    faults: &[(f64, Fault)],
    counts: impl Fn(&Fault) -> bool,
) -> Fault {
    // Multiplying by a large odd constant maps consecutive indexes to unrelated seeds.
    let seed = seed ^ number.wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let mut random_value = fastrand::Rng::with_seed(seed).f64();
    for (probability, fault) in faults.iter().filter(|(_, fault)| counts(fault)) {
        if random_value < *probability {
            return fault.clone();
        }
        random_value -= probability;
    }
    Fault::None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decisions(seed: u64) -> Vec<Fault> {
        let faults = [
            (0.2, Fault::CutBefore),
            (0.3, Fault::CutAfter),
            (0.1, Fault::Refuse),
        ];
        let mut plan = Plan::random(seed, faults);
        (0..1000)
            .filter_map(|_| Some(plan.next("GET")?.1))
            .collect()
    }

    #[test]
    fn the_seed_determines_the_faults() {
        assert_eq!(decisions(7), decisions(7));
        assert_ne!(decisions(7), decisions(8));
    }

    #[test]
    fn faults_occur_at_the_configured_rate() {
        let decisions = decisions(1);
        let count_of = |wanted: &Fault| decisions.iter().filter(|fault| *fault == wanted).count();
        assert!((150..250).contains(&count_of(&Fault::CutBefore)));
        assert!((250..350).contains(&count_of(&Fault::CutAfter)));
        assert_eq!(
            count_of(&Fault::Refuse),
            0,
            "connections are refused, not requests"
        );
    }

    #[test]
    fn only_operations_that_match_the_plan_are_counted() {
        let mut plan = Plan::script([Fault::CutAfter]).for_operation("EVALSHA");
        assert_eq!(plan.next("INFO"), None);
        assert_eq!(plan.next("EVALSHA"), Some((0, Fault::CutAfter)));
        assert_eq!(plan.next("EVALSHA"), Some((1, Fault::None)));
    }
}
