//! Tests a fleet that is down while events occur, and is killed while it recovers them.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_backends::postgres::Postgres;
use hookgate_tests::poll::until_within;

use super::*;

const RECOVERY_TIMEOUT: Duration = Duration::from_mins(10);

/// Repeats the webhooks of every seventh event, as Stripe's retries and GitHub's manual redeliveries do.
async fn retry_some(provider: &Provider, gateway: &Gateway, numbers: std::ops::Range<usize>) {
    let mut connection = Connection::to(gateway.ingress);
    for number in numbers.step_by(7) {
        let (id, guid) = (format!("evt_{number}"), format!("guid-{number}"));
        if connection
            .send(&stripe_webhook(&id, API_VERSION))
            .await
            .is_success()
        {
            provider.records().delivered.insert(id);
        }
        provider.add_attempt(
            &guid,
            connection.send(&github_webhook(&guid)).await.status,
            0,
            true,
        );
    }
}

/// Returns two sites that share a database, and have these sources.
async fn fleet(database_url: &str, application: &Application, sources: &str) -> [SingleSite; 2] {
    let tables = ["store", "queue"]
        .map(|table| format!("[{table}]\nkind = 'postgres'\ndatabase = 'main'\n"));
    let file = format!(
        "{}{}[worker]\nvisibility = '3s'\n[parking]\ndatabase = 'main'\n{}{sources}",
        shared_store_config(database_url),
        tables.concat(),
        global_destination_config(application),
    );
    let file = file.replace("plugin =", "ordering = 'none'\nplugin =");
    let sites = [(); 2].map(|()| site_with(&file));
    for site in &sites {
        site.write("provider.key", TOKEN);
    }
    sites[0].run("migrate", 0).await;
    sites
}

#[tokio::test]
async fn a_gateway_lists_the_problems_that_another_has_found() {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let database = Postgres::shared().database().await.unwrap();
    let sections = source("github", &provider, GITHUB_WEBHOOK_CONFIG)
        + "[[routes]]\ntype = 'github.push'\nto = ['archive']\n";
    let sites = fleet(&database.url, &application, &sections).await;
    // The second gateway cannot find anything by itself.
    sites[1].write("provider.key", "revoked");
    provider.records().settings = Some(json!({ "events": [] }));
    let metric = r#"hookgate_webhook_missing_types{tenant="acme",source="github"}"#;
    let first = sites[0].serve().await;
    first.until_metric(metric, 1).await;
    first.stop().await;
    let second = sites[1].serve().await;
    until("both problems are listed", async || {
        let list = Client::for_gateway(&second)
            .get("recovery-problems")
            .await
            .to_string();
        list.contains("github.push") && list.contains("revoked")
    })
    .await;
}

/// Each provider has `count` events.
async fn recover_after_an_outage(count: usize) {
    let (application, provider) = (Application::start().await, Provider::start().await);
    let database = Postgres::shared().database().await.unwrap();
    let sources = source("github", &provider, GITHUB_WEBHOOK_CONFIG)
        + &source("stripe", &provider, STRIPE_WEBHOOK_CONFIG);
    let sites = fleet(&database.url, &application, &sources).await;
    let gateway = sites[0].serve().await;
    for source in ["github", "stripe"] {
        until_scheduled(&gateway, source, |_| true).await;
    }
    gateway.kill().await.unwrap();
    for number in 0..count {
        provider.add_event(&format!("evt_{number}"), "invoice.paid", 0);
        provider.add_attempt(&format!("guid-{number}"), 502, 0, false);
    }
    let requests = provider.records().requests;
    provider.records().limited = [2, 3, count / 2, count]
        .map(|number| requests + number)
        .into();

    let mut gateways = Vec::new();
    for round in 1..=2 {
        for gateway in gateways {
            Gateway::kill(gateway).await.unwrap();
        }
        gateways = vec![sites[0].serve().await, sites[1].serve().await];
        provider.records().gateway = Some(gateways[round % 2].ingress);
        let min_redelivered = round * count / 3;
        until_within(RECOVERY_TIMEOUT, "recovery progresses", async || {
            provider.redelivered().len() >= min_redelivered
        })
        .await;
        retry_some(
            &provider,
            &gateways[0],
            min_redelivered / 2..min_redelivered * 3 / 2,
        )
        .await;
    }
    let events = || ids(&application).into_iter().collect::<BTreeSet<_>>().len();
    until_within(RECOVERY_TIMEOUT, "every event arrives", async || {
        application.mock.calls() >= 2 * count && events() == 2 * count
    })
    .await;
    retry_some(&provider, &gateways[1], 3..count).await;
    gateways[0]
        .until_metric(r#"hookgate_queue_depth{state="visible"}"#, 0)
        .await;
    for gateway in gateways {
        gateway.stop().await;
    }
    let mut keys = BTreeMap::<_, BTreeSet<_>>::new();
    for (id, key) in ids(&application)
        .into_iter()
        .zip(application.mock.idempotency_keys())
    {
        keys.entry(id).or_default().insert(key);
    }
    keys.retain(|_, keys| keys.len() > 1);
    assert_eq!(keys, BTreeMap::new());
}

#[tokio::test]
async fn each_of_300_missed_events_has_one_idempotency_key() {
    recover_after_an_outage(150).await;
}

#[tokio::test]
async fn each_of_10000_missed_events_has_one_idempotency_key() {
    recover_after_an_outage(5000).await;
}
