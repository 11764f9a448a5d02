//! Tests `dev create-tables` and `check --live` with the backends of a fleet.

use hookgate_backends::aws::Aws;
use hookgate_backends::postgres::Postgres;
use hookgate_backends::proxy::{Fault, FaultProxy, Plan, Protocol};
use hookgate_backends::redis::Redis;
use hookgate_tests::worker::Worker;

use super::queues::CREDENTIALS;
use super::*;

/// A configuration whose AWS resources are in an emulator, behind a proxy.
struct LocalFleet {
    site: SingleSite,
    proxy: FaultProxy,
    application: Application,
    _aws: Aws,
}

impl LocalFleet {
    /// `AT` in `sections` stands for the endpoint.
    async fn new(sections: &str) -> Self {
        let aws = Aws::start().unwrap();
        let upstream = SocketAddr::from(([127, 0, 0, 1], aws.port()));
        let proxy = FaultProxy::start(upstream, Protocol::Http, Plan::healthy())
            .await
            .unwrap();
        let application = Application::start().await;
        let sections = format!(
            "{}[store]\nkind = 'dynamodb'\ndynamodb.table = 'claims'\n[payloads]\nurl = 's3://payloads/fleet'\n\
             [parking]\ntable = 'parking'\nregion = 'eu-central-1'\nendpoint = 'AT'\n[limits]\nscope = 'fleet'\n\
             [worker]\nadmin_listen = '127.0.0.1:{}'\ndead_letters = 'AT/000000000000/failed.fifo'\n{}{sections}",
            queues::sections("AT"),
            setup::port(),
            application.tenant("acme", "")
        );
        let site =
            SingleSite::new(&sections.replace("'AT", &format!("'http://{}", proxy.address())));
        let fleet = Self {
            site,
            proxy,
            application,
            _aws: aws,
        };
        fleet.run_without_warnings("dev create-tables").await;
        fleet
    }

    fn command(&self, arguments: &str) -> tokio::process::Command {
        let mut command = self.site.command(arguments);
        command.envs(CREDENTIALS);
        command
    }

    async fn run(&self, arguments: &str, code: i32) -> String {
        cli::expect(&mut self.command(arguments), code).await.text()
    }

    async fn run_without_warnings(&self, arguments: &str) -> String {
        let output = self.run(arguments, 0).await;
        assert!(!output.contains("warning:"), "{output}");
        output
    }

    /// Denies these operations, which for S3 are HTTP methods.
    fn deny(&self, operations: &str) {
        let plan = Plan::always(Fault::aws(403, "AccessDenied"));
        self.proxy
            .set_plan(operations.split(' ').fold(plan, Plan::for_operation));
    }
}

#[tokio::test]
async fn create_tables_prepares_a_whole_fleet_and_a_live_check_leaves_its_events_queued() {
    let fleet = LocalFleet::new("").await;
    let gateway = Gateway::launch(fleet.command("serve --role gateway"), fleet.site.path()).await;
    send(&gateway, "acme", "a1").await;
    fleet.run_without_warnings("dev create-tables").await;
    let report = fleet.run_without_warnings("check --live").await;
    assert_contains(
        &report,
        "failed.fifo: sqs:GetQueueAttributes, sqs:ReceiveMessage",
    );
    send(&gateway, "acme", "a2").await;
    gateway
        .until_metric("hookgate_queue_depth{state=\"visible\"}", 2)
        .await;
    let worker = Worker::spawn(fleet.command("serve --role worker"), fleet.site.path());
    let _worker = worker.await.unwrap();
    fleet
        .application
        .assert_receives(&["acme a1", "acme a2"])
        .await;

    fleet.site.edit(
        "'parking'\nregion = 'eu-central-1'\nendpoint",
        "'parking'\nregion = 'eu-central-1'\n#",
    );
    assert_contains(
        &fleet.run("dev create-tables", 0).await,
        "set `parking.endpoint`",
    );
}

#[tokio::test]
async fn a_live_check_names_each_denied_action_of_its_role() {
    let fleet = LocalFleet::new(
        "[[routes]]\nto = ['copy', 'lake']\n[destinations.copy]\nqueue = 'AT/000000000000/copy.fifo'\n\
         [destinations.lake]\nmerge = { stage = 's3://payloads/stage', warehouse = 'snowflake', table = 'raw.events', \
         region = 'eu-central-1', endpoint = 'AT' }\n",
    )
    .await;
    let sections = queues::sections(&format!("http://{}", fleet.proxy.address()));
    fleet.site.write(
        "copy.toml",
        sections
            .replace("events.fifo", "copy.fifo")
            .replace("eu-central-1", "us-east-1"),
    );
    fleet.run("dev create-tables --config copy.toml", 0).await;
    fleet.run("check --live --role worker", 0).await;
    let only_workers = "ReceiveMessage DeleteMessageBatch ChangeMessageVisibilityBatch SendMessage";
    fleet.deny(only_workers);
    fleet.run("check --role worker", 0).await;
    fleet.run("check --live --role gateway", 0).await;

    fleet.deny(&format!(
        "{only_workers} SendMessageBatch GetItem Query PutItem UpdateItem DeleteItem GET PUT DELETE"
    ));
    let shared_actions = [
        "dynamodb:GetItem on `parking`",
        "dynamodb:Query on `parking`",
        "dynamodb:PutItem on `parking`",
        "dynamodb:UpdateItem on `parking`",
        "dynamodb:DeleteItem on `parking`",
        "s3:GetObject on s3://payloads/fleet/large/*",
        "s3:ListBucket",
        "sqs:SendMessage",
    ];
    let worker_actions = [
        "sqs:ReceiveMessage",
        "sqs:DeleteMessage",
        "sqs:ChangeMessageVisibility",
        "s3:PutObject on s3://payloads/fleet/kept/*",
        "s3:DeleteObject on s3://payloads/fleet/kept/*",
        "s3:PutObject on s3://payloads/stage",
    ];
    let gateway_actions = [
        "dynamodb:PutItem on `claims`",
        "dynamodb:PutItem on the partition `rates#gateways`",
        "s3:PutObject on s3://payloads/fleet/large/*",
        "s3:DeleteObject on s3://payloads/fleet/spill/*",
    ];
    for (role, needed, others) in [
        ("worker", &worker_actions[..], &gateway_actions[..]),
        ("gateway", &gateway_actions, &worker_actions),
    ] {
        let report = fleet.run(&format!("check --live --role {role}"), 78).await;
        for action in shared_actions.iter().chain(needed) {
            assert_contains(&report, &format!("cannot call {action}"));
        }
        assert!(
            others.iter().all(|action| !report.contains(action)),
            "{report}"
        );
    }
}

#[tokio::test]
async fn a_live_check_names_a_denied_redis_command_and_missing_privileges_in_postgres() {
    let redis = Redis::start(&[]).unwrap();
    let database = Postgres::shared().database().await.unwrap();
    database
        .query(
            "CREATE ROLE live_check LOGIN;
             DO $$ BEGIN EXECUTE format('GRANT CREATE ON DATABASE %I TO live_check', current_database()); END $$",
        )
        .await;
    let (_, server) = database.url.split_once('@').unwrap();
    let site = site_with(&format!(
        "{}[history]\ndatabase = 'main'\n[parking]\ndatabase = 'main'\n[store]\nkind = 'redis'\nredis.nodes = ['{}']\n",
        shared_store_config(&format!("postgres://live_check@{server}")),
        redis.url()
    ));
    site.run("migrate", 0).await;
    let gateway = site.serve().await;
    Client::for_gateway(&gateway)
        .expect("GET events", Value::Null, 200)
        .await;
    gateway.stop().await;
    site.expect("check --live", 0, "allowed on Redis: EVAL, EVALSHA")
        .await;
    assert_eq!(redis.query(&["DBSIZE"]).unwrap().trim(), "0");

    redis
        .execute(&["ACL", "SETUSER", "default", "-hgetall"])
        .unwrap();
    let schemas = ["hookgate", "hookgate_history", "hookgate_control"].join(", ");
    database
        .query(&format!(
            "REVOKE DELETE ON ALL TABLES IN SCHEMA {schemas} FROM live_check"
        ))
        .await;
    let report = site.run("check --live --role gateway", 78).await;
    for expected in [
        "cannot call HGETALL on Redis",
        "error: parking.database",
        "`hookgate_history` cannot be used: the role needs DELETE on",
        "`hookgate_control` cannot be used: the role needs DELETE on",
    ] {
        assert_contains(&report, expected);
    }
}
