//! JSON pointer lookups that walk the document once, however many they are, and keep nothing of it but the
//! values found.
//!
//! The document is read to its end: malformed text after a value, or a second key of the same name on its
//! path, must not go unnoticed, since another reader could see another value. Its structure is held to RFC 8259;
//! what stands within strings that nobody asks for is not: providers do send raw control characters, half
//! surrogates and bytes that are no UTF-8, and what was signed with them is authentic. Nothing here recurses, so
//! neither a deep document nor a deep pointer costs any stack.

use std::borrow::Cow;
use std::ops::Range;

use memchr::memchr2;

/// What a pointer found. Text has its escapes resolved; numbers and containers are their source text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JsonValue {
    /// A string.
    Text(String),
    /// A number as it is written: `100.50` is not `100.5`, and ids are larger than a double's 53 bits.
    Number(String),
    /// `true` or `false`.
    Boolean(bool),
    /// `null`.
    Null,
    /// An object or array.
    Raw(String),
}

/// Why a lookup has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LookupError {
    /// The document is not one JSON value, or the value found is no text.
    Malformed,
    /// A key on the path stands twice in its object.
    DuplicateKey,
    /// The pointer is not RFC 6901.
    BadPointer,
}

/// What a pointer finds: a value, nothing, or no answer.
pub type LookupResult = Result<Option<JsonValue>, LookupError>;

/// What some Windows programs write before UTF-8. No part of the JSON (RFC 8259, 8.1 lets readers skip it).
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Returns the values in the document that the RFC 6901 pointers name, in one pass.
pub fn lookup(document: &[u8], pointers: &[impl AsRef<str>]) -> Vec<LookupResult> {
    let value = |found: PointerState| match found {
        PointerState::BadPointer => Err(LookupError::BadPointer),
        PointerState::Twice => Err(LookupError::DuplicateKey),
        PointerState::Malformed => Err(LookupError::Malformed),
        PointerState::Nothing => Ok(None),
        PointerState::At(range) => value(&document[range]).map(Some),
    };
    find(document, pointers, None)
        .into_iter()
        .map(value)
        .collect()
}

/// Returns where in the document the values stand that the pointers name, of those that are there for sure. A token `*` names
/// every element of an array.
fn spans(document: &[u8], pointers: &[impl AsRef<str>]) -> Vec<Range<usize>> {
    let mut all = Vec::new();
    let found = find(document, pointers, Some(&mut all));
    let is_sure = |pointer: &usize| matches!(found[*pointer], PointerState::At(_));
    let sure = all.into_iter().filter(|(pointer, _)| is_sure(pointer));
    sure.map(|(_, span)| span).collect()
}

/// Returns the pieces of a document that are left without the members, or elements, that the pointers name: each goes whole,
/// with one comma, as if it had never been written. Where a pointer leads nowhere for sure, nothing goes.
pub fn without<'a>(document: &'a [u8], pointers: &[impl AsRef<str>]) -> Vec<&'a [u8]> {
    let mut values = if pointers.is_empty() {
        Vec::new()
    } else {
        spans(document, pointers)
    };
    values.sort_by_key(|value| value.start);
    let blank = |byte: &u8| matches!(byte, b' ' | b'\t' | b'\r' | b'\n');
    let last_before = |at: usize| document[..at].iter().rposition(|byte| !blank(byte));
    let first_from = |at: usize| {
        let next = document[at..].iter().position(|byte| !blank(byte));
        next.map_or(document.len(), |skipped| at + skipped)
    };
    let mut cuts: Vec<Range<usize>> = Vec::with_capacity(values.len());
    for value in values {
        // One may lie within another.
        if cuts.last().is_some_and(|cut| value.start < cut.end) {
            continue;
        }
        let mut start = match last_before(value.start) {
            Some(colon) if document[colon] == b':' => key_before(document, colon),
            _ => value.start,
        };
        let next = first_from(value.end);
        if document.get(next) == Some(&b',') {
            cuts.push(start..first_from(next + 1));
            continue;
        }
        // The last of its object takes the comma before it, which may be that of a member that went already.
        while cuts.last().is_some_and(|cut| cut.end == start) {
            start = cuts.pop().map_or(start, |cut| cut.start);
        }
        let comma = last_before(start).filter(|at| document[*at] == b',');
        cuts.push(comma.unwrap_or(start)..value.end);
    }
    let mut pieces = Vec::with_capacity(cuts.len() + 1);
    let mut from = 0;
    for cut in cuts {
        pieces.push(&document[from..cut.start]);
        from = cut.end;
    }
    pieces.push(&document[from..]);
    pieces
}

/// Returns where the key begins whose colon stands here.
fn key_before(document: &[u8], colon: usize) -> usize {
    let quotes = document[..colon].iter().enumerate().rev();
    let quotes = quotes.filter(|(_, byte)| **byte == b'"').map(|(at, _)| at);
    // The first is the closing one. Within a key each quote has a backslash, and each backslash another.
    let is_open = |at: &usize| {
        let escapes = document[..*at]
            .iter()
            .rev()
            .take_while(|byte| **byte == b'\\');
        escapes.count() % 2 == 0
    };
    quotes.skip(1).find(is_open).unwrap_or(colon)
}

/// The values of several pointers, with the pointer of each.
type Spans = Vec<(usize, Range<usize>)>;

/// Returns whether it is empty or begins with `/`, and each `~` in it is `~0` or `~1`.
pub fn is_pointer(pointer: &str) -> bool {
    let mut after_tildes = pointer.split('~').skip(1);
    (pointer.is_empty() || pointer.starts_with('/'))
        && after_tildes.all(|part| part.starts_with(['0', '1']))
}

/// What is known of a pointer's value.
#[derive(Debug, Clone)]
enum PointerState {
    Nothing,
    At(Range<usize>),
    BadPointer,
    /// A key on the path stands twice in its object.
    Twice,
    /// The document is not one JSON value.
    Malformed,
}

/// `all` gets every value of pointers with a token `*`, which is an index there.
fn find(
    document: &[u8],
    pointers: &[impl AsRef<str>],
    all: Option<&mut Spans>,
) -> Vec<PointerState> {
    let mut found = vec![PointerState::Nothing; pointers.len()];
    let mut wanted = Vec::with_capacity(pointers.len());
    for (pointer, path) in pointers.iter().map(AsRef::as_ref).enumerate() {
        if is_pointer(path) {
            wanted.push((pointer, path));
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
    if walk.document(wanted).is_none() {
        for found in &mut found {
            if matches!(found, PointerState::Nothing | PointerState::At(_)) {
                *found = PointerState::Malformed;
            }
        }
    }
    found
}

/// The pointers that lead to or through a value: which, and what is left of the path of each.
type PendingPointers<'p> = Vec<(usize, &'p str)>;

/// Returns the first token of a path that is not at its end.
fn token(path: &str) -> &str {
    let path = path.strip_prefix('/').unwrap_or(path);
    path.split('/').next().unwrap_or_default()
}

/// Returns the path after its first token.
fn after(path: &str) -> &str {
    &path[1 + token(path).len()..]
}

/// Returns whether a token names a key: `~1` is `/` and `~0` is `~`.
fn is_key(token: &str, key: &[u8]) -> bool {
    if token.contains('~') {
        token.replace("~1", "/").replace("~0", "~").as_bytes() == key
    } else {
        token.as_bytes() == key
    }
}

/// Returns whether a token names that element: an index has no leading zero (RFC 6901, 4).
fn is_index(token: &str, index: usize) -> bool {
    let is_plain = token == "0" || token.starts_with(|first| matches!(first, '1'..='9'));
    is_plain && token.parse::<usize>() == Ok(index)
}

fn value(raw: &[u8]) -> Result<JsonValue, LookupError> {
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

/// A container that pointers lead into.
struct OpenContainer<'p> {
    is_object: bool,
    /// Where it began, and the pointers that end at it.
    start: usize,
    ends: Vec<usize>,
    wanted: PendingPointers<'p>,
    /// The pointers whose key was there before.
    seen: Vec<usize>,
    /// How many elements were begun.
    count: usize,
}

/// What comes after a value.
enum NextToken<'p> {
    /// Another one, and the pointers that lead there.
    Value(PendingPointers<'p>),
    /// Nothing: all that was open is closed.
    End,
}

/// A walk through the document. `None` wherever it is not JSON.
struct DocumentWalk<'d, 'p, 'f> {
    text: JsonCursor<'d>,
    found: &'f mut [PointerState],
    all: Option<&'f mut Spans>,
    open: Vec<OpenContainer<'p>>,
}

impl<'p> DocumentWalk<'_, 'p, '_> {
    fn document(&mut self, wanted: PendingPointers<'p>) -> Option<()> {
        let mut leading = wanted;
        loop {
            self.value(leading)?;
            match self.next()? {
                NextToken::Value(next) => leading = next,
                NextToken::End => break,
            }
        }
        self.text.space();
        self.text.is_at_end().then_some(())
    }

    /// Reads a value, or begins a container that pointers lead into.
    fn value(&mut self, wanted: PendingPointers<'p>) -> Option<()> {
        self.text.space();
        let start = self.text.at;
        let (ends, wanted): (PendingPointers<'p>, PendingPointers<'p>) =
            wanted.into_iter().partition(|(_, path)| path.is_empty());
        let ends = ends.into_iter().map(|(pointer, _)| pointer).collect();
        let first = self.text.peek()?;
        if wanted.is_empty() || !matches!(first, b'{' | b'[') {
            self.text.skip_value()?;
            self.record(ends, start);
            return Some(());
        }
        self.text.at += 1;
        self.open.push(OpenContainer {
            is_object: first == b'{',
            start,
            ends,
            wanted,
            seen: Vec::new(),
            count: 0,
        });
        Some(())
    }

    fn record(&mut self, ends: Vec<usize>, start: usize) {
        for pointer in ends {
            // A second key of its name on the path has the last word.
            if !matches!(self.found[pointer], PointerState::Twice) {
                self.found[pointer] = PointerState::At(start..self.text.at);
                if let Some(all) = &mut self.all {
                    all.push((pointer, start..self.text.at));
                }
            }
        }
    }

    /// Goes on to the next value of what is open, closing what is at its end; says which pointers lead there.
    fn next(&mut self) -> Option<NextToken<'p>> {
        while let Some(open) = self.open.last_mut() {
            self.text.space();
            let close = if open.is_object { b'}' } else { b']' };
            if self.text.peek()? == close {
                self.text.at += 1;
                let open = self.open.pop()?;
                self.record(open.ends, open.start);
                continue;
            }
            if open.count > 0 {
                self.text.take(b',')?;
                self.text.space();
            }
            open.count += 1;
            return if open.is_object {
                let key = self.text.key()?;
                Some(NextToken::Value(open.leading_by(&key, self.found)))
            } else {
                let index = open.count - 1;
                let takes_all = self.all.is_some();
                let is_it =
                    |path: &str| is_index(token(path), index) || (takes_all && token(path) == "*");
                let leading = open.wanted.iter().filter(|(_, path)| is_it(path));
                Some(NextToken::Value(
                    leading
                        .map(|(pointer, path)| (*pointer, after(path)))
                        .collect(),
                ))
            };
        }
        Some(NextToken::End)
    }
}

impl<'p> OpenContainer<'p> {
    /// Returns the pointers that lead on by a key. One that was led on by the same key before finds two values.
    fn leading_by(&mut self, key: &[u8], found: &mut [PointerState]) -> PendingPointers<'p> {
        let mut leading = Vec::new();
        for (pointer, path) in &self.wanted {
            if !is_key(token(path), key) {
                continue;
            }
            if self.seen.contains(pointer) {
                found[*pointer] = PointerState::Twice;
            } else {
                self.seen.push(*pointer);
                leading.push((*pointer, after(path)));
            }
        }
        leading
    }
}

/// The document's text, and how far it is read.
struct JsonCursor<'d> {
    bytes: &'d [u8],
    at: usize,
}

impl<'d> JsonCursor<'d> {
    fn is_at_end(&self) -> bool {
        self.at == self.bytes.len()
    }

    fn peek(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    fn take(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    fn space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\n' | b'\r' | b'\t')) {
            self.at += 1;
        }
    }

    /// Returns a key, its escapes resolved, and the colon after it. One that cannot be resolved is no pointer's.
    fn key(&mut self) -> Option<Cow<'d, [u8]>> {
        let start = self.at;
        self.string()?;
        let raw = &self.bytes[start..self.at];
        let inner = &raw[1..raw.len() - 1];
        self.space();
        self.take(b':')?;
        if !inner.contains(&b'\\') {
            return Some(inner.into());
        }
        let resolved = serde_json::from_slice::<String>(raw);
        Some(resolved.map_or(inner.into(), |key| key.into_bytes().into()))
    }

    /// Skips a string, whatever is in it.
    fn string(&mut self) -> Option<()> {
        self.take(b'"')?;
        loop {
            let rest = self.bytes.get(self.at..)?;
            let found = memchr2(b'"', b'\\', rest)?;
            self.at += found + 1;
            if rest[found] == b'"' {
                return Some(());
            }
            // What is escaped, a quotation mark perhaps.
            self.peek()?;
            self.at += 1;
        }
    }

    /// Skips a value, however deep it is.
    fn skip_value(&mut self) -> Option<()> {
        // What is open, as the byte that closes it.
        let mut open: Vec<u8> = Vec::new();
        loop {
            self.space();
            match self.peek()? {
                b'{' => {
                    self.at += 1;
                    self.space();
                    if self.peek()? != b'}' {
                        open.push(b'}');
                        self.skip_key()?;
                        continue;
                    }
                    self.at += 1;
                }
                b'[' => {
                    self.at += 1;
                    self.space();
                    if self.peek()? != b']' {
                        open.push(b']');
                        continue;
                    }
                    self.at += 1;
                }
                b'"' => self.string()?,
                b't' => self.literal(b"true")?,
                b'f' => self.literal(b"false")?,
                b'n' => self.literal(b"null")?,
                _ => self.number()?,
            }
            // After a value: the ends of what it was the last of, or what comes next.
            loop {
                let Some(close) = open.last() else {
                    return Some(());
                };
                self.space();
                match self.peek()? {
                    b',' => {
                        self.at += 1;
                        if *close == b'}' {
                            self.space();
                            self.skip_key()?;
                        }
                        break;
                    }
                    byte if byte == *close => {
                        self.at += 1;
                        open.pop();
                    }
                    _ => return None,
                }
            }
        }
    }

    fn skip_key(&mut self) -> Option<()> {
        self.string()?;
        self.space();
        self.take(b':')
    }

    fn literal(&mut self, literal: &[u8]) -> Option<()> {
        let is_it = self.bytes[self.at..].starts_with(literal);
        is_it.then(|| self.at += literal.len())
    }

    fn number(&mut self) -> Option<()> {
        let _ = self.take(b'-');
        if self.take(b'0').is_none() {
            self.digits()?;
        }
        if self.take(b'.').is_some() {
            self.digits()?;
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.at += 1;
            if matches!(self.peek(), Some(b'+' | b'-')) {
                self.at += 1;
            }
            self.digits()?;
        }
        Some(())
    }

    fn digits(&mut self) -> Option<()> {
        let start = self.at;
        while matches!(self.peek(), Some(b'0'..=b'9')) {
            self.at += 1;
        }
        (self.at > start).then_some(())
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
    fn what_is_not_there_is_none_whatever_stands_in_the_way() {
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
            let looked = lookup(value.as_bytes(), "/a");
            assert_eq!(looked, Err(LookupError::Malformed), "{value}: no text");
        }
        for value in [b"{\"a\":\"\xff\"}".as_slice(), b"{\"a\":[\"\xff\"]}"] {
            assert_eq!(lookup(value, "/a"), Err(LookupError::Malformed));
        }
    }

    #[test]
    fn what_nobody_asks_for_may_hold_any_bytes_in_its_strings() {
        for beside in [
            b"\"\\ud83d\":1".as_slice(),
            b"\"b\":\"cut \\ud83d\"",
            b"\"b\":\"a\x00b\"",
            b"\"b\":\"Bugfix\n   \"",
            b"\"b\":\"Ma\xf1ana\"",
            b"\"Ma\xf1ana\":[\"\xff\",{\"\\ud83d\":\"\\x\"}]",
            b"\"b\":1e999999",
            b"\"b\":-0.5e+3",
        ] {
            let document = [b"{", beside, b",\"id\":\"u1\"}"].concat();
            let shown = String::from_utf8_lossy(&document);
            assert_eq!(lookup(&document, "/id"), text("u1"), "{shown}");
        }
    }

    #[test]
    fn a_byte_order_mark_before_the_document_is_skipped_and_one_within_is_not() {
        assert_eq!(lookup(b"\xef\xbb\xbf{\"a\":\"b\"}", "/a"), text("b"));
        let within = lookup(b"{\xef\xbb\xbf\"a\":\"b\"}", "/a");
        assert_eq!(within, Err(LookupError::Malformed));
        let span = spans(b"\xef\xbb\xbf{\"a\":12}", &["/a"]);
        assert_eq!(span.first(), Some(&(8..10)));
    }

    #[test]
    fn neither_deep_documents_nor_deep_pointers_cost_any_stack() {
        let deep = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
        let pointer = "/0".repeat(99_999);
        let looked = lookup(deep(100_000).as_bytes(), &pointer);
        assert_eq!(looked, Ok(Some(JsonValue::Raw("[]".into()))));
        assert_eq!(lookup(deep(100_000).as_bytes(), "/1"), Ok(None));
        let open = "[".repeat(100_000);
        assert_eq!(
            lookup(open.as_bytes(), &pointer),
            Err(LookupError::Malformed)
        );
        let mixed = format!("{}1{}", r#"{"a":["#.repeat(50_000), "]}".repeat(50_000));
        let looked = lookup(mixed.as_bytes(), &"/a/0".repeat(50_000));
        assert_eq!(looked, Ok(Some(JsonValue::Number("1".into()))));
    }

    #[test]
    fn spans_are_where_values_stand_and_nothing_that_is_not_sure() {
        let document = br#"{ "a" : "x\"y" , "b":[10, {"c":null}], "d":1, "d":2 }"#;
        let pointers = ["/a", "/b/1/c", "/b/0", "/d", "/e", "bad"];
        let texts: Vec<_> = spans(document, &pointers)
            .into_iter()
            .map(|at| &document[at])
            .collect();
        assert_eq!(texts, [br#""x\"y""#.as_slice(), b"10", b"null"]);
    }

    #[test]
    fn a_star_names_every_element_where_all_are_looked_for() {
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

        /// Checks that what a strict reader takes, this one takes, and both see the same.
        #[test]
        fn a_strict_reader_sees_the_same(text in r#"[\[\]{},: "a0\\1.eE+-]{0,24}|(\{"a":)?(\[(1|"a"|\{"a":0\}|null|true),?){0,4}[\]}]{0,5}"#) {
            let strict = serde_json::from_str::<serde_json::Value>(&text);
            let looked = lookup(text.as_bytes(), "/a");
            match strict {
                Ok(strict) => {
                    let is_there = strict.pointer("/a").is_some();
                    let twice = looked == Err(LookupError::DuplicateKey);
                    proptest::prop_assert!(twice || looked.clone().unwrap().is_some() == is_there, "{}: {:?}", text, looked);
                }
                // Numbers beyond a double are JSON; within strings anything is let pass.
                Err(error) if error.to_string().contains("out of range") || text.contains('\\') => {}
                Err(_) => proptest::prop_assert_eq!(looked, Err(LookupError::Malformed), "{}", text),
            }
        }
    }

    #[test]
    fn pointers_that_are_not_rfc_6901_are_refused() {
        for pointer in ["a", "/~", "/~2", "/a~"] {
            assert_eq!(
                lookup(b"{}", pointer),
                Err(LookupError::BadPointer),
                "{pointer}"
            );
        }
    }

    #[test]
    fn many_pointers_find_what_each_finds_alone() {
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
            let together = lookup_all(document.as_bytes(), &pointers);
            let alone = pointers.map(|pointer| lookup(document.as_bytes(), pointer));
            assert_eq!(together, alone, "{document}");
        }
        let malformed = lookup_all(br#"{"a":{"b":1,"b":2},"d":[1,2"#, &pointers);
        assert!(malformed.iter().all(Result::is_err), "{malformed:?}");
        assert_eq!(lookup_all(b"{}", &[""; 0]), []);
    }
}
