//! Follows the runbook's section on a lost control store in PostgreSQL, while the processes run.

use hookgate_backends::postgres::{self, Postgres, Sql};
use tokio::process::Command;

use super::*;

const RUNBOOK: &str = include_str!("../../../../../docs/operations/runbook.md");

/// Runs the only command of the section that contains `words`.
async fn follow_runbook(site: &SingleSite, database: &Sql, words: &str) {
    let (_, rest) = RUNBOOK
        .split_once("\n## The control store is lost\n")
        .unwrap();
    let commands = setup::code_blocks(rest.split("\n## ").next().unwrap(), "sh")
        .concat()
        .replace("\\\n", "");
    assert_eq!(commands.lines().count(), 4, "each command needs a test");
    let command = commands.lines().find(|line| line.contains(words)).unwrap();
    let programs = [
        postgres::program("pg_dump").unwrap(),
        gateway::built_path("hookgate"),
    ];
    let path = std::env::join_paths(programs.iter().filter_map(|program| program.parent()));
    let mut program = Command::new("/bin/sh");
    program
        .args(["-c", command])
        .current_dir(site.path())
        .env("PATH", path.unwrap())
        .env("DATABASE_URL", &database.url);
    cli::expect(&mut program, 0).await;
}

async fn replace_with_empty(Sql { name, .. }: &Sql) -> Sql {
    let server = Postgres::shared().connect("postgres").await.unwrap();
    server
        .query(&format!("DROP DATABASE {name} WITH (FORCE)"))
        .await;
    server.query(&format!("CREATE DATABASE {name}")).await;
    Postgres::shared().connect(name).await.unwrap()
}

async fn until_recovered(gateway: &Gateway) {
    until("unknown sources get 404", async || {
        status(gateway, "nobody/orders", SECRET, "a").await == 404
    })
    .await;
    gateway.until_page("/readyz", "\"ready\":true").await;
}

async fn console_overview(gateway: &Gateway) -> String {
    let request = Signed {
        method: "GET".into(),
        target: "/console".into(),
        headers: vec![("x-user".into(), "ann".into())],
        body: Vec::new().into(),
    };
    let response = Connection::to(gateway.api.unwrap()).deliver(&request).await;
    String::from_utf8_lossy(&response.unwrap().body).into()
}

#[tokio::test]
async fn a_database_with_all_stores_is_restored_while_processes_run() {
    let application = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let sections = shared_store_config(&database.url)
        + "[history]\ndatabase = 'main'\n[parking]\ndatabase = 'main'\n";
    let site = site_with(&format!("{sections}[worker]\nvisibility = '3s'\n"));
    site.run("migrate", 0).await;
    let gateway = site.serve().await;
    Client::for_gateway(&gateway)
        .onboard("acme", &application)
        .await;
    send(&gateway, "acme", "a1").await;
    site.until_found("--state delivered", &["a1"]).await;
    until_drained(&gateway).await;
    follow_runbook(&site, &database, "pg_dump").await;

    let database = replace_with_empty(&database).await;
    gateway
        .until_page("/readyz", "the control store is missing")
        .await;
    send(&gateway, "acme", "a2").await;
    site.until_logged("the history cannot be written").await;
    site.expect("migrate", 1, "nothing was migrated").await;
    let new_site = site_with(&format!("destinations = false\n{sections}"));
    let new = new_site.serve().await;
    assert_contains(&new.admin_page("/readyz").await, "\"ready\":false");
    assert_eq!(status(&new, "acme/orders", SECRET, "b").await, 503);
    Client::for_gateway(&new)
        .expect("PUT tenants/new", json!({}), 503)
        .await;
    new_site.until_logged("the history cannot be written").await;

    follow_runbook(&site, &database, "pg_restore --single-transaction --dbname").await;
    until_recovered(&gateway).await;
    until_recovered(&new).await;
    application.assert_receives(&["acme a1", "acme a2"]).await;
    site.until_found("--state delivered", &["a1", "a2"]).await;

    // This is the state of the tables in the middle of a restore without a transaction.
    for table in [
        "hookgate.backlog_events",
        "hookgate_history.gaps",
        "hookgate_control.tokens",
    ] {
        let (_, name) = table.split_once('.').unwrap();
        database
            .query(&format!("ALTER TABLE {table} DROP CONSTRAINT {name}_pkey"))
            .await;
    }
    for command in [
        "parked list",
        "history search",
        "stores accept-loss control",
    ] {
        site.expect(command, 1, "has not been restored completely")
            .await;
    }
}

#[tokio::test]
async fn a_fleet_keeps_its_tenants_until_the_store_is_restored_or_given_up() {
    const SSO_CONFIG: &str =
        "[api.sso]\nheader = 'x-user'\nproxies = ['127.0.0.1/32']\nadmins = ['ann']\n";
    let application = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let [site, new_site] =
        [(); 2].map(|()| site_with(&(shared_store_config(&database.url) + SSO_CONFIG)));
    let gateway = site.serve().await;
    Client::for_gateway(&gateway)
        .onboard("acme", &application)
        .await;
    follow_runbook(&site, &database, "pg_dump").await;
    gateway.terminate().await.unwrap();

    let database = replace_with_empty(&database).await;
    let gateway = site.serve().await;
    send(&gateway, "acme", "a1").await;
    application.assert_receives(&["acme a1"]).await;
    assert_eq!(status(&gateway, "nobody/orders", SECRET, "a").await, 503);
    gateway.assert_metric("hookgate_control_lost", 1).await;
    site.until_logged("the control store is missing").await;
    for report in [
        gateway.admin_page("/readyz").await,
        site.run("check", 0).await,
        site.run("status", 0).await,
        console_overview(&gateway).await,
        Client::for_gateway(&gateway)
            .expect("PUT tenants/new", json!({}), 503)
            .await
            .to_string(),
    ] {
        assert_contains(&report, "control store is missing");
        assert_contains(&report, "hookgate stores accept-loss control");
    }

    // This process has no record of the store, so it creates the tables.
    let new = new_site.serve().await;
    gateway
        .until_page("/readyz", "the control store is empty")
        .await;
    follow_runbook(&site, &database, "DROP SCHEMA").await;
    until_recovered(&gateway).await;
    until_recovered(&new).await;
    send(&new, "acme", "b1").await;

    let database = replace_with_empty(&database).await;
    new.until_page("/readyz", "the control store is missing")
        .await;
    follow_runbook(&site, &database, "accept-loss").await;
    until_recovered(&gateway).await;
    until_recovered(&new).await;
    assert_eq!(status(&new, "acme/orders", SECRET, "b2").await, 404);
    Client::for_gateway(&new)
        .onboard("acme", &application)
        .await;
    send(&gateway, "acme", "a2").await;
}

#[tokio::test]
async fn the_loss_of_a_database_with_the_parking_store_can_be_accepted() {
    let application = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let sections = shared_store_config(&database.url) + "[parking]\ndatabase = 'main'\n";
    let site = site_with(&sections);
    site.run("migrate", 0).await;
    let gateway = site.serve().await;
    Client::for_gateway(&gateway)
        .onboard("acme", &application)
        .await;
    until("the queue records the control store", async || {
        let identity = std::fs::read(site.path().join("data/IDENTITY")).unwrap();
        String::from_utf8_lossy(&identity).contains("\"control\":\"")
    })
    .await;
    gateway.terminate().await.unwrap();

    let _database = replace_with_empty(&database).await;
    site.run("stores accept-loss parking", 0).await;
    site.run("stores accept-loss control", 0).await;
    site.run("migrate", 0).await;
    until_recovered(&site.serve().await).await;
}
