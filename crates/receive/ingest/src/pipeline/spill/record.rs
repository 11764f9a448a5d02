//! The stored form of a spilled event: its finished message and its identity.
//!
//! The first line is `hookgate-spill VERSION DIGEST`, with the SHA-256 of everything after that line. The second line is JSON, and
//! the rest is the message's body. A record has all that its claim depends on, so it can be drained after its source has been
//! changed or removed. Version 2 is that of undecided events, which adds `undecided_account`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use hookgate_config::schema::Ordering;
use hookgate_interfaces::Backend;
use hookgate_interfaces::identity::EventKey;
use hookgate_interfaces::store::ContentDigests;
use hookgate_message::{EventId, Fingerprint, Identity, Message, Name, Response};
use hookgate_payloads::sha256_hex;
use hookgate_plugin_host::delivery::{Delivery, Event};
use hookgate_process::clock::millis;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use uuid::Uuid;

use crate::envelope::Flags;
use crate::pipeline::Gateway;
use crate::pipeline::event::{PendingEvent, Recipient};
use crate::spill::Lane;
use crate::tenants::{
    BoundTenant, ClaimOutage, InFlightPolicy, NoEventId, RepeatPolicy, SameIdPolicy, Source,
    SourceHistory, SourcePolicy, TenantQuota, UnavailableSource,
};

const MAGIC: &str = "hookgate-spill";
const DECIDED_VERSION: u32 = 1;
const UNDECIDED_VERSION: u32 = 2;

/// The time limit for one attempt to queue a spilled event.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// The minimum time by which a claim outlives its message and the provider's retries, in milliseconds.
const CLAIM_MARGIN_MS: u64 = 24 * 60 * 60 * 1000;

/// The reason why an object cannot be drained.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RecordFault {
    Damaged,
    /// A later release has written it.
    Newer,
    /// The event is undecided, and cannot be given to its tenant yet.
    Waiting,
}

#[derive(Serialize, Deserialize)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "the flags are independent of each other"
)]
pub(super) struct SpillRecord {
    message: Message,
    body_size: usize,
    delivery: Uuid,
    received_at: u64,
    id: String,
    /// Whether the content is part of the event key.
    is_distinct: bool,
    /// Whether the id identifies the event regardless of its content.
    is_id_alone: bool,
    by_content: bool,
    is_single: bool,
    /// Whether the event may already have been sent without a claim.
    possible_duplicate: bool,
    content: String,
    content_of_version_1: Option<String>,
    ordering: Ordering,
    ordering_key: Option<String>,
    response: Response,
    is_plugin_response: bool,
    search_fields: Vec<(String, String)>,
    ttl_ms: u64,
    redelivery_after_ms: Option<u64>,
    /// The account, if the event gets its tenant only when it drains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecided_account: Option<String>,
}

pub(super) fn encode(pending: &PendingEvent) -> Bytes {
    let policy = &pending.source.policy;
    let identity = pending.key.identity();
    let (Identity::Id(id) | Identity::Distinct(id, _)) = identity;
    let record = SpillRecord {
        message: pending.first_message(),
        body_size: pending.delivery.body.len(),
        delivery: pending.delivery.id,
        received_at: pending.delivery.received_at,
        id: id.as_str().to_owned(),
        is_distinct: matches!(identity, Identity::Distinct(..)),
        is_id_alone: policy.same_id == SameIdPolicy::Alone,
        by_content: pending.by_content,
        is_single: pending.is_single,
        possible_duplicate: pending.flags.possible_duplicate,
        content: pending.content.digest.clone(),
        content_of_version_1: pending.content.version_1.clone(),
        ordering: policy.ordering,
        ordering_key: pending.event.ordering_key.clone(),
        response: pending.response.clone(),
        is_plugin_response: pending.event.response.is_some(),
        search_fields: pending.search_fields.clone(),
        ttl_ms: millis(pending.ttl),
        redelivery_after_ms: policy.redelivery_after.map(millis),
        undecided_account: pending.account.clone().filter(|_| pending.is_undecided),
    };
    let version = if pending.is_undecided {
        UNDECIDED_VERSION
    } else {
        DECIDED_VERSION
    };
    let first_line = |digest: &str| format!("{MAGIC} {version} {digest:64}\n").into_bytes();
    let mut bytes = first_line("");
    let start = bytes.len();
    // Writing strings and numbers to a `Vec` cannot fail.
    let _ = serde_json::to_writer(&mut bytes, &record);
    bytes.push(b'\n');
    bytes.extend_from_slice(&record.message.body);
    let first_line = first_line(&sha256_hex(&bytes[start..]));
    bytes[..start].copy_from_slice(&first_line);
    bytes.into()
}

/// Returns whether an object of the spill does not match its digest.
pub fn is_damaged_spill(object: Bytes) -> bool {
    matches!(SpillRecord::decode(object), Err(RecordFault::Damaged))
}

fn take_line(bytes: &mut Bytes) -> Result<Bytes, RecordFault> {
    Ok(bytes.split_to(
        bytes
            .iter()
            .position(|byte| *byte == b'\n')
            .ok_or(RecordFault::Damaged)?
            + 1,
    ))
}

/// Returns the source that has the claims of a lane's events, and their recipient if that source is shared.
fn owner_and_recipient(
    Lane { tenant, source, .. }: Lane,
    quota: &Arc<TenantQuota>,
) -> ((Name, Name), Option<Recipient>) {
    let Some(owner) = Name::split_shared(source.as_str()) else {
        return ((tenant, source), None);
    };
    let tenant = Arc::new(BoundTenant::without_accounts(tenant, Arc::clone(quota), 0));
    (owner, Some(Recipient { tenant, source }))
}

impl SpillRecord {
    pub(super) fn decode(mut bytes: Bytes) -> Result<Self, RecordFault> {
        let line = take_line(&mut bytes)?;
        let mut words = str::from_utf8(&line)
            .unwrap_or_default()
            .split_ascii_whitespace();
        match (
            words.next(),
            words.next().and_then(|word| word.parse().ok()),
            words.next(),
        ) {
            (Some(MAGIC), Some(DECIDED_VERSION | UNDECIDED_VERSION), Some(digest))
                if digest == sha256_hex(&bytes) => {}
            (Some(MAGIC), Some(version), _) if version > UNDECIDED_VERSION => {
                return Err(RecordFault::Newer);
            }
            _ => return Err(RecordFault::Damaged),
        }
        let mut record: Self =
            serde_json::from_slice(&take_line(&mut bytes)?).map_err(|_| RecordFault::Damaged)?;
        record.message.body = bytes;
        Ok(record)
    }

    /// Returns the policy for claiming the event. Its fields for authenticating and identifying are not used.
    fn policy(&self, lease: Duration) -> SourcePolicy {
        SourcePolicy {
            ordering: self.ordering,
            same_id: if self.is_id_alone {
                SameIdPolicy::Alone
            } else {
                SameIdPolicy::Compared
            },
            redelivery_after: self.redelivery_after_ms.map(Duration::from_millis),
            lease,
            answer_deadline: ATTEMPT_TIMEOUT,
            in_flight: InFlightPolicy::TakeOver,
            claim_outage: ClaimOutage::Reject,
            max_age: Duration::ZERO,
            max_future: Duration::ZERO,
            no_event_id: NoEventId::Hash,
            repeat: RepeatPolicy::Duplicate,
            claim_ttl: Duration::ZERO,
            claim_ttl_follows_queue: false,
            content_ttl: Duration::ZERO,
            history: SourceHistory::default(),
            max_body: None,
            spills: true,
            expect_every: None,
            recovery: None,
        }
    }

    /// Rebuilds the event as it was before its claim. Its tenant's current limits apply.
    pub(super) fn into_event(
        mut self,
        (lane, position): (Lane, Uuid),
        gateway: &Gateway<impl Backend>,
    ) -> Result<PendingEvent, RecordFault> {
        let digest = HEXLOWER.decode(self.content.as_bytes()).unwrap_or_default();
        let fingerprint = Fingerprint(digest.try_into().map_err(|_| RecordFault::Damaged)?);
        let identity = match EventId::new(&self.id).ok_or(RecordFault::Damaged)? {
            id if self.is_distinct => Identity::Distinct(id, fingerprint),
            id => Identity::Id(id),
        };
        let quota = gateway
            .tenants
            .load()
            .quota(&lane.tenant)
            .cloned()
            .unwrap_or_default();
        let ((tenant, name), recipient) = owner_and_recipient(lane, &quota);
        let policy = self.policy(gateway.timing.lease_floor());
        let mut pending = PendingEvent {
            key: EventKey::new(tenant.clone(), name.clone(), identity),
            account: self.undecided_account,
            recipient,
            is_undecided: false,
            source: Arc::new(Source {
                state: Err(UnavailableSource {
                    is_forgeable: false,
                    reason: String::new(),
                }),
                policy,
                quota,
                metrics: gateway.telemetry.source(&tenant, &name),
                tenant_version: 0.into(),
                tenant,
                name,
            }),
            delivery: Arc::new(Delivery {
                id: self.delivery,
                received_at: self.received_at,
                ..Delivery::default()
            }),
            event: Event {
                id: (!self.by_content).then_some(self.id),
                ordering_key: self.ordering_key,
                response: self.is_plugin_response.then(|| self.response.clone()),
                ..Event::default()
            },
            group: self.message.group_id.clone(),
            fingerprint,
            content: ContentDigests {
                digest: self.content,
                version_1: self.content_of_version_1,
            },
            by_content: self.by_content,
            is_single: self.is_single,
            flags: Flags {
                spilled: true,
                // The claim of an earlier copy may have expired while the event was waiting.
                possible_duplicate: self.possible_duplicate
                    || self.by_content
                    || gateway.clock.wall_ms().saturating_sub(self.received_at) > CLAIM_MARGIN_MS,
                ..Flags::default()
            },
            is_body_signed: false,
            tokens: Vec::new(),
            search_fields: self.search_fields,
            response: self.response,
            ttl: Duration::from_millis(self.ttl_ms),
            deadline: Instant::now() + ATTEMPT_TIMEOUT,
            sender: None,
            prepared: None,
            _resource: Arc::new(()),
        };
        if pending.account.is_some() && !gateway.decide(&mut pending, &mut self.message, position) {
            return Err(RecordFault::Waiting);
        }
        gateway
            .messages
            .prepare(&mut pending, self.message, self.body_size);
        Ok(pending)
    }
}
