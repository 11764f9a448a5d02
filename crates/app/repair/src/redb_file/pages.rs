//! Reads the pages of a damaged redb file, which redb itself rejects as a whole.
//!
//! In redb's format 3, the header has two commit slots. Each names the root of a B-tree of tables, and each table is another
//! B-tree. Every reference to a page has the page's checksum. All numbers are little-endian.

use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::path::Path;

use hookgate_embedded::repair::read_or_zero;
use hookgate_parking::file::layout::is_intact;
use xxhash_rust::xxh3::xxh3_128;

const PAGE_SIZE: usize = 4096;
const REGION_SIZE: u64 = 1 << 32;
const LEAF_PAGE: u8 = 1;
const BRANCH_PAGE: u8 = 2;

/// The offsets of the commit slots, and of a slot's fields.
const COMMIT_SLOT_OFFSETS: [u64; 2] = [64, 192];
const SLOT_ROOT_OFFSET: usize = 8;
const SLOT_TRANSACTION_OFFSET: usize = 104;
const SLOT_CHECKSUM_OFFSET: usize = 112;

/// An upper bound on the size of a page.
const MAX_PAGE_SIZE: usize = 32 << 20;

/// The number of bytes that may be hashed in search of one changed bit, which is enough for every bit of a small page.
const SEARCH_BUDGET_BYTES: usize = 8 * PAGE_SIZE * PAGE_SIZE;

/// A key and a value, as redb encodes them.
pub(super) type RawRow<'a> = [&'a [u8]; 2];

#[derive(Clone, Copy)]
struct PageReference {
    number: u64,
    checksum: u128,
}

/// The sizes of a tree's keys and values, where they are fixed.
type Widths = [Option<usize>; 2];

#[derive(Clone, Copy, Default)]
pub(super) struct TableTree {
    pub rows: u64,
    root: Option<PageReference>,
    widths: Widths,
}

fn bytes_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

fn size_at(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u32::from_le_bytes(bytes_at(bytes, at)?) as usize)
}

fn read_page_reference(
    bytes: &[u8],
    number_at: usize,
    checksum_at: usize,
) -> Option<PageReference> {
    Some(PageReference {
        number: u64::from_le_bytes(bytes_at(bytes, number_at)?),
        checksum: u128::from_le_bytes(bytes_at(bytes, checksum_at)?),
    })
}

impl TableTree {
    /// Decodes a value of the tree of tables. A flag precedes each optional field.
    fn decode(bytes: &[u8]) -> Option<Self> {
        Some(Self {
            rows: u64::from_le_bytes(bytes_at(bytes, 1)?),
            root: read_page_reference(bytes, 10, 18).filter(|_| bytes[9] != 0),
            widths: [43, 48].map(|at| size_at(bytes, at).filter(|_| bytes[at - 1] != 0)),
        })
    }
}

/// Returns the number of keys, if the page is of this kind.
fn key_count(page: &[u8], kind: u8) -> Option<usize> {
    let [found, _, low, high] = bytes_at(page, 0)?;
    Some(usize::from(u16::from_le_bytes([low, high]))).filter(|count| found == kind && *count > 0)
}

/// Returns where the first `index` items of a leaf end. A leaf has the ends of its items of variable size, then all keys, and
/// then all values.
fn leaf_offset(page: &[u8], widths: Widths, index: usize) -> Option<usize> {
    let count = key_count(page, LEAF_PAGE)?;
    let [key_ends, value_ends] = widths.map(|width| width.map_or(4 * count, |_| 0));
    match widths {
        [None, _] if (1..=count).contains(&index) => size_at(page, 4 * index),
        [width, _] if index <= count => {
            Some(4 + key_ends + value_ends + index * width.unwrap_or(0))
        }
        [_, None] => size_at(page, key_ends + 4 * (index - count)),
        [_, Some(width)] => Some(leaf_offset(page, widths, count)? + (index - count) * width),
    }
}

fn leaf_rows(page: &[u8], widths: Widths) -> impl Iterator<Item = RawRow<'_>> {
    let count = key_count(page, LEAF_PAGE).unwrap_or(0);
    let key_or_value = move |index| {
        page.get(leaf_offset(page, widths, index)?..leaf_offset(page, widths, index + 1)?)
    };
    (0..count).filter_map(move |row| Some([key_or_value(row)?, key_or_value(count + row)?]))
}

/// A branch has the checksums of its children, their numbers, the ends of its keys of variable size, and the keys.
fn children(page: &[u8]) -> impl DoubleEndedIterator<Item = PageReference> {
    let count = key_count(page, BRANCH_PAGE).map_or(0, |keys| keys + 1);
    (0..count).filter_map(move |child| {
        read_page_reference(page, 8 + 16 * count + 8 * child, 8 + 16 * child)
    })
}

/// Returns the number of bytes that a page's checksum covers.
fn used_length(page: &[u8], widths: Widths) -> Option<usize> {
    if let Some(count) = key_count(page, LEAF_PAGE) {
        return leaf_offset(page, widths, 2 * count);
    }
    let count = key_count(page, BRANCH_PAGE)?;
    let keys = 8 + 24 * (count + 1);
    match widths[0] {
        Some(width) => Some(keys + count * width),
        None => size_at(page, keys + 4 * (count - 1)),
    }
}

/// Changes the one bit that makes `bytes` valid, and returns whether there is one.
fn repair_flipped_bit(bytes: &mut [u8], is_valid: impl Fn(&[u8]) -> bool) -> bool {
    for bit in 0..(8 * bytes.len()).min(SEARCH_BUDGET_BYTES / bytes.len()) {
        bytes[bit / 8] ^= 1 << (bit % 8);
        if is_valid(bytes) {
            return true;
        }
        bytes[bit / 8] ^= 1 << (bit % 8);
    }
    false
}

pub(super) struct PageReader {
    file: File,
    size: u64,
    /// The offsets of the pages that belong to a tree.
    visited: HashSet<u64>,
    /// Whether to search for changed bits. One bit could otherwise cost all rows in or below its page.
    corrects: bool,
    /// The number of pages that did not match their checksums.
    pub damaged_pages: u64,
}

impl PageReader {
    pub fn open(path: &Path, corrects: bool) -> io::Result<Self> {
        let file = File::open(path)?;
        Ok(Self {
            size: file.metadata()?.len(),
            file,
            visited: HashSet::new(),
            corrects,
            damaged_pages: 0,
        })
    }

    /// Returns the valid commit slot with the latest transaction.
    pub fn latest_commit(&self) -> Option<Vec<u8>> {
        let is_valid = |slot: &[u8]| {
            slot[SLOT_CHECKSUM_OFFSET..] == xxh3_128(&slot[..SLOT_CHECKSUM_OFFSET]).to_le_bytes()
        };
        let slots = COMMIT_SLOT_OFFSETS.into_iter().filter_map(|offset| {
            let mut slot = read_or_zero(&self.file, offset, SLOT_CHECKSUM_OFFSET + 16);
            (is_valid(&slot) || repair_flipped_bit(&mut slot, is_valid)).then_some(slot)
        });
        slots.max_by_key(|slot| bytes_at(slot, SLOT_TRANSACTION_OFFSET).map(u64::from_le_bytes))
    }

    /// Returns the tables by name, or `None` if their list is lost.
    pub fn tables(&mut self) -> Option<Vec<(String, TableTree)>> {
        let commit_slot = self.latest_commit()?;
        let table_list = TableTree {
            rows: u64::from_le_bytes(bytes_at(&commit_slot, SLOT_ROOT_OFFSET + 24)?),
            root: read_page_reference(&commit_slot, SLOT_ROOT_OFFSET, SLOT_ROOT_OFFSET + 8)
                .filter(|_| commit_slot[1] != 0),
            widths: Widths::default(),
        };
        let mut tables = Vec::new();
        let walk_result = self.walk::<()>(table_list, |[name, value], is_verified| {
            let tree = TableTree::decode(value).filter(|_| is_verified).ok_or(())?;
            tables.push((String::from_utf8_lossy(name).into_owned(), tree));
            Ok(())
        });
        (walk_result.is_ok() && tables.len() as u64 == table_list.rows).then_some(tables)
    }

    /// Calls `visit` with each row that can be reached, and with whether its page matches its checksum.
    pub fn walk<E>(
        &mut self,
        tree: TableTree,
        mut visit: impl FnMut(RawRow<'_>, bool) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut pending_pages = Vec::from_iter(tree.root.map(|root| (root, true)));
        while let Some((PageReference { number, checksum }, is_parent_verified)) =
            pending_pages.pop()
        {
            // A page number has the index in 20 bits, the region in the next 20, and the order in the top 5.
            let page_order = number >> 59;
            let length = PAGE_SIZE << page_order;
            let offset = PAGE_SIZE as u64
                + ((number >> 20) & 0xf_ffff) * REGION_SIZE
                + (number & (0xf_ffff >> page_order)) * length as u64;
            if length > MAX_PAGE_SIZE || self.visited.contains(&offset) {
                continue;
            }
            let mut page = read_or_zero(&self.file, offset, length);
            let is_valid = |page: &[u8]| {
                used_length(page, tree.widths)
                    .and_then(|used| page.get(..used))
                    .is_some_and(|used| xxh3_128(used) == checksum)
            };
            let mut is_verified = is_valid(&page);
            if !is_verified {
                self.damaged_pages += 1;
                // The reference itself may be wrong.
                if !is_parent_verified {
                    continue;
                }
                // An event that fails its own checksum is never sent, here as in a running worker.
                is_verified = self.corrects
                    && leaf_rows(&page, tree.widths)
                        .filter(|[_, value]| !is_intact(value))
                        .count()
                        != 1
                    && repair_flipped_bit(&mut page, is_valid);
            }
            self.visited.insert(offset);
            pending_pages.extend(children(&page).rev().map(|child| (child, is_verified)));
            leaf_rows(&page, tree.widths).try_for_each(|row| visit(row, is_verified))?;
        }
        Ok(())
    }

    /// Visits the rows of all that looks like a leaf, and that no walk has reached. Such a page may have been freed.
    pub fn unreached_rows<E>(
        &self,
        mut visit: impl FnMut(RawRow<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        for offset in (0..self.size)
            .step_by(PAGE_SIZE)
            .filter(|offset| !self.visited.contains(offset))
        {
            let start = read_or_zero(&self.file, offset, PAGE_SIZE);
            if let Some(length @ ..=MAX_PAGE_SIZE) = used_length(&start, Widths::default()) {
                leaf_rows(&read_or_zero(&self.file, offset, length), Widths::default())
                    .try_for_each(&mut visit)?;
            }
        }
        Ok(())
    }
}
