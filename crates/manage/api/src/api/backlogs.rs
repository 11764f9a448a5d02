//! Shares one reading of all backlogs between requests. Its cost grows with the number of destinations that have a backlog,
//! and every open overview asks for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use hookgate_process::clock::SharedClock;
use tokio::sync::Mutex;

use crate::host::Host;
use crate::host::worker::{BacklogStatus, WorkerError};

const MAX_CACHE_AGE: Duration = Duration::from_secs(2);

type Backlogs = Result<Arc<BTreeMap<String, BacklogStatus>>, WorkerError>;

struct BacklogReading {
    /// An error is kept too, so that the waiting requests do not time out one after another.
    backlogs: Backlogs,
    ended_at: Duration,
    /// The value of [`BacklogCache::changes`] before the reading began.
    changes: u64,
}

pub(super) struct BacklogCache {
    clock: SharedClock,
    latest: Mutex<Option<BacklogReading>>,
    /// The number of times that an operator has paused or resumed a destination at this process.
    changes: AtomicU64,
}

impl BacklogCache {
    pub fn new(clock: SharedClock) -> Self {
        Self {
            clock,
            latest: Mutex::default(),
            changes: AtomicU64::new(0),
        }
    }

    pub async fn read(&self, host: &dyn Host) -> Backlogs {
        let required_changes = self.changes.load(SeqCst);
        let mut latest = self.latest.lock().await;
        if let Some(reading) = &*latest
            && reading.changes >= required_changes
            && self.clock.monotonic() < reading.ended_at + MAX_CACHE_AGE
        {
            return reading.backlogs.clone();
        }
        let changes = self.changes.load(SeqCst);
        let backlogs = host.backlogs().await.map(Arc::new);
        let ended_at = self.clock.monotonic();
        latest
            .insert(BacklogReading {
                backlogs,
                ended_at,
                changes,
            })
            .backlogs
            .clone()
    }

    /// Makes later requests read the store again.
    pub fn invalidate(&self) {
        self.changes.fetch_add(1, SeqCst);
    }
}
