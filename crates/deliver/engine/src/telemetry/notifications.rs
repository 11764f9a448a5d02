//! Counts notifications, and holds newly parked keys until their notifications are stored.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use hookgate_message::{METADATA_ONLY, Received};
use hookgate_policy::event::Event;
use hookgate_policy::failure_record::FailureRecord;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use crate::routing::route::SYSTEM_NAME;

const MAX_WAITING_NOTIFICATIONS: usize = 10_000;

/// The maximum length of an error in a notification.
const MAX_ERROR_LENGTH: usize = 500;

#[derive(Clone)]
pub(crate) struct NewlyParked {
    pub tenant: String,
    pub source: String,
    pub key: String,
    pub event_id: String,
    /// Empty if the key is parked for all destinations.
    pub destination: String,
    /// Whether no route has matched the event.
    pub is_unrouted: bool,
    pub error: Option<String>,
    pub at: u64,
}

#[derive(Default)]
pub(crate) struct NotificationFeed {
    /// `None` while no task reads it.
    parked: Mutex<Option<VecDeque<NewlyParked>>>,
    emitted: Family<[(&'static str, &'static str); 1], Counter>,
    dropped: Counter,
}

/// Returns the start of an error, unless it might quote a body that must not be stored.
pub(crate) fn error_excerpt(error: &str, event: &Received<'_>) -> Option<String> {
    (!event.context.has_flag(METADATA_ONLY))
        .then(|| error[..error.floor_char_boundary(MAX_ERROR_LENGTH)].to_owned())
}

impl NotificationFeed {
    pub(super) fn register(&self, to: &mut Registry) {
        to.register(
            "notifications",
            "Notifications by type",
            self.emitted.clone(),
        );
        to.register(
            "notifications_dropped",
            "Notifications of parked keys that were dropped because too many were waiting",
            self.dropped.clone(),
        );
    }

    pub fn count(&self, kind: &'static str) {
        self.emitted.get_or_create(&[("type", kind)]).inc();
    }

    fn lock(&self) -> MutexGuard<'_, Option<VecDeque<NewlyParked>>> {
        self.parked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives access to the waiting keys. They are collected from the first call on.
    pub fn with_parked<T>(&self, read: impl FnOnce(&mut VecDeque<NewlyParked>) -> T) -> T {
        read(self.lock().get_or_insert_default())
    }

    pub fn record_parked_key(&self, event: &Event, failed: &FailureRecord) {
        let received = Received::read_unresolved(&event.message).ok();
        let (tenant, source) = received
            .as_ref()
            .map_or(("", ""), |event| (event.tenant, event.source));
        match self.lock().as_mut().filter(|_| source != SYSTEM_NAME) {
            Some(waiting) if waiting.len() < MAX_WAITING_NOTIFICATIONS => {
                waiting.push_back(NewlyParked {
                    tenant: tenant.to_owned(),
                    source: source.to_owned(),
                    key: event.group().to_owned(),
                    event_id: event.id().to_owned(),
                    destination: failed.destination.clone(),
                    is_unrouted: failed.has_no_route() && !failed.was_routed(),
                    error: received.and_then(|event| error_excerpt(&failed.error, &event)),
                    at: hookgate_policy::clock::wall_ms(),
                });
            }
            Some(_) => _ = self.dropped.inc(),
            None => {}
        }
    }
}
