//! Finds the mistakes in a filter or template without an event. Time and memory are bounded for any source.

mod calls;
mod intent;
mod syntax;
mod tree;

use std::collections::{BTreeSet, HashSet};

use minijinja::machinery::ast::Expr;
use minijinja::machinery::{Instruction, Instructions, Token, parse, parse_expr, tokenize};
use minijinja::syntax::SyntaxConfig;
use minijinja::{Error, ErrorKind};

use crate::code::{TEMPLATE_NAME, generate};
use crate::environment::{ENVIRONMENT, FILTER_WRAPPERS, find_wrapper};
use crate::input::{EVENT_FIELDS, VARIABLES};
use crate::methods::{LOOP_METHODS, METHODS};
use crate::output::Format;
use crate::template::{describe, to_template_source};

/// The maximum number of tokens in a tag, and of `elif` tags. The compiler recurses for each operator and branch.
const MAX_TOKENS: usize = 500;
const MAX_BRANCHES: usize = 100;

/// Enough for the deepest source within those limits, also in a debug build. Only the pages that are used take memory.
const STACK_BYTES: usize = 64 << 20;

/// The findings about a valid filter or template.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Analysis {
    /// Whether the source mentions `body`.
    pub reads_body: bool,
    /// A warning with a hint, if a filter or a part of it is constant.
    pub constant: Option<String>,
    /// The fields that the source reads from `event`, and that no event has.
    pub unknown_fields: BTreeSet<String>,
    /// The literals with which the source compares `event.type`.
    pub compared_types: BTreeSet<String>,
    /// The name and error of a call that fails for every event.
    pub certain_failure: Option<String>,
}

/// Checks the size, syntax and names of a filter or template.
pub fn validate(source: &str, format: Format) -> Result<Analysis, String> {
    let is_condition = format == Format::Condition;
    let limit = if is_condition { 4 << 10 } else { 16 << 10 };
    if source.len() > limit {
        return Err(format!("the text exceeds the limit of {limit} bytes"));
    }
    if is_condition && source.trim_start().starts_with("{{") {
        return Err("a filter is an expression\nhint: remove `{{` and `}}`".into());
    }
    let source = source.trim_start_matches('\u{feff}');
    let explain = |error: String| {
        let is_syntax = error.starts_with("syntax error");
        is_syntax
            .then(|| syntax::explain(source, is_condition))
            .flatten()
            .unwrap_or(error)
    };
    let check = || {
        let bounded_source = without_repetition(source, is_condition).map_err(explain)?;
        let explain = |error: Error| explain(describe(&error));
        let filter = is_condition
            .then(|| parse_expr(&bounded_source))
            .transpose()
            .map_err(explain)?;
        let template = to_template_source(&bounded_source, format);
        let code = generate(&template).map_err(explain)?;
        check_names(&code)?;
        analyze(&code, filter.as_ref()).map_err(explain)
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new()
            .stack_size(STACK_BYTES)
            .spawn_scoped(scope, check);
        thread
            .map_err(|error| error.to_string())?
            .join()
            .map_err(|_| "the text cannot be compiled")?
    })
}

/// Enforces the limits on tokens, and replaces the operator `*`. The compiler evaluates constants, and nested repetitions
/// would take exponential time.
fn without_repetition(source: &str, is_condition: bool) -> Result<String, String> {
    let mut replaced = source.to_owned();
    let mut tokens = 0;
    let mut branches = 0;
    let mut starts_argument = false;
    for token in tokenize(source, is_condition, SyntaxConfig::default()) {
        let (token, span) = token.map_err(|error| describe(&error))?;
        match token {
            Token::VariableEnd if is_condition => {
                return Err("syntax error: unexpected `}}`".into());
            }
            Token::VariableStart | Token::BlockStart => tokens = 0,
            Token::Ident("elif") => branches += 1,
            Token::Mul if !starts_argument => {
                replaced.replace_range(span.start_offset as usize..span.end_offset as usize, "/");
            }
            _ => {}
        }
        starts_argument = matches!(token, Token::ParenOpen | Token::Comma);
        tokens += 1;
        if tokens > MAX_TOKENS || branches > MAX_BRANCHES {
            return Err(format!(
                "the text exceeds the limit of {MAX_TOKENS} tokens in a tag, or of {MAX_BRANCHES} `elif` tags"
            ));
        }
    }
    Ok(replaced)
}

fn analyze(code: &Instructions<'_>, filter: Option<&Expr<'_>>) -> Result<Analysis, Error> {
    let instructions = || (0..).map_while(|index| code.get(index));
    let root = parse(code.source(), TEMPLATE_NAME, SyntaxConfig::default())?;
    let expressions = tree::expressions(&root);
    // `for event in body.events` gives the name another meaning.
    let hides_event =
        instructions().any(|instruction| matches!(instruction, Instruction::StoreLocal("event")));
    let event_expressions = || expressions.iter().copied().filter(|_| !hides_event);
    Ok(Analysis {
        reads_body: instructions()
            .any(|instruction| matches!(instruction, Instruction::Lookup("body"))),
        constant: filter.and_then(|filter| intent::constant_filter_warning(filter, &expressions)),
        unknown_fields: event_expressions()
            .filter_map(intent::event_field)
            .filter(|name| !EVENT_FIELDS.contains(name))
            .map(Into::into)
            .collect(),
        compared_types: event_expressions()
            .flat_map(intent::compared_types)
            .map(Into::into)
            .collect(),
        certain_failure: calls::certain_failure(
            &expressions,
            instructions()
                .any(|instruction| matches!(instruction, Instruction::StoreLocal("range"))),
        ),
    })
}

fn check_names(code: &Instructions<'_>) -> Result<(), String> {
    let instructions = || (0..).map_while(|index| Some((index, code.get(index)?)));
    let mut known_names: HashSet<_> = ENVIRONMENT
        .globals()
        .map(|(name, _)| name)
        .chain(VARIABLES)
        .chain(["loop", "caller"])
        .collect();
    for (_, instruction) in instructions() {
        if let Instruction::StoreLocal(name) = instruction {
            known_names.insert(name);
        }
    }
    let is_unknown_filter = |name| find_wrapper(FILTER_WRAPPERS, name).is_none();
    let is_unknown_test = |name| {
        ENVIRONMENT
            .empty_state()
            .perform_test(name, &[])
            .is_err_and(|error| error.kind() == ErrorKind::UnknownTest)
    };
    for (index, instruction) in instructions() {
        let (kind, name, hint) = match *instruction {
            Instruction::Lookup("null") => ("variable", "null", "\nhint: write `none`"),
            Instruction::Lookup(name) if !known_names.contains(name) => (
                "variable",
                name,
                "\nhint: the variables are `body`, `headers` and `event`; text needs quotes",
            ),
            Instruction::CallFunction(name, _) if !known_names.contains(name) => {
                ("function", name, "")
            }
            Instruction::ApplyFilter(name, ..) if is_unknown_filter(name) => ("filter", name, ""),
            Instruction::CallMethod(name, _)
                if !METHODS.contains(&name)
                    && !LOOP_METHODS.contains(&name)
                    && is_unknown_filter(name) =>
            {
                ("method", name, "")
            }
            Instruction::PerformTest(name, ..) if is_unknown_test(name) => ("test", name, ""),
            _ => continue,
        };
        return Err(format!(
            "unknown {kind} `{name}` (line {}){hint}",
            code.get_line(index).unwrap_or(1)
        ));
    }
    Ok(())
}
