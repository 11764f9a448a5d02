//! Compiles and renders one filter or template.

use std::error::Error as _;

use minijinja::{Environment, Error, ErrorKind};

use crate::environment::ENVIRONMENT;
use crate::input::Input;
use crate::output::{EscapingWriter, Format};

/// The name of the only template in an environment.
pub(crate) const NAME: &str = "template";

/// The maximum number of steps, to which one is added for each byte of the body.
const FUEL: u64 = 1_000_000;

/// This many steps take about a millisecond.
const BRIEF_FUEL: u64 = 20_000;

/// A compiled filter or template. Its memory is not limited, so untrusted source must run in the sandbox.
pub struct Template {
    pub(crate) environment: Environment<'static>,
    format: Format,
}

pub(crate) fn describe(error: &Error) -> String {
    let reason = match (error.kind(), error.detail(), error.source()) {
        (ErrorKind::OutOfFuel, ..) => format!("the limit of {FUEL} steps was exceeded"),
        (ErrorKind::WriteFailure, _, Some(source)) => source.to_string(),
        (ErrorKind::InvalidOperation, Some(detail), _) => detail.to_owned(),
        (kind, Some(detail), _) => format!("{kind}: {detail}"),
        (kind, None, _) => kind.to_string(),
    };
    match error.line() {
        Some(line) => format!("{reason} (line {line})"),
        None => reason,
    }
}

impl Template {
    /// Compiles a source that [`validate`](crate::validate) has accepted.
    pub fn compile(source: &str, format: Format) -> Result<Self, String> {
        let source = source.trim_start_matches('\u{feff}');
        let source = match format {
            Format::Condition => format!("{{% if ({source}) %}}1{{% endif %}}"),
            Format::Text | Format::Json => source.to_owned(),
            Format::Form | Format::Xml | Format::Header | Format::Path => source.trim().to_owned(),
        };
        let mut environment = ENVIRONMENT.clone();
        environment.set_fuel(Some(BRIEF_FUEL));
        environment
            .add_template_owned(NAME, source)
            .map_err(|error| describe(&error))?;
        Ok(Self {
            environment,
            format,
        })
    }

    /// Renders the template for an event.
    pub fn render(&self, input: &Input) -> Result<String, String> {
        let mut environment = self.environment.clone();
        environment.set_fuel(Some(FUEL + input.event().body.len() as u64));
        self.render_in(&environment, input)
    }

    pub(crate) fn render_briefly(&self, input: &Input) -> Option<String> {
        self.render_in(&self.environment, input).ok()
    }

    fn render_in(&self, environment: &Environment<'_>, input: &Input) -> Result<String, String> {
        let mut writer = EscapingWriter::new(self.format, input.max_output());
        let template = environment.get_template(NAME);
        template
            .and_then(|template| template.render_captured_to(input.variables(), &mut writer))
            .map_err(|error| describe(&error))?;
        writer.finish()
    }
}
