//! Resource limits for plugin calls, and detection of which limit a failed call exceeded.

use std::path::PathBuf;
use std::time::Duration;

use wasmtime::{ResourceLimiter, Trap};

use super::PluginFault;

/// Resource limits for running a plugin on one delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SandboxLimits {
    /// Maximum computation, in units of fuel. A WebAssembly instruction costs about one unit, and so does each byte
    /// that a host function hashes, scans or copies. A unit takes about a nanosecond or less.
    pub fuel: u64,
    /// Maximum linear memory, in bytes.
    pub memory: usize,
    /// Maximum number of elements in all WebAssembly tables together.
    pub table_elements: usize,
    /// Maximum number of bytes that the plugin may pass to the host in one call. This also applies to the verdict.
    pub output: usize,
    /// Wall-clock timeout, as a fallback for the fuel limit. It is generous, because on a busy machine a correct plugin
    /// may have to wait for a CPU.
    pub wall_clock: Duration,
    /// Maximum body size, in bytes. The fuel, memory, output and wall-clock limits grow with the body, so that size
    /// alone does not make a plugin exceed them. Each sandbox reserves enough memory for a body of this size.
    pub max_body: usize,
    /// Maximum number of plugin calls that run concurrently.
    pub concurrent_calls: u32,
    /// Whether to allow plugins that bundle a language runtime, such as JavaScript or Python.
    pub runtimes: bool,
    /// The directory in which compiled plugins are cached, if any.
    pub cache: Option<PathBuf>,
}

/// Table size limit for plugins that bundle a language runtime. The function table of componentize-js 0.23 has 7,711
/// entries, and that of componentize-py 0.25 has fewer.
const RUNTIME_TABLE_ELEMENTS: usize = 16_384;

/// Additional fuel per byte of the body. In measurements, the most expensive built-in plugins were those that sort form
/// fields: they use about 60 units per byte when the fields are short.
const FUEL_PER_BYTE: u64 = 160;
/// The number of copies of the body that the memory and output limits allow for. A plugin may read the body, decode it,
/// and assemble the signed message from it.
const BODY_COPIES: usize = 6;
/// The size to which a source can raise its own limit. Sandboxes reserve only address space for it.
const MAX_SOURCE_BODY: usize = 32 << 20;
/// Additional wall-clock time per megabyte of the body, enough even for a busy machine.
const EXTRA_TIME_PER_MEGABYTE: Duration = Duration::from_millis(500);
/// The body size from which running out of fuel or memory may be the sender's fault. With a smaller body, only a faulty
/// plugin exceeds the limits.
const COSTLY_BODY_THRESHOLD: usize = 64 << 10;

impl SandboxLimits {
    /// Returns the memory that a sandbox needs for the largest allowed body.
    pub(super) fn max_memory(&self) -> usize {
        self.memory.saturating_add(
            self.max_body
                .max(MAX_SOURCE_BODY)
                .saturating_mul(BODY_COPIES),
        )
    }

    /// Returns the limits for a delivery whose body has `bytes` bytes.
    pub(super) fn for_body(&self, bytes: usize) -> CallLimits {
        let megabytes = u32::try_from(bytes >> 20).unwrap_or(u32::MAX);
        CallLimits {
            body: bytes,
            fuel: self
                .fuel
                .saturating_add((bytes as u64).saturating_mul(FUEL_PER_BYTE)),
            memory: self
                .memory
                .saturating_add(bytes.saturating_mul(BODY_COPIES))
                .min(self.max_memory()),
            output: self
                .output
                .saturating_add(bytes.saturating_mul(BODY_COPIES)),
            wall_clock: self
                .wall_clock
                .saturating_add(EXTRA_TIME_PER_MEGABYTE.saturating_mul(megabytes)),
        }
    }

    /// Returns the default limits. `runtimes` allows plugins that bundle a language runtime, and raises the table limit
    /// for them.
    pub fn new(runtimes: bool) -> Self {
        let defaults = Self::default();
        Self {
            runtimes,
            table_elements: if runtimes {
                RUNTIME_TABLE_ELEMENTS
            } else {
                defaults.table_elements
            },
            ..defaults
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

/// The [`SandboxLimits`] for one call, scaled to the size of the delivery's body.
#[derive(Debug, Clone, Copy)]
pub(super) struct CallLimits {
    pub(super) body: usize,
    pub(super) fuel: u64,
    pub(super) memory: usize,
    pub(super) output: usize,
    pub(super) wall_clock: Duration,
}

/// Denies memory and table growth beyond the limits. It records the denial, because the trap that follows in the plugin
/// does not identify the cause. Each limit applies to the sum over all of a component's memories or tables.
pub(super) struct GrowthLimiter {
    memory: Quota,
    table_elements: Quota,
    fault: Option<PluginFault>,
}

/// The limit and the current usage of one resource.
struct Quota {
    resource: &'static str,
    limit: usize,
    used: usize,
}

impl Quota {
    fn new(limit: usize, resource: &'static str) -> Self {
        Self {
            resource,
            limit,
            used: 0,
        }
    }

    /// Adds the growth of a memory or table to the usage. Growth beyond the `maximum` that the memory or table declares
    /// is not counted, because it fails anyway.
    fn charge_growth(
        &mut self,
        from: usize,
        to: usize,
        maximum: Option<usize>,
    ) -> Result<(), PluginFault> {
        if maximum.is_some_and(|maximum| to > maximum) {
            return Ok(());
        }
        let requested_total = self.used.saturating_add(to.saturating_sub(from));
        if requested_total > self.limit {
            let resource = self.resource;
            let limit = self.limit;
            return Err(PluginFault::OutOfMemory {
                what: resource,
                requested: requested_total,
                limit,
            });
        }
        self.used = requested_total;
        Ok(())
    }
}

impl GrowthLimiter {
    pub(super) fn new(memory: usize, table_elements: usize) -> Self {
        Self {
            memory: Quota::new(memory, "bytes of memory"),
            table_elements: Quota::new(table_elements, "table elements"),
            fault: None,
        }
    }

    /// Sets the memory limit for the next call of an instance.
    pub(super) fn set_memory_limit(&mut self, bytes: usize) {
        self.memory.limit = bytes;
    }

    pub(super) fn memory_used(&self) -> usize {
        self.memory.used
    }

    fn allow_or_record_fault(&mut self, result: Result<(), PluginFault>) -> bool {
        let is_allowed = result.is_ok();
        self.fault = result.err().or(self.fault.take());
        is_allowed
    }
}

impl ResourceLimiter for GrowthLimiter {
    fn memory_growing(
        &mut self,
        from: usize,
        to: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let result = self.memory.charge_growth(from, to, maximum);
        Ok(self.allow_or_record_fault(result))
    }

    fn table_growing(
        &mut self,
        from: usize,
        to: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let result = self.table_elements.charge_growth(from, to, maximum);
        Ok(self.allow_or_record_fault(result))
    }
}

/// Converts the error that ended a call into a fault. The cause is a fault raised by a host function, an exceeded
/// limit, a trap, or a return value that cannot be decoded.
pub(super) fn fault(
    error: &wasmtime::Error,
    limits: &CallLimits,
    guard: &GrowthLimiter,
) -> PluginFault {
    if let Some(fault) = error.downcast_ref::<PluginFault>() {
        return fault.clone();
    }
    let fault = classify_fault(error, limits, guard);
    match fault {
        PluginFault::OutOfFuel { .. } | PluginFault::OutOfMemory { .. }
            if limits.body >= COSTLY_BODY_THRESHOLD =>
        {
            let reason = format!("{fault}, with a body of {} bytes", limits.body);
            PluginFault::Exhausted { reason }
        }
        fault => fault,
    }
}

pub(super) fn classify_fault(
    error: &wasmtime::Error,
    limits: &CallLimits,
    guard: &GrowthLimiter,
) -> PluginFault {
    match (error.downcast_ref::<Trap>(), &guard.fault) {
        (Some(Trap::OutOfFuel), _) => PluginFault::OutOfFuel { limit: limits.fuel },
        (Some(Trap::Interrupt), _) => PluginFault::WallClock {
            limit: limits.wall_clock,
        },
        (_, Some(fault)) => fault.clone(),
        (Some(trap), None) => PluginFault::Trap {
            reason: trap.to_string(),
        },
        (None, None) => PluginFault::Rejected {
            what: format!("{error:#}"),
        },
    }
}
