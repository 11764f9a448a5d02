use std::fs;
use std::sync::LazyLock;

use hookgate_plugin_host::SandboxLimits;
use hookgate_test_guests::{ACCEPT, Guest};

use super::*;

static SANDBOX: LazyLock<Sandbox> = LazyLock::new(|| {
    let limits = SandboxLimits {
        concurrent_calls: 1,
        ..SandboxLimits::default()
    };
    Sandbox::new(limits).unwrap()
});

/// A registry with `meta` already compiled. The presets `instagram`, `messenger` and `whatsapp` are based on that
/// plugin.
static PREVIOUS_REGISTRY: LazyLock<Registry> = LazyLock::new(|| {
    let loader = Loader {
        sandbox: &SANDBOX,
        pins: &PinnedDigests::new(),
        before: &Registry::default(),
    };
    Registry::load(loader, None, ["meta"]).unwrap()
});

fn load_with_pins(files: &[(&str, &[u8])], pins: &PinnedDigests, wanted: &[&str]) -> Registry {
    let temp_dir = tempfile::tempdir().unwrap();
    for (name, bytes) in files {
        fs::write(temp_dir.path().join(name), bytes).unwrap();
    }
    let loader = Loader {
        sandbox: &SANDBOX,
        pins,
        before: &PREVIOUS_REGISTRY,
    };
    Registry::load(loader, Some(temp_dir.path()), wanted.iter().copied()).unwrap()
}

fn load(files: &[(&str, &[u8])], wanted: &[&str]) -> Registry {
    load_with_pins(files, &PinnedDigests::new(), wanted)
}

fn plugin(name: &str) -> Vec<u8> {
    let manifest = format!(r#"{{"v":1,"name":"{name}","version":"own"}}"#);
    Guest::new(ACCEPT).manifest(&manifest).wasm()
}

fn preset(name: &str, base: &str) -> Vec<u8> {
    format!(r#"{{"v":1,"name":"{name}","version":"own","of":"{base}","options":{{}}}}"#).into()
}

fn version<'a>(registry: &'a Registry, name: &str) -> Option<&'a str> {
    Some(&registry.get(name)?.manifest().version)
}

#[test]
fn shipped_providers_are_compiled_on_demand_and_only_once() {
    let registry = load(&[], &["whatsapp", "instagram", "no-such", "../meta"]);
    let names: Vec<_> = registry.names().collect();
    assert_eq!(names, ["instagram", "meta", "whatsapp"]);
    assert_eq!(registry.compiled.len(), 1);
    let [now, before] =
        [&registry, &PREVIOUS_REGISTRY].map(|registry| registry.get("meta").unwrap());
    assert!(Arc::ptr_eq(now, before));
    assert!(registry.unavailable_reason("no-such").is_none());
}

#[test]
fn a_file_overrides_the_shipped_provider_named_in_its_manifest() {
    let files = [
        ("a.WASM", &plugin("stripe")[..]),
        ("b.Json", &preset("github", "stripe")),
        ("meta.wasm", &plugin("other")),
    ];
    let registry = load(&files, &["stripe", "github", "meta"]);
    for (name, file) in [("stripe", "a.WASM"), ("github", "b.Json")] {
        assert_eq!(version(&registry, name), Some("own"), "{name}");
        assert!(registry.overriding_file(name).unwrap().ends_with(file));
    }
    assert_eq!(
        version(&registry, "meta"),
        version(&PREVIOUS_REGISTRY, "meta")
    );
    let manifests = registry.manifests();
    assert_eq!(manifests.len(), shipped::all().count() + 1);
    assert_eq!(manifests.iter().filter(|of| of.version == "own").count(), 3);
}

#[test]
fn a_copy_of_a_shipped_provider_replaces_nothing() {
    let plugin_bytes = shipped::find("meta").unwrap().bytes();
    let registry = load(&[("meta.wasm", plugin_bytes)], &["meta"]);
    assert!(registry.file("meta").is_some() && registry.rejected.is_empty());
    assert_eq!(registry.overriding_file("meta"), None);
}

#[test]
fn a_preset_can_extend_a_shipped_provider_even_of_the_same_name() {
    let with_mark = ["\u{feff}".as_bytes(), &preset("acme", "instagram")].concat();
    let files = [
        ("acme.json", &with_mark[..]),
        ("whatsapp.json", &preset("whatsapp", "whatsapp")),
    ];
    let registry = load(&files, &["whatsapp"]);
    assert!(registry.rejected.is_empty(), "{:?}", registry.rejected);
    for name in ["acme", "whatsapp"] {
        assert_eq!(version(&registry, name), Some("own"), "{name}");
    }
}

#[test]
fn a_manifest_may_have_a_byte_order_mark_and_a_utf16_preset_is_reported() {
    let manifest = concat!("\u{feff}", r#"{"v":1,"name":"marked","version":"own"}"#);
    let plugin_with_bom = Guest::new(ACCEPT).manifest(manifest).wasm();
    let utf16_preset: Vec<_> = preset("wide", "meta")
        .iter()
        .flat_map(|byte| [*byte, 0])
        .collect();
    let registry = load(
        &[
            ("marked.wasm", &plugin_with_bom),
            ("wide.json", &utf16_preset),
        ],
        &[],
    );
    assert_eq!(version(&registry, "marked"), Some("own"));
    let reason = registry.rejected[0].reason.to_string();
    assert!(reason.ends_with("save the file as UTF-8"), "{reason}");
}

#[test]
fn a_preset_never_extends_a_shipped_provider_that_a_later_file_replaces() {
    let files = [
        ("a.json", &preset("acme", "whatsapp")[..]),
        ("z.json", &preset("whatsapp", "meta")),
    ];
    let registry = load(&files, &["acme", "whatsapp"]);
    assert_eq!(version(&registry, "acme"), None);
    assert_eq!(version(&registry, "whatsapp"), Some("own"));
}

#[test]
fn a_rejected_file_does_not_fall_back_to_a_shipped_provider() {
    for (file, bytes) in [
        ("meta.wasm", &b"junk"[..]),
        ("Meta.wasm", b""),
        ("meta.json", b"{"),
        ("mine.json", &preset("meta", "no-such")),
    ] {
        let registry = load(&[(file, bytes)], &["meta", "whatsapp"]);
        assert_eq!(registry.names().count(), 0, "{file}");
        let reason = registry.unavailable_reason("meta");
        assert!(
            matches!(reason, Some(UnavailableReason::File(refused)) if refused.path.ends_with(file))
        );
        let reason = registry.unavailable_reason("whatsapp");
        let Some(UnavailableReason::Unusable(LoadError::BaseNotLoaded(path))) = reason else {
            panic!("{file}: {reason:?}");
        };
        assert!(path.ends_with(file));
        assert!(registry.manifests().iter().all(|of| of.name != "meta"));
    }
}

#[test]
fn pins_apply_to_shipped_providers_and_files() {
    let shipped = crypto::sha256(shipped::find("meta").unwrap().bytes());
    let plugin_bytes = plugin("meta");
    let pin = |digest| PinnedDigests::from([("meta".to_owned(), digest)]);
    let names = |registry: Registry| registry.names().count();
    assert_eq!(names(load_with_pins(&[], &pin(shipped), &["whatsapp"])), 2);
    // The pin refers to a file that no longer exists.
    let registry = load_with_pins(
        &[],
        &pin(crypto::sha256(&plugin_bytes)),
        &["meta", "whatsapp"],
    );
    assert!(matches!(
        registry.unavailable_reason("meta"),
        Some(UnavailableReason::Unusable(LoadError::Pinned { .. }))
    ));
    assert_eq!(names(registry), 0);
    let registry = load_with_pins(&[("a.wasm", &plugin_bytes)], &pin(shipped), &["meta"]);
    assert!(matches!(
        registry.unavailable_reason("meta"),
        Some(UnavailableReason::File(_))
    ));
    assert_eq!(names(registry), 0);
}

#[test]
fn a_reload_keeps_a_preset_until_it_or_its_plugin_changes() {
    let temp_dir = tempfile::tempdir().unwrap();
    let mut registry = Registry::default();
    let mut is_kept_after = |file: &str, bytes: &[u8]| {
        fs::write(temp_dir.path().join(file), bytes).unwrap();
        let loader = Loader {
            sandbox: &SANDBOX,
            pins: &PinnedDigests::new(),
            before: &registry,
        };
        let next_registry = Registry::load(loader, Some(temp_dir.path()), []).unwrap();
        let new_and_old = next_registry.get("mine").zip(registry.get("mine"));
        let is_reused = new_and_old.map(|(now, before)| Arc::ptr_eq(now, before));
        registry = next_registry;
        is_reused
    };
    is_kept_after("base.wasm", &plugin("base"));
    is_kept_after("mine.json", &preset("mine", "base"));
    assert_eq!(is_kept_after("other.wasm", &plugin("other")), Some(true));
    let newer_guest = Guest::new(ACCEPT).manifest(r#"{"v":1,"name":"base","version":"2"}"#);
    assert_eq!(is_kept_after("base.wasm", &newer_guest.wasm()), Some(false));
    assert_eq!(
        is_kept_after("mine.json", &preset("mine", "other")),
        Some(false)
    );
}
