//! Finds secrets by a rolling hash with a random key (Rabin-Karp).
//!
//! Anyone can send the text, and the duration of an ordinary search would reveal how much of a guess is right.

use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::ops::Range;
use std::sync::LazyLock;

const HASH_MODULUS: u64 = (1 << 61) - 1;

static HASH_BASE: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(()) % HASH_MODULUS);

#[expect(clippy::cast_possible_truncation, reason = "each half has 61 bits")]
fn multiply(left: u64, right: u64) -> u64 {
    let product = u128::from(left) * u128::from(right);
    ((product >> 61) as u64 + (product as u64 & HASH_MODULUS)) % HASH_MODULUS
}

/// Appends a byte to a hash. Letter case, the two base64 alphabets and a form's `+` for a space make no difference.
fn append(hash: u64, byte: u8) -> u64 {
    let byte = match byte {
        b' ' | b'-' => b'+',
        b'_' => b'/',
        other => other.to_ascii_lowercase(),
    };
    (multiply(hash, *HASH_BASE) + u64::from(byte)) % HASH_MODULUS
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct HashedSecret {
    length: usize,
    /// The base to the power of the length.
    power: u64,
    hash: u64,
}

/// The secrets, shortest first.
#[derive(Clone, Default)]
pub(crate) struct SecretSet(Vec<HashedSecret>);

impl fmt::Debug for SecretSet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(crate::MASK)
    }
}

impl SecretSet {
    pub fn insert(&mut self, secret: &[u8]) {
        let hashed = HashedSecret {
            length: secret.len(),
            power: secret
                .iter()
                .fold(1, |power, _| multiply(power, *HASH_BASE)),
            hash: secret.iter().copied().fold(0, append),
        };
        if !secret.is_empty()
            && let Err(index) = self.0.binary_search(&hashed)
        {
            self.0.insert(index, hashed);
        }
    }

    pub fn insert_all(&mut self, other: &Self) {
        self.0.extend_from_slice(&other.0);
        self.0.sort_unstable();
    }

    pub fn max_secret_len(&self) -> usize {
        self.0.last().map_or(0, |secret| secret.length)
    }

    /// Returns the longest match at each position before `limit`.
    pub fn find(&self, text: &[u8], limit: usize) -> Vec<Range<usize>> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let mut prefixes = vec![0; text.len() + 1];
        for (index, byte) in text.iter().enumerate() {
            prefixes[index + 1] = append(prefixes[index], *byte);
        }
        let groups: Vec<_> = self.0.chunk_by(|a, b| a.length == b.length).collect();
        let longest_at = |start: usize| {
            groups.iter().rev().find_map(|group| {
                let end = start + group[0].length;
                let hash =
                    prefixes.get(end)? + HASH_MODULUS - multiply(prefixes[start], group[0].power);
                let found_index =
                    group.binary_search_by_key(&(hash % HASH_MODULUS), |secret| secret.hash);
                found_index.is_ok().then_some(start..end)
            })
        };
        (0..text.len().min(limit)).filter_map(longest_at).collect()
    }
}
