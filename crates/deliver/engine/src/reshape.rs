//! Changes an event on its way to one destination: a refetch, then a transform, then a template for each item.
//!
//! Every attempt starts again from the original event, so the queue, the backlog and the history hold nothing else.

pub mod input;
mod redaction;
pub mod refetch;
pub mod script;
mod shares;
pub mod template;

use std::collections::HashMap;

use data_encoding::BASE64URL_NOPAD;
use hookgate_message::Received;
use hookgate_policy::breaker::ProbeOrder;
use hookgate_policy::item::ItemPosition;
use hookgate_policy::outcome::FailedAttempt;
use hookgate_template::program::Item;
use input::{InputCache, apply_item, with_item};
use redaction::MaskedRequest;
use refetch::Refetch;
use ring::digest::{Context, SHA256};
use script::{Script, ScriptOutput};
use template::{Rendered, RequestTemplate};

/// The steps of one destination.
#[derive(Default)]
pub struct Reshaper {
    /// Replaces the body with the provider's current resource.
    pub refetch: Option<Refetch>,
    /// Turns the event into any number of items.
    pub transform: Option<Script>,
    /// Whether the transform is `redact`, whose last item lists the values that it has removed.
    pub redacts: bool,
    /// Builds the request for each item.
    pub template: RequestTemplate,
}

/// The result of the steps before the template.
pub enum Items {
    /// The unchanged event.
    Original,
    /// The provider's current resource.
    Fetched(Item),
    /// The items that a transform has produced.
    Transformed {
        /// The items.
        output: ScriptOutput,
        /// The text that each item adds to the event's idempotency key.
        suffixes: Vec<String>,
        /// The attributes that replace the event's after a redaction.
        masked: Option<Box<MaskedRequest>>,
    },
}

/// Returns the suffixes for items whose positions may differ between attempts. Each has a digest of the item's id, or else
/// of its body, and the item's number among equal ones.
fn suffixes_by_identity(items: &[Item]) -> Vec<String> {
    let mut counts = HashMap::new();
    let suffix = |item: &Item| {
        let mut digest = Context::new(&SHA256);
        digest.update(item.kind.as_deref().unwrap_or_default().as_bytes());
        digest.update(&[u8::from(item.id.is_some())]);
        digest.update(item.id.as_ref().map_or(&*item.body, String::as_bytes));
        let digest = BASE64URL_NOPAD.encode(&digest.finish().as_ref()[..15]);
        let number = counts
            .entry(digest.clone())
            .and_modify(|count| *count += 1)
            .or_insert(0);
        format!("_{digest}_{number}")
    };
    items.iter().map(suffix).collect()
}

impl Items {
    /// Returns whether a transform has dropped the event.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of items.
    pub fn len(&self) -> usize {
        match self {
            Self::Original | Self::Fetched(_) => 1,
            Self::Transformed { output, .. } => output.items.len(),
        }
    }

    /// Returns an item as an event.
    pub fn event<'a>(&'a self, original: &'a Received<'_>, index: usize) -> Received<'a> {
        match self {
            Self::Original => with_item(original, None),
            Self::Fetched(item) => with_item(original, Some(item)),
            Self::Transformed {
                output,
                suffixes,
                masked,
            } => {
                let unchanged = || with_item(original, None);
                let event = masked
                    .as_ref()
                    .map_or_else(unchanged, |masked| masked.apply(original));
                let mut event = apply_item(event, &output.items[index]);
                event.context.effect = format!("{}{}", original.effect(), suffixes[index]).into();
                event
            }
        }
    }

    pub(crate) fn position(&self, index: usize) -> ItemPosition {
        ItemPosition {
            number: index + 1,
            count: self.len(),
        }
    }

    /// Names the item in a failure, if there are several. `ItemPosition::parse_from_error` parses the result.
    pub fn locate(&self, failed: FailedAttempt, index: usize) -> FailedAttempt {
        match self.len() {
            1 => failed,
            _ => failed.prefixed(&format!("{}: ", self.position(index))),
        }
    }
}

impl Reshaper {
    /// Runs the refetch and the transform.
    pub async fn items(
        &self,
        event: &Received<'_>,
        cache: &InputCache,
        order: ProbeOrder,
    ) -> Result<Items, FailedAttempt> {
        let refetched_item = match &self.refetch {
            Some(refetch) => Some(Box::pin(refetch.fetch(event, cache, order)).await?),
            None => None,
        };
        self.transformed(event, refetched_item).await
    }

    /// Applies the transform, if there is one, to the event or to the resource that was fetched for it.
    pub async fn transformed(
        &self,
        event: &Received<'_>,
        fetched: Option<Item>,
    ) -> Result<Items, FailedAttempt> {
        let Some(transform) = &self.transform else {
            return Ok(fetched.map_or(Items::Original, Items::Fetched));
        };
        // A transform parses the body itself, so it has nothing to share.
        let refetched_event = fetched.as_ref().map(|item| with_item(event, Some(item)));
        let mut output = transform
            .run_with_memory_limit(
                refetched_event.as_ref().unwrap_or(event),
                &InputCache::default(),
            )
            .await?;
        let masked = match self.redacts.then(|| output.items.pop()).flatten() {
            Some(report) if report.body.contains(&b'\n') || event.context.query.is_some() => Some(
                Box::new(Box::pin(MaskedRequest::new(transform, event, &report)).await?),
            ),
            _ => None,
        };
        // A stored event never changes, but the provider's resource does.
        let suffixes = if fetched.is_some() && !self.redacts {
            suffixes_by_identity(&output.items)
        } else {
            (0..output.items.len())
                .map(|index| format!("_{index}"))
                .collect()
        };
        if output.items.len() > 1 {
            for (item, suffix) in output.items.iter_mut().zip(&suffixes) {
                item.id
                    .get_or_insert_with(|| format!("{}{suffix}", event.id));
            }
        }
        Ok(Items::Transformed {
            output,
            suffixes,
            masked,
        })
    }

    /// Runs the template on one of `items`. `cache` is that of the original event.
    pub async fn render(
        &self,
        items: &Items,
        item: &Received<'_>,
        cache: &InputCache,
    ) -> Result<Rendered, FailedAttempt> {
        let local_cache = InputCache::default();
        self.template
            .render(
                item,
                if matches!(items, Items::Original) {
                    cache
                } else {
                    &local_cache
                },
            )
            .await
    }
}
