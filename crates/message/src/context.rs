//! The `hookgate` attribute: what a message tells of its delivery beside what CloudEvents has a place for.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::body::Encoding;

/// The version of the JSON. A consumer that knows an older one cannot rely on what it reads.
pub const CONTEXT_VERSION: u32 = 1;

/// Flag: the same event may have been sent before, and the broker does not know; or nobody can tell this event from an
/// earlier one.
pub const POSSIBLE_DUPLICATE: &str = "possible-duplicate";
/// Flag: the provider's id was that of an event with another content before.
pub const SAME_ID: &str = "same-id";
/// Flag: the content came under another id minutes before, and the signature covers neither id.
pub const SAME_CONTENT: &str = "same-content";
/// Flag: there were more headers than the message has room for.
pub const HEADERS_CUT: &str = "headers-cut";

/// The attribute's JSON. Keys that are not known are passed over when it is read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Context<'a> {
    /// The version of this JSON: [`CONTEXT_VERSION`].
    pub v: u32,
    /// The encoding of the message's body.
    pub encoding: Encoding,
    /// When the delivery's head arrived, in ms since 1970.
    pub received_at: u64,
    /// The gateway's own id of the delivery.
    pub delivery: Uuid,
    /// The plugin that authenticated it.
    #[serde(borrow)]
    pub plugin: Plugin<'a>,
    /// 0, or higher after a second message was asked for.
    pub generation: u32,
    /// By what consumers do the event once: the same for every copy, another for everything else, events under one id
    /// included. Empty in messages of release 0.1.0; see [`Received::effect`](crate::Received::effect).
    #[serde(borrow, skip_serializing_if = "str::is_empty", default)]
    pub effect: Cow<'a, str>,
    /// The provider's place of the event in an order.
    #[serde(borrow, skip_serializing_if = "Option::is_none", default)]
    pub sequence: Option<Cow<'a, str>>,
    /// The provider's id, as it was sent.
    #[serde(borrow, skip_serializing_if = "Option::is_none", default)]
    pub id: Option<Cow<'a, str>>,
    /// The parts that the signature does not cover: `id`, `type`, `ordering`, parts of the `body`.
    #[serde(borrow, skip_serializing_if = "Vec::is_empty", default)]
    pub unsigned: Vec<Cow<'a, str>>,
    /// The request's method, where it is not POST.
    #[serde(borrow, skip_serializing_if = "Option::is_none", default)]
    pub method: Option<Cow<'a, str>>,
    /// The rest of the path after the source's name, with its `/`.
    #[serde(borrow, skip_serializing_if = "str::is_empty", default)]
    pub path: Cow<'a, str>,
    /// The query, without its `?`, tokens masked.
    #[serde(borrow, skip_serializing_if = "Option::is_none", default)]
    pub query: Option<Cow<'a, str>>,
    /// Name and value of each header that travels, in their order.
    #[serde(borrow, skip_serializing_if = "Vec::is_empty", default)]
    pub headers: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// [`POSSIBLE_DUPLICATE`], [`SAME_ID`], [`SAME_CONTENT`], [`HEADERS_CUT`].
    #[serde(borrow, skip_serializing_if = "Vec::is_empty", default)]
    pub flags: Vec<Cow<'a, str>>,
}

/// A plugin's name, which is the provider's, and its version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plugin<'a> {
    /// The name.
    #[serde(borrow)]
    pub name: Cow<'a, str>,
    /// The version.
    #[serde(borrow)]
    pub version: Cow<'a, str>,
}

impl Context<'_> {
    /// Returns it without borrowing from its message.
    pub fn into_owned(self) -> Context<'static> {
        let own = |text: Cow<'_, str>| Cow::Owned(text.into_owned());
        let headers = self.headers.into_iter();
        Context {
            v: self.v,
            encoding: self.encoding,
            received_at: self.received_at,
            delivery: self.delivery,
            plugin: Plugin {
                name: own(self.plugin.name),
                version: own(self.plugin.version),
            },
            generation: self.generation,
            effect: own(self.effect),
            sequence: self.sequence.map(own),
            id: self.id.map(own),
            unsigned: self.unsigned.into_iter().map(own).collect(),
            method: self.method.map(own),
            path: own(self.path),
            query: self.query.map(own),
            headers: headers
                .map(|(name, value)| (own(name), own(value)))
                .collect(),
            flags: self.flags.into_iter().map(own).collect(),
        }
    }

    /// Returns whether the message carries this flag.
    pub fn has_flag(&self, flag: &str) -> bool {
        self.flags.iter().any(|found| found == flag)
    }
}
