//! Uses the items that are new in this release and appear in no example.

use std::error::Error;
use std::net::IpAddr;

use hookgate_consumer::{Consumer, Failure, Webhook};
use hookgate_message::{
    KeptNames, MAX_LARGE_BODY, METADATA_ONLY, Message, POINTER_VERSION, REPLAYED, Received,
    SPILLED, escape, sender, tenant_version,
};

async fn handle(event: Webhook) -> Result<(), Failure> {
    let _: Option<&str> = event.context.header("X-Shopify-Shop-Domain");
    let _: [bool; 3] = [METADATA_ONLY, REPLAYED, SPILLED].map(|flag| event.context.has_flag(flag));
    Ok(())
}

async fn consume_large_events(queue_url: &str) -> Result<(), Box<dyn Error>> {
    let mut consumer = Consumer::new(queue_url);
    consumer.payloads = Some("s3://bucket/prefix".to_owned());
    Ok(consumer.run(handle).await?)
}

fn resolve(message: Message, fetch: fn(&str, &str) -> Vec<u8>) -> Result<Message, Box<dyn Error>> {
    let event = Received::read_unresolved(&message)?;
    let _: (String, bool) = (escape::line(event.id), event.context.v == POINTER_VERSION);
    let _: (Option<IpAddr>, Option<u64>) = (sender(&message), tenant_version(&message));
    let _: bool = KeptNames::of(&message).is_signature("x-signature");
    let Some((location, digest)) = message.object_location().zip(message.object()) else {
        return Ok(message);
    };
    let _: (usize, &str) = (digest.size, &digest.sha256);
    assert!(digest.body_size <= MAX_LARGE_BODY);
    Ok(message.with_object(fetch(&location.bucket, &location.key).into()))
}
