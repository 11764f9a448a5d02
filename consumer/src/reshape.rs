//! Changes an event on its way to one destination: a refetch, then a transform, then a template for each item.
//!
//! Every attempt starts again from the original event, so the queue, the backlog and the history hold nothing else.

pub(crate) mod input;
pub(crate) mod refetch;
pub(crate) mod script;
mod shares;
pub(crate) mod template;

use hookgate_message::Received;
use hookgate_template::program::Item;

use crate::breaker::ProbeOrder;
use crate::item::ItemPosition;
use crate::outcome::FailedAttempt;
use input::{InputCache, with_item};
use refetch::Refetch;
use script::{Script, ScriptOutput};
use template::{Rendered, RequestTemplate};

/// The steps of one destination.
#[derive(Default)]
pub(crate) struct Reshaper {
    pub refetch: Option<Refetch>,
    pub transform: Option<Script>,
    pub template: RequestTemplate,
}

/// The result of the steps before the template.
pub(crate) enum Items {
    Original,
    Fetched(Item),
    Transformed(ScriptOutput),
}

impl Items {
    pub fn len(&self) -> usize {
        match self {
            Self::Original | Self::Fetched(_) => 1,
            Self::Transformed(ScriptOutput { items, .. }) => items.len(),
        }
    }

    /// Returns an item as an event.
    pub fn event<'a>(&'a self, original: &'a Received<'_>, index: usize) -> Received<'a> {
        match self {
            Self::Original => with_item(original, None),
            Self::Fetched(item) => with_item(original, Some(item)),
            Self::Transformed(ScriptOutput { items, .. }) => {
                let mut event = with_item(original, items.get(index));
                event.context.effect = format!("{}_{index}", original.effect()).into();
                event
            }
        }
    }

    pub fn position(&self, index: usize) -> ItemPosition {
        ItemPosition {
            number: index + 1,
            count: self.len(),
        }
    }

    /// Names the item in a failure, if there are several. [`ItemPosition::in_error`] parses the result.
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
        let fetched = match &self.refetch {
            Some(refetch) => Some(Box::pin(refetch.fetch(event, cache, order)).await?),
            None => None,
        };
        self.transformed(event, fetched).await
    }

    pub async fn transformed(
        &self,
        event: &Received<'_>,
        fetched: Option<Item>,
    ) -> Result<Items, FailedAttempt> {
        let Some(transform) = &self.transform else {
            return Ok(fetched.map_or(Items::Original, Items::Fetched));
        };
        // A transform parses the body itself, so it has nothing to share.
        let replaced = fetched.as_ref().map(|item| with_item(event, Some(item)));
        let mut output = transform
            .output(replaced.as_ref().unwrap_or(event), &InputCache::default())
            .await?;
        if output.items.len() > 1 {
            for (index, item) in output.items.iter_mut().enumerate() {
                item.id
                    .get_or_insert_with(|| format!("{}_{index}", event.id));
            }
        }
        Ok(Items::Transformed(output))
    }

    /// Runs the template on one of `items`. `cache` is that of the original event.
    pub async fn render(
        &self,
        items: &Items,
        item: &Received<'_>,
        cache: &InputCache,
    ) -> Result<Rendered, FailedAttempt> {
        let own = InputCache::default();
        self.template
            .render(
                item,
                if matches!(items, Items::Original) {
                    cache
                } else {
                    &own
                },
            )
            .await
    }
}
