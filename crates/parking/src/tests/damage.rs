//! Tests that the placeholder of a damaged event is never stored.

use hookgate_delivery::parking::damaged::placeholder;

use super::*;

async fn a_retry_keeps_the_stored_event(parking: &impl Parking) {
    let event = sample("a", "a1", 1);
    parking.park(&failed(event.clone()), NOON).await.unwrap();
    run_command(parking, CommandKind::Retry, Some("a")).await;
    let retried_event = failed(placeholder(None, "a", &event.sequence));
    parking.fail_again(&retried_event).await.unwrap();
    assert!(parking.take("a", NOON).await.unwrap().is_none());
    let stored_events = parking.events("a", None, 1).await.unwrap();
    assert_eq!(stored_events[0].event.body, event.body);
}

everywhere! {
    a_retry_keeps_the_stored_event
}
