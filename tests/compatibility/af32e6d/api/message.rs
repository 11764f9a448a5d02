//! A consumer that reads queue messages with `hookgate-message`.

use std::borrow::Cow;

use hookgate_message::{
    Encoding, MAX_MESSAGE, Message, POSSIBLE_DUPLICATE, ReadError, Received, attribute, harmless,
};

fn consume(attributes: Vec<(Cow<'static, str>, String)>, body: Vec<u8>) -> anyhow::Result<String> {
    let message = Message {
        deduplication_id: "acme.orders.1".to_owned(),
        group_id: "acme.orders".to_owned(),
        attributes,
        body: body.into(),
    };
    message.check(MAX_MESSAGE)?;
    let _: (usize, Option<&str>) = (message.size(), message.attribute(attribute::ID));

    let event = match Received::read(&message) {
        Ok(event) => event,
        Err(ReadError::Version(version)) => anyhow::bail!("version {version} is too new"),
        Err(ReadError::Missing(name)) => anyhow::bail!("{name} is missing"),
        Err(error @ (ReadError::Source(_) | ReadError::Context(_) | ReadError::Body(_))) => {
            return Err(error.into());
        }
    };
    let _: [&str; 6] = [
        event.id,
        event.tenant,
        event.source,
        event.kind,
        event.time,
        event.group,
    ];
    let _: [Option<&str>; 3] = [event.subject, event.content_type, event.traceparent];
    let _: (&[u8], Cow<'_, str>, String) = (&event.body, event.effect(), event.idempotency_key());
    let _: Vec<(&'static str, Cow<'_, str>)> = event.headers().collect();

    let context = event.context.clone().into_owned();
    let _: (u32, u64, u32) = (context.v, context.received_at, context.generation);
    let _: (&str, bool) = (&context.plugin.name, context.has_flag(POSSIBLE_DUPLICATE));
    Ok(match context.encoding {
        Encoding::Identity => harmless::lines(str::from_utf8(&event.body)?),
        Encoding::Base64 | Encoding::Empty => harmless::line(event.id),
    })
}
