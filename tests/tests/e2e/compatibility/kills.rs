//! Kills a migration after each of its steps.

use std::os::unix::process::ExitStatusExt as _;

use tokio::process::Command;

/// The fail point after each step.
pub const AFTER_STEP: &str = "after-migration-step";

/// The steps of a parking store. They start again after a kill, whereas those of the other stores are recorded.
const PARKING_STEPS: usize = 5;

/// Runs a command until it has taken `skipped` steps and one more. Returns `false` if it succeeded instead.
async fn is_killed(mut command: Command, skipped: usize) -> bool {
    command.env("FAILPOINTS", format!("{AFTER_STEP}={skipped}*off->return"));
    let output = command.kill_on_drop(true).output().await.expect("it runs");
    assert!(
        output.status.success() || output.status.signal() == Some(9),
        "{output:?}"
    );
    !output.status.success()
}

/// Kills a worker after each step of its parking file.
pub async fn kill_worker(serve: impl Fn() -> Command) {
    for skipped in 0..PARKING_STEPS {
        assert!(is_killed(serve(), skipped).await);
    }
}

/// Runs `migrate` until it succeeds. Its search for old workers is one more step.
pub async fn migrate_with_kills(migrate: impl Fn() -> Command) {
    for skipped in 0..=PARKING_STEPS {
        assert!(is_killed(migrate(), skipped).await);
    }
    while is_killed(migrate(), 0).await {}
}
