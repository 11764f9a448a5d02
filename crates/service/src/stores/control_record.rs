//! The control store's record of the shared parking store of an SQS queue, which cannot keep a record itself.

use std::io;

use hookgate_control::{ControlError, ControlStore, Location};

/// The place of one record. Its methods do nothing while there is no control store.
#[derive(Clone)]
pub(super) struct ControlRecord {
    pub control: Location,
    /// The queue's URL and the parking store's location. After a change of either, no store is expected.
    pub name: String,
}

impl ControlRecord {
    /// Returns the recorded id, which becomes `found` if there is none.
    pub async fn get_or_insert(&self, found: Option<String>) -> io::Result<Option<String>> {
        self.run(move |store, name| store.parking_id_or_insert(name, found.as_deref()))
            .await
    }

    pub async fn remove(&self) -> io::Result<()> {
        self.run(ControlStore::remove_parking_id).await
    }

    async fn run<T: Default + Send + 'static>(
        &self,
        call: impl FnOnce(&ControlStore, &str) -> Result<T, ControlError> + Send + 'static,
    ) -> io::Result<T> {
        let Self { control, name } = self.clone();
        let work = move || match ControlStore::open_existing(&control)? {
            Some(store) => call(&store, &name),
            None => Ok(T::default()),
        };
        tokio::task::spawn_blocking(work)
            .await?
            .map_err(io::Error::other)
    }
}
