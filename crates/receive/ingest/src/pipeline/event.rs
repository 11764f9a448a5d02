//! An authenticated event on its way into the queue.

use std::sync::Arc;
use std::time::Duration;

use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::store::{ContentDigests, Grant};
use hookgate_message::{Fingerprint, Message, Name, ObjectDigest, Response};
use hookgate_plugin_host::delivery::{CarriedSecret, Delivery, Event};
use tokio::time::Instant;

use super::DeliveryResource;
use super::singleflight::LeaderId;
use crate::envelope::{Envelope, Flags};
use crate::spill::Lane;
use crate::tenants::{BoundTenant, SameIdPolicy, Source, TenantQuota};

/// An authenticated event on its way into the queue.
#[derive(Clone)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "the flags are independent of each other"
)]
pub(super) struct PendingEvent {
    pub(super) source: Arc<Source>,
    pub(super) delivery: Arc<Delivery>,
    pub(super) event: Event,
    pub(super) key: EventKey,
    /// The provider's account, if the source is shared.
    pub(super) account: Option<String>,
    /// Set if the account is bound.
    pub(super) recipient: Option<Recipient>,
    /// True if the event can only be spilled, and gets its tenant when it drains.
    pub(super) is_undecided: bool,
    pub(super) group: String,
    /// The digest of the event's content.
    pub(super) fingerprint: Fingerprint,
    /// The content digest in the forms that claim records store.
    pub(super) content: ContentDigests,
    /// True if the event has no id and is identified only by its content.
    pub(super) by_content: bool,
    /// True if the delivery is a new event without deduplication, because it has neither an id nor any content, or because
    /// of `repeat = "deliver"`.
    pub(super) is_single: bool,
    /// The flags that every message of this delivery carries.
    pub(super) flags: Flags,
    /// True if the signature covers the entire body.
    pub(super) is_body_signed: bool,
    pub(super) tokens: Vec<CarriedSecret>,
    /// The JSON pointers and values by which the history finds the event.
    pub(super) search_fields: Vec<(String, String)>,
    /// The sender's address, for the history.
    pub(super) sender: Option<std::net::IpAddr>,
    pub(super) response: Response,
    pub(super) ttl: Duration,
    pub(super) deadline: Instant,
    /// Set for a large or spilled event, whose message is not built from the request for each attempt.
    pub(super) prepared: Option<Arc<PreparedMessage>>,
    pub(super) _resource: DeliveryResource,
}

/// The tenant to which an event's account is bound. It may be the source's own.
#[derive(Clone)]
pub(super) struct Recipient {
    pub(super) tenant: Arc<BoundTenant>,
    /// The name under which the tenant knows the source.
    pub(super) source: Name,
}

impl Recipient {
    pub(super) fn new(tenant: Arc<BoundTenant>, source: &Source, shared_name: &Name) -> Self {
        let name = if tenant.name == source.tenant {
            &source.name
        } else {
            shared_name
        };
        Self {
            source: name.clone(),
            tenant,
        }
    }

    pub(super) fn names(&self) -> (&Name, &Name) {
        (&self.tenant.name, &self.source)
    }
}

/// Identifies an event in the record of a duplicate or a rejection.
pub(super) struct EventLabel {
    /// The `ce-id`, if the history needs it.
    pub(super) id: String,
    pub(super) recipient: Option<Recipient>,
    /// When the provider's request arrived. A test event and a recovered one have none.
    pub(super) requested_at: Option<u64>,
}

impl EventLabel {
    /// Returns the tenant and the source whose history has the event.
    pub(super) fn names<'a>(&'a self, source: &'a Source) -> (&'a Name, &'a Name) {
        self.recipient
            .as_ref()
            .map_or((&source.tenant, &source.name), Recipient::names)
    }
}

/// A message that was built before the event's claim.
pub(super) struct PreparedMessage {
    pub(super) message: Message,
    /// The digest of the body, if the queue may need a pointer to it.
    pub(super) object: Option<ObjectDigest>,
}

impl PendingEvent {
    /// Returns the tenant that the event belongs to, and the name under which that tenant knows the source.
    pub(super) fn names(&self) -> (&Name, &Name) {
        self.recipient
            .as_ref()
            .map_or((&self.source.tenant, &self.source.name), Recipient::names)
    }

    /// Returns the tenant that the event belongs to.
    pub(super) fn tenant(&self) -> &Name {
        self.names().0
    }

    /// Returns that tenant's lane in the spill.
    pub(super) fn lane(&self) -> Lane {
        Lane::new(self.names())
    }

    /// Returns the lane of the account's undecided events, and the event's group there, which is the same for any tenant.
    pub(super) fn undecided_lane(&self) -> Option<(Lane, String)> {
        let source = &self.source;
        let lane = Lane::undecided((&source.tenant, &source.name), self.account.as_ref()?);
        let ordering_key = self.event.ordering_key.as_deref();
        Some((
            lane,
            self.key.group_id(source.policy.ordering, ordering_key),
        ))
    }

    /// Returns the quota of the tenant that the event belongs to.
    pub(super) fn quota(&self) -> &TenantQuota {
        self.recipient
            .as_ref()
            .map_or(&self.source.quota, |recipient| &recipient.tenant.quota)
    }

    /// Describes the event's account for the metrics.
    pub(super) fn binding_label(&self) -> &'static str {
        match (&self.account, &self.recipient) {
            _ if self.is_undecided => "undecided",
            (_, Some(_)) => "bound",
            (Some(_), None) => "unbound",
            (None, None) => "none",
        }
    }

    /// Derives the message group from the key and the recipient.
    pub(super) fn derive_group(&mut self) {
        let ordering_key = self.event.ordering_key.as_deref();
        self.group = self.key.group_id_for_recipient(
            self.names(),
            self.source.policy.ordering,
            ordering_key,
        );
    }

    /// Returns whether the group of an earlier claim may be another tenant's, because the account's binding has changed. The
    /// events of two tenants must not share a group, even if the queue then takes a second copy.
    fn may_be_other_tenants(&self, group: &str) -> bool {
        let is_shared = || {
            group
                .split('.')
                .nth(1)
                .is_some_and(|source| source.contains('_'))
        };
        group != self.group && (self.account.is_some() || self.recipient.is_some() || is_shared())
    }

    pub(super) fn leader_id(&self) -> LeaderId<'_> {
        LeaderId {
            key: self.key.claim_key(),
            fingerprint: self.fingerprint,
        }
    }

    /// Returns the time by which the delivery is judged to be a duplicate. Time in the spill does not count.
    pub(super) fn deduplication_time(&self, now: u64) -> u64 {
        if self.flags.spilled {
            self.delivery.received_at
        } else {
            now
        }
    }

    /// Returns the send parameters for the first owner of an event.
    pub(super) fn first_grant(&self, queue: &str, now: u64) -> Grant {
        Grant {
            generation: 0,
            group: self.group.clone(),
            queue: queue.to_owned(),
            first_at: now,
            taken_over: false,
        }
    }

    pub(super) fn envelope<'a>(&'a self, grant: &'a Grant, is_late: bool) -> Envelope<'a> {
        let ready_source = self.source.state.as_ref().ok();
        let manifest = ready_source.map(|ready_source| ready_source.plugin.manifest());
        let counts = self.source.policy.same_id != SameIdPolicy::Alone || self.by_content;
        let is_foreign = self.may_be_other_tenants(&grant.group);
        let recipient = self.recipient.as_ref();
        let tenant_version = recipient.map_or_else(
            || self.source.version(),
            |recipient| recipient.tenant.version,
        );
        Envelope {
            recipient: recipient.map(Recipient::names),
            account: self.account.as_deref(),
            delivery: &self.delivery,
            event: &self.event,
            key: &self.key,
            group_id: if is_foreign {
                &self.group
            } else {
                &grant.group
            },
            plugin: manifest.map_or("", |manifest| &manifest.name),
            plugin_version: manifest.map_or("", |manifest| &manifest.version),
            generation: grant.generation,
            idempotency_key: self.key.idempotency_key(
                counts.then_some(self.fingerprint),
                grant.generation,
                self.by_content.then_some(grant.first_at),
            ),
            flags: Flags {
                possible_duplicate: is_late || is_foreign || self.flags.possible_duplicate,
                ..self.flags
            },
            signature_headers: ready_source
                .map_or(&[], |ready_source| &ready_source.signature_headers),
            kept_signatures: ready_source
                .and_then(|ready_source| ready_source.kept_signatures.as_ref()),
            unsigned: ready_source.map_or(&[], |ready_source| &ready_source.identity.unsigned),
            is_body_signed: self.is_body_signed,
            hidden_parameters: ready_source
                .map_or(&[], |ready_source| &ready_source.identity.hidden_parameters),
            tokens: &self.tokens,
            sender: self.sender,
            queue_epoch: None,
            trace: hookgate_trace::Trace::for_delivery(self.delivery.id),
            tenant_version: Some(tenant_version).filter(|version| *version > 0),
        }
    }
}
