//! Keeps this process up to date with the control store, on a thread of its own.
//!
//! The thread checks the store's version twice per second, and sooner when someone waits for it. Only the tenants that
//! have changed are read and built.

mod plugins;
mod replica;
mod shared_sources;
mod snapshot;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use hookgate_config::schema::RouteSettings;
use hookgate_process::clock::SharedClock;
use hookgate_telemetry::ControlMetrics;
use replica::Replica;
use tokio::sync::{oneshot, watch};

use crate::host::Host;
use crate::identity::{ControlGuard, ExpectedStore};
use crate::model::former_accounts::FormerAccounts;

/// The time between checks if nobody waits for one.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The minimum time between the starts of two checks, so that requests for unknown sources cannot overload the store.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// How long a caller waits for a check.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// The part of the store that a caller needs this process to have.
pub(crate) enum Awaited {
    Tenant(String),
    Plugin(String),
    AllPlugins,
}

type Waiter = (Awaited, oneshot::Sender<bool>);

enum FollowerRequest {
    /// Asks whether something is up to date after the next check.
    Check(Waiter),
    Rebuild,
    ParkingRecord(Option<String>, oneshot::Sender<()>),
}

/// A deleted tenant. Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone)]
pub struct Deletion {
    /// The tenant's name.
    pub tenant: String,
    /// The time at which the tenant was deleted, or at which its job finished.
    pub updated_at: u64,
    /// The time until which the name cannot be used again.
    pub reserved_until: u64,
    /// Whether any process has finished removing the tenant's data.
    pub is_finished: bool,
    /// The accounts that the tenant had.
    pub former: Arc<FormerAccounts>,
}

/// The state that the thread publishes.
#[derive(Default)]
struct FollowerStatus {
    is_unreachable: AtomicBool,
    has_loaded: AtomicBool,
    problems: Mutex<Vec<String>>,
    deletions: Mutex<BTreeMap<String, Deletion>>,
    /// The routes that have `type`, of each tenant that has any.
    typed_routes: Mutex<BTreeMap<String, Vec<RouteSettings>>>,
}

impl FollowerStatus {
    fn set_routes<'a>(&self, tenant: &str, routes: impl Iterator<Item = &'a RouteSettings>) {
        let routes: Vec<_> = routes
            .filter(|route| route.r#type.is_some())
            .map(|route| RouteSettings {
                when: None,
                ..route.clone()
            })
            .collect();
        let mut all = self
            .typed_routes
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if routes.is_empty() {
            all.remove(tenant);
        } else {
            all.insert(tenant.to_owned(), routes);
        }
    }
}

/// A handle to the thread, which ends when the last clone has been dropped.
#[derive(Clone)]
pub struct Follower {
    requests: mpsc::Sender<FollowerRequest>,
    status: Arc<FollowerStatus>,
    pub(crate) guard: Arc<ControlGuard>,
}

impl Follower {
    /// Applies all tenants of the store, or else those of the snapshot, and then starts the thread. This function blocks.
    pub fn start(
        host: Arc<dyn Host>,
        snapshot: PathBuf,
        expected: ExpectedStore,
        clock: SharedClock,
        metrics: ControlMetrics,
    ) -> std::io::Result<Self> {
        let status = Arc::<FollowerStatus>::default();
        let guard = Arc::new(ControlGuard::new(expected, Arc::clone(&clock)));
        let mut replica = Replica::new(
            host,
            snapshot,
            clock,
            metrics,
            Arc::clone(&status),
            Arc::clone(&guard),
        );
        replica.check();
        replica.load_plugins(true);
        replica.build(usize::MAX);
        replica.save();
        let (requests, received) = mpsc::channel();
        let thread = std::thread::Builder::new().name("control".into());
        let mut waiting_requests = Vec::new();
        thread.spawn(
            move || while wait_and_check(&mut replica, &received, &mut waiting_requests) {},
        )?;
        Ok(Self {
            requests,
            status,
            guard,
        })
    }

    /// Returns the value with which other stores must record the control store, once that is verified and in use.
    pub fn record(&self) -> watch::Receiver<Option<String>> {
        self.guard.record.subscribe()
    }

    /// Adds the record of a parking store that could not be read at the start.
    pub async fn add_parking_record(&self, record: Option<String>) {
        let (response, result) = oneshot::channel();
        let _ = self
            .requests
            .send(FollowerRequest::ParkingRecord(record, response));
        let _ = result.await;
    }

    /// Returns whether this process has ever loaded the tenants, from the store or from its snapshot.
    pub fn has_loaded(&self) -> bool {
        self.status.has_loaded.load(SeqCst)
    }

    /// Returns whether the store was unreachable or lost at the last check.
    pub fn is_unreachable(&self) -> bool {
        self.status.is_unreachable.load(SeqCst)
    }

    /// Waits for a check that starts after this call. Returns whether the tenant, or its absence, is then up to date. While
    /// the store is known to be unreachable, returns `false` at once.
    pub async fn refresh(&self, tenant: &str) -> bool {
        self.refresh_awaited(Awaited::Tenant(tenant.to_owned()))
            .await
    }

    pub(crate) async fn refresh_awaited(&self, awaited: Awaited) -> bool {
        !self.is_unreachable() && self.check(awaited).await
    }

    /// Like [`Self::refresh`], for a caller that has just reached the store.
    pub(crate) async fn check(&self, awaited: Awaited) -> bool {
        let (response, result) = oneshot::channel();
        let _ = self
            .requests
            .send(FollowerRequest::Check((awaited, response)));
        matches!(tokio::time::timeout(MAX_WAIT, result).await, Ok(Ok(true)))
    }

    /// Builds all tenants again, a few at a time, because the settings or plugins have changed.
    pub fn rebuild(&self) {
        let _ = self.requests.send(FollowerRequest::Rebuild);
    }

    /// Describes the current problems with the store, the snapshot and single tenants.
    pub fn problems(&self) -> Vec<String> {
        self.status
            .problems
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns the routes that have `type`, without their filters, and each with the name of its tenant.
    pub fn typed_routes(&self, is_selected: impl Fn(&str) -> bool) -> Vec<(String, RouteSettings)> {
        let all = self
            .status
            .typed_routes
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        all.iter()
            .filter(|(tenant, _)| is_selected(tenant))
            .flat_map(|(tenant, routes)| routes.iter().map(|route| (tenant.clone(), route.clone())))
            .collect()
    }

    /// Returns the deleted tenants whose job has not finished, or whose names are reserved at the time `now`.
    pub fn deletions(&self, now: u64) -> Vec<Deletion> {
        let mut deletions = self
            .status
            .deletions
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        deletions.retain(|_, deletion| !deletion.is_finished || deletion.reserved_until > now);
        deletions.values().cloned().collect()
    }
}

/// Waits until a check is due, and runs it. Returns `false` if the thread must end.
fn wait_and_check(
    replica: &mut Replica,
    requests: &Receiver<FollowerRequest>,
    waiting: &mut Vec<Waiter>,
) -> bool {
    /// The number of tenants that are rebuilt between two checks.
    const REBUILD_BATCH_SIZE: usize = 50;
    loop {
        let interval = if waiting.is_empty() && !replica.is_rebuilding() {
            POLL_INTERVAL
        } else {
            MIN_INTERVAL
        };
        let time_until_check =
            (replica.checked_at + interval).saturating_duration_since(Instant::now());
        let first_request = match requests.recv_timeout(time_until_check) {
            Ok(request) => request,
            Err(RecvTimeoutError::Timeout) => break,
            Err(RecvTimeoutError::Disconnected) => return false,
        };
        // The limit keeps a flood of requests from postponing the check.
        for request in std::iter::once(first_request).chain(requests.try_iter().take(100_000)) {
            match request {
                FollowerRequest::Check(waiter) => waiting.push(waiter),
                FollowerRequest::Rebuild => replica.invalidate_all(),
                FollowerRequest::ParkingRecord(record, response) => {
                    replica.add_parking_record(record.as_deref());
                    let _ = response.send(());
                }
            }
        }
        if time_until_check.is_zero() {
            break;
        }
    }
    let is_checked = replica.check();
    replica.load_plugins(false);
    for (awaited, response) in std::mem::take(waiting) {
        match replica.is_current(&awaited) {
            Some(is_current) => drop(response.send(is_current && is_checked)),
            None if response.is_closed() => {}
            None => waiting.push((awaited, response)),
        }
    }
    replica.build(REBUILD_BATCH_SIZE);
    replica.save();
    true
}
