//! Tests moving a tenant to a separate SQS queue, with a gateway and a worker in processes of their own.

use hookgate_backends::aws::Aws;
use hookgate_backends::postgres::Postgres;
use hookgate_tests::worker::Worker;

use super::*;

pub(super) const CREDENTIALS: [(&str, &str); 2] = [
    ("AWS_ACCESS_KEY_ID", "test"),
    ("AWS_SECRET_ACCESS_KEY", "test"),
];

/// Returns the sections of the shared queue and the separate queue `large` at an emulator.
pub(super) fn sections(at: &str) -> String {
    format!(
        "[aws]\nregion = 'eu-central-1'\nendpoint = '{at}'\n\
         [queue]\nkind = 'sqs'\nsqs.url = '{at}/000000000000/events.fifo'\npressure.poll = '100ms'\n\
         [queue.sqs.separate.large]\nurl = '{at}/000000000000/large.fifo'\ndead_letters = '{at}/000000000000/large-dead.fifo'\n"
    )
}

#[tokio::test]
async fn a_tenant_moves_to_a_separate_queue_without_a_restart_and_keeps_its_order() {
    let aws = Aws::start().unwrap();
    let database = Postgres::shared().database().await.unwrap();
    let application = Application::start().await;
    let stores = format!(
        "{}[parking]\ndatabase = 'main'\n[worker]\nadmin_listen = '127.0.0.1:{}'\nvisibility = '3s'\ndrain = '1s'\n\
         dead_letters = '{}/000000000000/events-dead.fifo'\n",
        shared_store_config(&database.url),
        setup::port(),
        aws.endpoint()
    );
    let site = site_with(&format!("{stores}{}", sections(&aws.endpoint())));
    let command = |arguments: &str| {
        let mut command = site.command(arguments);
        command.envs(CREDENTIALS);
        command
    };
    for arguments in ["dev create-tables", "migrate"] {
        cli::expect(&mut command(arguments), 0).await;
    }
    let gateway = Gateway::launch(command("serve --role gateway"), site.path()).await;
    let client = Client::for_gateway(&gateway);
    client.onboard("acme", &application).await;

    // No worker runs yet, so both queues fill. The new one has the lower sequence numbers.
    let queue_command = format!(
        "tenants queue acme --api http://{} --token file:admin.key",
        client.0
    );
    site.expect(&queue_command, 0, "acme uses the shared queue")
        .await;
    let mut sent_ids = Vec::new();
    let mut send_next = async || {
        let id = format!("a{}", sent_ids.len());
        send(&gateway, "acme", &id).await;
        sent_ids.push(format!("acme {id}"));
    };
    for _ in 0..20 {
        send_next().await;
    }
    let moving_message = "acme is moving to the queue large";
    site.expect(&format!("{queue_command} --to large"), 0, moving_message)
        .await;
    gateway.until_metric("hookgate_tenants_moving", 1).await;
    let depth = "hookgate_separate_queue_depth{queue=\"large\"}";
    while gateway.metric(depth).await.unwrap() < 3 {
        send_next().await;
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }

    let worker = Worker::spawn(command("serve --role worker"), site.path());
    let _worker = worker.await.unwrap();
    gateway.until_metric("hookgate_tenants_moving", 0).await;
    send_next().await;
    let sent_ids: Vec<_> = sent_ids.iter().map(String::as_str).collect();
    application.assert_receives(&sent_ids).await;
    site.expect(&queue_command, 0, "acme uses the queue large")
        .await;

    let without_queue = sections(&aws.endpoint()).replace("separate.large", "separate.other");
    site.configure(&format!("{API_CONFIG}{stores}{without_queue}"));
    let report = cli::expect(&mut command("check --role worker"), 0).await;
    assert_contains(
        &report.text(),
        "the tenant `acme` is assigned to the queue `large`",
    );
}
