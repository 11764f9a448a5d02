//! Splits a batch into one event for each item of a JSON array. Each item keeps its exact text.

use std::collections::BTreeMap;

use hookgate_transform::{Event, Item, Transform, pointer_segments};
use serde::Deserialize;
use serde_json::value::RawValue;

/// Each option is a JSON pointer: `items` within the body, and the others within an item.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Split {
    items: String,
    id: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
}

hookgate_transform::transform!(Split);

fn array(value: &RawValue) -> Option<Vec<&RawValue>> {
    serde_json::from_str(value.get()).ok()
}

fn find<'a>(value: &'a RawValue, pointer: &str) -> Option<&'a RawValue> {
    pointer_segments(pointer).try_fold(value, |value, segment| match array(value) {
        Some(items) => items.get(segment.parse::<usize>().ok()?).copied(),
        None => serde_json::from_str::<BTreeMap<String, _>>(value.get())
            .ok()?
            .remove(&segment),
    })
}

fn text(item: &RawValue, pointer: &str) -> Result<String, String> {
    let value = find(item, pointer).map(RawValue::get).unwrap_or_default();
    if value.starts_with(|first: char| first == '-' || first.is_ascii_digit()) {
        return Ok(value.to_owned());
    }
    serde_json::from_str(value)
        .map_err(|_| format!("an item has no string or number at `{pointer}`"))
}

impl Transform for Split {
    fn check(&self) -> Result<(), String> {
        let mut pointers = self.id.iter().chain(&self.kind).chain([&self.items]);
        match pointers.find(|pointer| !pointer.is_empty() && !pointer.starts_with('/')) {
            Some(pointer) => Err(format!(
                "`{pointer}` is not a JSON pointer, which starts with `/`"
            )),
            None => Ok(()),
        }
    }

    fn apply(&self, event: Event) -> Result<Vec<Item>, String> {
        let items = find(event.json()?, &self.items).and_then(array);
        let items =
            items.ok_or_else(|| format!("the body has no array at `items = {:?}`", self.items))?;
        let plugin = event.event_type.split('.').next().unwrap_or_default();
        let convert = |item: &RawValue| {
            let field = |pointer: &Option<String>| {
                pointer
                    .as_ref()
                    .map(|pointer| text(item, pointer))
                    .transpose()
            };
            Ok(Item {
                id: field(&self.id)?,
                event_type: field(&self.kind)?.map(|kind| format!("{plugin}.{kind}")),
                ..Item::json(item)?
            })
        };
        items.into_iter().map(convert).collect()
    }
}
