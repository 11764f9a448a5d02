//! Tests the requests that the queue listener rejects, and their AWS error codes. The AWS emulator does not validate
//! these requests.

use aws_sdk_sqs::error::ProvideErrorMetadata as _;
use hookgate_tests::assert::assert_contains;
use hookgate_tests::provider::{Connection, Signed};

use super::client::{Consumer, error_code};
use super::{ACCESS_SECRET, QueueSite};

#[tokio::test]
async fn an_unknown_key_and_a_wrong_secret_receive_nothing() {
    let gateway = QueueSite::start("").await;
    gateway.accept(&["a1"]).await;
    for (id, secret, expected) in [
        ("nobody", ACCESS_SECRET, "InvalidClientTokenId"),
        (
            "worker",
            "another-secret-of-the-tests",
            "SignatureDoesNotMatch",
        ),
    ] {
        let unauthorized_consumer = Consumer::new(gateway.queue(), id, secret);
        assert_eq!(
            error_code(unauthorized_consumer.receive_request(1).send().await),
            expected
        );
    }
    let unsigned_request = Signed::post("", &[("x-amz-target", "AmazonSQS.ReceiveMessage")], "{}");
    let response = Connection::to(gateway.queue())
        .send(&unsigned_request)
        .await;
    assert_eq!(response.status, 403);
    assert!(String::from_utf8_lossy(&response.body).contains("#MissingAuthenticationToken"));
    assert_eq!(gateway.consumer().depth().await, (1, 0));
}

#[tokio::test]
async fn a_signed_request_for_an_unsupported_operation_is_rejected() {
    let gateway = QueueSite::start("").await;
    let large = format!("{{{}}}", " ".repeat(256 << 10));
    for (operation, body, expected, message) in [
        ("Frobnicate", "{}", "InvalidAction", "is not valid"),
        (
            "SendMessage",
            "{}",
            "AccessDenied",
            "only the gateway sends",
        ),
        (
            "ReceiveMessage",
            "<xml/>",
            "MalformedInput",
            "line 1 column 1",
        ),
        (
            "ReceiveMessage",
            r#"{"QueueUrl":7}"#,
            "MalformedInput",
            "expected a string",
        ),
        ("ReceiveMessage", "{}", "MissingParameter", "QueueUrl"),
        (
            "DeleteMessageBatch",
            &large,
            "AWS.SimpleQueueService.BatchRequestTooLong",
            "256 KiB",
        ),
        (
            "",
            "Action=ListQueues",
            "IncompleteSignature",
            "upgrade the SDK",
        ),
    ] {
        let call = gateway.consumer().sqs.list_queues().customize();
        let body = body.to_owned();
        let call = call.mutate_request(move |request| {
            let headers = request.headers_mut();
            match operation {
                "" => headers.remove("x-amz-target"),
                name => headers.insert("x-amz-target", format!("AmazonSQS.{name}")),
            };
            headers.insert("content-length", body.len().to_string());
            *request.body_mut() = body.as_str().into();
        });
        let sdk_error = call.send().await.expect_err("a refusal");
        assert_eq!(sdk_error.code(), Some(expected), "{operation}");
        assert!(
            sdk_error.message().expect("a message").contains(message),
            "{sdk_error:?}"
        );
    }
}

#[tokio::test]
async fn a_receipt_of_another_queue_or_gateway_is_rejected() {
    let (one, other) = tokio::join!(QueueSite::start(""), QueueSite::start(""));
    other.accept(&["a1"]).await;
    let foreign_message = &other.consumer().receive(1).await[0];
    assert_eq!(
        error_code(
            other
                .consumer()
                .dead_letter_consumer()
                .delete(foreign_message)
                .await
        ),
        "ReceiptHandleIsInvalid"
    );
    let queue = one.consumer();
    assert_eq!(
        error_code(queue.delete(foreign_message).await),
        "ReceiptHandleIsInvalid"
    );

    // After this event, the foreign receipt handle refers to a sequence number that this queue has also issued.
    one.accept(&["a1"]).await;
    let own_message = &queue.receive(1).await[0];
    assert_eq!(
        error_code(queue.delete(foreign_message).await),
        "InvalidParameterValue"
    );
    assert_eq!(error_code(queue.delete(own_message).await), "ok");
    assert_eq!(
        error_code(queue.delete(foreign_message).await),
        "InvalidParameterValue"
    );
}

#[tokio::test]
async fn a_client_of_the_query_protocol_gets_its_error_as_xml() {
    let gateway = QueueSite::start("").await;
    let credentials = "AWS4-HMAC-SHA256 Credential=worker/20260101/us-east-1/sqs/aws4_request, \
                       SignedHeaders=host;x-amz-date, Signature=00";
    let headers = [
        ("content-type", "application/x-www-form-urlencoded"),
        ("authorization", credentials),
    ];
    let request = hookgate_tests::raw::request("POST", "/", &headers, b"Action=ListQueues");
    let response = hookgate_tests::raw::exchange(gateway.queue(), &request).await;
    let response = response.expect("a response");
    assert_eq!(response.header("content-type"), Some("text/xml"));
    let body = String::from_utf8_lossy(&response.body);
    assert_contains(&body, "<Code>IncompleteSignature</Code>");
    assert_contains(&body, "query protocol: upgrade the SDK");
}

#[tokio::test]
async fn wildcards_and_names_of_queue_attributes_are_not_rejected() {
    for name in ["*", ".*", "QueueArn", "SqsManagedSseEnabled"] {
        let gateway = QueueSite::start("").await;
        gateway.accept(&["a1"]).await;
        let consumer = gateway.consumer();
        let receive = consumer
            .receive_request(1)
            .set_message_attribute_names(Some(vec![name.to_owned()]))
            .set_message_system_attribute_names(Some(vec![name.into()]));
        let received = super::client::messages(receive).await;
        let has_attributes = (
            received[0].attributes().is_some(),
            received[0].message_attributes().is_some(),
        );
        let selects_all = name.ends_with('*');
        assert_eq!(has_attributes, (selects_all, selects_all), "{name}");
    }
}
