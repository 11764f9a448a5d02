//! Fuzzes plugin loading with arbitrary bytes and with mutated test plugins. Each input must be rejected, or must load
//! and run within its limits.
//!
//! The first byte selects the test plugin that the remaining bytes modify. If it selects none, the remaining bytes are
//! the whole file. An input that takes longer than libFuzzer's `-timeout` counts as a crash.

use std::sync::{Arc, LazyLock};

use hookgate_plugin_host::delivery::Delivery;
use hookgate_plugin_host::{Plugin, Sandbox, SandboxLimits, SourceSetup};

use crate::component;

static GUESTS: LazyLock<[Vec<u8>; 5]> = LazyLock::new(|| {
    [
        component(include_str!("../../guests/accept.wat")),
        component(include_str!("../../guests/echo.wat")),
        component(include_str!("../../guests/spin.wat")),
        component(include_str!("../../guests/recurse.wat")),
        component(include_str!("../../guests/trap.wat")),
    ]
});

static SANDBOX: LazyLock<Sandbox> = LazyLock::new(|| {
    let limits = SandboxLimits {
        fuel: 100_000,
        memory: 1 << 20,
        concurrent_calls: 1,
        ..SandboxLimits::default()
    };
    Sandbox::new(limits).expect("a sandbox")
});

/// Applies edits to a test plugin. Each edit is four bytes: the operation, a two-byte offset, and a value. The result
/// is never longer than the plugin and the edits together.
fn apply_edits(guest: &[u8], edits: &[u8]) -> Vec<u8> {
    let mut bytes = guest.to_vec();
    for edit in edits.chunks_exact(4) {
        let at = usize::from(u16::from_be_bytes([edit[1], edit[2]])) % bytes.len().max(1);
        match edit[0] % 4 {
            0 => bytes[at] = edit[3],
            1 => bytes[at] = bytes[at].wrapping_add(edit[3]),
            2 => bytes.insert(at, edit[3]),
            _ if bytes.len() > 1 => drop(bytes.remove(at)),
            _ => {}
        }
    }
    bytes
}

/// Runs the fuzz target on one input.
///
/// # Panics
///
/// Panics if the input violates a property described in the module documentation.
pub fn run(input: &[u8]) {
    let Some((selector, rest)) = input.split_first() else {
        return;
    };
    let bytes = match GUESTS.get(usize::from(*selector)) {
        Some(guest) => apply_edits(guest, rest),
        None => rest.to_vec(),
    };
    let plugin = match SANDBOX.load(&bytes) {
        Ok(plugin) => plugin,
        Err(error) => {
            assert!(!error.to_string().is_empty());
            return;
        }
    };
    assert!(!plugin.manifest().name.is_empty());
    let delivery = Arc::new(Delivery {
        id: uuid::Uuid::nil(),
        received_at: 0,
        method: http::Method::POST,
        target: "/in/t/s?a=b".into(),
        rest: String::new(),
        headers: http::HeaderMap::new(),
        body: input.to_vec().into(),
    });
    // A plugin fault is an acceptable result.
    let _ = plugin.handle(&delivery, &Arc::<SourceSetup>::default());
}
