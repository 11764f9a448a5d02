//! Scenario: the handler takes longer than the provider's timeout.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use hookgate_tests::raw;
use hookgate_tests::sign::now;
use hookgate_tests::wait::{Failure, until};
use http::StatusCode;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::naive;
use crate::stage::{Environment, signed_delivery};
use crate::table::{Row, count_with_noun};

pub const ROW: Row<2> = Row {
    title: "A slow handler",
    setting: "The handler takes 150 ms to send an email, call an ERP system and update the order. The provider times out after 100 ms\n\
        and retries 3 times. These times represent a 15 s handler and a 10 s timeout, scaled down by a factor of 100.",
    approaches: [
        (
            "naive: process, then respond",
            "4 emails, 4 calls, 4 updates; 4 attempts",
        ),
        (
            "correct: queue, then respond",
            "1 email, 1 call, 1 update; 1 attempt",
        ),
    ],
};

const STEP_DURATION: Duration = Duration::from_millis(50);
const PROVIDER_TIMEOUT: Duration = Duration::from_millis(100);
const ATTEMPTS: usize = 4;

/// The number of running handlers. `EFFECTS` counts the emails, calls and updates that they have made.
static ACTIVE: AtomicUsize = AtomicUsize::new(0);
static EFFECTS: [AtomicUsize; 3] = [const { AtomicUsize::new(0) }; 3];

async fn handle() {
    ACTIVE.fetch_add(1, Relaxed);
    for effect in &EFFECTS {
        sleep(STEP_DURATION).await;
        effect.fetch_add(1, Relaxed);
    }
    ACTIVE.fetch_sub(1, Relaxed);
}

async fn run_naive() -> Result<String, Failure> {
    let endpoint = naive::endpoint(async |_, _| {
        handle().await;
        StatusCode::OK
    });
    let attempts = deliver(endpoint.await?).await?;
    Ok(format!("{}; {attempts}", count_effects().await?))
}

pub async fn run_scenario(stage: &Environment) -> Result<[String; 2], Failure> {
    let naive = run_naive().await?;

    let site = stage.site("slow-handler").await?;
    let handler = async |_| {
        handle().await;
        Ok(())
    };
    let provider = async {
        // Send a warm-up event first. The consumer starts on this thread, and the provider would otherwise measure that
        // startup as gateway latency.
        site.send(&json!({"id": "before-the-story"})).await?;
        site.until_drained().await?;
        count_effects().await?;
        deliver(site.gateway.ingress).await
    };
    let attempts = site.consume(handler, provider).await?;
    Ok([naive, format!("{}; {attempts}", count_effects().await?)])
}

/// Delivers one event until a 2xx arrives in time or the retries are exhausted. Returns a description of the result.
///
/// This thread also runs the naive endpoint, and may stall for longer than the timeout. To prevent that from cancelling a
/// request, the timeout starts once the request is sent, and the connection stays open until the response has arrived.
async fn deliver(to: SocketAddr) -> Result<String, Failure> {
    let delivery = signed_delivery(r#"{"id":"paid-1","key":"o1"}"#, now());
    let headers = delivery.headers.iter();
    let headers: Vec<_> = headers.map(|(name, value)| (&**name, &**value)).collect();
    let request = raw::request(&delivery.method, &delivery.target, &headers, &delivery.body);

    let mut result = format!("{ATTEMPTS} attempts (no 2xx)");
    let mut timed_out = Vec::new();
    for attempt in 1..=ATTEMPTS {
        let mut stream = TcpStream::connect(to).await?;
        stream.write_all(&request).await?;
        let sent_at = Instant::now();
        let mut response = Vec::new();
        let read_result = timeout(PROVIDER_TIMEOUT, stream.read_to_end(&mut response)).await;
        if read_result.ok().transpose()?.is_none() {
            timed_out.push(stream);
        } else if (200..300).contains(&raw::RawResponse::parse(&response)?.status) {
            let elapsed = sent_at.elapsed().as_millis();
            result = format!("{} ({elapsed} ms)", count_with_noun(attempt, "attempt"));
            break;
        }
    }
    for mut stream in timed_out {
        stream.read_to_end(&mut Vec::new()).await?;
    }
    Ok(result)
}

/// Waits for the handlers to finish, and counts their side effects since the previous call.
async fn count_effects() -> Result<String, Failure> {
    until("the handlers to finish", async || {
        Ok(ACTIVE.load(Relaxed) == 0)
    })
    .await?;
    let effects = EFFECTS.iter().zip(["email", "call", "update"]);
    let effects = effects.map(|(count, name)| count_with_noun(count.swap(0, Relaxed), name));
    Ok(effects.collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_attempt_reaches_the_naive_handler_although_the_thread_stalls() {
        tokio::spawn(async {
            loop {
                #[allow(clippy::disallowed_methods, reason = "simulates a stalled thread")]
                std::thread::sleep(PROVIDER_TIMEOUT);
                tokio::task::yield_now().await;
            }
        });
        assert_eq!(
            run_naive().await.unwrap(),
            "4 emails, 4 calls, 4 updates; 4 attempts (no 2xx)"
        );
    }
}
