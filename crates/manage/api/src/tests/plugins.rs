//! Tests how uploaded plugins are stored, rolled back, and loaded by other processes.

use super::*;

impl Process {
    #[track_caller]
    fn upload(&self, target: &str, content: &str, status: u16) -> Value {
        let reply = self.send(
            ADMIN_TOKEN,
            &format!("PUT plugins/{target}"),
            &[],
            content.to_owned(),
        );
        assert_eq!(reply.status, status, "{}", reply.body);
        reply.body
    }

    /// Returns the content of the plugin `github` with which the tenant `acme` runs, once all plugins are loaded.
    fn plugin_in_use(&self) -> Option<String> {
        self.runtime
            .block_on(self.follower.check(Awaited::AllPlugins));
        self.applied_config("acme")
            .unwrap()
            .plugins
            .remove("github")
    }

    fn with_source(self) -> Self {
        self.create_tenant("acme");
        self.request_as_admin("PUT tenants/acme/sources/gh", &source("a"), 201);
        self
    }
}

contract! {
    fn an_upload_reaches_other_processes_and_can_be_rolled_back(site) {
        let (writer, reader) = (site.start().with_source(), site.start_with("reader", &[KEY]));
        let large = "x".repeat((2 << 20) + 1);
        let first = writer.upload("github", &large, 201)["versions"][0].clone();
        assert_eq!(first["size"], large.len());
        writer.request_as_admin("POST plugins/github/rollback", &json!({}), 409);
        writer.upload("github?dry_run=true", "dry", 200);
        assert!(reader.plugin_in_use() == Some(large.clone()));

        let second = writer.upload("github", "abc", 200)["versions"][0]["digest"].clone();
        assert_eq!(second, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
        assert_eq!(writer.upload("github", "abc", 200)["versions"].as_array().unwrap().len(), 2);
        assert_eq!(reader.plugin_in_use().unwrap(), "abc");

        assert_eq!(writer.request_as_admin("POST plugins/github/rollback", &json!({}), 200)["versions"][0], first);
        assert!(reader.plugin_in_use() == Some(large));
        writer.request_as_admin("POST plugins/github/rollback", &json!({ "digest": second }), 200);
        assert_eq!(reader.plugin_in_use().unwrap(), "abc");
        assert_eq!(writer.request_as_admin("POST plugins/github/rollback", &json!({ "digest": "0" }), 422)["errors"][0]["field"], "digest");
        assert_eq!(writer.send(ADMIN_TOKEN, "PUT plugins/github", &[("if-match", "\"stale\"")], "new").status, 412);
        assert_eq!(field_values(&writer.get("audit"), "action")[..4], ["rollback", "rollback", "upload", "upload"]);
    }

    fn a_change_that_breaks_a_source_needs_force(site) {
        let process = site.start().with_source();
        process.upload("github", "invalid", 422);
        process.upload("unused", "breaking", 201);
        process.request_as_admin("DELETE plugins/unused", &json!({}), 204);
        process.upload("github", "good", 201);
        assert_eq!(process.upload("github", "breaking", 409)["errors"][0]["field"], "tenants.acme.sources.gh");
        process.request_as_admin("DELETE plugins/github", &json!({}), 409);
        assert_eq!(process.plugin_in_use().unwrap(), "good");

        assert_eq!(process.upload("github?force=true", "breaking", 200)["warnings"][0]["message"], "broken");
        process.request_as_admin("DELETE plugins/github?force=true", &json!({}), 204);
        assert_eq!(process.plugin_in_use(), None);
        assert!(site.store().execute("SELECT part FROM {plugin_parts}").is_empty());
    }

    fn ten_versions_are_kept(site) {
        let process = site.start();
        for n in 0..12 {
            process.upload("x", &n.to_string(), if n == 0 { 201 } else { 200 });
        }
        assert_eq!(process.get("plugins")["items"][0]["versions"].as_array().unwrap().len(), 10);
        assert_eq!(site.store().execute("SELECT part FROM {plugin_parts}").len(), 10);
    }

    fn a_new_source_waits_for_its_plugin(site) {
        let (writer, reader) = (site.start(), site.start_with("reader", &[KEY]));
        let compiling = reader.host.compiler.lock().unwrap();
        writer.upload("github", "slow", 201);
        let writer = writer.with_source();
        writer.create_tenant("other");
        assert!(reader.applied_config("other").is_some());
        assert!(reader.host.tenants.lock().unwrap().get("acme").is_none_or(|acme| acme.secrets.is_empty()));

        let follower = reader.follower.clone();
        let request = reader.runtime.spawn(async move { follower.refresh("acme").await });
        reader.refresh("other");
        assert!(!request.is_finished());
        drop(compiling);
        assert!(reader.runtime.block_on(request).unwrap());
        assert_eq!(reader.host.tenants.lock().unwrap()["acme"].plugins["github"], "slow");
    }

    fn compiling_delays_only_the_settings_of_the_plugins_sources(site) {
        let writer = site.start().with_source();
        writer.upload("github", "old", 201);
        let reader = site.start_with("reader", &[KEY]);
        let running = || {
            reader.refresh("other");
            reader.host.tenants.lock().unwrap()["acme"].clone()
        };
        let compiling = reader.host.compiler.lock().unwrap();
        writer.upload("github", "new", 200);
        writer.request_as_admin("PUT tenants/acme/sources/gh", &source("b"), 200);
        assert!(reader.refresh("acme"));
        assert_eq!((&*running().secrets[0], &*running().plugins["github"]), ("b", "old"));

        let mut changed = source("c");
        changed["options"] = json!({ "only_in_the_new_version": "1" });
        writer.request_as_admin("PUT tenants/acme/sources/gh", &changed, 200);
        writer.request_as_admin("PUT tenants/acme/sources/added", &source("d"), 201);
        assert!(running().section["sources"]["gh"].get("options").is_none());
        writer.request_as_admin("PUT tenants/acme/sources/x", &json!({ "plugin": "x" }), 201);
        writer.request_as_admin("PUT tenants/acme/routes/none", &json!({ "to": [] }), 201);
        writer.request_as_admin("PUT tenants/acme", &json!({ "state": "paused" }), 200);
        let Applied { state, section, secrets, .. } = running();
        assert_eq!((state, secrets), (TenantState::Paused, vec!["c".into()]));
        assert_eq!(section["sources"].as_object().unwrap().keys().collect::<Vec<_>>(), ["gh", "x"]);
        assert!(section["sources"]["gh"].get("options").is_none());
        assert_eq!(section["routes"].as_array().unwrap().len(), 1);

        drop(compiling);
        let Applied { section, secrets, plugins, .. } = reader.applied_config("acme").unwrap();
        assert!(section["sources"]["gh"].get("options").is_some());
        assert_eq!((secrets, &*plugins["github"]), (vec!["d".into(), "c".into()], "new"));
    }

    fn a_version_that_cannot_be_loaded_leaves_the_previous_one_and_is_reported(site) {
        let process = site.start().with_source();
        process.upload("github", "good", 201);
        process.upload("github", "unloadable", 200);
        assert_eq!(process.plugin_in_use().unwrap(), "good");
        assert_eq!(process.follower.problems(), ["loading the uploaded plugin `github` failed: too large for this gateway"]);
        assert_eq!(process.metrics.failed_plugins.get(), 1);

        process.request_as_admin("POST plugins/github/rollback", &json!({}), 200);
        process.refresh("acme");
        assert_eq!(process.follower.problems(), [""; 0]);
        site.store().execute("DELETE FROM {plugin_parts}");
        let restarted = site.start_with("new", &[KEY]);
        assert_eq!(restarted.plugin_in_use().unwrap(), "withheld");
        assert!(restarted.follower.problems()[0].contains("does not have the digest"));
    }
}

#[test]
fn a_process_starts_with_the_plugins_of_its_snapshot() {
    let site = Site::postgres();
    let first = site.start().with_source();
    first.upload("github", "old", 201);
    first.upload("github", "new", 200);
    first.refresh("acme");
    drop(first);
    site.is_down.store(true, SeqCst);
    let restarted = site.start();
    assert_eq!(
        restarted.host.tenants.lock().unwrap()["acme"].plugins["github"],
        "new"
    );
}

#[test]
fn a_plugin_is_used_even_if_the_snapshot_cannot_be_written() {
    let site = Site::postgres();
    let process = site.start().with_source();
    let snapshot = ControlStore::open_file(&site.directory.path().join("snapshot")).unwrap();
    snapshot.execute("DROP TABLE {plugin_parts}");
    process.upload("github", "new", 201);
    assert_eq!(process.plugin_in_use().unwrap(), "new");
    process.refresh("acme");
    assert!(process.follower.problems()[0].contains("the snapshot cannot be written"));
}

#[test]
fn a_file_beyond_the_limit_is_rejected() {
    let site = Site::sqlite();
    let error = site.start().upload("x", &"x".repeat((64 << 20) + 1), 413);
    assert_eq!(error["detail"], "the body must be at most 64 MiB");
}
