//! Damages a small database in many places, and compares what a repair keeps with what it reports.

use std::ops::Range;

use hookgate_message::Message;
use tempfile::TempDir;

use super::*;
use crate::file::DataDirectory;
use crate::record::{append_message, claim_key};
use crate::storage::checkpoint::QueuedMessages;
use crate::storage::entry::MessageHeader;
use crate::storage::records::record::RecordValue;

const FIRST_SEGMENT_PATH: &str = "segments/0000000000.segment";

/// Creates messages 1 to 5 with claims. Message 1 is removed before a checkpoint, and 3 after it. Returns their frames.
fn database() -> (TempDir, Vec<Range<usize>>) {
    let directory = tempfile::tempdir().unwrap();
    let mut open_database = DataDirectory::lock(directory.path())
        .unwrap()
        .open(0)
        .unwrap();
    let log = &mut open_database.log;
    log.preallocates = false;
    let mut frames = Vec::new();
    for sequence in 1..=5 {
        let header = MessageHeader {
            sequence,
            is_dead_letter: sequence == 4,
            sent_at: 1,
            retained_from: 0,
        };
        let message = Message {
            deduplication_id: name(sequence),
            group_id: "group".into(),
            attributes: Vec::new(),
            body: "body".into(),
        };
        let location = append_message(log, header, &message);
        frames.push(location.offset as usize..(location.offset + location.length) as usize);
        log.put(
            claim_key(&name(sequence)),
            RecordValue {
                keep_until: u64::MAX,
                bytes: vec![1],
            },
        );
        log.counters.next += 1;
        if sequence % 2 == 0 {
            log.append(LogEntry::Removed(sequence - 1));
        }
        log.commit().unwrap();
        if sequence == 2 {
            let messages = QueuedMessages {
                sequences: vec![(0, 1 << 2)],
                received: Vec::new(),
            };
            let pending_checkpoint = log.prepare_checkpoint(messages, |_| true);
            log.database.checkpoint(pending_checkpoint).unwrap();
        }
    }
    open_database.mark.set(log.counters).unwrap();
    (directory, frames)
}

fn name(sequence: u64) -> String {
    format!("{sequence}-{sequence}")
}

/// Returns the numbers of events and dead letters, the messages that have a claim, and the report.
fn repair(directory: &Path) -> ([u64; 2], Vec<u64>, String) {
    assert!(verify(directory).is_err());
    let repaired_directory = tempfile::tempdir().unwrap();
    let mut report = Vec::new();
    assert!(salvage(directory, repaired_directory.path(), &mut report).unwrap());
    let recovered =
        RecoveredDatabase::read(&repaired_directory.path().join(LOG_DIRECTORY)).unwrap();
    assert_eq!(recovered.end.counters.next, 6);
    let claims = (1..=5).filter(|sequence| {
        recovered
            .records
            .get(&claim_key(&name(*sequence)))
            .unwrap()
            .is_some()
    });
    (
        recovered.queues.counts(),
        claims.collect(),
        report.join("\n"),
    )
}

#[test]
fn repair_of_a_flipped_bit_loses_only_the_message_that_contains_it() {
    let (directory, frames) = database();
    verify(directory.path()).unwrap();
    let path = directory.path().join(FIRST_SEGMENT_PATH);
    let original_bytes = fs::read(&path).unwrap();
    for at in (0..original_bytes.len()).step_by(5) {
        let mut bytes = original_bytes.clone();
        bytes[at] ^= 1 << (at % 8);
        fs::write(&path, bytes).unwrap();
        let ([events, dead], claims, report) = repair(directory.path());
        let damaged_frame = (1..).zip(&frames).find(|(_, frame)| frame.contains(&at));
        if let Some((sequence @ (2 | 4 | 5), _)) = damaged_frame {
            assert_eq!((events + dead, claims.len()), (2, 4), "{at}: {report}");
            assert!(!claims.contains(&sequence), "{at}");
            assert!(
                report.contains(&format!("lost message {sequence},")),
                "{at}: {report}"
            );
        } else {
            assert!(
                events >= 2 && dead == 1 && claims.len() >= 4,
                "{at}: {report}"
            );
            assert!(!report.contains("lost"), "{at}: {report}");
        }
    }
}

#[test]
fn no_message_or_claim_is_lost_with_the_checkpoint_or_a_recent_record_file() {
    for file in [CHECKPOINT, "0000000000.records"] {
        let (directory, _) = database();
        fs::remove_file(directory.path().join(LOG_DIRECTORY).join(file)).unwrap();
        let (counts, claims, _) = repair(directory.path());
        assert_eq!((counts, claims.len()), ([2, 1], 5), "{file}");
    }
}

#[test]
fn the_messages_after_the_end_of_a_truncated_log_are_reported() {
    let (directory, frames) = database();
    let path = directory.path().join(FIRST_SEGMENT_PATH);
    fs::write(&path, &fs::read(&path).unwrap()[..frames[3].start + 3]).unwrap();
    let (counts, claims, report) = repair(directory.path());
    assert_eq!((counts, claims), ([2, 0], vec![1, 2, 3]));
    assert!(report.contains("lost messages 4 to 5"), "{report}");
}

#[test]
fn repair_of_a_damaged_sequence_file_loses_no_data() {
    let (directory, _) = database();
    let path = directory.path().join(SEQUENCE_FILE);
    let mut bytes = fs::read(&path).unwrap();
    bytes[0] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert_eq!(
        repair(directory.path()),
        ([2, 1], vec![1, 2, 3, 4, 5], String::new())
    );
}

#[test]
fn a_message_that_is_erased_with_its_id_loses_its_saved_claim() {
    let (directory, frames) = database();
    let path = directory.path().join(FIRST_SEGMENT_PATH);
    let mut bytes = fs::read(&path).unwrap();
    bytes[frames[1].start..frames[2].start].fill(0);
    fs::write(&path, bytes).unwrap();
    let (counts, claims, report) = repair(directory.path());
    assert_eq!((counts, claims), ([1, 1], vec![1, 3, 4, 5]), "{report}");

    fs::remove_file(directory.path().join(LOG_DIRECTORY).join(CHECKPOINT)).unwrap();
    let (_, claims, report) = repair(directory.path());
    assert!(!claims.contains(&2) && claims.contains(&5), "{report}");
}

#[test]
fn a_huge_gap_in_the_sequence_numbers_is_reported_as_ranges() {
    let (directory, _) = database();
    let checkpoint = Checkpoint::read(&directory.path().join(LOG_DIRECTORY)).unwrap();
    let mut survey = LogSurvey::new(&checkpoint.log);
    let end = |commit| {
        LogEntry::Commit(Counters {
            commit,
            next: 1_000_000_000_000,
            ..Counters::default()
        })
    };
    for entry in [end(100), LogEntry::Removed(7), end(101)] {
        let mut payload = Vec::new();
        crate::storage::frame::encode(&entry, &mut payload);
        survey.add(1, 0, FilePart::Frame(&payload)).unwrap();
    }
    let mut report = Vec::new();
    survey.report_losses(0, &mut report);
    assert_eq!(
        report,
        [
            "lost messages 2 to 6, whose ids cannot be read",
            "lost messages 8 to 999999999999, whose ids cannot be read",
        ]
    );
}
