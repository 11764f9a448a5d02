//! Finds the addresses in a destination's settings, and hides the credentials that they may contain.

use std::collections::BTreeMap;

use http::Uri;

use crate::schema::api::HIDDEN;
use crate::schema::credentials::OAuth2Client;
use crate::schema::destination::DestinationSettings;

impl DestinationSettings {
    /// Returns whether `transform` names anything but a built-in transform.
    pub fn has_transform_file(&self) -> bool {
        !matches!(self.transform.as_deref(), None | Some("redact" | "split"))
    }

    /// Returns the values that decide where the secrets are sent.
    pub fn addresses(&self) -> Vec<Option<&str>> {
        let path = self
            .template
            .as_ref()
            .and_then(|template| template.path.as_deref());
        let brokers = self
            .kafka
            .iter()
            .flat_map(|kafka| kafka.brokers.iter().flatten());
        let urls = self.urls().into_iter().map(|(_, url)| url);
        urls.chain([path])
            .chain(brokers.map(|broker| Some(broker.as_str())))
            .collect()
    }

    /// Returns the URLs, headers and parameters, in which there may be credentials, each with the path of its field.
    fn sensitive_fields(&mut self) -> Vec<SensitiveField<'_>> {
        let mut fields = request_fields(
            "",
            self.url.as_mut(),
            self.headers.as_mut(),
            self.oauth2.as_mut(),
        );
        if let Some(refetch) = &mut self.refetch {
            fields.extend(request_fields(
                "refetch.",
                refetch.url.as_mut(),
                refetch.headers.as_mut(),
                refetch.oauth2.as_mut(),
            ));
        }
        if let Some(template) = &mut self.template {
            let path = template.path.as_mut();
            fields.extend(path.map(|path| ("template.path".into(), FieldKind::Path, path)));
            fields.extend(value_fields("template.headers", template.headers.as_mut()));
        }
        fields
    }

    /// Removes the parts of URLs, and the values of headers and parameters, in which a file may have credentials.
    pub fn hide_credentials(&mut self) {
        for (_, kind, value) in self.sensitive_fields() {
            let origin = origin(value).filter(|_| kind == FieldKind::Url);
            *value = origin.unwrap_or_else(|| HIDDEN.into());
        }
    }

    /// Like [`Self::hide_credentials`], with placeholders that [`Self::unmask_credentials`] recognizes.
    pub fn mask_credentials(&mut self) {
        for (_, kind, value) in self.sensitive_fields() {
            *value = kind.masked(value);
        }
    }

    /// Returns whether any field has a placeholder.
    pub fn has_masked_credentials(&self) -> bool {
        let mut settings = self.clone();
        let mut fields = settings.sensitive_fields().into_iter();
        fields.any(|(_, kind, value)| kind.is_placeholder(value))
    }

    /// Replaces each placeholder by the value that `stored` has in the same field. Like a secret, a header does not follow
    /// a changed address. The error is the path of a field whose value must be sent again.
    pub fn unmask_credentials(&mut self, mut stored: Self) -> Result<(), String> {
        let stored_fields = stored.sensitive_fields();
        let mut kept_value = None;
        for (field, kind, value) in self.sensitive_fields() {
            if !kind.is_placeholder(value) {
                continue;
            }
            let mut candidates = stored_fields.iter();
            let (.., stored_value) = candidates
                .find(|(other, _, old)| *other == field && kind.masked(old) == value.trim())
                .ok_or_else(|| field.clone())?;
            value.clone_from(stored_value);
            if kind != FieldKind::Url {
                kept_value = Some(field);
            }
        }
        kept_value
            .filter(|_| self.addresses() != stored.addresses())
            .map_or(Ok(()), Err)
    }

    /// Returns the URLs that the worker calls, each with the path of its field.
    pub fn urls(&self) -> [(&'static str, Option<&str>); 5] {
        let refetch = self.refetch.as_ref();
        let token_url = self
            .oauth2
            .as_ref()
            .and_then(|client| client.token_url.as_deref());
        [
            ("url", self.url.as_deref()),
            ("oauth2.token_url", token_url),
            ("queue", self.queue.as_deref()),
            (
                "refetch.url",
                refetch.and_then(|refetch| refetch.url.as_deref()),
            ),
            (
                "refetch.oauth2.token_url",
                refetch.and_then(|refetch| refetch.oauth2.as_ref()?.token_url.as_deref()),
            ),
        ]
    }
}

/// Stands for a value that a token may not read.
const PLACEHOLDER: &str = "***";

/// The path, the kind and the value of a field.
type SensitiveField<'a> = (String, FieldKind, &'a mut String);

#[derive(Clone, Copy, PartialEq, Eq)]
enum FieldKind {
    Url,
    Path,
    Value,
}

impl FieldKind {
    /// The result is valid in the same field, so that a preview can use it.
    fn masked(self, value: &str) -> String {
        match (self, origin(value)) {
            (Self::Url, Some(origin))
                if origin.trim_end_matches('/') == value.trim().trim_end_matches('/') =>
            {
                value.into()
            }
            (Self::Url, Some(origin)) => origin + PLACEHOLDER,
            (Self::Path, _) => format!("/{PLACEHOLDER}"),
            (Self::Url | Self::Value, _) => PLACEHOLDER.into(),
        }
    }

    /// A placeholder to which a user has added text also counts, because that is never the intended value.
    fn is_placeholder(self, value: &str) -> bool {
        value.trim() == PLACEHOLDER
            || (self != Self::Value && value.contains(&format!("/{PLACEHOLDER}")))
    }
}

fn value_fields<'a>(
    table: &str,
    values: Option<&'a mut BTreeMap<String, String>>,
) -> Vec<SensitiveField<'a>> {
    let values = values.into_iter().flatten();
    values
        .map(|(name, value)| (format!("{table}.{name}"), FieldKind::Value, value))
        .collect()
}

fn request_fields<'a>(
    prefix: &str,
    url: Option<&'a mut String>,
    headers: Option<&'a mut BTreeMap<String, String>>,
    client: Option<&'a mut OAuth2Client>,
) -> Vec<SensitiveField<'a>> {
    let url_field =
        |name, url: Option<&'a mut String>| Some((format!("{prefix}{name}"), FieldKind::Url, url?));
    let mut fields = value_fields(&format!("{prefix}headers"), headers);
    fields.extend(url_field("url", url));
    if let Some(client) = client {
        fields.extend(url_field("oauth2.token_url", client.token_url.as_mut()));
        fields.extend(value_fields(
            &format!("{prefix}oauth2.parameters"),
            client.parameters.as_mut(),
        ));
    }
    fields
}

/// Returns the scheme, host and port of a URL whose path may be a template, or `None` for a secret reference.
fn origin(url: &str) -> Option<String> {
    let (scheme, rest) = url.trim().split_once("://")?;
    let start = format!("{scheme}://{}/", rest.split(['/', '?', '#']).next()?);
    let uri = start.parse::<Uri>().ok()?;
    let address = uri.authority()?.as_str().rsplit('@').next()?;
    Some(format!("{}://{address}/", uri.scheme_str()?))
}
