//! Scans the tokens of a JSON document. It knows nothing about pointers.

use std::borrow::Cow;

use memchr::memchr2;

/// The document and the current read position.
pub(super) struct JsonCursor<'d> {
    pub(super) bytes: &'d [u8],
    pub(super) at: usize,
}

impl<'d> JsonCursor<'d> {
    pub(super) fn is_at_end(&self) -> bool {
        self.at == self.bytes.len()
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.bytes.get(self.at).copied()
    }

    pub(super) fn consume_byte(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    pub(super) fn skip_whitespace(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\n' | b'\r' | b'\t')) {
            self.at += 1;
        }
    }

    /// Consumes a key and its colon, and returns the unescaped key. A key with invalid escapes is returned as written.
    pub(super) fn read_key(&mut self) -> Option<Cow<'d, [u8]>> {
        let start = self.at;
        self.skip_string()?;
        let quoted_key = &self.bytes[start..self.at];
        let unquoted_key = &quoted_key[1..quoted_key.len() - 1];
        self.skip_whitespace();
        self.consume_byte(b':')?;
        if !unquoted_key.contains(&b'\\') {
            return Some(unquoted_key.into());
        }
        let unescaped_key = serde_json::from_slice::<String>(quoted_key);
        Some(unescaped_key.map_or(unquoted_key.into(), |key| key.into_bytes().into()))
    }

    /// Skips a string without validating its contents.
    pub(super) fn skip_string(&mut self) -> Option<()> {
        self.consume_byte(b'"')?;
        loop {
            let rest = self.bytes.get(self.at..)?;
            let special_index = memchr2(b'"', b'\\', rest)?;
            self.at += special_index + 1;
            if rest[special_index] == b'"' {
                return Some(());
            }
            // Skip the escaped byte, which may be a quote.
            self.peek()?;
            self.at += 1;
        }
    }

    /// Skips a value of any nesting depth.
    pub(super) fn skip_value(&mut self) -> Option<()> {
        // The closing bracket of each open container.
        let mut open_brackets: Vec<u8> = Vec::new();
        loop {
            self.skip_whitespace();
            match self.peek()? {
                b'{' => {
                    self.at += 1;
                    self.skip_whitespace();
                    if self.peek()? != b'}' {
                        open_brackets.push(b'}');
                        self.skip_key()?;
                        continue;
                    }
                    self.at += 1;
                }
                b'[' => {
                    self.at += 1;
                    self.skip_whitespace();
                    if self.peek()? != b']' {
                        open_brackets.push(b']');
                        continue;
                    }
                    self.at += 1;
                }
                b'"' => self.skip_string()?,
                b't' => self.skip_literal(b"true")?,
                b'f' => self.skip_literal(b"false")?,
                b'n' => self.skip_literal(b"null")?,
                _ => self.skip_number()?,
            }
            // After a value, close any containers that end here, then move on to the next value.
            loop {
                let Some(close) = open_brackets.last() else {
                    return Some(());
                };
                self.skip_whitespace();
                match self.peek()? {
                    b',' => {
                        self.at += 1;
                        if *close == b'}' {
                            self.skip_whitespace();
                            self.skip_key()?;
                        }
                        break;
                    }
                    byte if byte == *close => {
                        self.at += 1;
                        open_brackets.pop();
                    }
                    _ => return None,
                }
            }
        }
    }

    pub(super) fn skip_key(&mut self) -> Option<()> {
        self.skip_string()?;
        self.skip_whitespace();
        self.consume_byte(b':')
    }

    pub(super) fn skip_literal(&mut self, literal: &[u8]) -> Option<()> {
        let is_match = self.bytes[self.at..].starts_with(literal);
        is_match.then(|| self.at += literal.len())
    }

    pub(super) fn skip_number(&mut self) -> Option<()> {
        let _ = self.consume_byte(b'-');
        if self.consume_byte(b'0').is_none() {
            self.skip_digits()?;
        }
        if self.consume_byte(b'.').is_some() {
            self.skip_digits()?;
        }
        if matches!(self.peek(), Some(b'e' | b'E')) {
            self.at += 1;
            if matches!(self.peek(), Some(b'+' | b'-')) {
                self.at += 1;
            }
            self.skip_digits()?;
        }
        Some(())
    }

    pub(super) fn skip_digits(&mut self) -> Option<()> {
        let start = self.at;
        while matches!(self.peek(), Some(b'0'..=b'9')) {
            self.at += 1;
        }
        (self.at > start).then_some(())
    }
}
