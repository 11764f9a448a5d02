//! Runs the reads of the parking file on a few blocking threads.
//!
//! With a blocking task for each read, a backlog occupies dozens of threads, each of which keeps 2 MiB of memory. A
//! semaphore does not prevent that, because the next read starts before the previous one's thread is idle again.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

/// The maximum number of concurrent reads.
const MAX_THREADS: usize = 4;

type QueuedRead = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct QueuedReads {
    waiting: VecDeque<QueuedRead>,
    threads: usize,
}

#[derive(Clone, Default)]
pub(super) struct ReadQueue(Arc<Mutex<QueuedReads>>);

impl ReadQueue {
    fn reads(&self) -> MutexGuard<'_, QueuedReads> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `read` on a blocking thread. Returns `None` if it panics.
    pub async fn run<T: Send + 'static>(
        &self,
        read: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, result) = oneshot::channel();
        self.push(Box::new(move || {
            drop(sender.send(catch_unwind(AssertUnwindSafe(read)).ok()));
        }));
        result.await.ok().flatten()
    }

    fn push(&self, read: QueuedRead) {
        let mut reads = self.reads();
        reads.waiting.push_back(read);
        if reads.threads < MAX_THREADS {
            reads.threads += 1;
            drop(reads);
            let queue = self.clone();
            tokio::task::spawn_blocking(move || {
                while let Some(read) = queue.next() {
                    read();
                }
            });
        }
    }

    /// Returns the next read. After `None`, the calling thread no longer counts.
    fn next(&self) -> Option<QueuedRead> {
        let mut reads = self.reads();
        let next_read = reads.waiting.pop_front();
        reads.threads -= usize::from(next_read.is_none());
        next_read
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::SeqCst;
    use std::time::Duration;

    use futures_util::future::join_all;

    use super::*;

    #[tokio::test]
    #[allow(
        clippy::disallowed_methods,
        reason = "stands in for a read that blocks its thread"
    )]
    async fn concurrent_reads_are_bounded_and_a_panic_affects_no_other_read() {
        let queue = ReadQueue::default();
        let running_reads = Arc::new(AtomicUsize::new(0));
        let reads = (0..50).map(|n| {
            let running_reads = Arc::clone(&running_reads);
            queue.run(move || {
                assert!(n % 5 != 0, "a damaged page");
                let count = running_reads.fetch_add(1, SeqCst) + 1;
                std::thread::sleep(Duration::from_millis(1));
                running_reads.fetch_sub(1, SeqCst);
                count
            })
        });
        let counts: Vec<_> = join_all(reads).await.into_iter().flatten().collect();
        assert!(
            counts.len() == 40 && counts.iter().all(|count| *count <= MAX_THREADS),
            "{counts:?}"
        );
    }
}
