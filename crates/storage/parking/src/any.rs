//! Opens the parking store that the settings select.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use hookgate_backlog::{Parking, ParkingError};
use hookgate_net::proxy::Proxy;
use hookgate_postgres_client::DatabaseSettings;

use crate::dynamodb::{DynamoParking, TableSettings};
use crate::file::{FileParking, marker};
use crate::postgres::PostgresParking;

/// The location of the parking store, which keeps events that failed permanently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ParkingSettings {
    /// A database file in this directory. Only one worker can use it.
    File(PathBuf),
    /// A DynamoDB table, which several workers can share.
    Table(TableSettings),
    /// A PostgreSQL database, which several workers can share.
    Database(DatabaseSettings),
}

impl ParkingSettings {
    /// Returns whether a running store can take over the `other` settings.
    #[doc(hidden)]
    pub fn can_change_to(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Database(database), Self::Database(other)) => database.can_change_to(other),
            _ => self == other,
        }
    }

    /// Returns the store's directory, or `None` if the store is not a file.
    #[doc(hidden)]
    pub fn directory(&self) -> Option<&Path> {
        match self {
            Self::File(directory) => Some(directory),
            Self::Table(_) | Self::Database(_) => None,
        }
    }
}

/// A parking store of any supported kind.
pub enum AnyParking {
    /// A local file.
    File(FileParking),
    /// A DynamoDB table.
    Table(Box<DynamoParking>),
    /// A PostgreSQL database.
    Database(Box<PostgresParking>),
}

impl AnyParking {
    /// Opens the store. No request is sent to a remote store yet.
    pub async fn open(
        settings: &ParkingSettings,
        aws_proxy: Option<Proxy>,
    ) -> Result<Self, ParkingError> {
        Ok(match settings {
            ParkingSettings::File(directory) => {
                Self::File(marker::open_unless_lost(directory, FileParking::open)?)
            }
            ParkingSettings::Table(table) => Self::Table(
                Box::pin(DynamoParking::with_proxy(table.clone(), aws_proxy))
                    .await
                    .into(),
            ),
            ParkingSettings::Database(database) => {
                Self::Database(PostgresParking::new(database.clone()).into())
            }
        })
    }

    /// Like [`Self::open`], but never creates a file.
    pub async fn open_for_command(
        settings: &ParkingSettings,
        aws_proxy: Option<Proxy>,
        writes: bool,
    ) -> Result<Self, ParkingError> {
        match settings.directory() {
            Some(directory) => FileParking::open_for_command(directory, writes).map(Self::File),
            None => Self::open(settings, aws_proxy).await,
        }
    }

    /// Opens the store only to `read` it. A worker that starts meanwhile waits for its file instead of failing.
    pub async fn inspect<T>(
        settings: &ParkingSettings,
        aws_proxy: Option<Proxy>,
        read: impl AsyncFnOnce(Self) -> T,
    ) -> Result<T, ParkingError> {
        let _lock = settings
            .directory()
            .map(marker::delay_workers)
            .transpose()?;
        let store = Self::open_for_command(settings, aws_proxy, false).await?;
        Ok(read(store).await)
    }

    /// Returns the same store through the backlog's interface.
    pub fn backlog_store(&self) -> Parking {
        match self {
            Self::File(store) => Arc::new(store.clone()),
            Self::Table(store) => Arc::new(DynamoParking::clone(store)),
            Self::Database(store) => Arc::new(PostgresParking::clone(store)),
        }
    }
}
