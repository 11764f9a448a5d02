//! Continuous load from a provider that sends each key's events in order, and retries until it gets a 2xx response.

use std::net::SocketAddr;
use std::time::Duration;

use hookgate_tests::poll::DEADLINE;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::*;

pub(super) const KEYS: usize = 10;

/// The pause between a key's events, which leaves CPU time to other tests.
const PAUSE: Duration = Duration::from_millis(20);

pub(super) struct Load {
    /// The gateway's address, and whether to send new events.
    target: watch::Sender<(SocketAddr, bool)>,
    /// Each sender returns its key and its number of events.
    senders: JoinSet<(usize, usize)>,
}

impl Load {
    /// Starts sending to the source `acme/orders`.
    pub fn start(gateway: &Gateway) -> Self {
        let target = watch::Sender::new((gateway.ingress, true));
        let senders = (0..KEYS)
            .map(|key| send_events_of_key(key, target.subscribe()))
            .collect();
        Self { target, senders }
    }

    pub fn follow(&self, gateway: &Gateway) {
        self.target.send_replace((gateway.ingress, true));
    }

    /// Stops sending. Returns each key's accepted events in order, named as the mock application records them.
    pub async fn finish(self) -> Vec<Vec<String>> {
        self.target.send_modify(|(_, sends)| *sends = false);
        let counts = tokio::time::timeout(DEADLINE, self.senders.join_all()).await;
        let events = |(key, count)| {
            (0..count)
                .map(|n| format!("/acme/orders k{key}-{n}"))
                .collect()
        };
        counts
            .expect("the last events are accepted")
            .into_iter()
            .map(events)
            .collect()
    }
}

async fn send_events_of_key(
    key: usize,
    target: watch::Receiver<(SocketAddr, bool)>,
) -> (usize, usize) {
    let mut count = 0;
    let mut is_pending = false;
    loop {
        let (address, sends) = *target.borrow();
        // An event without a response may have been queued, so it is always sent again.
        if !sends && !is_pending {
            return (key, count);
        }
        let order = setup::order(
            "acme/orders",
            SECRET,
            &format!("k{key}-{count}"),
            &format!("k{key}"),
            "",
        );
        let response = Connection::to(address).deliver(&order).await;
        is_pending = !response.is_ok_and(|response| response.is_success());
        count += usize::from(!is_pending);
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns those of `all` events that have the same key as `sent`.
pub(super) fn filter_by_key(all: &[String], sent: &[String]) -> Vec<String> {
    let prefix = sent[0].trim_end_matches('0');
    all.iter()
        .filter(|event| event.starts_with(prefix))
        .cloned()
        .collect()
}
