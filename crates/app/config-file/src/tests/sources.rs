//! Tests how sources are built from their settings and plugins.

use super::*;

#[test]
fn a_missing_or_unknown_plugin_is_reported_with_the_known_ones() {
    let source_table = "[tenants.acme.sources.none]\n";
    insta::assert_snapshot!("missing_plugin", World::with_config(source_table).report());
    let config_text = "[tenants.acme.sources.a]\nplugin = \"githbu\"\n\
                   [tenants.acme.sources.b]\nplugin = \"payments\"\nsecrets.secret = [\"env:ABSENT\"]\n";
    insta::assert_snapshot!("unknown_plugin", World::with_config(config_text).report());
}

#[test]
fn plugin_requirements_are_reported_per_source() {
    let text = "\
[tenants.acme.sources.generic]
plugin = \"hmac\"
options.encodnig = \"hex\"
secrets.sceret = [\"env:GOOD\"]

[tenants.acme.sources.sns]
plugin = \"sns\"
claim_ttl = \"20days\"
content_ttl = \"1m\"

[tenants.acme.sources.vague]
plugin = \"vague\"
content_ttl = \"1200s\"
claim_ttl = \"1h\"
public_url = \"hooks.example.com/in/acme/vague\"
";
    insta::assert_snapshot!(World::with_config(text).report());
}

#[test]
fn a_plugin_directory_that_is_missing_is_reported_with_the_base_directory() {
    let loaded_config = github_world("[plugins]\ndirectory = \"no-such-directory\"")
        .load()
        .unwrap();
    let sandbox = Sandbox::new(SandboxLimits {
        concurrent_calls: 1,
        ..SandboxLimits::default()
    })
    .unwrap();
    let (registry, problems) = loaded_config.plugins(&sandbox);
    assert_eq!(registry.names().count(), 0);
    insta::assert_snapshot!(problems);
}

#[test]
fn a_file_that_is_not_a_plugin_is_a_warning() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("junk.wasm"), "junk").unwrap();
    let directory_path = directory.path().display();
    let loaded = github_world(&format!("[plugins]\ndirectory = \"{directory_path}\""))
        .load()
        .unwrap();
    let sandbox = Sandbox::new(SandboxLimits {
        concurrent_calls: 1,
        ..SandboxLimits::default()
    })
    .unwrap();
    let (_, problems) = loaded.plugins(&sandbox);
    assert!(!problems.has_errors());
    assert!(
        problems
            .to_string()
            .contains("junk.wasm: the file is not WebAssembly"),
        "{problems}"
    );
}

#[test]
fn a_source_with_an_error_is_unavailable_and_stops_no_other() {
    let world = World::with_config(
        "[tenants.acme.sources.bad]\nplugin = \"github\"\nsecrets.secret = [\"env:ABSENT\"]\n\
         [tenants.acme.sources.good]\nplugin = \"github\"\nsecrets.secret = [\"env:GOOD\"]\n\
         [tenants.acme.sources.unknown]\nplugin = \"nobody\"\n",
    );
    let tenants = world.tenants();
    let reason = |source: &str| {
        tenants
            .find("acme", source)
            .unwrap()
            .state
            .as_ref()
            .err()
            .cloned()
    };
    assert_eq!(
        reason("bad").unwrap().reason,
        "tenants.acme.sources.bad.secrets.secret: the environment variable ABSENT is not set"
    );
    assert_eq!(reason("good"), None);
    assert_eq!(
        reason("unknown").unwrap().reason,
        "tenants.acme.sources.unknown.plugin: there is no plugin `nobody`"
    );
}

#[test]
fn options_reach_the_plugin_as_text_or_json() {
    let world = World::with_config(
        "[tenants.a.sources.s]\nplugin = \"hmac\"\nsecrets.secret = [\"env:GOOD\"]\n[tenants.a.sources.s.options]\n\
         header = \"X-Sig\"\nlimit = 3\nlist = [\"a\", true]\nday = 2024-02-29\n",
    );
    let tenants = world.tenants();
    let ready_source = tenants.find("a", "s").unwrap().state.as_ref().ok().unwrap();
    let options = &ready_source.setup.options;
    let option = |name: &str| options[name].as_str();
    assert_eq!(
        ["header", "limit", "list", "day"].map(option),
        ["X-Sig", "3", "[\"a\",true]", "\"2024-02-29\""]
    );
    assert_eq!(ready_source.signature_headers, ["x-sig"]);
}

#[test]
fn source_settings_override_the_plugin_manifest() {
    let tenants = github_world(
        "in_flight = \"wait\"\nno_event_id = \"hash\"\nsame_id_other_body = \"duplicate\"\nrepeat = \"deliver\"\n\
         claim_ttl = \"20days\"\nordering = \"source\"\nmax_future = \"1s\"",
    )
    .tenants();
    let policy = &tenants.find("acme", "gh").unwrap().policy;
    assert_eq!(policy.in_flight, InFlightPolicy::Wait);
    assert_eq!(policy.no_event_id, NoEventId::Hash);
    assert_eq!(policy.same_id, SameIdPolicy::Alone);
    assert_eq!(policy.repeat, RepeatPolicy::Deliver);
    assert_eq!(policy.claim_ttl, Duration::from_hours(20 * 24));
    assert_eq!(policy.ordering, Ordering::Source);
    assert_eq!(policy.max_future, Duration::from_secs(1));
}

#[test]
fn months_and_short_retentions_are_reported_but_sizes_and_text_are_not() {
    let world = github_world(
        "claim_ttl = '2M'\nmax_body = '1M'\noptions.retention = '1m'\n[limits]\nrate = '600/M'\n[history]\nretention = '59m'\n\
         [queue.embedded]\nretention = '1H'\n[destinations.app]\nurl = 'http://127.0.0.1/'\nallow_private = true\nbreaker_rest = '1M'\n[[routes]]\nto = ['app']",
    );
    let problems = world.load().unwrap_err();
    let mut paths: Vec<_> = problems
        .iter()
        .filter(|problem| {
            let mut texts = problem.hint.iter().chain([&problem.what]);
            texts.any(|text| text.contains("months"))
        })
        .map(|problem| problem.path.to_string())
        .collect();
    paths.sort();
    assert_eq!(
        paths,
        [
            "destinations.app.breaker_rest",
            "history.retention",
            "limits.rate",
            "tenants.acme.sources.gh.claim_ttl"
        ]
    );
}

#[test]
fn an_ordering_key_or_option_that_would_be_ignored_is_reported() {
    for (lines, expected) in [
        ("options.ordering_key = 'json:/c'", "on the source itself"),
        ("options.colour = 'red'", "has no option of that name"),
        (
            "ordering_key = 'customer'",
            "error: tenants.acme.sources.gh.ordering_key",
        ),
        (
            "ordering_key = 'json:/c'\nordering = 'none'",
            "no effect on the order",
        ),
    ] {
        let report = github_world(lines).report();
        assert!(report.contains(expected), "{report}");
    }
}

#[test]
fn an_ordering_key_from_an_unsigned_header_is_marked_as_unsigned() {
    for (locator, is_unsigned) in [("json:/c", false), ("json:/c|header:X-Shop", true)] {
        let tenants = github_world(&format!("ordering_key = '{locator}'")).tenants();
        let rules = &tenants
            .find("acme", "gh")
            .unwrap()
            .state
            .as_ref()
            .unwrap()
            .identity;
        assert!(rules.ordering_key.is_some());
        assert_eq!(
            rules
                .unsigned
                .contains(&hookgate_plugin_host::delivery::EventPart::Ordering),
            is_unsigned
        );
    }
}
