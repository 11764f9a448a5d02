//! Applies the log filter, which selects lines by target or by module.
//!
//! [`EnvFilter`] matches only targets. In some modules the target differs from the module path, and released filters
//! name the module. Such a directive takes precedence over one that names the target.

use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Metadata, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::{EnvFilter, Layer};

/// The log's filter.
#[derive(Debug)]
pub struct LogFilter {
    by_target: EnvFilter,
    by_module: Targets,
}

/// The modules that a directive can name although their lines have another target.
#[derive(Debug, Clone, Copy, Default)]
pub struct FilterModules {
    /// Prefixes of the paths of those modules.
    pub prefixes: &'static [&'static str],
    /// The released and the current start of each path that has changed. The first match applies.
    pub renamed: &'static [(&'static str, &'static str)],
}

impl LogFilter {
    /// Creates a filter from parsed directives.
    pub fn new(by_target: EnvFilter, modules: FilterModules) -> Self {
        let directives = by_target.to_string();
        let by_module = directives
            .split(',')
            .filter(|text| modules.prefixes.iter().any(|path| text.starts_with(path)))
            .filter_map(|text| {
                let (module, level) = text.split_once('=')?;
                let renamed = modules.renamed.iter().find_map(|(old, current)| {
                    Some(format!("{current}{}", module.strip_prefix(old)?))
                });
                let module = renamed.unwrap_or_else(|| module.to_owned());
                Some((module, level.parse::<LevelFilter>().ok()?))
            })
            .collect();
        Self {
            by_target,
            by_module,
        }
    }

    /// Returns whether a line is logged, or `None` if no directive names its module.
    fn module_enables(&self, line: &Metadata<'_>) -> Option<bool> {
        let module = line.module_path()?;
        let has_directive = self
            .by_module
            .iter()
            .any(|(path, _)| module.starts_with(path));
        has_directive.then(|| self.by_module.would_enable(module, line.level()))
    }
}

impl<S: Subscriber> Layer<S> for LogFilter {
    fn register_callsite(&self, line: &'static Metadata<'static>) -> Interest {
        match self.module_enables(line) {
            Some(true) => Interest::always(),
            Some(false) => Interest::never(),
            None => Layer::<S>::register_callsite(&self.by_target, line),
        }
    }

    fn enabled(&self, line: &Metadata<'_>, context: Context<'_, S>) -> bool {
        self.module_enables(line)
            .unwrap_or_else(|| self.by_target.enabled(line, context))
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        self.by_target.max_level_hint()
    }

    fn on_new_span(&self, span: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        self.by_target.on_new_span(span, id, context);
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        self.by_target.on_record(id, values, context);
    }

    fn on_enter(&self, id: &Id, context: Context<'_, S>) {
        self.by_target.on_enter(id, context);
    }

    fn on_exit(&self, id: &Id, context: Context<'_, S>) {
        self.by_target.on_exit(id, context);
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        self.by_target.on_close(id, context);
    }
}
