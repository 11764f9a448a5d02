use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use data_encoding::BASE64;
use hookgate_engine::reshape::input::InputCache;
use hookgate_engine::reshape::refetch::Refetch;
use hookgate_engine::reshape::script::Script;
use hookgate_policy::breaker::{Breaker, Limits};
use hookgate_policy::destination::Destination;
use hookgate_policy::event::Event;
use hookgate_policy::retries::Retries;
use hookgate_policy::testing::sample;
use hookgate_template::{Format, Template};
use http_body_util::BodyExt as _;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use ring::hmac;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::*;
use crate::ConfiguredDestination;

type Seen = Arc<Mutex<Vec<(HeaderMap, Bytes)>>>;

/// Starts a server that responds to every request with 200. Returns its URL and the recorded requests.
async fn start_server() -> (Uri, Seen) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook?token=t", listener.local_addr().unwrap());
    let seen_requests = Seen::default();
    let log = Arc::clone(&seen_requests);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let log = Arc::clone(&log);
            let service = service_fn(move |request: Request<Incoming>| {
                let log = Arc::clone(&log);
                async move {
                    let (head, body) = request.into_parts();
                    let body = body.collect().await.unwrap().to_bytes();
                    log.lock().unwrap().push((head.headers, body));
                    Ok::<_, Infallible>(Response::new(Full::<Bytes>::default()))
                }
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    (url.parse().unwrap(), seen_requests)
}

fn settings(url: Uri) -> HttpSettings {
    HttpSettings {
        url,
        timeout: Duration::from_secs(20),
        connect_timeout: Duration::from_secs(5),
        max_concurrent: 4,
        max_per_second: 0,
        allow_private: true,
    }
}

/// Returns a destination whose server accepts one connection. The server responds to each request with `head`, followed
/// by `piece` repeated `times` times at intervals of one millisecond.
async fn scripted_destination(head: &str, piece: &str, times: usize) -> Http {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let head = format!("HTTP/1.1 {head}\r\n\r\n");
    let piece = piece.to_owned();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await?;
        drop(listener);
        let mut request = Vec::new();
        while stream.read_buf(&mut request).await? > 0 {
            if request.ends_with(b"body of e1") || request.starts_with(b"GET") {
                stream.write_all(head.as_bytes()).await?;
                for _ in 0..times {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                    stream.write_all(piece.as_bytes()).await?;
                }
            }
        }
        std::io::Result::Ok(())
    });
    Http::new(settings(url.parse().unwrap()), vec![]).unwrap()
}

async fn deliver(http: &Http) -> Result<(), Failure> {
    http.deliver(&Event::read(&sample("a", "e1", 1).whole()).unwrap())
        .await
}

async fn result_for_response(head: &str) -> Result<(), Failure> {
    deliver(&scripted_destination(&format!("{head}\r\ncontent-length: 0"), "", 0).await).await
}

#[tokio::test]
async fn a_request_has_the_body_the_event_headers_and_a_signature_for_each_secret() {
    let (url, seen) = start_server().await;
    let secrets = [
        &b"whsec_MDEyMzQ1Njc4OWFiY2RlZg=="[..],
        b"another-secret-of-some-length",
    ];
    let secrets: Vec<Secret> = secrets.map(|text| Secret::new(text).unwrap()).into();
    let http = Http::new(settings(url), secrets).unwrap();
    let message = sample("a", "é 1", 1).whole();
    let mut event = Event::read(&message).unwrap();
    event.content_type = Some("text/xml; charset=latin1");
    event
        .context
        .headers
        .push(("content-encoding".into(), "gzip".into()));
    http.deliver(&event).await.unwrap();
    let (headers, body) = seen.lock().unwrap().remove(0);
    assert_eq!(body, "body of é 1");
    for (name, expected) in [
        ("content-type", "text/xml; charset=latin1"),
        ("content-encoding", "gzip"),
        ("ce-id", "%C3%A9%201"),
        ("ce-source", "/acme/orders"),
        ("ce-type", "hmac.paid"),
        ("ce-hookgatetenant", "acme"),
        ("idempotency-key", "effect%20of%20%C3%A9%201"),
        ("webhook-id", "effect%20of%20%C3%A9%201"),
    ] {
        assert_eq!(headers[name], expected, "{name}");
    }
    let timestamp = headers["webhook-timestamp"].to_str().unwrap();
    let signed_content = format!("effect%20of%20%C3%A9%201.{timestamp}.body of é 1");
    let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
    let expected = [
        key(b"0123456789abcdef"),
        key(b"another-secret-of-some-length"),
    ]
    .map(|key| BASE64.encode(hmac::sign(&key, signed_content.as_bytes()).as_ref()));
    let signatures = headers["webhook-signature"].to_str().unwrap();
    assert_eq!(signatures, format!("v1,{} v1,{}", expected[0], expected[1]));
}

#[tokio::test]
async fn retry_after_is_seconds_or_a_date() {
    for (value, seconds) in [
        ("7", Some(7.0)),
        ("7.5", Some(7.5)),
        (".25", Some(0.25)),
        ("-1", None),
        ("NaN", None),
        ("inf", None),
        (
            "Sun, 06 Nov 1994 08:50:07 GMT\r\ndate: Sun, 06 Nov 1994 08:49:37 GMT",
            Some(30.0),
        ),
        ("Sun, 06 Nov 1994 08:50:07 GMT", None),
        ("soon", None),
    ] {
        let failure = result_for_response(&format!("429 X\r\nretry-after: {value}"))
            .await
            .unwrap_err();
        assert_eq!(
            failure.after(),
            seconds.map(Duration::from_secs_f64),
            "{value}"
        );
    }
}

#[tokio::test]
async fn a_redirect_is_recorded_and_not_followed() {
    let (url, seen) = start_server().await;
    let message = result_for_response(&format!("307 X\r\nlocation: {url}"))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        message.contains("/hook: redirects are not followed"),
        "{message}"
    );
    assert!(seen.lock().unwrap().is_empty());
}

#[tokio::test]
async fn an_endless_body_is_truncated_and_the_status_decides_the_result() {
    for piece in ["x".to_owned(), "x\u{1b}".repeat(9_000)] {
        let result_for = async |head| {
            let http = scripted_destination(head, &piece, usize::MAX).await;
            timeout(Duration::from_secs(4), deliver(&http))
                .await
                .unwrap()
        };
        assert_eq!(result_for("200 X").await, Ok(()));
        let Err(Failure::Permanent(message)) = result_for("400 X").await else {
            panic!("400 is permanent");
        };
        let excerpt = message.strip_prefix("400 Bad Request: ").unwrap();
        assert!(excerpt.len() <= 4096 && !excerpt.contains('\u{1b}'));
    }
}

#[tokio::test]
async fn a_connection_is_reused_after_a_delayed_body() {
    let http = scripted_destination("200 X\r\ncontent-length: 5", "x", 5).await;
    for _ in 0..3 {
        assert_eq!(deliver(&http).await, Ok(()));
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_request_without_a_response_times_out() {
    let mut http = scripted_destination("102 Processing", "", 0).await;
    http.settings.timeout = Duration::from_millis(50);
    assert_eq!(
        deliver(&http).await,
        Err(Failure::transient("no response within 50ms"))
    );
}

#[tokio::test]
async fn a_private_address_is_rejected_as_an_ip_literal_and_as_a_host_name() {
    let url: Uri = "http://127.0.0.1:1/".parse().unwrap();
    let private = HttpSettings {
        allow_private: false,
        ..settings(url)
    };
    assert!(matches!(
        Http::new(private.clone(), vec![]),
        Err(HttpError::Private(_))
    ));
    let host_name_settings = HttpSettings {
        url: "http://localhost:1/".parse().unwrap(),
        ..private
    };
    let http = Http::new(host_name_settings, vec![]).unwrap();
    let message = sample("a", "e1", 1).whole();
    let failure = http
        .deliver(&Event::read(&message).unwrap())
        .await
        .unwrap_err();
    assert!(
        failure.to_string().contains("no public address"),
        "{failure}"
    );
}

#[test]
fn a_weak_secret_is_rejected_and_secrets_are_never_printed() {
    assert!(matches!(Secret::new(b"short"), Err(HttpError::Short(5))));
    assert!(matches!(Secret::new(b"whsec_?"), Err(HttpError::NotBase64)));
    let secret = Secret::new(b"0123456789abcdef").unwrap();
    assert_eq!(format!("{secret:?}"), "Secret(withheld)");
}

/// Asserts that an attempt tried to connect again, which the server of [`scripted_destination`] refuses.
fn assert_reconnected(result: Result<(), Failure>) {
    let error = result.unwrap_err().to_string();
    assert!(error.starts_with("no connection to"), "{error}");
}

#[tokio::test]
async fn a_busy_connection_is_replaced_after_a_minute() {
    let http = scripted_destination("204 X", "", 0).await;
    for _ in 0..3 {
        deliver(&http).await.unwrap();
        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(21)).await;
        tokio::time::resume();
    }
    assert_reconnected(deliver(&http).await);
}

#[tokio::test]
async fn a_probe_uses_a_new_connection() {
    let http = scripted_destination("503 X\r\ncontent-length: 0", "", 0).await;
    let destination = Destination {
        call: ConfiguredDestination::Http(Box::new(http)),
        breaker: Breaker::new(Limits {
            failures: 2,
            rest: Duration::ZERO,
        }),
    };
    let message = sample("a", "e1", 1).whole();
    let event = Event::read(&message).unwrap();
    let order = Retries::new(&destination.breaker, false).probe_order("acme", "a");
    let attempt_delivery = async || {
        let turn = destination.turn(order).await;
        let outcome = destination
            .attempt(&event, turn, &mut ResponseCapture::default())
            .await;
        outcome.map_err(|failed| failed.failure)
    };
    for _ in 0..2 {
        assert!(
            attempt_delivery()
                .await
                .unwrap_err()
                .to_string()
                .starts_with("503")
        );
    }
    assert_reconnected(attempt_delivery().await);
}

#[tokio::test]
async fn only_a_429_with_retry_after_throttles_a_refetch_api() {
    for (head, is_held) in [
        ("429 X\r\nretry-after: 500.5", true),
        ("429 X\r\nretry-after: 0", false),
        ("429 X", false),
        ("503 X\r\nretry-after: 500", false),
    ] {
        let refetch = Refetch {
            api: Destination {
                call: Box::new(
                    scripted_destination(&format!("{head}\r\ncontent-length: 0"), "", 0).await,
                ),
                breaker: Breaker::new(Limits::default()),
            },
            path: Script {
                program: Arc::new(Template::compile("/a", Format::Path).unwrap()),
                ..Script::invalid_filter()
            },
            max_body: 1,
        };
        let message = sample("a", "e1", 1).whole();
        let event = Event::read(&message).unwrap();
        let order = Retries::new(&refetch.api.breaker, false).probe_order("acme", "a");
        let fetch_result = refetch.fetch(&event, &InputCache::default(), order).await;
        assert!(fetch_result.err().unwrap().failure.may_pass(), "{head}");
        assert_eq!(refetch.api.breaker.throttle.is_held(), is_held, "{head}");
    }
}

#[tokio::test]
async fn a_request_reuses_the_shared_buffer_only_if_the_body_is_the_same() {
    let http = Http::new(settings(start_server().await.0), Vec::new()).unwrap();
    let messages = ["e1", "e2"].map(|id| sample("a", id, 1).whole());
    let head = TemplatedHead {
        shared_body: messages[0].body.clone(),
        ..TemplatedHead::default()
    };
    for (message, is_shared) in messages.iter().zip([true, false]) {
        let request = http
            .request(&Received::read(message).unwrap(), &head)
            .unwrap();
        let body = request.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(body, message.body);
        assert_eq!(body.as_ptr() == message.body.as_ptr(), is_shared);
    }
}

#[tokio::test]
async fn a_token_in_the_events_query_is_masked_in_the_error() {
    let body = "ce-hookgatequery: token=of-the-provider&page=2";
    let head = format!("400 Bad Request\r\ncontent-length: {}", body.len());
    let http = scripted_destination(&head, body, 1).await;
    let message = sample("a", "e1", 1).whole();
    let mut event = Received::read(&message).unwrap();
    event.context.query = Some("token=of-the-provider&page=2".into());
    let error = http.deliver(&event).await.unwrap_err().to_string();
    assert!(error.contains("token=***&page=2"), "{error}");
}

#[tokio::test]
async fn a_kept_signature_is_masked_in_the_error_and_the_captured_response() {
    const SIGNATURE: &str = "5257a869e7ecebeda32affa62cdca3fa";
    let body = format!("wrong proof: {SIGNATURE}");
    let status = format!("400 Bad Request\r\ncontent-length: {}", body.len());
    for place in [
        format!(r#""kept":["X-Proof"],"headers":[["x-proof","t=1,v1={SIGNATURE}"]]"#),
        format!(r#""kept":["a b"],"query":"a%20b={SIGNATURE}""#),
    ] {
        let http = scripted_destination(&status, &body, 1).await;
        let context = format!(r#"{place},"generation""#);
        let message = sample("a", "e1", 1)
            .with("\"generation\"", &context)
            .whole();
        let event = Received::read(&message).unwrap();
        let head = TemplatedHead::default();
        let mut capture = ResponseCapture {
            wants_body: true,
            ..ResponseCapture::default()
        };
        let failed = http.send(&event, &head, &mut capture).await.unwrap_err();
        assert_eq!(
            failed.failure.to_string(),
            "400 Bad Request: wrong proof: ***"
        );
        assert_eq!(&*capture.body, "wrong proof: ***");
    }
}
