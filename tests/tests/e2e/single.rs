//! Tests `hookgate serve` with destinations in its own file. This file contains the shared setup.

mod api;
mod commands;
mod failures;
mod first_run;
mod history;
mod identity;
mod isolation;
mod kills;
mod limits;
mod load;
mod postgres_fleet;
mod recovery;
mod reload;
mod replays;
mod roles;

use std::path::Path;

use hookgate_tests::cli;
use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::poll::{until, until_zero};
use hookgate_tests::provider::Connection;
use hookgate_tests::site::Site;
use hookgate_tests::worker::Destination;
use rustix::process::Signal;
use serde_json::Value;

use crate::setup;

const SECRET: &str = "a secret of the provider";
const ENVIRONMENT: [(&str, &str); 2] = [("SECRET", SECRET), setup::SHORT_TIMERS];

/// A directory with a `hookgate.toml`. The file is not polled, so that a test decides when it is reloaded.
struct SingleSite {
    site: Site,
    head: String,
}

/// A mock application and its URL.
#[derive(Clone)]
struct Application {
    mock: Destination,
    url: String,
}

impl Application {
    async fn start() -> Self {
        let mock = Destination::default();
        let url = format!("http://{}/", mock.listen().await.unwrap());
        Self { mock, url }
    }

    /// Returns the sections of a tenant whose source `orders` is routed to its destination `app`, this application.
    /// `extra_config` is added to the destination.
    fn tenant(&self, name: &str, extra_config: &str) -> String {
        format!(
            "{}[tenants.{name}.destinations.app]\nurl = '{}'\nallow_private = true\n{extra_config}\n\
             [[tenants.{name}.routes]]\nto = ['app']\n",
            setup::orders_source(name, "orders", "SECRET"),
            self.url
        )
    }

    /// Waits for as many requests as `expected` has, and asserts that they are these events, as `TENANT ID`.
    async fn assert_receives(&self, expected: &[&str]) {
        self.mock.until_calls(expected.len()).await;
        let received_events = self.mock.accepted_events().into_iter();
        let received_events: Vec<_> = received_events
            .map(|event| event.replace("/orders", "").replace('/', ""))
            .collect();
        assert_eq!(received_events, expected);
    }
}

impl std::ops::Deref for SingleSite {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl SingleSite {
    fn new(sections: &str) -> Self {
        let admin = format!("[admin]\nlisten = \"127.0.0.1:{}\"", setup::port());
        let head = setup::base_config().replace("[admin]\nlisten = \"127.0.0.1:0\"", &admin);
        let site = Self {
            site: Site::for_gateway(setup::directory(), &ENVIRONMENT),
            head: format!("{head}watch = '0s'\n[retry]\nfirst = '10ms'\nmost = '100ms'\n"),
        };
        setup::configure(site.path(), "").unwrap();
        site.configure(sections);
        site
    }

    fn configure(&self, sections: &str) {
        self.write("hookgate.toml", format!("{}{sections}", self.head));
    }

    /// Changes the file, sends SIGHUP, and returns whether the change was applied.
    async fn reload(&self, gateway: &Gateway, sections: &str) -> bool {
        let applied_before = gateway.reload_count("taken").await;
        let rejected_before = gateway.reload_count("refused").await;
        self.configure(sections);
        gateway.signal(Signal::HUP).unwrap();
        until("the reload ends", async || {
            gateway.reload_count("taken").await > applied_before
                || gateway.reload_count("refused").await > rejected_before
        })
        .await;
        gateway.reload_count("taken").await > applied_before
    }

    async fn json(&self, arguments: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{arguments} --json"), 0).await).unwrap()
    }
}

async fn run(directory: &Path, arguments: &str, code: i32) -> String {
    let mut command = gateway::command(directory);
    command.args(arguments.split(' ')).envs(ENVIRONMENT);
    cli::expect(&mut command, code).await.text()
}

/// Sends an order whose ordering key is the first letter of its id.
async fn send(gateway: &Gateway, tenant: &str, id: &str) {
    let order = setup::order(&format!("{tenant}/orders"), SECRET, id, &id[..1], "");
    gateway.assert_status(&order, 202).await;
}

/// Waits until the queue and all backlogs are empty.
async fn until_drained(gateway: &Gateway) {
    gateway.until_dequeued().await;
    until_zero("events are in the backlogs", async || {
        let page = gateway.admin_page("/destinations").await;
        let sizes = page.lines().filter_map(|line| {
            let (start, _) = line.split_once(" in the backlog")?;
            Some(start.rsplit(' ').next()?.parse::<usize>().unwrap())
        });
        sizes.sum()
    })
    .await;
}
