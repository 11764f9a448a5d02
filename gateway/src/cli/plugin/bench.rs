//! `hookgate plugin bench`: measures the time to verify a delivery in the sandbox, compared with native hashing.

use std::hint::black_box;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use hookgate_plugin_host::crypto::{Hash, Key, KeyForm, Mac, MessagePart, sign, verify_mac};
use hookgate_plugin_host::delivery::Delivery;
use hookgate_plugin_host::manifest::SecretKind;
use hookgate_plugin_host::sample::{self, SampleValues};
use hookgate_plugin_host::{Manifest, Plugin, SourceSetup, WasmPlugin};
use hookgate_plugin_tools::vectors::{self, Expectation, OptionsFile, Vector};
use serde_json::{Value, json};

use super::load::PluginFile;
use super::{BasePluginArgs, CommandOutcome, PluginCommandError, RuntimeLimits};

/// Number of calls per batch. Each of the `ROUNDS` rounds runs a sandboxed batch and then a native batch.
const CALLS_PER_ROUND: usize = 200;
const ROUNDS: usize = 15;
/// Number of warm-up calls before the measurement.
const WARM_UP_CALLS: usize = 500;

/// A secret that is valid as raw bytes, as hexadecimal and as base64.
const SECRET: &[u8] = b"00112233445566778899aabbccddeeff";

/// A loaded plugin or preset, with its file size and compilation time.
pub(super) struct LoadedPlugin {
    plugin: WasmPlugin,
    is_preset: bool,
    bytes: usize,
    compiled_in: Duration,
}

impl LoadedPlugin {
    pub(super) fn new(
        file: &PluginFile,
        base: &BasePluginArgs,
        limits: RuntimeLimits,
    ) -> Result<Self, PluginCommandError> {
        let started = Instant::now();
        let plugin = file.load_plugin_or_preset(base, limits)?;
        Ok(Self {
            plugin,
            is_preset: file.is_preset(),
            bytes: file.bytes.len(),
            compiled_in: started.elapsed(),
        })
    }
}

/// Measures one delivery: the first valid test vector, or else the plugin's sample.
pub(super) fn run(
    loaded: &LoadedPlugin,
    vectors: &[Vector],
    presets: &OptionsFile,
    summary: &mut Value,
    out: &mut dyn Write,
) -> Result<CommandOutcome, PluginCommandError> {
    let plugin = &loaded.plugin;
    let (label, delivery, setup) = select_bench_case(loaded, vectors, presets)?;
    let call_result = plugin.handle(&delivery, &setup).map_err(|fault| {
        PluginCommandError::Bench(format!("the plugin failed on {label}: {fault}"))
    })?;
    let key =
        Key::decode(KeyForm::Raw, SECRET, true).expect("the benchmark's secret is a valid raw key");
    let pieces = [MessagePart::Bytes(&delivery.body)];
    let mac = Mac::Hmac(Hash::Sha256);
    let signature = sign(mac, &key, &pieces);
    let keys = [key];
    let verify_natively = || {
        black_box(verify_mac(
            mac,
            black_box(&keys),
            black_box(&pieces),
            &signature,
        ));
    };
    let verify_in_sandbox = || {
        let _ = black_box(plugin.handle(black_box(&delivery), &setup));
    };
    (0..WARM_UP_CALLS).for_each(|_| verify_in_sandbox());
    let mut in_sandbox = Vec::new();
    let mut native_times = Vec::new();
    for _ in 0..ROUNDS {
        in_sandbox.extend((0..CALLS_PER_ROUND).map(|_| time_call(verify_in_sandbox)));
        native_times.extend((0..CALLS_PER_ROUND).map(|_| time_call(verify_natively)));
    }
    let report = BenchReport {
        in_sandbox: Timings::new(in_sandbox),
        alone: Timings::new(native_times),
    };
    let kib = |bytes: usize| f64::from(u32::try_from(bytes).unwrap_or(u32::MAX)) / 1024.0;
    let kind = if loaded.is_preset {
        "preset"
    } else {
        "component"
    };
    writeln!(
        out,
        "{kind:11}{:.1} KiB, compiled in {:.0?}",
        kib(loaded.bytes),
        loaded.compiled_in
    )?;
    writeln!(
        out,
        "delivery   {label}, a body of {} bytes; {} units of fuel",
        delivery.body.len(),
        call_result.fuel
    )?;
    report.write(out)?;
    summary["fuel"] = call_result.fuel.into();
    summary["sandbox"] = report.in_sandbox.to_json();
    summary["native"] = report.alone.to_json();
    Ok(CommandOutcome::Good)
}

fn time_call(call: impl Fn()) -> Duration {
    let started = Instant::now();
    call();
    started.elapsed()
}

type BenchCase = (&'static str, Arc<Delivery>, Arc<SourceSetup>);

fn select_bench_case(
    loaded: &LoadedPlugin,
    vectors: &[Vector],
    presets: &OptionsFile,
) -> Result<BenchCase, PluginCommandError> {
    let plugin = &loaded.plugin;
    let is_usable_vector = |vector: &&Vector| {
        vector.expect == Expectation::Valid
            && vector.recorded.is_none()
            && (!loaded.is_preset || vector.provider == plugin.manifest().name)
            && plugin.manifest().schemes.contains(&vector.scheme)
    };
    if let Some(vector) = vectors.iter().find(is_usable_vector) {
        let (delivery, setup) =
            vectors::source(plugin, vector, presets).map_err(PluginCommandError::Bench)?;
        return Ok(("a published delivery", Arc::new(delivery), Arc::new(setup)));
    }
    let setup = Arc::new(sample_setup(plugin.manifest()));
    let sample_values = SampleValues {
        path: "/in/bench/bench".into(),
        id: "evt_of_the_bench".into(),
        now_ms: 1_760_000_000_000,
        headers: Vec::new(),
        body: None,
    };
    let request = sample::sign(plugin, &setup, &sample_values).map_err(|error| {
        PluginCommandError::Bench(format!(
            "{error}\nhint: use `--vectors FILE` to benchmark one of the provider's deliveries instead of a generated sample"
        ))
    })?;
    Ok((
        "its sample, signed",
        request.delivery(&sample_values),
        setup,
    ))
}

/// Builds a source that uses the plugin's default options, and `SECRET` for every MAC secret and token.
fn sample_setup(manifest: &Manifest) -> SourceSetup {
    let mut keys = manifest.keyring();
    let secrets = manifest
        .secrets
        .iter()
        .filter(|spec| spec.kind != SecretKind::PublicKey);
    for spec in secrets {
        if let Ok(key) = Key::decode(spec.form, SECRET, true) {
            keys.add(&spec.name, key);
        }
    }
    let defaults = manifest.options.iter();
    SourceSetup {
        label: "/bench/bench".into(),
        keys,
        options: defaults
            .filter_map(|o| Some((o.name.clone(), o.default.clone()?)))
            .collect(),
        public_url: Some("https://hooks.example/in/bench/bench".into()),
        signed_body: manifest.signed_body,
        challenge: manifest.challenge.clone(),
        ..SourceSetup::default()
    }
}

/// Summary statistics of call durations.
struct Timings {
    median: Duration,
    p99: Duration,
}

impl Timings {
    fn new(mut all: Vec<Duration>) -> Self {
        all.sort_unstable();
        Self {
            median: all[all.len() / 2],
            p99: all[all.len() * 99 / 100],
        }
    }

    fn to_json(&self) -> Value {
        let [median, p99] = [self.median, self.p99].map(|time| time.as_secs_f64() * 1e6);
        json!({ "median_us": median, "p99_us": p99 })
    }
}

struct BenchReport {
    in_sandbox: Timings,
    alone: Timings,
}

impl BenchReport {
    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let us = |time: Duration| time.as_secs_f64() * 1e6;
        let Self { in_sandbox, alone } = self;
        writeln!(
            out,
            "sandbox    {:8.2} us median, {:8.2} us p99",
            us(in_sandbox.median),
            us(in_sandbox.p99)
        )?;
        writeln!(
            out,
            "native     {:8.2} us median, {:8.2} us p99: HMAC-SHA256 of the same body, in alternating rounds",
            us(alone.median),
            us(alone.p99)
        )?;
        let overhead = us(in_sandbox.median) - us(alone.median);
        writeln!(out, "the sandbox adds {overhead:.2} us to a delivery")?;
        if cfg!(debug_assertions) {
            let hint = "this is a development build, which is many times slower: use `cargo build --release` for \
                measurements";
            writeln!(out, "{hint}")?;
        }
        Ok(())
    }
}
