//! Tests the settings of the claim store, the queue and the listener for consumers.

use super::*;

#[test]
fn non_durable_or_unused_backend_settings_are_reported() {
    insta::assert_snapshot!(
        World::with_config("[store]\nkind = \"memory\"\npath = \"data\"\n").report()
    );
    insta::assert_snapshot!(
        World::with_config("[queue]\nkind = \"memory\"\npath = \"data\"\n").report()
    );
    insta::assert_snapshot!(World::with_config("[queue]\npath = \"data\"\n").report());
}

#[test]
fn invalid_aws_settings_are_reported() {
    let report = |text: &str| World::with_config(text).report();
    let kinds = "[store]\nkind = \"dynamodb\"\n[queue]\nkind = \"sqs\"\n";
    insta::assert_snapshot!(report(kinds));
    insta::assert_snapshot!(report(&format!(
        "{kinds}window = \"60s\"\nsqs.url = \"https://sqs.eu-west-1.amazonaws.com/1/events\"\n\
         sqs.batches = 0\npressure = {{ high_water = 10, low_water = 11, max_running = 0 }}\n\
         [aws]\nregion = \"eu-central-1\"\nendpoint = \"localhost:4566\"\n"
    )));
    insta::assert_snapshot!(report(&format!("{kinds}sqs.url = \"events.fifo\"\n")));
}

#[test]
fn more_messages_than_sqs_looks_through_are_warned_of() {
    let text = |kind, high_water| {
        format!(
            "[queue]\nkind = \"{kind}\"\nsqs.url = \"https://sqs.eu-west-1.amazonaws.com/1/events.fifo\"\n\
             pressure.high_water = {high_water}\n"
        )
    };
    insta::assert_snapshot!(World::with_config(&text("sqs", 120_001)).report());
    for fine in [text("sqs", 120_000), text("embedded", 500_000)] {
        let report = World::with_config(&fine).report();
        assert!(!report.contains("high_water"), "{report}");
    }
}

#[test]
fn the_region_is_taken_from_the_queue_url() {
    let text = "[store]\nkind = \"dynamodb\"\ndynamodb.table = \"claims\"\n[queue]\nkind = \"sqs\"\n\
                sqs.url = \"https://sqs.eu-west-1.amazonaws.com/1/events.fifo\"\n";
    let settings = World::with_config(text).load().unwrap().settings;
    let QueueSettings::Sqs(sqs) = settings.backend.queue else {
        panic!("{:?}", settings.backend.queue)
    };
    assert_eq!(sqs.aws.region.as_deref(), Some("eu-west-1"));
    assert_eq!(
        settings.timing.skew,
        Duration::from_secs(10),
        "clocks of others"
    );
}

#[test]
fn a_fixed_ttl_that_does_not_outlive_the_queues_messages_is_rejected_with_the_numbers() {
    let text = "[store]\nclaim_ttl = \"5days\"\n\
                [tenants.a.sources.longer]\nplugin = \"github\"\nclaim_ttl = \"20days\"\n\
                [tenants.a.sources.auto]\nplugin = \"github\"\nclaim_ttl = \"auto\"\n";
    let loaded_config = World::with_config(text).load().unwrap();
    let day = Duration::from_hours(24);
    let retention_days = |queue, dead_letters: Option<u32>| Retention {
        queue: queue * day,
        dead_letters: dead_letters.map(|days| days * day),
    };
    let (problems, shortfall) = loaded_config.check_claim_ttls(retention_days(4, Some(14)));
    insta::assert_snapshot!(problems);
    assert_eq!(shortfall, 14 * day);
    let (problems, shortfall) = loaded_config.check_claim_ttls(retention_days(4, None));
    insta::assert_snapshot!(problems);
    assert_eq!(shortfall, Duration::from_secs(1), "as long is not longer");
    assert!(
        !loaded_config
            .check_claim_ttls(retention_days(3, None))
            .0
            .has_errors()
    );
}

#[test]
fn the_stores_claim_ttl_is_the_default_for_sources() {
    let text = "[store]\nclaim_ttl = \"2days\"\n\
                [tenants.a.sources.store]\nplugin = \"github\"\n\
                [tenants.a.sources.auto]\nplugin = \"github\"\nclaim_ttl = \"auto\"\n";
    let tenants = World::with_config(text).tenants();
    let days = |source: &str| {
        tenants
            .find("a", source)
            .unwrap()
            .policy
            .claim_ttl
            .as_secs()
            / 86_400
    };
    // Here `auto` reflects only the provider's retry period. The queue's retention is applied later, once it is known.
    assert_eq!(["store", "auto"].map(days), [2, 1]);
}

#[test]
fn the_consumer_listener_requires_access_keys() {
    let text = "[queue.listen]\naddress = \"127.0.0.1:0\"\n[queue.listen.access_keys]\n\
                worker = \"file:worker.key\"\nshort = \"env:SHORT\"\n";
    let world = World::with_config(text)
        .file("worker.key", &format!("{KEY}\n"))
        .variable("SHORT", "0123456789");
    let loaded = world.load().unwrap();
    let (keys, problems) = loaded.load_access_keys(&world);
    assert_eq!(keys.keys().collect::<Vec<_>>(), ["worker"]);
    assert!(loaded.settings.certificates.is_empty());
    let problems = problems.to_string();
    assert!(
        problems.contains("queue.listen.access_keys.short"),
        "{problems}"
    );
    assert!(!problems.contains("0123456789"), "{problems}");
}

#[test]
fn unusable_consumer_settings_are_rejected() {
    for (text, expected) in [
        ("[queue.listen]\n", "no consumer could connect"),
        (
            "[queue]\nkind = \"memory\"\n[queue.listen.access_keys]\nw = \"env:W\"\n",
            "this listener serves only the embedded queue",
        ),
        (
            "[queue.listen]\naddress = \"localhost:1\"\n[queue.listen.access_keys]\nw = \"env:W\"\n",
            "is not an IP address and a port",
        ),
        (
            "[queue.listen.access_keys]\n\"a b\" = \"env:W\"\n",
            "an access key id must consist of",
        ),
        (
            "[queue.listen]\ntls_key = \"k\"\n[queue.listen.access_keys]\nw = \"env:W\"\n",
            "`queue.listen.tls_certificate` must also be set",
        ),
        (
            "[queue.embedded]\nretention = \"15days\"\n",
            "not between 1 minute and 14 days",
        ),
        (
            "[queue.embedded]\nmax_receives = 0\n",
            "no message could ever be received",
        ),
        (
            "[queue.embedded]\nvisibility = \"13h\"\n",
            "not between 1 second and 12 hours",
        ),
    ] {
        let problems = World::with_config(text).load().unwrap_err().to_string();
        assert!(problems.contains(expected), "{text}: {problems}");
    }
}

#[test]
fn mistakes_in_limits_and_separate_queues_are_reported() {
    let queue = |name| format!("url = 'https://sqs.eu-west-1.amazonaws.com/1/{name}'");
    let text = format!(
        "[queue]\nkind = 'sqs'\nsqs.{0}\n[queue.sqs.separate.again]\n{0}\ntenants = ['acme']\n\
         [queue.sqs.separate.standard]\n{1}\ntenants = ['acme', 'acne']\n\
         [limits]\nrate = 'fast'\nmax_body = '2MiB'\n[tenants.acme.limits]\nburst = 0\n\
         [tenants.beta.limits]\nburst = 5\n[tenants.slow.limits]\nrate = '1/day'\nburst = 1000\n",
        queue("events.fifo"),
        queue("own")
    );
    insta::assert_snapshot!(World::with_config(&text).report());
}

#[test]
fn the_scope_of_limits_is_global_and_a_fleet_needs_a_shared_parking_store() {
    let fleet = "[limits]\nscope = 'fleet'\n";
    let sqs =
        "[queue]\nkind = 'sqs'\nsqs.url = 'https://sqs.eu-west-1.amazonaws.com/1/events.fifo'\n";
    let warning = "each process applies the whole of every rate";
    for (text, warns) in [
        (fleet.to_owned(), false),
        (format!("{fleet}{sqs}"), true),
        (format!("{fleet}{sqs}[parking]\ntable = 'parking'\n"), false),
    ] {
        let problems = World::with_config(&text)
            .load()
            .unwrap()
            .problems
            .to_string();
        assert_eq!(problems.contains(warning), warns, "{text}: {problems}");
    }
    let tenant_scope_world = World::with_config("[tenants.acme.limits]\nscope = 'fleet'\n");
    let problems = tenant_scope_world.load().unwrap_err().to_string();
    assert!(problems.contains("move it to [limits]"), "{problems}");
}

#[test]
fn a_store_in_postgres_needs_a_database_that_is_defined() {
    let main = "[databases.main]\nurl = \"postgres://localhost/hookgate\"\n";
    for (store, databases, expected) in [
        ("kind = \"postgres\"", "", "this key is required"),
        (
            "kind = \"postgres\"\ndatabase = \"mian\"",
            main,
            "there is no such database",
        ),
        (
            "database = \"main\"",
            main,
            "only for a store in PostgreSQL",
        ),
    ] {
        let report = World::with_config(&format!("[store]\n{store}\n{databases}")).report();
        assert!(report.contains(expected), "{report}");
    }
}

#[test]
fn a_worker_needs_the_secrets_of_the_claim_stores_database_only_if_it_uses_that_database() {
    let text =
        "[store]\nkind = \"postgres\"\ndatabase = \"main\"\n[databases.main]\nurl = \"env:URL\"\n";
    for (parking, role, needs_url) in [
        ("", Role::Gateway, true),
        ("", Role::Worker, false),
        ("[parking]\ndatabase = \"main\"\n", Role::Worker, true),
    ] {
        let loaded = World::with_config(&format!("{text}{parking}")).load();
        let settings = loaded.unwrap().for_role(role).settings;
        let has_url = settings.secrets().any(|at| at.to_string().contains("URL"));
        assert_eq!(has_url, needs_url, "{role:?} {parking}");
    }
}

#[test]
fn a_queue_in_postgres_reports_each_mistake_once() {
    let rest = "[databases.main]\nurl = 'postgres://localhost/hookgate'\n[parking]\ndatabase = 'main'\n\
        [destinations.app]\nurl = 'https://example.com/'\n[[routes]]\nto = ['app']\n";
    for (queue, expected) in [
        ("kind = 'postgres'", "this key is required"),
        (
            "kind = 'postgres'\ndatabase = 'mian'",
            "there is no such database",
        ),
        ("database = 'main'", "only for a queue in PostgreSQL"),
        (
            "kind = 'postgres'\ndatabase = 'main'\npostgres.retention = '15days'",
            "between 1 minute and 14 days",
        ),
        (
            "kind = 'postgres'\ndatabase = 'main'\npostgres.max_receives = 0",
            "the value is zero",
        ),
    ] {
        let report = World::with_config(&format!("[queue]\n{queue}\n{rest}")).report();
        assert!(
            report.contains(expected) && !report.contains("in-memory"),
            "{report}"
        );
    }
}

#[test]
fn both_roles_need_the_secrets_of_the_queues_database_and_claims_outlive_its_retention() {
    let text = "[queue]\nkind = 'postgres'\ndatabase = 'main'\npostgres.retention = '1day'\n\
        [databases.main]\nurl = 'env:URL'\n";
    for role in [Role::Gateway, Role::Worker] {
        let settings = World::with_config(text)
            .load()
            .unwrap()
            .for_role(role)
            .settings;
        assert!(
            settings
                .fixed_secrets()
                .any(|at| at.to_string().contains("URL")),
            "{role:?}"
        );
    }
    let settings = World::with_config(text).load().unwrap().settings;
    let claim_ttl = retention::fallback_auto_claim_ttl(&settings.backend.queue);
    assert_eq!(claim_ttl, Duration::from_hours((1 + 14 + 2) * 24));
}
