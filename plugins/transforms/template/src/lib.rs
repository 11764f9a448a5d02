//! Runs a filter or template in the sandbox. The options are its format and its source.

use std::sync::OnceLock;

use hookgate_template::{Format, InputEvent, Template};
use hookgate_transform::bindings::Guest;
use hookgate_transform::{Event, Item};

struct Engine;

hookgate_transform::transform!(Engine);

/// The host calls an instance with the same options every time.
fn compiled(options: &str) -> Result<&'static Template, String> {
    static TEMPLATE: OnceLock<Result<Template, String>> = OnceLock::new();
    let compile = || {
        let (format, source): (Format, String) =
            serde_json::from_str(options).map_err(|error| error.to_string())?;
        Template::compile(&source, format)
    };
    TEMPLATE
        .get_or_init(compile)
        .as_ref()
        .map_err(String::clone)
}

impl Guest for Engine {
    fn check(options: String) -> Result<(), String> {
        compiled(&options).map(drop)
    }

    fn apply(event: Event, options: String) -> Result<Vec<Item>, String> {
        let Event {
            tenant,
            source,
            event_type: kind,
            id,
            key,
            time,
            content_type,
            headers,
            body,
        } = event;
        let input = InputEvent {
            tenant,
            source,
            kind,
            id,
            key,
            time,
            content_type,
            headers,
            body,
        };
        Ok(vec![Item::new(compiled(&options)?.render(&input.into())?)])
    }
}
