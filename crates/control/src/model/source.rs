//! The settings of a source.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::secret::{Secret, SecretFields};

/// A tenant's endpoint for one provider. The fields are the keys of `[tenants.TENANT.sources.SOURCE]`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SourceSettings {
    /// The provider's name.
    #[schema(required = true, value_type = String)]
    pub plugin: Option<String>,
    /// The provider's secrets, by name. Every value in a list is accepted.
    pub secrets: Option<BTreeMap<String, Vec<Secret>>>,
    /// How each secret is decoded into a key, such as `hex` or `base64`.
    pub key_forms: Option<BTreeMap<String, String>>,
    /// The source's URL exactly as it is registered with the provider. Required if the provider signs it.
    pub public_url: Option<String>,
    /// The plugin's options.
    pub options: Option<BTreeMap<String, String>>,
    /// The hosts from which keys may be fetched. The plugin must list them too.
    pub key_hosts: Option<Vec<String>>,
    /// Whether the response to a handshake may contain a MAC.
    pub sign_challenges: Option<bool>,
    /// Which events stay in order: `key`, `source` or `none`.
    pub ordering: Option<String>,
    /// Where the ordering key is, such as `json:/data/object/customer`. An event without that value has the plugin's key.
    pub ordering_key: Option<String>,
    /// Which bytes of a compressed body are signed: `wire` or `decoded`.
    pub signed_body: Option<String>,
    /// The maximum age of a signature, such as `300s`.
    pub max_age: Option<String>,
    /// How far a signature's time may be ahead of the gateway's clock.
    pub max_future: Option<String>,
    /// How an event without an id is handled: `hash` or `reject`.
    pub no_event_id: Option<String>,
    /// How a known id with different content is handled: `distinct` or `duplicate`.
    pub same_id_other_body: Option<String>,
    /// How an identical delivery is handled: `duplicate` or `deliver`.
    pub repeat: Option<String>,
    /// How a late delivery of an accepted event is handled: `suppress` or `forward`.
    pub redelivery: Option<String>,
    /// The time after which a delivery counts as late.
    pub redelivery_after: Option<String>,
    /// Whether messages keep the provider's signature.
    pub keep_signature: Option<bool>,
    /// Whether the history stores headers and bodies.
    pub store_bodies: Option<bool>,
    /// JSON pointers to the fields by which the history finds events.
    pub search: Option<Vec<String>>,
    /// The IP addresses and CIDR ranges from which deliveries are accepted. By default, all are.
    pub allow_from: Option<Vec<String>>,
    /// Admin only. The certificate that a sender must present.
    pub client_certificate: Option<ClientCertificate>,
    /// Admin only. How a concurrent delivery of the same event is handled: `wait` or `take_over`.
    pub in_flight: Option<String>,
    /// Admin only. How events are handled while the claim store is unreachable: `reject` or `forward`.
    pub claim_outage: Option<String>,
    /// Admin only. The maximum size of a request body, up to `32MiB`.
    pub max_body: Option<String>,
    /// Admin only. How an event that cannot be queued now is handled: `reject` or `spill`.
    pub overload: Option<String>,
    /// Admin only. How long an event is remembered.
    pub claim_ttl: Option<String>,
    /// Admin only. How long an event that is identified by its content is remembered.
    pub content_ttl: Option<String>,
    /// Admin only. Whether keys shorter than 16 bytes are accepted.
    pub allow_weak_key: Option<bool>,
}

/// The certificate that a source requires of a sender.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClientCertificate {
    /// The certificate authorities as PEM text, or the path of a PEM file on each gateway.
    pub authority: String,
    /// The certificate must have one of these names.
    pub names: Vec<String>,
}

impl SourceSettings {
    /// The fields that a tenant token may set and see.
    pub const TENANT_FIELDS: &[&str] = &[
        "plugin",
        "secrets",
        "key_forms",
        "public_url",
        "options",
        "key_hosts",
        "sign_challenges",
        "ordering",
        "ordering_key",
        "signed_body",
        "max_age",
        "max_future",
        "no_event_id",
        "same_id_other_body",
        "repeat",
        "redelivery",
        "redelivery_after",
        "keep_signature",
        "store_bodies",
        "search",
        "allow_from",
    ];

    pub fn secret_fields(&mut self) -> SecretFields<'_> {
        let lists = self.secrets.iter_mut().flatten();
        lists
            .flat_map(|(name, values)| {
                values
                    .iter_mut()
                    .map(move |value| (format!("secrets.{name}"), value))
            })
            .collect()
    }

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
