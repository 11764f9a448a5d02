//! Reads the request that a `curl` command would send, as request inspectors and browsers copy it. Nothing is run.

use std::iter::Peekable;

use data_encoding::BASE64;
use hookgate_config::document::syntax::is_code_fence;

/// The long options that change nothing in the request and take no value.
const IGNORED_OPTIONS: [&str; 11] = [
    "--compressed",
    "--fail",
    "--globoff",
    "--http1.1",
    "--http2",
    "--include",
    "--insecure",
    "--location",
    "--show-error",
    "--silent",
    "--verbose",
];

/// The letters of the short forms of those options.
const IGNORED_LETTERS: &str = "fgikLSsv";

/// The reason why a `curl` command does not describe a request. No message quotes a value, which may be a secret.
#[derive(Debug, thiserror::Error)]
pub enum CurlError {
    /// The file ends within quotes.
    #[error("a quote is not closed")]
    OpenQuote,
    /// A shell would substitute something.
    #[error("it uses a variable or another command, whose value is unknown")]
    Substitution,
    /// An escape in `$'…'` is unknown or incomplete.
    #[error("it has an invalid escape")]
    Escape,
    /// The option is unknown, or has no value.
    #[error("the option {0} is not supported or lacks its value, so remove it")]
    Option(String),
    /// The body is given as `@FILE`.
    #[error("its body is in another file, so paste the body in single quotes instead")]
    BodyInFile,
    /// A value of `-H` has no colon.
    #[error("a header is not written as `NAME: VALUE`")]
    Header,
    /// There is no URL, or there are other arguments.
    #[error("it must have exactly one URL, and be quoted for a POSIX shell")]
    Url,
}

/// Returns the arguments, if the file is a `curl` command. Comments, a code fence and a prompt may surround it.
pub(super) fn arguments(file: &[u8]) -> Option<&str> {
    let mut text = str::from_utf8(file)
        .ok()?
        .trim_start_matches('\u{feff}')
        .trim();
    while text.starts_with('#') || is_code_fence(text) {
        text = text.split_once('\n')?.1.trim_start();
    }
    let last_line = text
        .rsplit_once('\n')
        .filter(|(_, line)| is_code_fence(line));
    let text = last_line.map_or(text, |(before, _)| before);
    let arguments = text.trim_start_matches("$ ").strip_prefix("curl")?;
    arguments
        .starts_with(char::is_whitespace)
        .then_some(arguments)
}

/// Splits text into words, as a shell does.
struct Words<'a>(Peekable<std::str::Bytes<'a>>);

impl Words<'_> {
    fn quoted_byte(&mut self) -> Result<u8, CurlError> {
        self.0.next().ok_or(CurlError::OpenQuote)
    }

    /// Reads up to `max_digits` digits.
    fn number(&mut self, radix: u32, max_digits: usize) -> Result<u32, CurlError> {
        let digits = std::iter::from_fn(|| {
            let digit = char::from(*self.0.peek()?).to_digit(radix)?;
            self.0.next().map(|_| digit)
        });
        let number = digits
            .take(max_digits)
            .reduce(|sum, digit| sum * radix + digit);
        number.ok_or(CurlError::Escape)
    }

    /// Reads what follows a backslash in `$'…'`.
    fn escape(&mut self, word: &mut Vec<u8>) -> Result<(), CurlError> {
        let to_byte = |number| u8::try_from(number).map_err(|_| CurlError::Escape);
        if self.0.peek().is_some_and(u8::is_ascii_digit) {
            word.push(to_byte(self.number(8, 3)?)?);
            return Ok(());
        }
        match self.quoted_byte()? {
            b'n' => word.push(b'\n'),
            b'r' => word.push(b'\r'),
            b't' => word.push(b'\t'),
            b'x' => word.push(to_byte(self.number(16, 2)?)?),
            b'u' => {
                let character = char::from_u32(self.number(16, 4)?).ok_or(CurlError::Escape)?;
                word.extend(character.encode_utf8(&mut [0; 4]).bytes());
            }
            byte @ (b'\\' | b'\'' | b'"') => word.push(byte),
            _ => return Err(CurlError::Escape),
        }
        Ok(())
    }

    fn single_quoted(&mut self, has_escapes: bool, word: &mut Vec<u8>) -> Result<(), CurlError> {
        loop {
            match self.quoted_byte()? {
                b'\'' => return Ok(()),
                b'\\' if has_escapes => self.escape(word)?,
                byte => word.push(byte),
            }
        }
    }

    /// Returns a byte outside single quotes, unless it starts a substitution.
    fn literal(&mut self, byte: u8) -> Result<u8, CurlError> {
        let starts_name = |next: &u8| next.is_ascii_alphanumeric() || b"_({".contains(next);
        if byte == b'`' || (byte == b'$' && self.0.peek().is_some_and(starts_name)) {
            return Err(CurlError::Substitution);
        }
        Ok(byte)
    }

    fn double_quoted(&mut self, word: &mut Vec<u8>) -> Result<(), CurlError> {
        loop {
            match self.quoted_byte()? {
                b'"' => return Ok(()),
                b'\\' => match self.quoted_byte()? {
                    b'\n' => {}
                    byte @ (b'"' | b'\\' | b'$' | b'`') => word.push(byte),
                    byte => word.extend([b'\\', byte]),
                },
                byte => word.push(self.literal(byte)?),
            }
        }
    }

    fn split(mut self) -> Result<Vec<Vec<u8>>, CurlError> {
        let mut words = Vec::new();
        let mut word = None::<Vec<u8>>;
        while let Some(byte) = self.0.next() {
            match byte {
                _ if byte.is_ascii_whitespace() => words.extend(word.take()),
                b'#' if word.is_none() => _ = self.0.find(|byte| *byte == b'\n'),
                // A continued line can have blanks after its backslash, once it has been pasted.
                b'\\' if word.is_none() && self.0.peek().is_some_and(u8::is_ascii_whitespace) => {}
                b'\\' => {
                    self.0.next_if_eq(&b'\r');
                    let escaped = self.0.next().filter(|byte| *byte != b'\n');
                    word.get_or_insert_default().extend(escaped);
                }
                b'\'' => self.single_quoted(false, word.get_or_insert_default())?,
                b'$' if self.0.next_if_eq(&b'\'').is_some() => {
                    self.single_quoted(true, word.get_or_insert_default())?;
                }
                b'"' => self.double_quoted(word.get_or_insert_default())?,
                _ => word.get_or_insert_default().push(self.literal(byte)?),
            }
        }
        words.extend(word);
        Ok(words)
    }
}

/// The parts of a request that the arguments give.
#[derive(Default)]
struct CurlRequest {
    method: Option<String>,
    urls: Vec<String>,
    headers: Vec<(String, String)>,
    body: Option<Vec<u8>>,
    is_json: bool,
}

impl CurlRequest {
    fn set(&mut self, option: &str, value: Vec<u8>) -> Result<(), CurlError> {
        let text = String::from_utf8_lossy(&value).into_owned();
        match option {
            "-X" | "--request" => self.method = Some(text),
            "--url" => self.urls.push(text),
            "-H" | "--header" => {
                // `NAME;` sends an empty header.
                let header = text
                    .split_once(':')
                    .or(text.strip_suffix(';').zip(Some("")));
                let (name, value) = header.ok_or(CurlError::Header)?;
                self.headers.push((name.into(), value.trim().into()));
            }
            "-A" | "--user-agent" => self.headers.push(("User-Agent".into(), text)),
            "-b" | "--cookie" => self.headers.push(("Cookie".into(), text)),
            "-u" | "--user" => {
                let credentials = format!("Basic {}", BASE64.encode(&value));
                self.headers.push(("Authorization".into(), credentials));
            }
            "-d" | "--data" | "--data-ascii" | "--data-binary" | "--data-raw" | "--json" => {
                if option != "--data-raw" && value.starts_with(b"@") {
                    return Err(CurlError::BodyInFile);
                }
                self.is_json = option == "--json";
                let separator: &[u8] = if self.is_json { b"" } else { b"&" };
                self.body = Some(match self.body.take() {
                    Some(earlier) => [earlier, value].join(separator),
                    None => value,
                });
            }
            _ => return Err(CurlError::Option(option.into())),
        }
        Ok(())
    }

    fn into_http(mut self) -> Result<Vec<u8>, CurlError> {
        let [url] = &self.urls[..] else {
            return Err(CurlError::Url);
        };
        let url = url.split('#').next().unwrap_or_default();
        let address = url.split_once("://").map_or(url, |(_, rest)| rest);
        let target = address
            .find(['/', '?'])
            .map_or("", |start| &address[start..]);
        let target = target.strip_prefix('/').unwrap_or(target);
        let has_type = |(name, _): &(String, String)| name.eq_ignore_ascii_case("content-type");
        if self.body.is_some() && !self.headers.iter().any(has_type) {
            let subtype = if self.is_json {
                "json"
            } else {
                "x-www-form-urlencoded"
            };
            self.headers
                .push(("Content-Type".into(), format!("application/{subtype}")));
        }
        let default_method = if self.body.is_some() { "POST" } else { "GET" };
        let method = self.method.as_deref().unwrap_or(default_method);
        let mut head = format!("{method} /{target} HTTP/1.1\r\n");
        for (name, value) in &self.headers {
            head.extend([name.as_str(), ": ", value, "\r\n"]);
        }
        Ok([head.as_bytes(), b"\r\n", &self.body.unwrap_or_default()].concat())
    }
}

/// Converts the arguments of `curl` to an HTTP/1.1 request.
pub(super) fn to_http(arguments: &str) -> Result<Vec<u8>, CurlError> {
    let mut request = CurlRequest::default();
    let mut words = Words(arguments.bytes().peekable()).split()?.into_iter();
    while let Some(word) = words.next() {
        let text = String::from_utf8_lossy(&word);
        let Some(letters) = text.strip_prefix('-') else {
            request.urls.push(text.into_owned());
            continue;
        };
        // Short options can be combined, and the last one's value can follow directly, as in `-sXPOST`.
        let mut letters = letters
            .trim_start_matches(|c| IGNORED_LETTERS.contains(c))
            .chars();
        let (option, attached) = match letters.next() {
            None => continue,
            Some('-') if IGNORED_OPTIONS.contains(&&*text) => continue,
            Some('-') => text
                .split_once('=')
                .map_or((text.to_string(), ""), |(name, value)| (name.into(), value)),
            Some(letter) => (format!("-{letter}"), letters.as_str()),
        };
        let value = if attached.is_empty() {
            words.next()
        } else {
            Some(attached.into())
        };
        request.set(
            &option,
            value.ok_or_else(|| CurlError::Option(option.clone()))?,
        )?;
    }
    request.into_http()
}

#[cfg(test)]
mod tests {
    use crate::discover::CapturedRequest;

    fn parse(text: &str) -> Result<CapturedRequest, String> {
        CapturedRequest::parse(text.as_bytes()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_command_gives_the_request_that_curl_would_send() {
        let expected = parse("POST /a?b=c HTTP/1.1\nX-Sig: d\nContent-Type: application/json\n\n{\"it's\":\n\"\\u00fc ü$\"}").unwrap();
        for command in [
            "curl -X 'POST' 'https://h.test/a?b=c' -H 'X-Sig: d' -H 'Content-Type: application/json' -d '{\"it'\\''s\":\n\"\\u00fc ü$\"}'",
            r#"curl 'https://h.test/a?b=c#e' -H X-Sig:d --json $'{"it\'s":\n"\\u00fc \u00fc\044"}' --compressed"#,
            r#"$ curl -sSXPOST --url h.test:80/a?b=c --header "X-Sig: d" --json $'{"it\x27s":\n"\\u00fc \xc3\xbc$"}' # Sent today"#,
            "\u{feff}```sh\r\n# Copied\r\ncurl -L \\\r\n  'http://h.test/a?b=c' \\ \r\n  -H 'X-Sig: d' \\\n  --json \"{\\\"it's\\\":\n\\\"\\u00fc ü\\$\\\"}\"\r\n```\r\n",
        ] {
            assert_eq!(parse(command).as_ref(), Ok(&expected), "{command}");
        }
        assert_eq!(
            parse("curl h.test -u a:b -d c=1 --data-raw @d"),
            parse(
                "POST / HTTP/1.1\nAuthorization: Basic YTpi\nContent-Type: application/x-www-form-urlencoded\n\nc=1&@d"
            )
        );
    }

    #[test]
    fn a_command_whose_request_is_unknown_is_rejected_without_its_values() {
        for (arguments, expected) in [
            ("h.test -d 'hush", "not closed"),
            ("h.test -H \"X-Sig: $hush\"", "variable"),
            ("h.test -d $'\\qhush'", "escape"),
            ("h.test --data-binary @hush", "another file"),
            ("h.test -Fhush=1", "the option -F "),
            ("h.test --form=hush", "the option --form "),
            ("h.test -H hush", "NAME: VALUE"),
            ("h.test ^\n -d hush", "exactly one URL"),
        ] {
            let error = parse(&format!("curl {arguments}")).unwrap_err();
            assert!(
                error.contains(expected) && !error.contains("hush"),
                "{error}"
            );
        }
    }
}
