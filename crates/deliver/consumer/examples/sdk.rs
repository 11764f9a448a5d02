//! A consumer that uses only the AWS SDK. It receives one message at a time, so the queue keeps each key in order.

use std::io::Write as _;

use aws_smithy_http_client::tls::{Provider::Rustls, rustls_provider::CryptoMode::Ring};
use tokio::time::{Duration, sleep, timeout};

/// Does your work. An `effect` (idempotency key) may repeat: store it in a unique column, in the same transaction.
fn handle(effect: &str, kind: &str, body: &[u8]) -> std::io::Result<()> {
    let text = String::from_utf8_lossy(body);
    writeln!(std::io::stdout(), "{effect} {kind} {} {text}", body.len())
}

async fn consume(sqs: &aws_sdk_sqs::Client, url: &str) -> anyhow::Result<()> {
    let receive = sqs.receive_message().queue_url(url).wait_time_seconds(20);
    let receive = receive.message_attribute_names("All");
    for message in receive.visibility_timeout(60).send().await?.messages() {
        let find = |name| message.message_attributes()?.get(name)?.string_value();
        let [source, id, kind, context] = ["ce-source", "ce-id", "ce-type", "hookgate"]
            .map(|name| find(name).unwrap_or_default().to_owned());
        let context: serde_json::Value = serde_json::from_str(&context)?;
        anyhow::ensure!(context["v"] == 1, "upgrade the consumer");
        let older = format!("{source}/{id}~{}", context["generation"]);
        let effect = context["effect"].as_str().map_or(older, str::to_owned);
        let text = message.body().unwrap_or_default().as_bytes();
        let body = match context["encoding"].as_str() {
            Some("base64") => data_encoding::BASE64.decode(text)?,
            Some("empty") => Vec::new(),
            _ => text.to_vec(),
        };
        let receipt = message.receipt_handle().unwrap_or_default();
        let hide = sqs.change_message_visibility().queue_url(url);
        let hide = hide.receipt_handle(receipt).visibility_timeout(60);
        let mut work = tokio::task::spawn_blocking(move || handle(&effect, &kind, &body));
        loop {
            match timeout(Duration::from_secs(20), &mut work).await {
                Ok(done) => break done??,
                Err(_) => drop(hide.clone().send().await), // Errors surface at the delete.
            }
        }
        let delete = sqs.delete_message().queue_url(url);
        delete.receipt_handle(receipt).send().await?;
    }
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("QUEUE_URL")?;
    let http = aws_smithy_http_client::Builder::new().tls_provider(Rustls(Ring));
    let config = aws_config::from_env().http_client(http.build_https());
    let sqs = aws_sdk_sqs::Client::new(&config.load().await);
    loop {
        if let Err(error) = consume(&sqs, &url).await {
            writeln!(std::io::stderr(), "{error:#}")?; // Undeleted messages are redelivered.
            sleep(Duration::from_secs(1)).await;
        }
    }
}
