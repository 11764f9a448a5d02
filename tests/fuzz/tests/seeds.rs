//! Runs every seed input through its fuzz target.

use std::path::Path;

#[expect(
    clippy::print_stdout,
    reason = "a failing test shows which seed it was at"
)]
fn each(target: &str, run: impl Fn(&[u8])) {
    let seeds = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("seeds")
        .join(target);
    let files = std::fs::read_dir(seeds).expect("the seeds are there");
    let mut tried = 0;
    for file in files {
        let path = file.expect("a file").path();
        println!("{}", path.display());
        run(&std::fs::read(path).expect("a seed"));
        tried += 1;
    }
    assert!(tried > 1, "{tried} seeds");
}

#[test]
fn whatever_comes_on_a_connection_is_answered_well_or_not_at_all() {
    each("ingress", hookgate_fuzz::ingress::run);
}

#[test]
fn whatever_is_configured_is_read_or_refused_without_a_secret_in_what_is_said() {
    each("config", hookgate_fuzz::config::run);
}

#[test]
fn whatever_is_loaded_as_a_plugin_is_refused_or_held_to_its_limits() {
    each("component", hookgate_fuzz::component::run);
}

#[test]
fn whatever_a_plugin_looks_for_in_whatever_document_is_what_a_strict_reader_finds() {
    each("json", hookgate_fuzz::json::run);
}

#[test]
fn whatever_a_plugin_says_makes_a_message_and_an_answer() {
    each("verdict", hookgate_fuzz::verdict::run);
}
