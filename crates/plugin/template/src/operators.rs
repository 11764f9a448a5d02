//! Extends MiniJinja's operators and tests to absent values and decimals.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use minijinja::machinery::{Instruction, Instructions, eval, make_string_output};
use minijinja::value::{DynObject, Object, ValueKind, ValueOrKwargs};
use minijinja::{AutoEscape, Environment, Error, State, Value};

use crate::absent::{EmptySlice, is_absent, is_null_or_missing, missing_operand_result};
use crate::coercion::{call_tolerating_absent, with_numbers};
use crate::decimal::{self, to_number};
use crate::json::invalid_operation;
use crate::output::or_empty_text;
use crate::{comparison, patterns, text};

/// Adds the functions that compiled code calls in place of operators.
pub(crate) fn add_to(environment: &mut Environment<'_>) {
    for (name, instruction) in [
        ("#+", Instruction::Add),
        ("#-", Instruction::Sub),
        ("#*", Instruction::Mul),
        ("#/", Instruction::Div),
        ("#//", Instruction::IntDiv),
        ("#%", Instruction::Rem),
        ("#**", Instruction::Pow),
        ("#negate", Instruction::Neg),
        ("#~", Instruction::StringConcat),
        ("#slice", Instruction::Slice),
        ("#in", Instruction::In),
    ] {
        let operator = Operator {
            instruction,
            code: OnceLock::new(),
        };
        environment.add_function(
            name,
            move |state: &mut State<'_, '_>, operands: &[Value]| {
                if let ("#in", [item, list]) = (name, operands)
                    && let Some(result) = comparison::with_text(state, "in", item, list)?
                {
                    return Ok(result.into());
                }
                operator.apply(state, operands)
            },
        );
    }
    environment.add_function("#number", to_number);
    // A lookup converts a decimal, so the keys of a new object must be numbers too.
    environment.add_function("#keys", |object: &Value| {
        let pairs = object
            .as_object()
            .filter(|_| decimal::has_been_read())
            .and_then(DynObject::try_iter_pairs);
        pairs.map_or_else(
            || object.clone(),
            |pairs| Value::from_pairs(pairs.map(|(key, value)| (to_number(&key), value))),
        )
    });
    environment.add_function("#unpack", |value: Value, count: usize| {
        let is_short = value.as_str().is_none()
            && is_text_or_list(&value)
            && value.len().is_some_and(|length| length < count);
        if is_short {
            (0..count)
                .map(|index| value.get_item_by_index(index).unwrap_or_default())
                .collect()
        } else if is_absent(&value) {
            vec![Value::UNDEFINED; count].into()
        } else {
            value
        }
    });
    // Takes the objects whose entries become named arguments, as in `dict(**body.metadata)`.
    environment.add_function("#objects", |objects: Vec<ValueOrKwargs>| {
        objects
            .iter()
            .rev()
            .map(|object| {
                if is_absent(object) {
                    BTreeMap::<String, Value>::new().into()
                } else {
                    Value::clone(object)
                }
            })
            .collect::<Value>()
    });
    // A link of a chain such as `a < b < c`, whose right operand is also the next link's left one.
    environment.add_function(
        "#chain",
        |state: &mut State<'_, '_>, left: Value, right: Value, name: &str| {
            perform_test(state, name, &[left, right.clone()]).map(|result| vec![result, right])
        },
    );
}

/// Performs a test, such as `odd` or `eq`.
pub(crate) fn perform_test(
    state: &mut State<'_, '_>,
    name: &str,
    operands: &[Value],
) -> Result<Value, Error> {
    let perform = |state: &mut State<'_, '_>, operands: &[Value]| {
        call_tolerating_absent(operands, &mut |operands| {
            state.perform_test(name, operands).map(Value::from)
        })
    };
    if let [left, right] = operands
        && let Some(result) = comparison::with_text(state, name, left, right)?
    {
        return Ok(result.into());
    }
    match (name, operands) {
        ("eq" | "ne", [left, right]) if left.as_object().or(right.as_object()).is_none() => {
            Ok(((left == right) == (name == "eq")).into())
        }
        ("startingwith" | "endingwith", [text, affix]) => {
            perform(state, &[or_empty_text(text), affix.clone()])
        }
        ("divisibleby", [left, right]) if divides_by_zero(left, right) => Ok(false.into()),
        ("sameas", [left, right]) => perform(state, &[to_number(left), to_number(right)]),
        ("in", [key, object]) if object.kind() == ValueKind::Map => {
            perform(state, &[to_number(key), object.clone()])
        }
        (_, [value]) => perform(state, &[to_number(value)]),
        // No string equals a number, so a long list needs no conversion.
        (_, [left, right]) if left.as_str().is_some() => {
            perform(state, &[left.clone(), to_number(right)])
        }
        (_, [left, right]) if left.as_object().is_some() && right.as_object().is_some() => {
            state.consume_fuel(left.len().min(right.len()).unwrap_or(0) as u64 / 2)?;
            with_numbers(state, operands, perform)
        }
        _ => with_numbers(state, operands, perform),
    }
}

struct Operator {
    instruction: Instruction<'static>,
    /// A program that loads the operands and runs the instruction.
    code: OnceLock<Instructions<'static>>,
}

/// The variables of an operator's program, which are named by their positions.
#[derive(Debug)]
struct Operands(Vec<Value>);

impl Object for Operands {
    fn get_value(self: &Arc<Self>, key: &Value) -> Option<Value> {
        self.0.get(key.as_str()?.parse::<usize>().ok()?).cloned()
    }
}

fn is_text_or_list(value: &Value) -> bool {
    matches!(
        value.kind(),
        ValueKind::String | ValueKind::Seq | ValueKind::Iterable
    )
}

/// A missing list has the length 0, so this must not be a failure.
fn divides_by_zero(dividend: &Value, divisor: &Value) -> bool {
    !divisor.is_true() && to_number(divisor).is_number() && to_number(dividend).is_number()
}

impl Operator {
    fn apply(&self, state: &mut State<'_, '_>, operands: &[Value]) -> Result<Value, Error> {
        match (&self.instruction, operands) {
            (Instruction::In, [_, container])
                if !matches!(
                    to_number(container).kind(),
                    ValueKind::Number | ValueKind::Bool
                ) =>
            {
                perform_test(state, "in", operands)
            }
            (Instruction::StringConcat, [left, right]) => {
                let [left, right] = [left, right].map(or_empty_text);
                // Joining scalars is frequent, and needs neither escaping nor a charge for printing a list.
                if *state.auto_escape() == AutoEscape::None
                    && left.as_object().or(right.as_object()).is_none()
                {
                    return Ok(format!("{left}{right}").into());
                }
                self.run(state, &[left, right])
            }
            (Instruction::Slice, [value, ..]) if is_null_or_missing(value) => {
                Ok(Value::from_object(EmptySlice))
            }
            (Instruction::Slice, [.., step]) if step.is_integer() && !step.is_true() => {
                missing_operand_result(Value::from_object(EmptySlice))
            }
            (Instruction::Slice, [value, start, stop, step]) => {
                let [start, stop, step] = [start, stop, step].map(|bound| {
                    if is_absent(bound) {
                        ().into()
                    } else {
                        to_number(bound)
                    }
                });
                call_tolerating_absent(&[to_number(value)], &mut |value| {
                    self.run(state, &[&value[0], &start, &stop, &step].map(Value::clone))
                })
            }
            (Instruction::Rem, [pattern, values])
                if pattern.as_str().is_some_and(|text| text.contains('%')) =>
            {
                let values = if values.is_tuple() {
                    values.try_iter()?.collect()
                } else {
                    vec![values.clone()]
                };
                call_tolerating_absent(&[vec![pattern.clone()], values].concat(), &mut |operands| {
                    patterns::printf(state, operands)
                })
            }
            _ => call_tolerating_absent(operands, &mut |operands| self.calculate(state, operands)),
        }
    }

    fn calculate(&self, state: &State<'_, '_>, operands: &[Value]) -> Result<Value, Error> {
        match (&self.instruction, operands) {
            (Instruction::Add, [absent, other] | [other, absent])
                if is_null_or_missing(absent) && is_text_or_list(other) =>
            {
                missing_operand_result(other.clone())
            }
            (Instruction::Div | Instruction::IntDiv | Instruction::Rem, [left, right])
                if divides_by_zero(left, right) =>
            {
                missing_operand_result(Value::UNDEFINED)
            }
            (_, [left, right]) if let Some(result) = self.calculate_integers(left, right) => {
                Ok(result.into())
            }
            _ => self.run(state, &operands.iter().map(to_number).collect::<Vec<_>>()),
        }
    }

    /// Avoids the cost of [`Self::run`] for the most frequent calculations.
    fn calculate_integers(&self, left: &Value, right: &Value) -> Option<i64> {
        let [left, right] =
            [left, right].map(|value| value.is_integer().then(|| value.as_i64())?);
        match self.instruction {
            Instruction::Add => left?.checked_add(right?),
            Instruction::Sub => left?.checked_sub(right?),
            Instruction::Mul => left?.checked_mul(right?),
            _ => None,
        }
    }

    /// Runs MiniJinja's own operator.
    fn run(&self, state: &State<'_, '_>, operands: &[Value]) -> Result<Value, Error> {
        let code = self.code.get_or_init(|| {
            let mut code = Instructions::new("", "");
            for name in ["0", "1", "2", "3"].into_iter().take(operands.len()) {
                code.add(Instruction::Lookup(name));
            }
            code.add(self.instruction.clone());
            code
        });
        let blocks = BTreeMap::new();
        let variables = Value::from_object(Operands(operands.to_vec()));
        let (result, inner) = eval(
            state.env(),
            code,
            variables,
            &blocks,
            &mut make_string_output(&mut String::new()),
            state.auto_escape().clone(),
        )?;
        let result = result.ok_or_else(|| invalid_operation("the operator has no result"))?;
        // The caller is already charged for the instructions, and for the size of a resulting string.
        let fuel_cost = operands.len()
            + 1
            + result
                .as_str()
                .map_or(0, str::len)
                .div_ceil(text::BYTES_PER_STEP);
        let (consumed, _) = inner.fuel_levels().unwrap_or_default();
        state.consume_fuel(consumed.saturating_sub(fuel_cost as u64))?;
        Ok(result)
    }
}
