//! DynamoDB's rules for item sizes and capacity units.

use serde_json::Value;

/// Returns the units of a write. Sizes are in bytes, and 0 for an item that does not exist.
pub(super) fn write_units(old_size: usize, new_size: usize, is_transaction: bool) -> usize {
    let units = old_size.max(new_size).div_ceil(1024).max(1);
    if is_transaction { 2 * units } else { units }
}

/// Returns the units of one strongly consistent read of items with these sizes.
pub(super) fn read_units(sizes: &[usize]) -> usize {
    sizes.iter().sum::<usize>().div_ceil(4096).max(1)
}

/// Returns the size of an item's names and values in bytes, or 0 for null.
pub(super) fn item_size(item: &Value) -> usize {
    let attributes = item.as_object().into_iter().flatten();
    attributes
        .map(|(name, value)| name.len() + attribute_size(value))
        .sum()
}

fn attribute_size(attribute: &Value) -> usize {
    let typed_values = attribute.as_object().into_iter().flatten();
    typed_values
        .map(|(kind, value)| value_size(kind, value))
        .sum()
}

fn value_size(kind: &str, value: &Value) -> usize {
    let text = value.as_str().unwrap_or_default();
    let elements = value.as_array().into_iter().flatten();
    match kind {
        "S" => text.len(),
        // The request has the bytes in Base64.
        "B" => text.trim_end_matches('=').len() * 3 / 4,
        // One byte for two significant digits, and one more.
        "N" => {
            text.replace(['-', '.'], "")
                .trim_matches('0')
                .len()
                .div_ceil(2)
                + 1
        }
        "SS" | "BS" | "NS" => elements
            .map(|element| value_size(&kind[..1], element))
            .sum(),
        "L" => {
            3 + elements
                .map(|element| 1 + attribute_size(element))
                .sum::<usize>()
        }
        "M" => 3 + value.as_object().map_or(0, serde_json::Map::len) + item_size(value),
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_write_is_billed_per_kilobyte_of_the_larger_item_and_twice_in_a_transaction() {
        for (old, new, units) in [
            (0, 0, 1),
            (0, 1024, 1),
            (0, 1025, 2),
            (3000, 10, 3),
            (3000, 0, 3),
        ] {
            assert_eq!(write_units(old, new, false), units, "{old} to {new}");
            assert_eq!(write_units(old, new, true), 2 * units, "{old} to {new}");
        }
    }

    #[test]
    fn a_read_is_billed_per_four_kilobytes_of_all_its_items() {
        assert_eq!(read_units(&[]), 1);
        assert_eq!(read_units(&[4096]), 1);
        assert_eq!(read_units(&[4097]), 2);
        assert_eq!(read_units(&[100; 50]), 2);
    }

    #[test]
    fn an_item_has_the_size_of_its_names_and_values() {
        for (value, size) in [
            (json!({ "S": "a€" }), 4),
            (json!({ "B": "AAECAw==" }), 4),
            (json!({ "N": "-0.0123" }), 3),
            (json!({ "N": "1700000" }), 2),
            (json!({ "BOOL": true }), 1),
            (json!({ "SS": ["a", "bc"] }), 3),
            (json!({ "L": [{ "S": "ab" }] }), 6),
            (json!({ "M": { "a": { "S": "bc" } } }), 7),
        ] {
            assert_eq!(item_size(&json!({ "name": value })), 4 + size, "{value}");
        }
    }
}
