//! Tries a store's operations for `hookgate check`, and creates a bucket for `hookgate dev`.

use std::io;

use hookgate_aws_client::probe::Probes;
use hookgate_interfaces::payloads::PayloadError;
use tokio::time::timeout;

use crate::directory::Directory;
use crate::location::PayloadLocation;
use crate::objects::Objects as _;
use crate::postgres::PostgresObjects;
use crate::s3::S3Objects;
use crate::store::timeout_for;

/// The access that a process needs to an area of the store. Each level includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AreaAccess {
    /// Reads objects.
    Read,
    /// Writes objects, which a lifecycle rule removes.
    Write,
    /// Lists and deletes objects.
    Manage,
}

async fn with_timeout<T>(calls: impl Future<Output = io::Result<T>>) -> io::Result<()> {
    timeout(2 * timeout_for(0), calls).await?.map(drop)
}

impl PayloadLocation {
    fn s3_objects(&self) -> Option<S3Objects> {
        match self {
            Self::Directory(_) | Self::Postgres { .. } => None,
            Self::S3 {
                bucket,
                prefix,
                aws,
            } => Some(S3Objects::new(bucket, prefix, aws)),
        }
    }

    /// Creates the bucket in an emulator, unless it exists or the store is not in S3.
    pub async fn create_bucket(&self) -> io::Result<()> {
        match self.s3_objects() {
            Some(objects) => with_timeout(Box::pin(objects.create_bucket())).await,
            None => Ok(()),
        }
    }

    /// Tries each S3 action that `access` needs, on an object that no tenant can have. Other stores have no such actions.
    pub async fn probe(&self, area: &str, access: AreaAccess) -> Probes {
        let mut probes = Probes::new(format!("{self}{area}*"));
        let Some(objects) = self.s3_objects() else {
            return probes;
        };
        let key = format!("{area}.check");
        if access >= AreaAccess::Write {
            probes.add(
                "s3:PutObject",
                with_timeout(objects.put(&key, "check".into())).await,
            );
        }
        probes.add("s3:GetObject", with_timeout(objects.get(&key, 0)).await);
        if access >= AreaAccess::Manage {
            probes.add("s3:DeleteObject", with_timeout(objects.delete(&key)).await);
            probes.add(
                "s3:ListBucket",
                with_timeout(objects.list(&format!("{key}/"), None)).await,
            );
        }
        probes
    }

    /// Returns whether this is a reachable database in which events are spilled, or which has the body of a waiting event.
    pub async fn has_events_in_database(&self) -> bool {
        let Self::Postgres { database, .. } = self else {
            return false;
        };
        let objects = PostgresObjects::new(database.as_deref());
        matches!(
            timeout(timeout_for(0), objects.has_events()).await,
            Ok(Ok(true))
        )
    }

    /// Checks that this process can use an area of the store. A directory is left unchanged, because the check may run as
    /// another user.
    pub async fn check(&self, area: &str) -> Result<(), PayloadError> {
        let objects = match self {
            Self::Directory(path) => {
                return Directory::new(path)
                    .check_access()
                    .map_err(|error| self.unavailable_error("write", &error));
            }
            Self::S3 {
                bucket,
                prefix,
                aws,
            } => S3Objects::new(bucket, prefix, aws),
            Self::Postgres { database, .. } => {
                let objects = PostgresObjects::new(database.as_deref());
                let result = with_timeout(Box::pin(objects.check_privileges())).await;
                return result.map_err(|error| self.unavailable_error("write", &error));
            }
        };
        let key = format!("{area}check");
        let mut operation = "write";
        let steps = async {
            objects.put(&key, "check".into()).await?;
            operation = "delete";
            objects.delete(&key).await?;
            // Without s3:ListBucket, reading a missing object is denied.
            operation = "look up";
            objects.get(&key, 0).await
        };
        let result = with_timeout(steps).await;
        result.map_err(|error| self.unavailable_error(operation, &error))
    }
}
