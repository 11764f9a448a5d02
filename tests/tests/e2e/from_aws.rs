//! Tests loading the configuration from S3 and secrets from Secrets Manager and Parameter Store, including when they
//! change, are invalid or are unreachable.

pub mod account;
mod destinations;
mod newline;
mod reload;
mod sso;
mod worker;

use account::{Account, CONFIG_OBJECT_URL};
use hookgate_backends::proxy::{Fault, Plan};
use hookgate_tests::gateway::Gateway;
use hookgate_tests::poll::until;
use hookgate_tests::provider::Connection;
use rustix::process::Signal;
use serde_json::json;

use crate::setup;

const OLD_SECRET: &str = "hush-the-secret-before-it";
const NEW_SECRET: &str = "hush-the-secret-after-it";

/// Returns a configuration with tenants `t0`, `t1`, …, each with one source whose secret is the corresponding reference
/// in `references`.
fn config(references: &[&str]) -> String {
    let source = |(n, reference): (usize, &&str)| {
        setup::orders_source(&format!("t{n}"), "orders", "X").replace("env:X", reference)
    };
    let sources: String = references.iter().enumerate().map(source).collect();
    let head = setup::base_config().replace("[admin]\nlisten = \"127.0.0.1:0\"\n", "");
    format!(
        "{head}watch = \"100ms\"\n[aws]\nsecret_refresh = \"100ms\"\n[admin]\nlisten = \"127.0.0.1:0\"\n{sources}"
    )
}

async fn status(gateway: &Gateway, tenant: usize, secret: &str) -> u16 {
    let source = format!("t{tenant}/orders");
    let id = fastrand::u64(..).to_string();
    let mut connection = Connection::to(gateway.ingress);
    let order = setup::order(&source, secret, &id, "c", "");
    connection.send(&order).await.status
}

async fn until_accepts(gateway: &Gateway, tenant: usize, secret: &str) {
    let description = format!("t{tenant} takes {secret}");
    until(&description, async || {
        status(gateway, tenant, secret).await == 202
    })
    .await;
}

async fn until_healthy(gateway: &Gateway) {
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
    let one_tenant_config = config(&["env:SECRET"]);
    let two_tenant_config = config(&["env:SECRET"; 2]);
    aws.upload(&one_tenant_config).await;
    let mut gateway = aws.serve().await;
    assert_eq!(status(&gateway, 1, OLD_SECRET).await, 404);
    aws.upload(&two_tenant_config).await;
    until_accepts(&gateway, 1, OLD_SECRET).await;
    for (half, reason) in [
        (
            &two_tenant_config[..two_tenant_config.len() - 5],
            "invalid TOML",
        ),
        (
            &two_tenant_config[..two_tenant_config.rfind("secrets.").unwrap()],
            "/t1/orders: ",
        ),
        (&config(&[]), "no sources any more"),
        (
            &format!("# begin\n{one_tenant_config}"),
            "its last is not `# end`",
        ),
        ("", "hookgate.toml: error: the S3 object is empty"),
    ] {
        aws.upload(half).await;
        assert!(aws.until_reported(&gateway, "refused_change", reason).await);
        assert_eq!(status(&gateway, 1, OLD_SECRET).await, 202, "{reason}");
        gateway.kill().await.unwrap();
        gateway = aws.serve().await;
        assert!(aws.until_reported(&gateway, "refused_change", reason).await);
        assert_eq!(
            status(&gateway, 1, OLD_SECRET).await,
            202,
            "restarted: {reason}"
        );
    }
    aws.upload(&format!("# begin\n{}# end\n", config(&[])))
        .await;
    until_healthy(&gateway).await;
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 404);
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
    let raw_response = format!(
        "HTTP/1.1 200 OK\r\netag: {etag}\r\ncontent-length: {}\r\n\r\n{text}",
        text.len()
    );
    aws.proxy.set_plan(Plan::script([
        Fault::CutBefore,
        Fault::Respond(raw_response.into()),
    ]));
    // The gateway also runs in a different region than the bucket.
    let mut command = aws.command("serve");
    command.env("AWS_REGION", "eu-west-1");
    let gateway = Gateway::launch(command, aws.directory.path()).await;
    let replies_before = aws.proxy.replies();
    until("it has asked again", async || {
        aws.proxy.replies() > replies_before + 5
    })
    .await;
    until_healthy(&gateway).await;
    aws.delete_object().await;
    for (fault, reason) in [
        (Fault::None, "there is no such object"),
        (Fault::Blackhole, "did not respond within 5s"),
        (Fault::CutBefore, "is unreachable"),
    ] {
        aws.proxy.set_plan(Plan::always(fault));
        assert!(aws.until_reported(&gateway, "troubles", reason).await);
        assert_eq!(status(&gateway, 0, OLD_SECRET).await, 202, "{reason}");
    }
    gateway.kill().await.unwrap();
    let gateway = aws.serve().await;
    assert!(
        aws.until_reported(&gateway, "troubles", CONFIG_OBJECT_URL)
            .await
    );
    gateway.assert_metric("hookgate_refresh_troubles", 1).await;
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 202);
    aws.upload(&config(&["env:SECRET"; 2])).await;
    aws.proxy.set_plan(Plan::healthy());
    until_accepts(&gateway, 1, OLD_SECRET).await;
    until_healthy(&gateway).await;

    gateway.kill().await.unwrap();
    let mut command = aws.command("serve");
    let blocking_file = aws.directory.path().join("file");
    std::fs::write(&blocking_file, "").unwrap();
    command.env("HOOKGATE_CONFIG_CACHE", "file/copies");
    let gateway = Gateway::launch(command, aws.directory.path()).await;
    assert!(
        aws.until_reported(&gateway, "troubles", "set HOOKGATE_CONFIG_CACHE")
            .await
    );
    std::fs::remove_file(blocking_file).unwrap();
    until_healthy(&gateway).await;
}

#[tokio::test]
async fn secrets_come_from_another_region_only_after_a_restart() {
    let mut aws = Account::new().await;
    aws.put_parameter("/a", OLD_SECRET).await;
    aws.upload(&config(&["ssm:/a"])).await;
    let gateway = aws.serve().await;
    aws.region = "eu-west-1";
    aws.put_parameter("/a", NEW_SECRET).await;
    aws.region = "us-east-1";
    let other_region_config =
        config(&["ssm:/a", "env:SECRET"]).replace("[aws]", "[aws]\nregion = \"eu-west-1\"");
    aws.upload(&other_region_config).await;
    until_accepts(&gateway, 1, OLD_SECRET).await;
    aws.until_logged("changes in [aws] take effect at the next start")
        .await;
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 202);
    gateway.kill().await.unwrap();
    assert_eq!(status(&aws.serve().await, 0, NEW_SECRET).await, 202);
}

#[tokio::test]
async fn a_broken_secret_keeps_its_last_value_and_blocks_no_other_rotation() {
    let aws = Account::new().await;
    let secret_input = |value: &str| json!({ "Name": "a", "SecretId": "a", "SecretString": json!({ "k": value }).to_string() });
    aws.secrets_manager("CreateSecret", secret_input(OLD_SECRET))
        .await;
    aws.put_parameter("/b", OLD_SECRET).await;
    aws.upload(&config(&["secretsmanager:a#k", "ssm:/b"])).await;
    let gateway = aws.serve().await;
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 202);
    aws.secrets_manager("PutSecretValue", secret_input(NEW_SECRET))
        .await;
    until_accepts(&gateway, 0, NEW_SECRET).await;
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 401);

    aws.upload(&config(&["secretsmanager:a#k", "ssm:/b", "ssm:/c"]))
        .await;
    assert!(
        aws.until_reported(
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
            json!({ "SecretId": "a", "SecretString": OLD_SECRET }),
            "stays in use: the secret is not a JSON object",
        ),
        (
            "DeleteSecret",
            json!({ "SecretId": "a" }),
            "stays in use: the secret is marked for deletion",
        ),
    ] {
        aws.secrets_manager(operation, input).await;
        assert!(aws.until_reported(&gateway, "troubles", reason).await);
        let rotated_secret = format!("{NEW_SECRET}{}", fastrand::u64(..));
        aws.put_parameter("/b", &rotated_secret).await;
        until_accepts(&gateway, 1, &rotated_secret).await;
        assert_eq!(status(&gateway, 0, NEW_SECRET).await, 202, "{reason}");
    }
    aws.secrets_manager("RestoreSecret", json!({ "SecretId": "a" }))
        .await;
    aws.secrets_manager(put, secret_input(OLD_SECRET)).await;
    aws.put_parameter("/c", OLD_SECRET).await;
    until_accepts(&gateway, 2, OLD_SECRET).await;
    until_healthy(&gateway).await;

    aws.upload(&config(&["secretsmanager:a"])).await;
    aws.expect("check", 0, "select one of the object's keys with NAME#key")
        .await;
}

#[tokio::test]
async fn a_gateway_is_not_ready_before_it_has_its_secrets_and_stays_ready_after() {
    let aws = Account::new().await;
    aws.put_parameter("/a", OLD_SECRET).await;
    aws.upload(&config(&["ssm:/a", "ssm:/missing"])).await;
    let denied =
        Plan::always(Fault::aws(400, "AccessDeniedException")).for_operation("GetParameters");
    aws.proxy.set_plan(denied.for_operation("GetParameter"));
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
        !aws.until_reported(&gateway, "troubles", "ssm:/a: AccessDenied")
            .await
    );
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 503);
    aws.proxy.set_plan(Plan::healthy());
    until_accepts(&gateway, 0, OLD_SECRET).await;
    assert!(
        aws.until_reported(&gateway, "troubles", "ssm:/missing: there is no such")
            .await
    );
    aws.proxy.set_plan(
        Plan::always(Fault::aws(400, "ThrottlingException")).for_operation("GetParameters"),
    );
    assert!(
        aws.until_reported(&gateway, "troubles", "ssm:/missing: Throttling")
            .await
    );
    assert_eq!(status(&gateway, 0, OLD_SECRET).await, 202);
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
        aws.proxy.set_plan(
            Plan::always(Fault::aws(400, error))
                .for_operation("GetParameters")
                .for_operation("GetParameter"),
        );
        let gateway = aws.serve().await;
        assert!(
            aws.until_reported(&gateway, "troubles", "ssm:/database")
                .await
        );
        assert_eq!(status(&gateway, 0, OLD_SECRET).await, 202);
        aws.proxy.set_plan(Plan::healthy());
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
        aws.put_parameter(&reference[4..], OLD_SECRET).await;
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
    aws.put_parameter("/p/24", NEW_SECRET).await;
    gateway.signal(Signal::HUP).unwrap();
    aws.until_logged("/t24/orders now uses a new secret").await;
    assert_eq!(status(&gateway, 24, NEW_SECRET).await, 202);
    aws.expect(
        &format!("send t24/orders --to http://{}", gateway.ingress),
        0,
        "202",
    )
    .await;
    aws.expect("events list", 0, "t24").await;
    aws.proxy.set_plan(Plan::always(Fault::Blackhole));
    aws.expect("health", 0, "ready").await;
}
