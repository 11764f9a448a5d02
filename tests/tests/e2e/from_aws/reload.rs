//! Tests what a rejected configuration leaves behind, and reloads in a gateway that does not poll.

use std::fs;

use hookgate_backends::proxy::{Fault, Plan};
use hookgate_tests::gateway::Gateway;
use rustix::process::Signal;

use super::account::Account;
use super::{NEW, OLD, config, recovers, status, until_accepts};

/// Like [`config`], with polling and refreshing disabled.
fn unpolled(references: &[&str]) -> String {
    config(references).replace("100ms", "0s")
}

#[tokio::test]
async fn a_start_with_the_last_good_copy_uses_no_secret_from_the_rejected_region() {
    let mut aws = Account::new().await;
    aws.put_parameter("/a", OLD).await;
    aws.upload(&unpolled(&["ssm:/a"])).await;
    let gateway = aws.serve().await;
    assert_eq!(status(&gateway, 0, OLD).await, 202);
    gateway.kill().await.unwrap();
    aws.region = "eu-west-1";
    aws.put_parameter("/a", NEW).await;
    aws.region = "us-east-1";
    let moved =
        unpolled(&["ssm:/a", "env:UNSET"]).replace("[aws]", "[aws]\nregion = \"eu-west-1\"");
    aws.upload(&moved).await;
    // The request for the rejected configuration succeeds, and the one for the last good copy fails.
    let faults = [Fault::None, Fault::aws(400, "AccessDeniedException")];
    aws.proxy
        .set(Plan::script(faults).for_operation("GetParameter"));
    let gateway = aws.serve().await;
    aws.logs("starting with the last good copy").await;
    assert_ne!(status(&gateway, 0, NEW).await, 202);
    until_accepts(&gateway, 0, OLD).await;
}

#[tokio::test]
async fn a_secret_file_that_is_rotated_at_sighup_is_logged() {
    let aws = Account::new().await;
    let file = aws.directory.path().join("key");
    fs::write(&file, OLD).unwrap();
    let reference = format!("file:{}", file.display());
    aws.upload(&unpolled(&[reference.as_str()])).await;
    let gateway = aws.serve().await;
    assert_eq!(status(&gateway, 0, OLD).await, 202);
    fs::write(&file, NEW).unwrap();
    gateway.signal(Signal::HUP).unwrap();
    aws.logs("/t0/orders now uses a new secret").await;
    assert_eq!(status(&gateway, 0, NEW).await, 202);
}

#[tokio::test]
async fn the_last_good_copy_is_written_again_although_nothing_is_polled() {
    let aws = Account::new().await;
    aws.upload(&unpolled(&["env:SECRET"])).await;
    let blocking_file = aws.directory.path().join("file");
    fs::write(&blocking_file, "").unwrap();
    let mut command = aws.command("serve");
    command.env("HOOKGATE_CONFIG_CACHE", "file/copies");
    let gateway = Gateway::launch(command, aws.directory.path()).await;
    aws.reports(&gateway, "troubles", "set HOOKGATE_CONFIG_CACHE")
        .await;
    fs::remove_file(&blocking_file).unwrap();
    recovers(&gateway).await;
    assert_eq!(
        fs::read_dir(blocking_file.join("copies")).unwrap().count(),
        1
    );
}
