//! Looks up any number of JSON pointers in a single pass over a document, keeping only the values found.
//!
//! The document is always read to its end. Malformed text after a value, or a duplicate key on the path to it, must be
//! detected, because another parser could see a different value. The structure must conform to RFC 8259, but strings
//! that are not looked up are not validated: providers do send raw control characters, unpaired surrogates and invalid
//! UTF-8 in authentic deliveries. The parser is not recursive, so deep documents and pointers cannot overflow the
//! stack.

mod cursor;

use std::ops::Range;

use cursor::JsonCursor;

/// The value that a pointer refers to. Strings are unescaped. Numbers, objects and arrays keep their source text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JsonValue {
    /// A string.
    Text(String),
    /// A number as source text. This preserves `100.50`, and ids that exceed the 53 bits of a double.
    Number(String),
    /// `true` or `false`.
    Boolean(bool),
    /// `null`.
    Null,
    /// An object or array.
    Raw(String),
}

/// The reason why a lookup failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LookupError {
    /// The document is not exactly one JSON value, or the value found is not valid text.
    Malformed,
    /// A key on the pointer's path occurs twice in the same object.
    DuplicateKey,
    /// The pointer is not valid according to RFC 6901.
    BadPointer,
}

/// The result of one lookup. `Ok(None)` means that the document has no value at the pointer.
pub type LookupResult = Result<Option<JsonValue>, LookupError>;

/// The UTF-8 byte order mark, which some Windows programs write. RFC 8259, 8.1 allows parsers to skip it.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Looks up RFC 6901 pointers in one pass over the document. Returns one result per pointer.
pub fn lookup(document: &[u8], pointers: &[impl AsRef<str>]) -> Vec<LookupResult> {
    let value = |found: PointerState| match found {
        PointerState::BadPointer => Err(LookupError::BadPointer),
        PointerState::Duplicate => Err(LookupError::DuplicateKey),
        PointerState::Malformed => Err(LookupError::Malformed),
        PointerState::Nothing => Ok(None),
        PointerState::At(range) => parse_value(&document[range]).map(Some),
    };
    find(document, pointers, None)
        .into_iter()
        .map(value)
        .collect()
}

/// Returns every value that a pointer refers to. The token `*` matches every element of an array.
pub(crate) fn lookup_each<'a>(
    document: &'a [u8],
    pointer: &str,
) -> impl Iterator<Item = JsonValue> + use<'a> {
    let value_spans = spans(document, &[pointer]).into_iter();
    value_spans.filter_map(|span| parse_value(&document[span]).ok())
}

/// Returns the byte ranges of the values that the pointers refer to, omitting lookups that fail or are ambiguous. The
/// token `*` matches every element of an array.
fn spans(document: &[u8], pointers: &[impl AsRef<str>]) -> Vec<Range<usize>> {
    let mut all_spans = Vec::new();
    let pointer_states = find(document, pointers, Some(&mut all_spans));
    let is_unambiguous = |pointer: &usize| matches!(pointer_states[*pointer], PointerState::At(_));
    let unambiguous_spans = all_spans
        .into_iter()
        .filter(|(pointer, _)| is_unambiguous(pointer));
    unambiguous_spans.map(|(_, span)| span).collect()
}

/// Removes the object members or array elements that the pointers refer to, and returns the remaining slices of the
/// document. Each member is removed together with its key and one comma. A pointer that finds nothing or is ambiguous
/// removes nothing.
pub fn without_values<'a>(document: &'a [u8], pointers: &[impl AsRef<str>]) -> Vec<&'a [u8]> {
    let mut values = if pointers.is_empty() {
        Vec::new()
    } else {
        spans(document, pointers)
    };
    values.sort_by_key(|value| value.start);
    let is_whitespace = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
    let last_before = |at: usize| document[..at].iter().rposition(|byte| !is_whitespace(byte));
    let first_from = |at: usize| {
        let next = document[at..].iter().position(|byte| !is_whitespace(byte));
        next.map_or(document.len(), |skipped| at + skipped)
    };
    let mut removed_ranges: Vec<Range<usize>> = Vec::with_capacity(values.len());
    for value in values {
        // Skip a value that is nested in one that is already being removed.
        if removed_ranges
            .last()
            .is_some_and(|cut| value.start < cut.end)
        {
            continue;
        }
        let mut start = match last_before(value.start) {
            Some(colon) if document[colon] == b':' => key_before(document, colon),
            _ => value.start,
        };
        let next = first_from(value.end);
        if document.get(next) == Some(&b',') {
            removed_ranges.push(start..first_from(next + 1));
            continue;
        }
        // The last member of a container is removed with the preceding comma. If the preceding members are also
        // removed, merge their cuts first.
        while removed_ranges.last().is_some_and(|cut| cut.end == start) {
            start = removed_ranges.pop().map_or(start, |cut| cut.start);
        }
        let comma = last_before(start).filter(|at| document[*at] == b',');
        removed_ranges.push(comma.unwrap_or(start)..value.end);
    }
    let mut pieces = Vec::with_capacity(removed_ranges.len() + 1);
    let mut position = 0;
    for cut in removed_ranges {
        pieces.push(&document[position..cut.start]);
        position = cut.end;
    }
    pieces.push(&document[position..]);
    pieces
}

/// Returns the offset of the opening quote of the key that precedes the colon at offset `colon`.
fn key_before(document: &[u8], colon: usize) -> usize {
    let quote_positions = document[..colon].iter().enumerate().rev();
    let quote_positions = quote_positions
        .filter(|(_, byte)| **byte == b'"')
        .map(|(at, _)| at);
    // Searching backwards, the first quote closes the key. A quote inside the key is preceded by an odd number of
    // backslashes.
    let is_open = |at: &usize| {
        let backslashes = document[..*at]
            .iter()
            .rev()
            .take_while(|byte| **byte == b'\\');
        backslashes.count() % 2 == 0
    };
    quote_positions.skip(1).find(is_open).unwrap_or(colon)
}

/// The byte ranges of found values, each with the index of its pointer.
type Spans = Vec<(usize, Range<usize>)>;

/// Returns whether `pointer` is a valid JSON pointer: it is empty or starts with `/`, and each `~` is part of `~0` or
/// `~1`.
pub fn is_pointer(pointer: &str) -> bool {
    let mut escape_sequences = pointer.split('~').skip(1);
    (pointer.is_empty() || pointer.starts_with('/'))
        && escape_sequences.all(|part| part.starts_with(['0', '1']))
}

/// The state of one pointer's lookup.
#[derive(Debug, Clone)]
enum PointerState {
    Nothing,
    At(Range<usize>),
    BadPointer,
    /// A key on the pointer's path occurs twice in the same object.
    Duplicate,
    /// The document is not exactly one JSON value.
    Malformed,
}

/// Runs the lookups. If `all` is given, the token `*` matches every array element, and `all` collects every match.
fn find(
    document: &[u8],
    pointers: &[impl AsRef<str>],
    all: Option<&mut Spans>,
) -> Vec<PointerState> {
    let mut found = vec![PointerState::Nothing; pointers.len()];
    let mut pending_pointers = Vec::with_capacity(pointers.len());
    for (pointer, path) in pointers.iter().map(AsRef::as_ref).enumerate() {
        if is_pointer(path) {
            pending_pointers.push((pointer, path));
        } else {
            found[pointer] = PointerState::BadPointer;
        }
    }
    let start = if document.starts_with(BYTE_ORDER_MARK) {
        BYTE_ORDER_MARK.len()
    } else {
        0
    };
    let mut walk = DocumentWalk {
        text: JsonCursor {
            bytes: document,
            at: start,
        },
        found: &mut found,
        all,
        open: Vec::new(),
    };
    if walk.document(pending_pointers).is_none() {
        for found in &mut found {
            if matches!(found, PointerState::Nothing | PointerState::At(_)) {
                *found = PointerState::Malformed;
            }
        }
    }
    found
}

/// The pointers that lead to or through a value: each pointer's index and its remaining path.
type PendingPointers<'p> = Vec<(usize, &'p str)>;

/// Returns the first reference token of a non-empty path.
fn first_token(path: &str) -> &str {
    let path = path.strip_prefix('/').unwrap_or(path);
    path.split('/').next().unwrap_or_default()
}

/// Returns the path after its first token.
fn after_first_token(path: &str) -> &str {
    &path[1 + first_token(path).len()..]
}

/// Returns whether a reference token matches an object key, after unescaping `~1` to `/` and `~0` to `~`.
fn is_key(token: &str, key: &[u8]) -> bool {
    if token.contains('~') {
        token.replace("~1", "/").replace("~0", "~").as_bytes() == key
    } else {
        token.as_bytes() == key
    }
}

/// Returns whether a reference token is the array index `index`. Leading zeros are not allowed (RFC 6901, 4).
fn is_index(token: &str, index: usize) -> bool {
    let is_canonical = token == "0" || token.starts_with(|first| matches!(first, '1'..='9'));
    is_canonical && token.parse::<usize>() == Ok(index)
}

fn parse_value(raw: &[u8]) -> Result<JsonValue, LookupError> {
    let text = || {
        let text = std::str::from_utf8(raw).map_err(|_| LookupError::Malformed)?;
        Ok(text.to_owned())
    };
    Ok(match raw.first() {
        Some(b'"') => {
            let text = serde_json::from_slice(raw);
            JsonValue::Text(text.map_err(|_| LookupError::Malformed)?)
        }
        Some(b'{' | b'[') => JsonValue::Raw(text()?),
        Some(b't' | b'f') => JsonValue::Boolean(raw == b"true"),
        Some(b'n') => JsonValue::Null,
        _ => JsonValue::Number(text()?),
    })
}

/// An object or array that is being parsed and that at least one pointer leads into.
struct OpenContainer<'p> {
    is_object: bool,
    /// The container's start offset. `ends` lists the pointers that refer to the container itself.
    start: usize,
    ends: Vec<usize>,
    wanted: PendingPointers<'p>,
    /// The pointers whose key has already occurred in this object.
    seen: Vec<usize>,
    /// The number of members or elements started so far.
    count: usize,
}

/// What comes after a value.
enum NextToken<'p> {
    /// Another value, with the pointers that lead to or through it.
    Value(PendingPointers<'p>),
    /// The end of the document: all containers are closed.
    End,
}

/// One pass over a document. Its methods return `None` on invalid JSON.
struct DocumentWalk<'d, 'p, 'f> {
    text: JsonCursor<'d>,
    found: &'f mut [PointerState],
    all: Option<&'f mut Spans>,
    open: Vec<OpenContainer<'p>>,
}

impl<'p> DocumentWalk<'_, 'p, '_> {
    fn document(&mut self, wanted: PendingPointers<'p>) -> Option<()> {
        let mut next_pointers = wanted;
        loop {
            self.value(next_pointers)?;
            match self.next()? {
                NextToken::Value(next) => next_pointers = next,
                NextToken::End => break,
            }
        }
        self.text.skip_whitespace();
        self.text.is_at_end().then_some(())
    }

    /// Consumes a value, or opens it if it is a container that a pointer leads into.
    fn value(&mut self, mut wanted: PendingPointers<'p>) -> Option<()> {
        self.text.skip_whitespace();
        let start = self.text.at;
        let ending_pointers = wanted.extract_if(.., |(_, path)| path.is_empty());
        let ending_pointers = ending_pointers.map(|(pointer, _)| pointer).collect();
        let first_byte = self.text.peek()?;
        if wanted.is_empty() || !matches!(first_byte, b'{' | b'[') {
            self.text.skip_value()?;
            self.record(ending_pointers, start);
            return Some(());
        }
        self.text.at += 1;
        self.open.push(OpenContainer {
            is_object: first_byte == b'{',
            start,
            ends: ending_pointers,
            wanted,
            seen: Vec::new(),
            count: 0,
        });
        Some(())
    }

    fn record(&mut self, ends: Vec<usize>, start: usize) {
        for pointer in ends {
            // A duplicate-key error takes precedence over any value that is found.
            if !matches!(self.found[pointer], PointerState::Duplicate) {
                self.found[pointer] = PointerState::At(start..self.text.at);
                if let Some(all) = &mut self.all {
                    all.push((pointer, start..self.text.at));
                }
            }
        }
    }

    /// Advances to the next value, closing containers that have ended. Returns the pointers that lead to or through
    /// that value.
    fn next(&mut self) -> Option<NextToken<'p>> {
        while let Some(open) = self.open.last_mut() {
            self.text.skip_whitespace();
            let closing_byte = if open.is_object { b'}' } else { b']' };
            if self.text.peek()? == closing_byte {
                self.text.at += 1;
                let container = self.open.pop()?;
                self.record(container.ends, container.start);
                continue;
            }
            if open.count > 0 {
                self.text.consume_byte(b',')?;
                self.text.skip_whitespace();
            }
            open.count += 1;
            return if open.is_object {
                let key = self.text.read_key()?;
                Some(NextToken::Value(
                    open.pointers_through_key(&key, self.found),
                ))
            } else {
                let index = open.count - 1;
                let collects_all = self.all.is_some();
                let is_match = |path: &str| {
                    is_index(first_token(path), index) || (collects_all && first_token(path) == "*")
                };
                let matching_pointers = open.wanted.iter().filter(|(_, path)| is_match(path));
                Some(NextToken::Value(
                    matching_pointers
                        .map(|(pointer, path)| (*pointer, after_first_token(path)))
                        .collect(),
                ))
            };
        }
        Some(NextToken::End)
    }
}

impl<'p> OpenContainer<'p> {
    /// Returns the pointers that continue through `key`. A pointer that has already matched the same key is marked as
    /// ambiguous.
    fn pointers_through_key(
        &mut self,
        key: &[u8],
        found: &mut [PointerState],
    ) -> PendingPointers<'p> {
        let mut matching_pointers = Vec::new();
        for (pointer, path) in &self.wanted {
            if !is_key(first_token(path), key) {
                continue;
            }
            if self.seen.contains(pointer) {
                found[*pointer] = PointerState::Duplicate;
            } else {
                self.seen.push(*pointer);
                matching_pointers.push((*pointer, after_first_token(path)));
            }
        }
        matching_pointers
    }
}

#[cfg(test)]
mod tests {
    use super::{lookup as lookup_all, *};

    fn lookup(document: &[u8], pointer: &str) -> LookupResult {
        lookup_all(document, &[pointer]).remove(0)
    }

    #[allow(clippy::unnecessary_wraps, reason = "what a lookup is compared with")]
    fn text(value: &str) -> Result<Option<JsonValue>, LookupError> {
        Ok(Some(JsonValue::Text(value.into())))
    }

    #[test]
    fn pointers_find_strings_numbers_and_containers_as_written() {
        let document = br#"{"a":{"b":["x",{"c~/d":"\u00e9"}]},"n":100.50,"big":9007199254740993,
            "t":true,"z":null,"o":{"k": [1, 2]}}"#;
        assert_eq!(lookup(document, "/a/b/0"), text("x"));
        assert_eq!(lookup(document, "/a/b/1/c~0~1d"), text("é"));
        assert_eq!(
            lookup(document, "/n"),
            Ok(Some(JsonValue::Number("100.50".into())))
        );
        assert_eq!(
            lookup(document, "/big"),
            Ok(Some(JsonValue::Number("9007199254740993".into())))
        );
        assert_eq!(lookup(document, "/t"), Ok(Some(JsonValue::Boolean(true))));
        assert_eq!(lookup(document, "/z"), Ok(Some(JsonValue::Null)));
        assert_eq!(
            lookup(document, "/o"),
            Ok(Some(JsonValue::Raw(r#"{"k": [1, 2]}"#.into())))
        );
        assert_eq!(lookup(b"\"x\"", ""), text("x"));
    }

    #[test]
    fn a_missing_path_always_returns_none() {
        let document = br#"{"a":1,"b":"s","c":[1],"d":true,"e":null,"f":-1.5}"#;
        for pointer in [
            "/x", "/a/x", "/b/x", "/c/1", "/c/00", "/c/-", "/c/x", "/d/x", "/e/x", "/f/x", "/",
        ] {
            assert_eq!(lookup(document, pointer), Ok(None), "{pointer}");
        }
    }

    #[test]
    fn a_duplicate_key_on_the_path_is_an_error_and_elsewhere_is_not() {
        let document = br#"{"a":{"id":1,"id":2},"b":{"id":1}}"#;
        assert_eq!(lookup(document, "/a/id"), Err(LookupError::DuplicateKey));
        assert_eq!(
            lookup(document, "/b/id"),
            Ok(Some(JsonValue::Number("1".into())))
        );
        assert_eq!(
            lookup(br#"{"a":1,"\u0061":2}"#, "/a"),
            Err(LookupError::DuplicateKey)
        );
    }

    #[test]
    fn malformed_text_before_or_after_the_value_is_an_error() {
        for document in [
            "",
            "{",
            r#"{"a":1"#,
            r#"{"a":1}x"#,
            r#"{"a":1,}"#,
            r#"{"a" 1}"#,
            r#"{"a":1 "b":2}"#,
            r#"{"b":[1,],"a":1}"#,
            r#"{"b":[1 2],"a":1}"#,
            r#"{"b":{"c"},"a":1}"#,
            r#"{"b":{"c":1,},"a":1}"#,
            r#"{"b":[1},"a":1}"#,
            r#"{"b":01,"a":1}"#,
            r#"{"b":1.,"a":1}"#,
            r#"{"b":nul,"a":1}"#,
            r#"{"b":"x,"a":1}"#,
            r#"{b:1,"a":1}"#,
            r#"{"a":"x\"#,
            "[1",
        ] {
            assert_eq!(
                lookup(document.as_bytes(), "/a"),
                Err(LookupError::Malformed),
                "{document}"
            );
        }
        for value in ["{\"a\":\"\u{1}\"}", r#"{"a":"\ud83d"}"#, r#"{"a":"\x"}"#] {
            let lookup_result = lookup(value.as_bytes(), "/a");
            assert_eq!(
                lookup_result,
                Err(LookupError::Malformed),
                "{value}: no text"
            );
        }
        for value in [b"{\"a\":\"\xff\"}".as_slice(), b"{\"a\":[\"\xff\"]}"] {
            assert_eq!(lookup(value, "/a"), Err(LookupError::Malformed));
        }
    }

    #[test]
    fn unrequested_strings_may_contain_any_bytes() {
        for sibling in [
            b"\"\\ud83d\":1".as_slice(),
            b"\"b\":\"cut \\ud83d\"",
            b"\"b\":\"a\x00b\"",
            b"\"b\":\"Bugfix\n   \"",
            b"\"b\":\"Ma\xf1ana\"",
            b"\"Ma\xf1ana\":[\"\xff\",{\"\\ud83d\":\"\\x\"}]",
            b"\"b\":1e999999",
            b"\"b\":-0.5e+3",
        ] {
            let document = [b"{", sibling, b",\"id\":\"u1\"}"].concat();
            let document_text = String::from_utf8_lossy(&document);
            assert_eq!(lookup(&document, "/id"), text("u1"), "{document_text}");
        }
    }

    #[test]
    fn a_byte_order_mark_before_the_document_is_skipped_and_one_within_is_not() {
        assert_eq!(lookup(b"\xef\xbb\xbf{\"a\":\"b\"}", "/a"), text("b"));
        let inner_bom_result = lookup(b"{\xef\xbb\xbf\"a\":\"b\"}", "/a");
        assert_eq!(inner_bom_result, Err(LookupError::Malformed));
        let span = spans(b"\xef\xbb\xbf{\"a\":12}", &["/a"]);
        assert_eq!(span.first(), Some(&(8..10)));
    }

    #[test]
    fn deep_documents_and_deep_pointers_do_not_overflow_the_stack() {
        let nested_arrays = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
        let pointer = "/0".repeat(99_999);
        let lookup_result = lookup(nested_arrays(100_000).as_bytes(), &pointer);
        assert_eq!(lookup_result, Ok(Some(JsonValue::Raw("[]".into()))));
        assert_eq!(lookup(nested_arrays(100_000).as_bytes(), "/1"), Ok(None));
        let unclosed_arrays = "[".repeat(100_000);
        assert_eq!(
            lookup(unclosed_arrays.as_bytes(), &pointer),
            Err(LookupError::Malformed)
        );
        let deeply_nested = format!("{}1{}", r#"{"a":["#.repeat(50_000), "]}".repeat(50_000));
        let lookup_result = lookup(deeply_nested.as_bytes(), &"/a/0".repeat(50_000));
        assert_eq!(lookup_result, Ok(Some(JsonValue::Number("1".into()))));
    }

    #[test]
    fn spans_locate_only_unambiguous_values() {
        let document = br#"{ "a" : "x\"y" , "b":[10, {"c":null}], "d":1, "d":2 }"#;
        let pointers = ["/a", "/b/1/c", "/b/0", "/d", "/e", "bad"];
        let texts: Vec<_> = spans(document, &pointers)
            .into_iter()
            .map(|at| &document[at])
            .collect();
        assert_eq!(texts, [br#""x\"y""#.as_slice(), b"10", b"null"]);
    }

    #[test]
    fn a_wildcard_selects_every_element_when_finding_all_matches() {
        let document = br#"[{"n":1,"a":2},{"n":3},{"m":4},5]"#;
        let texts: Vec<_> = spans(document, &["/*/n"])
            .into_iter()
            .map(|at| &document[at])
            .collect();
        assert_eq!(texts, [b"1", b"3"]);
        assert_eq!(
            lookup(document, "/*/n"),
            Ok(None),
            "RFC 6901 knows no such token"
        );
        assert!(
            spans(br#"[{"n":1,"n":2},{"n":3}]"#, &["/*/n"]).is_empty(),
            "not sure"
        );
    }

    proptest::proptest! {
        #![proptest_config(proptest::test_runner::Config::with_cases(512))]

        /// Checks that this parser accepts every document that a strict parser accepts, and that both agree on whether
        /// the value exists.
        #[test]
        fn lookups_agree_with_a_strict_json_parser(text in r#"[\[\]{},: "a0\\1.eE+-]{0,24}|(\{"a":)?(\[(1|"a"|\{"a":0\}|null|true),?){0,4}[\]}]{0,5}"#) {
            let strict = serde_json::from_str::<serde_json::Value>(&text);
            let lookup_result = lookup(text.as_bytes(), "/a");
            match strict {
                Ok(strict) => {
                    let is_present = strict.pointer("/a").is_some();
                    let is_duplicate = lookup_result == Err(LookupError::DuplicateKey);
                    proptest::prop_assert!(is_duplicate || lookup_result.clone().unwrap().is_some() == is_present, "{}: {:?}", text, lookup_result);
                }
                // Numbers that overflow a double are valid JSON, and this parser does not validate escapes in strings
                // that it skips.
                Err(error) if error.to_string().contains("out of range") || text.contains('\\') => {}
                Err(_) => proptest::prop_assert_eq!(lookup_result, Err(LookupError::Malformed), "{}", text),
            }
        }
    }

    #[test]
    fn pointers_that_are_not_rfc_6901_are_rejected() {
        for pointer in ["a", "/~", "/~2", "/a~"] {
            assert_eq!(
                lookup(b"{}", pointer),
                Err(LookupError::BadPointer),
                "{pointer}"
            );
        }
    }

    #[test]
    fn a_batch_lookup_matches_individual_lookups() {
        let pointers = [
            "/a", "/a/b", "/a/b/c", "/d/1/e", "/d/1", "/d/00", "/d/+1", "/n", "/n/x", "", "/0/a",
            "/a/b", "bad", "/~2",
        ];
        for document in [
            r#"{"a":{"b":{"c":1}},"d":["x",{"e":2}],"n":null}"#,
            r#"{"a":{"b":{"c":1},"b":{}},"d":[],"n":1}"#,
            r#"{"a":{"b":1},"a":{"b":{"c":2}},"d":[1,2,3]}"#,
            r#"[{"a":1},{"a":2}]"#,
            r#""text""#,
            "",
        ] {
            let batch_results = lookup_all(document.as_bytes(), &pointers);
            let single_results = pointers.map(|pointer| lookup(document.as_bytes(), pointer));
            assert_eq!(batch_results, single_results, "{document}");
        }
        let malformed_results = lookup_all(br#"{"a":{"b":1,"b":2},"d":[1,2"#, &pointers);
        assert!(
            malformed_results.iter().all(Result::is_err),
            "{malformed_results:?}"
        );
        assert_eq!(lookup_all(b"{}", &[""; 0]), []);
    }
}
