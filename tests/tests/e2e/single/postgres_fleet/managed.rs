//! Tests a fleet that has nothing but a managed database: no bucket, few connections, and a password that changes.

use super::*;

#[tokio::test]
async fn large_and_spilled_events_pass_through_the_database_and_keep_it_from_being_replaced() {
    let sql = Postgres::shared().database().await.unwrap();
    let application = Application::start().await;
    let tenant = (application.tenant("acme", "")).replacen(
        "\nplugin",
        "\noverload = 'spill'\nmax_body = '4MiB'\nplugin",
        1,
    );
    let site = migrated_site(&sql.url, "pressure.high_water = 2", &tenant).await;
    let gateway = start_gateway(&site).await;
    let large = "x".repeat(2_000_000);
    gateway
        .assert_status(&setup::order("acme/orders", SECRET, "b1", "b", &large), 202)
        .await;
    let config = site.read("hookgate.toml");
    site.write(
        "moved.toml",
        format!("{config}[payloads]\ndirectory = 'elsewhere'\n"),
    );
    let stranded = "the database `main` has large or spilled events";
    assert_contains(
        &site.run("serve --config moved.toml --role worker", 1).await,
        stranded,
    );

    let mut expected = vec!["acme b1".to_owned()];
    let spilled = "SELECT EXISTS (SELECT FROM hookgate.payload_objects WHERE key LIKE 'spill/%')";
    while sql.query(spilled).await == "f" {
        let id = format!("b{}", expected.len() + 1);
        send(&gateway, "acme", &id).await;
        expected.push(format!("acme {id}"));
    }
    let worker = start_worker(&site).await;
    application
        .assert_receives(&expected.iter().map(String::as_str).collect::<Vec<_>>())
        .await;
    testing::until(&sql, spilled, "f").await;

    // A backlog has its own copy, so the body outlasts the expiry of the original. A running worker would notice the pause late.
    worker.stop().await;
    site.run("destinations pause acme/app", 0).await;
    let worker = start_worker(&site).await;
    gateway
        .assert_status(&setup::order("acme/orders", SECRET, "c1", "c", &large), 202)
        .await;
    let kept = "SELECT count(*) FROM hookgate.payload_objects WHERE key LIKE 'kept/%/%'";
    testing::until(&sql, kept, "1").await;
    testing::until(&sql, "SELECT count(*) FROM hookgate.queue_messages", "0").await;
    // The worker sets `fetched_at` again after it has deleted the message.
    worker.stop().await;
    sql.query(
        "UPDATE hookgate.payload_objects SET fetched_at = fetched_at - interval '11 minutes'",
    )
    .await;
    let _new_gateway = start_gateway(&site).await;
    testing::until(
        &sql,
        "SELECT count(*) FROM hookgate.payload_objects WHERE key LIKE 'large/%'",
        "0",
    )
    .await;
    site.run("destinations resume acme/app", 0).await;
    let _worker = start_worker(&site).await;
    application.mock.until_calls(expected.len() + 1).await;
    assert!(application.mock.latest_request().unwrap().1.len() > large.len());
}

#[tokio::test]
async fn every_store_takes_a_new_password_and_needs_no_more_than_max_connections() {
    let server = Postgres::start("default_transaction_isolation = serializable", &[]).unwrap();
    let sql = server.database().await.unwrap();
    let name = &sql.name;
    sql.query(&format!(
        "CREATE ROLE guarded LOGIN PASSWORD 'first'; ALTER DATABASE {name} OWNER TO guarded"
    ))
    .await;
    let url = |password: &str| {
        sql.url
            .replace("postgres@", &format!("guarded:{password}@"))
    };
    let application = Application::start().await;
    let site = SingleSite::new(&format!(
        "{}[history]\ndatabase = 'main'\n{}",
        stores_config("file:database.key", ""),
        application.tenant("acme", "")
    ));
    site.write("database.key", url("first"));
    site.run("migrate", 0).await;
    let gateway = start_gateway(&site).await;
    let worker = start_worker(&site).await;
    let ids: Vec<_> = ('a'..='z').map(|key| format!("{key}1")).collect();
    join_all(ids.iter().map(|id| send(&gateway, "acme", id))).await;
    application.mock.until_calls(ids.len()).await;
    testing::until(
        &sql,
        "SELECT count(*) <= 14 FROM pg_stat_activity WHERE usename = 'guarded'",
        "t",
    )
    .await;

    sql.query("ALTER ROLE guarded PASSWORD 'second'").await;
    site.write("database.key", url("second"));
    gateway.signal(Signal::HUP).unwrap();
    worker.signal(Signal::HUP).unwrap();
    site.until_logged("the database `main` now uses a new URL or password")
        .await;
    sql.query(
        "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = 'guarded'",
    )
    .await;
    let order = setup::order("acme/orders", SECRET, "a2", "a", "");
    until("the event is accepted", async || {
        gateway.status_of(&order).await < 300
    })
    .await;
    until("the event is delivered and recorded", async || {
        let delivered = site.run("history search --state delivered --json", 0).await;
        delivered.contains("a2")
    })
    .await;
}

#[tokio::test]
async fn a_large_body_counts_against_max_stored_until_its_message_is_finished() {
    let sql = Postgres::shared().database().await.unwrap();
    let application = Application::start().await;
    let tenant =
        (application.tenant("acme", "")).replacen("\nplugin", "\nmax_body = '4MiB'\nplugin", 1);
    let site = migrated_site(
        &sql.url,
        "",
        &format!("[limits]\nmax_stored = '2MiB'\n{tenant}"),
    )
    .await;
    let first_gateway = start_gateway(&site).await;
    let large = setup::order("acme/orders", SECRET, "a0", "a", &"x".repeat(3_000_000));
    first_gateway.assert_status(&large, 202).await;
    // Another gateway knows only what the database says.
    let gateway = start_gateway(&site).await;
    let count = Cell::new(0);
    let next_status = async || {
        count.set(count.get() + 1);
        let order = setup::order("acme/orders", SECRET, &format!("a{}", count.get()), "a", "");
        gateway.status_of(&order).await
    };
    until("the limit applies", async || next_status().await == 429).await;
    // The event is dropped, so no destination fetches its body.
    site.write(
        "hookgate.toml",
        site.read("hookgate.toml").replace(
            "to = ['app']",
            "to = []\n[[tenants.acme.routes]]\ntype = 'hookgate.*'\nto = ['app']",
        ),
    );
    let _worker = start_worker(&site).await;
    testing::until(
        &sql,
        "SELECT count(fetched_at) FROM hookgate.payload_objects",
        "1",
    )
    .await;
    until("the limit is lifted", async || next_status().await == 202).await;
}

#[tokio::test]
async fn after_a_brief_failure_an_event_is_queued_instead_of_spilled_into_the_same_database() {
    let sql = Postgres::shared().database().await.unwrap();
    let tenant = Application::start().await.tenant("acme", "");
    let site = migrated_site(
        &sql.url,
        "",
        &tenant.replacen("\nplugin", "\noverload = 'spill'\nplugin", 1),
    )
    .await;
    sql.query(
        "CREATE SEQUENCE attempts;
         CREATE FUNCTION fail_twice() RETURNS trigger LANGUAGE plpgsql AS $$
             BEGIN IF nextval('attempts') <= 2 THEN PERFORM pg_terminate_backend(pg_backend_pid()); END IF; RETURN NEW; END $$;
         CREATE TRIGGER fail_twice BEFORE INSERT ON hookgate.queue_messages FOR EACH ROW EXECUTE FUNCTION fail_twice()",
    )
    .await;
    let gateway = start_gateway(&site).await;
    send(&gateway, "acme", "a1").await;
    let counts = "SELECT (SELECT count(*) FROM hookgate.queue_messages), (SELECT count(*) FROM hookgate.payload_objects)";
    assert_eq!(sql.query(counts).await, "1|0");
}
