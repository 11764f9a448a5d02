//! Reads the query of a request, or its form and uploaded file.

use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use multer::{Constraints, Multipart, SizeLimit};
use tokio::time::timeout;

use crate::client::{Problem, Result};
use crate::session::check_origin;

/// The maximum size of a form without its file, in bytes.
const MAX_FORM_BYTES: usize = 64 << 10;

/// The maximum size of an uploaded file, which is that of a plugin.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// The field in which the sign-in page keeps a form that was submitted after its session had ended.
pub(crate) const KEPT_FORM_FIELD: &str = "kept-form";

const FORM_TIMEOUT: Duration = Duration::from_secs(10);
const UPLOAD_TIMEOUT: Duration = Duration::from_mins(2);

/// The fields of a form or a query. Values are trimmed, their lines end with LF, and empty ones are omitted.
#[derive(Default)]
pub(crate) struct Fields {
    pairs: Vec<(String, String)>,
    /// The name and the content of the uploaded file.
    pub file: Option<(String, Bytes)>,
}

fn incomplete_form_problem() -> Problem {
    Problem::new(
        StatusCode::BAD_REQUEST,
        "the form did not arrive completely",
    )
}

impl Fields {
    /// Reads the query, or the body of a form from this origin.
    pub async fn read(request: &Parts, body: Body) -> Result<Self> {
        if request.method.is_safe() {
            return Ok(Self::parse(
                request.uri.query().unwrap_or_default().as_bytes(),
            ));
        }
        check_origin(request)?;
        // A kept form is encoded twice, which may triple its size.
        let text = timeout(FORM_TIMEOUT, to_bytes(body, 4 * MAX_FORM_BYTES))
            .await
            .map_err(|_| incomplete_form_problem())?;
        let fields = text.ok().and_then(|text| {
            let fields = Self::parse(&text);
            let size = fields.get(KEPT_FORM_FIELD).map_or(text.len(), str::len);
            (size <= MAX_FORM_BYTES).then_some(fields)
        });
        fields.ok_or_else(|| {
            Problem::new(
                StatusCode::PAYLOAD_TOO_LARGE,
                "a form must have at most 64 KiB",
            )
        })
    }

    /// Like [`Self::read`], but a form may have a file.
    pub async fn read_with_file(request: &Parts, body: Body) -> Result<Self> {
        let media_type = request.headers.get(header::CONTENT_TYPE);
        let boundary =
            media_type.and_then(|value| multer::parse_boundary(value.to_str().ok()?).ok());
        let Some(boundary) = boundary.filter(|_| !request.method.is_safe()) else {
            return Self::read(request, body).await;
        };
        check_origin(request)?;
        let limit = SizeLimit::new()
            .whole_stream(MAX_FILE_BYTES + MAX_FORM_BYTES as u64)
            .per_field(MAX_FORM_BYTES as u64)
            .for_field("file", MAX_FILE_BYTES);
        let parts = Multipart::with_constraints(
            body.into_data_stream(),
            boundary,
            Constraints::new().size_limit(limit),
        );
        match timeout(UPLOAD_TIMEOUT, Self::read_parts(parts)).await {
            Ok(Ok(fields)) => Ok(fields),
            Ok(Err(
                multer::Error::FieldSizeExceeded { .. } | multer::Error::StreamSizeExceeded { .. },
            )) => Err(Problem::new(
                StatusCode::PAYLOAD_TOO_LARGE,
                "a file must have at most 64 MiB",
            )),
            Ok(Err(_)) | Err(_) => Err(incomplete_form_problem()),
        }
    }

    async fn read_parts(mut parts: Multipart<'static>) -> multer::Result<Self> {
        let mut fields = Self::default();
        while let Some(part) = parts.next_field().await? {
            let name = part.name().unwrap_or_default().to_owned();
            match part.file_name().map(str::to_owned) {
                Some(file_name) => fields.file = Some((file_name, part.bytes().await?)),
                None => fields.push(name, &String::from_utf8_lossy(&part.bytes().await?)),
            }
        }
        Ok(fields)
    }

    pub fn parse(text: &[u8]) -> Self {
        let mut fields = Self::default();
        for (name, value) in form_urlencoded::parse(text) {
            fields.push(name.into_owned(), &value);
        }
        fields
    }

    /// Returns the fields as the body of a form.
    pub fn encode(&self) -> String {
        form_urlencoded::Serializer::new(String::new())
            .extend_pairs(&self.pairs)
            .finish()
    }

    /// Returns the form that the sign-in page has kept in these fields, if it has, and otherwise the fields themselves.
    pub fn or_kept_form(self) -> Self {
        match self.get(KEPT_FORM_FIELD) {
            Some(form) => Self::parse(form.as_bytes()),
            None => self,
        }
    }

    fn push(&mut self, name: String, value: &str) {
        // A value that was copied from a file may start with a byte order mark.
        let value = value.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        if name == "tenant" {
            // The names of tenants have no capital letters.
            self.pairs
                .extend((!value.is_empty()).then(|| (name, value.to_lowercase())));
        } else if !value.is_empty() {
            self.pairs.push((name, value.replace("\r\n", "\n")));
        }
    }

    /// Returns the values of a field that may be repeated.
    pub fn get_all(&self, name: &str) -> impl Iterator<Item = &str> {
        let pairs = self.pairs.iter();
        pairs
            .filter(move |(key, _)| key == name)
            .map(|(_, value)| value.as_str())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        let last_pair = self.pairs.iter().rfind(|(key, _)| key == name);
        last_pair.map(|(_, value)| value.as_str())
    }

    /// Returns those of the named fields that are set.
    pub fn select(&self, names: &[&'static str]) -> Vec<(&'static str, &str)> {
        names
            .iter()
            .filter_map(|name| Some((*name, self.get(name)?)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    /// Returns the size of the file that was read, or the status of the error.
    async fn upload(size: usize) -> std::result::Result<usize, StatusCode> {
        let part_head =
            b"--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.wasm\"\r\n\r\n";
        let body = [part_head, &vec![0; size][..], b"\r\n--b--\r\n"].concat();
        let request = Request::post("/")
            .header("sec-fetch-site", "same-origin")
            .header("content-type", "multipart/form-data; boundary=b");
        let (parts, body) = request.body(Body::from(body)).unwrap().into_parts();
        match Fields::read_with_file(&parts, body).await {
            Ok(fields) => Ok(fields.file.unwrap().1.len()),
            Err(problem) => Err(problem.status()),
        }
    }

    #[tokio::test]
    async fn a_form_has_at_most_64_kib_whether_or_not_the_sign_in_page_has_kept_it() {
        for (size, fits) in [(64 << 10, true), ((64 << 10) + 1, false)] {
            let form = format!("a={}", "+".repeat(size - 2));
            let kept = form_urlencoded::Serializer::new(String::from("token=a"))
                .append_pair(KEPT_FORM_FIELD, &form)
                .finish();
            for body in [form, kept] {
                let request = Request::post("/").header("sec-fetch-site", "same-origin");
                let (parts, body) = request.body(Body::from(body)).unwrap().into_parts();
                assert_eq!(Fields::read(&parts, body).await.is_ok(), fits, "{size}");
            }
        }
    }

    #[tokio::test]
    async fn a_file_has_at_most_64_mib() {
        assert_eq!(upload(64 << 20).await, Ok(64 << 20));
        assert_eq!(
            upload((64 << 20) + 1).await,
            Err(StatusCode::PAYLOAD_TOO_LARGE)
        );
    }
}
