//! Tests the limits of tenants.

use super::isolation::send_distinct;
use super::*;
use crate::tmpfs::Tmpfs;

async fn statuses(gateway: &Gateway, tenant: &str, ids: &[&str]) -> Vec<u16> {
    send_distinct(gateway, tenant, ids.iter().map(|id| (*id).to_owned())).await
}

fn two_tenant_config() -> String {
    setup::orders_source("acme", "orders", "SECRET")
        + &setup::orders_source("beta", "orders", "SECRET")
}

#[tokio::test]
async fn only_authenticated_new_events_count_against_the_rate_and_a_reload_keeps_the_count() {
    let limits = |tenant_limits: &str| {
        format!(
            "[limits]\nrate = '1/h'\nburst = 2\n{}[tenants.beta.limits]\n{tenant_limits}\n",
            two_tenant_config()
        )
    };
    let site = SingleSite::new(&limits("rate = 0"));
    let gateway = site.serve().await;
    let mut connection = Connection::to(gateway.ingress);
    for n in 0..5 {
        let forged_order = setup::order(
            "acme/orders",
            "not the secret of the provider",
            &format!("f{n}"),
            "f",
            "",
        );
        connection.assert_status(&forged_order, 401).await;
    }
    assert_eq!(
        statuses(&gateway, "acme", &["a", "a", "a", "b", "c", "a"]).await,
        [202, 200, 200, 202, 429, 200]
    );
    assert_eq!(statuses(&gateway, "beta", &["a", "b", "c"]).await, [202; 3]);
    site.expect("rejects list", 0, "`limits.rate`").await;
    gateway
        .assert_metric("hookgate_limited_total{tenant=\"acme\",limit=\"rate\"}", 1)
        .await;

    assert!(site.reload(&gateway, &limits("burst = 1")).await);
    assert_eq!(statuses(&gateway, "acme", &["c"]).await, [429]);
    assert_eq!(statuses(&gateway, "beta", &["d", "e"]).await, [202, 429]);
    assert!(site.reload(&gateway, &two_tenant_config()).await);
    assert_eq!(statuses(&gateway, "acme", &["c"]).await, [202]);
}

#[tokio::test]
async fn a_tenants_max_body_applies_to_it_alone() {
    let site = SingleSite::new(&format!(
        "{}[tenants.acme.limits]\nmax_body = '1KiB'\n",
        two_tenant_config()
    ));
    let gateway = site.serve().await;
    for (tenant, size, status) in [
        ("acme", 500, 202),
        ("acme", 2_000, 413),
        ("beta", 2_000, 202),
    ] {
        let order = setup::order(
            &format!("{tenant}/orders"),
            SECRET,
            &size.to_string(),
            "a",
            &"x".repeat(size),
        );
        assert_eq!(gateway.status_of(&order).await, status);
    }
    site.expect("rejects list", 0, "`limits.max_body` allows 1024")
        .await;
}

#[tokio::test]
async fn a_full_backlog_rejects_only_that_tenants_new_events_until_it_drains() {
    let application = Application::start().await;
    let site = SingleSite::new(&format!(
        "[limits]\nmax_backlog = 3\n{}{}",
        application.tenant("acme", ""),
        application.tenant("beta", "")
    ));
    let gateway = site.serve().await;
    site.run("destinations pause acme/app", 0).await;
    assert_eq!(statuses(&gateway, "acme", &["a", "b", "c"]).await, [202; 3]);
    site.until_logged("a tenant has reached `max_backlog`")
        .await;
    assert_eq!(statuses(&gateway, "acme", &["d", "a"]).await, [429, 200]);
    assert_eq!(statuses(&gateway, "beta", &["d"]).await, [202]);
    gateway.assert_metric("hookgate_backlogs_full", 1).await;
    site.run("destinations resume acme/app", 0).await;
    site.until_logged("`max_backlog` no longer limits a tenant")
        .await;
    assert_eq!(statuses(&gateway, "acme", &["d"]).await, [202]);
}

#[tokio::test]
async fn a_deep_queue_rejects_the_tenant_that_filled_it_and_accepts_the_others() {
    let queue = "[queue.embedded]\nlimits_from = 'start'\n[queue.pressure]\nhigh_water = 20\npoll = '100ms'\n";
    let site = SingleSite::new(&format!("{queue}{}", two_tenant_config()));
    let gateway = site.serve().await;
    let next_number = std::cell::Cell::new(0);
    // Before the queue is full, a 429 may only mean that the tenant has used its share of one interval.
    until("the queue is full", async || {
        let ids = (0..10).map(|_| format!("a{}", next_number.replace(next_number.get() + 1)));
        send_distinct(&gateway, "acme", ids).await;
        site.log().contains("level=\"full\"")
    })
    .await;
    assert_eq!(statuses(&gateway, "beta", &["a", "b"]).await, [202; 2]);
    assert_eq!(statuses(&gateway, "acme", &["z", "a0"]).await, [429, 200]);
}

#[tokio::test]
async fn max_stored_rejects_only_that_tenants_new_events_until_its_backlog_drains() {
    let application = Application::start().await;
    let site = SingleSite::new(&format!(
        "[limits]\nmax_stored = '100B'\n{}{}",
        application.tenant("acme", ""),
        application.tenant("beta", "")
    ));
    let gateway = site.serve().await;
    site.run("destinations pause acme/app", 0).await;
    assert_eq!(statuses(&gateway, "acme", &["a"]).await, [202]);
    site.until_logged("a tenant is near a limit").await;
    assert_eq!(statuses(&gateway, "acme", &["b", "a"]).await, [429, 200]);
    assert_eq!(statuses(&gateway, "beta", &["b"]).await, [202]);
    site.expect("rejects list", 0, "`limits.max_stored`").await;
    site.run("destinations resume acme/app", 0).await;
    until("the limit is lifted", async || {
        statuses(&gateway, "acme", &["b"]).await == [202]
    })
    .await;
}

#[tokio::test]
async fn a_nearly_full_disk_rejects_only_the_tenant_that_uses_the_most_space() {
    let application = Application::start().await;
    let site = SingleSite::new(&(application.tenant("acme", "") + &application.tenant("beta", "")));
    let Some(_disk) = Tmpfs::mount(site.path().join("parking"), 8 << 10).await else {
        return eprintln!("a filling disk is not tested, since mounting is not permitted");
    };
    let gateway = site.serve().await;
    site.run("destinations pause acme/app", 0).await;
    let note = "x".repeat(200_000);
    let mut status = 202;
    for id in 0..35 {
        let order = setup::order("acme/orders", SECRET, &id.to_string(), "a", &note);
        status = status.max(gateway.status_of(&order).await);
    }
    assert_eq!(status, 429);
    gateway.until_dequeued().await;
    send(&gateway, "beta", "b1").await;
    application.assert_receives(&["beta b1"]).await;
}
