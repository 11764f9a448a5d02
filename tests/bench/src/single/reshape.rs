//! Measures the cost of filters, templates and transforms, from provider to application.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Setup, paired};
use crate::api::{ADMIN_KEY, API_CONFIG, put, source};
use crate::decision::SECRET;
use crate::open_loop::{connect, send_is_accepted};
use crate::program::{BASE_CONFIG, Program, SOURCE, github_event};
use crate::queue::Result;

const FILTER: &str = "body.action == 'opened' and body.repository.id >= 0";
const TEMPLATE: &str = r#"{"text": "{{ event.type }} in {{ body.repository.id }}: {{ body.action | upper }}", "data": {{ body }}}"#;

/// The settings of the only tenant.
pub(super) struct Variant<'a> {
    pub name: &'a str,
    /// Whether the management API defines the tenant, so that its filter or template runs in the sandbox.
    is_in_api: bool,
    route: Value,
    destination: Value,
    cache: &'a Path,
}

/// Returns text that continues an event's last string with 60 fields, because one long string would be too easy to parse.
pub(super) fn fields() -> String {
    (0..60)
        .map(|n| format!(r#"","field_{n:02}":"some text of 19 B.."#))
        .collect()
}

fn inline_toml(value: &Value) -> String {
    let Some(fields) = value.as_object() else {
        return value.to_string();
    };
    format!(
        "{{ {} }}",
        fields
            .iter()
            .map(|(key, value)| format!("{key} = {}", inline_toml(value)))
            .collect::<Vec<_>>()
            .join(", ")
    )
}

impl Variant<'_> {
    pub async fn start(
        &self,
        gateway: &str,
        config: &Path,
        application: SocketAddr,
    ) -> Result<Program> {
        let mut route = self.route.clone();
        let mut destination = self.destination.clone();
        route["to"] = json!(["app"]);
        destination["url"] = json!(format!("http://{application}"));
        destination["allow_private"] = json!(true);
        let head = format!("{BASE_CONFIG}plugins.cache = '{}'\n", self.cache.display());
        if !self.is_in_api {
            let destination_toml = format!(
                "routes = [{}]\ndestinations.app = {}",
                inline_toml(&route),
                inline_toml(&destination)
            );
            return Program::start(
                gateway,
                "serve",
                config,
                &format!("{head}[tenants.t]\n{SOURCE}{destination_toml}"),
            );
        }
        std::fs::write(config.with_file_name("key"), ADMIN_KEY)?;
        let program = Program::start(gateway, "serve", config, &format!("{head}{API_CONFIG}"))?;
        let mut api = connect(program.addresses[2]).await?;
        for (tenant, route) in [
            ("t", route),
            ("warm-up", json!({ "when": "false", "to": ["app"] })),
        ] {
            for (path, body) in [
                ("", json!({})),
                ("/sources/gh", source(SECRET)),
                ("/destinations/app", destination.clone()),
                ("/routes/all", route),
            ] {
                put(&mut api, &format!("{tenant}{path}"), body).await?;
            }
        }
        // The first filter compiles the template engine.
        send_is_accepted(
            &mut connect(program.addresses[0]).await?,
            github_event("warm-up", 0, 0),
        )
        .await;
        for _ in 0..3000 {
            if program
                .metric(r#"hookgate_worker_events_total{outcome="filtered"}"#)
                .await
                .is_ok_and(|count| count > 0)
            {
                return Ok(program);
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Err("the first event was not filtered".into())
    }
}

/// `redact` is that transform as a file, which gets a new instance for each event, as a user's transform does.
#[tokio::main(flavor = "current_thread")]
pub async fn compare(gateway: &str, redact: &str, rounds: &str) -> Result<()> {
    let cache = tempfile::tempdir()?;
    let no_settings = json!({});
    let filter = json!({ "when": FILTER });
    let template = json!({ "template": { "body": TEMPLATE } });
    let transform = |name: &Path| json!({ "transform": name, "transform_options": { "fields": ["field_07", "/repository/id"] } });
    let variants = [
        ("plain", false, &no_settings, &no_settings),
        ("filter", false, &filter, &no_settings),
        ("template", false, &no_settings, &template),
        (
            "built-in transform",
            false,
            &no_settings,
            &transform("redact".as_ref()),
        ),
        (
            "transform from a file",
            false,
            &no_settings,
            &transform(&std::fs::canonicalize(redact)?),
        ),
        ("plain, API tenant", true, &no_settings, &no_settings),
        ("filter, API tenant", true, &filter, &no_settings),
        ("template, API tenant", true, &no_settings, &template),
    ]
    .map(|(name, is_in_api, route, destination)| Variant {
        name,
        is_in_api,
        route: route.clone(),
        destination: destination.clone(),
        cache: cache.path(),
    });
    for group in variants.chunk_by(|a, b| a.is_in_api == b.is_in_api) {
        paired::compare(
            group
                .iter()
                .map(|variant| (Setup::Reshaped(variant), gateway)),
            rounds.parse()?,
        )
        .await?;
        println!();
    }
    Ok(())
}
