//! Fuzzes the JSON pointer lookup that plugins and manifests use. The results must match a strict JSON parser, and the
//! lookup must work on a small stack however deep the pointer or the document is.
//!
//! Each line before the first empty line is a pointer. The rest of the input is the document.

use std::thread;

use hookgate_plugin_host::json::{self, JsonValue, LookupError, LookupResult};

/// A stack size that is too small for one stack frame per nesting level of the deepest input.
const SMALL_STACK_BYTES: usize = 128 << 10;

/// Converts a value to its `serde_json` equivalent for comparison.
fn to_serde_value(value: &JsonValue) -> serde_json::Value {
    match value {
        JsonValue::Text(text) => text.as_str().into(),
        JsonValue::Boolean(value) => (*value).into(),
        JsonValue::Null => serde_json::Value::Null,
        JsonValue::Number(source) | JsonValue::Raw(source) => {
            serde_json::from_str(source).expect("a part of what was read")
        }
    }
}

fn look_up_all(document: &[u8], pointers: &[&str]) -> (Vec<LookupResult>, Vec<u8>) {
    let individual_results = pointers.iter().map(|pointer| {
        let mut single_result = json::lookup(document, &[pointer]);
        single_result.pop().expect("one answer for one pointer")
    });
    let results = json::lookup(document, pointers);
    assert_eq!(
        results,
        individual_results.collect::<Vec<_>>(),
        "together and alone"
    );
    (results, json::without_values(document, pointers).concat())
}

/// Runs the fuzz target on one input.
///
/// # Panics
///
/// Panics if the lookup and the strict parser disagree about a value.
pub fn run(input: &[u8]) {
    let end = input.windows(2).position(|two| two == b"\n\n");
    let Some((Ok(pointers), document)) =
        end.map(|end| (std::str::from_utf8(&input[..end]), &input[end + 2..]))
    else {
        return;
    };
    let pointers: Vec<_> = pointers.lines().collect();
    let (found, left) = thread::scope(|scope| {
        let small_stack_thread = thread::Builder::new().stack_size(SMALL_STACK_BYTES);
        let lookup_thread =
            small_stack_thread.spawn_scoped(scope, || look_up_all(document, &pointers));
        lookup_thread.expect("a thread").join().expect("an answer")
    });
    // `serde_json` rejects documents that are nested deeper than 128 levels.
    let Ok(whole) = serde_json::from_slice::<serde_json::Value>(document) else {
        return;
    };
    for (pointer, found) in pointers.iter().zip(&found) {
        match found {
            Ok(found) => assert_eq!(
                found.as_ref().map(to_serde_value).as_ref(),
                whole.pointer(pointer)
            ),
            Err(LookupError::BadPointer) => assert!(!json::is_pointer(pointer), "{pointer:?}"),
            Err(LookupError::DuplicateKey) => {}
            Err(LookupError::Malformed) => panic!("{pointer:?}: this document is none"),
        }
    }
    if !pointers.contains(&"") {
        let left = serde_json::from_slice::<serde_json::Value>(&left);
        left.expect("a document without some members is one");
    }
}
