//! Tests the `shop` example of `hookgate-freshness` with requests from a browser and from the worker. The shop's
//! replica lags by 2 seconds.

use std::net::SocketAddr;
use std::process::Stdio;

use hookgate_backends::redis::Redis;
use hookgate_tests::gateway::built_path;
use hookgate_tests::poll::until;
use hookgate_tests::raw::{self, RawResponse};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::*;

const ANN_PAGE_PATH: &str = "/customers/ann";

/// A running shop. Dropping it stops the shop and every process that it started.
struct Shop {
    child: Child,
    address: SocketAddr,
}

struct Servers {
    primary: Postgres,
    replica: Postgres,
    redis: Redis,
}

impl Servers {
    fn start() -> Self {
        let primary = Postgres::start("recovery_min_apply_delay = 2s", &[]).expect("a primary");
        let replica = primary.standby().expect("a replica");
        let redis = Redis::start(&[]).expect("Redis");
        Self {
            primary,
            replica,
            redis,
        }
    }

    async fn shop(&self) -> Shop {
        Shop::start(Command::new(built_path("examples/shop")).envs([
            ("PRIMARY_URL", &*self.primary.url("postgres")),
            ("REPLICA_URL", &self.replica.url("postgres")),
            ("REDIS_URL", &self.redis.url()),
            ("TOKEN_SECRET", "a secret of the tests"),
            ("HOOK_SECRET", "a-signing-secret-of-the-tests"),
        ]))
        .await
    }
}

impl Shop {
    async fn start(command: &mut Command) -> Self {
        let command = command
            .env("PORT", "0")
            .process_group(0)
            .stdout(Stdio::piped())
            .stderr(Stdio::null());
        let mut child = command.spawn().expect("the example is built");
        let mut line = String::new();
        let mut output = BufReader::new(child.stdout.take().expect("a pipe"));
        output.read_line(&mut line).await.expect("a line");
        let address = line
            .trim()
            .strip_prefix("ready: http://")
            .and_then(|address| address.parse().ok());
        let shop = Self {
            child,
            address: address.expect("the shop starts"),
        };
        until("the replica takes reads", || async {
            shop.displayed_total(ANN_PAGE_PATH, "").await == Some((0, "replica".into()))
        })
        .await;
        shop
    }

    async fn request(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> RawResponse {
        let request = raw::request(method, path, headers, body.as_bytes());
        raw::exchange(self.address, &request)
            .await
            .expect("a response")
    }

    /// Submits the payment form. Returns the cookie in the form in which a browser sends it back.
    async fn pay(&self) -> String {
        let response = self.request("POST", ANN_PAGE_PATH, &[], "").await;
        assert_eq!(
            (response.status, response.header("location")),
            (303, Some(ANN_PAGE_PATH))
        );
        let cookie = response
            .header("set-cookie")
            .and_then(|cookie| cookie.split(';').next());
        cookie.expect("a cookie").to_owned()
    }

    /// Returns the total on a page and the server that it was read from, or `None` for a 503 response.
    async fn displayed_total(&self, path: &str, cookie: &str) -> Option<(u32, String)> {
        let response = self.request("GET", path, &[("Cookie", cookie)], "").await;
        if response.status == 503 {
            return None;
        }
        let page = String::from_utf8_lossy(&response.body);
        let mut bold_texts = page
            .split("<b>")
            .skip(1)
            .filter_map(|rest| Some(rest.split_once("</b>")?.0));
        let paid_total = bold_texts
            .next()
            .and_then(|paid_total| paid_total.parse().ok())
            .expect("a sum");
        Some((paid_total, bold_texts.next().expect("a server").to_owned()))
    }

    /// Asserts that Ann's page shows the total `paid`. Returns whether the replica still lacked the payment afterwards,
    /// which proves that the token was needed.
    async fn expect(&self, paid: u32, cookie: &str) -> bool {
        let Some((shown, _)) = self.displayed_total(ANN_PAGE_PATH, cookie).await else {
            // On a very busy machine, the poll of the primary may time out.
            return false;
        };
        assert_eq!(shown, paid);
        self.displayed_total("/customers/ann?naive", cookie)
            .await
            .is_some_and(|(naive, _)| naive < paid)
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        if let Some(group) = self
            .child
            .id()
            .and_then(|id| Pid::from_raw(id.cast_signed()))
        {
            // Not SIGINT, which the shop ignores if a script has started the tests in the background.
            let _ = kill_process_group(group, Signal::TERM);
        }
    }
}

/// Repeats payments until one is visible before the replica has it. Returns the total paid.
async fn pay_and_reload(shop: &Shop, pay: impl AsyncFn(u32) -> String) -> u32 {
    for paid in (10..=100).step_by(10) {
        if shop.expect(paid, &pay(paid).await).await {
            return paid;
        }
    }
    panic!("ten payments were on the replica before their page was read");
}

#[tokio::test]
async fn the_command_of_the_manual_serves_a_page_that_shows_a_payment_at_once() {
    let shop = Shop::start(
        Command::new(built_path("examples/with-servers")).arg(built_path("examples/shop")),
    )
    .await;
    assert_eq!(
        shop.request("GET", "/", &[], "").await.header("location"),
        Some(ANN_PAGE_PATH)
    );
    // Simulate a second device, which has no cookie.
    let paid = pay_and_reload(&shop, async |_| {
        shop.pay().await;
        String::new()
    })
    .await;
    until("the replica shows it", || async {
        shop.displayed_total(ANN_PAGE_PATH, "").await == Some((paid, "replica".into()))
    })
    .await;

    let page = shop
        .request("GET", "/customers/%3Cscript%3E%26lt;", &[], "")
        .await
        .body;
    assert!(String::from_utf8_lossy(&page).contains("<h1>&lt;script>&amp;lt; has paid"));
    for name in ["a%00", &"a".repeat(101)] {
        let rejection = shop
            .request("POST", &format!("/customers/{name}"), &[], "")
            .await;
        assert_eq!(rejection.status, 400);
        assert!(String::from_utf8_lossy(&rejection.body).contains("must have 1 to 100 bytes"));
    }
}

#[tokio::test]
async fn the_cookie_suffices_a_bad_one_is_ignored_and_an_outage_gives_503() {
    let servers = Servers::start();
    let shop = servers.shop().await;
    let paid = pay_and_reload(&shop, async |_| {
        let cookie = shop.pay().await;
        servers.redis.execute(&["FLUSHALL"]).unwrap();
        cookie
    })
    .await;
    let cookie = shop.pay().await;
    for bad in [
        &cookie[..60],
        &cookie.replace(".00000001.", ".00000002."),
        "hookgate-freshness=ü<\"%",
    ] {
        assert_eq!(
            shop.displayed_total(ANN_PAGE_PATH, bad).await,
            Some((paid + 10, "primary".into())),
            "{bad}"
        );
    }
    let metrics = String::from_utf8(shop.request("GET", "/metrics", &[], "").await.body).unwrap();
    let page = include_str!("../../../../crates/freshness/README.md");
    let names: Vec<_> = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("hookgate_freshness_")?.split('{').next())
        .collect();
    assert!(
        names.contains(&"doubts_total")
            && names
                .iter()
                .all(|name| page.contains(&format!("| `{name}{{"))),
        "{metrics}"
    );

    drop(servers);
    until("the shop says to come again", || async {
        let response = shop.request("GET", ANN_PAGE_PATH, &[], "").await;
        (response.status, response.header("retry-after")) == (503, Some("1"))
    })
    .await;
}

#[tokio::test]
async fn a_payment_by_webhook_shows_as_soon_as_the_worker_is_done() {
    let servers = Servers::start();
    let site = WorkerSite::new("").await;
    let shop = servers.shop().await;
    site.edit(&site.url, &format!("http://{}/hooks", shop.address));
    site.edit("attempts = 3", "attempts = 100");
    let _worker = site.worker("").await;
    let paid = pay_and_reload(&shop, async |paid| {
        let amount = r#"","amount":10,"rest":""#;
        assert_eq!(
            site.consumed
                .deliver_with_note(&paid.to_string(), "ann", amount)
                .await,
            202
        );
        site.until_drained().await;
        String::new()
    })
    .await;

    let forged_headers = [
        ("webhook-id", "x"),
        ("webhook-timestamp", "1"),
        ("webhook-signature", "v1,AAAA"),
    ];
    for headers in [&forged_headers[..], &[]] {
        let forged_response = shop
            .request(
                "POST",
                "/hooks",
                headers,
                r#"{"customer":"ann","amount":1}"#,
            )
            .await;
        assert_eq!(forged_response.status, 401);
    }
    until("the forgeries have paid nothing", || async {
        shop.displayed_total(ANN_PAGE_PATH, "").await == Some((paid, "replica".into()))
    })
    .await;
}

#[tokio::test]
async fn a_webhook_that_is_redelivered_after_a_kill_is_committed_again_and_paid_once() {
    let servers = Servers::start();
    let site = WorkerSite::new("").await;
    let shop = servers.shop().await;
    site.edit(&site.url, &format!("http://{}/hooks", shop.address));
    site.edit("attempts = 3", "attempts = 100");
    let amount = r#"","amount":10,"rest":""#;
    assert_eq!(
        site.consumed.deliver_with_note("1", "ann", amount).await,
        202
    );
    site.until_killed_at("after-effect", 0).await;
    let sql = servers.primary.connect("postgres").await.unwrap();
    let first_xmin = sql.query("SELECT xmin FROM payments").await;
    let _worker = site.worker("").await;
    site.until_drained().await;
    let rows = format!("SELECT amount, xmin::text <> '{first_xmin}' FROM payments");
    assert!(!first_xmin.is_empty());
    assert_eq!(sql.query(&rows).await, "10|t");
}
