//! The history, `listen` and `backup` work with the real body of a large event.

use std::process::Stdio;

use super::kept::with_parked_event;
use super::*;

#[tokio::test]
async fn the_history_exports_and_replays_a_body_whose_object_has_expired() {
    let site = AppSite::new(&[
        DIRECTORY_CONFIG,
        SMALL_QUEUE_CONFIG,
        DESTINATION_CONFIG,
        "history = {}",
    ])
    .await;
    let gateway = site.serve().await;
    let request = event("a1", &vec![0xff; 50_000]);
    accept(&gateway, &request).await;
    site.until_received(&request, 1).await;
    site.until_prints("history search --state delivered --json", "\"a1\"")
        .await;
    let encoded = data_encoding::BASE64.encode(&request.body);
    site.until_prints("history export --tenant acme", &encoded)
        .await;
    site.until_objects("large", 0).await;
    site.run("history replay --all").await;
    site.until_received(&request, 2).await;
}

#[tokio::test]
async fn listen_forwards_the_real_body() {
    let site = AppSite::new(&[DIRECTORY_CONFIG, SMALL_QUEUE_CONFIG]).await;
    let gateway = site.serve().await;
    accept(&gateway, &large_event("a1")).await;
    let mut command = site.command(&format!("listen --after 0 --to {}", site.url()));
    let _listen = command.stdout(Stdio::null()).spawn().unwrap();
    site.until_received(&large_event("a1"), 1).await;
}

#[tokio::test]
async fn a_backup_restores_parked_queued_and_spilled_events() {
    let (site, gateway) = with_parked_event().await;
    site.expire_large_objects();
    let gateway = site
        .restart(
            gateway,
            &[
                DIRECTORY_CONFIG,
                SMALL_QUEUE_CONFIG,
                SPILL_CONFIG,
                RATE_LIMIT,
            ],
        )
        .await;
    accept(&gateway, &large_event("b1")).await;
    accept(&gateway, &large_event("b2")).await;
    gateway.terminate().await.unwrap();
    assert_eq!(site.objects("spill").len(), 1);
    let settings = [
        DIRECTORY_CONFIG,
        SMALL_QUEUE_CONFIG,
        SPILL_CONFIG,
        DESTINATION_CONFIG,
    ];
    site.configure(&settings);
    site.run("backup copy").await;

    let restored_site = AppSite::new(&settings).await;
    for store in ["data", "parking", "payloads"] {
        fs::rename(
            site.path().join("copy").join(store),
            restored_site.path().join(store),
        )
        .unwrap();
    }
    let _gateway = restored_site.serve().await;
    restored_site.run("parked retry --wait --all").await;
    for id in ["a1", "b1", "b2"] {
        restored_site.until_received(&large_event(id), 1).await;
    }
}
