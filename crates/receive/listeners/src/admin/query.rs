//! Parses the query parameters of admin requests.

use std::str::FromStr;

use percent_encoding::percent_decode_str;

/// The query string of a request, without the leading `?`.
#[derive(Clone, Copy)]
pub(super) struct Query<'a>(pub &'a str);

impl Query<'_> {
    /// Decodes and parses the first parameter called `name`. Returns `None` if it is missing or is not a valid `T`.
    pub(super) fn get<T: FromStr>(self, name: &str) -> Option<T> {
        let mut pairs = self.0.split('&').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(found, _)| *found == name)?;
        percent_decode_str(value).decode_utf8_lossy().parse().ok()
    }
}
