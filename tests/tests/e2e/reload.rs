//! Tests changing the configuration, plugins and secrets while the gateway runs.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use hookgate_tests::assert::assert_contains;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::poll::{DEADLINE, until, until_within};
use hookgate_tests::provider::{Connection, Signed};
use hookgate_tests::sign::hmac_sha256_hex;
use rustix::fs::{CWD, FileType, Mode, mknodat};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::setup::{self, base_config, order, plugin};

/// The number of reloads in the load test. `SENDERS` is the number of connections that deliver in the meantime.
const RELOAD_COUNT: usize = 200;
const SENDERS: usize = 4;

/// The number of different files that [`plugin_variant`] returns.
const PLUGIN_VARIANT_COUNT: usize = 7;

/// The timeout for a reload under load. A reload may compile for seconds, on a thread that gets a tenth of a busy core.
const RELOAD_TIMEOUT: Duration = Duration::from_mins(3);

const KEYS: [&str; 2] = [
    "the key of the first version",
    "the key of the second version",
];
const HEADERS: [&str; 2] = ["X-First-Signature", "X-Second-Signature"];

/// Returns version `n` of the configuration. The source's signature header and its key both alternate between versions.
fn config_version(n: usize, watch: &str) -> String {
    let header = HEADERS[n % 2];
    let key = n % 2;
    format!(
        "{}watch = \"{watch}\"\n\n[tenants.acme.sources.orders]\nplugin = \"hmac\"\n\
         secrets.secret = [\"file:key{key}\"]\noptions.header = \"{header}\"\noptions.id = \"json:/id\"\n",
        base_config()
    )
}

/// Returns a delivery that is valid under both configuration versions. With `exchanged`, the two signatures are
/// swapped, so that only a gateway that mixes the header of one version with the key of the other would accept it.
fn doubly_signed_request(id: &str, exchanged: bool) -> Signed {
    let body = format!(r#"{{"id":"{id}"}}"#);
    let sign_with =
        |n: usize| hmac_sha256_hex(KEYS[(n + usize::from(exchanged)) % 2], &[body.as_bytes()]);
    let headers = [(HEADERS[0], &*sign_with(0)), (HEADERS[1], &*sign_with(1))];
    Signed::post("acme/orders", &headers, body)
}

/// Returns the `hmac` plugin with meaningless bytes appended, so that the file changes but its behaviour does not. The
/// variants repeat after seven, so that most reloads find theirs already compiled.
fn plugin_variant(n: usize) -> Vec<u8> {
    let mut bytes = fs::read(plugin("hmac")).unwrap();
    let text = format!("variant {}", n % PLUGIN_VARIANT_COUNT);
    let name = u8::try_from(text.len()).unwrap();
    bytes.extend([0, name + 1, name]);
    bytes.extend(text.bytes());
    bytes
}

/// Replaces a file by renaming a new file over it, as editors do.
fn replace(path: &Path, content: impl AsRef<[u8]>) {
    let new = path.with_extension("new");
    fs::write(&new, content).unwrap();
    fs::rename(new, path).unwrap();
}

/// Creates a gateway directory whose plugin directory is a symbolic link, as in a Kubernetes volume mount.
fn site(watch: &str) -> TempDir {
    let temp_dir = setup::directory();
    for (n, key) in KEYS.iter().enumerate() {
        fs::write(temp_dir.path().join(format!("key{n}")), key).unwrap();
    }
    directory(temp_dir.path(), 0, &plugin_variant(0));
    fs::write(
        temp_dir.path().join("hookgate.toml"),
        config_version(0, watch),
    )
    .unwrap();
    temp_dir
}

/// Creates a new plugin directory and points the symbolic link at it.
fn directory(at: &Path, n: usize, hmac: &[u8]) {
    let name = format!("plugins{n}");
    fs::create_dir(at.join(&name)).unwrap();
    fs::write(at.join(&name).join("hmac.wasm"), hmac).unwrap();
    symlink(&name, at.join("link")).unwrap();
    fs::rename(at.join("link"), at.join("plugins")).unwrap();
}

async fn readyz(gateway: &Gateway) -> Value {
    let (status, body) = hookgate_tests::admin::try_get(gateway.admin, "/readyz")
        .await
        .unwrap();
    assert_eq!(
        status.as_u16(),
        200,
        "a refused change makes no gateway unready"
    );
    serde_json::from_slice(&body).unwrap()
}

/// Waits until the number of reloads with this `result` exceeds `before`.
async fn reload(gateway: &Gateway, result: &str, before: i64) {
    reload_within(DEADLINE, gateway, result, before).await;
}

async fn reload_within(limit: Duration, gateway: &Gateway, result: &str, before: i64) {
    let description = format!("a reload that is {result}, after {before}");
    let is_counted = || async { gateway.reload_count(result).await > before };
    until_within(limit, &description, is_counted).await;
}

/// Sends deliveries until `stop` is set. Returns the number that were accepted.
async fn deliver(
    to: Connection,
    sender: usize,
    stop: Arc<AtomicBool>,
    all: Arc<AtomicUsize>,
) -> usize {
    let mut connection = to;
    let mut accepted_count = 0;
    while !stop.load(Ordering::SeqCst) {
        let id = format!("{sender}-{accepted_count}");
        let response = connection.send(&doubly_signed_request(&id, true)).await;
        assert_eq!(response.status, 401, "{id}, with the signatures exchanged");
        let response = connection.send(&doubly_signed_request(&id, false)).await;
        assert_eq!(response.status, 202, "{id}");
        accepted_count += 1;
        all.fetch_add(2, Ordering::SeqCst);
    }
    accepted_count
}

/// Puts all variants but one into the plugin cache. A reload compiles at a low priority, which takes ten times as long
/// under load, so only the remaining variant is compiled that way.
async fn precompile_variants() {
    let temp_dir = site("20ms");
    for n in 1..PLUGIN_VARIANT_COUNT {
        replace(
            &temp_dir.path().join("plugins/hmac.wasm"),
            plugin_variant(n),
        );
        let gateway = Gateway::serve(temp_dir.path(), &[]).await;
        gateway.terminate().await.expect("it ends");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_hundred_swaps_under_load_fail_no_delivery_and_misclassify_none() {
    precompile_variants().await;
    let temp_dir = site("20ms");
    let path = |name: &str| temp_dir.path().join(name);
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    let should_stop = Arc::new(AtomicBool::new(false));
    let delivery_count = Arc::new(AtomicUsize::new(0));
    let senders: Vec<_> = (0..SENDERS)
        .map(|n| {
            let connection = Connection::to(gateway.ingress);
            tokio::spawn(deliver(
                connection,
                n,
                Arc::clone(&should_stop),
                Arc::clone(&delivery_count),
            ))
        })
        .collect();
    for n in 1..=RELOAD_COUNT {
        let result = if n % 5 == 3 { "refused" } else { "taken" };
        let reloads_before = gateway.reload_count(result).await;
        let delivered_before = delivery_count.load(Ordering::SeqCst);
        match n % 5 {
            0 => replace(&path("plugins/hmac.wasm"), plugin_variant(n)),
            1 => replace(&path("hookgate.toml"), config_version(n / 5 + 1, "20ms")),
            2 => directory(temp_dir.path(), n, &plugin_variant(n)),
            // Overwrite the plugin in place with a partial file. The next change repairs it.
            3 => fs::write(path("plugins/hmac.wasm"), &plugin_variant(n)[..4_000]).unwrap(),
            _ => fs::write(path("plugins/hmac.wasm"), plugin_variant(n)).unwrap(),
        }
        // Trigger some reloads immediately with SIGHUP, and leave the others to the file watcher.
        if n % 3 == 0 {
            gateway.signal(Signal::HUP).unwrap();
        }
        reload_within(RELOAD_TIMEOUT, &gateway, result, reloads_before).await;
        let has_progressed =
            || async { delivery_count.load(Ordering::SeqCst) >= delivered_before + SENDERS };
        until("deliveries between two swaps", has_progressed).await;
    }
    should_stop.store(true, Ordering::SeqCst);
    let mut accepted = 0;
    for sender in senders {
        accepted += sender.await.unwrap();
    }
    assert_eq!(gateway.queued_events().await.len(), accepted);
    assert!(accepted > RELOAD_COUNT, "{accepted} deliveries are no load");
    println!(
        "{RELOAD_COUNT} swaps, {} deliveries, {accepted} accepted",
        delivery_count.load(Ordering::SeqCst)
    );
}

#[tokio::test]
async fn a_reload_with_a_broken_plugin_file_changes_nothing_and_reports_why() -> io::Result<()> {
    let temp_dir = site("20ms");
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    assert_eq!(readyz(&gateway).await["refused_change"], Value::Null);
    fs::write(temp_dir.path().join("plugins/acme.wasm"), "not a component")?;
    reload(&gateway, "refused", 0).await;
    assert_eq!(gateway.metric("hookgate_reload_refused").await?, 1);
    let reason = readyz(&gateway).await["refused_change"]
        .as_str()
        .unwrap()
        .to_owned();
    assert_contains(&reason, "plugins/acme.wasm: the file is not WebAssembly");
    let mut connection = Connection::to(gateway.ingress);
    assert_eq!(
        connection
            .deliver(&doubly_signed_request("1", false))
            .await?
            .status,
        202
    );
    fs::remove_file(temp_dir.path().join("plugins/acme.wasm"))?;
    reload(&gateway, "taken", 0).await;
    assert_eq!(readyz(&gateway).await["refused_change"], Value::Null);
    assert_eq!(gateway.metric("hookgate_reload_refused").await?, 0);
    gateway.terminate().await?;
    let log = fs::read_to_string(temp_dir.path().join("log"))?;
    assert_contains(&log, "what was before holds");
    Ok(())
}

#[tokio::test]
async fn removing_a_used_plugin_and_an_invalid_configuration_are_rejected() -> io::Result<()> {
    let temp_dir = site("0s");
    // Use a name that no shipped provider has, because a shipped provider would serve as the fallback.
    let own_preset = temp_dir.path().join("plugins/own.json");
    let file = temp_dir.path().join("hookgate.toml");
    fs::write(
        &own_preset,
        r#"{"v":1,"name":"own","version":"1","of":"hmac","options":{}}"#,
    )?;
    fs::write(
        &file,
        config_version(0, "0s").replace("\"hmac\"", "\"own\""),
    )?;
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    let mut rejected_reloads = 0;
    let mut reason = async |description: &str| {
        gateway.signal(Signal::HUP).unwrap();
        reload(&gateway, "refused", rejected_reloads).await;
        rejected_reloads += 1;
        let reason = readyz(&gateway).await["refused_change"]
            .as_str()
            .unwrap()
            .to_owned();
        assert_contains(&reason, description);
        let id = format!("{rejected_reloads}");
        let response = gateway.send(&doubly_signed_request(&id, false)).await;
        assert_eq!(response.status, 202, "{description}");
    };
    fs::remove_file(own_preset)?;
    reason("/acme/orders: ").await;
    fs::write(
        &file,
        config_version(0, "0s").replace("options.id", "optoins.id"),
    )?;
    reason("unknown key").await;
    fs::remove_file(temp_dir.path().join("key0"))?;
    fs::write(&file, config_version(0, "0s"))?;
    reason("key0").await;
    fs::write(temp_dir.path().join("key0"), KEYS[0])?;
    let watch = "watch = \"0s\"\n";
    let pinned = format!("{watch}pinned.hmac = \"{}\"\n", "0".repeat(64));
    fs::write(&file, config_version(0, "0s").replace(watch, &pinned))?;
    reason("is pinned to 0000").await;
    Ok(())
}

#[tokio::test]
async fn a_rotated_secret_a_new_source_and_a_source_that_is_gone_take_effect() -> io::Result<()> {
    let temp_dir = site("20ms");
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    let mut connection = Connection::to(gateway.ingress);
    assert_eq!(
        connection
            .deliver(&doubly_signed_request("1", false))
            .await?
            .status,
        202
    );
    replace(&temp_dir.path().join("key0"), "the key after the rotation");
    reload(&gateway, "taken", 0).await;
    assert_eq!(
        connection
            .deliver(&doubly_signed_request("2", false))
            .await?
            .status,
        401
    );
    fs::write(temp_dir.path().join("new"), "the secret of the new source")?;
    let extra_config = setup::orders_source("acme", "new", "NONE").replace("env:NONE", "file:new");
    let two_source_config = config_version(0, "20ms") + &extra_config;
    replace(&temp_dir.path().join("hookgate.toml"), &two_source_config);
    reload(&gateway, "taken", 1).await;
    let new = order("acme/new", "the secret of the new source", "3", "c", "");
    assert_eq!(connection.deliver(&new).await?.status, 202);
    replace(
        &temp_dir.path().join("hookgate.toml"),
        config_version(0, "20ms"),
    );
    reload(&gateway, "taken", 2).await;
    assert_eq!(connection.deliver(&new).await?.status, 404);
    Ok(())
}

#[tokio::test]
async fn without_idle_metrics_sources_and_destinations_appear_when_used() -> io::Result<()> {
    let temp_dir = site("0s");
    let config = format!(
        "{}[destinations.app]\nurl = 'http://127.0.0.1:{}'\nallow_private = true\nsecrets = ['file:app']\n\
         [[routes]]\nto = ['app']\n",
        config_version(0, "0s").replace("[admin]\n", "[admin]\nidle_metrics = false\n"),
        setup::port()
    );
    fs::write(
        temp_dir.path().join("app"),
        format!("whsec_{}", "0123456789abcdef".repeat(3)),
    )?;
    fs::write(temp_dir.path().join("hookgate.toml"), config)?;
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    let faults =
        r#"hookgate_deliveries_total{tenant="acme",source="orders",outcome="plugin-fault"}"#;
    let paused = r#"hookgate_worker_destination_paused{destination="app"}"#;
    gateway.signal(Signal::HUP)?;
    reload(&gateway, "taken", 0).await;
    for name in [faults, paused] {
        assert!(gateway.metric(name).await.is_err(), "{name}");
    }

    let mut connection = Connection::to(gateway.ingress);
    assert_eq!(
        connection
            .deliver(&doubly_signed_request("1", false))
            .await?
            .status,
        202
    );
    for name in [faults, paused] {
        until(name, || async { gateway.metric(name).await.is_ok() }).await;
    }
    Ok(())
}

/// Opening a named pipe blocks until it has a writer. If the file watcher did that, it would miss all later changes and
/// the process could never exit.
#[tokio::test]
async fn a_pipe_in_the_plugin_directory_blocks_neither_reloads_nor_shutdown() {
    let temp_dir = site("20ms");
    let gateway = Gateway::serve(temp_dir.path(), &[]).await;
    let pipe = temp_dir.path().join("plugins/pipe.wasm");
    mknodat(CWD, pipe, FileType::Fifo, Mode::RWXU, 0).unwrap();
    for n in 1..4 {
        let reloads_before = gateway.reload_count("taken").await;
        replace(
            &temp_dir.path().join("hookgate.toml"),
            config_version(n, "20ms"),
        );
        reload(&gateway, "taken", reloads_before).await;
    }
    let response = gateway.send(&doubly_signed_request("1", false)).await;
    assert_eq!(response.status, 202);
    assert_eq!(gateway.reload_count("refused").await, 0);
    let exit_status = tokio::time::timeout(DEADLINE, gateway.terminate()).await;
    let exit_status = exit_status.expect("the process does not end");
    assert!(exit_status.unwrap().success());
}
