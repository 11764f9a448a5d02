//! The text and JSON formats of log lines.

use std::borrow::Cow;
use std::fmt;

use serde_json::{Map, Value, json};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::{Format, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, FormattedFields};
use tracing_subscriber::registry::{LookupSpan, Scope};

use super::LogContext;

/// Formats log lines as human-readable text. The current [`LogContext`], if any, is appended to each line.
#[derive(Debug)]
pub struct TextFormat;

impl<S, N> FormatEvent<S, N> for TextFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut to: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let format = Format::default().with_ansi(to.has_ansi_escapes());
        let mut line = String::new();
        format.format_event(context, Writer::new(&mut line), event)?;
        let line = escape_controls(line.trim_end());
        match LogContext::current() {
            Some(log_context) => writeln!(to, "{line} {log_context}"),
            None => writeln!(to, "{line}"),
        }
    }
}

/// Formats each log line as one JSON object. The current [`LogContext`] is merged into `fields`, where operators'
/// queries expect it, instead of being a separate object.
#[derive(Debug)]
pub struct JsonFormat;

impl<S, N> FormatEvent<S, N> for JsonFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut to: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let log_context = LogContext::current().map(|log_context| log_context.fields());
        let log_context = log_context.into_iter().flatten();
        let mut fields: Map<_, Value> = log_context
            .map(|(name, value)| (name.to_owned(), value.into()))
            .collect();
        for span in context.event_scope().into_iter().flat_map(Scope::from_root) {
            let extensions = span.extensions();
            let span_fields = extensions.get::<FormattedFields<N>>();
            let span_fields = span_fields.and_then(|span_fields| {
                serde_json::from_str::<Map<_, _>>(&span_fields.fields).ok()
            });
            fields.extend(span_fields.into_iter().flatten());
        }
        event.record(&mut FieldVisitor(&mut fields));
        let mut timestamp = String::new();
        SystemTime.format_time(&mut Writer::new(&mut timestamp))?;
        let level = event.metadata().level().as_str();
        let target = event.metadata().target();
        let line = json!({
            "timestamp": timestamp, "level": level, "fields": fields, "target": target,
        });
        writeln!(to, "{}", escape_controls(&line.to_string()))
    }
}

/// Escapes characters that HTTP allows but a terminal would interpret: DEL, non-ASCII control characters, line
/// separators and bidirectional text controls. Uses JSON's `\uXXXX` notation.
fn escape_controls(line: &str) -> Cow<'_, str> {
    let is_terminal_control = |c: char| matches!(c, '\u{7f}'..='\u{9f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if !line.contains(is_terminal_control) {
        return line.into();
    }
    let escape_char = |c: char| {
        if is_terminal_control(c) {
            format!("\\u{:04x}", u32::from(c))
        } else {
            c.to_string()
        }
    };
    line.chars().map(escape_char).collect()
}

/// Collects the fields of a `tracing` event into a JSON object.
struct FieldVisitor<'a>(&'a mut Map<String, Value>);

impl FieldVisitor<'_> {
    fn add(&mut self, field: &Field, value: impl Into<Value>) {
        // Remove the `r#` prefix of raw identifiers, so that `r#type` is logged as `type`.
        let name = field.name().trim_start_matches("r#");
        self.0.insert(name.to_owned(), value.into());
    }
}

impl Visit for FieldVisitor<'_> {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.add(field, format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tracing::Dispatch;
    use uuid::Uuid;

    use super::*;

    #[derive(Clone, Default)]
    struct CapturedLog(Arc<Mutex<Vec<u8>>>);

    impl std::io::Write for CapturedLog {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    const DELIVERY_ID: Uuid = Uuid::from_u128(7);

    /// Logs one line within the context of a delivery, and returns the output.
    async fn log_line(log: impl FnOnce(CapturedLog) -> Dispatch) -> String {
        let lines = CapturedLog::default();
        let _log = tracing::dispatcher::set_default(&log(lines.clone()));
        let context = LogContext {
            sender: None,
            tenant: "acme".into(),
            source: "gh".into(),
            delivery: DELIVERY_ID,
        };
        let work = async { tracing::warn!(count = 2, key = "a\"b", "rejected") };
        context.during(work).await;
        let line = lines.0.lock().unwrap().clone();
        String::from_utf8(line).unwrap()
    }

    #[tokio::test]
    async fn delivery_identifiers_are_fields_of_each_line() {
        let line = log_line(|to| {
            let log = tracing_subscriber::fmt().json().event_format(JsonFormat);
            log.with_writer(move || to.clone()).finish().into()
        });
        let line: Value = serde_json::from_str(&line.await).unwrap();
        let expected = json!({
            "message": "rejected", "count": 2, "key": "a\"b", "tenant": "acme", "source": "gh", "delivery": DELIVERY_ID,
        });
        assert_eq!(
            (&line["fields"], &line["level"]),
            (&expected, &json!("WARN"))
        );
        assert_eq!(line["target"], module_path!());
        assert!(line["timestamp"].as_str().unwrap().ends_with('Z'), "{line}");
    }

    #[tokio::test]
    async fn the_text_format_ends_a_line_with_the_delivery_identifiers() {
        let line = log_line(|to| {
            let log = tracing_subscriber::fmt().with_ansi(false);
            let log = log.event_format(TextFormat).with_writer(move || to.clone());
            log.finish().into()
        });
        let names = format!("tenant=acme source=gh delivery={DELIVERY_ID}\n");
        let expected_suffix = format!(": rejected count=2 key=\"a\\\"b\" {names}");
        let line = line.await;
        assert!(line.ends_with(&expected_suffix), "{line}");
    }
}
