//! Sends concurrent copies of one event to two gateways. There must be one message and one 202, and every other
//! response must say that the event is a duplicate or is in flight.

use std::collections::BTreeMap;

use tokio::task::JoinSet;

use super::site::{RemoteSite, StoreKind, deliver};

/// The total number of copies. Each of the two gateways gets half.
const COPIES: usize = 32;

async fn assert_one_copy_accepted(kind: StoreKind) {
    let site = RemoteSite::new(kind).await;
    let first_node = site.node(&site.direct_endpoints(), "").await;
    let second_node = site.node(&site.direct_endpoints(), "").await;
    let gateways = [first_node.gateway.ingress, second_node.gateway.ingress];
    for signed in [site.order("o-1", "c-1"), site.letter("l-1", "c-1")] {
        let mut tasks = JoinSet::new();
        for copy in 0..COPIES {
            let signed = signed.clone();
            tasks.spawn(async move { deliver(gateways[copy % 2], &signed).await });
        }
        let responses = tasks.join_all().await;
        let mut status_counts: BTreeMap<u16, usize> = BTreeMap::new();
        for response in &responses {
            *status_counts.entry(response.status).or_default() += 1;
            let is_expected = match response.status {
                202 => !response.duplicate,
                200 => response.duplicate,
                409 => response.retry_after.is_some(),
                _ => false,
            };
            assert!(is_expected, "{kind:?}: {response:?}");
        }
        assert_eq!(
            status_counts.get(&202),
            Some(&1),
            "{kind:?}: {status_counts:?}"
        );
        assert!(
            status_counts.get(&200).is_some_and(|known| *known > 0),
            "{kind:?}: {status_counts:?}"
        );
    }
    for node in [first_node, second_node] {
        node.gateway.stop().await;
    }
    let messages = site.drain_messages().await;
    let ids: Vec<_> = messages.iter().map(|message| message.id.as_str()).collect();
    assert_eq!(ids, ["o-1", "l-1"], "{kind:?}");
}

#[tokio::test]
async fn one_of_many_copies_at_two_gateways_is_accepted() {
    for kind in StoreKind::ALL {
        assert_one_copy_accepted(kind).await;
    }
}
