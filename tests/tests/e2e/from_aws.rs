//! Tests loading the configuration from S3 and secrets from Secrets Manager and Parameter Store, including when they
//! change, are invalid or are unreachable.

pub mod account;
mod destinations;
mod newline;
mod reload;
mod sso;
mod worker;

use account::{Account, OBJECT};
use hookgate_backends::proxy::{Fault, Plan};
use hookgate_tests::gateway::Gateway;
use hookgate_tests::poll::until;
use hookgate_tests::provider::Connection;
use rustix::process::Signal;
use serde_json::json;

use crate::setup;

const OLD: &str = "hush-the-secret-before-it";
const NEW: &str = "hush-the-secret-after-it";

/// Returns a configuration with tenants `t0`, `t1`, …, each with one source whose secret is the corresponding reference
/// in `references`.
fn config(references: &[&str]) -> String {
    let source = |(n, reference): (usize, &&str)| {
        setup::orders(&format!("t{n}"), "orders", "X").replace("env:X", reference)
    };
    let sources: String = references.iter().enumerate().map(source).collect();
    let head = setup::head().replace("[admin]\nlisten = \"127.0.0.1:0\"\n", "");
    format!(
        "{head}watch = \"100ms\"\n[aws]\nsecret_refresh = \"100ms\"\n[admin]\nlisten = \"127.0.0.1:0\"\n{sources}"
    )
}

async fn status(gateway: &Gateway, tenant: usize, secret: &str) -> u16 {
    let source = format!("t{tenant}/orders");
    let id = fastrand::u64(..).to_string();
    let mut to = Connection::to(gateway.ingress);
    let order = setup::order(&source, secret, &id, "c", "");
    to.send(&order).await.status
}

async fn until_accepts(gateway: &Gateway, tenant: usize, secret: &str) {
    let description = format!("t{tenant} takes {secret}");
    until(&description, async || {
        status(gateway, tenant, secret).await == 202
    })
    .await;
}

async fn recovers(gateway: &Gateway) {
    until("all is well again", async || {
        let readiness = gateway.readiness().await;
        readiness["ready"] == true
            && readiness["troubles"] == json!([])
            && readiness["refused_change"].is_null()
    })
    .await;
    gateway.assert_metric("hookgate_refresh_troubles", 0).await;
}

#[tokio::test]
async fn a_partial_object_is_rejected_while_serving_and_at_a_restart() {
    let aws = Account::new().await;
    let one = config(&["env:SECRET"]);
    let two = config(&["env:SECRET"; 2]);
    aws.upload(&one).await;
    let mut gateway = aws.serve().await;
    assert_eq!(status(&gateway, 1, OLD).await, 404);
    aws.upload(&two).await;
    until_accepts(&gateway, 1, OLD).await;
    for (half, reason) in [
        (&two[..two.len() - 5], "invalid TOML"),
        (&two[..two.rfind("secrets.").unwrap()], "/t1/orders: "),
        (&config(&[]), "no sources any more"),
        (&format!("# begin\n{one}"), "its last is not `# end`"),
        ("", "hookgate.toml: error: the S3 object is empty"),
    ] {
        aws.upload(half).await;
        assert!(aws.reports(&gateway, "refused_change", reason).await);
        assert_eq!(status(&gateway, 1, OLD).await, 202, "{reason}");
        gateway.kill().await.unwrap();
        gateway = aws.serve().await;
        assert!(aws.reports(&gateway, "refused_change", reason).await);
        assert_eq!(status(&gateway, 1, OLD).await, 202, "restarted: {reason}");
    }
    aws.upload(&format!("# begin\n{}# end\n", config(&[])))
        .await;
    recovers(&gateway).await;
    assert_eq!(status(&gateway, 0, OLD).await, 404);
}

#[tokio::test]
async fn the_last_good_object_serves_while_s3_is_unavailable_or_slow() {
    let aws = Account::new().await;
    aws.expect("serve", 78, "there is no such object").await;
    aws.upload(&"#".repeat((16 << 20) + 1)).await;
    aws.expect("serve", 78, "larger than 16 MiB").await;
    // The proxy serves a valid configuration with the ETag of the invalid one in S3. If the gateway downloaded the
    // object again despite the unchanged ETag, it would report an error.
    let etag = aws.upload("no TOML").await;
    let text = config(&["env:SECRET"]);
    let whole = format!(
        "HTTP/1.1 200 OK\r\netag: {etag}\r\ncontent-length: {}\r\n\r\n{text}",
        text.len()
    );
    aws.proxy.set(Plan::script([
        Fault::CutBefore,
        Fault::Respond(whole.into()),
    ]));
    // The gateway also runs in a different region than the bucket.
    let mut command = aws.command("serve");
    command.env("AWS_REGION", "eu-west-1");
    let gateway = Gateway::launch(command, aws.directory.path()).await;
    let before = aws.proxy.replies();
    until("it has asked again", async || {
        aws.proxy.replies() > before + 5
    })
    .await;
    recovers(&gateway).await;
    aws.delete_object().await;
    for (fault, reason) in [
        (Fault::None, "there is no such object"),
        (Fault::Blackhole, "did not respond within 5s"),
        (Fault::CutBefore, "is unreachable"),
    ] {
        aws.proxy.set(Plan::always(fault));
        assert!(aws.reports(&gateway, "troubles", reason).await);
        assert_eq!(status(&gateway, 0, OLD).await, 202, "{reason}");
    }
    gateway.kill().await.unwrap();
    let gateway = aws.serve().await;
    assert!(aws.reports(&gateway, "troubles", OBJECT).await);
    gateway.assert_metric("hookgate_refresh_troubles", 1).await;
    assert_eq!(status(&gateway, 0, OLD).await, 202);
    aws.upload(&config(&["env:SECRET"; 2])).await;
    aws.proxy.set(Plan::healthy());
    until_accepts(&gateway, 1, OLD).await;
    recovers(&gateway).await;

    gateway.kill().await.unwrap();
    let mut command = aws.command("serve");
    let blocking_file = aws.directory.path().join("file");
    std::fs::write(&blocking_file, "").unwrap();
    command.env("HOOKGATE_CONFIG_CACHE", "file/copies");
    let gateway = Gateway::launch(command, aws.directory.path()).await;
    assert!(
        aws.reports(&gateway, "troubles", "set HOOKGATE_CONFIG_CACHE")
            .await
    );
    std::fs::remove_file(blocking_file).unwrap();
    recovers(&gateway).await;
}

#[tokio::test]
async fn secrets_come_from_another_region_only_after_a_restart() {
    let mut aws = Account::new().await;
    aws.put_parameter("/a", OLD).await;
    aws.upload(&config(&["ssm:/a"])).await;
    let gateway = aws.serve().await;
    aws.region = "eu-west-1";
    aws.put_parameter("/a", NEW).await;
    aws.region = "us-east-1";
    let moved = config(&["ssm:/a", "env:SECRET"]).replace("[aws]", "[aws]\nregion = \"eu-west-1\"");
    aws.upload(&moved).await;
    until_accepts(&gateway, 1, OLD).await;
    aws.logs("changes in [aws] take effect at the next start")
        .await;
    assert_eq!(status(&gateway, 0, OLD).await, 202);
    gateway.kill().await.unwrap();
    assert_eq!(status(&aws.serve().await, 0, NEW).await, 202);
}

#[tokio::test]
async fn a_broken_secret_keeps_its_last_value_and_blocks_no_other_rotation() {
    let aws = Account::new().await;
    let secret_input = |value: &str| json!({ "Name": "a", "SecretId": "a", "SecretString": json!({ "k": value }).to_string() });
    aws.secrets_manager("CreateSecret", secret_input(OLD)).await;
    aws.put_parameter("/b", OLD).await;
    aws.upload(&config(&["secretsmanager:a#k", "ssm:/b"])).await;
    let gateway = aws.serve().await;
    assert_eq!(status(&gateway, 0, OLD).await, 202);
    aws.secrets_manager("PutSecretValue", secret_input(NEW))
        .await;
    until_accepts(&gateway, 0, NEW).await;
    assert_eq!(status(&gateway, 0, OLD).await, 401);

    aws.upload(&config(&["secretsmanager:a#k", "ssm:/b", "ssm:/c"]))
        .await;
    assert!(
        aws.reports(
            &gateway,
            "refused_change",
            "ssm:/c: there is no such secret"
        )
        .await
    );
    let put = "PutSecretValue";
    for (operation, input, reason) in [
        (
            put,
            secret_input("hush"),
            "/t0/orders cannot use its new secret",
        ),
        (
            put,
            json!({ "SecretId": "a", "SecretBinary": "/wA=" }),
            "stays in use: the secret is binary",
        ),
        (
            put,
            json!({ "SecretId": "a", "SecretString": OLD }),
            "stays in use: the secret is not a JSON object",
        ),
        (
            "DeleteSecret",
            json!({ "SecretId": "a" }),
            "stays in use: the secret is marked for deletion",
        ),
    ] {
        aws.secrets_manager(operation, input).await;
        assert!(aws.reports(&gateway, "troubles", reason).await);
        let rotated = format!("{NEW}{}", fastrand::u64(..));
        aws.put_parameter("/b", &rotated).await;
        until_accepts(&gateway, 1, &rotated).await;
        assert_eq!(status(&gateway, 0, NEW).await, 202, "{reason}");
    }
    aws.secrets_manager("RestoreSecret", json!({ "SecretId": "a" }))
        .await;
    aws.secrets_manager(put, secret_input(OLD)).await;
    aws.put_parameter("/c", OLD).await;
    until_accepts(&gateway, 2, OLD).await;
    recovers(&gateway).await;

    aws.upload(&config(&["secretsmanager:a"])).await;
    aws.expect("check", 0, "select one of the object's keys with NAME#key")
        .await;
}

#[tokio::test]
async fn a_gateway_is_not_ready_before_it_has_its_secrets_and_stays_ready_after() {
    let aws = Account::new().await;
    aws.put_parameter("/a", OLD).await;
    aws.upload(&config(&["ssm:/a", "ssm:/missing"])).await;
    let denied =
        Plan::always(Fault::aws(400, "AccessDeniedException")).for_operation("GetParameters");
    aws.proxy.set(denied.for_operation("GetParameter"));
    aws.expect(
        "check",
        78,
        "hint: allow this action in the policy of this process's IAM role",
    )
    .await;
    aws.expect(
        "check --offline",
        0,
        "ssm:/a: AWS is not contacted with `--offline`",
    )
    .await;
    let gateway = aws.serve().await;
    assert!(
        !aws.reports(&gateway, "troubles", "ssm:/a: AccessDenied")
            .await
    );
    assert_eq!(status(&gateway, 0, OLD).await, 503);
    aws.proxy.set(Plan::healthy());
    until_accepts(&gateway, 0, OLD).await;
    assert!(
        aws.reports(&gateway, "troubles", "ssm:/missing: there is no such")
            .await
    );
    aws.proxy
        .set(Plan::always(Fault::aws(400, "ThrottlingException")).for_operation("GetParameters"));
    assert!(
        aws.reports(&gateway, "troubles", "ssm:/missing: Throttling")
            .await
    );
    assert_eq!(status(&gateway, 0, OLD).await, 202);
}

#[tokio::test]
async fn a_gateway_is_ready_without_the_secret_of_its_history_and_records_once_it_has_that() {
    for error in ["AccessDeniedException", "ThrottlingException"] {
        let aws = Account::new().await;
        let database = hookgate_backends::postgres::Postgres::shared().database();
        aws.put_parameter("/database", &database.await.unwrap().url)
            .await;
        let history = "[databases.main]\nurl = 'ssm:/database'\n[history]\ndatabase = 'main'\n";
        aws.upload(&(config(&["env:SECRET"]) + history)).await;
        aws.proxy.set(
            Plan::always(Fault::aws(400, error))
                .for_operation("GetParameters")
                .for_operation("GetParameter"),
        );
        let gateway = aws.serve().await;
        assert!(aws.reports(&gateway, "troubles", "ssm:/database").await);
        assert_eq!(status(&gateway, 0, OLD).await, 202);
        aws.proxy.set(Plan::healthy());
        let is_recorded = async || {
            gateway
                .metric("hookgate_history_records_total")
                .await
                .unwrap()
                == 1
        };
        until("the event is recorded", is_recorded).await;
    }
}

#[tokio::test]
async fn parameters_are_read_in_batches_of_ten_and_on_sighup_and_health_needs_no_aws() {
    let aws = Account::new().await;
    let references: Vec<_> = (0..25).map(|n| format!("ssm:/p/{n}")).collect();
    for reference in &references {
        aws.put_parameter(&reference[4..], OLD).await;
    }
    let admin = format!(
        "[admin]\ntoken = \"ssm:/p/0\"\nlisten = \"127.0.0.1:{}\"",
        setup::port()
    );
    let text =
        config(&references.iter().map(String::as_str).collect::<Vec<_>>()).replace("100ms", "0s");
    aws.upload(&text.replace("[admin]\nlisten = \"127.0.0.1:0\"", &admin))
        .await;
    let gateway = aws.serve().await;
    assert_eq!(aws.proxy.requests(), 1 + 3);
    aws.put_parameter("/p/24", NEW).await;
    gateway.signal(Signal::HUP).unwrap();
    aws.logs("/t24/orders now uses a new secret").await;
    assert_eq!(status(&gateway, 24, NEW).await, 202);
    aws.expect(
        &format!("send t24/orders --to http://{}", gateway.ingress),
        0,
        "202",
    )
    .await;
    aws.expect("events list", 0, "t24").await;
    aws.proxy.set(Plan::always(Fault::Blackhole));
    aws.expect("health", 0, "ready").await;
}
