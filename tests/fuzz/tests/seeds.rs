//! Runs every seed input through its fuzz target.

use std::path::Path;

#[expect(
    clippy::print_stdout,
    reason = "a failing test shows which seed it was at"
)]
fn for_each_seed(target: &str, run: impl Fn(&[u8])) {
    let seeds = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("seeds")
        .join(target);
    let files = std::fs::read_dir(seeds).expect("the seeds are there");
    let mut checked = 0;
    for file in files {
        let path = file.expect("a file").path();
        println!("{}", path.display());
        run(&std::fs::read(path).expect("a seed"));
        checked += 1;
    }
    assert!(checked > 1, "{checked} seeds");
}

#[test]
fn arbitrary_connection_input_gets_a_valid_response_or_none() {
    for_each_seed("ingress", hookgate_fuzz::ingress::run);
}

#[test]
fn arbitrary_configuration_is_parsed_or_rejected_without_leaking_a_secret() {
    for_each_seed("config", hookgate_fuzz::config::run);
}

#[test]
fn an_arbitrary_plugin_is_rejected_or_stays_within_its_limits() {
    for_each_seed("component", hookgate_fuzz::component::run);
}

#[test]
fn arbitrary_document_lookups_agree_with_a_strict_parser() {
    for_each_seed("json", hookgate_fuzz::json::run);
}

#[test]
fn arbitrary_plugin_output_produces_a_message_and_a_response() {
    for_each_seed("verdict", hookgate_fuzz::verdict::run);
}
