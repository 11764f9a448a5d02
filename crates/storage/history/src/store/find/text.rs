//! Finds text in a body, whatever its letter case, its escapes and the spacing of its JSON.
//!
//! Bodies are not parsed, because the text may span several values, and because a body need not be valid JSON.

use std::borrow::Cow;

use hookgate_template::charset;
use percent_encoding::percent_decode;

use super::ids::spellings;

/// How often a body is unescaped. A string can contain JSON, as an SNS message does, whose strings can do so again.
const MAX_ESCAPE_LEVELS: usize = 3;

const FORM: &str = "application/x-www-form-urlencoded";

/// The characters of JSON beside which whitespace has no meaning.
const PUNCTUATION: [char; 6] = ['{', '}', '[', ']', ':', ','];

/// Removes the whitespace beside punctuation, and reduces any other to one space.
fn without_spacing(text: &str) -> String {
    let mut result = String::with_capacity(text.len());
    for (index, word) in text.split(char::is_whitespace).enumerate() {
        if word.starts_with(PUNCTUATION) && result.ends_with(' ') {
            result.pop();
        }
        let is_separated = result.ends_with(' ') || result.ends_with(PUNCTUATION);
        if index > 0 && !is_separated && !word.starts_with(PUNCTUATION) {
            result.push(' ');
        }
        result.push_str(word);
    }
    result
}

/// Reads `uXXXX`, and returns the text after it.
fn code_unit(text: &str) -> Option<(u16, &str)> {
    let (digits, rest) = text.strip_prefix('u')?.split_at_checked(4)?;
    Some((u16::from_str_radix(digits, 16).ok()?, rest))
}

/// Reads the JSON escape that follows a backslash, and returns the text after it.
fn escaped_character(text: &str) -> Option<(char, &str)> {
    let character = match text.as_bytes().first()? {
        b'u' => {
            let (first, rest) = code_unit(text)?;
            if let Some(character) = char::from_u32(first.into()) {
                return Some((character, rest));
            }
            let (second, rest) = code_unit(rest.strip_prefix('\\')?)?;
            return Some((char::decode_utf16([first, second]).next()?.ok()?, rest));
        }
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        byte @ (b'"' | b'/' | b'\\') => char::from(*byte),
        _ => return None,
    };
    Some((character, &text[1..]))
}

/// Replaces JSON's escapes, and leaves invalid ones as they are.
fn unescape(mut text: &str) -> String {
    let mut result = String::with_capacity(text.len());
    while let Some((before, after)) = text.split_once('\\') {
        let (character, rest) = escaped_character(after).unwrap_or(('\\', after));
        result.push_str(before);
        result.push(character);
        text = rest;
    }
    result + text
}

/// Returns whether `name` contains `words` as whole words, in any letter case and with any punctuation between them.
pub(super) fn has_words(name: &str, words: &str) -> bool {
    let [name, words] = [name, words].map(str::to_lowercase);
    let split = |text| {
        let parts = str::split(text, |c: char| !c.is_alphanumeric());
        parts.filter(|part| !part.is_empty()).collect::<Vec<_>>()
    };
    let wanted = split(&words);
    name == words
        || (!wanted.is_empty()
            && split(&name)
                .windows(wanted.len())
                .any(|part| part == wanted))
}

/// One spelling of a text, in lower case.
#[derive(PartialEq)]
struct Phrase {
    /// The result of [`without_spacing`].
    text: String,
    /// The parts that no spacing changes, longest first. Most bodies lack one, which is quick to establish.
    words: Vec<String>,
}

impl Phrase {
    fn new(text: &str) -> Self {
        let text = without_spacing(&text.to_lowercase());
        let words = text.split(|c| c == ' ' || PUNCTUATION.contains(&c));
        let mut words: Vec<_> = words
            .filter(|word| !word.is_empty())
            .map(String::from)
            .collect();
        words.sort_by_key(|word| std::cmp::Reverse(word.len()));
        Self { text, words }
    }

    fn is_in(&self, text: &str) -> bool {
        self.words.iter().all(|word| text.contains(word))
            && (text.contains(&self.text) || without_spacing(text).contains(&self.text))
    }
}

/// A text to search for.
pub(super) struct TextPattern {
    /// The text as it was typed, and without the escapes of a JSON string or a header.
    phrases: Vec<Phrase>,
    /// Whether the text has a character with a short escape, such as `\/`.
    has_short_escape: bool,
}

impl TextPattern {
    pub fn new(text: &str) -> Self {
        let mut phrases = Vec::new();
        for spelling in spellings(text).chain([unescape(text)]) {
            let phrase = Phrase::new(&spelling);
            if !spelling.trim().is_empty() && !phrases.contains(&phrase) {
                phrases.push(phrase);
            }
        }
        let has_escape =
            |c: char| c.is_control() || " \"/\\".contains(c) || PUNCTUATION.contains(&c);
        Self {
            has_short_escape: phrases
                .iter()
                .any(|phrase| phrase.text.contains(has_escape)),
            phrases,
        }
    }

    /// Returns whether a value that has no escapes contains the text.
    pub fn is_in(&self, value: &str) -> bool {
        let value = value.to_lowercase();
        self.phrases.iter().any(|phrase| phrase.is_in(&value))
    }

    fn is_in_escaped(&self, mut text: Cow<'_, str>) -> bool {
        for _ in 0..MAX_ESCAPE_LEVELS {
            if self.is_in(&text) {
                return true;
            }
            let mut escapes = text.split('\\').skip(1);
            if !escapes.any(|escape| self.has_short_escape || escape.starts_with('u')) {
                return false;
            }
            text = unescape(&text).into();
        }
        self.is_in(&text)
    }

    pub fn is_in_body(&self, body: &[u8], content_type: Option<&str>) -> bool {
        let converted = charset::to_utf8(content_type.unwrap_or_default(), body);
        self.is_in_utf8(converted.as_deref().unwrap_or(body), content_type)
    }

    fn is_in_utf8(&self, body: &[u8], content_type: Option<&str>) -> bool {
        let media_type = content_type.and_then(|text| text.split(';').next());
        let is_form = media_type.is_some_and(|name| name.trim().eq_ignore_ascii_case(FORM));
        let text = String::from_utf8_lossy(body);
        let form = is_form.then(|| text.replace('+', " "));
        self.is_in_escaped(text)
            || form.is_some_and(|form| {
                self.is_in_escaped(percent_decode(form.as_bytes()).decode_utf8_lossy())
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_in_other_charsets() {
        let utf16: Vec<_> = "\"Jürgen\""
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        for (content_type, body) in [
            (
                "application/json; charset=iso-8859-1",
                &b"\"J\xfcrgen\""[..],
            ),
            (&format!("{FORM}; charset=iso-8859-1"), b"n=J%FCrgen"),
            ("application/json; charset=utf-16le", &utf16),
        ] {
            let is_found = TextPattern::new("Jürgen").is_in_body(body, Some(content_type));
            assert!(is_found, "{content_type}");
        }
    }

    #[test]
    fn text_is_found_however_it_is_escaped_or_spaced() {
        for (text, body) in [
            ("Jürgen", r#""J\u00fcrgen""#),
            ("jürgen", r#""J\u00DCRGEN""#),
            (r"J\u00fcrgen", "Jürgen"),
            (r"J\u00fcrgen", r"J\u00FCrgen"),
            ("J%C3%BCrgen", "Jürgen"),
            ("00fc", r"J\u00fcrgen"),
            (
                "https://a.example/b?c&d",
                r"https:\/\/a.example\/b?c\u0026d",
            ),
            (r"a\/b", "a/b"),
            ("ok 😀", r"\ud83d ok \ud83d\ude00"),
            ("ü", r"\ud83d\u00fc"),
            ("ΟΔΟΣ", r"\u039f\u0394\u039f\u03a3"),
            (r#"say "hi""#, r#""say \"hi\"""#),
            (r"C:\new", r#""C:\\new""#),
            ("new", r"C:\new"),
            ("one two", r"one\r\ntwo"),
            (r#""status": "refunded""#, r#"{"status":"refunded"}"#),
            (r#""status":"refunded""#, "{\"status\" :\r\n\t\"refunded\"}"),
            (r#"{   "a": [     1,     2   ] }"#, r#"{"a":[1,2]}"#),
            (r#"{"a":[1,2]}"#, "{\n  \"a\": [\n    1,\n    2\n  ]\n}"),
            (
                r#""name": "Jürgen""#,
                r#"{"Message":"{\"name\":\"J\\u00fcrgen\"}"}"#,
            ),
            ("100%", r"100% \u00"),
            ("[]", "[ ]"),
        ] {
            assert!(
                TextPattern::new(text).is_in_body(body.as_bytes(), None),
                "{text} in {body}"
            );
        }
    }

    #[test]
    fn other_text_is_not_found() {
        for (text, body) in [
            ("Jürgen", r"J\u00f6rgen"),
            ("a b", "ab"),
            ("ab", "a b"),
            (r"\n", "a b"),
            ("%20", "a b"),
            (r"\test", "best"),
            (r#""status": "paid""#, r#"{"status":"open","was":"paid"}"#),
            ("a b", "a+b"),
        ] {
            assert!(
                !TextPattern::new(text).is_in_body(body.as_bytes(), None),
                "{text} in {body}"
            );
        }
    }

    #[test]
    fn a_form_is_searched_with_and_without_its_encoding() {
        let body = b"to=%2B49+30&payload=%7B%22name%22%3A%22J%5Cu00fcrgen%22%7D";
        for text in ["+49 30", "%2B49+30", r#""name": "Jürgen""#] {
            let content_type = format!("{FORM}; charset=utf-8");
            assert!(
                TextPattern::new(text).is_in_body(body, Some(&content_type)),
                "{text}"
            );
        }
    }

    #[test]
    fn a_name_is_found_by_whole_words() {
        let found = [
            "müller & söhne, gmbh",
            "MÜLLER",
            "Söhne GmbH",
            "Müll",
            "Müller GmbH",
            "&",
        ]
        .map(|words| has_words("Müller & Söhne, GmbH", words));
        assert_eq!(found, [true, true, true, false, false, false]);
    }
}
