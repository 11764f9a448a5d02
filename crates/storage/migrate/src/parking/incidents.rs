//! Moves the incidents about limits and silent sources to the others. Release 0.4.0 hid them from 0.3.0.

use hookgate_backlog::ParkingError;
use hookgate_backlog::record::BacklogId;
use hookgate_backlog::store::BacklogStore;

use super::replace_record;

const OLD_DESTINATIONS: [&str; 2] = ["(limit-incidents)", "(silence-incidents)"];
const NEW_DESTINATION: &str = "(incidents)";

pub(super) async fn is_done(store: &dyn BacklogStore) -> Result<bool, ParkingError> {
    for destination in OLD_DESTINATIONS {
        if !store.due(destination, 1).await?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

pub(super) async fn apply(store: &dyn BacklogStore) -> Result<(), ParkingError> {
    for destination in OLD_DESTINATIONS {
        for (_, key) in store.due(destination, usize::MAX).await? {
            let old_id = BacklogId::new(&key, destination);
            while let Some(record) = store.record(&old_id).await? {
                // If the new record exists, an earlier run or a current process has written it.
                let new_id = BacklogId::new(&key, NEW_DESTINATION);
                replace_record(store, &new_id, None, Some(record.clone())).await?;
                replace_record(store, &old_id, Some(record), None).await?;
            }
        }
    }
    Ok(())
}
