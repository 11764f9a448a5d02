//! Keeps the values that the `redact` transform has removed from a body out of the rest of the request.

use std::collections::HashSet;

use hookgate_message::{Received, header};
use hookgate_policy::outcome::FailedAttempt;
use hookgate_template::FORM;
use hookgate_template::charset::{split_field, unescape};
use hookgate_template::program::Item;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use ring::digest::{SHA256, digest};

use super::input::{InputCache, with_item};
use super::script::Script;

/// A shorter value would often be part of another text by chance, so it matches only a whole text.
const MIN_PART_BYTES: usize = 4;

/// A longer value matches only a whole text too, which bounds the search.
const MAX_PART_BYTES: usize = 256;

/// The replacement, and the removed values in lower case.
struct RemovedValues<'a> {
    replacement: &'a str,
    values: HashSet<&'a str>,
    longest: usize,
}

impl<'a> RemovedValues<'a> {
    /// Parses the transform's reports. Each has the replacement on its first line, and one value on every other line.
    fn parse(reports: &[&'a Item]) -> Self {
        let lines = |report: &&'a Item| str::from_utf8(&report.body).unwrap_or_default().lines();
        let values: HashSet<_> = reports
            .iter()
            .flat_map(|report| lines(report).skip(1))
            .collect();
        Self {
            replacement: reports.iter().flat_map(lines).next().unwrap_or_default(),
            longest: values
                .iter()
                .map(|value| value.len())
                .max()
                .unwrap_or(0)
                .min(MAX_PART_BYTES),
            values,
        }
    }

    /// Returns whether a value is all of `text`, or a part that neither starts nor ends within a word.
    fn occur_in(&self, text: &str) -> bool {
        let text = text.trim().to_lowercase();
        let is_word = |index: usize| {
            text.as_bytes()
                .get(index)
                .is_some_and(u8::is_ascii_alphanumeric)
        };
        let is_boundary = |index: &usize| *index == 0 || !is_word(index - 1) || !is_word(*index);
        self.values.contains(&*text)
            || (0..text.len()).filter(is_boundary).any(|start| {
                (start + MIN_PART_BYTES..=text.len().min(start + self.longest))
                    .filter(is_boundary)
                    .any(|end| {
                        text.get(start..end)
                            .is_some_and(|part| self.values.contains(part))
                    })
            })
    }

    fn mask<'b>(&'b self, text: &'b str) -> &'b str {
        if self.occur_in(text) {
            self.replacement
        } else {
            text
        }
    }

    /// Masks a part of a URL.
    fn mask_encoded(&self, text: &str) -> String {
        let decoded = unescape(text.as_bytes());
        if self.occur_in(text) || self.occur_in(&String::from_utf8_lossy(&decoded)) {
            utf8_percent_encode(self.replacement, NON_ALPHANUMERIC).to_string()
        } else {
            text.to_owned()
        }
    }

    fn mask_query(&self, query: &str) -> String {
        let mask_parameter = |parameter: &str| match split_field(parameter.as_bytes()) {
            (_, b"") => self.mask_encoded(parameter),
            (name, _) => {
                let (name, value) = parameter.split_at(name.len() + 1);
                name.to_owned() + &self.mask_encoded(value)
            }
        };
        query
            .split('&')
            .map(mask_parameter)
            .collect::<Vec<_>>()
            .join("&")
    }
}

/// An event's attributes and request line, without the removed values.
pub struct MaskedRequest {
    id: String,
    kind: String,
    subject: Option<String>,
    group: String,
    context: hookgate_message::Context<'static>,
}

impl MaskedRequest {
    /// `report` is the transform's list of the values that it has removed from the body.
    pub(super) async fn new(
        redact: &Script,
        event: &Received<'_>,
        report: &Item,
    ) -> Result<Self, FailedAttempt> {
        let mut context = event.context.clone().into_owned();
        // A query is a form, whose fields can have the names to redact.
        let mut query_items = Vec::new();
        if let Some(query) = &event.context.query {
            let form = Item {
                // The empty first field keeps a query such as `[0]=a` from being read as JSON.
                body: format!("&{query}").into(),
                content_type: Some(FORM.into()),
                ..Item::default()
            };
            let form_event = with_item(event, Some(&form));
            query_items = redact.run(&form_event, &InputCache::default()).await?;
        }
        let reports: Vec<_> = [report].into_iter().chain(query_items.get(1)).collect();
        let removed = RemovedValues::parse(&reports);
        context.query = query_items.first().map(|form| {
            removed
                .mask_query(&String::from_utf8_lossy(&form.body[1..]))
                .into()
        });
        let segments = context
            .path
            .split('/')
            .map(|segment| removed.mask_encoded(segment));
        context.path = segments.collect::<Vec<_>>().join("/").into();
        for (name, value) in &mut context.headers {
            if name != header::VIA && !name.starts_with("content-") && removed.occur_in(value) {
                *value = removed.replacement.to_owned().into();
            }
        }
        context
            .sequence
            .take_if(|sequence| removed.occur_in(sequence));

        // The idempotency key is a digest, and as unique as the id.
        let mut id = event.id.to_owned();
        if removed.occur_in(event.id) || context.id.as_ref().is_some_and(|id| removed.occur_in(id))
        {
            (id, context.id) = (event.effect().into_owned(), None);
        }
        let kind = match event.kind.split_once('.') {
            Some((plugin, kind)) if removed.values.contains(&*kind.to_lowercase()) => {
                format!("{plugin}.{}", removed.replacement)
            }
            _ => event.kind.to_owned(),
        };
        let subject = event.subject.map(|subject| removed.mask(subject));
        let group = if subject == event.subject && id == event.id {
            event.group.to_owned()
        } else {
            // A broker keeps a key's order within one of 256 groups. A longer digest would reveal a value such as a phone number.
            let lane = digest(&SHA256, event.group.as_bytes()).as_ref()[0];
            format!("{}.{}.redacted-{lane}", event.tenant, event.source)
        };
        Ok(Self {
            id,
            kind,
            subject: subject.map(str::to_owned),
            group,
            context,
        })
    }

    /// Returns the event with these attributes.
    pub(super) fn apply<'a>(&'a self, event: &'a Received<'_>) -> Received<'a> {
        Received {
            id: &self.id,
            kind: &self.kind,
            subject: self.subject.as_deref(),
            group: &self.group,
            context: self.context.clone(),
            body: (*event.body).into(),
            ..*event
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_as_a_whole_text_or_between_words() {
        let report = Item {
            body: "***\nann@example.com\n15551234567\n42\nzoë müller\n".into(),
            ..Item::default()
        };
        let removed = RemovedValues::parse(&[&report]);
        for text in [
            "42",
            "106540/15551234567",
            "Ann <ANN@example.com>",
            "+15551234567",
            "to: Zoë Müller.",
        ] {
            assert_eq!(removed.mask(text), "***", "{text}");
        }
        for text in ["", "agent/42.0", "155512345678", "joann@example.com"] {
            assert_eq!(removed.mask(text), text);
        }
        assert_eq!(
            removed.mask_query("to=ann%40example.com&n=7&42&empty=&name=Zo%C3%AB+M%C3%BCller"),
            "to=%2A%2A%2A&n=7&%2A%2A%2A&empty=&name=%2A%2A%2A"
        );
    }
}
