//! Tests what a rejected configuration leaves behind, and reloads in a gateway that does not poll.

use std::fs;

use hookgate_backends::proxy::{Fault, Plan};
use hookgate_tests::gateway::Gateway;
use rustix::process::Signal;

use super::account::Account;
use super::{NEW_SECRET, OLD_SECRET, config, status, until_accepts, until_healthy};

/// Like [`config`], with polling and refreshing disabled.
fn config_without_polling(references: &[&str]) -> String {
    config(references).replace("100ms", "0s")
}

#[tokio::test]
async fn a_start_with_the_last_good_copy_uses_no_secret_from_the_rejected_region() {
    let mut aws = Account::new().await;
    aws.put_parameter("/a", OLD_SECRET).await;
    aws.upload(&config_without_polling(&["ssm:/a"])).await;
    let gateway = aws.serve().await;
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 202);
    gateway.kill().await.unwrap();
    aws.region = "eu-west-1";
    aws.put_parameter("/a", NEW_SECRET).await;
    aws.region = "us-east-1";
    let other_region_config = config_without_polling(&["ssm:/a", "env:UNSET"])
        .replace("[aws]", "[aws]\nregion = \"eu-west-1\"");
    aws.upload(&other_region_config).await;
    // The request for the rejected configuration succeeds, and the one for the last good copy fails.
    let faults = [Fault::None, Fault::aws(400, "AccessDeniedException")];
    aws.proxy
        .set_plan(Plan::script(faults).for_operation("GetParameter"));
    let gateway = aws.serve().await;
    aws.until_logged("starting with the last good copy").await;
    assert_ne!(status(&gateway, 0, NEW_SECRET).await, 202);
    until_accepts(&gateway, 0, OLD_SECRET).await;
}

#[tokio::test]
async fn a_secret_file_that_is_rotated_at_sighup_is_logged() {
    let aws = Account::new().await;
    let file = aws.directory.path().join("key");
    fs::write(&file, OLD_SECRET).unwrap();
    let reference = format!("file:{}", file.display());
    aws.upload(&config_without_polling(&[reference.as_str()]))
        .await;
    let gateway = aws.serve().await;
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 202);
    fs::write(&file, NEW_SECRET).unwrap();
    gateway.signal(Signal::HUP).unwrap();
    aws.until_logged("/t0/orders now uses a new secret").await;
    assert_eq!(status(&gateway, 0, NEW_SECRET).await, 202);
}

#[tokio::test]
async fn the_last_good_copy_is_written_again_although_nothing_is_polled() {
    let aws = Account::new().await;
    aws.upload(&config_without_polling(&["env:SECRET"])).await;
    let blocking_file = aws.directory.path().join("file");
    fs::write(&blocking_file, "").unwrap();
    let mut command = aws.command("serve");
    command.env("HOOKGATE_CONFIG_CACHE", "file/copies");
    let gateway = Gateway::launch(command, aws.directory.path()).await;
    aws.until_reported(&gateway, "troubles", "set HOOKGATE_CONFIG_CACHE")
        .await;
    fs::remove_file(&blocking_file).unwrap();
    until_healthy(&gateway).await;
    assert_eq!(
        fs::read_dir(blocking_file.join("copies")).unwrap().count(),
        1
    );
}
