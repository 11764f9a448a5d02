//! Decides whether a 410 response concerns one event or the whole destination.
//!
//! One tenant must not be able to pause a destination that others use, and one key must not pause its tenant's.

use hookgate_interfaces::failure::Failure;

use super::AttemptPermit;
use crate::outcome::{Counting, FailedAttempt};

impl AttemptPermit<'_> {
    /// Turns [`Failure::Gone`] into a rejection of the event, unless another key has had that failure since the latest
    /// delivery. If the destination `has_other_tenants`, that key must belong to another tenant.
    pub fn confirm_gone(
        &self,
        outcome: &mut Result<(), FailedAttempt>,
        has_other_tenants: impl FnOnce() -> bool,
    ) {
        if let Err(failed) = outcome
            && let Failure::Gone(reason) = &mut failed.failure
            && !self.breaker.is_paused()
            && !self.record_gone(failed.has_advanced, has_other_tenants())
        {
            failed.failure = Failure::Permanent(std::mem::take(reason));
            failed.counting = Counting::Always;
        }
    }

    /// Returns whether the destination is gone. `has_advanced` says that it has just accepted other items of the event.
    fn record_gone(&self, has_advanced: bool, has_other_tenants: bool) -> bool {
        let own = self.throttle.key;
        let deliveries = self.breaker.deliveries();
        let first_gone = &mut self.breaker.interruptions().first_gone;
        first_gone.take_if(|(_, before)| has_advanced || *before != deliveries);
        let (first, _) = first_gone.get_or_insert((own, deliveries));
        first.tenant != own.tenant || (first.key != own.key && !has_other_tenants)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::breaker::{Breaker, Limits};
    use crate::destination::report;
    use crate::retries::Retries;

    /// `responses` has `TENANT.KEY` for each 410, `ok` for each delivery, and `resume` for an operator's command.
    async fn is_paused_after(responses: &str, has_other_tenants: bool) -> bool {
        let breaker = Breaker::new(Limits::default());
        for response in responses.split(' ') {
            if response == "resume" {
                breaker.resume();
                continue;
            }
            let order = Retries::new(&breaker, false).probe_order(&response[..1], response);
            let permit = breaker.acquire_for(order).await;
            let mut outcome = match response {
                "ok" => Ok(()),
                _ => Err(Failure::Gone("410".into()).into()),
            };
            permit.confirm_gone(&mut outcome, || has_other_tenants);
            report(permit, &outcome);
            if let Err(failed) = outcome {
                assert_eq!(failed.failure.may_pass(), breaker.is_paused());
            }
        }
        breaker.is_paused()
    }

    #[tokio::test]
    async fn only_consecutive_410s_for_several_tenants_or_keys_pause() {
        for (responses, has_other_tenants, is_paused) in [
            ("a.1 a.1", false, false),
            ("a.1 a.2", false, true),
            ("a.1 ok a.2", false, false),
            ("a.1 a.2 resume a.2", false, false),
            ("a.1 a.2 a.3", true, false),
            ("a.1 a.2 b.1", true, true),
            ("a.1 ok b.1 b.2", true, false),
        ] {
            assert_eq!(
                is_paused_after(responses, has_other_tenants).await,
                is_paused,
                "{responses}"
            );
        }
    }
}
