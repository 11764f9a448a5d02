//! Deletes expired claims. This only frees space, because every statement checks the expiry itself.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::execute;
use super::statements::DELETE_EXPIRED;
use crate::client::Client;

/// The time between checks while nothing has expired.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_mins(5);

/// The time between two deletions, which spreads the claims of an hour over some time.
const DELETION_PAUSE: Duration = Duration::from_millis(100);

/// Starts the task. Several gateways can run it at once, because each skips the rows that another has locked.
pub(crate) fn start(client: &Arc<Client>) -> AbortOnDropHandle<()> {
    let client = Arc::clone(client);
    AbortOnDropHandle::new(tokio::spawn(async move {
        loop {
            let wait = match execute(&client, DELETE_EXPIRED, Vec::new()).await {
                Ok(deleted) if deleted.is_empty() => IDLE_CHECK_INTERVAL,
                Ok(_) => DELETION_PAUSE,
                Err(error) => {
                    tracing::warn!("cannot delete expired claims: {error}");
                    IDLE_CHECK_INTERVAL
                }
            };
            sleep(wait).await;
        }
    }))
}
