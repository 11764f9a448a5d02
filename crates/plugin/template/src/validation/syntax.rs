//! Explains the syntax errors that come from the habits of other languages.

use minijinja::machinery::{Token, tokenize};
use minijinja::syntax::SyntaxConfig;

const REPLACEMENTS: [(&str, &str); 16] = [
    ("&&", "`and`"),
    ("&", "`and`"),
    ("AND ", "`and`"),
    ("||", "`or`"),
    ("OR ", "`or`"),
    ("NOT ", "`not`"),
    ("===", "`==`"),
    ("!==", "`!=`"),
    ("<>", "`!=`"),
    ("!", "`not`"),
    ("?.", "`.`"),
    ("??", "`or`"),
    ("?", "`A if CONDITION else B`"),
    ("$", "`body`"),
    ("“", "straight quotes"),
    ("‘", "straight quotes"),
];

/// Finds the first foreign operator in a source that does not compile.
pub(super) fn explain(source: &str, is_condition: bool) -> Option<String> {
    let mut is_in_tag = is_condition;
    let mut open_calls = 0_usize;
    let mut end = 0;
    let mut tokens = tokenize(source, is_condition, SyntaxConfig::default());
    loop {
        let rest = source.get(end..)?.trim_start();
        let token = tokens.next()?;
        let foreign_operator = match token {
            Ok((Token::Ne, _)) if !rest.starts_with("!==") => None,
            Ok((Token::Assign, _)) if is_condition && open_calls == 0 => Some(("=", "`==`")),
            _ => REPLACEMENTS
                .into_iter()
                .find(|(foreign, _)| is_in_tag && rest.starts_with(foreign)),
        };
        if let Some((foreign, replacement)) = foreign_operator {
            let text_before = &source[..source.len() - rest.len()];
            let line = text_before.split('\n').count();
            let column = text_before.rsplit('\n').next()?.chars().count() + 1;
            return Some(format!(
                "syntax error: unexpected `{}` (line {line}, column {column})\nhint: use {replacement}",
                foreign.trim()
            ));
        }
        let (token, span) = token.ok()?;
        end = span.end_offset as usize;
        match token {
            Token::VariableEnd if is_condition => return None,
            Token::VariableStart | Token::BlockStart => is_in_tag = true,
            Token::VariableEnd | Token::BlockEnd => is_in_tag = false,
            Token::ParenOpen => open_calls += 1,
            Token::ParenClose => open_calls = open_calls.saturating_sub(1),
            _ => {}
        }
    }
}
