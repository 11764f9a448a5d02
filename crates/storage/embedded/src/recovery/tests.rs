//! Tests what the files yield after power failures, checkpoints and merges.

use std::fs;
use std::sync::atomic::AtomicBool;

use tempfile::TempDir;

use super::*;
use crate::record::claim_key;
use crate::storage::checkpoint::QueuedMessages;
use crate::storage::records::merge;
use crate::storage::records::record::RecordValue;

/// The smallest unit that a disk writes.
const SECTOR_SIZE: usize = 512;

fn new_log() -> (TempDir, Log) {
    let directory = tempfile::tempdir().unwrap();
    create(directory.path()).unwrap();
    let log = reopen(directory.path());
    (directory, log)
}

fn reopen(directory: &Path) -> Log {
    RecoveredDatabase::read(directory)
        .unwrap()
        .resume()
        .unwrap()
        .0
}

fn put(log: &mut Log, key: &str, bytes: &[u8], keep_until: u64) {
    let bytes = bytes.to_vec();
    log.put(claim_key(key), RecordValue { keep_until, bytes });
}

fn commit(log: &mut Log, keys: &[&str]) {
    log.begin().unwrap();
    for key in keys {
        put(log, key, &[7; 1000], u64::MAX);
    }
    log.commit().unwrap();
}

fn keys(records: &Records) -> Vec<String> {
    let mut scan = records.scan();
    let mut keys: Vec<String> = std::iter::from_fn(|| scan.read().unwrap())
        .map(|(key, _)| key.name.into())
        .collect();
    keys.sort();
    keys
}

fn checkpoint(log: &mut Log) {
    let pending_checkpoint = log.prepare_checkpoint(QueuedMessages::default(), |_| false);
    log.database.checkpoint(pending_checkpoint).unwrap();
}

/// Returns the segment before and after a commit of `b1` to `b3` that follows one of `a`, and the start of that commit.
fn two_commits(log: &mut Log) -> (Vec<u8>, Vec<u8>, usize) {
    let read_segment = |log: &Log| {
        let mut bytes = fs::read(log.database.layout.path(DataFile::Segment(0))).unwrap();
        bytes.truncate(log.end().offset.try_into().unwrap());
        bytes
    };
    commit(log, &["a"]);
    let mut bytes_before = read_segment(log);
    commit(log, &["b1", "b2", "b3"]);
    let bytes_after = read_segment(log);
    let start = bytes_before.len();
    bytes_before.resize(bytes_after.len(), 0);
    (bytes_before, bytes_after, start)
}

#[test]
fn a_commit_counts_only_if_all_of_its_sectors_were_written_in_whatever_order() {
    let (directory, mut log) = new_log();
    let (before, after, start) = two_commits(&mut log);
    let path = log.database.layout.path(DataFile::Segment(0));
    drop(log);
    let sectors = after.len().div_ceil(SECTOR_SIZE) - start / SECTOR_SIZE;
    assert!(sectors >= 6, "{sectors}");
    for written in 0..1_u32 << sectors {
        let pieces = before
            .chunks(SECTOR_SIZE)
            .zip(after.chunks(SECTOR_SIZE))
            .enumerate();
        let pieces = pieces.map(
            |(at, (old, new))| match at.checked_sub(start / SECTOR_SIZE) {
                Some(sector) if written & (1 << sector) != 0 => new,
                _ => old,
            },
        );
        let torn_bytes = pieces.collect::<Vec<_>>().concat();
        fs::write(&path, &torn_bytes).unwrap();
        // The next commit overwrites the start of the torn one, whose rest must not come back.
        commit(&mut reopen(directory.path()), &["c1"]);
        let expected: &[&str] = if torn_bytes == after {
            &["a", "b1", "b2", "b3", "c1"]
        } else {
            &["a", "c1"]
        };
        assert_eq!(
            keys(&reopen(directory.path()).database.records),
            expected,
            "{written:b}"
        );
    }
}

#[test]
fn a_commit_that_ends_early_or_in_garbage_is_discarded() {
    let (directory, mut log) = new_log();
    let (_, after, start) = two_commits(&mut log);
    let path = log.database.layout.path(DataFile::Segment(0));
    let mut rng = fastrand::Rng::with_seed(1);
    for end in (start..after.len() - 4).step_by(13) {
        let mut garbled_bytes = after.clone();
        rng.fill(&mut garbled_bytes[end..]);
        for torn in [&after[..end], &garbled_bytes] {
            fs::write(&path, torn).unwrap();
            assert_eq!(
                keys(&RecoveredDatabase::read(directory.path()).unwrap().records),
                ["a"],
                "{end}"
            );
        }
    }
}

#[test]
fn valid_frames_from_another_offset_or_database_are_not_replayed() {
    let (directory, mut log) = new_log();
    let (_other, mut other) = new_log();
    let (_, own, start) = two_commits(&mut log);
    let (_, foreign, _) = two_commits(&mut other);
    for tail in [&foreign[start..], &own[..start], &own[start + 1..]] {
        let path = log.database.layout.path(DataFile::Segment(0));
        fs::write(path, [&own[..start], tail].concat()).unwrap();
        assert_eq!(
            keys(&RecoveredDatabase::read(directory.path()).unwrap().records),
            ["a"]
        );
    }
}

#[test]
fn a_segment_that_is_missing_or_shortened_before_a_later_one_is_an_error() {
    let (directory, mut log) = new_log();
    log.segment_size = 1500;
    for key in ["a", "b", "c", "d", "e"] {
        commit(&mut log, &[key]);
    }
    let path = log.database.layout.path(DataFile::Segment(1));
    let intact_bytes = fs::read(&path).unwrap();
    assert_eq!(log.end().segment, 2);
    // Half of the segment is exactly its first commit.
    for length in [0, 100, intact_bytes.len() / 2, intact_bytes.len() - 1] {
        fs::write(&path, &intact_bytes[..length]).unwrap();
        assert!(
            RecoveredDatabase::read(directory.path()).is_err(),
            "{length}"
        );
    }
    fs::remove_file(&path).unwrap();
    assert!(RecoveredDatabase::read(directory.path()).is_err());
}

#[test]
fn damage_to_a_record_file_or_the_checkpoint_is_an_error() {
    let (directory, mut log) = new_log();
    commit(&mut log, &["a", "b"]);
    checkpoint(&mut log);
    for path in [
        log.database.layout.path(DataFile::Records(0)),
        directory.path().join(CHECKPOINT),
    ] {
        let intact_bytes = fs::read(&path).unwrap();
        for at in 0..intact_bytes.len() {
            let mut damaged_bytes = intact_bytes.clone();
            damaged_bytes[at] ^= 1;
            for damaged_bytes in [&damaged_bytes, &intact_bytes[..at]] {
                fs::write(&path, damaged_bytes).unwrap();
                assert!(RecoveredDatabase::read(directory.path()).is_err(), "{at}");
            }
        }
        fs::write(&path, intact_bytes).unwrap();
    }
}

#[test]
fn records_behave_like_a_map_across_checkpoints_merges_and_restarts() {
    let (directory, mut log) = new_log();
    let mut random = fastrand::Rng::with_seed(1);
    let mut model = BTreeMap::<String, (u64, Vec<u8>)>::new();
    let mut merge_count = 0;
    for now in 0..200 {
        log.segment_size = 20_000;
        log.begin().unwrap();
        for _ in 0..random.usize(1..40) {
            let key = random.u32(..600).to_string();
            let bytes = vec![random.u8(..); random.usize(1..1500)];
            let keep_until =
                (now + random.u64(1..80)).max(model.get(&key).map_or(0, |(until, _)| *until));
            put(&mut log, &key, &bytes, keep_until);
            model.insert(key, (keep_until, bytes));
        }
        log.commit().unwrap();
        match random.u8(..8) {
            0 => log = reopen(directory.path()),
            1..=4 => checkpoint(&mut log),
            _ => {}
        }
        while let Some(range) =
            merge::choose_files_to_merge(&log.database.records.files(), now, u64::MAX)
        {
            log.database
                .merge(range, now, &AtomicBool::new(false))
                .unwrap();
            merge_count += 1;
        }
        for key in (0..30).map(|_| random.u32(..600).to_string()) {
            let stored_record = log
                .get(&claim_key(&key))
                .unwrap()
                .map(|value| (value.keep_until, value.bytes));
            let is_unexpired = |(until, _): &(u64, Vec<u8>)| *until > now;
            assert_eq!(
                stored_record.filter(is_unexpired),
                model.get(&key).cloned().filter(is_unexpired),
                "{key} at {now}"
            );
        }
    }
    assert!(merge_count > 10, "{merge_count}");

    checkpoint(&mut log);
    while let Some(range) =
        merge::choose_files_to_merge(&log.database.records.files(), 1000, u64::MAX)
    {
        log.database
            .merge(range, 1000, &AtomicBool::new(false))
            .unwrap();
    }
    let remaining_files = DataFile::list(directory.path()).unwrap();
    assert_eq!(
        remaining_files,
        [DataFile::Segment(log.end().segment)],
        "all records have expired"
    );
}

#[test]
fn no_file_is_deleted_while_a_snapshot_exists() {
    let (directory, mut log) = new_log();
    log.segment_size = 1;
    commit(&mut log, &["a"]);
    let snapshot = log.database.snapshot();
    let first_segment_path = directory.path().join(DataFile::Segment(0).name());
    commit(&mut log, &["b"]);
    checkpoint(&mut log);
    assert!(first_segment_path.exists());
    drop(snapshot);
    assert!(log.database.has_obsolete_files());
    checkpoint(&mut log);
    assert!(!first_segment_path.exists());
}

#[test]
fn the_size_of_the_claims_is_divided_between_their_tenants() {
    use hookgate_interfaces::queue::TenantId;

    use crate::claim_usage::bytes_by_tenant;
    use crate::record::encode_claim;
    use crate::tests::{NOON, accept_request};

    let (_directory, mut log) = new_log();
    log.begin().unwrap();
    for n in 0..4000 {
        // An ordering key that is no digest belongs to `acme`, and decides if the claim's key is a digest.
        let key = match n % 4 {
            0 => format!("beta.gh.{n}"),
            1 => format!("acme.gh.{n}"),
            _ => format!("~digest{n}"),
        };
        let mut claim = accept_request(&key, "", NOON).claim;
        if n % 4 == 3 {
            claim.group = "~digest".into();
        }
        log.put(claim_key(&key), encode_claim(&claim));
    }
    log.commit().unwrap();
    checkpoint(&mut log);
    let size = log.database.records.files()[0].size();
    let bytes = bytes_by_tenant(&log.database.records);
    let percent = |tenant: &str| bytes[&Some(TenantId::from_name(tenant))] * 100 / size;
    assert!((43..57).contains(&percent("acme")), "{bytes:?}");
    assert!((18..32).contains(&(bytes[&None] * 100 / size)), "{bytes:?}");
    assert!((20..30).contains(&percent("beta")), "{bytes:?}");
}
