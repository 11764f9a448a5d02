//! Finds a call that fails for every event, by trying it alone on a sample of each type.
//!
//! The source may be untrusted. A trial therefore gets only small literals and little fuel, and never another call's result.

use minijinja::machinery::ast::{CallArg, CallType, Expr, UnaryOpKind};
use minijinja::value::{Kwargs, Rest, ValueOrKwargs};
use minijinja::{Environment, Error, ErrorKind, State, Value};

use crate::environment::ENVIRONMENT;
use crate::methods::LOOP_METHODS;
use crate::template::describe;
use crate::{filters, json, methods, operators, output};

const FUEL: u64 = 200;
const MAX_LITERAL_LENGTH: usize = 200;

/// A longer number could be the size of a result.
const MAX_DIGITS: usize = 4;

/// More than `tojson` can make of a sample or a literal.
const MAX_OUTPUT_BYTES: usize = 4 << 20;

const SAMPLES: &str = r#"["1", 1, [1], ["1"], {"a": 1}, [[1]], [["1"]], [{"a": 1}], [[{"a": 1}]]]"#;

type Callee = fn(&mut State<'_, '_>, &str, &[Value]) -> Result<Value, Error>;

pub(super) fn certain_failure(expressions: &[&Expr<'_>], redefines_range: bool) -> Option<String> {
    let mut environment = ENVIRONMENT.clone();
    environment.set_fuel(Some(FUEL));
    if redefines_range {
        environment.add_function("range", |_: Rest<ValueOrKwargs>| ());
    }
    output::set_limit(MAX_OUTPUT_BYTES);
    let samples: Vec<_> = json::parse(SAMPLES).ok()?.try_iter().ok()?.collect();
    expressions
        .iter()
        .find_map(|expression| try_call(&environment, expression, &samples))
}

fn literal(expression: &Expr<'_>) -> Option<Value> {
    let value = match expression {
        Expr::Const(_) | Expr::List(_) | Expr::Tuple(_) | Expr::Map(_) => expression.as_const()?,
        Expr::UnaryOp(node)
            if matches!((&node.op, &node.expr), (UnaryOpKind::Neg, Expr::Const(_))) =>
        {
            expression.as_const()?
        }
        _ => return None,
    };
    let text = value.to_string();
    let mut numbers = text.split(|c: char| !c.is_ascii_digit());
    (text.len() <= MAX_LITERAL_LENGTH && numbers.all(|digits| digits.len() <= MAX_DIGITS))
        .then_some(value)
}

/// An argument that is not a literal becomes a missing value, which causes no failure.
fn argument_values(arguments: &[CallArg<'_>]) -> Option<Vec<Value>> {
    let mut values = Vec::new();
    let mut keyword_arguments = Vec::new();
    for argument in arguments {
        match argument {
            CallArg::Pos(value) => values.push(literal(value).unwrap_or_default()),
            CallArg::Kwarg(name, value) => {
                keyword_arguments.push((*name, literal(value).unwrap_or_default()));
            }
            CallArg::PosSplat(_) | CallArg::KwargSplat(_) => return None,
        }
    }
    if !keyword_arguments.is_empty() {
        values.push(Kwargs::from_iter(keyword_arguments).into());
    }
    Some(values)
}

fn try_call(
    environment: &Environment<'_>,
    expression: &Expr<'_>,
    samples: &[Value],
) -> Option<String> {
    let method: Callee =
        |state, name, operands| methods::call(state, &operands[0], name, &operands[1..]);
    let range: Callee = |state, name, operands| {
        state
            .lookup(name)
            .unwrap_or_default()
            .call(state, &operands[1..])
    };
    let (callee, name, input, arguments): (Callee, _, _, _) = match expression {
        Expr::Filter(node) => (filters::apply, node.name, node.expr.as_ref(), &node.args),
        Expr::Test(node) => (
            operators::perform_test,
            node.name,
            Some(&node.expr),
            &node.args,
        ),
        Expr::Call(node) => match node.identify_call() {
            CallType::Method(input, name) if !LOOP_METHODS.contains(&name) => {
                (method, name, Some(input), &node.args)
            }
            CallType::Function(name @ "range") => (range, name, None, &node.args),
            _ => return None,
        },
        _ => return None,
    };
    let mut operands = [vec![Value::UNDEFINED], argument_values(arguments)?].concat();
    let input = input.and_then(literal);
    let mut errors = Vec::new();
    for sample in input.as_ref().map_or(samples, std::slice::from_ref) {
        operands[0] = sample.clone();
        let error = callee(&mut environment.empty_state(), name, &operands).err();
        errors.push(error.filter(|error| error.kind() != ErrorKind::OutOfFuel)?);
    }
    // An error about the arguments says more than one about a sample's type.
    let error = errors
        .iter()
        .min_by_key(|error| error.kind() == ErrorKind::InvalidOperation)?;
    Some(format!(
        "`{name}`: {} (line {})",
        describe(error),
        expression.span().start_line
    ))
}
