//! Tests `hookgate serve` with destinations in its own file. This file contains the shared setup.

#![allow(
    clippy::unwrap_used,
    reason = "what helps a test fails as loudly as the test"
)]

mod api;
mod commands;
mod first_run;
mod history;
mod identity;
mod isolation;
mod kills;
mod limits;
mod load;
mod recovery;
mod reload;
mod replays;
mod roles;

use std::path::Path;

use hookgate_tests::gateway::{self, Gateway};
use hookgate_tests::provider::Connection;
use hookgate_tests::worker::Destination;
use rustix::process::Signal;
use serde_json::Value;

use crate::world::{self, until};

const SECRET: &str = "a secret of the provider";
const ENVIRONMENT: [(&str, &str); 2] = [("SECRET", SECRET), world::SHORT_TIMERS];

/// A directory with a `hookgate.toml`. The file is not polled, so that a test decides when it is reloaded.
struct Site {
    directory: tempfile::TempDir,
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
    /// `more` is added to the destination.
    fn tenant(&self, name: &str, more: &str) -> String {
        format!(
            "{}[tenants.{name}.destinations.app]\nurl = '{}'\nallow_private = true\n{more}\n\
             [[tenants.{name}.routes]]\nto = ['app']\n",
            world::orders(name, "orders", "SECRET"),
            self.url
        )
    }

    /// Waits for as many requests as `expected` has, and asserts that they are these events, as `TENANT ID`.
    async fn receives(&self, expected: &[&str]) {
        until("the events arrive", async || {
            self.mock.calls() >= expected.len()
        })
        .await;
        let called = self.mock.called().into_iter();
        let called: Vec<_> = called
            .map(|event| event.replace("/orders", "").replace('/', ""))
            .collect();
        assert_eq!(called, expected);
    }
}

impl Site {
    fn new(sections: &str) -> Self {
        let admin = format!("[admin]\nlisten = \"127.0.0.1:{}\"", world::port());
        let head = world::head().replace("[admin]\nlisten = \"127.0.0.1:0\"", &admin);
        let site = Self {
            directory: world::directory(),
            head: format!("{head}watch = '0s'\n[retry]\nfirst = '10ms'\nmost = '100ms'\n"),
        };
        world::configure(site.path(), "").unwrap();
        site.configure(sections);
        site
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.path().join(file), text).unwrap();
    }

    fn configure(&self, sections: &str) {
        self.write("hookgate.toml", &format!("{}{sections}", self.head));
    }

    async fn serve(&self) -> Gateway {
        Gateway::start(self.path(), &ENVIRONMENT).await.unwrap()
    }

    /// Changes the file, sends SIGHUP, and returns whether the change was applied.
    async fn reload(&self, gateway: &Gateway, sections: &str) -> bool {
        let count = async |result: &str| {
            let name = format!("hookgate_reloads_total{{result=\"{result}\"}}");
            gateway.metric(&name).await.unwrap_or(0)
        };
        let (taken, refused) = (count("taken").await, count("refused").await);
        self.configure(sections);
        gateway.signal(Signal::HUP).unwrap();
        until("the reload ends", async || {
            count("taken").await > taken || count("refused").await > refused
        })
        .await;
        count("taken").await > taken
    }

    /// Runs a `hookgate` command, and expects this exit code. Returns all that it printed.
    async fn run(&self, arguments: &str, code: i32) -> String {
        run(self.path(), arguments, code).await
    }

    async fn json(&self, arguments: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{arguments} --json"), 0).await).unwrap()
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.path().join("log")).unwrap_or_default()
    }

    async fn logs(&self, text: &str) {
        until(text, async || self.log().contains(text)).await;
    }
}

async fn run(directory: &Path, arguments: &str, code: i32) -> String {
    let mut command = gateway::command(directory);
    let output = command
        .args(arguments.split(' '))
        .envs(ENVIRONMENT)
        .output()
        .await
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{arguments}: {text}");
    text
}

/// Sends an order whose ordering key is the first letter of its id.
async fn send(gateway: &Gateway, tenant: &str, id: &str) {
    let order = world::order(&format!("{tenant}/orders"), SECRET, id, &id[..1], "");
    assert_eq!(
        Connection::to(gateway.ingress)
            .deliver(&order)
            .await
            .unwrap()
            .status,
        202
    );
}

async fn page(gateway: &Gateway, path: &str) -> String {
    let (_, body) = hookgate::http::client::get(gateway.admin, path)
        .await
        .unwrap();
    String::from_utf8_lossy(&body).into()
}

/// Waits until the queue is empty. Its events may still be in a backlog.
async fn dequeued(gateway: &Gateway) {
    until("the queue is empty", async || {
        gateway.events().await.unwrap().is_empty()
    })
    .await;
}

/// Waits until the queue and all backlogs are empty.
async fn emptied(gateway: &Gateway) {
    dequeued(gateway).await;
    until("the backlogs are empty", async || {
        !page(gateway, "/destinations")
            .await
            .contains("in the backlog")
    })
    .await;
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in:\n{text}");
}
