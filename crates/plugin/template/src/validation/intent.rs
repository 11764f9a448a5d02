//! Finds expressions that are valid, but probably not what their author meant.

use minijinja::machinery::ast::{BinOpKind, CallArg, CallType, Expr, UnaryOpKind};

use crate::input::VARIABLES;

fn string_literal<'a>(expression: &'a Expr<'_>) -> Option<&'a str> {
    match expression {
        Expr::Const(node) => node.value.as_str(),
        _ => None,
    }
}

/// Returns the name in `event.NAME`, `event['NAME']` or `event.get('NAME')`.
pub(super) fn event_field<'a>(expression: &'a Expr<'_>) -> Option<&'a str> {
    let (object, name) = match expression {
        Expr::GetAttr(node) => (&node.expr, node.name),
        Expr::GetItem(node) => (&node.expr, string_literal(&node.subscript_expr)?),
        Expr::Call(node) => match (node.identify_call(), node.args.first()?) {
            (CallType::Method(object, "get"), CallArg::Pos(name)) => {
                (object, string_literal(name)?)
            }
            _ => return None,
        },
        _ => return None,
    };
    matches!(object, Expr::Var(variable) if variable.id == "event").then_some(name)
}

/// Returns the literals with which this expression compares the whole of `event.type`.
pub(super) fn compared_types<'a>(expression: &'a Expr<'_>) -> Vec<&'a str> {
    let is_type = |operand| event_field(operand) == Some("type");
    let Expr::BinOp(node) = expression else {
        return Vec::new();
    };
    let literals = match (node.op, &node.left, &node.right) {
        (BinOpKind::Eq | BinOpKind::Ne, field, other)
        | (BinOpKind::Eq | BinOpKind::Ne, other, field)
            if is_type(field) =>
        {
            std::slice::from_ref(other)
        }
        (BinOpKind::In, field, Expr::List(list)) if is_type(field) => &list.items,
        (BinOpKind::In, field, Expr::Tuple(tuple)) if is_type(field) => &tuple.items,
        _ => &[],
    };
    literals.iter().filter_map(string_literal).collect()
}

/// Returns a warning if a filter, or one of the conditions that it combines, does not depend on the event.
pub(super) fn constant_filter_warning(
    filter: &Expr<'_>,
    expressions: &[&Expr<'_>],
) -> Option<String> {
    const COMPARISON_HINT: &str = "compare a field, as in `body.action == 'opened'`";
    let reads_event = expressions.iter().any(
        |expression| matches!(expression, Expr::Var(variable) if VARIABLES.contains(&variable.id)),
    );
    Some(match (filter, constant_result(filter)) {
        (Expr::Map(_), Some(truth)) => format!(
            "this filter is always {truth}, because it is a JSON pattern instead of an expression\nhint: {COMPARISON_HINT}"
        ),
        (_, Some(true)) if string_literal(filter).is_some() => format!(
            "this filter is always true, because it is a quoted string\nhint: remove the outer quotes, and {COMPARISON_HINT}"
        ),
        (_, truth) if has_bare_literal(filter) => format!(
            "{}, because a value beside `and` or `or` is not compared with anything\nhint: to compare a field with several values, write `x in ['a', 'b']`",
            truth.map_or("a part of this filter is constant".into(), |truth| format!(
                "this filter is always {truth}"
            ))
        ),
        (_, Some(truth)) => format!("this filter is always {truth}\nhint: {COMPARISON_HINT}"),
        _ if !reads_event => format!(
            "this filter always has the same result, because it reads nothing of the event\nhint: {COMPARISON_HINT}"
        ),
        _ => return None,
    })
}

fn has_bare_literal(condition: &Expr<'_>) -> bool {
    match condition {
        Expr::UnaryOp(node) if matches!(node.op, UnaryOpKind::Not) => has_bare_literal(&node.expr),
        Expr::BinOp(node) if matches!(node.op, BinOpKind::ScAnd | BinOpKind::ScOr) => {
            [&node.left, &node.right]
                .into_iter()
                .any(|side| match side {
                    Expr::Const(node) => {
                        node.value.is_true()
                            && (node.value.is_number() || string_literal(side).is_some())
                    }
                    _ => has_bare_literal(side),
                })
        }
        _ => false,
    }
}

/// Returns the operands of `event.FIELD == 'text'`, or of the same with `!=`.
fn field_comparison<'a>(condition: &'a Expr<'_>, is_equal: bool) -> Option<(&'a str, &'a str)> {
    match condition {
        Expr::BinOp(node)
            if matches!(
                (node.op, is_equal),
                (BinOpKind::Eq, true) | (BinOpKind::Ne, false)
            ) =>
        {
            event_field(&node.left).zip(string_literal(&node.right))
        }
        _ => None,
    }
}

/// Returns a condition's result if it is evidently the same for all events.
fn constant_result(condition: &Expr<'_>) -> Option<bool> {
    match condition {
        Expr::Const(node) => Some(node.value.is_true()),
        Expr::List(node) => Some(!node.items.is_empty()),
        Expr::Tuple(node) => Some(!node.items.is_empty()),
        Expr::Map(node) => Some(!node.keys.is_empty()),
        Expr::UnaryOp(node) if matches!(node.op, UnaryOpKind::Not) => {
            constant_result(&node.expr).map(|truth| !truth)
        }
        Expr::BinOp(node) if matches!(node.op, BinOpKind::ScAnd | BinOpKind::ScOr) => {
            let short_circuit_value = matches!(node.op, BinOpKind::ScOr);
            let [left, right] = [&node.left, &node.right].map(constant_result);
            // A field cannot equal two different values.
            let comparisons = field_comparison(&node.left, !short_circuit_value)
                .zip(field_comparison(&node.right, !short_circuit_value));
            let is_exclusive =
                comparisons.is_some_and(|(left, right)| left.0 == right.0 && left.1 != right.1);
            if is_exclusive || [left, right].contains(&Some(short_circuit_value)) {
                Some(short_circuit_value)
            } else {
                left.and(right)
            }
        }
        _ => None,
    }
}
