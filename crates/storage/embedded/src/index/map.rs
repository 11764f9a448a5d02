//! An ordered map for keys that are mostly consecutive. A `BTreeMap` that grows at its end would take twice the memory.

use std::collections::BTreeMap;

/// Splits a sequence number into the number of its bitmap and its bit in that bitmap.
pub fn split(sequence: u64) -> (u64, u64) {
    (sequence / 64, 1 << (sequence % 64))
}

/// Returns the lowest sequence number in a bitmap that is not empty.
pub fn lowest_sequence(number: u64, bits: u64) -> u64 {
    number * 64 + u64::from(bits.trailing_zeros())
}

/// The values of up to 64 consecutive keys, in key order.
#[derive(Default)]
struct Chunk<T> {
    bits: u64,
    values: Vec<T>,
}

impl<T> Chunk<T> {
    /// Returns the index of a key's value, or else the index at which it would be inserted.
    fn find(&self, bit: u64) -> Result<usize, usize> {
        let position = (self.bits & (bit - 1)).count_ones() as usize;
        if self.bits & bit == 0 {
            Err(position)
        } else {
            Ok(position)
        }
    }
}

/// A map whose keys are sequence numbers.
#[derive(Default)]
pub struct SequenceMap<T> {
    chunks: BTreeMap<u64, Chunk<T>>,
    count: u64,
}

impl<T: Default> SequenceMap<T> {
    pub fn count(&self) -> u64 {
        self.count
    }

    pub fn get(&self, sequence: u64) -> Option<&T> {
        let (number, bit) = split(sequence);
        let chunk = self.chunks.get(&number)?;
        chunk.values.get(chunk.find(bit).ok()?)
    }

    /// Sets the value of a key, and replaces any earlier one.
    pub fn insert(&mut self, sequence: u64, value: T) {
        let (number, bit) = split(sequence);
        let chunk = self.chunks.entry(number).or_default();
        match chunk.find(bit) {
            Ok(at) => chunk.values[at] = value,
            Err(at) => {
                chunk.values.insert(at, value);
                chunk.bits |= bit;
                self.count += 1;
            }
        }
    }

    pub fn remove(&mut self, sequence: u64) -> Option<T> {
        let (number, bit) = split(sequence);
        let chunk = self.chunks.get_mut(&number)?;
        let value = chunk.values.remove(chunk.find(bit).ok()?);
        chunk.bits &= !bit;
        self.count -= 1;
        if chunk.bits == 0 {
            self.chunks.remove(&number);
        } else if chunk.values.len() <= chunk.values.capacity() / 8 {
            chunk.values.shrink_to_fit();
        }
        Some(value)
    }

    /// Returns the entries whose keys are at least `first`, in order.
    pub fn starting_at(&self, first: u64) -> impl Iterator<Item = (u64, &T)> {
        let entries = self
            .chunks
            .range(split(first).0..)
            .flat_map(|(number, chunk)| {
                let mut bits = chunk.bits;
                chunk.values.iter().map(move |value| {
                    let sequence = lowest_sequence(*number, bits);
                    bits &= bits - 1;
                    (sequence, value)
                })
            });
        entries.skip_while(move |(sequence, _)| *sequence < first)
    }

    pub fn last_key(&self) -> Option<u64> {
        let (number, chunk) = self.chunks.last_key_value()?;
        Some(number * 64 + u64::from(chunk.bits.ilog2()))
    }

    /// Returns the keys as bitmaps. See [`split`].
    pub fn bitmaps(&self) -> impl Iterator<Item = (u64, u64)> {
        self.chunks
            .iter()
            .map(|(number, chunk)| (*number, chunk.bits))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_map_behaves_like_a_btree_map() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut map = SequenceMap::default();
        let mut model = BTreeMap::new();
        for step in 0..6_000 {
            let key = rng.u64(..200);
            if rng.u64(..4_000) > step {
                map.insert(key, step);
                model.insert(key, step);
            } else {
                assert_eq!(map.remove(key), model.remove(&key));
            }
            let key = rng.u64(..200);
            assert_eq!(map.get(key), model.get(&key));
            assert!(
                map.starting_at(key)
                    .eq(model.range(key..).map(|(key, value)| (*key, value)))
            );
            assert_eq!(
                (map.count(), map.last_key()),
                (model.len() as u64, model.keys().next_back().copied())
            );
        }
        assert_eq!(map.bitmaps().count(), 0);
    }
}
