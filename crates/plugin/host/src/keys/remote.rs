//! One source's access to remote keys, restricted to approved hosts.

use std::fmt;
use std::sync::Arc;

use super::cache::{FAILURE_TTL, KEY_SET_REFETCH_INTERVAL, KeyCache, SourceCache};
use super::fetch::FetchError;
use super::host::HostPattern;
use super::{
    CertificateSpec, DocumentKey, DocumentKind, KeyDocument, KeyLookupError, KeyRef, host,
};
use crate::crypto::certificate::Certificate;

/// One source's access to keys that are fetched by URL.
pub struct RemoteKeys {
    origin: KeyOrigin,
    /// The hosts that the operator approved for this source.
    approved: Vec<HostPattern>,
    /// The hosts that the plugin's manifest lists.
    named: Vec<HostPattern>,
    certificates: Option<CertificateSpec>,
}

enum KeyOrigin {
    Keys(Arc<KeyCache>, Arc<SourceCache>),
    /// A fixed certificate that is returned for every URL, without checking its names or validity period. Used for test
    /// vectors.
    Certificate(Arc<KeyDocument>),
}

impl fmt::Debug for RemoteKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RemoteKeys")
            .field("approved", &self.approved)
            .finish_non_exhaustive()
    }
}

impl RemoteKeys {
    /// Gives a source access to the URLs that match both `approved` (from the operator) and `named` (from the plugin's
    /// manifest).
    pub fn new(
        keys: Arc<KeyCache>,
        source: &str,
        approved: Vec<HostPattern>,
        named: Vec<HostPattern>,
        certificates: Option<CertificateSpec>,
    ) -> Self {
        let source_cache = keys.source_cache(source);
        Self {
            origin: KeyOrigin::Keys(keys, source_cache),
            approved,
            named,
            certificates,
        }
    }

    /// Creates an instance that returns the certificate `pem` for every URL on the `approved` hosts. Fails if the
    /// certificate cannot be parsed.
    pub fn from_certificate(pem: &[u8], approved: Vec<HostPattern>) -> Result<Self, String> {
        let certificate = Certificate::read(pem).map_err(|error| error.to_string())?;
        Ok(Self {
            origin: KeyOrigin::Certificate(Arc::new(KeyDocument::Certificate(certificate))),
            named: approved.clone(),
            approved,
            certificates: Some(CertificateSpec::default()),
        })
    }

    /// Returns the key of the certificate at `url`. The certificate must be valid at `now` (Unix time in milliseconds).
    pub fn certificate(&self, url: &str, now: u64) -> Result<KeyRef, KeyLookupError> {
        self.check(url)?;
        let spec = self.certificates.clone().unwrap_or_default();
        let document = match &self.origin {
            KeyOrigin::Certificate(document) => Arc::clone(document),
            KeyOrigin::Keys(keys, lane) => {
                let url = url.to_owned();
                let kind = DocumentKind::Certificate(spec);
                let document = keys.lookup_cached(lane, &DocumentKey { url, kind })?;
                if matches!(&*document, KeyDocument::Certificate(found) if !found.is_valid_at(now))
                {
                    return Err(KeyLookupError::Rejected(
                        "the certificate has expired or is not valid yet".into(),
                    ));
                }
                document
            }
        };
        let id = String::new();
        Ok(KeyRef { document, id })
    }

    /// Returns the key with the given id from the JSON Web Key Set at `url`.
    pub fn key_from_set(&self, url: &str, id: &str) -> Result<KeyRef, KeyLookupError> {
        self.check(url)?;
        let KeyOrigin::Keys(keys, lane) = &self.origin else {
            return Err(KeyLookupError::Rejected("there is no key set".into()));
        };
        let url = url.to_owned();
        let kind = DocumentKind::KeySet;
        let document_key = DocumentKey { url, kind };
        let key = KeyRef {
            document: keys.lookup_cached(lane, &document_key)?,
            id: id.to_owned(),
        };
        if key.key().is_some() {
            return Ok(key);
        }
        // The key may have been published after the set was fetched. If the set cannot be refreshed, report a temporary
        // failure so that the sender retries.
        let entry = lane
            .cached_entry(&document_key)
            .ok_or_else(|| KeyLookupError::Needed(document_key.clone()))?;
        let refetch_after = if entry.failure.is_some() {
            FAILURE_TTL
        } else {
            KEY_SET_REFETCH_INTERVAL
        };
        if keys.clock.monotonic() >= entry.requested_at + refetch_after {
            return Err(KeyLookupError::Needed(document_key));
        }
        if let Some(reason) = &entry.failure {
            return Err(KeyLookupError::Unavailable(reason.clone()));
        }
        Err(KeyLookupError::Rejected(
            "the key set has no key with that id".into(),
        ))
    }

    /// Returns whether the source may send requests to `url`.
    pub fn is_approved(&self, url: &str) -> bool {
        self.check(url).is_ok()
    }

    fn check(&self, url: &str) -> Result<(), KeyLookupError> {
        let location =
            host::parse_url(url).map_err(|reason| KeyLookupError::Rejected(reason.into()))?;
        let matches_any = |patterns: &[HostPattern]| {
            patterns
                .iter()
                .any(|pattern| pattern.matches_location(&location))
        };
        if matches_any(&self.approved) && matches_any(&self.named) {
            return Ok(());
        }
        let message = if self
            .approved
            .iter()
            .any(|pattern| pattern.matches(&location.host))
        {
            location.host + &location.path
        } else {
            location.host
        };
        let reason = format!(
            "`key_hosts` does not allow {:?}",
            message.escape_debug().to_string()
        );
        Err(KeyLookupError::Rejected(reason))
    }

    /// Fetches a document that a lookup reported as needed. Cancel safe: the fetch runs in a separate task.
    pub async fn fetch(&self, wanted: DocumentKey) {
        let KeyOrigin::Keys(keys, lane) = &self.origin else {
            return;
        };
        let keys = Arc::clone(keys);
        let lane = Arc::clone(lane);
        let fetch_task = tokio::spawn(async move { keys.fetch(&lane, &wanted).await });
        let _ = fetch_task.await;
    }

    /// Confirms a handshake by sending a GET request to `url`. The response body is discarded.
    pub async fn confirm(&self, url: &str) -> Result<(), FetchError> {
        match &self.origin {
            KeyOrigin::Keys(keys, lane) => {
                let Some(_permit) = lane.acquire_permits().await else {
                    let busy_message = "too many requests are in flight for this source";
                    return Err(FetchError::Unavailable(busy_message.into()));
                };
                keys.fetch.get(url).await.map(|_| ())
            }
            KeyOrigin::Certificate(_) => Ok(()),
        }
    }
}
