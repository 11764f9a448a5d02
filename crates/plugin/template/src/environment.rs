//! The functions, filters and methods that templates can use. None of them reads anything but its arguments.

use std::sync::LazyLock;

use minijinja::value::{Rest, ValueOrKwargs};
use minijinja::{Environment, State, UndefinedBehavior, Value};
use minijinja_contrib::filters::{dateformat, datetimeformat, timeformat};

use crate::absent::missing_operand_result;
use crate::coercion::{call_tolerating_absent, with_numbers};
use crate::{decimal, filters, json, methods, operators, output, text};

/// MiniJinja counts about five levels for each call of a macro.
const MAX_RECURSION: usize = 200;

/// The wrappers of all filters. No source can name them, because of the `#`.
pub(crate) const FILTER_WRAPPERS: &str = "#abs #attr #batch #bool #capitalize #chain #count #d #dateformat #datetimeformat #default #dictsort #e #escape \
    #first #float #format #fromjson #groupby #indent #int #items #join #last #length #lines #list #lower #map #max \
    #min #pprint #reject #rejectattr #replace #reverse #round #safe #select #selectattr #slice #sort #split \
    #string #sum #timeformat #title #tojson #trim #truncate #unique #upper #urlencode #zip";

/// The wrappers of the tests that read numbers or text.
pub(crate) const TEST_WRAPPERS: &str = "#divisibleby #endingwith #eq #equalto #even #filter #float #ge #greaterthan #gt #in #int #integer #le \
    #lessthan #lt #ne #number #odd #sameas #startingwith #test";

pub(crate) fn find_wrapper(wrappers: &'static str, name: &str) -> Option<&'static str> {
    wrappers.split(' ').find(|wrapper| wrapper[1..] == *name)
}

pub(crate) static ENVIRONMENT: LazyLock<Environment<'static>> = LazyLock::new(|| {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Chainable);
    environment.set_recursion_limit(MAX_RECURSION);
    environment.set_unknown_method_callback(methods::call);
    environment.remove_global("debug");
    environment.add_filter("dateformat", dateformat);
    environment.add_filter("datetimeformat", datetimeformat);
    environment.add_filter("timeformat", timeformat);
    environment.add_filter("fromjson", |text: &str| {
        json::parse(text).map(|value| decimal::read(&value))
    });
    environment.add_filter("tojson", text::to_json);
    environment.add_filter("truncate", text::truncate);
    for name in ["e", "escape"] {
        environment.add_filter(name, |text: Option<String>| {
            output::escape_markup(&text.unwrap_or_default())
        });
    }
    add_wrappers(&mut environment);
    add_loop_methods(&mut environment);
    operators::add_to(&mut environment);
    environment
});

/// Adds the functions that compiled code calls in place of a loop's methods.
fn add_loop_methods(environment: &mut Environment<'static>) {
    environment.add_function(
        "#cycle",
        |state: &mut State<'_, '_>, target: Value, items: &[Value]| {
            // MiniJinja panics without items.
            if items.is_empty() {
                missing_operand_result(Value::UNDEFINED)
            } else {
                target.call_method(state, "cycle", items)
            }
        },
    );
    environment.add_function(
        "#changed",
        |state: &mut State<'_, '_>, target: Value, values: &[Value]| {
            with_numbers(state, values, |state, values| {
                target.call_method(state, "changed", values)
            })
        },
    );
}

fn add_wrappers(environment: &mut Environment<'static>) {
    for name in FILTER_WRAPPERS.split(' ') {
        environment.add_filter(
            name,
            |state: &mut State<'_, '_>, operands: Rest<ValueOrKwargs>| {
                match (&name[1..], &operands.into_values()[..]) {
                    // The size may be the length of a missing list. `check` calls the filter directly, and so reports a literal 0.
                    ("batch" | "slice", [_, size, ..]) if size.is_integer() && !size.is_true() => {
                        missing_operand_result(Value::UNDEFINED)
                    }
                    (name, operands) => filters::apply(state, name, operands),
                }
            },
        );
    }
    for name in TEST_WRAPPERS.split(' ') {
        environment.add_test(
            name,
            |state: &mut State<'_, '_>, operands: Rest<ValueOrKwargs>| {
                operators::perform_test(state, &name[1..], &operands.into_values())
            },
        );
    }
    let functions: Vec<_> = environment
        .globals()
        .map(|(name, function)| (name.to_owned(), function))
        .collect();
    for (name, function) in functions {
        environment.add_function(
            name,
            move |state: &mut State<'_, '_>, operands: Rest<ValueOrKwargs>| {
                let operands: Vec<_> = operands
                    .iter()
                    .map(|operand| decimal::to_number(operand))
                    .collect();
                call_tolerating_absent(&operands, &mut |operands| function.call(state, operands))
            },
        );
    }
}
