//! Tests a full disk. The gateway must not acknowledge an event that it cannot store, must not lose an acknowledged
//! event, and must recover when space becomes available.
//!
//! Space is limited in two ways: by a small tmpfs, and by the shell's file size limit, which the kernel reports as a
//! different error. If mounting is not permitted, the test prints a notice and uses the file size limit instead.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::{self, Gateway, StartError};
use hookgate_tests::poll::until;
use hookgate_tests::provider::{Connection, Response, Signed};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::process::Command;

use super::{ENVIRONMENT, SECRET, start_gateway};
use crate::consume::client::{Consumer, error_code};
use crate::setup;
use crate::tmpfs::Tmpfs;

/// The available space in KiB, which holds a few hundred orders.
const DISK_KIB: usize = 4096;

/// An upper bound on the number of orders that fit.
const MAX_ORDERS: usize = 2000;

/// The mechanism that limits the database's size.
enum SmallDisk {
    /// A dedicated file system, which is unmounted after the test.
    Mount(Tmpfs),
    /// The process's file size limit.
    Limit,
}

impl SmallDisk {
    async fn mounted_below(directory: &Path) -> Option<Self> {
        Tmpfs::mount(directory.join("data"), DISK_KIB)
            .await
            .map(Self::Mount)
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Mount(_) => "a small tmpfs",
            Self::Limit => "ulimit -f, since mounting is not permitted",
        }
    }

    /// Starts a gateway with this space limit.
    async fn serve(&self, directory: &Path) -> Gateway {
        let started = self.start(directory).await;
        started.unwrap_or_else(|error| panic!("no start: {error}"))
    }

    async fn start(&self, directory: &Path) -> Result<Gateway, StartError> {
        if let Self::Mount(_) = self {
            return Gateway::start(directory, &ENVIRONMENT).await;
        }
        let mut command = Command::new("sh");
        // `ulimit -f` counts blocks of 512 bytes.
        let limit = format!(
            "trap '' XFSZ; ulimit -f {}; exec \"$0\" serve",
            DISK_KIB * 2
        );
        command
            .arg("-c")
            .arg(limit)
            .arg(gateway::built_path("hookgate"));
        command
            .current_dir(directory)
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .envs(ENVIRONMENT);
        Gateway::spawn(command, directory).await
    }

    /// Adds space while the gateway runs. Returns `false` if that is not possible.
    async fn grow(&self) -> bool {
        match self {
            Self::Mount(data) => data.grow().await,
            Self::Limit => false,
        }
    }
}

fn large_order(id: &str) -> Signed {
    setup::order("acme/orders", SECRET, id, "c-1", &"n".repeat(10_000))
}

/// Delivers orders until one is rejected. Returns the ids of the accepted orders and the rejection.
async fn fill_disk(connection: &mut Connection) -> (Vec<String>, Response) {
    let mut accepted_ids = Vec::new();
    for number in 0..MAX_ORDERS {
        let id = format!("o-{number}");
        let order = large_order(&id);
        let response = connection.send(&order).await;
        if !response.is_success() {
            return (accepted_ids, response);
        }
        accepted_ids.push(id);
    }
    panic!("{MAX_ORDERS} orders fitted: there was room");
}

async fn status(gateway: &Gateway, id: &str) -> u16 {
    let order = setup::order("acme/orders", SECRET, id, "c-1", "");
    gateway.status_of(&order).await
}

/// Returns how often each order is in the queue.
async fn queued_counts(gateway: &Gateway) -> BTreeMap<String, usize> {
    let mut queued = BTreeMap::new();
    for event in gateway.queued_events().await {
        let id = event["attributes"]["ce-id"].as_str().unwrap_or_default();
        *queued.entry(id.to_owned()).or_default() += 1;
    }
    queued
}

/// Starts the gateway on a full disk. Either all acknowledged events must be present, or the startup error must say
/// what to do.
async fn start_again(disk: &SmallDisk, directory: &Path, accepted: &[String]) {
    match disk.start(directory).await {
        Ok(gateway) => {
            let queued = queued_counts(&gateway).await;
            assert!(
                accepted.iter().all(|id| queued.get(id) == Some(&1)),
                "{queued:?}"
            );
            gateway.kill().await.expect("it is killed");
        }
        Err(rejection) => {
            let rejection = rejection.to_string();
            assert_contains(&rejection, "hint: free some disk space");
        }
    }
}

#[tokio::test]
async fn a_full_disk_rejects_deliveries_and_keeps_acknowledged_events() {
    let (directory, disk) = with_small_disk().await;
    eprintln!("the disk is full by {}", disk.name());
    assert_survives_full_disk(directory.path(), &disk, false).await;
}

#[tokio::test]
async fn a_running_gateway_recovers_once_there_is_space() {
    let (directory, disk) = with_small_disk().await;
    eprintln!("the disk is full by {}", disk.name());
    assert_survives_full_disk(directory.path(), &disk, true).await;
}

#[tokio::test]
async fn a_file_that_may_not_grow_rejects_deliveries_and_keeps_acknowledged_events() {
    let directory = setup::configured_directory(&config());
    assert_survives_full_disk(directory.path(), &SmallDisk::Limit, false).await;
}

/// Enables the queue listener for consumers, with the source's secret as their access key secret.
fn listen(directory: &Path) {
    let listen = "[queue]\npressure.poll = \"50ms\"\nlisten.address = \"127.0.0.1:0\"\n\
        listen.access_keys.worker = \"env:SECRET\"\n";
    std::fs::write(directory.join("hookgate.toml"), config() + listen).expect("a file");
}

/// Consumes all accepted events without any failed call, and waits until new events are accepted again.
async fn assert_drains(gateway: &Gateway, accepted: &[String]) {
    let queue = Consumer::new(gateway.queue.expect("a listener"), "worker", SECRET);
    gateway.assert_status(&large_order(&accepted[0]), 200).await;
    let first_message = &queue.receive(1).await[0];
    assert_eq!(
        error_code(queue.change_visibility(first_message, 60).await),
        "ok"
    );
    assert_eq!(error_code(queue.delete(first_message).await), "ok");
    assert_eq!(queue.drain().await, accepted[1..]);
    until("there is room again", async || {
        status(gateway, "after").await == 202
    })
    .await;
}

#[tokio::test]
async fn consumers_free_space_on_a_full_disk() {
    for restarts in [false, true] {
        let (directory, disk) = with_small_disk().await;
        eprintln!("the disk is full by {}", disk.name());
        listen(directory.path());
        let mut gateway = disk.serve(directory.path()).await;
        let (accepted, rejection) = fill_disk(&mut Connection::to(gateway.ingress)).await;
        assert_eq!((rejection.status, rejection.retry_after), (503, Some(5)));
        gateway.until_metric("hookgate_disk_full", 1).await;
        let status_page = gateway.admin_page("/status").await;
        assert_contains(&status_page, "the queue's disk is full");
        if let SmallDisk::Mount(data) = &disk {
            // Another program fills all the space that the `RESERVE` file does not occupy.
            let reserve = || {
                std::fs::metadata(data.path().join("RESERVE"))
                    .expect("a reserve")
                    .len()
            };
            until("the gateway is stopped with its reserve", async || {
                gateway.signal(Signal::STOP).expect("a signal");
                while !gateway.is_stopped().expect("its state") {}
                reserve() > 0 || gateway.signal(Signal::CONT).is_err()
            })
            .await;
            assert!(std::fs::write(data.path().join("other"), vec![1; DISK_KIB << 10]).is_err());
            gateway.signal(Signal::CONT).expect("a signal");
            if restarts {
                gateway.kill().await.expect("it is killed");
                gateway = disk.serve(directory.path()).await;
            }
            assert_eq!(status(&gateway, "refused").await, 503);
        }
        assert_drains(&gateway, &accepted).await;
    }
}

#[tokio::test]
async fn consumers_empty_a_file_that_may_not_grow() {
    let directory = setup::configured_directory(&config());
    listen(directory.path());
    let gateway = SmallDisk::Limit.serve(directory.path()).await;
    let (accepted, rejection) = fill_disk(&mut Connection::to(gateway.ingress)).await;
    assert_eq!(rejection.status, 503);
    assert_drains(&gateway, &accepted).await;
}

fn config() -> String {
    setup::base_config() + &setup::orders_source("acme", "orders", "SECRET")
}

async fn with_small_disk() -> (TempDir, SmallDisk) {
    let directory = setup::configured_directory(&config());
    let disk = SmallDisk::mounted_below(directory.path()).await;
    (directory, disk.unwrap_or(SmallDisk::Limit))
}

/// Fills the disk, adds space while the gateway runs (if `adds_space`) or after killing it, and checks that every accepted
/// event is in the queue exactly once.
async fn assert_survives_full_disk(directory: &Path, disk: &SmallDisk, adds_space: bool) {
    let gateway = disk.serve(directory).await;
    let (mut accepted, rejection) = fill_disk(&mut Connection::to(gateway.ingress)).await;
    assert!(accepted.len() > 10, "{accepted:?}");
    assert_eq!(
        (rejection.status, rejection.retry_after),
        (503, Some(5)),
        "{rejection:?}"
    );
    if adds_space && disk.grow().await {
        until("a delivery is accepted again", async || {
            status(&gateway, "with-room").await != 503
        })
        .await;
        accepted.push("with-room".into());
    }
    gateway.kill().await.expect("it is killed");
    if !adds_space {
        start_again(disk, directory, &accepted).await;
        disk.grow().await;
    }
    let gateway = start_gateway(directory).await;
    let queued = queued_counts(&gateway).await;
    for id in &accepted {
        assert_eq!(queued.get(id), Some(&1), "{id} of {accepted:?}");
    }
    assert!(queued.values().all(|times| *times == 1), "{queued:?}");
    assert_eq!(status(&gateway, "after").await, 202);
    gateway.terminate().await.expect("it ends");
}
