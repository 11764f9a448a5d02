//! Compile tests: programs that were written against each release of `hookgate-consumer`, `hookgate-message` and
//! `hookgate-freshness` still compile. If one does not, fix the library. The programs never change.

#![allow(
    warnings,
    clippy::all,
    reason = "frozen code is never called, and may use items that were deprecated later"
)]

#[rustfmt::skip]
#[path = "../../compatibility/af32e6d/api/mod.rs"]
mod af32e6d;

#[rustfmt::skip]
#[path = "../../compatibility/75e5b73/api/mod.rs"]
mod release_75e5b73;

/// The API exposes these items of `hookgate-config`.
fn problems_of(path: &std::path::Path) {
    let problems = hookgate_consumer::config::load(path).err().unwrap();
    for problem in problems.iter() {
        let _: (&String, &Option<String>, Option<usize>) =
            (&problem.what, &problem.hint, problem.line);
        let _ = (&problem.severity, problem.path.keys(), problem.path.above());
    }
}
