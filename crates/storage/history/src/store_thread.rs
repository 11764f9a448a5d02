//! Lets asynchronous tasks use a store, whose methods block.

use std::sync::mpsc;

use tokio::sync::oneshot;

use crate::error::{HistoryError, Result};
use crate::recorder::Recorder;
use crate::store::HistoryStore;

type Call = Box<dyn FnOnce(&mut Connection) + Send>;

/// A thread with a connection of its own to a recorder's store. It ends when the last clone has been dropped.
#[derive(Clone)]
pub struct StoreThread(mpsc::Sender<Call>);

struct Connection {
    recorder: Recorder,
    /// The store, and the version of the recorder's settings with which it was opened.
    open: Option<(u64, HistoryStore)>,
}

impl Connection {
    fn run<T>(&mut self, mut work: impl FnMut(&mut HistoryStore) -> Result<T>) -> Result<T> {
        let (version, location) = self.recorder.location();
        let open_store = self
            .open
            .take()
            .filter(|(opened_with, _)| *opened_with == version);
        // An error is ignored here, because the server may have closed an idle connection.
        if let Some((_, mut store)) = open_store
            && let Ok(result) = work(&mut store)
        {
            self.open = Some((version, store));
            return Ok(result);
        }
        let mut store = HistoryStore::open(&location.ok_or(HistoryError::Off)?)?;
        let result = work(&mut store)?;
        self.open = Some((version, store));
        Ok(result)
    }
}

impl StoreThread {
    /// Starts the thread. It connects at the first call, and again after the recorder's settings have changed.
    pub fn spawn(recorder: Recorder) -> Result<Self> {
        let (calls, received) = mpsc::channel::<Call>();
        let serve_calls = move || {
            let mut connection = Connection {
                recorder,
                open: None,
            };
            for call in received {
                call(&mut connection);
            }
        };
        let spawn_result = std::thread::Builder::new()
            .name("history-calls".into())
            .spawn(serve_calls);
        spawn_result
            .map(|_| Self(calls))
            .map_err(|_| HistoryError::NoThread)
    }

    /// Runs `work` after the earlier calls. After an error it may run a second time, on a new connection.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, `work` may or may not run.
    pub async fn call<T: Send + 'static>(
        &self,
        work: impl FnMut(&mut HistoryStore) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (result, received) = oneshot::channel();
        let _ = self.0.send(Box::new(move |connection| {
            if !result.is_closed() {
                let _ = result.send(connection.run(work));
            }
        }));
        received.await.unwrap_or(Err(HistoryError::NoThread))
    }
}
