//! Keeps the reading of large bodies from delaying small deliveries.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use hookgate_process::priority::lower_if_large;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

/// How much of a large body is read in one turn.
pub(super) const BYTES_PER_TURN: usize = 256 << 10;

/// Lets large bodies be read in turns, so that the runtime's threads remain free for small deliveries. A turn ends at the
/// timer's next millisecond, which allows about 100 MiB/s for each core.
pub(super) struct ReadPacer(Semaphore);

impl Default for ReadPacer {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self(Semaphore::new(cores.div_ceil(2)))
    }
}

impl ReadPacer {
    /// Waits for the next turn, and returns how long that took.
    pub async fn wait(&self) -> Duration {
        let started_at = Instant::now();
        let _turn = self.0.acquire().await;
        sleep(Duration::from_micros(1)).await;
        started_at.elapsed()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Passes buffers from one large body to the next, because mapping new memory costs as much as hashing it. The buffers are
/// freed when no large body is left.
#[derive(Default)]
pub(super) struct BufferPool(Mutex<Weak<SpareBuffers>>);

#[derive(Default)]
pub(super) struct SpareBuffers(Mutex<Vec<Vec<u8>>>);

/// A buffer that becomes a spare one when it is dropped.
pub(super) struct LargeBuffer {
    pub bytes: Vec<u8>,
    spare: Arc<SpareBuffers>,
}

impl BufferPool {
    pub fn join(&self) -> Arc<SpareBuffers> {
        let mut shared_buffers = lock(&self.0);
        let spare_buffers = shared_buffers.upgrade().unwrap_or_default();
        *shared_buffers = Arc::downgrade(&spare_buffers);
        spare_buffers
    }
}

impl SpareBuffers {
    /// Returns an empty buffer for `size` bytes. If the size `is_exact`, a new buffer's pages are mapped in advance, because the
    /// page faults would otherwise block a runtime thread.
    pub async fn take(self: Arc<Self>, size: usize, is_exact: bool) -> LargeBuffer {
        // The other spare buffers are freed, because they are not charged to the memory budget.
        let spare_buffer = std::mem::take(&mut *lock(&self.0));
        let allocation_task = tokio::task::spawn_blocking(move || {
            let reused_buffer = spare_buffer
                .into_iter()
                .find(|bytes| (size..=size + size / 8).contains(&bytes.capacity()));
            let mut bytes = reused_buffer.unwrap_or_else(|| Vec::with_capacity(size + size / 16));
            if is_exact {
                lower_if_large(size.saturating_sub(bytes.len()), || bytes.resize(size, 1));
            }
            std::hint::black_box(&mut bytes).clear();
            bytes
        });
        LargeBuffer {
            bytes: allocation_task.await.unwrap_or_default(),
            spare: self,
        }
    }
}

impl AsRef<[u8]> for LargeBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for LargeBuffer {
    fn drop(&mut self) {
        lock(&self.spare.0).push(std::mem::take(&mut self.bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_buffer_is_reused_empty_and_only_while_another_body_waits() {
        let pool = BufferPool::default();
        let mut first_buffer = pool.join().take(1600, true).await;
        first_buffer.bytes.push(7);
        let spare_buffers = pool.join();
        drop(first_buffer);
        let second_buffer = spare_buffers.take(1650, true).await;
        assert_eq!(
            (second_buffer.bytes.len(), second_buffer.bytes.capacity()),
            (0, 1700)
        );
        drop(second_buffer);
        assert!(lock(&pool.join().0).is_empty());
    }
}
