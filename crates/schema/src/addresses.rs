//! Finds the addresses in a destination's settings, and hides the credentials that they may contain.

use std::collections::BTreeMap;

use http::Uri;

use crate::api::HIDDEN;
use crate::credentials::OAuth2Client;
use crate::destination::DestinationSettings;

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

    /// Removes the parts of URLs, and the values of headers and parameters, in which a file may have credentials.
    pub fn hide_credentials(&mut self) {
        hide_urls(self.url.as_mut(), self.oauth2.as_mut());
        let mut values: Vec<_> = self
            .headers
            .iter_mut()
            .flat_map(BTreeMap::values_mut)
            .collect();
        if let Some(refetch) = &mut self.refetch {
            hide_urls(refetch.url.as_mut(), refetch.oauth2.as_mut());
            values.extend(refetch.headers.iter_mut().flat_map(BTreeMap::values_mut));
        }
        if let Some(template) = &mut self.template {
            values.extend(template.path.as_mut());
            values.extend(template.headers.iter_mut().flat_map(BTreeMap::values_mut));
        }
        for value in values {
            *value = HIDDEN.into();
        }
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

fn hide_urls(url: Option<&mut String>, client: Option<&mut OAuth2Client>) {
    let token_url = client.and_then(|client| {
        for value in client.parameters.iter_mut().flat_map(BTreeMap::values_mut) {
            *value = HIDDEN.into();
        }
        client.token_url.as_mut()
    });
    for url in [url, token_url].into_iter().flatten() {
        *url = origin(url).unwrap_or_else(|| HIDDEN.into());
    }
}

/// Returns the scheme, host and port of a URL whose path may be a template, or `None` for a secret reference.
fn origin(url: &str) -> Option<String> {
    let (scheme, rest) = url.trim().split_once("://")?;
    let start = format!("{scheme}://{}/", rest.split(['/', '?', '#']).next()?);
    let uri = start.parse::<Uri>().ok()?;
    let address = uri.authority()?.as_str().rsplit('@').next()?;
    Some(format!("{}://{address}/", uri.scheme_str()?))
}
