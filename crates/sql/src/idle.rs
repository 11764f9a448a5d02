//! Closes a connection that is not being used, and opens it again on demand.

use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Holds a connection, which a thread drops after it has been idle for too long.
pub(crate) struct IdleSlot<T> {
    state: Arc<Mutex<SlotState<T>>>,
    /// Dropping the sender ends the thread.
    _stop: mpsc::Sender<()>,
}

struct SlotState<T> {
    connection: Option<T>,
    used_at: Instant,
    is_in_transaction: bool,
}

impl<T> SlotState<T> {
    fn close_if_idle(&mut self, timeout: Duration) {
        // On a new connection, the rest of a transaction would be committed without its beginning.
        if !self.is_in_transaction && self.used_at.elapsed() >= timeout {
            self.connection = None;
        }
    }
}

impl<T: Send + 'static> IdleSlot<T> {
    /// Starts the thread, which closes the connection after one to two times `timeout` without use.
    pub fn new(connection: T, timeout: Duration) -> io::Result<Self> {
        let state = Arc::new(Mutex::new(SlotState {
            connection: Some(connection),
            used_at: Instant::now(),
            is_in_transaction: false,
        }));
        let (stop, stopped) = mpsc::channel::<()>();
        let weak_state = Arc::downgrade(&state);
        let close_when_idle = move || {
            while stopped.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout) {
                let Some(shared) = weak_state.upgrade() else {
                    return;
                };
                let mut slot_state = shared.lock().unwrap_or_else(PoisonError::into_inner);
                slot_state.close_if_idle(timeout);
            }
        };
        std::thread::Builder::new()
            .name("sql-idle".into())
            .spawn(close_when_idle)?;
        Ok(Self { state, _stop: stop })
    }

    fn lock(&self) -> MutexGuard<'_, SlotState<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` with the connection. Calls `open` first if it has been closed.
    pub fn with_connection<R, E>(
        &self,
        open: impl FnOnce() -> Result<T, E>,
        work: impl FnOnce(&T) -> Result<R, E>,
    ) -> Result<R, E> {
        let mut state = self.lock();
        let connection = state.connection.take().map_or_else(open, Ok)?;
        let result = work(state.connection.insert(connection));
        state.used_at = Instant::now();
        result
    }

    /// Records whether a transaction is open, during which the connection is never closed.
    pub fn set_in_transaction(&self, is_in_transaction: bool) {
        self.lock().is_in_transaction = is_in_transaction;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG_TIMEOUT: Duration = Duration::from_mins(1);

    #[test]
    fn an_idle_connection_is_closed_without_a_further_call() {
        let (connection, peer) = mpsc::channel::<()>();
        let _slot = IdleSlot::new(connection, Duration::from_millis(1)).unwrap();
        assert_eq!(
            peer.recv_timeout(LONG_TIMEOUT),
            Err(RecvTimeoutError::Disconnected)
        );
    }

    #[test]
    fn a_connection_is_replaced_only_when_idle_outside_a_transaction() {
        let slot = IdleSlot::new("first", LONG_TIMEOUT).unwrap();
        let current_connection =
            || slot.with_connection(|| Ok::<_, ()>("second"), |name| Ok(*name));
        slot.lock().close_if_idle(LONG_TIMEOUT);
        assert_eq!(current_connection(), Ok("first"));
        slot.set_in_transaction(true);
        slot.lock().close_if_idle(Duration::ZERO);
        assert_eq!(current_connection(), Ok("first"));
        slot.set_in_transaction(false);
        slot.lock().close_if_idle(Duration::ZERO);
        assert_eq!(current_connection(), Ok("second"));
    }
}
