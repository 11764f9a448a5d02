//! Tests the worker's sections in the gateway's file: destinations, routes and their relation to the sources.

use super::*;

const VALID_CONFIG: &str = r#"
[tenants.acme.sources.github]
plugin = "github"
[tenants.acme.destinations.app]
url = "https://acme.example/hooks"
[[tenants.acme.routes]]
to = ["app"]

[tenants.beta.sources.stripe]
plugin = "stripe"
[tenants.beta.destinations.app]
url = "https://beta.example/hooks"
[[tenants.beta.routes]]
to = ["beta/app", "audit"]

[destinations.audit]
url = "https://audit.example/hooks"
"#;

/// Returns the problems of [`VALID_CONFIG`] with `extra` appended.
fn report(extra: &str) -> Problems {
    read(
        Path::new(FILE),
        &World::with_config(&format!("{VALID_CONFIG}{extra}")),
    )
    .unwrap()
    .problems
}

#[track_caller]
fn assert_only(extra: &str, severity: Severity, parts: &[&str]) {
    let problems = report(extra);
    let severities: Vec<_> = problems.iter().map(|problem| problem.severity).collect();
    assert_eq!(severities, [severity], "{extra}: {problems}");
    assert!(
        problems.iter().all(|problem| problem.line.is_some()),
        "{problems}"
    );
    for part in parts {
        assert!(
            problems.to_string().contains(part),
            "no {part:?} in {problems}"
        );
    }
}

#[test]
fn destinations_make_the_worker_a_consumer_of_the_embedded_queue_however_the_file_is_saved() {
    for text in [
        VALID_CONFIG.to_owned(),
        format!("\u{feff}{}", VALID_CONFIG.replace('\n', " \r\n")),
    ] {
        let loaded_config = World::with_config(&text).load().unwrap();
        assert_eq!(
            loaded_config.problems.iter().count(),
            0,
            "{}",
            loaded_config.problems
        );
        let policy = &loaded_config.settings.backend.policy;
        assert_eq!((policy.is_consumed, policy.max_receives), (true, 100));
        assert!(
            !format!("{loaded_config:?}").contains("acme.example"),
            "a URL may contain a token"
        );
    }
}

#[test]
fn a_route_that_can_never_match_is_a_warning() {
    for (keys, parts) in [
        ("tenant = 'Acme'", ["routes[0].tenant", "write \"acme\""]),
        ("tenant = ' acme'", ["routes[0].tenant", "write \"acme\""]),
        (
            "tenant = 'acme/github'",
            [
                "routes[0].tenant",
                "the tenant \"acme\" and the source \"github\"",
            ],
        ),
        (
            "source = '/Acme/github'",
            ["routes[0].source", "write \"acme/github\""],
        ),
        (
            "source = '*/github'",
            ["routes[0].source", "the whole name of the source's owner"],
        ),
        (
            "source = 'git.+'",
            ["routes[0].source", "`*` is the only wildcard"],
        ),
        (
            "tenant = 'acne'",
            ["routes[0].tenant", "did you mean `acme`?"],
        ),
        (
            "tenant = 'acme'\nsource = 'stripe'",
            ["routes[0].source", "no such source"],
        ),
        (
            "tenant = 'acme'\ntype = 'push'",
            ["routes[0].type", "\"github.*\""],
        ),
        (
            "tenant = 'a*'\ntype = 'stripe.*'",
            ["routes[0].type", "\"github.*\""],
        ),
    ] {
        assert_only(
            &format!("[[routes]]\n{keys}\nto = ['audit']"),
            Severity::Warning,
            &[parts[0], parts[1], "can never match"],
        );
    }
    assert_only(
        "[[tenants.new.routes]]\nto = []",
        Severity::Warning,
        &["tenants.new.routes[0]: this route can never"],
    );
    for keys in [
        "tenant = 'a*'",
        "source = 'stripe'",
        "type = 'github.push'",
        "type = 'git*'",
        "type = '*.paid'",
    ] {
        let problems = report(&format!("[[routes]]\n{keys}\nto = []"));
        assert_eq!(problems.iter().count(), 0, "{problems}");
    }
}

#[test]
fn a_source_without_a_route_or_without_a_needed_signature_is_a_warning() {
    let source = "[tenants.new.sources.s]\nplugin = 'github'\n";
    assert_only(
        source,
        Severity::Warning,
        &[
            "tenants.new.sources.s: no route matches",
            "[[tenants.new.routes]]",
        ],
    );
    let original = "[tenants.new.destinations.d]\nurl = 'https://new.example'\nrequest = 'original'\n[[tenants.new.routes]]\nto = ['d']";
    assert_only(
        &format!("{source}{original}"),
        Severity::Warning,
        &["`new/d`", "set `keep_signature = true`"],
    );
    assert_eq!(
        report(&format!("{source}keep_signature = true\n{original}"))
            .iter()
            .count(),
        0
    );
}

#[test]
fn each_mistaken_pattern_of_a_route_is_a_warning() {
    for (keys, part) in [
        (
            "type = 'github.push, github.ping'",
            r#"["github.push", "github.ping"]"#,
        ),
        ("type = 'github.push github.ping'", "as a list"),
        ("type = 'github.push|github.ping'", "as a list"),
        ("source = 'github,stripe'", "as a list"),
        ("type = 'github.{push,ping}'", "only wildcard"),
        ("type = 'github.push '", "write \"github.push\""),
        ("type = 'GitHub.push'", "lower case"),
        ("type = 'github.'", "write \"github.*\""),
        (
            "type = 'github.pull_request'",
            "write \"github.pull_request.*\"",
        ),
        ("type = []", "at least one"),
        ("type = ['github.push', 'invoice.paid']", "`invoice.paid`"),
        (
            "type = ['github.push', 'hookgate.nothing']",
            "`hookgate.nothing`",
        ),
        ("source = ['github', 'shopify']", "`shopify`"),
    ] {
        assert_only(
            &format!("[[routes]]\n{keys}\nto = ['audit']"),
            Severity::Warning,
            &[part, "can never match"],
        );
    }
    assert_only(
        "[[routes]]\ntype = 1\nto = []",
        Severity::Error,
        &["a string or a list of strings"],
    );
}

#[test]
fn a_filter_that_cannot_work_as_written_gets_a_warning() {
    let route = |filter: &str| format!("[[routes]]\nwhen = \"{filter}\"\nto = ['audit']");
    for (filter, part) in [
        ("{'body': {'ref': 'main'}}", "routes[0].when"),
        ("event.typ == 'github.push'", "did you mean `type`"),
        ("event.type == 'push'", "whole type"),
        ("event.type == 'github.*'", "no wildcard"),
        (
            "event.type in ['github.push', 'invoice.paid']",
            "never `invoice.paid`",
        ),
    ] {
        assert_only(&route(filter), Severity::Warning, &[part]);
    }
    assert_eq!(
        report(&route("event.type != 'github.ping'")).iter().count(),
        0
    );
}

#[test]
fn a_route_for_one_type_of_a_source_without_types_is_a_warning() {
    let text =
        "[[routes]]\ntype = 'hmac.paid'\nto = []\n[tenants.acme.sources.shop]\nplugin = 'hmac'\n";
    assert_only(text, Severity::Warning, &["\"hmac.event\""]);
    assert_eq!(
        report(&format!("{text}options.type = 'json:/type'"))
            .iter()
            .count(),
        0
    );
}

#[test]
fn a_source_whose_other_types_would_be_parked_unasked_is_a_warning() {
    const TENANT_ROUTE: &str = "[[tenants.new.routes]]\ntype = 'github.push'\nto = ['audit']\n";
    const GLOBAL_ROUTE: &str = "[[routes]]\ntype = 'github.push'\nto = ['audit']\n";
    const ALERTS_CONFIG: &str = "[tenants.new.destinations.alerts]\nurl = 'https://new.example'\n\
        [[tenants.new.routes]]\ntype = 'hookgate.*'\nto = ['alerts']\n";
    for (sections, is_parked) in [
        (&[TENANT_ROUTE][..], false),
        (&["unmatched = 'park'\n", TENANT_ROUTE], false),
        (&[GLOBAL_ROUTE], false),
        (&[GLOBAL_ROUTE, ALERTS_CONFIG], true),
        (&[GLOBAL_ROUTE, ALERTS_CONFIG, TENANT_ROUTE], false),
        (
            &[
                GLOBAL_ROUTE,
                ALERTS_CONFIG,
                "[[routes]]\ntype = 'github.*'\nto = []\n",
            ],
            false,
        ),
    ] {
        let text = format!(
            "[tenants.new]\nsources.code.plugin = 'github'\n{}",
            sections.concat()
        );
        if is_parked {
            assert_only(
                &text,
                Severity::Warning,
                &["`code` has routes for only some"],
            );
        } else {
            assert_eq!(report(&text).iter().count(), 0, "{text}");
        }
    }
}

#[test]
fn a_tenants_destination_gets_no_events_of_other_tenants() {
    for (extra, message) in [
        (
            "[[tenants.beta.routes]]\nto = ['acme/app']",
            "belongs to the tenant `acme`",
        ),
        (
            "[[routes]]\nto = ['acme/app']",
            "move this route to [[tenants.acme.routes]]",
        ),
        (
            "[[routes]]\ntenant = 'acme*'\nto = ['acme/app']",
            "only the events of the tenant `acme`",
        ),
        ("[[routes]]\nto = ['app']", "there is no destination `app`"),
        (
            "[[tenants.beta.routes]]\ntenant = 'acme'\nto = ['app']",
            "matches only that tenant's events",
        ),
    ] {
        assert_only(extra, Severity::Error, &[message]);
    }
    assert_eq!(
        report("[[routes]]\ntenant = 'acme'\nto = ['acme/app']")
            .iter()
            .count(),
        0
    );
}

#[test]
fn other_mistakes_in_the_workers_sections_name_their_key() {
    let invalid_name_config = "[tenants.acme.destinations.'a b']\nurl = 'https://a.example'\n[[tenants.acme.routes]]\nto = ['a b']";
    for (extra, message) in [
        (
            invalid_name_config,
            "not a valid name for a tenant's destination",
        ),
        (
            "[tenants.acme.destinations.more]\nurl = 'https://a.example'",
            "tenants.acme.destinations.more: no route uses",
        ),
        (
            "[destinations.'acme/app']\nurl = 'https://a.example'",
            "a global destination is also called `acme/app`",
        ),
        (
            "[tenants.new.routes]\nto = []",
            "tenants.new.routes: the value is a table, but must be a list",
        ),
        (
            "[worker]\nvisibility = '1s'",
            "worker.visibility: the value must be between 3 seconds",
        ),
        ("[worker]\nurl = 'x'", "worker.url: unknown key"),
        (
            "[retry]\nattempts = 0",
            "retry.attempts: the value must be greater than zero",
        ),
        (
            "[parking]\ndatabase = 'none'",
            "parking.database: there is no such database",
        ),
    ] {
        assert_only(extra, Severity::Error, &[message]);
    }
    assert!(
        report("[queue]\nkind = 'memory'").has_error_at(&problem::KeyPath::new(&["queue", "kind"]))
    );
}

#[test]
fn every_secret_and_pem_file_of_a_destination_is_watched() {
    let extra_config = r#"
secrets = ["file:1"]
secret_headers.a = "file:2"
oauth2 = { token_url = "https://a.example", client_id = "a", client_secret = "file:3" }
certificate_authorities = "4"
client_certificate = "file:5"
client_key = "6"
proxy = "file:7"
[tenants.acme.destinations.basic]
url = "https://a.example"
basic_auth = { user = "a", password = "file:8" }
[tenants.acme.destinations.stage.merge]
stage = "s3://bucket/events"
warehouse = "snowflake"
access_key = "a"
secret = "file:9"
[tenants.acme.destinations.inbox]
database = "main"
[databases.main]
url = "file:10"
password = "file:11"
[[tenants.acme.routes]]
to = ["basic", "stage", "inbox"]
"#;
    let settings = World::with_config(&format!("{VALID_CONFIG}{extra_config}"))
        .load()
        .unwrap()
        .settings;
    let files = settings
        .reloadable_secrets()
        .map(|secret| secret.path().unwrap().to_str().unwrap());
    let mut files: Vec<u32> = files.map(|name| name.parse().unwrap()).collect();
    files.sort_unstable();
    assert_eq!(files, (1..=11).collect::<Vec<_>>());
}

#[test]
fn max_stored_gets_a_warning_if_the_gateway_can_read_no_parking_store() {
    let source = "[tenants.acme.sources.github]\nplugin = 'github'\n";
    let shared_parking_config = format!("{source}[parking]\ntable = 'parked'\n");
    for (rest, is_warned) in [
        (source, true),
        (shared_parking_config.as_str(), false),
        (VALID_CONFIG, false),
    ] {
        let world = World::with_config(&format!("[limits]\nmax_stored = '2GiB'\n{rest}"));
        let report = read(Path::new(FILE), &world).unwrap().problems.to_string();
        assert_eq!(report.contains("max_stored"), is_warned, "{report}");
    }
}

/// Returns the problems of a configuration in one role.
fn report_in(role: Role, text: &str) -> String {
    let loaded = read(Path::new(FILE), &World::with_config(text)).unwrap();
    loaded.for_role(role).problems.to_string()
}

#[test]
fn a_gateway_warns_of_the_limits_that_need_a_separate_workers_parking_file() {
    let warning = "cannot read the worker's parking file";
    for limit in [
        "[limits]\nmax_stored = '2GiB'\n",
        "[tenants.acme.limits]\nmax_backlog = 5\n",
        "[api]\n",
    ] {
        let file = format!("{VALID_CONFIG}{limit}");
        let table = format!("{file}[parking]\ntable = 'parked'\n");
        assert!(report_in(Role::Gateway, &file).contains(warning), "{limit}");
        assert!(!report_in(Role::All, &file).contains(warning), "{limit}");
        assert!(
            !report_in(Role::Gateway, &table).contains(warning),
            "{limit}"
        );
    }
    assert!(!report_in(Role::Gateway, VALID_CONFIG).contains(warning));
}

#[test]
fn a_separate_worker_warns_that_several_tenants_have_no_shares_of_its_parking_file() {
    let table = format!("{VALID_CONFIG}[parking]\ntable = 'parked'\n");
    let (one_tenant, _) = VALID_CONFIG.split_once("[tenants.beta").unwrap();
    for (role, text, is_warned) in [
        (Role::Worker, VALID_CONFIG, true),
        (Role::Worker, table.as_str(), false),
        (Role::Worker, one_tenant, false),
        (Role::All, VALID_CONFIG, false),
    ] {
        let report = report_in(role, text);
        assert_eq!(report.contains("can fill the disk"), is_warned, "{report}");
    }
}
