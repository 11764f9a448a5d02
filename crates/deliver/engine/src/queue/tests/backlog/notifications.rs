//! Tests that notifications reach the operator whatever the state of their tenant is.

use super::*;
use crate::notify::store::report_source;

#[tokio::test(start_paused = true)]
async fn a_notification_about_a_paused_tenant_reaches_the_operator_while_its_events_wait() {
    let mut fleet = Fleet::new([("app", ms(1)), ("pager", ms(1))]);
    let subscription = Route {
        kind: "hookgate.*".into(),
        ..Route::all_to("pager")
    };
    fleet.first_routes = Some(vec![Route::all_to("app"), subscription]);
    let scenario = async |work: &Processor<Effects>| {
        (work.routing.refresh).get_or_init(|| Box::new(|_| Box::pin(async { true })));
        work.replace_tenant("acme", Some(empty_tenant(1, TenantMode::Hold)));
        fleet.send("acme", "e", "e0");
        let store = &*work.backlog.backlog.store;
        assert!(report_source(store, "acme", "orders", true).await.unwrap());
        sleep(seconds(5)).await;
        assert_eq!(fleet.delivered_ids("pager").len(), 1);
        assert!(fleet.delivered_ids("app").is_empty());

        work.replace_tenant("acme", Some(empty_tenant(2, TenantMode::Deliver)));
        sleep(seconds(15)).await;
    };
    fleet.run_scenario(scenario).await;
    assert_eq!(fleet.delivered_ids("app"), ["e0"]);
    assert_eq!(fleet.delivered_ids("pager").len(), 1);
}
