//! Scenario: the handler takes longer than the provider's timeout.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use hookgate_tests::provider::Connection;
use hookgate_tests::sign::now;
use hookgate_tests::wait::{Failure, until};
use http::StatusCode;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::naive;
use crate::stage::{Stage, signed};
use crate::table::{Row, counted};

pub const ROW: Row<2> = Row {
    title: "A slow handler",
    setting: "The handler takes 150 ms to send an email, call an ERP system and update the order. The provider times out after 100 ms\n\
        and retries 3 times. These times represent a 15 s handler and a 10 s timeout, scaled down by a factor of 100.",
    ways: [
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

const STEP: Duration = Duration::from_millis(50);
const PROVIDER_WAITS: Duration = Duration::from_millis(100);
const ATTEMPTS: usize = 4;

/// The number of running handlers. `EFFECTS` counts the emails, calls and updates that they have made.
static AT_WORK: AtomicUsize = AtomicUsize::new(0);
static EFFECTS: [AtomicUsize; 3] = [const { AtomicUsize::new(0) }; 3];

async fn handle() {
    AT_WORK.fetch_add(1, Relaxed);
    for effect in &EFFECTS {
        sleep(STEP).await;
        effect.fetch_add(1, Relaxed);
    }
    AT_WORK.fetch_sub(1, Relaxed);
}

pub async fn tell(stage: &Stage) -> Result<[String; 2], Failure> {
    let endpoint = naive::endpoint(async |_, _| {
        handle().await;
        StatusCode::OK
    });
    let attempts = deliver(endpoint.await?).await?;
    let naive = format!("{}; {attempts}", effects().await?);

    let site = stage.site("slow-handler").await?;
    let handler = async |_| {
        handle().await;
        Ok(())
    };
    let provider = async {
        // Send a warm-up event first. The consumer starts on this thread, and the provider would otherwise measure that
        // startup as gateway latency.
        site.send(&json!({"id": "before-the-story"})).await?;
        site.emptied().await?;
        effects().await?;
        deliver(site.gateway.ingress).await
    };
    let attempts = site.consume(handler, provider).await?;
    Ok([naive, format!("{}; {attempts}", effects().await?)])
}

/// Delivers one event until a 2xx arrives in time or the retries are exhausted. Returns a description of the result.
async fn deliver(to: SocketAddr) -> Result<String, Failure> {
    let delivery = signed(r#"{"id":"paid-1","key":"o1"}"#, now());
    for attempt in 1..=ATTEMPTS {
        let (mut provider, begun) = (Connection::to(to), Instant::now());
        let answer = timeout(PROVIDER_WAITS, provider.deliver(&delivery)).await;
        if answer
            .ok()
            .transpose()?
            .is_some_and(|answer| answer.is_promise())
        {
            let took = begun.elapsed().as_millis();
            return Ok(format!("{} ({took} ms)", counted(attempt, "attempt")));
        }
    }
    Ok(format!("{ATTEMPTS} attempts (no 2xx)"))
}

/// Waits for the handlers to finish, and counts their side effects since the previous call.
async fn effects() -> Result<String, Failure> {
    until("the handlers to finish", async || {
        Ok(AT_WORK.load(Relaxed) == 0)
    })
    .await?;
    let effects = EFFECTS.iter().zip(["email", "call", "update"]);
    let effects = effects.map(|(count, name)| counted(count.swap(0, Relaxed), name));
    Ok(effects.collect::<Vec<_>>().join(", "))
}
