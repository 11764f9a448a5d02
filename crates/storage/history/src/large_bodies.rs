//! Copies the bodies of large events from the payload store, one at a time. They would not fit in the recorder's buffer.

use std::sync::Arc;
use std::time::Duration;

use hookgate_message::Message;
use hookgate_payloads::PayloadStore;
use uuid::Uuid;

use crate::recorder::Recorder;
use crate::store_thread::StoreThread;

/// The delay before each attempt to copy a body, in seconds.
const ATTEMPT_DELAYS_SECS: [u64; 3] = [0, 1, 5];

async fn copy_large_body(
    history: &StoreThread,
    payloads: &PayloadStore,
    key: Uuid,
    pointer: &Message,
) -> Option<()> {
    // Both the gateway and the worker record an event.
    if history
        .call(move |store| store.count_payloads(&[key]))
        .await
        .ok()?
        == 0
    {
        let message = payloads.resolve(pointer).await.ok()?;
        history
            .call(move |store| store.add_payload(&message))
            .await
            .ok()?;
    }
    Some(())
}

impl Recorder {
    /// Returns the task that copies the bodies of pointer messages, which runs until it is dropped. The task of any further
    /// call ends at once.
    pub fn copy_large_bodies(self, payloads: Arc<PayloadStore>) -> impl Future<Output = ()> {
        let store_thread = self
            .collect_pointers()
            .then(|| StoreThread::spawn(self.clone()));
        async move {
            while let Some(Ok(store_thread)) = &store_thread
                && let Some((key, pointer)) = self.next_pointer().await
            {
                let mut delays = ATTEMPT_DELAYS_SECS.into_iter();
                let mut is_stored = false;
                while !is_stored && let Some(delay) = delays.next() {
                    tokio::time::sleep(Duration::from_secs(delay)).await;
                    is_stored = copy_large_body(store_thread, &payloads, key, &pointer)
                        .await
                        .is_some();
                }
                self.finish_pointer(is_stored);
            }
        }
    }
}
