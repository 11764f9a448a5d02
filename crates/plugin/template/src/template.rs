//! Compiles and renders one filter or template.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::fmt;
use std::sync::{Arc, LazyLock};

use minijinja::machinery::{Instructions, eval};
use minijinja::value::Object;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, Output, State, Value};

use crate::code::{self, TEMPLATE_NAME};
use crate::decimal;
use crate::environment::ENVIRONMENT;
use crate::input::Input;
use crate::output::{self, EscapingWriter, Format};

/// The maximum number of steps, to which one is added for each byte of the body.
const FUEL: u64 = 1_000_000;

/// This many steps take about a millisecond.
const BRIEF_FUEL: u64 = 20_000;

self_cell::self_cell!(
    struct Code {
        owner: String,
        #[covariant]
        dependent: Instructions,
    }
);

/// MiniJinja offers an output to a custom writer only to its formatter. The only template of this environment therefore prints
/// a [`Rendering`], and the formatter runs its code.
static RENDERER: LazyLock<Result<Environment<'static>, Error>> = LazyLock::new(|| {
    let mut environment = ENVIRONMENT.clone();
    environment.set_fuel(Some(BRIEF_FUEL));
    environment.set_formatter(print);
    environment.add_template(TEMPLATE_NAME, "{{ rendering }}")?;
    Ok(environment)
});

struct Rendering {
    code: Arc<Code>,
    variables: Value,
}

impl fmt::Debug for Rendering {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rendering").finish_non_exhaustive()
    }
}

impl Object for Rendering {
    fn get_value(self: &Arc<Self>, _: &Value) -> Option<Value> {
        Some(Value::from_dyn_object(Arc::clone(self)))
    }
}

fn print(out: &mut Output<'_>, state: &mut State<'_, '_>, value: &Value) -> Result<(), Error> {
    let Some(Rendering { code, variables }) = value.downcast_object_ref() else {
        return output::print(out, value);
    };
    eval(
        state.env(),
        code.borrow_dependent(),
        variables.clone(),
        &BTreeMap::new(),
        out,
        AutoEscape::None,
    )
    .map(drop)
}

/// A compiled filter or template. Its memory is not limited, so untrusted source must run in the sandbox.
pub struct Template {
    code: Arc<Code>,
    format: Format,
}

pub(crate) fn describe(error: &Error) -> String {
    let reason = match (error.kind(), error.detail(), error.source()) {
        (ErrorKind::OutOfFuel, ..) => format!("the limit of {FUEL} steps was exceeded"),
        (ErrorKind::WriteFailure, _, Some(source)) => source.to_string(),
        // MiniJinja does not know that a decimal is a number.
        (ErrorKind::InvalidOperation, Some(detail), _) => detail.replace("plain object", "number"),
        (kind, Some(detail), _) => format!("{kind}: {detail}"),
        (kind, None, _) => kind.to_string(),
    };
    match error.line() {
        Some(line) => format!("{reason} (line {line})"),
        None => reason,
    }
}

/// Returns a source in the syntax of a template.
pub(crate) fn to_template_source(source: &str, format: Format) -> String {
    let source = source.trim_start_matches('\u{feff}');
    match format {
        Format::Condition => format!("{{% if ({source}) %}}1{{% endif %}}"),
        Format::Text | Format::Json => source.to_owned(),
        Format::Form | Format::Xml | Format::Header | Format::Path => source.trim().to_owned(),
    }
}

/// No number passes through a condition.
fn keeps_digits(format: Format) -> bool {
    format != Format::Condition
}

impl Template {
    /// Compiles a source that [`validate`](crate::validate) has accepted.
    pub fn compile(source: &str, format: Format) -> Result<Self, String> {
        let code = Code::try_new(to_template_source(source, format), |source| {
            code::compile(source, keeps_digits(format))
        });
        Ok(Self {
            code: Arc::new(code.map_err(|error| describe(&error))?),
            format,
        })
    }

    /// Renders the template for an event.
    pub fn render(&self, input: &Input) -> Result<String, String> {
        let mut environment = RENDERER.as_ref().map_err(describe)?.clone();
        environment.set_fuel(Some(FUEL + input.event().body.len() as u64));
        self.render_in(&environment, input)
    }

    pub(crate) fn render_briefly(&self, input: &Input) -> Option<String> {
        self.render_in(RENDERER.as_ref().ok()?, input).ok()
    }

    fn render_in(&self, environment: &Environment<'_>, input: &Input) -> Result<String, String> {
        decimal::reset(keeps_digits(self.format));
        let rendering = Value::from_object(Rendering {
            code: Arc::clone(&self.code),
            variables: input.variables(),
        });
        let mut writer = EscapingWriter::new(self.format, input.max_output());
        let template = environment.get_template(TEMPLATE_NAME);
        template
            .and_then(|template| template.render_captured_to(rendering, &mut writer))
            .map_err(|error| describe(&error))?;
        writer.finish()
    }
}
