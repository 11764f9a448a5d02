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

    pub(super) fn take(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    pub(super) fn space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\n' | b'\r' | b'\t')) {
            self.at += 1;
        }
    }

    /// Consumes a key and its colon, and returns the unescaped key. A key with invalid escapes is returned as written.
    pub(super) fn key(&mut self) -> Option<Cow<'d, [u8]>> {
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

    /// Skips a string without validating its contents.
    pub(super) fn string(&mut self) -> Option<()> {
        self.take(b'"')?;
        loop {
            let rest = self.bytes.get(self.at..)?;
            let found = memchr2(b'"', b'\\', rest)?;
            self.at += found + 1;
            if rest[found] == b'"' {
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
            // After a value, close any containers that end here, then move on to the next value.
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

    pub(super) fn skip_key(&mut self) -> Option<()> {
        self.string()?;
        self.space();
        self.take(b':')
    }

    pub(super) fn literal(&mut self, literal: &[u8]) -> Option<()> {
        let is_match = self.bytes[self.at..].starts_with(literal);
        is_match.then(|| self.at += literal.len())
    }

    pub(super) fn number(&mut self) -> Option<()> {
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

    pub(super) fn digits(&mut self) -> Option<()> {
        let start = self.at;
        while matches!(self.peek(), Some(b'0'..=b'9')) {
            self.at += 1;
        }
        (self.at > start).then_some(())
    }
}
