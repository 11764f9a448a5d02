//! A gateway's directory and its mock application.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use hookgate_backends::s3::S3Server;
use hookgate_tests::cli;
use hookgate_tests::files;
use hookgate_tests::gateway::Gateway;
use hookgate_tests::http_server::MockServer;
use hookgate_tests::poll::{until, until_within};
use hookgate_tests::provider::Signed;
use hookgate_tests::site::Site;
use hookgate_tests::wait::STEP_TIMEOUT;
use tokio::time::timeout;

use crate::setup::{self, PLUGIN_CACHE};

pub const SECRET: &str = "a secret of the provider";

pub const ENVIRONMENT: [(&str, &str); 7] = [
    ("SECRET", SECRET),
    ("ACCESS", S3Server::SECRET_KEY),
    ("AWS_ACCESS_KEY_ID", S3Server::ACCESS_KEY),
    ("AWS_SECRET_ACCESS_KEY", S3Server::SECRET_KEY),
    ("AWS_REGION", "eu-central-1"),
    ("AWS_DEFAULT_REGION", "eu-central-1"),
    ("AWS_EC2_METADATA_DISABLED", "true"),
];

const BASE_CONFIG: &str = "server.listen = '127.0.0.1:0'
server.drain_delay = '0s'
plugins.directory = 'plugins'
plugins.watch = '0s'
queue.pressure.poll = '200ms'
tenants.acme.sources.github.plugin = 'github'
tenants.acme.sources.github.secrets.secret = ['env:SECRET']
tenants.acme.sources.events.plugin = 'hmac'
tenants.acme.sources.events.secrets.secret = ['env:SECRET']
tenants.acme.sources.events.options = { header = 'X-Proof', id = 'header:X-Id', ordering_key = 'header:X-Key' }
";

/// A configuration with the sources `acme/github` and `acme/events`.
pub struct AppSite {
    site: Site,
    pub application: MockServer,
    response: Arc<AtomicU16>,
}

impl std::ops::Deref for AppSite {
    type Target = Site;

    fn deref(&self) -> &Site {
        &self.site
    }
}

impl AppSite {
    pub async fn new(settings: &[&str]) -> Self {
        let (application, response) = MockServer::with_switchable_status(200).await;
        let site = Self {
            site: Site::for_gateway(setup::directory(), &ENVIRONMENT),
            application,
            response,
        };
        setup::configure(site.path(), "").unwrap();
        site.configure(settings);
        site
    }

    /// Replaces the settings for the next start. The listeners get new ports.
    pub fn configure(&self, settings: &[&str]) {
        let [admin, queue] = [setup::port(), setup::port()].map(|port| format!("127.0.0.1:{port}"));
        let settings = settings
            .join("\n")
            .replace("@QUEUE@", &queue)
            .replace("@APPLICATION@", &self.url());
        let config = format!(
            "{BASE_CONFIG}admin.listen = '{admin}'\nplugins.cache = '{PLUGIN_CACHE}'\n{settings}\n"
        );
        fs::write(self.path().join("hookgate.toml"), config).unwrap();
    }

    /// Returns the application's URL.
    pub fn url(&self) -> String {
        format!("http://{}/", self.application.address)
    }

    /// Sets the status of the application's responses.
    pub fn respond_with(&self, status: u16) {
        self.response.store(status, Ordering::SeqCst);
    }

    pub async fn serve(&self) -> Gateway {
        self.serve_with("").await
    }

    pub async fn serve_with(&self, failpoints: &str) -> Gateway {
        let mut command = self.command("serve");
        command.env("FAILPOINTS", failpoints);
        Gateway::launch(command, self.path()).await
    }

    /// Kills a gateway and starts another with these settings.
    pub async fn restart(&self, gateway: Gateway, settings: &[&str]) -> Gateway {
        gateway.kill().await.unwrap();
        self.configure(settings);
        self.serve().await
    }

    /// Like [`Self::restart`], on a machine that has or lacks the payload directory.
    pub async fn restart_with_store(
        &self,
        gateway: Gateway,
        has_store: bool,
        settings: &[&str],
    ) -> Gateway {
        gateway.kill().await.unwrap();
        let [here, away] = ["payloads", "away"].map(|name| self.path().join(name));
        let store = if has_store {
            fs::rename(away, here).unwrap();
            super::DIRECTORY_CONFIG
        } else {
            fs::rename(here, away).unwrap();
            "tenants.acme.sources.github.overload = 'reject'"
        };
        self.configure(&[settings, &[store]].concat());
        self.serve().await
    }

    /// Runs a gateway until it is killed at a fail point, which may happen before it is ready.
    pub async fn until_killed_at(&self, point: &str) {
        let mut command = self.command("serve");
        command.env("FAILPOINTS", format!("{point}=return"));
        let output = timeout(STEP_TIMEOUT, command.output())
            .await
            .expect(point)
            .unwrap();
        assert_eq!(output.status.signal(), Some(9), "{point}: {output:?}");
    }

    /// Runs a `hookgate` command. Returns whether it succeeded, and all that it printed.
    pub async fn try_run(&self, arguments: &str) -> (bool, String) {
        let output = cli::run_within(STEP_TIMEOUT, &mut self.command(arguments)).await;
        (output.code == Some(0), output.text())
    }

    /// Runs a command that must succeed.
    pub async fn run(&self, arguments: &str) -> String {
        let (succeeded, text) = self.try_run(arguments).await;
        assert!(succeeded, "{arguments}: {text}");
        text
    }

    /// Repeats a command until its output contains `part`.
    pub async fn until_prints(&self, arguments: &str, part: &str) {
        let description = format!("`{arguments}` prints {part:.80}");
        until(&description, async || {
            self.try_run(arguments).await.1.contains(part)
        })
        .await;
    }

    /// Waits until the application has received exactly this event's body at least `times` times.
    pub async fn until_received(&self, event: &Signed, times: usize) {
        until_within(
            STEP_TIMEOUT,
            "the application receives the body",
            async || {
                let requests = self.application.requests();
                requests
                    .iter()
                    .filter(|request| request.body == event.body)
                    .count()
                    >= times
            },
        )
        .await;
    }

    /// Returns the files in an area of the payload directory, such as `large`, sorted by path.
    pub fn objects(&self, area: &str) -> Vec<PathBuf> {
        files::walk(&self.path().join("payloads").join(area))
    }

    /// Waits until an area of the payload directory has `count` files.
    pub async fn until_objects(&self, area: &str, count: usize) {
        let description = format!("{area}/ has {count} objects");
        until_within(STEP_TIMEOUT, &description, async || {
            self.objects(area).len() == count
        })
        .await;
    }

    /// Prevents the early removal of the objects in `large/`, as a backup would.
    pub fn retain_large_objects(&self) -> fs::File {
        let lock = fs::File::open(self.path().join("payloads")).unwrap();
        lock.lock_shared().unwrap();
        lock
    }

    /// Removes the objects in `large/`, as their expiry would.
    pub fn expire_large_objects(&self) {
        let objects = self.objects("large");
        assert!(!objects.is_empty());
        for object in objects {
            fs::remove_file(object).unwrap();
        }
    }
}
