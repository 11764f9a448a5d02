//! The part of a key record that says with which routes its entries agree.
//!
//! It saves reading the entries: only after a change of the routes are they *reviewed* for handovers. A record without it
//! costs another review.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_policy::clock::wall_ms;
use serde::{Deserialize, Serialize};

/// How long, in milliseconds, a worker leaves a record alone after a worker with newer routes has checked it. That worker may
/// be gone by then.
const NEWER_ROUTES_GRACE: u64 = 60_000;

/// Returns the 64-bit FNV-1a hash of some lines. Unlike the standard library's hash, it is the same in every release.
fn fnv1a_hash<'a>(lines: impl IntoIterator<Item = &'a str>) -> u64 {
    let bytes = lines
        .into_iter()
        .flat_map(|line| line.bytes().chain(*b"\n"));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// A worker's routes for one source of one tenant, without their filters.
pub struct SourceRoutes<'a> {
    /// For each destination, a digest of its name and its routes.
    destinations: BTreeMap<&'a str, u64>,
    /// Identifies this version of the routes.
    pub digest: u64,
    loaded_at: u64,
}

impl<'a> SourceRoutes<'a> {
    /// `types` has the type patterns of each destination.
    pub fn new(types: BTreeMap<&'a str, BTreeSet<&'a str>>, loaded_at: u64) -> Self {
        let destinations: BTreeMap<_, _> = types
            .into_iter()
            .map(|(name, types)| (name, fnv1a_hash([name].into_iter().chain(types))))
            .collect();
        Self {
            digest: destinations.values().copied().fold(0, u64::wrapping_add),
            destinations,
            loaded_at,
        }
    }

    /// Returns whether any of the routes names a destination.
    pub fn names(&self, destination: &str) -> bool {
        self.destinations.contains_key(destination)
    }

    fn digest_of(&self, destination: &str) -> u64 {
        let known_digest = self.destinations.get(destination).copied();
        known_digest.unwrap_or_else(|| fnv1a_hash([destination]))
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Review {
    #[default]
    Needed,
    /// The number lets the reviewer notice that an entry with other routes was added meanwhile.
    Running(u32),
    Complete,
}

/// Records with which routes a key's entries agree.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteCheck {
    /// The digest of the routes to which `review` refers.
    routes: u64,
    /// When a worker loaded those routes.
    loaded_at: u64,
    /// When a worker with those routes last added, reviewed or suspended entries.
    pub(crate) checked_at: u64,
    review: Review,
    /// The digests of the destinations that have no part in a pending handover, as long as their own routes stay the same.
    settled: BTreeSet<u64>,
    /// The digest of some routes, and the position up to which all entries that they do not match have been copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    copied: Option<(u64, String)>,
    /// A random number that changes when an event is added anywhere but at the end, where a review may have passed already.
    #[serde(default)]
    insertion: u32,
}

/// Identifies a review, and the entries with which it began.
#[derive(Clone, Copy)]
pub struct ReviewTicket {
    number: u32,
    insertion: u32,
}

/// The findings of a review.
#[derive(Default)]
pub struct ReviewResult {
    /// The destinations that have yet to give or receive an entry.
    pub pending: BTreeSet<String>,
    /// The position up to which all unmatched entries have been copied.
    pub copied: Option<String>,
}

impl RouteCheck {
    /// Returns the check of an entry that `routes` have just routed.
    pub fn new(routes: &SourceRoutes<'_>) -> Self {
        Self {
            routes: routes.digest,
            loaded_at: routes.loaded_at,
            checked_at: wall_ms(),
            review: Review::Complete,
            settled: routes.destinations.values().copied().collect(),
            copied: None,
            insertion: 0,
        }
    }

    /// Keeps only the facts that also hold for a new entry.
    pub(super) fn merge(&mut self, new: &Self, is_last: bool) {
        if !is_last {
            self.copied = None;
            self.insertion = fastrand::u32(..);
        }
        self.settled.retain(|digest| new.settled.contains(digest));
        if self.routes != new.routes {
            self.review = Review::Needed;
        }
        if self.routes == new.routes || new.loaded_at >= self.loaded_at {
            self.routes = new.routes;
            self.loaded_at = self.loaded_at.max(new.loaded_at);
            self.checked_at = new.checked_at;
        }
    }

    /// Returns whether no destination is recorded as settled.
    pub fn is_blank(&self) -> bool {
        self.settled.is_empty()
    }

    /// Returns whether all entries have been reviewed under these routes.
    pub fn is_complete(&self, routes: &SourceRoutes<'_>) -> bool {
        self.routes == routes.digest && self.review == Review::Complete
    }

    /// Returns whether a destination is recorded as settled under these routes.
    pub fn is_settled(&self, routes: &SourceRoutes<'_>, destination: &str) -> bool {
        self.settled.contains(&routes.digest_of(destination))
    }

    /// Returns whether a review under these routes has copied the entry at `position`.
    pub fn is_copied(&self, routes: &SourceRoutes<'_>, position: &str) -> bool {
        let copied = self.copied.as_ref();
        copied.is_some_and(|(digest, last)| *digest == routes.digest && position <= last.as_str())
    }

    /// Returns whether a worker with newer routes is looking after the record.
    pub fn is_newer_than(&self, routes: &SourceRoutes<'_>) -> bool {
        self.routes != routes.digest
            && self.loaded_at > routes.loaded_at
            && self.checked_at.abs_diff(wall_ms()) < NEWER_ROUTES_GRACE
    }

    /// Begins a review, or joins one with the same routes.
    pub fn begin_review(&mut self, routes: &SourceRoutes<'_>) -> ReviewTicket {
        let number = match self.review {
            Review::Running(number) if self.routes == routes.digest => number,
            _ => fastrand::u32(..),
        };
        self.review = Review::Running(number);
        self.routes = routes.digest;
        self.loaded_at = routes.loaded_at;
        self.checked_at = wall_ms();
        ReviewTicket {
            number,
            insertion: self.insertion,
        }
    }

    /// Returns whether an event has been added where a review may have passed already.
    pub(super) fn has_insertion_since(&self, ticket: ReviewTicket) -> bool {
        self.insertion != ticket.insertion && self.insertion != 0
    }

    /// Records the result of a review of the backlog of `own_destination`, unless the entries may have changed behind it.
    pub fn end_review(
        &mut self,
        ticket: ReviewTicket,
        routes: &SourceRoutes<'_>,
        own_destination: &str,
        result: &ReviewResult,
    ) {
        if let Some(last) = result
            .copied
            .as_ref()
            .filter(|_| self.insertion == ticket.insertion)
        {
            self.copied = Some((routes.digest, last.clone()));
        }
        if self.review == Review::Running(ticket.number) {
            let names = routes.destinations.keys().copied().chain([own_destination]);
            let settled_names = names.filter(|name| !result.pending.contains(*name));
            self.settled = settled_names.map(|name| routes.digest_of(name)).collect();
            self.review = Review::Complete;
        }
    }
}
