//! Keeps the digits of decimals through the filters that order, choose or group items.
//!
//! Those filters compare only plain numbers. They get each converted item paired with its index, which then finds the original.

use minijinja::value::{Kwargs, Tuple};
use minijinja::{Error, State, Value};

use super::{attribute, collect};
use crate::absent::is_null_or_missing;
use crate::arguments::named_arguments;
use crate::coercion::with_numbers;
use crate::decimal::{self, Decimal};
use crate::group::ItemGroup;
use crate::json::Container;

/// Applies the filter `name`, or returns `None` if it would lose no digits by itself.
pub(super) fn with_digits(
    state: &mut State<'_, '_>,
    name: &str,
    input: &Value,
    options: &Value,
) -> Result<Option<Value>, Error> {
    let path = options.get_attr("attribute").unwrap_or_default();
    let Some(path_in_pair) = path_in_pair(name, &path) else {
        return Ok(None);
    };
    let group_path = if name == "groupby" {
        &path
    } else {
        &Value::UNDEFINED
    };
    if !may_lose_digits(state, input, group_path)? {
        return Ok(None);
    }
    let mut items = Vec::new();
    let pairs = collect(state, input, &mut |_, item| {
        items.push(item.clone());
        Ok(Some(vec![item, (items.len() - 1).into()].into()))
    })?;
    let items = Value::from(items);
    let options: Kwargs = named_arguments(options)
        .into_iter()
        .flatten()
        .chain([("attribute".into(), path_in_pair.into())])
        .collect();
    let result = with_numbers(state, &[pairs, options.into()], |state, operands| {
        state.apply_filter(name, operands)
    })?;
    let original = |pair: &Value| items.get_item(&pair.get_item_by_index(1)?);
    let originals = |state: &mut State<'_, '_>, pairs: &Value| {
        collect(state, pairs, &mut |_, pair| original(&pair).map(Some))
    };
    let restored = match name {
        "max" | "min" => original(&result),
        "groupby" => collect(state, &result, &mut |state, group| {
            let list = originals(state, &group.get_attr("list")?)?;
            let mut key = attribute(list.get_item_by_index(0)?, &path);
            if key.is_undefined() {
                key = group.get_attr("grouper")?;
            }
            Ok(Some(Value::from_object(ItemGroup(vec![key, list]))))
        }),
        _ => originals(state, &result),
    };
    restored.map(Some)
}

/// Converts a filter's `attribute` to the path of the same value in a pair. Returns `None` if it is not valid.
fn path_in_pair(name: &str, path: &Value) -> Option<String> {
    match path.as_str() {
        Some(paths) if name == "sort" => {
            let paths = paths
                .split(',')
                .map(str::trim)
                .filter(|path| !path.is_empty());
            Some(paths.flat_map(|path| ["0.", path, ","]).collect())
        }
        Some(path) => Some(format!("0.{path}")),
        None => (name != "groupby" && is_null_or_missing(path)).then(|| "0".into()),
    }
}

/// Returns whether an item, or its key at `group_path`, may be converted. A part of the body keeps its own digits.
fn may_lose_digits(
    state: &mut State<'_, '_>,
    input: &Value,
    group_path: &Value,
) -> Result<bool, Error> {
    let affected_items = collect(state, input, &mut |_, item| {
        let is_computed =
            item.as_object().is_some() && item.downcast_object_ref::<Container>().is_none();
        let key = attribute(item, group_path);
        let is_decimal = key.downcast_object_ref::<Decimal>().is_some();
        Ok((is_decimal || (is_computed && decimal::has_been_read())).then_some(key))
    })?;
    Ok(affected_items.is_true())
}

/// Replaces the converted values in the result of `dictsort` by those of its input.
pub(super) fn with_original_values(
    state: &mut State<'_, '_>,
    pairs: &Value,
    input: &Value,
) -> Result<Value, Error> {
    collect(state, pairs, &mut |_, pair| {
        let key = pair.get_item_by_index(0)?;
        let value = input.get_item(&key)?;
        Ok(Some(if value.is_undefined() {
            pair
        } else {
            Tuple::from(vec![key, value]).into()
        }))
    })
}
