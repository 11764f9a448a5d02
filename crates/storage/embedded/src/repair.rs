//! Verifies a database, and copies the intact messages and records of a damaged one to a new log. The original is only read.

mod claims;
mod scan;
mod survey;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

use super::error::DatabaseOpenError;
use super::file::{Format, IDENTITY, LOG_DIRECTORY, MARKER_FILE, MIGRATION_MARKER};
use super::format1::DATABASE_FILE;
use super::migration::{RECORD_MEMORY_BYTES, commit_if_due, save_records};
use super::recovery::{self, RecoveredDatabase};
use super::sequence::{SEQUENCE_FILE, SequenceMark};
use super::storage::checkpoint::{CHECKPOINT, Checkpoint};
use super::storage::entry::{Counters, LogEntry};
use super::storage::error::FileError;
use super::storage::frame::{HEADER_SIZE, decode};
use super::storage::layout::{DataFile, Layout};
use super::storage::log::Log;
use super::storage::records::file::visit_block;
use super::storage::records::record::{EncodedRecord, Record};
use scan::{FilePart, scan};
use survey::LogSurvey;

pub use scan::read_or_zero;

/// The names in a data directory that belong to the database. Other stores may be beside them.
pub const DATABASE_FILE_NAMES: [&str; 6] = [
    LOG_DIRECTORY,
    MARKER_FILE,
    SEQUENCE_FILE,
    DATABASE_FILE,
    MIGRATION_MARKER,
    IDENTITY,
];

/// Checks a database as a start would, without locking or changing it. The pages of format 1 are not checked.
pub fn verify(directory: &Path) -> Result<(), DatabaseOpenError> {
    if Format::detect(directory)? != Some(Format::Log) {
        return Ok(());
    }
    // The mark is read first, because a running gateway advances it.
    let mark = SequenceMark::read(directory)?;
    let log = directory.join(LOG_DIRECTORY);
    match RecoveredDatabase::read(&log) {
        Err(FileError { path, reason }) if reason.kind() == ErrorKind::NotFound => {
            let directory = directory.to_owned();
            Err(DatabaseOpenError::Missing { path, directory })
        }
        read => mark.check_counters_reached(directory, &log, read?.end.counters),
    }
}

/// Writes the log of a new data directory `to`, and adds a line to `report` for each loss. Returns false if the database in
/// `from` has nothing that can be read.
pub fn salvage(from: &Path, to: &Path, report: &mut Vec<String>) -> Result<bool, FileError> {
    let directory = from.join(LOG_DIRECTORY);
    if !directory.exists() {
        return Ok(false);
    }
    let mark = SequenceMark::read(from).unwrap_or_default();
    let checkpoint = Checkpoint::read(&directory).ok();
    let mut files = DataFile::list(&directory)?;
    files.sort_by_key(|file| file.name());
    let known_salt = checkpoint.as_ref().map(|checkpoint| checkpoint.salt);
    let Some(salt) = known_salt.or_else(|| find_salt(&directory, &files, &mark)) else {
        return Ok(false);
    };
    let mut damaged = DamagedDatabase {
        layout: Layout { directory, salt },
        segments: Vec::new(),
        record_files: Vec::new(),
        survey: LogSurvey::default(),
    };
    for file in files {
        match file {
            DataFile::Segment(number) => damaged.segments.push(number),
            DataFile::Records(number) => {
                let size = fs::metadata(damaged.layout.path(file)).map_or(0, |file| file.len());
                damaged.record_files.push((number, size));
            }
        }
    }
    if let Some(checkpoint) = checkpoint {
        damaged.survey = LogSurvey::new(&checkpoint.log);
        damaged.record_files = checkpoint.files;
    } else {
        report.push(
            "lost the checkpoint, so events that were delivered may be queued again".to_owned(),
        );
    }
    let has_skipped_bytes = damaged.read_log(report)?;
    // A mark that has more messages without more commits is damaged itself.
    let next = if mark.commit > damaged.survey.counters.commit {
        mark.next
    } else {
        0
    };
    let mut losses = damaged.survey.report_losses(next, report);
    if has_skipped_bytes && known_salt.is_none() {
        // Only the checkpoint could show that the skipped bytes held no queued message.
        report.push("the skipped bytes may have held messages".to_owned());
        losses.names.insert(0, Vec::new());
        losses.may_be_moved = true;
    }
    let lost_claims = losses.into_claims(&damaged, report)?;

    let new_log_path = to.join(LOG_DIRECTORY);
    recovery::create_with_salt(&new_log_path, salt)?;
    let (mut log, _) = RecoveredDatabase::read(&new_log_path)?.resume()?;
    log.counters = Counters {
        commit: 0,
        ..damaged.survey.counters
    };
    damaged.copy_records(&mut log, &lost_claims, report)?;
    damaged.copy_messages(&mut log)?;
    Ok(true)
}

/// Finds the salt of a database without a valid checkpoint: the copy in `SEQUENCE`, or what is left of the original.
fn find_salt(directory: &Path, files: &[DataFile], mark: &SequenceMark) -> Option<u64> {
    let checkpoint_bytes = fs::read(directory.join(CHECKPOINT)).unwrap_or_default();
    let checkpoint_salt =
        decode::<u64>(checkpoint_bytes.get(HEADER_SIZE..).unwrap_or_default()).ok();
    let is_valid_salt = |salt: &u64| {
        let layout = Layout {
            directory: directory.to_owned(),
            salt: *salt,
        };
        files.iter().any(|file| {
            layout
                .frames(*file, 0)
                .is_ok_and(|mut frames| frames.read().is_ok())
        })
    };
    [mark.salt]
        .into_iter()
        .chain(checkpoint_salt.map(|(salt, _)| salt))
        .find(is_valid_salt)
        // A database that has never had a commit has no frame to compare with.
        .or((mark.commit == 0 && mark.salt != 0).then_some(mark.salt))
}

struct DamagedDatabase {
    layout: Layout,
    segments: Vec<u32>,
    /// The number and size of each record file, beginning with the oldest.
    record_files: Vec<(u32, u64)>,
    survey: LogSurvey,
}

impl DamagedDatabase {
    /// Returns whether damaged bytes were skipped.
    fn read_log(&mut self, report: &mut Vec<String>) -> Result<bool, FileError> {
        let earlier_lines = report.len();
        for &segment in &self.segments {
            let file = DataFile::Segment(segment);
            let mut damage_start = None;
            scan(&self.layout, file, |offset, part| {
                if let Some(start) = damage_start.take() {
                    report.push(format!(
                        "skipped bytes {start} to {offset} of {}; if they held a claim or a deletion, that event may be repeated",
                        file.name()
                    ));
                }
                damage_start = matches!(part, FilePart::Invalid(_)).then_some(offset);
                self.survey
                    .add(segment, offset, part)
                    .map_err(self.layout.error(file))
            })?;
        }
        Ok(report.len() > earlier_lines)
    }

    /// Copies the records. Those of lost events are omitted, so that a provider can send them again.
    fn copy_records(
        &self,
        log: &mut Log,
        omitted: &BTreeSet<Box<str>>,
        report: &mut Vec<String>,
    ) -> Result<(), FileError> {
        self.visit_records(report, |record: Record| {
            if !omitted.contains(&record.0.name) {
                log.database.records.insert([record]);
            }
            if log.database.records.recent_bytes() >= RECORD_MEMORY_BYTES {
                save_records(log)?;
            }
            Ok(())
        })?;
        save_records(log)
    }

    /// Visits the intact records, oldest first.
    fn visit_records(
        &self,
        report: &mut Vec<String>,
        mut visit: impl FnMut(Record) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        // The log may still have records that a damaged file has lost.
        self.logged_records(false, &mut visit)?;
        for &(number, size) in &self.record_files {
            let file = DataFile::Records(number);
            let mut intact_bytes = 0;
            scan(&self.layout, file, |_, part| {
                let mut records = Vec::new();
                if let FilePart::Frame(payload) = part {
                    intact_bytes += (HEADER_SIZE + payload.len()) as u64;
                    visit_block(payload, |record| records.push(record.to_record()))
                        .map_err(self.layout.error(file))?;
                }
                records.into_iter().try_for_each(&mut visit)
            })?;
            if intact_bytes < size {
                report.push(format!(
                    "lost {} of {size} bytes of claims in {}, so retries of their events may count as new",
                    size - intact_bytes,
                    file.name()
                ));
            }
        }
        self.logged_records(true, &mut visit)
    }

    /// Visits the records that the log has either before or after the checkpoint.
    fn logged_records(
        &self,
        after_checkpoint: bool,
        visit: &mut impl FnMut(Record) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        for &segment in &self.segments {
            let is_wanted =
                |offset| self.survey.is_after_checkpoint(segment, offset) == after_checkpoint;
            if !is_wanted(0) && !is_wanted(u64::MAX) {
                continue;
            }
            let file = DataFile::Segment(segment);
            scan(&self.layout, file, |offset, part| {
                if let FilePart::Frame(payload) = part
                    && is_wanted(offset)
                    && let Ok((LogEntry::Record, mut rest)) = decode(payload)
                {
                    visit(
                        EncodedRecord::take(&mut rest)
                            .map_err(self.layout.error(file))?
                            .to_record(),
                    )?;
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn copy_messages(&self, log: &mut Log) -> Result<(), FileError> {
        for (sequence, location) in &self.survey.queued {
            let Some(at) = location else { continue };
            let name = DataFile::Segment(at.segment);
            let frame = File::open(self.layout.path(name))
                .and_then(|file| {
                    self.layout
                        .seed(name)
                        .read(&file, at.offset.into(), at.length)
                })
                .map_err(self.layout.error(name))?;
            let (entry, content) =
                decode(&frame[HEADER_SIZE..]).map_err(self.layout.error(name))?;
            log.append_with(entry, |payload| payload.extend_from_slice(content));
            if let Some(state) = self.survey.received.get(sequence) {
                log.append(LogEntry::Received(*sequence, *state));
            }
            commit_if_due(log)?;
        }
        log.commit()
    }
}

#[cfg(test)]
mod tests;
