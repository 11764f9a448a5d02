//! Runs one filter, template or transform: on the current thread if it is quick, and otherwise on another one.

use std::sync::Arc;

use hookgate_config::problem::nearest_name_hint;
use hookgate_interfaces::failure::Failure;
use hookgate_message::{MAX_LARGE_BODY, MAX_MESSAGE, Received};
use hookgate_policy::outcome::{FailedAttempt, ReshapeStep};
use hookgate_template::program::{Item, Program, ProgramError};
use hookgate_template::{Analysis, EVENT_FIELDS, Input};
use tokio::sync::OwnedSemaphorePermit;

use super::input::{InputCache, copy, decode};
use super::shares::{MAX_OUTPUT_GROWTH, Share};
use crate::signature::{has_owners_signature, without_owners_signature};

/// A compiled filter, template or transform.
#[derive(Clone)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "the properties are independent of each other"
)]
pub struct Script {
    /// The code to run.
    pub program: Arc<dyn Program>,
    /// The step to which failures are attributed.
    pub step: ReshapeStep,
    /// Whether the program needs the event's body.
    pub reads_body: bool,
    /// Whether it gets the body in the sender's charset instead of UTF-8. Such a script must not share an [`InputCache`].
    pub keeps_charset: bool,
    /// The parts of an event that the program refers to.
    pub analysis: Arc<Analysis>,
    /// Whether it belongs to a tenant of the management API.
    pub is_untrusted: bool,
    /// Whether it belongs to a global route or destination. No other script sees [the owner's signature](crate::signature).
    pub is_global: bool,
    /// Identifies the source of a filter or template, also across processes.
    pub digest: u64,
}

/// A script's result, which counts against its tenant's memory until it is dropped.
pub struct ScriptOutput {
    /// The items that the program has produced.
    pub items: Vec<Item>,
    _memory: Option<OwnedSemaphorePermit>,
}

/// Output that exceeds the event's body by no more than this is not counted.
const UNCOUNTED_GROWTH_BYTES: usize = 16 << 10;

/// Returns a number that changes when the filters do.
pub(crate) fn digest_of(filters: &[Script]) -> u64 {
    filters
        .iter()
        .fold(0, |sum, filter| sum.wrapping_add(filter.digest))
}

fn is_true(items: &[Item]) -> bool {
    items.iter().any(|item| !item.body.is_empty())
}

struct InvalidProgram;

impl Program for InvalidProgram {
    fn run(&self, _: &Input) -> Result<Vec<Item>, ProgramError> {
        Err("it cannot be compiled".to_owned().into())
    }

    fn run_briefly(&self, _: &Input) -> Option<Vec<Item>> {
        None
    }
}

impl Script {
    /// Returns a filter that fails for every event.
    pub fn invalid_filter() -> Self {
        Self {
            program: Arc::new(InvalidProgram),
            step: ReshapeStep::Filter,
            reads_body: false,
            keeps_charset: false,
            analysis: Arc::default(),
            is_untrusted: true,
            is_global: false,
            digest: 1,
        }
    }

    /// Returns a message with a hint for each probable mistake.
    pub fn warnings(&self) -> Vec<String> {
        let unknown = self.analysis.unknown_fields.iter().map(|name| {
            let hint = nearest_name_hint(name, "fields of `event`", EVENT_FIELDS);
            format!(
                "`event` has no field `{}`, and the provider's data is in `body`\nhint: {hint}",
                name.escape_debug()
            )
        });
        self.analysis
            .constant
            .iter()
            .cloned()
            .chain(unknown)
            .collect()
    }

    /// Returns the literals with which the source compares `event.type`.
    pub fn compared_types(&self) -> Vec<String> {
        self.analysis.compared_types.iter().cloned().collect()
    }

    /// Describes a call that fails for every event.
    pub fn certain_failure(&self) -> Option<String> {
        let failing_call = self.analysis.certain_failure.as_ref()?;
        Some(format!(
            "a call fails for every event: {failing_call}\nhint: correct the call's arguments"
        ))
    }

    /// Returns the script's input, if it may not see all of `event`.
    fn restrict<'a>(&self, event: &'a Received<'_>) -> Option<Box<Received<'a>>> {
        (!self.is_global).then(|| without_owners_signature(event))?
    }

    /// Returns `None` if the script's input has the owner's signature, because a tenant's scripts use the same cache.
    fn usable_cache<'a>(
        &self,
        event: &Received<'_>,
        cache: &'a InputCache,
    ) -> Option<&'a InputCache> {
        (!self.is_global || !has_owners_signature(event)).then_some(cache)
    }

    fn small_input(&self, event: &Received<'_>, cache: &InputCache) -> Option<Input> {
        let restricted = self.restrict(event);
        let event = restricted.as_deref().unwrap_or(event);
        if self.reads_body {
            self.usable_cache(event, cache)
                .unwrap_or(&InputCache::default())
                .small_input(event, self.keeps_charset)
        } else {
            Some(copy(event, b"").into())
        }
    }

    /// Returns a filter's result, or `None` if it fails or needs more time.
    pub(crate) fn try_evaluate_inline(
        &self,
        event: &Received<'_>,
        cache: &InputCache,
    ) -> Option<bool> {
        Some(is_true(
            &self.program.run_briefly(&self.small_input(event, cache)?)?,
        ))
    }

    fn share(&self, event: &Received<'_>) -> Share {
        Share {
            tenant: event.tenant.to_owned(),
            is_untrusted: self.is_untrusted,
        }
    }

    /// Runs a script whose output is held during a request. Output for which there is no memory is made again later.
    pub(crate) async fn run_with_memory_limit(
        &self,
        event: &Received<'_>,
        cache: &InputCache,
    ) -> Result<ScriptOutput, FailedAttempt> {
        let items = self.run(event, cache).await?;
        let size = |item: &Item| {
            size_of::<Item>()
                + item.body.len()
                + item
                    .id
                    .iter()
                    .chain(&item.kind)
                    .map(String::len)
                    .sum::<usize>()
        };
        let growth_bytes = items
            .iter()
            .map(size)
            .sum::<usize>()
            .saturating_sub(event.body.len());
        if growth_bytes <= UNCOUNTED_GROWTH_BYTES {
            return Ok(ScriptOutput {
                items,
                _memory: None,
            });
        }
        let memory = self.share(event).memory_semaphore(self.step);
        let bytes = u32::try_from(growth_bytes)
            .unwrap_or(MAX_OUTPUT_GROWTH)
            .min(MAX_OUTPUT_GROWTH);
        if let Ok(permit) = Arc::clone(&memory).try_acquire_many_owned(bytes) {
            return Ok(ScriptOutput {
                items,
                _memory: Some(permit),
            });
        }
        drop(items);
        let permit = memory.acquire_many_owned(bytes).await.ok();
        Ok(ScriptOutput {
            items: self.run(event, cache).await?,
            _memory: permit,
        })
    }

    pub(super) async fn run(
        &self,
        event: &Received<'_>,
        cache: &InputCache,
    ) -> Result<Vec<Item>, FailedAttempt> {
        let small = self.small_input(event, cache);
        let cache = self.usable_cache(event, cache);
        let brief_result = small
            .as_ref()
            .and_then(|input| Some((self.program.run_briefly(input)?, input.clone())));
        let (mut items, input) = if let Some(result) = brief_result {
            result
        } else {
            let input = small.or_else(|| cache?.large.get().cloned());
            Box::pin(self.run_elsewhere(event, input)).await?
        };
        for item in items.iter_mut().filter(|item| item.content_type.is_none()) {
            item.content_type.clone_from(&input.event().content_type);
        }
        if let Some(cache) = cache
            && self.reads_body
            && event.body.len() > MAX_MESSAGE
        {
            cache.large.get_or_init(|| input);
        }
        Ok(items)
    }

    async fn run_elsewhere(
        &self,
        event: &Received<'_>,
        input: Option<Input>,
    ) -> Result<(Vec<Item>, Input), FailedAttempt> {
        let restricted = self.restrict(event);
        let event = restricted.as_deref().unwrap_or(event);
        let keeps_charset = self.keeps_charset;
        let run_result = self.share(event).run(|| {
            let program = Arc::clone(&self.program);
            let undecoded_event = input.is_none().then(|| copy(event, &event.body));
            move || {
                let input = input.map_or_else(
                    || {
                        decode(
                            undecoded_event.unwrap_or_default(),
                            MAX_LARGE_BODY,
                            keeps_charset,
                        )
                    },
                    Ok,
                )?;
                Ok((program.run(&input)?, input))
            }
        });
        run_result.await.map_err(|error| self.failure(error))
    }

    pub(crate) fn failure(
        &self,
        ProgramError {
            message,
            is_temporary,
        }: ProgramError,
    ) -> FailedAttempt {
        FailedAttempt::from(if is_temporary {
            Failure::transient(message)
        } else {
            Failure::Permanent(message)
        })
        .in_step(self.step)
    }

    /// Returns a template's output.
    pub async fn text(
        &self,
        event: &Received<'_>,
        cache: &InputCache,
    ) -> Result<String, FailedAttempt> {
        let item = self.run(event, cache).await?.pop().unwrap_or_default();
        String::from_utf8(item.body).map_err(|error| self.failure(error.to_string().into()))
    }
}

/// Returns whether there are no filters or one of them passes. A failure matters only if none passes.
pub async fn any_passes(
    filters: &[Script],
    event: &Received<'_>,
    cache: &InputCache,
) -> Result<bool, FailedAttempt> {
    let mut result = Ok(filters.is_empty());
    for filter in filters {
        match filter.run(event, cache).await {
            Ok(items) if is_true(&items) => return Ok(true),
            Ok(_) => {}
            Err(failed) => result = result.and(Err(failed)),
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use hookgate_policy::testing::sample;

    use super::*;

    struct Inflate;

    impl Program for Inflate {
        fn run(&self, _: &Input) -> Result<Vec<Item>, ProgramError> {
            Ok(vec![Item {
                body: vec![0; 20 << 20],
                ..Item::default()
            }])
        }

        fn run_briefly(&self, input: &Input) -> Option<Vec<Item>> {
            self.run(input).ok()
        }
    }

    /// Has one item for each header.
    struct Headers;

    impl Program for Headers {
        fn run(&self, input: &Input) -> Result<Vec<Item>, ProgramError> {
            let headers = input.event().headers.iter();
            Ok(headers.map(|_| Item::default()).collect())
        }

        fn run_briefly(&self, input: &Input) -> Option<Vec<Item>> {
            self.run(input).ok()
        }
    }

    #[tokio::test]
    async fn only_a_global_script_sees_the_owners_signature_although_the_cache_is_shared() {
        let request = r#""kept":["x-proof"],"headers":[["x-proof","hush"]],"generation""#;
        let message = sample("a", "e1", 1).with("\"generation\"", request).whole();
        for size in [1, MAX_MESSAGE + 1] {
            let event = Received {
                source: "platform_orders",
                body: vec![b'x'; size].into(),
                ..Received::read(&message).unwrap()
            };
            let cache = InputCache::default();
            for is_global in [true, false, true] {
                let script = Script {
                    program: Arc::new(Headers),
                    reads_body: true,
                    is_global,
                    ..Script::invalid_filter()
                };
                let items = script.run(&event, &cache).await.unwrap();
                assert_eq!(items.len(), usize::from(is_global), "{size}");
            }
        }
    }

    #[test]
    fn large_script_output_waits_for_memory_only_behind_the_same_tenant() {
        let script = Script {
            program: Arc::new(Inflate),
            ..Script::invalid_filter()
        };
        let message = sample("a", "e1", 1).whole();
        let output = |tenant| {
            let event = Received {
                tenant,
                ..Received::read(&message).unwrap()
            };
            script
                .run_with_memory_limit(&event, &InputCache::default())
                .now_or_never()
        };
        let held_output = output("one").unwrap();
        assert!(output("one").is_none() && output("two").is_some());
        drop(held_output);
        assert!(output("one").is_some());
    }
}
