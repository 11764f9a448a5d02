//! Tests that each resource limit is enforced and reported as a distinct fault, and that invalid plugin files are
//! rejected.
//!
//! The guests are written in WAT, so these tests do not need built plugins. The wall-clock timeout is very long except
//! in the tests for that timeout.

use std::fmt::Write as _;
use std::thread;

use bytes::Bytes;
use hookgate_test_guests::{
    self, ACCEPT, FOREIGN, Guest, HOG, RECURSE, SCAN, SPIN, TABLES, TRAP, binary, lie,
};

use super::*;
use crate::Plugin as _;
use crate::crypto::{Key, KeyForm, PublicKey};
use crate::delivery::{RejectKind, Verdict};

mod host_functions;

fn limits() -> SandboxLimits {
    SandboxLimits {
        wall_clock: Duration::from_mins(10),
        concurrent_calls: 4,
        ..SandboxLimits::default()
    }
}

fn sandbox() -> Sandbox {
    Sandbox::new(limits()).unwrap()
}

fn load(sandbox: &Sandbox, guest: Guest) -> WasmPlugin {
    let load_result = sandbox.load(&guest.wasm());
    load_result.unwrap_or_else(|error| panic!("{error}"))
}

fn delivery(id: &str, body: Vec<u8>) -> Arc<Delivery> {
    let mut delivery = host::empty_delivery();
    delivery.headers.insert("x-id", id.parse().unwrap());
    delivery.body = Bytes::from(body);
    Arc::new(delivery)
}

fn verdict(plugin: &WasmPlugin) -> Result<Verdict, PluginFault> {
    let call_result = plugin.handle(&delivery("none", Vec::new()), &Arc::default());
    call_result.map(|call_result| call_result.verdict)
}

fn fault(guest: Guest) -> PluginFault {
    verdict(&load(&sandbox(), guest)).unwrap_err()
}

fn assert_accepts(plugin: &WasmPlugin, id: &str) {
    let handled = plugin.handle(&delivery(id, Vec::new()), &Arc::default());
    match handled.unwrap().verdict {
        Verdict::Accept(event) => assert_eq!(event.id.as_deref(), Some(id)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn endless_computation_uses_up_the_fuel() {
    let fault = fault(Guest::new(SPIN));
    assert_eq!(fault, PluginFault::OutOfFuel { limit: 20_000_000 });
    assert_eq!(
        fault.to_string(),
        "the plugin used up its fuel of 20000000 units"
    );
    assert!(!fault.is_temporary());
}

/// Host calls that process the whole body, or 100 KiB of the guest's memory.
const SCANNING_CALLS: [(&str, &str); 14] = [
    (
        "json",
        "(call $json (i32.const 0x1000) (i32.const 12) (i32.const 0x2000))",
    ),
    (
        "json-in",
        "(call $json-in (i32.const 0) (i32.const 0x19000) (i32.const 0x1000) (i32.const 12) (i32.const 0x2000))",
    ),
    (
        "json-all",
        "(call $json-all (i32.const 0x1200) (i32.const 1) (i32.const 0x2000))",
    ),
    (
        "json-all-in",
        "(call $json-all-in (i32.const 0) (i32.const 0x19000) (i32.const 0x1200) (i32.const 1) (i32.const 0x2000))",
    ),
    (
        "json, long pointer",
        "(call $json (i32.const 0x3000) (i32.const 0x19000) (i32.const 0x2000))",
    ),
    (
        "body",
        "(call $body (i64.const 0) (i64.const 0x10000) (i32.const 0x2000))",
    ),
    ("form", "(call $form (i32.const 0x2000))"),
    ("sorted-form", "(call $sorted-form (i32.const 0x2000))"),
    (
        "header, long name",
        "(call $header (i32.const 0x3000) (i32.const 0x19000) (i32.const 0x2000))",
    ),
    (
        "option, long name",
        "(call $option (i32.const 0x3000) (i32.const 0x19000) (i32.const 0x2000))",
    ),
    (
        "digest",
        "(call $digest (i32.const 1) (i32.const 0x1100) (i32.const 1) (i32.const 0x2000))",
    ),
    (
        "verify-mac",
        "(drop (call $verify-mac (i32.const 1) (i32.const 0x100c) (i32.const 6) (i32.const 0x1100) (i32.const 1) (i32.const 0) (i32.const 0) (i32.const 0)))",
    ),
    (
        "verify-signature",
        "(drop (call $verify-signature (i32.const 0) (i32.const 0) (i32.const 0x1012) (i32.const 6) (i32.const 0) (i32.const 0) (i32.const 0x1100) (i32.const 1) (i32.const 0) (i32.const 0) (i32.const 64)))",
    ),
    (
        "verify-token",
        "(drop (call $verify-token (i32.const 0x100c) (i32.const 6) (i32.const 0x3000) (i32.const 0x19000)))",
    ),
];

/// Returns this thread's CPU time, which does not depend on other load on the machine.
fn cpu_time() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap()
}

#[test]
fn endless_host_calls_run_out_of_fuel_before_using_seconds_of_cpu_time() {
    let sandbox = sandbox();
    let mut setup = SourceSetup::default();
    for value in ["an active key of 24 bytes", "another one, just as long"] {
        let key = Key::decode(KeyForm::Raw, value.as_bytes(), false).unwrap();
        setup.keys.add("secret", key);
    }
    let key = PublicKey::decode(KeyForm::Raw, b"an Ed25519 key that is 32 bytes!", None).unwrap();
    setup.keys.add_public("public", key);
    let setup = Arc::new(setup);
    let mut body = br#"{"a":["#.to_vec();
    body.extend(br#"{"key":"value & more"},"#.repeat(2_000));
    body.extend(b"0]}");
    for (name, call) in SCANNING_CALLS {
        let plugin = load(&sandbox, Guest::new(SCAN).mark("CALL", call));
        let cpu_time_before = cpu_time();
        let result = plugin.handle(&delivery("none", body.clone()), &setup);
        let elapsed = cpu_time().saturating_sub(cpu_time_before);
        println!("{name}: {elapsed:?}");
        assert!(
            matches!(result, Err(PluginFault::OutOfFuel { .. })),
            "{name}: {result:?}"
        );
        assert!(elapsed < Duration::from_secs(5), "{name}: {elapsed:?}");
    }
}

#[test]
fn a_form_of_very_many_fields_is_rejected_as_its_senders_fault() {
    let call = "(call $form (i32.const 0x2000)) (unreachable)";
    let plugin = load(&sandbox(), Guest::new(SCAN).mark("CALL", call));
    let body = b"a&".repeat(400_000);
    let result = plugin.handle(&delivery("none", body), &Arc::default());
    let Err(fault @ PluginFault::TooCostly { .. }) = result else {
        panic!("{result:?}")
    };
    assert_eq!(
        fault.to_string(),
        "the delivery exceeds a limit: a form or query has 400001 pairs; the limit is 50000"
    );
}

#[test]
fn exceeding_the_memory_limit_is_distinguished_from_the_resulting_trap() {
    let fault = fault(Guest::new(HOG).mark("THEN", "(unreachable)"));
    let PluginFault::OutOfMemory {
        what: resource,
        requested,
        limit,
    } = fault
    else {
        panic!("{fault}");
    };
    assert_eq!((resource, limit), ("bytes of memory", 16 << 20));
    assert!(
        requested > limit && requested <= limit + (1 << 20),
        "{requested}"
    );
}

#[test]
fn the_verdict_of_a_plugin_that_survives_a_denied_allocation_is_used() {
    let plugin = load(&sandbox(), Guest::new(HOG));
    match verdict(&plugin) {
        Ok(Verdict::Reject(rejection)) => assert_eq!(rejection.kind, RejectKind::Malformed),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_table_element_limit_applies_to_all_tables_together() {
    let fault = fault(Guest::new(TABLES));
    assert_eq!(
        fault.to_string(),
        "the plugin requested 1101 table elements, but the limit is 1024"
    );
}

#[test]
fn endless_recursion_overflows_the_stack_and_nothing_else() {
    let fault = fault(Guest::new(RECURSE));
    assert_eq!(
        fault.to_string(),
        "the plugin trapped: wasm trap: call stack exhausted"
    );
}

#[test]
fn an_unreachable_instruction_is_a_trap() {
    let fault = fault(Guest::new(TRAP));
    assert_eq!(
        fault.to_string(),
        "the plugin trapped: wasm trap: wasm `unreachable` instruction executed"
    );
}

/// Returns guests whose verdicts violate the plugin interface. An empty event occupies 30 words.
fn misbehaving_guests() -> Vec<(&'static str, Guest)> {
    let event = |id: &str| {
        format!(
            "(i32 0 0x2100 1) (i32 {}) (i32 {id}) (i32 {})",
            "0 ".repeat(61),
            "0 ".repeat(27)
        )
    };
    let respond_verdict = |status: u32, rest: &str| format!("(i32 1 {status} {rest})");
    let header = |name: &str, value: &str| {
        // The header's name and value are stored at 0x2028.
        let n = name.len();
        let v = value.len();
        let strings = hookgate_test_guests::string(format!("{name}{value}").as_bytes());
        let address = 0x2028 + n;
        lie(
            &format!("(i32 1 200 0x2018 1 0 0) (i32 0x2028 {n} {address} {v}) {strings}"),
            0,
        )
    };
    vec![
        ("a verdict of an unknown case", lie("(i32 3 0 0 0 0 0)", 0)),
        ("a refusal of an unknown kind", lie("(i32 2 6 0 0)", 0)),
        ("an option neither there nor not", lie(&event("2 0 0"), 0)),
        ("a reason beyond the memory", lie("(i32 2 3 0x1fff0 0x20)", 0)),
        ("a reason at no address", lie("(i32 2 3 0xffffffff 1)", 0)),
        ("an id that is not UTF-8", lie(&(event("1 0x3000 2") + " (i32 0)"), 0).replace("(export \"handle\") (result i32)", "(export \"handle\") (result i32) (i32.store16 (i32.const 0x3000) (i32.const 0xfffe))")),
        ("events at no address", lie("(i32 0 0x20000000 1)", 0)),
        ("misaligned events", lie("(i32 0 0x2101 1)", 0)),
        ("no event", lie("(i32 0 0x2100 0)", 0)),
        ("two events", lie("(i32 0 0x2100 2)", 0)),
        ("100,000 events", lie("(i32 0 0x2100 100000)", 200)),
        ("4 billion events", lie("(i32 0 0x2100 0xffffffff)", 0)),
        ("a response of 800,000 headers", lie("(i32 1 200 0x2100 800000 0 0)", 200)),
        ("a reason of 2 MiB", lie("(i32 2 3 0x2100 0x200000)", 40)),
        ("the status 99", lie(&respond_verdict(99, "0 0 0 0"), 0)),
        ("the status 101", lie(&respond_verdict(101, "0 0 0 0"), 0)),
        ("the status 600", lie(&respond_verdict(600, "0 0 0 0"), 0)),
        ("a header's value of two lines", header("x-a", "b\r\nx-c: d")),
        ("a header's name of two lines", header("x-a: b\nx-c", "d")),
        ("a header about framing", header("Transfer-Encoding", "chunked")),
        ("a body of 5,000 bytes", lie(&(respond_verdict(200, "0 0 0x2018 1") + " (i32 0 0x3000 5000)"), 0)),
    ]
}

#[test]
fn every_misbehaving_guest_is_rejected_with_a_reason() {
    let sandbox = sandbox();
    let mut messages = String::new();
    for (name, guest) in misbehaving_guests() {
        let fault = verdict(&load(&sandbox, guest)).unwrap_err();
        assert!(
            matches!(fault, PluginFault::Rejected { .. }),
            "{name}: {fault:?}"
        );
        writeln!(messages, "{name}: {fault}").unwrap();
    }
    insta::assert_snapshot!(messages);
}

fn harmful_guests() -> Vec<Guest> {
    let mut guests = vec![
        Guest::new(SPIN),
        Guest::new(SCAN).mark("CALL", SCANNING_CALLS[0].1),
        Guest::new(HOG).mark("THEN", "(unreachable)"),
        Guest::new(TABLES),
        Guest::new(RECURSE),
        Guest::new(TRAP),
    ];
    guests.extend(misbehaving_guests().into_iter().map(|(_, guest)| guest));
    guests
}

#[test]
fn a_plugin_call_does_not_affect_the_next_delivery() {
    let sandbox = sandbox();
    let good_plugin = load(&sandbox, Guest::new(ACCEPT));
    for (n, guest) in harmful_guests().into_iter().enumerate() {
        let harmful_plugin = load(&sandbox, guest);
        // Fail more often than there are sandboxes, to show that no sandbox is leaked.
        for _ in 0..5 {
            verdict(&harmful_plugin).unwrap_err();
        }
        assert_accepts(&good_plugin, &format!("evt_{n}"));
    }
}

#[test]
fn a_plugin_call_does_not_affect_concurrent_deliveries() {
    let sandbox = sandbox();
    let good_plugin = load(&sandbox, Guest::new(ACCEPT));
    let harmful_plugins: Vec<_> = harmful_guests()
        .into_iter()
        .map(|guest| load(&sandbox, guest))
        .collect();
    thread::scope(|scope| {
        scope.spawn(|| {
            for plugin in &harmful_plugins {
                verdict(plugin).unwrap_err();
            }
        });
        for thread in 0..2 {
            let good_plugin = &good_plugin;
            scope.spawn(move || {
                for n in 0..500 {
                    assert_accepts(good_plugin, &format!("evt_{thread}_{n}"));
                }
            });
        }
    });
}

#[test]
fn the_timeout_stops_a_call_that_still_has_fuel() {
    let limits = SandboxLimits {
        fuel: u64::MAX,
        wall_clock: Duration::from_millis(50),
        ..limits()
    };
    let plugin = load(&Sandbox::new(limits).unwrap(), Guest::new(SPIN));
    // The `Sandbox` has been dropped, but the plugin keeps the ticker thread running.
    let fault = verdict(&plugin).unwrap_err();
    assert_eq!(fault.to_string(), "the plugin ran longer than 50ms");
    assert!(fault.is_temporary());
}

#[test]
fn for_a_large_body_fuel_exhaustion_is_not_a_plugin_fault_and_a_timeout_is_retryable() {
    let large_delivery = || delivery("none", vec![b'x'; 100_000]);
    let fault = |limits| {
        let plugin = load(&Sandbox::new(limits).unwrap(), Guest::new(SPIN));
        plugin
            .handle(&large_delivery(), &Arc::default())
            .unwrap_err()
    };
    let fault_of_size = fault(limits());
    assert!(
        matches!(fault_of_size, PluginFault::Exhausted { .. }),
        "{fault_of_size}"
    );
    assert!(
        fault_of_size
            .to_string()
            .ends_with("with a body of 100000 bytes")
    );
    let timeout_fault = fault(SandboxLimits {
        fuel: u64::MAX,
        wall_clock: Duration::from_millis(50),
        ..limits()
    });
    assert!(timeout_fault.is_temporary(), "{timeout_fault}");
}

#[test]
fn an_unlimited_timeout_never_expires() {
    let limits = SandboxLimits {
        wall_clock: Duration::MAX,
        ..limits()
    };
    let sandbox = Sandbox::new(limits).unwrap();
    assert_accepts(&load(&sandbox, Guest::new(ACCEPT)), "evt_1");
}

#[test]
fn a_delivery_without_a_free_slot_is_rejected_temporarily() {
    let sandbox = sandbox();
    let plugin = load(&sandbox, Guest::new(ACCEPT));
    let permits = plugin.slots.try_acquire_many(4).unwrap();
    let fault = verdict(&plugin).unwrap_err();
    assert_eq!(fault.to_string(), "all 4 sandboxes are in use");
    assert!(fault.is_temporary());
    drop(permits);
    assert_accepts(&plugin, "evt_1");
}

#[test]
fn plugins_load_while_every_slot_is_in_use() {
    let sandbox = sandbox();
    let plugin = load(&sandbox, Guest::new(ACCEPT));
    let occupied_slots: Vec<_> = (0..4)
        .map(|_| {
            let call = CallState::new(
                delivery("none", Vec::new()),
                Arc::default(),
                &sandbox.limits,
            );
            let mut store = plugin.store(call).unwrap();
            plugin.pre.instantiate(&mut store).unwrap();
            store
        })
        .collect();
    load(&sandbox, Guest::new(SPIN));
    drop(occupied_slots);
}

#[test]
fn too_many_sandboxes_for_the_machine_give_one_clear_error() {
    for concurrent_calls in [1_000_000, u32::MAX] {
        let limits = SandboxLimits {
            concurrent_calls,
            ..limits()
        };
        let error = Sandbox::new(limits).err().unwrap();
        let text = error.to_string();
        assert!(matches!(error, SandboxError::Reserve { .. }), "{text}");
        assert!(
            text.contains("\nhint: lower `plugins.concurrent_calls`"),
            "{text}"
        );
    }
}

/// Returns files that are not valid plugins.
fn invalid_plugin_files() -> Vec<(&'static str, Vec<u8>)> {
    let valid_guest = || Guest::new(ACCEPT);
    let mut truncated_wasm = valid_guest().wasm();
    truncated_wasm.truncate(truncated_wasm.len() / 2);
    let engine = sandbox().engine;
    let precompiled = engine.precompile_component(&valid_guest().wasm()).unwrap();
    let handle_export = r#"(func (export "handle") (result $verdict)"#;
    vec![
        ("nothing", Vec::new()),
        ("garbage", b"#!/bin/sh\nexit 0\n".to_vec()),
        ("a truncated component", truncated_wasm),
        ("a core module", binary("(module)")),
        ("a compiled component", precompiled),
        (
            "a compiled module",
            engine.precompile_module(&binary("(module)")).unwrap(),
        ),
        ("a component with imports of WASI", binary(FOREIGN)),
        ("an empty component", binary("(component)")),
        (
            "no handle",
            valid_guest()
                .replace(handle_export, r#"(func (export "other") (result $verdict)"#)
                .wasm(),
        ),
        (
            "a handle of another type",
            valid_guest()
                .replace(handle_export, r#"(func (export "handle") (result string)"#)
                .wasm(),
        ),
        (
            "another interface's version",
            valid_guest()
                .replace("provider/delivery@1.0.0", "provider/delivery@2.0.0")
                .wasm(),
        ),
        (
            "a function of a later version",
            valid_guest()
                .replace(
                    r#"(export "now" (func (result u64)))"#,
                    r#"(export "now" (func (result u64))) (export "later" (func))"#,
                )
                .wasm(),
        ),
        (
            "too much memory from the start",
            valid_guest()
                .replace(
                    "(memory (export \"memory\") 2)",
                    "(memory (export \"memory\") 257)",
                )
                .wasm(),
        ),
        (
            "too large a table from the start",
            Guest::new(&format!("{ACCEPT} (table 1025 funcref)")).wasm(),
        ),
    ]
}

fn bad_manifests() -> Vec<(&'static str, Vec<u8>)> {
    let valid_guest = || Guest::new(ACCEPT);
    vec![
        (
            "a manifest that is not JSON",
            valid_guest().manifest("guest").wasm(),
        ),
        (
            "a manifest without a name",
            valid_guest().manifest(r#"{"v":1,"version":"1"}"#).wasm(),
        ),
        (
            "a manifest of version 2",
            valid_guest()
                .manifest(r#"{"v":2,"name":"guest","version":"1"}"#)
                .wasm(),
        ),
        (
            "a manifest with a bad name",
            valid_guest()
                .manifest(r#"{"v":1,"name":"Gu est","version":"1"}"#)
                .wasm(),
        ),
        (
            "a manifest that traps",
            valid_guest()
                .mark("BEFORE_MANIFEST", "(unreachable)")
                .wasm(),
        ),
        (
            "a manifest without end",
            valid_guest()
                .mark("BEFORE_MANIFEST", "(loop $l (br $l))")
                .wasm(),
        ),
    ]
}

#[test]
fn invalid_plugin_files_are_rejected_with_a_reason() {
    let sandbox = sandbox();
    let mut messages = String::new();
    for (name, bytes) in [invalid_plugin_files(), bad_manifests()].concat() {
        let error = sandbox
            .load(&bytes)
            .err()
            .unwrap_or_else(|| panic!("{name} is loaded"));
        writeln!(messages, "{name}:\n{error}\n").unwrap();
    }
    insta::assert_snapshot!(messages);
}

/// Lists the files in a directory recursively.
fn files_below(directory: &std::path::Path) -> Vec<std::path::PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                files_below(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

#[test]
fn a_cached_plugin_is_reused_and_a_damaged_one_is_recompiled() {
    let directory = tempfile::tempdir().unwrap();
    let start = || {
        let cache = open_cache(directory.path()).unwrap();
        let sandbox = Sandbox::with_cache(limits(), Some(cache.clone())).unwrap();
        let plugin = load(&sandbox, Guest::new(ACCEPT));
        let delivery = delivery("e1", Vec::new());
        assert!(plugin.handle(&delivery, &Arc::default()).is_ok());
        (cache.cache_hits(), cache.cache_misses())
    };
    assert_eq!(start(), (0, 1));
    assert_eq!(start(), (1, 0));
    for file in files_below(directory.path()) {
        std::fs::write(file, "damaged").unwrap();
    }
    assert_eq!(start(), (0, 1));
}

#[test]
fn a_cache_path_that_is_not_a_directory_is_reported_with_a_hint() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let cache_path = Some(file.path().to_owned());
    let rejection = Sandbox::new(SandboxLimits {
        cache: cache_path,
        ..limits()
    })
    .err()
    .unwrap();
    let text = rejection.to_string();
    assert!(
        text.starts_with("cannot use ") && text.contains("hint: `plugins.cache`"),
        "{text}"
    );
}

#[test]
fn a_cached_plugin_is_never_compressed_again() {
    let directory = tempfile::tempdir().unwrap();
    let cache = open_cache(directory.path()).unwrap();
    assert_eq!(
        cache.optimized_compression_level(),
        cache.baseline_compression_level()
    );
}
