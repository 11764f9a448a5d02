//! Finds claims by a provider's id alone, for events that are identified by their id together with their content.
//!
//! The key of such a claim is a digest, so it cannot be derived from the id. However, the record holds the digest of the
//! content. A search derives a key from the id and each record's content, and checks whether that is the record's key.

use std::collections::{BTreeSet, HashMap};
use std::future::Future;

use hookgate_message::Identity;

use super::StoreError;
use crate::identity::EventKey;

/// The first character of every claim key that is a digest.
pub const HASHED_KEY_PREFIX: &str = "~";

/// The maximum number of `ce-id`s that a scan keeps for one provider's id. It bounds memory use if a provider sends the
/// same id with every event.
const MAX_MATCHES: usize = 100;

/// The parts of an unexpired claim record that a search needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScannedClaim {
    /// The record's key.
    pub key: String,
    /// The digest of the event's content, in hexadecimal.
    pub body_sha256: String,
}

/// One page of a scan.
#[derive(Debug)]
pub struct ScanPage<C> {
    /// The claims on this page. A page may be empty even if more pages follow.
    pub claims: Vec<ScannedClaim>,
    /// The number of records that were read for this page, including those that were left out.
    pub records_read: u64,
    /// The position of the next page, or `None` if this is the last page.
    pub next: Option<C>,
}

/// A remote claim store whose records can be read page by page.
///
/// Only `hookgate claims` scans a store, with the user's own credentials. A gateway never does, so it does not need the
/// permission.
pub trait ScanClaims {
    /// A position in a scan.
    type Cursor: Send;

    /// Reads one page of the unexpired claims whose key is a digest, starting at `cursor` or else at the beginning.
    ///
    /// A claim may appear more than once. A claim that is written during the scan may be missed.
    fn scan_page(
        &self,
        cursor: Option<Self::Cursor>,
    ) -> impl Future<Output = Result<ScanPage<Self::Cursor>, StoreError>> + Send;
}

/// The `ce-id`s that were found for each provider's id. An id without a match has no entry.
pub type SearchMatches = HashMap<EventKey, BTreeSet<String>>;

/// Scans the store once for all of `events`, holding one page in memory at a time. Between pages, calls `progress` with
/// the number of records that have been read so far.
pub async fn scan_for(
    store: &impl ScanClaims,
    events: &[EventKey],
    mut progress: impl FnMut(u64),
) -> Result<SearchMatches, StoreError> {
    let mut matches = SearchMatches::new();
    let mut cursor = None;
    let mut records_read = 0;
    loop {
        let page = store.scan_page(cursor).await?;
        for claim in &page.claims {
            for event in events {
                if let Some(id) = matching_id(event, &claim.key, &claim.body_sha256) {
                    let ids = matches.entry(event.clone()).or_default();
                    if ids.len() < MAX_MATCHES {
                        ids.insert(id);
                    }
                }
            }
        }
        if page.next.is_none() {
            return Ok(matches);
        }
        cursor = page.next;
        records_read += page.records_read;
        progress(records_read);
    }
}

/// Returns the `ce-id` of a record's event, if the record's key is derived from the id of `event` and from the record's
/// content.
pub fn matching_id(event: &EventKey, key: &str, body_sha256: &str) -> Option<String> {
    let id = format!("{}~{body_sha256}", event.public_id());
    let tenant = event.tenant().clone();
    let source = event.source().clone();
    let candidate_key = EventKey::new(tenant, source, Identity::parse(&id)?);
    (candidate_key.claim_key() == key).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::claims::parse_event;

    /// A store that returns a fixed list of pages.
    struct FixedPages(Vec<Vec<ScannedClaim>>);

    impl ScanClaims for FixedPages {
        type Cursor = usize;

        async fn scan_page(&self, cursor: Option<usize>) -> Result<ScanPage<usize>, StoreError> {
            let index = cursor.unwrap_or_default();
            Ok(ScanPage {
                claims: self.0[index].clone(),
                records_read: 10,
                next: (index + 1 < self.0.len()).then_some(index + 1),
            })
        }
    }

    fn event_key_for(id: &str) -> EventKey {
        parse_event(&format!("acme/github/{id}")).unwrap()
    }

    fn claim(id: &str, content: usize) -> ScannedClaim {
        let body_sha256 = format!("{content:064x}");
        let key = event_key_for(&format!("{id}~{body_sha256}"))
            .claim_key()
            .to_owned();
        ScannedClaim { key, body_sha256 }
    }

    #[tokio::test]
    async fn one_scan_finds_several_events_and_reports_progress_between_pages() {
        let last_page = vec![claim("a", 1), claim("b", 2)];
        let store = FixedPages(vec![vec![claim("a", 1)], Vec::new(), last_page]);
        let events = [event_key_for("a"), event_key_for("b"), event_key_for("c")];
        let mut reported_counts = Vec::new();
        let ids_by_event = scan_for(&store, &events, |read| reported_counts.push(read)).await;
        let ids_by_event = ids_by_event.unwrap();
        let counts = events.map(|event| ids_by_event.get(&event).map(BTreeSet::len));
        assert_eq!(counts, [Some(1), Some(1), None]);
        assert_eq!(reported_counts, [10, 20]);
    }

    #[tokio::test]
    async fn the_matches_for_one_id_are_limited() {
        let claims = (0..=MAX_MATCHES).map(|content| claim("a", content));
        let store = FixedPages(vec![claims.collect()]);
        let found = scan_for(&store, &[event_key_for("a")], |_| {})
            .await
            .unwrap();
        assert_eq!(found[&event_key_for("a")].len(), MAX_MATCHES);
    }
}
