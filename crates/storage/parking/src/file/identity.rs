//! The queries for the identity of a parking file.

use hookgate_backlog::ParkingError;
use redb::ReadableTable as _;

use super::FileParking;
use super::backlog::open_optional_table;
use super::backlog_tables::{BACKLOG_EVENTS, BACKLOG_SETTINGS};

impl FileParking {
    pub(crate) async fn setting_or_insert(
        &self,
        name: &str,
        value: &str,
    ) -> Result<String, ParkingError> {
        let name = name.to_owned();
        let value = value.to_owned();
        self.run(move |database| {
            database.ensure_not_unlinked()?;
            database.transact(|transaction| {
                let mut settings = transaction.open_table(BACKLOG_SETTINGS)?;
                if let Some(stored) = settings.get(&*name)? {
                    return Ok(stored.value().to_owned());
                }
                settings.insert(&*name, &*value)?;
                Ok(value)
            })
        })
        .await
    }

    pub(crate) async fn last_position(&self) -> Result<Option<String>, ParkingError> {
        self.read(|transaction| {
            let mut max_position: Option<String> = None;
            if let Some(entries) = open_optional_table(transaction, BACKLOG_EVENTS)? {
                for row in entries.iter()? {
                    max_position = max_position.max(Some(row?.0.value().2.to_owned()));
                }
            }
            Ok(max_position)
        })
        .await
    }
}
