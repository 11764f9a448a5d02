//! Tests the requirements on the SQS queue, the batching of messages, and how each failure is classified.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use aws_sdk_sqs::types::QueueAttributeName;
use hookgate_aws::sqs::SqsQueue;
use hookgate_backends::proxy::{Fault, FaultProxy, Plan, Protocol};
use hookgate_interfaces::inspect::{Finding, Inspect as _, Inspection, Retention};
use hookgate_interfaces::queue::{EventQueue as _, QueueError, SendResult};
use hookgate_message::Message;
use hookgate_process::clock::{Deadline, SharedClock, SystemClock};

use super::bench::{FIFO_ATTRIBUTES, Fifo, queue, shared_emulator, sqs};
use super::dynamodb::findings_text;
use crate::contract::{QueueBench as _, message, unique_key};

const LEASE: Duration = Duration::from_secs(20);

/// Creates a queue that is reached through a proxy, which injects the faults of `plan`.
async fn queue_with_faults(plan: Plan) -> (FaultProxy, Fifo) {
    let upstream = SocketAddr::from((Ipv4Addr::LOCALHOST, shared_emulator().port()));
    let proxy = FaultProxy::start(upstream, Protocol::Http, plan)
        .await
        .unwrap();
    let fifo = queue(
        "events.fifo",
        &FIFO_ATTRIBUTES,
        &format!("http://{}", proxy.address()),
    )
    .await;
    (proxy, fifo)
}

fn lease() -> Deadline {
    let clock: SharedClock = std::sync::Arc::new(SystemClock);
    Deadline::start(&clock, LEASE)
}

async fn send(fifo: &Fifo, message: &Message) -> Result<SendResult, QueueError> {
    fifo.queue.send(message, &lease()).await
}

/// Sends all messages concurrently.
async fn send_all(fifo: &Fifo, messages: &[Message]) -> Vec<Result<SendResult, QueueError>> {
    let leases: Vec<_> = messages.iter().map(|_| lease()).collect();
    let sends = messages.iter().zip(&leases);
    let sends = sends.map(|(message, lease)| Box::pin(fifo.queue.send(message, lease)));
    let mut sends: Vec<_> = sends.map(|send| (send, None)).collect();
    std::future::poll_fn(|context| {
        for (send, sent) in &mut sends {
            if sent.is_none()
                && let std::task::Poll::Ready(ready) = send.as_mut().poll(context)
            {
                *sent = Some(ready);
            }
        }
        if sends.iter().all(|(_, sent)| sent.is_some()) {
            std::task::Poll::Ready(())
        } else {
            std::task::Poll::Pending
        }
    })
    .await;
    sends.into_iter().filter_map(|(_, sent)| sent).collect()
}

fn messages(count: usize, size: usize) -> Vec<Message> {
    let name = unique_key("batch");
    let body = "x".repeat(size);
    (0..count)
        .map(|n| message(&format!("{name}-{n}"), &format!("{name}-g{n}"), &body))
        .collect()
}

#[tokio::test]
async fn a_queue_with_a_dead_letter_queue_reports_its_retention() {
    let fifo = sqs().await;
    let dead = fifo.client.create_queue().queue_name("dead.fifo");
    let dead = dead
        .attributes(QueueAttributeName::FifoQueue, "true")
        .attributes(QueueAttributeName::MessageRetentionPeriod, "1209600");
    let dead = dead.send().await.unwrap().queue_url.unwrap();
    let arn = fifo.client.get_queue_attributes().queue_url(dead);
    let arn = arn
        .attribute_names(QueueAttributeName::QueueArn)
        .send()
        .await
        .unwrap();
    let arn = arn.attributes.unwrap()[&QueueAttributeName::QueueArn].clone();
    let policy = format!(r#"{{"deadLetterTargetArn":"{arn}","maxReceiveCount":"3"}}"#);
    let set = fifo.client.set_queue_attributes().queue_url(&fifo.url);
    let set = set
        .attributes(QueueAttributeName::RedrivePolicy, policy)
        .attributes(QueueAttributeName::MessageRetentionPeriod, "345600");
    set.send().await.unwrap();
    let Inspection {
        findings,
        queue: facts,
    } = fifo.queue.inspect().await;
    assert_eq!(findings_text(&findings), "");
    let day = Duration::from_hours(24);
    let expected_retention = Retention {
        queue: 4 * day,
        dead_letters: Some(14 * day),
    };
    assert_eq!(facts.unwrap().retention, expected_retention);
    assert!(
        fifo.receive_all().await.is_empty(),
        "checking sends nothing"
    );
}

#[tokio::test]
async fn unsuitable_queues_are_reported() {
    let at = shared_emulator().endpoint();
    let mut reports = Vec::new();
    for (name, attributes) in [
        ("standard", &[][..]),
        ("bare.fifo", &FIFO_ATTRIBUTES[..1]),
        (
            "odd.fifo",
            &[
                FIFO_ATTRIBUTES[0].clone(),
                (QueueAttributeName::ContentBasedDeduplication, "true"),
                (QueueAttributeName::DelaySeconds, "5"),
            ],
        ),
    ] {
        let fifo = queue(name, attributes, &at).await;
        let account = fifo.url.split('/').nth(3).unwrap();
        let report = findings_text(&fifo.queue.inspect().await.findings);
        reports.push(report.replace(&at, "http://AT").replace(account, "ACCOUNT"));
    }
    insta::assert_snapshot!(reports.join("\n\n"));
}

#[tokio::test]
async fn a_missing_queue_and_missing_permissions_are_reported() {
    let mut all = Vec::new();
    for (operation, code) in [
        ("GetQueueAttributes", "com.amazonaws.sqs#QueueDoesNotExist"),
        ("GetQueueAttributes", "AccessDenied"),
        ("SendMessageBatch", "AccessDenied"),
        ("GetQueueAttributes", "ExpiredToken"),
        ("GetQueueAttributes", "InvalidClientTokenId"),
    ] {
        let (_proxy, fifo) =
            queue_with_faults(Plan::always(Fault::aws(400, code)).for_operation(operation)).await;
        let findings = fifo.queue.inspect().await.findings;
        let errors: Vec<_> = findings.into_iter().filter(Finding::is_error).collect();
        all.push(findings_text(&errors).replace(&fifo.url, "URL"));
    }
    insta::assert_snapshot!(all.join("\n\n"));
}

#[tokio::test]
async fn concurrent_messages_are_sent_in_batches_of_ten() {
    let (proxy, fifo) = queue_with_faults(Plan::healthy()).await;
    let messages = messages(100, 100);
    let send_results = send_all(&fifo, &messages).await;
    assert!(send_results.iter().all(Result::is_ok), "{send_results:?}");
    // The first message is sent immediately, in a batch by itself. The others fill the following batches.
    let requests = proxy.requests();
    assert!((10..=14).contains(&requests), "{requests}");
    assert_eq!(fifo.receive_all().await.len(), 100);
}

#[tokio::test]
async fn a_batch_holds_no_more_than_a_mebibyte() {
    let (proxy, fifo) = queue_with_faults(Plan::healthy()).await;
    let messages = messages(9, 300 * 1024);
    let sent = send_all(&fifo, &messages).await;
    assert!(sent.iter().all(Result::is_ok), "{sent:?}");
    assert!(
        proxy.requests() >= 3,
        "three to a batch: {}",
        proxy.requests()
    );
    assert_eq!(fifo.receive_all().await.len(), 9);
}

#[tokio::test]
async fn one_bad_message_of_a_batch_fails_alone() {
    let fifo = sqs().await;
    let mut messages = messages(6, 10);
    // SQS rejects this character. The gateway itself would never send it.
    messages[3].body = "\u{1}".into();
    let sent = send_all(&fifo, &messages).await;
    for (n, sent) in sent.iter().enumerate() {
        match (n, sent) {
            (3, Err(QueueError::Refused(reason))) => {
                assert!(reason.contains("InvalidMessageContents"), "{reason}");
            }
            (3, other) => panic!("{other:?}"),
            (_, sent) => assert!(sent.is_ok(), "{sent:?}"),
        }
    }
    assert_eq!(fifo.receive_all().await.len(), 5);
}

#[tokio::test]
async fn a_rejected_batch_is_resent_one_message_at_a_time() {
    let fault = Fault::aws(400, "com.amazonaws.sqs#InvalidParameterValue");
    let (proxy, fifo) =
        queue_with_faults(Plan::script([fault]).for_operation("SendMessageBatch")).await;
    let messages = messages(6, 10);
    let sent = send_all(&fifo, &messages).await;
    assert!(sent.iter().all(Result::is_ok), "{sent:?}");
    assert_eq!(
        (proxy.injected_faults().len(), proxy.requests()),
        (1, 7),
        "one whole, six alone"
    );
    assert_eq!(fifo.receive_all().await.len(), 6);
}

#[tokio::test]
async fn throttling_is_busy_rejections_are_definite_and_other_errors_are_ambiguous() {
    let (proxy, fifo) = queue_with_faults(Plan::healthy()).await;
    let kind = |sent: &Result<SendResult, QueueError>| match sent {
        Ok(_) => "sent",
        Err(QueueError::Refused(_)) => "refused",
        Err(QueueError::Busy(_)) => "busy",
        Err(QueueError::Ambiguous(_)) => "ambiguous",
        Err(QueueError::Gone(_)) => "gone",
        Err(QueueError::LeaseEnded) => "lease ended",
    };
    for (fault, expected) in [
        (
            Fault::aws(400, "com.amazonaws.sqs#RequestThrottled"),
            "busy",
        ),
        (Fault::aws(400, "KmsThrottled"), "busy"),
        (Fault::aws(400, "AccessDenied"), "refused"),
        (
            Fault::aws(400, "com.amazonaws.sqs#QueueDoesNotExist"),
            "refused",
        ),
        (Fault::aws(500, "InternalFailure"), "ambiguous"),
        (Fault::aws(503, "ServiceUnavailable"), "ambiguous"),
        (Fault::CutBefore, "ambiguous"),
        (Fault::CutAfter, "ambiguous"),
        (Fault::None, "sent"),
    ] {
        proxy.set_plan(Plan::script([fault.clone()]).for_operation("SendMessageBatch"));
        let sent = send(&fifo, &messages(1, 10)[0]).await;
        assert_eq!(kind(&sent), expected, "{fault:?}: {sent:?}");
    }
}

#[tokio::test]
async fn a_message_resent_after_a_lost_confirmation_is_queued_once() {
    let (proxy, fifo) =
        queue_with_faults(Plan::script([Fault::CutAfter]).for_operation("SendMessageBatch")).await;
    let messages = messages(5, 10);
    let mut lost_count = 0;
    for (message, sent) in messages.iter().zip(send_all(&fifo, &messages).await) {
        if sent.is_err() {
            lost_count += 1;
            assert_eq!(send(&fifo, message).await.unwrap(), SendResult::Held);
        }
    }
    assert!(lost_count > 0 && !proxy.injected_faults().is_empty());
    assert_eq!(fifo.receive_all().await.len(), 5);
}

#[tokio::test]
async fn an_owner_whose_lease_ends_while_its_batch_waits_does_not_send() {
    let fifo = sqs().await;
    let clock: SharedClock = hookgate_process::clock::ManualClock::at(1_000_000);
    let expired_lease = Deadline::start(&clock, Duration::ZERO);
    let manual = hookgate_process::clock::ManualClock::at(1_000_000);
    let shared: SharedClock =
        std::sync::Arc::<hookgate_process::clock::ManualClock>::clone(&manual);
    let late_lease = Deadline::start(&shared, LEASE);
    manual.advance(LEASE + Duration::from_millis(1));
    let message = &messages(1, 10)[0];
    let result = fifo.queue.send(message, &late_lease).await;
    assert!(matches!(result, Err(QueueError::LeaseEnded)), "{result:?}");
    assert!(
        fifo.queue.send(message, &expired_lease).await.is_ok(),
        "it still runs at its last moment"
    );
}

#[tokio::test]
async fn attributes_and_text_round_trip_unchanged() {
    let fifo = sqs().await;
    let id = unique_key("text");
    let mut message = message(&id, &id, "größe \u{1f980} \r\n\t end");
    message
        .attributes
        .push(("hookgate".into(), r#"{"v":1,"größe":"🦀"}"#.into()));
    message
        .attributes
        .push(("ce-type".into(), "github.push".into()));
    // The send succeeds only if the digests of the body and the attributes match those that SQS computed.
    send(&fifo, &message).await.unwrap();
    message.attributes.sort();
    assert_eq!(fifo.queued_messages(&[&id]).await, [message]);
}

#[tokio::test]
async fn the_depth_includes_messages_in_flight() {
    let fifo = sqs().await;
    let sent = send_all(&fifo, &messages(7, 10)).await;
    assert_eq!(sent.len(), 7);
    let receive_request = fifo
        .client
        .receive_message()
        .queue_url(&fifo.url)
        .max_number_of_messages(3);
    let received = receive_request
        .send()
        .await
        .unwrap()
        .messages
        .unwrap()
        .len() as u64;
    let depth = fifo.queue.depth().await.unwrap();
    assert_eq!((depth.total(), depth.in_flight), (7, received));
}

#[tokio::test]
async fn a_call_to_an_unresponsive_queue_times_out() {
    let short_timeout = Duration::from_millis(50);
    let (proxy, fifo) = queue_with_faults(Plan::always(Fault::Blackhole)).await;
    let at = format!("http://{}", proxy.address());
    let sdk_config =
        hookgate_aws_client::configuration(&super::bench::aws_settings(&at), short_timeout).await;
    let credentials = aws_sdk_sqs::config::Credentials::new("test", "secret", None, None, "test");
    let credentials = aws_sdk_sqs::config::SharedCredentialsProvider::new(credentials);
    let sdk_config = sdk_config
        .into_builder()
        .credentials_provider(credentials)
        .build();
    let mut settings = super::bench::settings(&at, &fifo.url);
    settings.timeout = short_timeout;
    let queue = SqsQueue::new(&sdk_config, &settings, super::bench::skew_monitor());
    let depth = queue.depth().await;
    assert!(matches!(depth, Err(QueueError::Ambiguous(_))), "{depth:?}");
    let Inspection {
        findings,
        queue: facts,
    } = queue.inspect().await;
    assert_eq!(facts, None);
    assert!(
        findings.iter().all(|found| found.is_transient),
        "{findings:?}"
    );
    let sent = queue.send(&messages(1, 10)[0], &lease()).await;
    assert!(matches!(sent, Err(QueueError::Ambiguous(_))), "{sent:?}");
}

#[tokio::test]
async fn a_takeover_sends_to_the_recorded_queue_while_it_exists() {
    let fifo = sqs().await;
    let create = fifo.client.create_queue().queue_name("before.fifo");
    let create = create.attributes(QueueAttributeName::FifoQueue, "true");
    let old_queue_url = create.send().await.unwrap().queue_url.unwrap();
    let id = unique_key("recorded");
    let copy = message(&id, &id, "body");
    let sent = fifo
        .queue
        .send_recorded(&old_queue_url, &copy, &lease())
        .await;
    assert_eq!(sent.unwrap(), SendResult::Held);
    assert!(fifo.receive_all().await.is_empty());
    let received = fifo
        .client
        .receive_message()
        .queue_url(&old_queue_url)
        .send()
        .await
        .unwrap();
    assert_eq!(received.messages.unwrap().len(), 1);
    let delete = fifo.client.delete_queue().queue_url(&old_queue_url);
    delete.send().await.unwrap();
    for gone in [old_queue_url.as_str(), "memory"] {
        let id = unique_key("gone");
        let copy = message(&id, &id, "body");
        let sent = fifo.queue.send_recorded(gone, &copy, &lease()).await;
        assert!(matches!(sent, Err(QueueError::Gone(_))), "{sent:?}");
        assert!(
            fifo.queued_messages(&[&id]).await.is_empty(),
            "its owner decides, and flags what it sends"
        );
    }
}

#[tokio::test]
async fn a_recorded_queue_without_send_permission_is_reported_as_gone() {
    let denied = Fault::aws(400, "AccessDenied");
    let (proxy, fifo) =
        queue_with_faults(Plan::script([denied]).for_operation("SendMessageBatch")).await;
    let id = unique_key("denied");
    let copy = message(&id, &id, "body");
    let before = fifo.url.replace("events.fifo", "before.fifo");
    let sent = fifo.queue.send_recorded(&before, &copy, &lease()).await;
    assert!(matches!(sent, Err(QueueError::Gone(_))), "{sent:?}");
    assert_eq!(
        proxy.injected_faults().len(),
        1,
        "the recorded one was asked"
    );
}
