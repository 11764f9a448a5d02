//! Calls a transform within its limits, and checks its result.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use hookgate_message::{EventId, MAX_EVENT_ID};
use hookgate_process::priority;
use hookgate_template::Input;
use hookgate_template::program::{Item, Program, ProgramError};
use wasmtime::{PoolConcurrencyLimitError, Store, Trap};

use super::runtime::{TransformCode, TransformInstance, TransformRuntime, bindings};
use crate::fault::PluginFault;
use crate::limits::{CallLimits, GrowthLimiter, classify_fault};
use crate::sandbox::limit_time_and_output;

const MAX_ITEMS: usize = 10_000;

/// The maximum length of a transform's own error message.
const MAX_ERROR_LENGTH: usize = 1024;

/// The limits of a call on a thread of the async runtime. The fuel lasts about a millisecond.
const BRIEF_RUN_LIMITS: CallLimits = CallLimits {
    body: 0,
    fuel: 4_000_000,
    memory: 4 << 20,
    output: 1 << 20,
    wall_clock: Duration::from_millis(50),
};

/// A component with the options of one destination or route.
pub(super) struct SandboxedProgram {
    id: u64,
    runtime: Arc<TransformRuntime>,
    /// `None` for the template engine, which takes seconds to compile.
    code: Option<Arc<TransformCode>>,
    options: String,
    /// False for a template that never names the variable. Passing a header takes two calls into the instance.
    reads_headers: bool,
    /// Whether the previous call failed or needed more than the fuel of [`BRIEF_RUN_LIMITS`].
    is_slow: AtomicBool,
}

fn describe(error: &wasmtime::Error, limits: &CallLimits, limiter: &GrowthLimiter) -> ProgramError {
    let fault = classify_fault(error, limits, limiter);
    let is_temporary = fault.is_temporary() || error.is::<PoolConcurrencyLimitError>();
    let message = match (fault, error.downcast_ref()) {
        (PluginFault::OutOfFuel { limit }, _) => {
            format!("the limit of {limit} units of fuel was exceeded")
        }
        (
            PluginFault::OutOfMemory {
                what: resource,
                limit,
                ..
            },
            _,
        ) => {
            format!("the limit of {limit} {resource} was exceeded")
        }
        (PluginFault::WallClock { limit }, _) => {
            format!("the time limit of {limit:?} was exceeded")
        }
        // The stack is at the start of the memory, so an overflow leaves the memory.
        (_, Some(Trap::StackOverflow | Trap::MemoryOutOfBounds)) => {
            "the limit of the stack was exceeded, or an address is invalid".into()
        }
        (_, Some(Trap::UnreachableCodeReached)) => "the code panicked".into(),
        (PluginFault::Rejected { what: resource }, _) if !is_temporary => {
            format!("the result is invalid or exceeds the limit on output: {resource}")
        }
        (fault, _) => fault.to_string(),
    };
    ProgramError {
        message,
        is_temporary,
    }
}

fn validate_items(items: Vec<bindings::Item>, limit: usize) -> Result<Vec<Item>, String> {
    if items.len() > MAX_ITEMS {
        return Err(format!("the output exceeds the limit of {MAX_ITEMS} items"));
    }
    if items.iter().map(|item| item.body.len()).sum::<usize>() > limit {
        return Err(format!("the output exceeds the limit of {limit} bytes"));
    }
    let has_invalid_text = items
        .iter()
        .flat_map(|item| [&item.id, &item.event_type, &item.content_type])
        .flatten()
        .any(|text| EventId::new(text).is_none());
    if has_invalid_text {
        return Err(format!(
            "an item's id, type and content type must have 1 to {MAX_EVENT_ID} bytes, without control characters"
        ));
    }
    Ok(items
        .into_iter()
        .map(|item| Item {
            body: item.body,
            content_type: item.content_type,
            id: item.id,
            kind: item.event_type,
        })
        .collect())
}

impl SandboxedProgram {
    pub fn new(
        runtime: Arc<TransformRuntime>,
        code: Option<Arc<TransformCode>>,
        options: String,
    ) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Self {
            id: NEXT_ID.fetch_add(1, Relaxed),
            reads_headers: code.is_some() || options.contains("headers"),
            runtime,
            code,
            options,
            is_slow: AtomicBool::new(false),
        }
    }

    fn compiled_code(&self) -> Result<&Arc<TransformCode>, ProgramError> {
        let code = self
            .code
            .as_ref()
            .map_or_else(|| self.runtime.compile_template_engine(), Ok);
        code.map_err(|message| ProgramError {
            message,
            is_temporary: true,
        })
    }

    /// Returns the function's result, and the instance in which it ran.
    fn call<T>(
        &self,
        code: &TransformCode,
        limits: &CallLimits,
        function: impl FnOnce(
            &bindings::Transform,
            &mut Store<GrowthLimiter>,
        ) -> wasmtime::Result<Result<T, String>>,
    ) -> Result<(T, TransformInstance), ProgramError> {
        let (store, exports) = self
            .runtime
            .take_idle(self.id)
            .map(|idle| (idle.store, idle.exports))
            .unzip();
        let mut store = store.unwrap_or_else(|| {
            Store::new(
                code.pre.engine(),
                GrowthLimiter::new(0, self.runtime.limits.table_elements),
            )
        });
        store.limiter(|limiter| limiter);
        store.data_mut().set_memory_limit(limits.memory);
        limit_time_and_output(&mut store, limits);
        let call_result = store.set_fuel(limits.fuel).and_then(|()| {
            let exports = exports.map_or_else(|| code.pre.instantiate(&mut store), Ok)?;
            Ok((function(&exports, &mut store)?, exports))
        });
        match call_result.map_err(|error| describe(&error, limits, store.data()))? {
            (Ok(result), exports) => Ok((
                result,
                TransformInstance {
                    program: self.id,
                    store,
                    exports,
                },
            )),
            (Err(message), _) => Err(message[..message.floor_char_boundary(MAX_ERROR_LENGTH)]
                .to_owned()
                .into()),
        }
    }

    pub fn check(&self) -> Result<(), ProgramError> {
        self.call(
            self.compiled_code()?,
            &self.runtime.limits.for_body(0),
            |exports, store| exports.call_check(store, &self.options),
        )
        .map(drop)
    }

    fn apply(
        &self,
        code: &TransformCode,
        limits: &CallLimits,
        input: &Input,
    ) -> Result<Vec<Item>, ProgramError> {
        let event = input.event();
        let headers = event.headers.iter().filter(|_| self.reads_headers);
        let headers: Vec<_> = headers.map(|(name, value)| (&**name, &**value)).collect();
        let event = bindings::Event {
            tenant: &event.tenant,
            source: &event.source,
            event_type: &event.kind,
            id: &event.id,
            key: event.key.as_deref(),
            time: &event.time,
            content_type: event.content_type.as_deref(),
            headers: &headers,
            body: &event.body,
        };
        let call_result = self.call(code, limits, |exports, store| {
            exports.call_apply(store, event, &self.options)
        });
        let (items, instance) = call_result.inspect_err(|_| self.is_slow.store(true, Relaxed))?;
        self.is_slow.store(
            limits.fuel - instance.store.get_fuel().unwrap_or(0) > BRIEF_RUN_LIMITS.fuel,
            Relaxed,
        );
        if code.is_built_in {
            self.runtime.keep_idle(instance);
        }
        Ok(validate_items(items, input.max_output())?)
    }
}

impl Program for SandboxedProgram {
    fn prepare(&self) {
        // After an error, `run` tries again and reports it.
        let _ = self.compiled_code();
    }

    fn run(&self, input: &Input) -> Result<Vec<Item>, ProgramError> {
        let code = self.compiled_code()?;
        let mut limits = self.runtime.limits.for_body(input.event().body.len());
        // The template engine's wrappers around operators and filters take about as much fuel as the operations.
        if self.code.is_none() {
            limits.fuel = limits.fuel.saturating_mul(2);
        }
        priority::run_at_low_priority(|| self.apply(code, &limits, input))
    }

    fn run_briefly(&self, input: &Input) -> Option<Vec<Item>> {
        let code = self
            .code
            .as_ref()
            .or(self.runtime.template_engine.get())
            .filter(|_| !self.is_slow.load(Relaxed))?;
        self.apply(code, &BRIEF_RUN_LIMITS, input).ok()
    }
}
