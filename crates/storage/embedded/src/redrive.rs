//! Moves messages from the dead-letter queue back to the event queue at a limited rate. A move task covers only the
//! dead letters that existed when it started.
//!
//! Move tasks are not persisted. The messages that a task has moved are durable, but after a restart a new task must be
//! started for the rest. A task keeps the database open only for the duration of each step.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hookgate_interfaces::queue::consume::{Consume as _, MoveStatus, MoveTask, QueueId};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{MissedTickBehavior, interval};

use super::consume::{ConsumeOperation, ConsumeResult, consume_result};
use super::{Embedded, WriteOperation, WriteRequest};

/// The maximum number of messages moved per second (SQS API reference, StartMessageMoveTask: 500).
const MAX_PER_SECOND: u32 = 500;

/// The interval between the steps of a move task.
const STEP_INTERVAL: Duration = Duration::from_millis(100);
const STEPS_PER_SECOND: u32 = 10;

/// The number of move tasks that are kept for listing (SQS API reference, ListMessageMoveTasks: 10).
const MAX_MOVE_HISTORY: usize = 10;

/// The recent move tasks of this process, newest first.
#[derive(Default)]
pub(super) struct MoveTasks(Mutex<Vec<MoveTask>>);

impl MoveTasks {
    fn lock_tasks(&self) -> MutexGuard<'_, Vec<MoveTask>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn list(&self) -> Vec<MoveTask> {
        self.lock_tasks().clone()
    }

    pub(super) fn cancel(&self, handle: &str) -> Option<u64> {
        let mut tasks = self.lock_tasks();
        let task = tasks.iter_mut().find(|task| task.handle == handle)?;
        (task.state == MoveStatus::Running).then(|| {
            task.state = MoveStatus::Cancelled;
            task.moved
        })
    }

    fn begin(&self, task: MoveTask) -> Option<String> {
        let mut tasks = self.lock_tasks();
        if tasks.iter().any(|task| task.state == MoveStatus::Running) {
            return None;
        }
        let handle = task.handle.clone();
        tasks.insert(0, task);
        tasks.truncate(MAX_MOVE_HISTORY);
        Some(handle)
    }

    fn is_running(&self, handle: &str) -> bool {
        self.lock_tasks()
            .iter()
            .any(|task| task.handle == handle && task.state == MoveStatus::Running)
    }

    fn add_moved(&self, handle: &str, moved: u64) {
        if let Some(task) = self
            .lock_tasks()
            .iter_mut()
            .find(|task| task.handle == handle)
        {
            task.moved += moved;
        }
    }

    fn end(&self, handle: &str, state: MoveStatus) {
        let mut tasks = self.lock_tasks();
        let task = tasks.iter_mut().find(|task| task.handle == handle);
        if let Some(task) = task.filter(|task| task.state == MoveStatus::Running) {
            task.state = state;
        }
    }
}

impl Embedded {
    pub(super) fn begin_move(&self, per_second: Option<u32>) -> Option<String> {
        let per_second = per_second.unwrap_or(MAX_PER_SECOND);
        let per_second = per_second.clamp(1, MAX_PER_SECOND);
        let handle = self.moves.begin(MoveTask {
            handle: uuid::Uuid::new_v4().to_string(),
            started_at: self.clock.wall_ms(),
            per_second,
            to_move: self.state(QueueId::Dead).depth.visible,
            moved: 0,
            state: MoveStatus::Running,
        })?;
        let running_move = RunningMove {
            moves: Arc::clone(&self.moves),
            writer: self.writer.downgrade(),
            handle: handle.clone(),
            per_second,
        };
        tokio::spawn(running_move.run(self.sequence_after_last_dead_letter()));
        Some(handle)
    }

    /// Returns the sequence number that follows the last dead letter. The move task ignores dead letters that arrive
    /// later.
    fn sequence_after_last_dead_letter(&self) -> u64 {
        let last = self.queues.index().last_sequence(QueueId::Dead);
        last.map_or(0, |last| last + 1)
    }
}

/// The state of a running move task.
struct RunningMove {
    moves: Arc<MoveTasks>,
    writer: mpsc::WeakSender<WriteRequest>,
    handle: String,
    per_second: u32,
}

impl RunningMove {
    async fn run(self, before: u64) {
        let mut steps = interval(STEP_INTERVAL);
        steps.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // At low rates a step is entitled to a fraction of a message. `due` carries the remainder over to the next
        // step.
        let mut allowance = 0;
        loop {
            steps.tick().await;
            if !self.moves.is_running(&self.handle) {
                return;
            }
            allowance += self.per_second;
            let limit = allowance / STEPS_PER_SECOND;
            allowance %= STEPS_PER_SECOND;
            if limit == 0 {
                continue;
            }
            let Some(moved) = self.move_batch(before, limit as usize).await else {
                return self.moves.end(&self.handle, MoveStatus::Failed);
            };
            self.moves.add_moved(&self.handle, moved as u64);
            if moved < limit as usize {
                return self.moves.end(&self.handle, MoveStatus::Completed);
            }
        }
    }

    /// Moves up to `limit` messages and returns how many were moved, or `None` if the operation failed or the queue is
    /// closed.
    async fn move_batch(&self, before: u64, limit: usize) -> Option<usize> {
        let writer = self.writer.upgrade()?;
        let (result, receiver) = oneshot::channel();
        let operation = WriteOperation::Consume(ConsumeOperation::Redrive(before, limit));
        writer.send(WriteRequest { operation, result }).await.ok()?;
        drop(writer);
        match consume_result(receiver.await.ok()?) {
            Ok(ConsumeResult::Removed(moved)) => Some(moved),
            Ok(_) => None,
            Err(error) => {
                tracing::error!(%error, "dead letters could not be moved");
                None
            }
        }
    }
}
