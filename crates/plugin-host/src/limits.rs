//! What one delivery may cost, and what a plugin that wanted more is told apart by.

use std::path::PathBuf;
use std::time::Duration;

use wasmtime::{ResourceLimiter, Trap};

use super::PluginFault;

/// What one delivery may cost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SandboxLimits {
    /// Computation in units of fuel: about one a WebAssembly instruction, and one a byte that a host function
    /// hashes, scans or copies. A unit takes about a nanosecond or less.
    pub fuel: u64,
    /// Linear memory, in bytes.
    pub memory: usize,
    /// Elements of all tables.
    pub table_elements: usize,
    /// What the plugin may hand to the host in one call, the verdict included, in bytes.
    pub output: usize,
    /// The wall clock's backstop. Generous: on a busy machine an honest plugin may wait for its core.
    pub wall_clock: Duration,
    /// The largest body of a delivery, in bytes. Fuel, memory, output and the wall clock grow with a body, so that
    /// no plugin runs out of them for its size alone; sandboxes are reserved for one of this size.
    pub max_body: usize,
    /// How many deliveries may be in sandboxes at once.
    pub concurrent_calls: u32,
    /// Whether plugins that bring a language's runtime are taken.
    pub runtimes: bool,
    /// Where compiled plugins are kept, if anywhere.
    pub cache: Option<PathBuf>,
}

/// The table of functions of a language's runtime: componentize-js 0.23 has 7,711 entries, componentize-py 0.25
/// fewer.
const RUNTIME_TABLE: usize = 16_384;

/// What a byte of the body adds to a delivery's fuel. Measured: of the shipped plugins, those that sort the pairs of a
/// form take most, some 60 units for each byte of short pairs.
const FUEL_A_BYTE: u64 = 160;
/// How often a body may be in a plugin's memory: read, decoded, and put together as it was signed.
const COPIES: usize = 6;
/// How much longer a megabyte may take, on a busy machine too.
const LONGER_A_MEGABYTE: Duration = Duration::from_millis(500);
/// From this size on a delivery that uses up its limits may be its sender's fault: smaller ones never do, unless
/// their plugin is at fault.
const COSTLY_FROM: usize = 64 << 10;

impl SandboxLimits {
    /// Returns the memory of a sandbox, with room for the largest body.
    pub(super) fn most_memory(&self) -> usize {
        self.memory
            .saturating_add(self.max_body.saturating_mul(COPIES))
    }

    /// Returns the limits of a delivery with a body of so many bytes.
    pub(super) fn of_body(&self, bytes: usize) -> CallLimits {
        let megabytes = u32::try_from(bytes >> 20).unwrap_or(u32::MAX);
        CallLimits {
            body: bytes,
            fuel: self
                .fuel
                .saturating_add((bytes as u64).saturating_mul(FUEL_A_BYTE)),
            memory: self
                .memory
                .saturating_add(bytes.saturating_mul(COPIES))
                .min(self.most_memory()),
            output: self.output.saturating_add(bytes.saturating_mul(COPIES)),
            wall_clock: self
                .wall_clock
                .saturating_add(LONGER_A_MEGABYTE.saturating_mul(megabytes)),
        }
    }

    /// Makes the limits that hold unless the operator says otherwise.
    pub fn of(runtimes: bool) -> Self {
        let plain = Self::default();
        Self {
            runtimes,
            table_elements: if runtimes {
                RUNTIME_TABLE
            } else {
                plain.table_elements
            },
            ..plain
        }
    }
}

impl Default for SandboxLimits {
    fn default() -> Self {
        Self {
            fuel: 20_000_000,
            memory: 16 << 20,
            table_elements: 1024,
            output: 1 << 20,
            wall_clock: Duration::from_secs(1),
            max_body: 1 << 20,
            concurrent_calls: 64,
            runtimes: false,
            cache: None,
        }
    }
}

/// What one delivery with its body may cost, as [`SandboxLimits`] say.
#[derive(Debug, Clone, Copy)]
pub(super) struct CallLimits {
    pub(super) body: usize,
    pub(super) fuel: u64,
    pub(super) memory: usize,
    pub(super) output: usize,
    pub(super) wall_clock: Duration,
}

/// Refuses growth beyond the limits, and remembers it: the plugin's trap that follows says nothing of it.
/// What counts is the sum over all of a component's memories, and over all of its tables.
pub(super) struct GrowthLimiter {
    memory: Quota,
    table_elements: Quota,
    refused: Option<PluginFault>,
}

/// How much of something there may be, and is.
struct Quota {
    what: &'static str,
    limit: usize,
    used: usize,
}

impl Quota {
    fn of(limit: usize, what: &'static str) -> Self {
        Self {
            what,
            limit,
            used: 0,
        }
    }

    /// Takes what a memory or table grows by. What its own maximum forbids is not taken: growth fails then.
    fn take(&mut self, from: usize, to: usize, maximum: Option<usize>) -> Result<(), PluginFault> {
        if maximum.is_some_and(|maximum| to > maximum) {
            return Ok(());
        }
        let asked = self.used.saturating_add(to.saturating_sub(from));
        if asked > self.limit {
            let (what, limit) = (self.what, self.limit);
            return Err(PluginFault::OutOfMemory { what, asked, limit });
        }
        self.used = asked;
        Ok(())
    }
}

impl GrowthLimiter {
    pub(super) fn new(memory: usize, table_elements: usize) -> Self {
        Self {
            memory: Quota::of(memory, "bytes of memory"),
            table_elements: Quota::of(table_elements, "table elements"),
            refused: None,
        }
    }

    fn allow(&mut self, taken: Result<(), PluginFault>) -> bool {
        let allowed = taken.is_ok();
        self.refused = taken.err().or(self.refused.take());
        allowed
    }
}

impl ResourceLimiter for GrowthLimiter {
    fn memory_growing(
        &mut self,
        from: usize,
        to: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let taken = self.memory.take(from, to, maximum);
        Ok(self.allow(taken))
    }

    fn table_growing(
        &mut self,
        from: usize,
        to: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let taken = self.table_elements.take(from, to, maximum);
        Ok(self.allow(taken))
    }
}

/// Returns what ended a call: the host's own word, a limit, a trap, or an answer that cannot be read.
pub(super) fn fault(
    error: &wasmtime::Error,
    limits: &CallLimits,
    guard: &GrowthLimiter,
) -> PluginFault {
    if let Some(fault) = error.downcast_ref::<PluginFault>() {
        return fault.clone();
    }
    let fault = own_fault(error, limits, guard);
    match fault {
        PluginFault::OutOfFuel { .. } | PluginFault::OutOfMemory { .. }
            if limits.body >= COSTLY_FROM =>
        {
            let reason = format!("{fault}, with a body of {} bytes", limits.body);
            PluginFault::Exhausted { reason }
        }
        fault => fault,
    }
}

fn own_fault(error: &wasmtime::Error, limits: &CallLimits, guard: &GrowthLimiter) -> PluginFault {
    match (error.downcast_ref::<Trap>(), &guard.refused) {
        (Some(Trap::OutOfFuel), _) => PluginFault::OutOfFuel { limit: limits.fuel },
        (Some(Trap::Interrupt), _) => PluginFault::WallClock {
            limit: limits.wall_clock,
        },
        (_, Some(refused)) => refused.clone(),
        (Some(trap), None) => PluginFault::Trap {
            reason: trap.to_string(),
        },
        (None, None) => PluginFault::Refused {
            what: format!("{error:#}"),
        },
    }
}
