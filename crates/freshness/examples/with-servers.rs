//! `with-servers PROGRAM` starts a primary, a replica that applies each commit 2 seconds late, and Redis, and then runs
//! the program.
//!
//! The program receives the servers' URLs in environment variables, along with random secrets unless secrets are
//! already set. When it exits, the servers are stopped and their data is deleted.

use std::process::ExitCode;

use anyhow::Context as _;
use hookgate_backends::postgres::Postgres;
use hookgate_backends::redis::Redis;
use ring::rand::{SystemRandom, generate};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
#[allow(
    clippy::print_stderr,
    reason = "a command-line program that prints its progress"
)]
async fn main() -> anyhow::Result<ExitCode> {
    let program = std::env::args()
        .nth(1)
        .context("no program was specified\nhint: run `make shop`")?;
    eprintln!("starting a primary, a replica that lags by 2 s, and Redis");
    // The standby inherits this setting from the primary.
    let primary = Postgres::start("recovery_min_apply_delay = 2s", &[])?;
    let replica = primary.standby()?;
    let redis = Redis::start(&[])?;
    let mut command = Command::new(&program);
    command.env("PRIMARY_URL", primary.url("postgres"));
    command.env("REPLICA_URL", replica.url("postgres"));
    command.env("REDIS_URL", redis.url());
    for name in ["TOKEN_SECRET", "HOOK_SECRET"] {
        let random: [u8; 32] = generate(&SystemRandom::new())
            .ok()
            .context("cannot generate random bytes")?
            .expose();
        command.env(
            name,
            std::env::var(name).unwrap_or_else(|_| data_encoding::HEXLOWER.encode(&random)),
        );
    }
    // Handle these signals so that the servers shut down cleanly and leave no shared memory behind.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut child = command
        .kill_on_drop(true)
        .spawn()
        .with_context(|| format!("cannot run {program}"))?;
    tokio::select! {
        status = child.wait() => Ok(ExitCode::from(u8::from(!status?.success()))),
        _ = interrupt.recv() => Ok(ExitCode::SUCCESS),
        _ = terminate.recv() => Ok(ExitCode::SUCCESS),
    }
}
