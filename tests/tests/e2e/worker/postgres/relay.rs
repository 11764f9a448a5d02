//! Tests the transactional outbox from `docs/guides/postgres.md`, and the relays that publish its rows.

use hookgate_message::Received;

use super::*;
use crate::consume::client::Consumer;

const COUNT_OUTBOX_ROWS: &str = "SELECT count(*) FROM hookgate.outbox";

/// A shop with the guide's `relay.toml`. Its destinations are the site's HTTP destination and a queue in the AWS
/// emulator.
struct Relayed {
    shop: Shop,
    ledger: Consumer,
}

impl std::ops::Deref for Relayed {
    type Target = Shop;

    fn deref(&self) -> &Shop {
        &self.shop
    }
}

impl Relayed {
    async fn at(server: &Postgres) -> Self {
        let shop = Shop::at(server, QueueSite::start("").await).await;
        let mut ledger = Consumer::new(
            ([127, 0, 0, 1], emulator().port()).into(),
            &shop.account,
            "secret",
        );
        ledger.url = format!("{}/{}/ledger.fifo", emulator().endpoint(), shop.account);
        let relayed = Self { shop, ledger };
        let retry = "[retry]\nattempts = 3\nfirst = '10ms'\n";
        std::fs::write(
            relayed.file(),
            setup::code_blocks(GUIDE, "toml")[2].to_owned() + retry,
        )
        .expect("a file");
        let limits = "timeout = '2s'\nbreaker_failures = 2\nbreaker_rest = '50ms'";
        let mail_settings = format!("'{}'\nallow_private = true\n{limits}", relayed.url);
        let ledger = format!(
            "'{}'\ntimeout = '5s'\nbreaker_rest = '50ms'",
            relayed.ledger.url
        );
        for (from, to) in [
            ("env:DATABASE_URL", &*relayed.sql.url),
            ("\"https://mail.example.com/send\"", &mail_settings),
            (
                "\"https://sqs.eu-west-1.amazonaws.com/123456789012/ledger.fifo\"",
                &ledger,
            ),
            ("8091", &port().to_string()),
        ] {
            files::edit(&relayed.file(), from, to);
        }
        relayed
    }

    fn file(&self) -> std::path::PathBuf {
        self.path().join("relay.toml")
    }

    fn command(&self, arguments: &str) -> tokio::process::Command {
        let mut command = self.shop.command(arguments);
        command.env("AWS_REGION", "eu-central-1");
        command
    }

    async fn relay(&self, extra_env: &[(&str, &str)]) -> Worker {
        let mut command = self.command("relay");
        command.envs(extra_env.iter().copied());
        Worker::spawn(command, self.path())
            .await
            .unwrap_or_else(|error| panic!("{error}: {}", self.log()))
    }

    async fn check(&self) -> String {
        let mut command = self.command("check --config relay.toml");
        cli::run(&mut command).await.text()
    }

    /// Inserts one outbox row for each idempotency key in `effects`. The first letter is the row's ordering key.
    async fn write(&self, destination: &str, effects: &[String]) {
        let effects = effects.join(",");
        self.sql
            .query(&format!(
                "INSERT INTO hookgate.outbox (destination, key, effect, type, body)
                 SELECT '{destination}', left(effect, 1), effect, 'sent', '{{}}' FROM unnest('{{{effects}}}'::text[]) effect"
            ))
            .await;
    }

    /// Returns the outbox rows of an ordering key that the HTTP destination processed, in order.
    fn published_rows(&self, key: &str) -> Vec<String> {
        let effects = self.destination.effects().into_iter();
        let effects =
            effects.filter_map(|event| Some(event.strip_prefix("/hookgate/outbox ")?.to_owned()));
        effects.filter(|effect| effect.starts_with(key)).collect()
    }
}

#[tokio::test]
async fn a_committed_event_is_published_with_its_idempotency_key_and_a_rolled_back_one_is_not() {
    let shop = Relayed::at(Postgres::shared()).await;
    shop.sql
        .query(guide_sql_block("CREATE FUNCTION credit_and_thank"))
        .await;
    shop.edit("credit", "credit_and_thank");
    shop.sql
        .query(
            "CREATE FUNCTION no() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no'; END $$;
             CREATE CONSTRAINT TRIGGER no AFTER INSERT ON wallets INITIALLY DEFERRED
                FOR EACH ROW WHEN (new.customer = 'b') EXECUTE FUNCTION no()",
        )
        .await;
    shop.pay(&["a0"]).await;
    shop.until_killed_at("after-effect", 0).await;
    shop.pay(&["b0"]).await;
    let _worker = shop.worker("").await;
    shop.until_drained().await;
    let relay = shop.relay(&[]).await;
    shop.until_query(COUNT_OUTBOX_ROWS, "0").await;
    assert_eq!(shop.destination.calls(), 1);
    let (headers, body) = shop.destination.latest_request().unwrap();
    let effect = shop
        .sql
        .query("SELECT effect FROM hookgate.processed_events WHERE destination = 'wallets'")
        .await;
    let header_values = ["idempotency-key", "ce-type", "ce-subject", "content-type"]
        .map(|name| headers[name].to_str().unwrap());
    assert_eq!(
        header_values,
        [
            &effect,
            "payment.credited",
            "acme.orders.a",
            "application/json"
        ]
    );
    assert!(body.starts_with(br#"{"id":"a0""#));
    assert_eq!(
        run_cli(shop.path(), "health --config relay.toml", 0).await,
        "ok\n"
    );
    relay.stop().await;
}

#[tokio::test]
async fn relays_that_are_killed_publish_every_row_in_order() {
    let server = Postgres::start("default_transaction_isolation = serializable", &[]).unwrap();
    let shop = Relayed::at(&server).await;
    let pooler = server.pooler().unwrap();
    let keys: Vec<_> = ('a'..='t').map(String::from).collect();
    for key in &keys {
        shop.write("mail", &numbered_ids(key, 50)).await;
    }
    files::edit(&shop.file(), &shop.sql.url, "env:DATABASE_URL");
    files::edit(&shop.file(), "listen = ", "listen = '127.0.0.1:0' # ");
    files::edit(
        &shop.file(),
        "allow_private",
        "max_concurrent = 3\nallow_private",
    );
    let crash_repeatedly = async |url: &str| {
        for point in ["after-effect", "before-effect", "after-effect"] {
            let failpoint = format!("{point}=20*off->return");
            let victim = shop
                .relay(&[("DATABASE_URL", url), ("FAILPOINTS", &failpoint)])
                .await;
            let victim = std::cell::RefCell::new(victim);
            until(point, || async { victim.borrow_mut().has_exited() }).await;
        }
    };
    let urls = [shop.sql.url.clone(), pooler.url(&shop.sql.name)];
    tokio::join!(crash_repeatedly(&urls[0]), crash_repeatedly(&urls[1]));
    let _relays = [
        shop.relay(&[("DATABASE_URL", &urls[0])]).await,
        shop.relay(&[("DATABASE_URL", &urls[1])]).await,
    ];
    shop.until_query(COUNT_OUTBOX_ROWS, "0").await;
    for key in &keys {
        assert_eq!(shop.published_rows(key), numbered_ids(key, 50));
    }
    // A kill repeats at most the rows that were in flight.
    let repeats = shop.destination.calls() - 1_000;
    assert!((4..=18).contains(&repeats), "{repeats}");
    assert!(!shop.log().contains("SQLSTATE"), "{}", shop.log());
}

#[tokio::test]
async fn a_row_that_fails_blocks_its_key_alone_until_it_is_sent_again() {
    let shop = Relayed::at(Postgres::shared()).await;
    for key in ["a", "b", "c"] {
        shop.write("mail", &numbered_ids(key, 3)).await;
    }
    shop.write("misspelt", &numbered_ids("d", 1)).await;
    shop.destination.reject("/hookgate/outbox a1", 422);
    shop.destination.reject("/hookgate/outbox b0", 500);
    let relay = shop.relay(&[]).await;
    let parked_rows_sql = guide_sql_block("SELECT position").replace(';', " ORDER BY 1");
    shop.until_query(
        &parked_rows_sql,
        "2|mail|a|1|422 Unprocessable Entity\n4|mail|b|3|500 Internal Server Error",
    )
    .await;
    relay
        .until_page("/metrics", "outbox_parked{destination=\"mail\"} 2\n")
        .await;
    relay
        .until_page("/metrics", "outbox_rows{destination=\"misspelt\"} 1\n")
        .await;
    shop.until_logged("a destination that this relay does not have")
        .await;
    shop.until_query(COUNT_OUTBOX_ROWS, "6").await;
    assert_eq!(
        [
            shop.published_rows("a").len(),
            shop.published_rows("b").len()
        ],
        [1, 0]
    );

    shop.destination.recover();
    shop.destination.reject("/hookgate/outbox a1", 410);
    shop.destination.reject("/hookgate/outbox b0", 410);
    let retry_parked_rows = guide_sql_block("UPDATE hookgate.outbox");
    shop.sql.query(retry_parked_rows).await;
    relay
        .until_page("/metrics", "destination_paused{destination=\"mail\"} 1\n")
        .await;
    shop.until_query(
        "SELECT count(*) FROM hookgate.outbox WHERE due_at IS NULL",
        "1",
    )
    .await;
    shop.destination.recover();
    shop.sql.query(retry_parked_rows).await;
    run_cli(
        shop.path(),
        "destinations resume mail --config relay.toml",
        0,
    )
    .await;
    relay
        .until_page("/metrics", "outbox_rows{destination=\"mail\"} 0\n")
        .await;
    for key in ["a", "b", "c"] {
        assert_eq!(shop.published_rows(key), numbered_ids(key, 3));
    }
}

#[tokio::test]
async fn an_http_outage_uses_no_attempts_and_its_rows_continue_after_max_age() {
    let shop = Relayed::at(Postgres::shared()).await;
    files::edit(&shop.file(), "attempts = 3", "max_age = '2s'\nmost = '1s'");
    shop.write("mail", &numbered_ids("a", 2)).await;
    shop.destination.reject("/hookgate/outbox a0", 404);
    let relay = shop.relay(&[]).await;
    shop.until_logged("still failing after 2s (`retry.max_age`): 404 Not Found")
        .await;
    relay
        .until_page("/metrics", "events_expired_total{destination=\"mail\"} 1\n")
        .await;
    assert!(shop.published_rows("a").is_empty(), "the later row waits");
    let attempts = shop.sql.query("SELECT max(attempts) FROM hookgate.outbox");
    assert_eq!(attempts.await, "0");
    shop.destination.recover();
    shop.until_query(COUNT_OUTBOX_ROWS, "0").await;
    assert_eq!(shop.published_rows("a"), ["a0", "a1"]);
}

#[tokio::test]
async fn rows_wait_for_their_queue_and_become_messages_that_a_consumer_reads() {
    let shop = Relayed::at(Postgres::shared()).await;
    assert!(shop.check().await.contains("destinations.ledger.queue"));
    shop.sql
        .query(
            r"INSERT INTO hookgate.outbox (destination, key, effect, type, body) VALUES
             ('ledger', 'änn b', 'e 1', 'booked', '\x00ff'), ('ledger', 'änn b', 'e 1', 'booked', ''),
             ('ledger', 'änn b', 'e2', 'booked', '{}')",
        )
        .await;
    let mut victim = shop.relay(&[("FAILPOINTS", "after-effect=return")]).await;
    until("more attempts than a row has", || async {
        shop.log().matches("an attempt failed").count() > 5
    })
    .await;
    let create = shop.ledger.sqs.create_queue().queue_name("ledger.fifo");
    create
        .attributes("FifoQueue".into(), "true")
        .send()
        .await
        .unwrap();
    until("it is killed", || std::future::ready(victim.has_exited())).await;
    assert_eq!(shop.check().await, "no problems in relay.toml\n");
    let large = "INSERT INTO hookgate.outbox (destination, key, type, body)
        VALUES ('ledger', 'large', 'booked', repeat('b', 1048576)::bytea)";
    shop.sql.query(large).await;
    let _relay = shop.relay(&[]).await;
    shop.until_query(COUNT_OUTBOX_ROWS, "1").await;
    let error = shop
        .sql
        .query("SELECT error FROM hookgate.outbox WHERE due_at IS NULL")
        .await;
    assert_contains(
        &error,
        "the queue's limit is 1048576\nhint: shorten the row",
    );

    let received_events = shop.ledger.receive(10).await.into_iter().map(|message| {
        let attributes = message.message_attributes.unwrap().into_iter();
        let message = hookgate_message::Message {
            deduplication_id: String::new(),
            group_id: String::new(),
            attributes: attributes
                .map(|(name, value)| (name.into(), value.string_value.unwrap()))
                .collect(),
            body: message.body.unwrap().into(),
        };
        let event = Received::read(&message).unwrap();
        format!(
            "{} {} {} {:?}",
            event.source,
            event.effect(),
            event.subject.unwrap(),
            event.body
        )
    });
    let expected = [
        "outbox e 1 änn b [0, 255]",
        "outbox e 1#2 änn b []",
        "outbox e2 änn b [123, 125]",
    ];
    assert_eq!(received_events.collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn a_relay_waits_for_its_schema_and_each_command_rejects_the_others_file() {
    let shop = Relayed::at(Postgres::shared()).await;
    shop.write("mail", &numbered_ids("a", 1)).await;
    shop.sql
        .query("DELETE FROM hookgate.schema_versions WHERE version >= 2")
        .await;
    assert!(shop.check().await.contains("hint: run `hookgate migrate`"));
    let relay = shop.relay(&[]).await;
    shop.until_logged("is at version 1, and this release needs 8")
        .await;
    assert_eq!(
        relay.admin_page("/readyz").await,
        "the database is not responding\n"
    );
    shop.sql
        .query("INSERT INTO hookgate.schema_versions VALUES (8, 1)")
        .await;
    shop.until_query(COUNT_OUTBOX_ROWS, "0").await;
    assert_eq!(relay.admin_page("/readyz").await, "ready\n");
    shop.site.write("empty.toml", "[outbox]");
    for (arguments, hint) in [
        (
            "serve --config relay.toml",
            "run `hookgate relay` with that file",
        ),
        (
            "relay --config hookgate.toml",
            "outbox.database: this key is required",
        ),
        ("migrate --config empty.toml", "no databases are configured"),
        (
            "parked list --config relay.toml",
            "hint: query the table `outbox`",
        ),
    ] {
        let reported = run_cli(shop.path(), arguments, 78).await;
        assert_contains(&reported, hint);
    }
}

#[tokio::test]
async fn a_relay_reloads_its_file_and_its_secrets_and_keeps_a_pause() {
    let shop = Relayed::at(Postgres::shared()).await;
    let write_key = |key| std::fs::write(shop.path().join("mail.key"), key).expect("a file");
    let header = "allow_private = true\nsecret_headers.x-key = 'file:mail.key'";
    files::edit(&shop.file(), "allow_private = true", header);
    files::edit(&shop.file(), "[admin]", "[reload]\nwatch = '50ms'\n[admin]");
    write_key("first");
    let relay = shop.relay(&[]).await;
    let until_reloads = async |result: &str, count: u32| {
        let line = format!("hookgate_worker_reloads_total{{result=\"{result}\"}} {count}\n");
        relay.until_page("/metrics", &line).await;
    };
    let sent_key = async |effect: &str| {
        shop.write("mail", &[effect.to_owned()]).await;
        shop.until_query(COUNT_OUTBOX_ROWS, "0").await;
        shop.destination.latest_request().expect("a request").0["x-key"].clone()
    };
    let destinations = async |arguments: &str| {
        let mut command = shop.command(&format!("destinations {arguments} --config relay.toml"));
        cli::run(&mut command).await.text()
    };
    assert_eq!(sent_key("a0").await, "first");

    destinations("pause ledger").await;
    write_key("second");
    until_reloads("taken", 1).await;
    assert_eq!(sent_key("a1").await, "second");
    assert_contains(&destinations("list").await, "ledger  paused");

    files::edit(&shop.file(), "secret_headers", "secret_haeders");
    until_reloads("refused", 1).await;
    assert_eq!(sent_key("a2").await, "second");
    relay.stop().await;
}
