//! The keys of a source.

use std::collections::BTreeMap;

use serde::Deserialize;

#[cfg(feature = "api")]
use crate::schema::RecoverSettings;
use crate::schema::RecoverTable;
#[cfg(feature = "api")]
use crate::schema::api::{ClientCertificate, Secret};
use crate::schema::policy::{
    ClaimOutage, InFlightPolicy, KeyForm, NoEventId, Ordering, OverloadPolicy, Redelivery,
    RepeatPolicy, SameIdPolicy, SignedBody,
};
use crate::secret::SecretRefs;
use crate::units::{Size, Time, Ttl};

settings! {
    /// A source is one tenant's endpoint for one provider.
    #[derive(Debug)]
    pub struct Source {
        /// The plugin's name, as given in its manifest. Required.
        pub plugin: Option<String>,
        api(Tenant, String, "The provider's name.", schema(required = true, value_type = String)),
        /// The secrets, by the names that the plugin uses for them. Each is a list of references to its active values:
        /// `"env:NAME"`, `"file:PATH"`, `"secretsmanager:NAME"` or `"ssm:NAME"`. Every value in the list is accepted, which
        /// allows a secret to be rotated. One trailing newline is ignored. If a variable ends in one, the value with the
        /// newline is accepted too. Default: none.
        pub secrets: BTreeMap<String, SecretRefs>,
        api(Tenant, BTreeMap<String, Vec<Secret>>, "The provider's secrets, by name. Every value in a list is accepted."),
        /// How each secret is decoded into a key, by secret name: `"raw"` (the bytes as they are), `"named"` (a key name, a
        /// colon and the key's bytes), `"hex"`, `"base64"`, `"whsec"` (base64 after the optional prefixes `v1,` and
        /// `whsec_`, in that order; several keys may be separated by vertical bars), `"nfkd"` (the Unicode compatibility
        /// decomposition of the text), `"whpk"` (a base64 public key after the optional prefix `whpk_`), `"pem"` or `"jwk"`
        /// (public keys), `"sha1"` or `"sha256"` (the secret's digest). A decoded public key must be a raw Ed25519 key, an
        /// uncompressed P-256 or P-384 point, or DER. Default: the form that the plugin specifies.
        pub key_forms: BTreeMap<String, KeyForm>,
        api(Tenant, BTreeMap<String, String>, "How each secret is decoded into a key, such as `hex` or `base64`."),
        /// The source's URL, exactly as it is registered with the provider. Required if the provider signs the URL. A
        /// fragment is ignored, and any additional path and query of a request are appended. Default: none.
        pub public_url: Option<String>,
        api(Tenant, String, "The source's URL exactly as it is registered with the provider. Required if the provider signs it."),
        /// The plugin's options. Strings are passed unchanged, and other values are passed as JSON. Default: the plugin's
        /// defaults.
        pub options: BTreeMap<String, toml::Value>,
        api(Tenant, BTreeMap<String, String>, "The plugin's options."),
        /// The hosts that the gateway may contact to fetch keys and certificates and to confirm handshakes. Each must also
        /// be listed by the plugin. A `*` matches one label, as in `"sns.*.amazonaws.com"`. A host may be followed by a
        /// path, in which `*` matches any text without `/` or `?`. Without a path, the plugin's paths apply. Default: none,
        /// so deliveries that need such a request are rejected.
        pub key_hosts: Vec<String>,
        api(Tenant, Vec<String>, "The hosts from which keys may be fetched. The plugin must list them too."),
        /// Whether the response to a handshake may contain a MAC computed with the source's secret, as Zoom and X require.
        /// The gateway signs only challenges of 1 to 256 letters, digits and `+/=_-`, a form that no delivery has. Default
        /// `false`.
        pub sign_challenges: bool,
        api(Tenant, bool, "Whether the response to a handshake may contain a MAC."),
        /// Which events stay in order in the queue. `"key"` (default): events with the same ordering key. `"source"`: all
        /// events of the source. `"none"`: no order is kept.
        pub ordering: Ordering,
        api(Tenant, String, "Which events stay in order: `key`, `source` or `none`."),
        /// Where the ordering key is: `"json:/data/object/customer"`, `"form:NAME"`, `"header:NAME"`, `"query:NAME"`, or
        /// `"json-each:/LIST/*/FIELD"` for a value that a batch's items share. Pointers also find JSON in a form's field. Separate up
        /// to 8 alternatives with vertical bars. If each is missing, null, blank, ambiguous, an object or a list, the plugin's key
        /// applies. After a change, new events can overtake those that wait under their old keys. A destination with
        /// `first_sequence` needs the key within which the provider counts. Default: [the plugin's key](providers.md).
        pub ordering_key: Option<String>,
        api(Tenant, String, "Where the ordering key is, such as `json:/data/object/customer`. An event without that value has the plugin's key."),
        /// Makes this a [shared source](../guides/accounts.md), and says where an event's account is: `"auto"` for Stripe, GitHub,
        /// Shopify and Slack, or a location as in `ordering_key`, such as `"json:/installation/id"`. An event belongs to the
        /// tenant that has its account in `accounts`, and otherwise to this source's tenant. Default: none.
        pub account: Option<String>,
        api(Admin, String, "Admin only. Shares the source with the tenants to which its accounts are bound. The value says where an event's account is: `auto`, or a location such as `json:/installation/id`."),
        /// Which bytes the provider signs when a body has a `Content-Encoding` (gzip, deflate or br). `"wire"`: the bytes
        /// as sent. `"decoded"`: the decompressed bytes. Default: the plugin's setting, or else `"wire"`. The queue message
        /// always contains the bytes as sent.
        pub signed_body: Option<SignedBody>,
        api(Tenant, String, "Which bytes of a compressed body are signed: `wire` or `decoded`."),
        /// Maximum age of a signature's timestamp, inclusive. Default: the plugin's setting. Otherwise `"300s"`, plus the
        /// provider's retry period if its retries may keep the time of the first attempt and it signs the id and the body.
        pub max_age: Option<Time>,
        api(Tenant, String, "The maximum age of a signature, such as `300s`."),
        /// Maximum time by which a signature's timestamp may be ahead of the gateway's clock, inclusive. Default `"300s"`.
        pub max_future: Option<Time>,
        api(Tenant, String, "How far a signature's time may be ahead of the gateway's clock."),
        /// How to handle an event without an id. `"hash"`: identify the event by its content. `"reject"`: respond with 400,
        /// which most providers do not retry. Default `"reject"` if the plugin declares that every delivery has an id,
        /// otherwise `"hash"`. An id that is present but unreadable never causes a rejection, and the event is identified
        /// by its content.
        pub no_event_id: Option<NoEventId>,
        api(Tenant, String, "How an event without an id is handled: `hash` or `reject`."),
        /// How to handle a delivery with a known id but different content. `"distinct"`: treat it as a separate event.
        /// `"duplicate"`: treat it as the same event and do not queue it. Default: treat it as a separate event and flag
        /// its message `same-id`. With `"distinct"`, or if the plugin declares that retries have identical bodies, the id
        /// and the content together identify every event, so no flag is needed.
        pub same_id_other_body: Option<SameIdPolicy>,
        api(Tenant, String, "How a known id with different content is handled: `distinct` or `duplicate`."),
        /// How to handle a delivery that is identical to an earlier one. `"duplicate"`: treat it as a duplicate.
        /// `"deliver"`: treat every delivery as a separate event, flagged `possible-duplicate`, which suits providers that
        /// only report that something changed. Required for a generic plugin without `options.id`. Otherwise the default is the
        /// plugin's setting, or else `"duplicate"`.
        pub repeat: Option<RepeatPolicy>,
        api(Tenant, String, "How an identical delivery is handled: `duplicate` or `deliver`. Required for a generic plugin without the option `id`."),
        /// How to handle a delivery if another delivery of the same event is still being processed after a short wait.
        /// `"wait"`: ask the provider to retry. `"take_over"`: take over the processing of the event. Default `"take_over"`
        /// if the provider retries at most once or before the first delivery can finish, otherwise `"wait"`.
        pub in_flight: Option<InFlightPolicy>,
        api(Admin, String, "Admin only. How a concurrent delivery of the same event is handled: `wait` or `take_over`."),
        /// How to handle an authentic event while the claim store is unreachable. `"reject"` (default): respond with 503.
        /// `"forward"`: queue the event, flagged `possible-duplicate`. Only the queue's deduplication window then
        /// suppresses duplicates.
        pub claim_outage: ClaimOutage,
        api(Admin, String, "Admin only. How events are handled while the claim store is unreachable: `reject` or `forward`."),
        /// How to handle an authentic event that cannot be queued now. `"reject"`: ask the provider to retry. `"spill"`:
        /// [store it](../guides/limits.md#the-spill) in `[payloads]`, accept it, and queue it later. Default `"spill"` if there is a
        /// payload store and the provider never retries or the source has `account`, otherwise `"reject"`. On SQS without a payload
        /// store, this key is required for a provider that never retries.
        pub overload: Option<OverloadPolicy>,
        api(Admin, String, "Admin only. How an event that cannot be queued now is handled: `reject` or `spill`."),
        /// Maximum size of a request body, up to `"32MiB"` and half of `server.memory_budget`. Default: `server.max_body`. With
        /// a [payload store](../guides/limits.md#large-events), the default is the provider's documented maximum if that is larger.
        pub max_body: Option<Size>,
        api(Admin, String, "Admin only. The maximum size of a request body, up to `32MiB`."),
        /// How to handle a delivery of an event that was accepted more than `redelivery_after` ago. `"suppress"` (default):
        /// treat it as a duplicate. `"forward"`: treat it as a manually requested redelivery, and queue the event again.
        /// Use `"forward"` only if the provider never retries automatically, or has stopped retrying by then.
        pub redelivery: Option<Redelivery>,
        api(Tenant, String, "How a late delivery of an accepted event is handled: `suppress` or `forward`."),
        /// The time after an event's acceptance from which a delivery counts as a redelivery. Default `"10m"`, or the
        /// provider's retry period if that is longer.
        pub redelivery_after: Option<Time>,
        api(Tenant, String, "The time after which a delivery counts as late."),
        /// How long an event is remembered for deduplication. Default: `store.claim_ttl`. It must be longer than the
        /// provider's retry period.
        pub claim_ttl: Option<Ttl>,
        api(Admin, String, "Admin only. How long an event is remembered."),
        /// How long an event that is identified by its content is remembered. Separate events with identical content within
        /// this time count as one event, unless `repeat` is `"deliver"`. Default: the provider's retry period, but at least
        /// `queue.window` plus one lease (the time for which a gateway owns an unfinished claim).
        pub content_ttl: Option<Time>,
        api(Admin, String, "Admin only. How long an event that is identified by its content is remembered."),
        /// The longest expected time between accepted events, such as `"1h"`. After that, the source is
        /// [reported as silent](../guides/failures.md#silent-sources). Default: none.
        pub expect_every: Option<Time>,
        api(Tenant, String, "The time without an accepted event after which the source is reported as silent, such as `1h`."),
        /// How to ask the provider for the events that never arrived. Default: none.
        pub recover: Option<RecoverTable>,
        api(Tenant, RecoverSettings, "How to ask GitHub or Stripe for the events that never arrived."),
        /// Whether to accept keys shorter than 16 bytes. Default `false`.
        pub allow_weak_key: bool,
        api(Admin, bool, "Admin only. Whether keys shorter than 16 bytes are accepted."),
        /// Whether messages keep the provider's signature, for an application that
        /// [verifies it](../guides/destinations.md#keeping-an-existing-handler). Anyone who can read the queue can then
        /// replay a delivery. Tokens are never kept. Default `false`.
        pub keep_signature: bool,
        api(Tenant, bool, "Whether messages keep the provider's signature."),
        /// Whether the [history](../guides/history.md) stores the headers and bodies of events, and the responses to them.
        /// With `false`, messages have the flag `metadata-only`. Default `true`.
        pub store_bodies: Option<bool>,
        api(Tenant, bool, "Whether the history stores headers and bodies."),
        /// Up to 16 JSON pointers into the body, such as `"/data/object/customer"`, by whose values `hookgate history search
        /// --field` finds later events. A form is read as in a filter. Default: none.
        pub search: Vec<String>,
        api(Tenant, Vec<String>, "JSON pointers to the fields by which the history finds events."),
        /// The IP addresses or CIDR ranges from which deliveries are accepted. Others get 403 before their body is read. Behind a
        /// proxy, this needs `server.trusted_proxies`. Default: all addresses.
        pub allow_from: Option<Vec<String>>,
        api(Tenant, Vec<String>, "The IP addresses and CIDR ranges from which deliveries are accepted. By default, all are."),
        /// The certificate that a sender must present.
        pub client_certificate: Option<ClientCertificateTable>,
        api(Admin, ClientCertificate, "Admin only. The certificate that a sender must present."),
    }

    /// A tenant's endpoint for one provider. The fields are the keys of `[tenants.TENANT.sources.SOURCE]`.
    pub struct SourceSettings;
}

/// Requires a [client certificate](../guides/network.md#client-certificates) in addition to the plugin's check. Other senders get 403.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClientCertificateTable {
    /// The certificate authorities in PEM format: a file path, a secret reference or the text itself. Required.
    pub authority: String,
    /// The allowed names. One must be a DNS name or URI of the certificate, or its common name if it has neither. Required.
    pub names: Vec<String>,
    /// Whether a certificate with the extended key usage `serverAuth` instead of `clientAuth` is accepted. Default `false`.
    pub allow_server_auth: bool,
}

#[cfg(feature = "api")]
impl SourceSettings {
    /// Takes the values that `later` has for this source's secrets, if both use them in the same way.
    pub fn take_secrets(&mut self, later: &Self) {
        if (&self.plugin, &self.key_forms) != (&later.plugin, &later.key_forms) {
            return;
        }
        for (name, values) in self.secrets.iter_mut().flatten() {
            if let Some(new) = later.secrets.as_ref().and_then(|secrets| secrets.get(name)) {
                values.clone_from(new);
            }
        }
    }

    /// Removes the values whose overlap has ended.
    pub fn remove_expired(&mut self, now: u64) {
        for values in self.secrets.iter_mut().flat_map(BTreeMap::values_mut) {
            values.retain(|value| value.expires_at().is_none_or(|end| end.0 > now));
        }
    }
}
