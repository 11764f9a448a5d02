//! Appends the provider's path and query to those of an application's URL.

use http::uri::PathAndQuery;
use percent_encoding::percent_decode;

use super::ForwardError;

/// How many times a path is decoded in search of `..`. Each proxy in front of an application may decode it once.
const MAX_DECODE_PASSES: usize = 8;

pub(super) struct JoinedTarget {
    pub target: PathAndQuery,
    /// False if a parameter of the provider was left out.
    pub has_whole_query: bool,
}

/// Joins the paths and the queries, and keeps their encoding. A parameter of `base` replaces the provider's parameter
/// of the same name, which the application might otherwise prefer. `_method` is left out, because some frameworks take
/// it for the request's method.
pub(super) fn join(
    base: &PathAndQuery,
    path: &str,
    query: Option<&str>,
) -> Result<JoinedTarget, ForwardError> {
    let is_path = (path.is_empty() || path.starts_with('/')) && !path.contains(['?', '#']);
    if !is_path || query.is_some_and(|query| query.contains('#')) {
        return Err(ForwardError::Target);
    }
    if has_parent_segment(path) {
        return Err(ForwardError::Traversal);
    }
    let mut target = match path {
        "" => base.path().to_owned(),
        _ => format!("{}{path}", base.path().trim_end_matches('/')),
    };
    let mut parameters: Vec<_> = query_pairs(base.query()).collect();
    let destination_names: Vec<_> = parameters
        .iter()
        .map(|pair| normalized_name(pair))
        .collect();
    let mut has_whole_query = true;
    for pair in query_pairs(query) {
        let name = normalized_name(pair);
        if destination_names.contains(&name) || name == b"_method" {
            has_whole_query = false;
        } else {
            parameters.push(pair);
        }
    }
    if !parameters.is_empty() {
        target.push('?');
        target.push_str(&parameters.join("&"));
    }
    Ok(JoinedTarget {
        target: target.try_into().map_err(|_| ForwardError::Target)?,
        has_whole_query,
    })
}

fn query_pairs(query: Option<&str>) -> impl Iterator<Item = &str> {
    let query = query.filter(|query| !query.is_empty());
    query.into_iter().flat_map(|query| query.split('&'))
}

/// Returns a parameter's name as a lenient framework reads it: decoded, in lower case, and without surrounding spaces
/// or an array index. PHP also replaces dots, spaces and unmatched brackets with underscores.
fn normalized_name(pair: &str) -> Vec<u8> {
    let name = pair.split('=').next().unwrap_or_default().replace('+', " ");
    let decoded_name: Vec<_> = percent_decode(name.as_bytes()).collect();
    let terminators: &[u8] = if decoded_name.contains(&b']') {
        b"[]\0"
    } else {
        b"\0"
    };
    let mut parts = decoded_name
        .trim_ascii()
        .split(|byte| terminators.contains(byte));
    let name = parts.find(|part| !part.is_empty()).unwrap_or_default();
    let normalize_byte = |byte: &u8| {
        if b". [".contains(byte) {
            b'_'
        } else {
            byte.to_ascii_lowercase()
        }
    };
    name.iter().map(normalize_byte).collect()
}

/// Returns whether any server might find a `..` segment in the path. Some treat `\` as `/`, ignore what follows `;`,
/// or remove spaces and control characters.
fn has_parent_segment(path: &str) -> bool {
    let mut path = path.as_bytes().to_vec();
    for _ in 0..MAX_DECODE_PASSES {
        let decoded: Vec<_> = percent_decode(&path).collect();
        if decoded == path {
            return path.split(|byte| b"/\\".contains(byte)).any(|segment| {
                let name = segment.iter().take_while(|byte| !b";?#\0".contains(byte));
                let mut name = name.filter(|byte| **byte > b' ');
                name.clone().count() >= 2 && name.all(|byte| *byte == b'.')
            });
        }
        path = decoded;
    }
    true
}
