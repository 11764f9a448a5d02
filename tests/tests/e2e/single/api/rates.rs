//! Tests `limits.scope = "fleet"` with processes that share a PostgreSQL database.

use hookgate_backends::postgres::Postgres;

use super::*;

const PROCESS_COUNT_METRIC: &str = "hookgate_rate_sharing_processes";

#[tokio::test]
async fn two_gateways_share_a_tenants_rate_until_one_of_them_stops() {
    let database = Postgres::shared().database().await.unwrap();
    let sections = format!(
        "destinations = false\n{}[parking]\ndatabase = 'main'\n[queue]\nkind = 'memory'\n[limits]\nrate = '10/h'\nscope = 'fleet'\n",
        shared_store_config(&database.url)
    );
    let sites = [(); 2].map(|()| site_with(&sections));
    sites[0].run("migrate", 0).await;
    let gateways = [sites[0].serve().await, sites[1].serve().await];
    assert_eq!(gateways[1].metric(PROCESS_COUNT_METRIC).await.unwrap(), 2);
    gateways[0].until_metric(PROCESS_COUNT_METRIC, 2).await;
    let client = Client::for_gateway(&gateways[0]);
    for tenant in ["acme", "globex"] {
        client.create(tenant, json!({})).await;
        client
            .create(&format!("{tenant}/sources/orders"), orders_source())
            .await;
    }
    let accepted = async |gateways: &[Gateway], source| {
        let mut accepted = 0;
        for (number, gateway) in gateways.iter().cycle().take(30).enumerate() {
            accepted +=
                usize::from(status(gateway, source, SECRET, &format!("a{number}")).await == 202);
        }
        accepted
    };
    // Separately, the gateways would accept 20. Reports that cross can shift a few events.
    let total_accepted = accepted(&gateways, "acme/orders").await;
    assert!((8..=13).contains(&total_accepted), "{total_accepted}");

    let [first, second] = gateways;
    second.stop().await;
    first.until_metric(PROCESS_COUNT_METRIC, 1).await;
    assert_eq!(accepted(&[first], "globex/orders").await, 10);
}

#[tokio::test]
async fn the_worker_starts_sharing_rate_limits_after_a_reload() {
    let application = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let sections = format!(
        "{}[parking]\ndatabase = 'main'\n{}",
        shared_store_config(&database.url),
        application.tenant("acme", "max_per_second = 100")
    );
    let site = site_with(&sections);
    site.run("migrate", 0).await;
    let gateway = site.serve().await;
    for (scope, processes, id) in [("fleet", 1, "a1"), ("process", 0, "a2")] {
        let sections = format!("{API_CONFIG}{sections}[limits]\nscope = '{scope}'\n");
        assert!(site.reload(&gateway, &sections).await);
        for name in [
            PROCESS_COUNT_METRIC,
            "hookgate_worker_rate_sharing_processes",
        ] {
            gateway.until_metric(name, processes).await;
        }
        send(&gateway, "acme", id).await;
    }
    application.assert_receives(&["acme a1", "acme a2"]).await;
}
