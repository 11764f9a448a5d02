//! The parameters of an operator's request.

use std::str::FromStr;

use percent_encoding::percent_decode_str;

/// A request's query, without its `?`.
#[derive(Clone, Copy)]
pub(super) struct Query<'a>(pub &'a str);

impl Query<'_> {
    /// Returns the first value of that name, decoded; `None` where there is none, or it is no `T`.
    pub(super) fn get<T: FromStr>(self, name: &str) -> Option<T> {
        let mut pairs = self.0.split('&').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(found, _)| *found == name)?;
        percent_decode_str(value).decode_utf8_lossy().parse().ok()
    }
}
