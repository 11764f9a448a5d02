//! Tests that one tenant's outage does not hold back another tenant's events. `ladder isolation` measures the delay.

use super::*;

/// More events than the worker holds in memory.
const EVENTS: usize = 250;

/// Sends events whose ids are also their keys, over one connection.
pub(super) async fn send_distinct(
    gateway: &Gateway,
    tenant: &str,
    ids: impl Iterator<Item = String>,
) -> Vec<u16> {
    let mut connection = Connection::to(gateway.ingress);
    let mut statuses = Vec::new();
    for id in ids {
        let order = setup::order(&format!("{tenant}/orders"), SECRET, &id, &id, "");
        statuses.push(connection.send(&order).await.status);
    }
    statuses
}

#[tokio::test]
async fn a_destination_that_is_down_gone_or_silent_blocks_no_other_tenant() {
    for status in [Some(503), Some(410), None] {
        let failing_application = Application::start().await;
        let healthy_application = Application::start().await;
        let ids = || (0..EVENTS).map(|n| format!("a{n}"));
        match status {
            Some(status) => {
                ids().for_each(|id| {
                    failing_application
                        .mock
                        .reject(&format!("/acme/orders {id}"), status);
                });
            }
            None => failing_application.mock.hang_after(Some(0)),
        }
        let tenants = |extra_config| {
            failing_application.tenant("acme", extra_config)
                + &healthy_application.tenant("beta", "")
        };
        let site = SingleSite::new(&format!(
            "[worker]\ndrain = '1s'\n{}",
            tenants("timeout = '1h'")
        ));
        let gateway = site.serve().await;
        assert_eq!(send_distinct(&gateway, "acme", ids()).await, [202; EVENTS]);
        send(&gateway, "beta", "b1").await;
        healthy_application.assert_receives(&["beta b1"]).await;
        gateway.until_dequeued().await;
        // The first 410 parks its key.
        let waiting_events = EVENTS - usize::from(status == Some(410));
        site.expect(
            "destinations list",
            0,
            &format!("  {waiting_events} in the backlog"),
        )
        .await;

        // A restart loses nothing, and counts as no failure.
        gateway.stop().await;
        failing_application.mock.recover();
        failing_application.mock.hang_after(None);
        let gateway = site.serve().await;
        if status == Some(410) {
            site.run("destinations resume acme/app", 0).await;
            site.run("parked retry --all --wait", 0).await;
        }
        until_drained(&gateway).await;
        assert_eq!(
            failing_application.mock.effects().len(),
            EVENTS,
            "{status:?}"
        );
    }
}

#[tokio::test]
async fn a_changed_route_moves_the_backlog_in_order() {
    let old_application = Application::start().await;
    let new_application = Application::start().await;
    let two_destinations = format!(
        "{}[tenants.acme.destinations.new]\nurl = '{}'\nallow_private = true\n\
         [[tenants.acme.routes]]\ntype = 'unused'\nto = ['app', 'new']\n",
        old_application.tenant("acme", ""),
        new_application.url
    );
    let site = SingleSite::new(&two_destinations);
    let gateway = site.serve().await;
    site.run("destinations pause acme/app", 0).await;
    for id in ["a1", "a2", "a3"] {
        send(&gateway, "acme", id).await;
    }
    gateway.until_dequeued().await;
    assert!(
        site.reload(&gateway, &two_destinations.replace("['app']", "['new']"))
            .await
    );
    send(&gateway, "acme", "a4").await;
    new_application
        .assert_receives(&["acme a1", "acme a2", "acme a3", "acme a4"])
        .await;
    until_drained(&gateway).await;
    assert_eq!(old_application.mock.calls(), 0);
}
