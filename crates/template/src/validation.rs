//! Finds the mistakes in a filter or template without running it. Time and memory are bounded for any source.

use std::collections::HashSet;

use minijinja::ErrorKind;
use minijinja::machinery::{Instruction, Token, get_compiled_template, parse_expr, tokenize};
use minijinja::syntax::SyntaxConfig;

use crate::environment::{ENVIRONMENT, METHODS};
use crate::input::VARIABLES;
use crate::output::Format;
use crate::template::{NAME, Template, describe};

/// The maximum number of tokens in a tag, and of `elif` tags. The compiler recurses for each operator and branch.
const MAX_TOKENS: usize = 500;
const MAX_BRANCHES: usize = 100;

/// Enough for the deepest source within those limits, also in a debug build. Only the pages that are used take memory.
const STACK: usize = 64 << 20;

/// The parts of an event that a template reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    /// Whether the source mentions `body`.
    pub reads_body: bool,
}

/// Checks the size, syntax and names of a filter or template.
pub fn validate(source: &str, format: Format) -> Result<Usage, String> {
    let is_condition = format == Format::Condition;
    let limit = if is_condition { 4 << 10 } else { 16 << 10 };
    if source.len() > limit {
        return Err(format!("the text exceeds the limit of {limit} bytes"));
    }
    if is_condition && source.trim_start().starts_with("{{") {
        return Err("a filter is an expression\nhint: remove `{{` and `}}`".into());
    }
    let check = || {
        let source = without_repetition(source.trim_start_matches('\u{feff}'), is_condition)?;
        if is_condition {
            parse_expr(&source).map_err(|error| describe(&error))?;
        }
        check_names(&Template::compile(&source, format)?)
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new()
            .stack_size(STACK)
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
    let (mut replaced, mut tokens, mut branches, mut starts_argument) =
        (source.to_owned(), 0, 0, false);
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

fn check_names(template: &Template) -> Result<Usage, String> {
    let template = template
        .environment
        .get_template(NAME)
        .map_err(|error| describe(&error))?;
    let code = &get_compiled_template(&template).instructions;
    let instructions = || (0..).map_while(|index| Some((index, code.get(index)?)));
    let mut known: HashSet<_> = ENVIRONMENT
        .globals()
        .map(|(name, _)| name)
        .chain(VARIABLES)
        .chain(["loop", "caller"])
        .collect();
    for (_, instruction) in instructions() {
        if let Instruction::StoreLocal(name) = instruction {
            known.insert(name);
        }
    }
    let is_unknown_filter = |name| {
        ENVIRONMENT
            .empty_state()
            .apply_filter(name, &[])
            .is_err_and(|error| error.kind() == ErrorKind::UnknownFilter)
    };
    let is_unknown_test = |name| {
        ENVIRONMENT
            .empty_state()
            .perform_test(name, &[])
            .is_err_and(|error| error.kind() == ErrorKind::UnknownTest)
    };
    for (index, instruction) in instructions() {
        let (kind, name, hint) = match *instruction {
            Instruction::Lookup("null") => ("variable", "null", "\nhint: write `none`"),
            Instruction::Lookup(name) if !known.contains(name) => (
                "variable",
                name,
                "\nhint: the variables are `body`, `headers` and `event`; text needs quotes",
            ),
            Instruction::CallFunction(name, _) if !known.contains(name) => ("function", name, ""),
            Instruction::ApplyFilter(name, ..) if is_unknown_filter(name) => ("filter", name, ""),
            Instruction::CallMethod(name, _)
                if !METHODS.contains(&name) && is_unknown_filter(name) =>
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
    Ok(Usage {
        reads_body: instructions()
            .any(|(_, instruction)| matches!(instruction, Instruction::Lookup("body"))),
    })
}
