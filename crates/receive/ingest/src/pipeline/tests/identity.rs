//! Tests event identity: distinct events are never dropped, and recognizable duplicates are never sent twice.

use hookgate_plugin_host::delivery::Event;
use hookgate_plugin_host::ordering::KeyLocator;

use super::*;

impl<B: Backend> TestGateway<B> {
    async fn deliver_with_id(&self, id: &str, body: &'static str) -> Outcome {
        self.set_result(Ok(Verdict::Accept(event(id))));
        self.deliver(body).await
    }

    async fn event_without_id(&self, body: &'static str) -> Outcome {
        self.set_result(Ok(Verdict::Accept(Event::default())));
        self.deliver(body).await
    }

    /// Returns the flags of each message.
    fn all_flags(&self) -> Vec<String> {
        let messages = self.messages().into_iter();
        let flags = messages.map(|stored| {
            let context: serde_json::Value =
                serde_json::from_str(stored.message.attribute("hookgate").unwrap()).unwrap();
            context["flags"].to_string()
        });
        flags.collect()
    }

    fn ce_ids(&self) -> Vec<String> {
        let messages = self.messages().into_iter();
        messages
            .map(|stored| stored.message.attribute("ce-id").unwrap().to_owned())
            .collect()
    }
}

fn is_new(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Accepted(_) => true,
        Outcome::Duplicate(_) => false,
        other => panic!("{other:?}"),
    }
}

/// Runs a test against both the in-memory backend (separate store and queue) and the embedded backend (one database).
macro_rules! on_both {
    ($name:ident, $test:ident) => {
        mod $name {
            #[tokio::test]
            async fn in_memory() {
                super::$test(super::memory_gateway()).await;
            }

            #[tokio::test]
            async fn embedded() {
                super::$test(super::embedded_gateway()).await;
            }
        }
    };
}

async fn check_same_id_other_content<B: Backend>(rig: TestGateway<B>) {
    let deliveries = [
        ("e1", "a"),
        ("e1", "b"),
        ("e1", "a"),
        ("e1", "b"),
        ("e1", "c"),
    ];
    let mut new = Vec::new();
    for (id, body) in deliveries {
        new.push(is_new(&rig.deliver_with_id(id, body).await));
    }
    assert_eq!(new, [true, true, false, false, true]);
    assert_eq!(rig.all_flags(), ["[]", r#"["same-id"]"#, r#"["same-id"]"#]);
    let ids = rig.ce_ids();
    assert_eq!(ids[0], "e1");
    assert!(
        ids[1].starts_with("e1~") && ids[2].starts_with("e1~") && ids[1] != ids[2],
        "{ids:?}"
    );
    assert!(rig.has_metric(r#"hookgate_same_id_other_body_total{tenant="t",source="s"} 3"#));
}
on_both!(
    another_content_under_a_known_id_is_another_event,
    check_same_id_other_content
);

async fn assert_unique_idempotency_keys<B: Backend>(mut rig: TestGateway<B>) {
    rig.policy.no_event_id = NoEventId::Hash;
    rig.policy.redelivery_after = Some(Duration::from_secs(100));
    for _ in 0..2 {
        assert!(is_new(&rig.deliver_with_id("e1", "a").await));
        assert!(is_new(&rig.deliver_with_id("e1", "b").await));
        assert!(is_new(&rig.deliver_with_id("e2", "a").await));
        assert!(is_new(&rig.event_without_id("a").await));
        // In the second round, the events with ids count as redeliveries and the content-based claim has expired. Each
        // must get a new `effect` value.
        rig.clock.advance(Duration::from_secs(401));
    }
    let messages = rig.messages();
    let idempotency_keys: std::collections::HashSet<_> = messages
        .iter()
        .map(|stored| {
            hookgate_message::Received::read(&stored.message)
                .unwrap()
                .effect()
                .into_owned()
        })
        .collect();
    assert_eq!((messages.len(), idempotency_keys.len()), (8, 8));
}
on_both!(
    whatever_is_not_a_copy_has_an_effect_of_its_own,
    assert_unique_idempotency_keys
);

async fn id_and_content<B: Backend>(mut rig: TestGateway<B>) {
    rig.policy.same_id = SameIdPolicy::Distinct;
    for (body, new) in [("a", true), ("a", false), ("b", true), ("b", false)] {
        assert_eq!(
            is_new(&rig.deliver_with_id("e1", body).await),
            new,
            "{body}"
        );
    }
    assert_eq!(rig.all_flags(), ["[]", "[]"]);
    assert!(rig.ce_ids().iter().all(|id| id.starts_with("e1~")));
}
on_both!(
    where_retries_carry_the_same_bytes_id_and_content_are_the_key,
    id_and_content
);

async fn check_unsigned_ids<B: Backend>(mut rig: TestGateway<B>) {
    rig.identity.unsigned = vec![EventPart::Id];
    let deliveries = [("d1", "a"), ("d2", "a"), ("d1", "a"), ("d2", "b")];
    let mut new = Vec::new();
    for (id, body) in deliveries {
        new.push(is_new(&rig.deliver_with_id(id, body).await));
    }
    // Replaying an old body under a later event's id must not prevent that later event from being accepted.
    assert_eq!(new, [true, true, false, true]);
    assert_eq!(
        rig.all_flags(),
        ["[]", r#"["same-content"]"#, r#"["same-id"]"#]
    );
}
on_both!(
    a_content_that_comes_under_another_unsigned_id_is_sent_and_flagged,
    check_unsigned_ids
);

async fn check_per_attempt_ids<B: Backend>(mut rig: TestGateway<B>) {
    rig.policy.no_event_id = NoEventId::Hash;
    rig.identity.id_per_attempt = true;
    assert!(is_new(&rig.deliver_with_id("attempt-1", "a").await));
    assert!(!is_new(&rig.deliver_with_id("attempt-2", "a").await));
    assert_eq!(rig.messages().len(), 1);
}
on_both!(an_id_of_each_attempt_is_no_events, check_per_attempt_ids);

async fn check_repeated_pings<B: Backend>(mut rig: TestGateway<B>) {
    rig.policy.repeat = RepeatPolicy::Deliver;
    rig.set_result(Ok(Verdict::Accept(Event::default())));
    let outcomes = tokio::join!(rig.deliver("changed"), rig.deliver("changed"));
    assert!(is_new(&outcomes.0) && is_new(&outcomes.1));
    assert!(
        is_new(&rig.deliver_with_id("e1", "changed").await),
        "whatever its id"
    );
    let duplicate_flag = r#"["possible-duplicate"]"#;
    assert_eq!(
        rig.all_flags(),
        [duplicate_flag, duplicate_flag, duplicate_flag]
    );
    let ids: std::collections::HashSet<_> = rig.ce_ids().into_iter().collect();
    assert_eq!(ids.len(), 3, "each is known by its delivery");
}
on_both!(a_thin_ping_is_always_another_event, check_repeated_pings);

async fn check_blank_deliveries<B: Backend>(mut rig: TestGateway<B>) {
    rig.policy.no_event_id = NoEventId::Hash;
    for body in ["", "", " \r\n", " \r\n"] {
        assert!(is_new(&rig.event_without_id(body).await));
    }
    assert_eq!(rig.all_flags(), [r#"["possible-duplicate"]"#; 4]);
    let mut deduplication_ids = std::collections::HashSet::new();
    let mut effects = std::collections::HashSet::new();
    for stored in rig.messages() {
        let context: serde_json::Value =
            serde_json::from_str(stored.message.attribute("hookgate").unwrap()).unwrap();
        assert!(effects.insert(context["effect"].to_string()));
        assert!(deduplication_ids.insert(stored.message.deduplication_id.clone()));
    }
    assert!(is_new(&rig.deliver_with_id("e1", "").await));
    assert!(!is_new(&rig.deliver_with_id("e1", "").await));

    rig.identity.id_per_attempt = true;
    assert!(is_new(&rig.deliver_with_id("attempt-1", "").await));
    assert!(is_new(&rig.deliver_with_id("attempt-2", "").await));
}
on_both!(
    a_delivery_without_id_or_content_is_never_a_duplicate,
    check_blank_deliveries
);

async fn contents_at_once<B: Backend>(rig: TestGateway<B>) {
    let rig = Arc::new(rig);
    let mut tasks = tokio::task::JoinSet::new();
    for n in 0..16 {
        let rig = Arc::clone(&rig);
        tasks.spawn(async move {
            let delivery = Arc::new(Delivery {
                id: uuid::Uuid::new_v4(),
                received_at: rig.clock.wall_ms(),
                method: Method::POST,
                target: "/in/t/s".into(),
                rest: String::new(),
                headers: HeaderMap::new(),
                body: format!("content {}", n % 8).into(),
            });
            let source = rig.source();
            rig.gateway
                .deliver(&source, delivery, Instant::now(), Arc::new(()))
                .await
        });
    }
    let outcomes = tasks.join_all().await;
    let new = outcomes.iter().filter(|outcome| is_new(outcome)).count();
    assert_eq!(
        (new, rig.messages().len()),
        (8, 8),
        "eight events, twice each"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn contents_under_one_id_at_once_are_all_sent_in_memory() {
    contents_at_once(memory_gateway()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn contents_under_one_id_at_once_are_all_sent_embedded() {
    contents_at_once(embedded_gateway()).await;
}

/// The owner of one event failed after sending its message. A different event with the same id must not be mistaken for
/// the first.
#[tokio::test]
async fn an_expired_claim_of_a_different_event_is_not_taken_over() {
    let rig = scripted_gateway(&[Send::LostAfter, Send::Refused]);
    assert_eq!(rig.deliver_with_id("e1", "a").await, Outcome::Unavailable);
    assert_eq!(rig.messages().len(), 1, "it was sent, and nobody was told");
    assert!(is_new(&rig.deliver_with_id("e1", "b").await));
    assert_eq!(
        rig.messages().len(),
        2,
        "the second event has its own message"
    );
    // The provider was asked to retry the first event, and the queue deduplicates that retry.
    assert!(is_new(&rig.deliver_with_id("e1", "a").await));
    assert!(!is_new(&rig.deliver_with_id("e1", "a").await));
    assert!(!is_new(&rig.deliver_with_id("e1", "b").await));
    assert_eq!(rig.messages().len(), 2);
}

async fn each_its_own_answer<B: Backend>(rig: TestGateway<B>) {
    let first = rig.deliver_with_id("e1", "a").await;
    let second = rig.deliver_with_id("e1", "b").await;
    assert_ne!(body(&first), body(&second));
    assert_eq!(body(&rig.deliver_with_id("e1", "a").await), body(&first));
    assert_eq!(body(&rig.deliver_with_id("e1", "b").await), body(&second));
}
on_both!(
    events_of_one_id_each_have_their_own_first_answer,
    each_its_own_answer
);

#[tokio::test]
async fn a_configured_ordering_key_falls_back_to_the_plugin_and_does_not_affect_deduplication() {
    let mut rig = memory_gateway();
    rig.policy.no_event_id = NoEventId::Hash;
    rig.set_result(Ok(Verdict::Accept(Event {
        ordering_key: Some("invoice".into()),
        ..Event::default()
    })));
    assert!(is_new(&rig.deliver(r#"{"customer":"ann"}"#).await));
    rig.identity.ordering_key = KeyLocator::parse("json:/customer").unwrap();
    assert!(!is_new(&rig.deliver(r#"{"customer":"ann"}"#).await));
    assert!(is_new(&rig.deliver(r#"{"customer":"bob"}"#).await));
    assert!(is_new(&rig.deliver(r#"{"customer":null}"#).await));
    let messages = rig.messages();
    assert_eq!(messages.len(), 3);
    for (stored, key) in messages.iter().zip(["invoice", "bob", "invoice"]) {
        assert_eq!(stored.message.attribute("ce-subject"), Some(key));
        assert!(stored.message.group_id.ends_with(key));
    }
}
