//! A future that runs in the task that awaits it, and moves to its own task if it is dropped early.
//!
//! The work on a delivery usually finishes before another thread could have picked it up. Running it inline avoids
//! spawning a task and waking a thread. If the future is dropped before completion for any reason, the work is spawned
//! as a task, so cancelling the waiter does not cancel the work. The spawned task keeps the delivery's log context.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};

use hookgate_process::log::LogContext;
use tokio::runtime::Handle;

/// Wraps a future so that it runs to completion even if it is dropped. A panic ends only the wrapped future, as it
/// would end only a spawned task.
pub(super) struct DetachOnDrop(Option<Pin<Box<dyn Future<Output = ()> + Send>>>);

impl DetachOnDrop {
    /// Wraps `work`, which starts when the wrapper is first polled or dropped.
    pub(super) fn new(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Some(Box::pin(work)))
    }
}

impl Future for DetachOnDrop {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let Some(work) = &mut self.0 else {
            return Poll::Ready(());
        };
        let poll_result = catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context)));
        if matches!(poll_result, Ok(Poll::Pending)) {
            return Poll::Pending;
        }
        self.0 = None;
        Poll::Ready(())
    }
}

impl Drop for DetachOnDrop {
    fn drop(&mut self) {
        // If there is no runtime any more, the process is exiting and the work is discarded.
        if let (Some(work), Ok(runtime)) = (self.0.take(), Handle::try_current()) {
            match LogContext::current() {
                Some(context) => runtime.spawn(context.during(work)),
                None => runtime.spawn(work),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::sync::{Notify, oneshot};

    use super::*;

    #[tokio::test]
    async fn work_continues_after_its_waiter_is_dropped() {
        let resume_signal = Arc::new(Notify::new());
        let done_channel = oneshot::channel();
        let resume_waiter = Arc::clone(&resume_signal);
        let done_sender = done_channel.0;
        let mut work = Box::pin(DetachOnDrop::new(async move {
            resume_waiter.notified().await;
            let _ = done_sender.send(());
        }));
        tokio::select! {
            biased;
            () = &mut work => panic!("it waits"),
            () = std::future::ready(()) => {}
        }
        drop(work);
        resume_signal.notify_one();
        done_channel.1.await.unwrap();
    }

    #[tokio::test]
    async fn detached_work_keeps_its_delivery_context() {
        let context = LogContext {
            sender: None,
            tenant: "acme".into(),
            source: "gh".into(),
            delivery: uuid::Uuid::nil(),
        };
        let (sender, receiver) = oneshot::channel();
        let work = DetachOnDrop::new(async move {
            let _ = sender.send(LogContext::current().map(|context| context.to_string()));
        });
        context.clone().during(async move { drop(work) }).await;
        assert_eq!(receiver.await.unwrap(), Some(context.to_string()));
    }

    #[tokio::test]
    async fn a_panic_ends_the_work_and_not_its_waiter() {
        DetachOnDrop::new(async { panic!("a bug") }).await;
    }
}
