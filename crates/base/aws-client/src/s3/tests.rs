//! Tests the cases in which the client differs from the defaults of `object_store`.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::*;
use crate::AwsHttpClient;

/// Returns a bucket whose server responds once, and the head of the request.
async fn bucket_with_response(status: u16, body: String) -> (Bucket, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let http = AwsHttpClient::new(Duration::from_secs(5), None, None).connector(None, None);
    let bucket = Bucket {
        name: "b".into(),
        url: format!("http://{}/b", listener.local_addr().unwrap()),
        region: "eu-west-1".into(),
        credentials: Credentials::new("id", "secret", None, None, "test"),
        time: SystemTime::UNIX_EPOCH,
        send: Arc::new(move |request| http.client.request(request.map(SdkBody::from))),
    };
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap().into());
        }
        let response = format!("HTTP/1.1 {status} X\r\n\r\n{body}");
        stream.write_all(response.as_bytes()).await.unwrap();
        head
    });
    (bucket, server)
}

#[tokio::test]
async fn a_key_is_escaped_once_and_an_error_omits_the_session_token() {
    let xml = "<Error><Code>Denied</Code><Message>No\nTOKEN</Message><A>TOKEN</A></Error>";
    let (bucket, request) = bucket_with_response(403, xml.into()).await;
    let error = bucket.delete("a b/ä+?.toml").await.unwrap_err();
    assert_eq!(error.to_string(), "403 Forbidden Denied");
    assert!(!format!("{error:?}").contains("TOKEN"));
    let request = request.await.unwrap();
    assert!(request.starts_with("DELETE /b/a%20b/%C3%A4%2B%3F.toml "));
}

#[tokio::test]
async fn every_upload_has_a_signed_checksum() {
    let (bucket, request) = bucket_with_response(200, String::new()).await;
    bucket
        .put("a", Bytes::new(), HeaderMap::new())
        .await
        .unwrap();
    let request = request.await.unwrap();
    assert!(request.contains("content-md5: 1B2M2Y8AsgTpgAmY7PhCfg==\r\n"));
    assert!(request.contains(";content-md5;"));
}

#[tokio::test]
async fn the_errors_that_the_sdk_retries_are_transient() {
    for (code, is_transient) in [
        ("RequestTimeout", true),
        ("PriorRequestNotComplete", true),
        ("InvalidRequest", false),
    ] {
        let (bucket, _) =
            bucket_with_response(400, format!("<Error><Code>{code}</Code></Error>")).await;
        let error = bucket.delete("a").await.unwrap_err();
        assert_eq!(error.classify("S3").is_transient(), is_transient, "{code}");
    }
}

#[tokio::test]
async fn an_s3_copy_succeeds_only_if_the_response_has_a_copy_result() {
    for (xml, is_copied) in [(" ", false), ("<CopyObjectResult/>", true)] {
        let (bucket, _) = bucket_with_response(200, xml.into()).await;
        assert_eq!(bucket.copy("a", "b").await.is_ok(), is_copied);
    }
}

#[tokio::test]
async fn invalid_object_keys_do_not_fail_a_listing() {
    let fields = "<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>";
    let entries = ["a/", "a//b", "a/b", "a/&#9;"]
        .map(|key| format!("<Contents><Key>{key}</Key>{fields}</Contents>"));
    let xml = format!("<ListBucketResult>{}</ListBucketResult>", entries.concat());
    let (bucket, _) = bucket_with_response(200, xml).await;
    let objects = bucket.list("a/", None).await.unwrap().result.objects;
    assert_eq!(objects.len(), 1);
    assert_eq!(objects[0].location.as_ref(), "a/b");
}
