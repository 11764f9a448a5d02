//! Tests that no body within the size limit, whether genuine or hostile, makes a shipped plugin exceed its resource
//! limits.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use hookgate_plugin_host::crypto::Key;
use hookgate_plugin_host::manifest::SecretKind;
use hookgate_plugin_host::sample::{self, SampleError, SampleValues};
use hookgate_plugin_host::{
    Plugin as _, PluginFault, Sandbox, SandboxLimits, SourceSetup, WasmPlugin,
};
use hookgate_providers::registry::Registry;
use rayon::iter::{IntoParallelIterator as _, ParallelIterator as _};

use crate::plugins::{built_plugins_directory, workspace};

const NOW_MS: u64 = 1_760_000_000_000;
const SECRET: &[u8] = b"00112233445566778899aabbccddeeff";
const MIB: usize = 1 << 20;

/// The shipped plugins, with the limits of a gateway that accepts bodies of up to 10 MiB.
static SHIPPED: LazyLock<Registry> = LazyLock::new(|| {
    let limits = SandboxLimits {
        max_body: 10 * MIB,
        // These tests check the fuel limit. Wall-clock time varies between machines, so its limit is raised.
        wall_clock: Duration::from_secs(600),
        ..SandboxLimits::default()
    };
    let sandbox = Box::leak(Box::new(Sandbox::new(limits).unwrap()));
    Registry::open(sandbox, &built_plugins_directory()).unwrap()
});

/// Returns the plugins with their names. Presets are skipped because they run the same code as their plugin.
fn plugins() -> Vec<(&'static str, &'static WasmPlugin)> {
    let sources = workspace().join("plugins");
    let names = SHIPPED.names().filter(|name| sources.join(name).is_dir());
    names
        .map(|name| (name, &**SHIPPED.get(name).unwrap()))
        .collect()
}

fn setup(plugin: &WasmPlugin) -> Arc<SourceSetup> {
    let manifest = plugin.manifest();
    let mut keys = manifest.keyring();
    let secrets = manifest.secrets.iter();
    for spec in secrets.filter(|spec| spec.kind != SecretKind::PublicKey) {
        keys.add(&spec.name, Key::decode(spec.form, SECRET, false).unwrap());
    }
    let defaults = manifest.options.iter();
    let defaults =
        defaults.filter_map(|option| Some((option.name.clone(), option.default.clone()?)));
    let mut options: BTreeMap<_, _> = defaults.collect();
    options
        .entry("header".into())
        .or_insert_with(|| "X-Sig".into());
    Arc::new(SourceSetup {
        keys,
        options,
        public_url: Some("https://hooks.example/in/acme/orders".into()),
        ..SourceSetup::default()
    })
}

/// Pads a sample body to `size` bytes while keeping it in the provider's format.
fn padded_to_size(sample: &str, size: usize) -> String {
    let body = sample
        .replace("{id}", "evt_1")
        .replace("{timestamp:ms}", &NOW_MS.to_string())
        .replace("{timestamp:rfc3339}", "2025-10-09T08:53:20Z")
        .replace("{timestamp}", &(NOW_MS / 1000).to_string());
    let pad = "x".repeat(size.saturating_sub(body.len() + 16));
    match body.strip_suffix('}') {
        Some(open) => format!("{open},\"padding\":\"{pad}\"}}"),
        None if body.is_empty() => body,
        None if body.starts_with('[') => format!("{body}{}", " ".repeat(pad.len())),
        None => format!("{body}&padding={pad}"),
    }
}

fn sample_values(body: String) -> SampleValues {
    SampleValues {
        path: "/in/acme/orders".into(),
        id: "evt_1".into(),
        now_ms: NOW_MS,
        headers: Vec::new(),
        body: Some(body.into()),
    }
}

#[test]
fn no_signed_body_within_the_limit_exhausts_a_plugin() {
    let check_plugin = |(name, plugin): (&str, &WasmPlugin)| {
        let Some(sample) = &plugin.manifest().sample else {
            return 0;
        };
        // Skip samples that carry their signature in the body, because that signature would not cover the padding.
        if sample.body.contains("{signature") || sample.body.contains("{option") {
            return 0;
        }
        let setup = setup(plugin);
        let is_accepted = |size: &usize| {
            let body = padded_to_size(&sample.body, size * MIB);
            match sample::sign(plugin, &setup, &sample_values(body)) {
                Err(SampleError::Fault(fault)) => panic!("{name}, {size} MiB: {fault}"),
                signed => signed.is_ok(),
            }
        };
        [1, 5, 10].iter().filter(|size| is_accepted(size)).count()
    };
    let accepted_count: usize = plugins().into_par_iter().map(check_plugin).sum();
    assert!(accepted_count >= 3 * 15, "{accepted_count}");
}

/// Returns pathological bodies that no provider sends but an attacker could.
fn hostile_bodies(size: usize) -> Vec<(&'static str, String)> {
    let repeat_to_size = |piece: &str| piece.repeat(size / piece.len());
    // Generate as many distinct field names as a form may have or as fit in `size`. `factor` is coprime to that count,
    // so it only permutes the names.
    let names = |factor: usize| -> String {
        let count = (size / 6).min(50_000);
        let name = |n: usize| format!("{:04x}=&", n * factor % count);
        (0..count).map(name).collect()
    };
    vec![
        ("rising names", names(1)),
        ("falling names", names((size / 6).min(50_000) - 1)),
        ("mixed names", names(7_919)),
        ("short pairs", repeat_to_size("a=&")),
        (
            "long pairs",
            repeat_to_size(&format!("a={}&", "x".repeat(1000))),
        ),
        ("escaped pairs", repeat_to_size("%41%42=%43%44&")),
        ("objects", format!("[{}0]", repeat_to_size("{},"))),
        (
            "items",
            format!(
                "{{\"notificationItems\":[{}0]}}",
                repeat_to_size("{\"NotificationRequestItem\":{}},")
            ),
        ),
        ("deep", repeat_to_size("[")),
        (
            "strings",
            format!("{{{}\"a\":0}}", repeat_to_size("\"k\":\"v\",")),
        ),
    ]
}

/// Returns a description of each body that makes the plugin exceed its limits.
fn bodies_that_exhaust(plugin: &WasmPlugin, bodies: &[(&'static str, String)]) -> Vec<String> {
    let setup = setup(plugin);
    let mut faults = Vec::new();
    for (description, body) in bodies {
        for media in ["application/json", "application/x-www-form-urlencoded"] {
            let mut values = sample_values(body.clone());
            values.headers = vec![("Content-Type".into(), media.into())];
            match sample::sign(plugin, &setup, &values) {
                // The form has more fields than are allowed, so this rejection is expected.
                Err(SampleError::Fault(PluginFault::TooCostly { .. })) => {}
                Err(SampleError::Fault(fault)) => {
                    faults.push(format!("{description} as {media}: {fault}"));
                }
                Ok(_) | Err(_) => {}
            }
        }
    }
    faults
}

#[test]
fn no_hostile_body_within_the_limit_exhausts_a_plugin() {
    for size in [MIB / 8, MIB] {
        let bodies = hostile_bodies(size);
        let check_plugin = |(name, plugin)| (name, bodies_that_exhaust(plugin, &bodies));
        let faults: Vec<_> = plugins().into_par_iter().map(check_plugin).collect();
        let faults: Vec<_> = faults
            .iter()
            .filter(|(_, found)| !found.is_empty())
            .collect();
        assert!(faults.is_empty(), "{size} bytes: {faults:#?}");
    }
}
