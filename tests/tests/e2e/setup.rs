//! Shared helpers for the end-to-end tests: temporary directories, configurations, a plugin cache that avoids
//! recompiling, and polling.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use hookgate_tests::poll::{DEADLINE, until_zero};
use hookgate_tests::provider::Signed;
use hookgate_tests::{gateway, sign};
use tempfile::TempDir;

/// The secret of most sources.
pub const SECRET: &str = "a secret that only this test knows";

/// Cargo's target directory for the plugin crates that tests build, so that their dependencies are compiled once.
pub const PLUGIN_CRATES: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/plugin-crates");

/// The value of `plugins.cache`, so that only the first gateway of all tests compiles a plugin.
pub const PLUGIN_CACHE: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/compiled-plugins");

/// Shortens the timers that tests would otherwise wait for, such as the leases of a killed worker.
pub const SHORT_TIMERS: (&str, &str) = (
    "FAILPOINT_TIMERS",
    "key-lease=5000;replay-time-slice=3000;reload-settle=100;worker-probe=1",
);

/// Creates a temporary directory for a test.
pub fn directory() -> TempDir {
    tempfile::tempdir().expect("a directory for the test")
}

/// Returns a port for a program that opens it later.
pub fn port() -> u16 {
    hookgate_backends::process::free_port().expect("a free port")
}

/// Returns the fenced code blocks of a Markdown page that have the given language.
pub fn code_blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let fenced = page.split("```").skip(1).step_by(2);
    fenced
        .filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n'))
        .collect()
}

/// Returns the path of the built plugin called `name`.
pub fn plugin(name: &str) -> PathBuf {
    let file = gateway::plugins_directory()
        .join(name)
        .with_extension("wasm");
    file.canonicalize()
        .unwrap_or_else(|_| panic!("{} is missing: `make plugins`", file.display()))
}

/// Returns the base configuration: listeners on free ports, no drain delay, and the shared cache of compiled plugins.
pub fn base_config() -> String {
    format!(
        "[server]\nlisten = \"127.0.0.1:0\"\ndrain_delay = \"0s\"\n\n[admin]\nlisten = \"127.0.0.1:0\"\n\n\
         [plugins]\ndirectory = \"plugins\"\ncache = \"{PLUGIN_CACHE}\"\n"
    )
}

/// Returns the configuration of an `hmac` source for orders, with its secret in the environment variable `variable`.
pub fn orders_source(tenant: &str, name: &str, variable: &str) -> String {
    format!(
        "\n[tenants.{tenant}.sources.{name}]\nplugin = \"hmac\"\nsecrets.secret = [\"env:{variable}\"]\n\
         options.header = \"X-Orders-Signature\"\noptions.id = \"json:/id\"\n\
         options.ordering_key = \"json:/customer\"\n"
    )
}

/// Returns the configuration of a GitHub source, with its secret in the environment variable `variable`.
pub fn github_source(tenant: &str, variable: &str) -> String {
    format!(
        "\n[tenants.{tenant}.sources.github]\nplugin = \"github\"\nsecrets.secret = [\"env:{variable}\"]\n"
    )
}

/// Returns a signed delivery for a source that [`orders_source`] configured.
pub fn order(source: &str, secret: &str, id: &str, customer: &str, note: &str) -> Signed {
    let body = format!(r#"{{"id":"{id}","customer":"{customer}","note":"{note}"}}"#);
    let signature = sign::hmac_sha256_hex(secret, &[body.as_bytes()]);
    Signed::post(source, &[("X-Orders-Signature", &signature)], body)
}

/// Writes `hookgate.toml` and links the plugins that the tests' sources use into the same directory.
pub fn configure(directory: &Path, config: &str) -> io::Result<()> {
    let plugins = directory.join("plugins");
    std::fs::create_dir(&plugins)?;
    for name in ["github", "hmac"] {
        symlink(plugin(name), plugins.join(name).with_extension("wasm"))?;
    }
    std::fs::write(directory.join("hookgate.toml"), config)
}

/// Reports the numbers of deliveries, lost events and duplicated events to `make chaos`, which totals them over several
/// tests.
pub fn report_totals([deliveries, lost, duplicated]: [usize; 3]) {
    report(&format!("{deliveries} {lost} {duplicated}"));
}

/// Appends a line to the totals file of `make chaos`, if `CHAOS_TALLY` names one.
pub fn report(line: &str) {
    let Some(file) = std::env::var_os("CHAOS_TALLY") else {
        return;
    };
    let file = OpenOptions::new().create(true).append(true).open(file);
    let write_result = file
        .expect("the tally can be opened")
        .write_all(format!("{line}\n").as_bytes());
    write_result.expect("the tally can be written");
}

#[tokio::test(start_paused = true)]
async fn until_zero_waits_past_the_deadline_while_the_count_keeps_falling() {
    let start = tokio::time::Instant::now();
    let step_seconds = DEADLINE.as_secs() - 1;
    let steps = || usize::try_from(start.elapsed().as_secs() / step_seconds).unwrap();
    until_zero("steps", || async { 3 - steps() }).await;
    assert_eq!(steps(), 3);
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "no progress in 30s: 1 events")]
async fn until_zero_times_out_if_the_count_only_oscillates() {
    let mut counts = [2, 1].into_iter().cycle();
    until_zero("events", || std::future::ready(counts.next().unwrap())).await;
}

/// Creates a temporary directory and calls [`configure`] for it.
pub fn configured_directory(config: &str) -> TempDir {
    let directory = directory();
    configure(directory.path(), config).expect("a configuration is written");
    directory
}

/// Returns the number in an environment variable, or `default` if the variable is not set.
pub fn env_number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| {
        text.parse()
            .unwrap_or_else(|_| panic!("{variable}={text} is no number"))
    })
}

/// Builds a plugin from its manifest and the WebAssembly text of its guest functions.
pub fn component(manifest: &str, guest: &str) -> Vec<u8> {
    let text = include_str!("../../guests/world.wat")
        .replace("(;GUEST;)", guest)
        .replace("(;MANIFEST;)", &format!("{manifest:?}"))
        .replace("(;MANIFEST_LENGTH;)", &manifest.len().to_string());
    wat::parse_str(text).expect("a component")
}

/// Starts a gateway that has [`SECRET`] in the environment variable `SECRET`.
pub async fn serve(directory: &Path) -> gateway::Gateway {
    gateway::Gateway::serve(directory, &[("SECRET", SECRET)]).await
}
