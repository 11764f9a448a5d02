//! Tests `--role`, which runs each half of one file in a process of its own.

use hookgate_backends::aws::Aws;
use hookgate_backends::postgres::Postgres;
use hookgate_tests::worker::Worker;

use super::*;
use crate::remote::site::{RemoteSite, StoreKind};

fn role_command(directory: &Path, role: &str) -> tokio::process::Command {
    let mut command = gateway::command(directory);
    command.args(["serve", "--role", role]);
    command
}

#[tokio::test]
async fn the_gateway_and_worker_roles_each_run_without_the_others_secrets() {
    let old_application = Application::start().await;
    let new_application = Application::start().await;
    let listeners = format!(
        "[queue.listen]\naddress = '127.0.0.1:{}'\naccess_keys.worker = 'file:worker.key'\n\
         [worker]\nadmin_listen = '127.0.0.1:{}'\n",
        setup::port(),
        setup::port()
    );
    let secret = "secret_headers.x-key = 'env:APPLICATION'";
    let site = SingleSite::new(&old_application.tenant("acme", secret));
    site.expect(
        "serve --role worker",
        78,
        "needs this listener to reach the embedded queue",
    )
    .await;
    site.configure(&(listeners.clone() + &old_application.tenant("acme", secret)));
    site.write("worker.key", "an access key of the tests");
    site.expect("check --offline --role gateway", 0, "no problems")
        .await;
    site.expect(
        "check --offline",
        78,
        "each event goes to only one of the consumers",
    )
    .await;

    let mut command = role_command(site.path(), "gateway");
    command.envs(ENVIRONMENT);
    let gateway = Gateway::launch(command, site.path()).await;
    send(&gateway, "acme", "a1").await;
    site.expect("status", 0, "1 waiting, 0 in flight").await;
    assert!(!site.path().join("parking").exists());

    let mut command = role_command(site.path(), "worker");
    command.env("APPLICATION", "a key");
    let worker = Worker::spawn(command, site.path()).await.unwrap();
    old_application.assert_receives(&["acme a1"]).await;
    assert_eq!(
        site.run(&format!("health --admin {}", worker.admin), 0)
            .await,
        "ready\n"
    );
    assert_eq!(site.run("destinations list", 0).await, "acme/app  active\n");
    site.expect(
        &format!("events list --admin {}", worker.admin),
        1,
        "ask a gateway",
    )
    .await;

    site.run("backup copy", 0).await;
    for file in ["copy/data/segments/CHECKPOINT", "copy/parking/parking.redb"] {
        assert!(site.path().join(file).exists(), "{file}");
    }

    site.configure(&(listeners + &new_application.tenant("acme", secret)));
    worker.signal(Signal::HUP).unwrap();
    let log = || site.read("worker.log");
    until("the worker reloads", async || {
        log().contains("were reloaded")
    })
    .await;
    send(&gateway, "acme", "a2").await;
    new_application.assert_receives(&["acme a2"]).await;
    for log in [log(), site.log()] {
        assert!(!log.contains("ERROR") && !log.contains("WARN"), "{log}");
    }

    gateway.stop().await;
    let readyz = async || hookgate_tests::admin::get(worker.admin, "/readyz").await.0;
    until("the worker misses its queue", async || {
        readyz().await == 503
    })
    .await;
    worker.stop().await;
}

#[tokio::test]
async fn the_worker_reads_sqs_in_the_gateways_process_and_in_its_own() {
    for first_role in ["all", "gateway"] {
        let remote = RemoteSite::new(StoreKind::DynamoDb).await;
        let application = Application::start().await;
        let sections = format!(
            "[parking]\npath = 'parking'\n[destinations.app]\nurl = '{}'\nallow_private = true\n[[routes]]\nto = ['app']\n",
            application.url
        );
        let directory = remote.directory(&remote.direct_endpoints(), &sections);
        let command = |name| {
            let mut command = role_command(directory.path(), name);
            command.envs(remote.environment());
            command
        };
        let gateway = Gateway::launch(command(first_role), directory.path()).await;
        gateway.assert_status(&remote.order("a1", "a"), 202).await;
        let _worker = match first_role {
            "gateway" => Some(
                Worker::spawn(command("worker"), directory.path())
                    .await
                    .unwrap(),
            ),
            _ => None,
        };
        until("the event arrives", async || application.mock.calls() == 1).await;
    }
}

#[tokio::test]
async fn a_chosen_tenant_has_a_separate_sqs_queue_and_a_gateway_reads_the_backlog_of_its_workers() {
    let aws = Aws::start().unwrap();
    let database = Postgres::shared().database().await.unwrap();
    let endpoint = aws.endpoint();
    let application = Application::start().await;
    let site = SingleSite::new(&format!(
        "[aws]\nregion = 'eu-central-1'\nendpoint = '{endpoint}'\n\
         [queue]\nkind = 'sqs'\nsqs.url = '{endpoint}/000000000000/events.fifo'\npressure.poll = '100ms'\n\
         [queue.sqs.separate.large]\nurl = '{endpoint}/000000000000/large.fifo'\ntenants = ['beta']\n\
         [worker]\nadmin_listen = '127.0.0.1:{}'\n[parking]\ndatabase = 'main'\n[databases.main]\nurl = '{}'\n\
         [limits]\nmax_backlog = 2\n{}{}",
        setup::port(),
        database.url,
        application.tenant("acme", ""),
        application.tenant("beta", "")
    ));
    let command = |arguments: &str| {
        let mut command = site.command(arguments);
        let credentials = [
            ("AWS_ACCESS_KEY_ID", "test"),
            ("AWS_SECRET_ACCESS_KEY", "test"),
        ];
        command.envs(credentials);
        command
    };
    for arguments in [
        "dev create-tables",
        "migrate",
        "destinations pause beta/app",
    ] {
        cli::expect(&mut command(arguments), 0).await;
    }
    let gateway = Gateway::launch(command("serve --role gateway"), site.path()).await;
    for (tenant, id) in [("acme", "a1"), ("beta", "b1"), ("beta", "b2")] {
        send(&gateway, tenant, id).await;
    }
    let depths = [
        "hookgate_separate_queue_depth{queue=\"large\"}",
        "hookgate_queue_depth{state=\"visible\"}",
    ];
    for (name, depth) in depths.into_iter().zip([2, 1]) {
        gateway.until_metric(name, depth).await;
    }

    let _worker = Worker::spawn(command("serve --role worker"), site.path())
        .await
        .unwrap();
    site.until_logged("a tenant has reached `max_backlog`")
        .await;
    application.assert_receives(&["acme a1"]).await;
    site.run("destinations resume beta/app", 0).await;
    application
        .assert_receives(&["acme a1", "beta b1", "beta b2"])
        .await;
}

#[tokio::test]
async fn a_gateway_without_the_secret_of_the_parking_store_serves_and_reports_stale_counts() {
    let site = SingleSite::new(&format!(
        "[queue.listen]\naddress = '127.0.0.1:{}'\naccess_keys.worker = 'file:worker.key'\n\
         [parking]\ndatabase = 'main'\n[databases.main]\nurl = 'env:NOT_SET'\n{}",
        setup::port(),
        Application::start().await.tenant("acme", "")
    ));
    site.write("worker.key", "an access key of the tests");
    let mut command = role_command(site.path(), "gateway");
    command.envs(ENVIRONMENT);
    let gateway = Gateway::launch(command, site.path()).await;
    send(&gateway, "acme", "a1").await;
    site.until_logged("`max_backlog` does not apply until a restart")
        .await;
    gateway
        .until_metric("hookgate_backlog_counts_stale", 1)
        .await;
}
