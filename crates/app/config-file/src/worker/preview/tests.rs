//! Tests what a preview shows, and its time limit.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use futures_util::FutureExt as _;
use hookgate_policy::testing::sample;
use hookgate_template::program::{
    Item, LoadedTransform, Program, ProgramError, ProgramLoader, TransformSource,
};
use hookgate_template::{Format, Input};

use super::*;

const CONFIG: &str = "
    [tenants.acme]
    routes = [{ to = ['app'] }]
    [tenants.acme.destinations.app]
    url = 'https://app.invalid/in-path'
    headers.x-fixed = 'in-header'
    template.headers.x-made = 'in-template'
    refetch.url = 'https://api.invalid/{{ event.id }}?key=in-refetch'
";

#[tokio::test]
async fn only_the_operator_sees_the_paths_and_header_values_of_the_file() {
    let sections = WorkerSections::new(toml::from_str(CONFIG).unwrap(), ".".as_ref(), None);
    let message = sample("a", "e1", 1).whole();
    for audience in [Audience::Operator, Audience::Api, Audience::Tenant] {
        let previewer = sections.previewer("acme", None, audience);
        let preview = Box::pin(previewer.run(&message, Some(b"{}".as_slice())))
            .await
            .unwrap();
        let destination_preview = &preview.destinations[0];
        assert_eq!(destination_preview.error, None);
        let request = &destination_preview.requests[0];
        let text = format!(
            "{:?} {} {:?}",
            destination_preview.refetch, request.url, request.headers
        );
        for value in ["in-path", "in-header", "in-template", "in-refetch"] {
            assert_eq!(
                text.contains(value),
                audience == Audience::Operator,
                "{audience:?}: {text}"
            );
        }
    }
}

/// A sandbox whose programs run until the test drops the sender of `release`.
#[derive(Clone)]
struct SlowSandbox {
    is_compiled: Arc<AtomicBool>,
    release: Arc<Mutex<mpsc::Receiver<()>>>,
}

impl SlowSandbox {
    fn new() -> (Self, mpsc::Sender<()>) {
        let (sender, release) = mpsc::channel();
        let sandbox = Self {
            is_compiled: Arc::default(),
            release: Arc::new(Mutex::new(release)),
        };
        (sandbox, sender)
    }

    /// Returns the previewer of an API tenant. `destination` and `route` are further keys of those tables.
    fn previewer(&self, destination: &str, route: &str, audience: Audience) -> Previewer {
        let file = ParsedSections {
            programs: Some(Arc::new(self.clone())),
            ..ParsedSections::default()
        };
        let sections = WorkerSections::new(file, ".".as_ref(), None);
        let tenant = format!(
            "[destinations.app]\nurl = 'https://app.invalid'\n{destination}\n[[routes]]\nto = ['app']\n{route}"
        );
        sections.previewer("acme", Some(toml::from_str(&tenant).unwrap()), audience)
    }
}

impl ProgramLoader for SlowSandbox {
    fn transform(&self, _: TransformSource<'_>, _: String) -> Result<LoadedTransform, String> {
        Err("this sandbox has no transforms".into())
    }

    fn template(&self, _: &str, _: Format) -> Arc<dyn Program> {
        Arc::new(self.clone())
    }
}

impl Program for SlowSandbox {
    fn prepare(&self) {
        self.is_compiled.store(true, Relaxed);
    }

    fn run(&self, _: &Input) -> Result<Vec<Item>, ProgramError> {
        let _ = self.release.lock().unwrap().recv();
        Ok(Vec::new())
    }

    fn run_briefly(&self, _: &Input) -> Option<Vec<Item>> {
        None
    }
}

#[test]
fn the_template_engine_is_compiled_before_a_preview_if_the_tenant_uses_it() {
    for (destination, route, expected) in [
        ("", "when = 'body.paid'", true),
        ("template.body = '{{ body }}'", "", true),
        (
            "refetch.url = 'https://api.invalid/{{ event.id }}'",
            "",
            true,
        ),
        ("", "", false),
    ] {
        let (sandbox, _) = SlowSandbox::new();
        sandbox.previewer(destination, route, Audience::Tenant);
        assert_eq!(
            sandbox.is_compiled.load(Relaxed),
            expected,
            "{destination}{route}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_preview_for_the_api_ends_after_ten_seconds() {
    let message = sample("a", "e1", 1).whole();
    for audience in [Audience::Operator, Audience::Api, Audience::Tenant] {
        let (sandbox, release) = SlowSandbox::new();
        let previewer = sandbox.previewer("", "when = 'body.paid'", audience);
        let mut preview_future = Box::pin(previewer.run(&message, None));
        for seconds in [9, 2] {
            assert!(preview_future.as_mut().now_or_never().is_none());
            tokio::time::advance(Duration::from_secs(seconds)).await;
        }
        if audience == Audience::Operator {
            assert!(preview_future.as_mut().now_or_never().is_none());
            drop(release);
            assert_eq!(preview_future.await.unwrap().routes[0].result, "filtered");
        } else {
            let error = preview_future.await.err();
            assert_eq!(error.as_deref(), Some("the preview took more than 10s"));
        }
    }
}
