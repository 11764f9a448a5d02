//! Tests reading the configuration: its location, syntax, value types and defaults.

use super::*;

#[test]
fn an_unknown_key_is_reported_with_the_nearest_one() {
    insta::assert_snapshot!(github_world("max_aeg = \"300s\"\n[server]\nbananas = 1").report());
}

#[test]
fn a_bad_duration_is_reported_with_examples() {
    insta::assert_snapshot!(
        github_world("max_age = \"soon\"\n[server]\nmax_body = \"1 loaf\"").report()
    );
}

#[test]
fn a_bare_number_is_rejected_with_its_unit() {
    let world = github_world(
        "max_age = 300\nclaim_ttl = 1.5\n[server]\nmax_body = 1048576\nbody_timeout = \"10\"",
    );
    insta::assert_snapshot!(world.report());
}

#[test]
fn a_bad_name_is_reported_with_the_rule() {
    let world = World::with_config("[tenants.Acme.sources.\"git.hub\"]\nplugin = \"github\"\n");
    insta::assert_snapshot!(world.report());
}

#[test]
fn text_that_is_not_toml_is_reported_with_its_line() {
    insta::assert_snapshot!(
        World::with_config("[server]\nlisten = 127.0.0.1\n\n[admin\n").report()
    );
}

#[test]
fn a_missing_file_is_reported_with_the_base_directory() {
    insta::assert_snapshot!(World::default().report());
}

#[test]
fn the_text_in_an_environment_variable_is_read_and_its_paths_start_at_the_working_directory() {
    let text = "[plugins]\ndirectory = \"providers\"\n";
    let world = World::default().variable("HOOKGATE_CONFIG", text);
    let loaded_config = load(Path::new("env:HOOKGATE_CONFIG"), &world).unwrap();
    assert_eq!(
        loaded_config.settings.plugin_directory.path,
        Path::new("providers")
    );
}

#[test]
fn problems_of_an_environment_variable_are_reported_with_its_name_and_line() {
    let report = |name: &str, text: &'static str| {
        let world = World::default().variable("CONFIG", text);
        let problems = load(Path::new(name), &world).unwrap_err();
        problems.to_string()
    };
    insta::assert_snapshot!(
        [
            report("env:CONFIG", "[server]\nlistne = \"\"\n"),
            report("env:CONFIG", ""),
            report("env:ABSENT", ""),
            report("env:", ""),
        ]
        .join("\n\n")
    );
}

#[test]
fn a_file_that_is_not_text_is_reported_with_its_line() {
    let mut world = World::default();
    world.files.insert(FILE, b"[server]\n# caf\xe9\n".to_vec());
    insta::assert_snapshot!(world.report());
}

#[test]
fn all_mistakes_of_a_file_are_reported_at_once() {
    let text = "\
[server]
listen = \"localhost:8080\"
max_connections = -1
memory_budget = \"1KiB\"
max_header_bytes = \"0B\"

[store]
kind = \"redis\"
claim_ttl = \"5m\"

[queue]
kind = \"memory\"
window = \"60s\"

[tenants.acme.sources.gh]
plugin = 7
secrets.secret = \"env:GOOD\"
key_forms.other = \"hex\"
ordering = \"keys\"
max_age = \"0s\"

[tenants.acme.sources.Shop]
secrets = { secret = [] }
key_forms.secret = \"hexx\"
";
    insta::assert_snapshot!(World::with_config(text).report());
}

#[test]
fn a_list_is_not_a_table() {
    let text = "[[server]]\n[[tenants.acme.sources.gh]]\nplugin = \"github\"\n\
                [tenants]\nother = []\n[admin]\nlisten = [\"127.0.0.1:1\"]\n";
    insta::assert_snapshot!(World::with_config(text).report());
}

#[test]
fn an_empty_file_gives_the_defaults() {
    let loaded = World::with_config("").load().unwrap();
    let settings = loaded.settings;
    assert_eq!(settings.listen, "127.0.0.1:8080".parse().unwrap());
    assert_eq!(settings.admin_listen, "127.0.0.1:8081".parse().unwrap());
    assert_eq!(settings.http.max_body, 1 << 20);
    assert_eq!(settings.drain_delay, Duration::from_secs(10));
    assert_eq!(settings.plugin_directory.path, Path::new("plugins"));
    assert_eq!(
        settings.backend,
        BackendSettings {
            store: StoreSettings::Embedded {
                path: "data".into()
            },
            queue: QueueSettings::Store,
            policy: QueuePolicy {
                is_consumed: false,
                ..QueuePolicy::default()
            },
        }
    );
    assert!(settings.consumers.is_none());
    assert_eq!(settings.timing.window, Duration::from_mins(5));
    assert_eq!(settings.max_message, 1 << 20);
    assert_eq!(
        loaded.problems.iter().count(),
        1,
        "that there are no sources: {}",
        loaded.problems
    );
}

#[test]
fn paths_start_at_the_files_directory() {
    let text = "[plugins]\ncache = \"c\"\ndirectory = \"/opt/plugins\"\n[store]\npath = \"d\"\n\
                [tenants.a.sources.s]\nplugin = \"github\"\nsecrets.secret = [\"file:key\"]\n";
    let world = World::default()
        .file("/etc/hookgate/hookgate.toml", text)
        .file("/etc/hookgate/key", &format!("{KEY}\n"));
    let loaded = load(Path::new("/etc/hookgate/hookgate.toml"), &world).unwrap();
    assert_eq!(
        loaded.settings.plugin_directory.path,
        Path::new("/opt/plugins")
    );
    assert_eq!(
        loaded.settings.plugin.cache.as_deref(),
        Some(Path::new("/etc/hookgate/c"))
    );
    let embedded = StoreSettings::Embedded {
        path: "/etc/hookgate/d".into(),
    };
    assert_eq!(loaded.settings.backend.store, embedded);
    let (tenants, problems) = loaded.tenants(&Catalogue, &world, &Telemetry::default(), None);
    assert!(tenants.find("a", "s").unwrap().state.is_ok(), "{problems}");
}

#[test]
fn a_duplicate_is_reported_with_its_first_location_and_hides_no_other_error() {
    insta::assert_snapshot!(World::with_config(
        "server.listen = \"127.0.0.1:0\"\n[server]\nmax_body = \"1KiB\"\n[store]\npath = \"a\"\npath = \"b\"\n\
         [tenants.a.sources.s]\nplugin = \"github\"\n[tenants.a.sources.s]\nplugin = \"hmac\"\n\
         [tenants.a.sources.t]\nplugni = \"github\"\n[queue]\nkidn = \"memory\"\n"
    )
    .report());
}

#[test]
fn durations_out_of_range_are_rejected() {
    let huge_duration = format!("\"{}s\"", u64::MAX);
    let world = github_world(&format!(
        "max_age = {huge_duration}\nclaim_ttl = {huge_duration}\ncontent_ttl = {huge_duration}\n[queue]\nwindow = {huge_duration}\n\
         [store]\nclaim_ttl = {huge_duration}\n[server]\nheader_timeout = {huge_duration}\nbody_timeout = {huge_duration}"
    ));
    let report = world.report();
    assert!(report.ends_with("7 problems in hookgate.toml"), "{report}");
    let longest_durations = github_world("max_age = \"1000years\"\nclaim_ttl = \"1000years\"");
    assert!(
        longest_durations.load().is_ok(),
        "{}",
        longest_durations.report()
    );
}

#[test]
fn each_section_has_its_own_proxy_and_an_invalid_one_is_an_error() {
    let loaded = World::with_config("[fetch]\nproxy = 'http://proxy.test:3128'\n")
        .load()
        .unwrap();
    assert!(loaded.settings.fetch.proxy.is_some() && loaded.settings.secrets_at.proxy.is_none());
    for section in ["aws", "fetch"] {
        let text = format!("[{section}]\nproxy = 'socks5://u:hidden@proxy.test'\n");
        let problems = World::with_config(&text).load().unwrap_err().to_string();
        assert!(
            problems.contains(&format!("{section}.proxy")) && !problems.contains("hidden"),
            "{problems}"
        );
    }
}
