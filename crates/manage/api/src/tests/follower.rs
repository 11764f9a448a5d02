//! Tests how other processes learn of changes: incrementally, after a restore, and from their snapshots.

use super::*;

contract! {
    fn a_change_builds_only_its_tenant(site) {
        let (writer, reader) = (site.start(), site.start_with("reader", &[KEY]));
        for name in ["a", "b", "c"] {
            writer.create_tenant(name);
        }
        assert!(reader.refresh("c"));
        let builds = reader.metrics.builds.get();
        writer.request_as_admin("PUT tenants/b/sources/gh", &source("secret"), 201);
        assert_eq!(reader.applied_config("b").unwrap().secrets, ["secret"]);
        assert_eq!((reader.metrics.builds.get(), reader.metrics.tenants.get()), (builds + 1, 3));
    }

    fn concurrent_waiters_share_checks(site) {
        let process = site.start();
        let checks = process.metrics.checks.get();
        process.runtime.block_on(async {
            let waiters = (0..1000).map(|_| process.follower.clone()).map(async |follower| follower.refresh("nobody").await);
            assert!(waiters.collect::<tokio::task::JoinSet<_>>().join_all().await.into_iter().all(|is_current| is_current));
        });
        assert!(process.metrics.checks.get() - checks < 500);
    }

    fn a_restored_store_is_noticed_even_after_further_changes(site) {
        let (writer, store) = (site.start(), site.store());
        writer.create_tenant("kept");
        for table in ["tenants", "head"] {
            store.execute(&format!("CREATE TABLE {{old_{table}}} AS SELECT * FROM {{{table}}}"));
        }
        writer.create_tenant("lost");
        writer.request_as_admin("PUT tenants/kept/sources/gh", &source("lost"), 201);
        let reader = site.start_with("reader", &[KEY]);
        // The reader stalls in its next build, so that it misses the time between the restore and the next change.
        let stalled = reader.host.tenants.lock().unwrap();
        reader.follower.rebuild();

        for table in ["tenants", "head"] {
            store.execute(&format!("DELETE FROM {{{table}}}"));
            store.execute(&format!("INSERT INTO {{{table}}} SELECT * FROM {{old_{table}}}"));
        }
        site.clock.advance(HOUR);
        writer.create_tenant("new");
        drop(stalled);
        assert!(reader.applied_config("new").is_some() && reader.applied_config("lost").is_none());
        assert!(reader.applied_config("kept").unwrap().secrets.is_empty());
    }

    fn the_shared_sources_of_a_migrated_store_are_recorded_without_encryption(site) {
        let writer = site.start();
        writer.create_tenant("platform");
        let mut shared = source("a");
        shared["account"] = "auto".into();
        writer.request_as_admin("PUT tenants/platform/sources/gh", &shared, 201);
        writer.request_as_admin("PUT tenants/platform/sources/own", &source("b"), 201);
        drop(writer);
        let store = site.store();
        let written = store.tenant("platform").unwrap();
        assert_eq!(Vec::from_iter(&written.shared_sources), ["gh"]);
        store.execute("UPDATE {tenants} SET shared_sources = ''");

        let upgraded = site.start_with("upgraded", &[KEY]);
        assert_eq!(upgraded.applied_config("platform").unwrap().secrets, ["a", "b"]);
        let recorded = site.store().tenant("platform").unwrap();
        assert!(recorded.version > written.version);
        assert_eq!(store::tenants::TenantRow { version: written.version, ..recorded }, written);
    }

    fn an_empty_store_does_not_remove_the_tenants(site) {
        let process = site.start();
        process.create_tenant("acme");
        site.store().execute("DELETE FROM {tenants}");
        site.store().execute("UPDATE {head} SET version = 0, checksum = 0");
        assert!(!process.refresh("acme") && process.applied_config("acme").is_some());
    }

    fn a_tenant_with_an_unknown_key_keeps_its_settings_and_is_reported(site) {
        let (writer, reader) = (site.start_with("writer", &[KEY]), site.start());
        writer.create_tenant("acme");
        writer.request_as_admin("PUT tenants/acme/sources/gh", &source("old"), 201);
        assert!(reader.refresh("acme"));
        writer.reload(site.settings(&[NEW_KEY, KEY]));
        writer.request_as_admin("PUT tenants/acme/sources/gh", &source("new"), 200);

        assert!(!reader.refresh("acme") && reader.refresh("other"));
        assert_eq!(reader.applied_config("acme").unwrap().secrets, ["old"]);
        assert!(reader.follower.problems()[0].contains("not in `api.encryption_keys`"));
        reader.reload(site.settings(&[KEY, NEW_KEY]));
        assert_eq!(reader.applied_config("acme").unwrap().secrets, ["new"]);
    }
}

#[test]
fn a_process_starts_from_its_snapshot_and_catches_up() {
    let site = Site::postgres();
    let first_process = site.start();
    first_process.create_tenant("acme");
    first_process.request_as_admin("PUT tenants/acme/sources/gh", &source("old"), 201);
    // The snapshot is written after a check has been answered, and before the next one.
    first_process.refresh("acme");
    drop(first_process);
    site.start_with("writer", &[KEY]).request_as_admin(
        "PUT tenants/acme/sources/gh",
        &source("new"),
        200,
    );

    site.is_down.store(true, SeqCst);
    std::fs::write(site.directory.path().join("damaged"), "not a database").unwrap();
    let restarted_process = site.start();
    let without_snapshot = site.start_with("damaged", &[KEY]);
    assert_eq!(
        restarted_process.applied_config("acme").unwrap().secrets,
        ["old"]
    );
    assert!(without_snapshot.applied_config("acme").is_none() && !without_snapshot.refresh("acme"));
    assert_eq!(restarted_process.metrics.unreachable.get(), 1);
    assert_eq!(
        restarted_process.request_as_admin("GET tenants", &json!({}), 503)["detail"],
        "the control store cannot be used now"
    );

    site.is_down.store(false, SeqCst);
    for process in [restarted_process, without_snapshot] {
        assert_eq!(process.applied_config("acme").unwrap().secrets, ["new"]);
        process.refresh("acme");
        assert_eq!(process.follower.problems(), [""; 0]);
    }
}
