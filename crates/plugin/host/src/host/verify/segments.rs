//! Resolves the segments that a plugin names as the signed message into bytes.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;

use super::keys;
use crate::crypto::{Hash, Key, MessagePart};
use crate::delivery::Delivery;
use crate::encoding::Encoding;
use crate::host::{CallContext, FUEL_PER_ITEM, charge_fuel, external_url, rejection_fault, wit};
use crate::{PluginFault, SourceSetup};

/// The data that message segments are resolved from. It is held through shared handles, so that the store can be
/// borrowed mutably to charge fuel.
pub(crate) struct SegmentInputs {
    pub(super) delivery: Arc<Delivery>,
    body: Bytes,
    pub(super) setup: Arc<SourceSetup>,
    url: Option<String>,
}

impl SegmentInputs {
    /// Collects the inputs for `message`. The external URL is built only if the message uses it.
    pub(in crate::host) fn new(context: &CallContext<'_>, message: &[wit::Segment]) -> Self {
        let call_state = context.data();
        let is_url = |segment: &wit::Segment| matches!(segment, wit::Segment::ExternalUrl);
        let url = message.iter().any(is_url).then(|| external_url(call_state));
        Self {
            delivery: Arc::clone(&call_state.delivery),
            body: call_state.signed_body().clone(),
            setup: Arc::clone(&call_state.setup),
            url: url.flatten(),
        }
    }

    /// Resolves the segments of `message`. Fuel for the segments and for any digests of the body is charged first.
    pub(in crate::host) fn resolve_segments<'a>(
        &'a self,
        context: &mut CallContext<'_>,
        message: &'a [wit::Segment],
        secret: Option<&str>,
    ) -> wasmtime::Result<Vec<ResolvedSegment<'a>>> {
        let body_digest_count = message
            .iter()
            .filter(|s| matches!(s, wit::Segment::BodyDigest(_)))
            .count();
        let bytes = body_digest_count.saturating_mul(self.body.len());
        charge_fuel(context, bytes.saturating_add(message.len() * FUEL_PER_ITEM))?;
        let resolved_segments = message
            .iter()
            .map(|segment| self.resolve_segment(segment, secret));
        Ok(resolved_segments.collect::<Result<_, PluginFault>>()?)
    }

    fn resolve_segment<'a>(
        &'a self,
        segment: &'a wit::Segment,
        secret: Option<&str>,
    ) -> Result<ResolvedSegment<'a>, PluginFault> {
        let bytes = |bytes: &'a [u8]| Ok(ResolvedSegment::Bytes(bytes.into()));
        match segment {
            wit::Segment::Literal(literal) => bytes(literal),
            wit::Segment::Body => bytes(&self.body),
            wit::Segment::BodyDigest(digest) => {
                let encoding = Encoding::from(digest.encoding);
                let digest = Hash::from(digest.algorithm).digest_pieces([&*self.body]);
                Ok(ResolvedSegment::Bytes(encoding.encode(&digest).into()))
            }
            wit::Segment::Method => bytes(self.delivery.method.as_str().as_bytes()),
            wit::Segment::Target => bytes(self.delivery.target.as_bytes()),
            wit::Segment::ExternalUrl => {
                let no_url_message =
                    "the message includes the external URL, but the source has no `public_url`";
                bytes(
                    self.url
                        .as_deref()
                        .ok_or_else(|| rejection_fault(no_url_message.into()))?
                        .as_bytes(),
                )
            }
            wit::Segment::Secret(name) if Some(name.as_str()) == secret => {
                Ok(ResolvedSegment::ThisKey)
            }
            wit::Segment::Secret(name) => keys(&self.setup, name)?
                .first()
                .map(ResolvedSegment::Key)
                .ok_or_else(|| rejection_fault(format!("the secret {name:?} has no value"))),
        }
    }
}

/// A message segment that has been resolved to bytes or to a key.
pub(crate) enum ResolvedSegment<'a> {
    Bytes(Cow<'a, [u8]>),
    ThisKey,
    Key(&'a Key),
}

impl ResolvedSegment<'_> {
    pub(in crate::host) fn length(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::ThisKey | Self::Key(_) => 0,
        }
    }

    pub(super) fn as_message_part(&self) -> MessagePart<'_> {
        match self {
            Self::Bytes(bytes) => MessagePart::Bytes(bytes),
            Self::ThisKey => MessagePart::ThisKey,
            Self::Key(key) => MessagePart::Key(key),
        }
    }
}
