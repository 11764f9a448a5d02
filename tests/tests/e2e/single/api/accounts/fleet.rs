//! Tests shared sources at two gateways that keep everything in PostgreSQL.

use hookgate_backends::postgres::Postgres;

use super::*;

/// Starts two gateways with their workers.
async fn fleet(url: &str, application: &Application) -> ([SingleSite; 2], [Gateway; 2]) {
    let tables = ["store", "queue"]
        .map(|table| format!("[{table}]\nkind = 'postgres'\ndatabase = 'main'\n"));
    let file = format!(
        "{}{}[parking]\ndatabase = 'main'\n[history]\ndatabase = 'main'\n{}{OWNER_CONFIG}keep_signature = true\n",
        shared_store_config(url),
        tables.concat(),
        global_destination_config(application)
    );
    let sites = [(); 2].map(|()| site_with(&file));
    sites[0].run("migrate", 0).await;
    let gateways = [sites[0].serve().await, sites[1].serve().await];
    (sites, gateways)
}

#[tokio::test]
async fn a_binding_reaches_the_other_gateway_and_concurrent_ones_have_one_winner() {
    let application = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let (_sites, gateways) = fleet(&database.url, &application).await;
    let clients = gateways.each_ref().map(Client::for_gateway);
    clients[0].create_with_account("acme", 1).await;
    let sent_count = std::cell::Cell::new(0);
    until("the other gateway has the binding", async || {
        let event = event(1, &sent_count.replace(sent_count.get() + 1).to_string());
        deliver(&gateways[1], &application, &event)
            .await
            .starts_with("/acme/")
    })
    .await;
    gateways[0].assert_status(&event(1, "0"), 200).await;

    clients[1].create("beta", json!({})).await;
    for account in 100..120 {
        let bind_account = async |client: Client, tenant| {
            let request = Signed::api(ADMIN_TOKEN, &format!("PUT {}", path(tenant, account)), "");
            Connection::to(client.0).send(&request).await.status
        };
        let mut statuses = <[_; 2]>::from(tokio::join!(
            bind_account(clients[0], "acme"),
            bind_account(clients[1], "beta")
        ));
        statuses.sort_unstable();
        assert_eq!(statuses, [201, 409]);
    }
}

#[tokio::test]
async fn earlier_events_are_replayed_and_erased_and_stopped_tenants_wait() {
    let application = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let (_sites, gateways) = fleet(&database.url, &application).await;
    before_binding::replay_and_delete(&gateways[0], &application).await;
    let other_app = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    let (_sites, gateways) = fleet(&database.url, &other_app).await;
    limits::events_wait_while_stopped(&gateways[0], &other_app).await;
}
