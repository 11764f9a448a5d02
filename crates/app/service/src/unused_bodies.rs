//! Removes large bodies from a payload directory once nothing refers to them. Only the embedded queue can tell that.

use std::collections::HashSet;
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hookgate_embedded::Embedded;
use hookgate_embedded::pointers::PointerScan;
use hookgate_ingest::pipeline::Gateway;
use hookgate_ingest::spill::DAMAGED_SUFFIX;
use hookgate_payloads::Directory;
use hookgate_telemetry::target;
use tokio::task::spawn_blocking;

use super::backends::Backends;

const MIN_INTERVAL: Duration = Duration::from_secs(3);

/// The longest pause between passes, and the pause after a failure.
const MAX_INTERVAL: Duration = Duration::from_mins(1);

/// A pass is followed by a pause of this multiple of its duration.
const PAUSE_FACTOR: u32 = 20;

pub(super) struct BodyCollector {
    gateway: Arc<Gateway<Backends>>,
    queue: Arc<Embedded>,
    directory: Directory,
    /// Whether other processes consume the queue. A worker without the store parks only the pointer, and needs the body later.
    keeps_unfetched: bool,
    /// The digests that this process has uploaded. Any other body that was never fetched may belong to another queue.
    uploaded: HashSet<String>,
    scan: PointerScan,
    /// The digests that were unused in the previous pass. The delay covers writes that have outlasted their requests.
    unused: HashSet<String>,
}

impl BodyCollector {
    /// Must be called before the first upload. Returns `None` for other queues and payload stores.
    pub(super) fn new(
        gateway: &Arc<Gateway<Backends>>,
        has_consumer_listener: bool,
    ) -> Option<Self> {
        let collector = Self {
            queue: gateway.backend.embedded_queues()?,
            directory: Directory::new(gateway.messages.payloads.as_ref()?.location().directory()?),
            gateway: Arc::clone(gateway),
            keeps_unfetched: has_consumer_listener,
            uploaded: HashSet::new(),
            scan: PointerScan::default(),
            unused: HashSet::new(),
        };
        gateway.messages.uploads.take_finished();
        Some(collector)
    }

    pub(super) async fn run(mut self) {
        while let Ok((pause, collector)) = spawn_blocking(move || (self.timed_pass(), self)).await {
            self = collector;
            tokio::time::sleep(pause).await;
        }
    }

    /// Returns the pause before the next pass.
    fn timed_pass(&mut self) -> Duration {
        let started_at = Instant::now();
        if let Err(error) = self.run_pass() {
            tracing::warn!(target: target::MONITOR, %error, "unused objects cannot be removed from the payload store");
            return MAX_INTERVAL;
        }
        (started_at.elapsed() * PAUSE_FACTOR).clamp(MIN_INTERVAL, MAX_INTERVAL)
    }

    /// Follows the path of a reference, from the upload through the queue to the history, so that none is missed as it moves.
    fn run_pass(&mut self) -> Result<(), Box<dyn Error>> {
        let uploads = &self.gateway.messages.uploads;
        let mut uploaded = std::mem::take(&mut self.uploaded);
        uploaded.extend(uploads.take_finished());
        let mut bodies = self.directory.unshared_bodies()?;
        if !self.keeps_unfetched {
            self.uploaded = bodies
                .iter()
                .filter_map(|body| uploaded.take(&body.sha256))
                .collect();
        }
        bodies.retain(|body| body.is_fetched || self.uploaded.contains(&body.sha256));
        // These are the originals that a repair has set aside.
        bodies.retain(|body| !body.sha256.ends_with(DAMAGED_SUFFIX));
        if bodies.is_empty() {
            self.unused.clear();
            return Ok(());
        }
        let Some(mut used) = self.scan.update(&self.queue)? else {
            return Ok(());
        };
        used.extend(self.gateway.log.history.pending_bodies());
        bodies.retain(|body| {
            !used.contains(&body.sha256)
                && uploads
                    .unless_recently_uploaded(&body.sha256, || ())
                    .is_some()
        });
        let unused_digests = bodies.iter().map(|body| body.sha256.clone()).collect();
        let unused_before = std::mem::replace(&mut self.unused, unused_digests);
        for body in bodies
            .iter()
            .filter(|body| unused_before.contains(&body.sha256))
        {
            uploads
                .unless_recently_uploaded(&body.sha256, || self.directory.remove_body(body))
                .transpose()?;
        }
        Ok(())
    }
}
