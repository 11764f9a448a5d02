//! Lists the expressions of a syntax tree.

use minijinja::machinery::ast::{CallArg, Expr, Stmt};

/// Returns every expression at any depth, except the names of called methods.
pub(super) fn expressions<'a>(root: &'a Stmt<'a>) -> Vec<&'a Expr<'a>> {
    let mut found = Vec::new();
    add_statements(std::slice::from_ref(root), &mut found);
    let mut next = 0;
    while let Some(expression) = found.get(next) {
        add_operands(expression, &mut found);
        next += 1;
    }
    found
}

fn argument_expressions<'a>(arguments: &'a [CallArg<'a>]) -> impl Iterator<Item = &'a Expr<'a>> {
    arguments.iter().map(|argument| match argument {
        CallArg::Pos(value)
        | CallArg::Kwarg(_, value)
        | CallArg::PosSplat(value)
        | CallArg::KwargSplat(value) => value,
    })
}

fn add_statements<'a>(statements: &'a [Stmt<'a>], found: &mut Vec<&'a Expr<'a>>) {
    for statement in statements {
        match statement {
            Stmt::Template(node) => add_statements(&node.children, found),
            Stmt::EmitExpr(node) => found.push(&node.expr),
            Stmt::Set(node) => found.push(&node.expr),
            Stmt::Do(node) => found.extend(argument_expressions(&node.call.args)),
            Stmt::AutoEscape(node) => add_statements(&node.body, found),
            Stmt::ForLoop(node) => {
                found.extend(node.filter_expr.iter().chain([&node.iter]));
                add_statements(&node.body, found);
                add_statements(&node.else_body, found);
            }
            Stmt::IfCond(node) => {
                found.push(&node.expr);
                add_statements(&node.true_body, found);
                add_statements(&node.false_body, found);
            }
            Stmt::WithBlock(node) => {
                found.extend(node.assignments.iter().map(|(_, value)| value));
                add_statements(&node.body, found);
            }
            Stmt::SetBlock(node) => {
                found.extend(&node.filter);
                add_statements(&node.body, found);
            }
            Stmt::FilterBlock(node) => {
                found.push(&node.filter);
                add_statements(&node.body, found);
            }
            Stmt::Macro(node) => {
                found.extend(&node.defaults);
                add_statements(&node.body, found);
            }
            Stmt::CallBlock(node) => {
                found.extend(argument_expressions(&node.call.args));
                add_statements(&node.macro_decl.body, found);
            }
            Stmt::EmitRaw(_) | Stmt::Continue(_) | Stmt::Break(_) => {}
        }
    }
}

fn add_operands<'a>(expression: &'a Expr<'a>, found: &mut Vec<&'a Expr<'a>>) {
    match expression {
        Expr::Var(_) | Expr::Const(_) => {}
        Expr::Slice(node) => found.extend(
            [&node.start, &node.stop, &node.step]
                .into_iter()
                .flatten()
                .chain([&node.expr]),
        ),
        Expr::UnaryOp(node) => found.push(&node.expr),
        Expr::BinOp(node) => found.extend([&node.left, &node.right]),
        Expr::Compare(node) => {
            found.extend(node.ops.iter().map(|link| &link.expr).chain([&node.expr]));
        }
        Expr::IfExpr(node) => found.extend(
            node.false_expr
                .iter()
                .chain([&node.test_expr, &node.true_expr]),
        ),
        Expr::Filter(node) => found.extend(argument_expressions(&node.args).chain(&node.expr)),
        Expr::Test(node) => found.extend(argument_expressions(&node.args).chain([&node.expr])),
        Expr::GetAttr(node) => found.push(&node.expr),
        Expr::GetItem(node) => found.extend([&node.expr, &node.subscript_expr]),
        Expr::Call(node) => {
            found.extend(argument_expressions(&node.args).chain([match &node.expr {
                Expr::GetAttr(method) => &method.expr,
                function => function,
            }]));
        }
        Expr::List(node) => found.extend(&node.items),
        Expr::Tuple(node) => found.extend(&node.items),
        Expr::Map(node) => found.extend(node.keys.iter().chain(&node.values)),
    }
}
