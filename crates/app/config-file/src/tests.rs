//! The fake environment and plugin catalog that the configuration tests share.

mod backends;
mod console;
mod document;
mod reloads;
mod routes;
mod secrets;
mod sources;
mod trials;

use std::collections::HashMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hookgate_config::schema::{InFlightPolicy, NoEventId, Ordering, RepeatPolicy, SameIdPolicy};
use hookgate_ingest::tenants::Tenants;
use hookgate_ingest::testing::FakePlugin;
use hookgate_interfaces::inspect::Retention;
use hookgate_interfaces::queue::consume::QueuePolicy;
use hookgate_plugin_host::delivery::{RejectKind, Rejection, Verdict};
use hookgate_plugin_host::{Plugin, Sandbox, SandboxLimits};
use hookgate_telemetry::Telemetry;

use super::secret::Environment;
use super::settings::{BackendSettings, QueueSettings, StoreSettings};
use super::sources::PluginCatalog;
use super::*;

const FILE: &str = "hookgate.toml";
const KEY: &str = "correct horse battery staple";

#[derive(Default)]
struct World {
    variables: HashMap<&'static str, &'static str>,
    files: HashMap<&'static str, Vec<u8>>,
}

impl World {
    /// Creates an environment with this configuration and a valid secret in the variable `GOOD`.
    fn with_config(text: &str) -> Self {
        let mut world = Self::default();
        world.files.insert(FILE, text.as_bytes().to_vec());
        world.variables.insert("GOOD", KEY);
        world
    }

    fn variable(mut self, name: &'static str, value: &'static str) -> Self {
        self.variables.insert(name, value);
        self
    }

    fn file(mut self, path: &'static str, value: &str) -> Self {
        self.files.insert(path, value.into());
        self
    }

    fn load(&self) -> Result<LoadedConfig, Problems> {
        load(Path::new(FILE), self)
    }

    fn tenants(&self) -> Tenants {
        self.load()
            .unwrap()
            .tenants(&Catalogue, self, &Telemetry::default(), None)
            .0
    }

    /// Returns the report of all problems in the configuration and its sources.
    fn report(&self) -> String {
        let loaded = match self.load() {
            Ok(loaded) => loaded,
            Err(problems) => return problems.to_string(),
        };
        let (_, found) = loaded.tenants(&Catalogue, self, &Telemetry::default(), None);
        let mut problems = loaded.problems.clone();
        problems.extend(found);
        problems.to_string()
    }
}

impl Environment for World {
    fn variable(&self, name: &str) -> Option<Vec<u8>> {
        self.variables
            .get(name)
            .map(|value| value.as_bytes().to_vec())
    }

    fn file(&self, path: &Path) -> io::Result<Vec<u8>> {
        let contents = path.to_str().and_then(|path| self.files.get(path));
        // Use a real OS error (ENOENT), whose message includes the error number.
        contents
            .cloned()
            .ok_or_else(|| io::Error::from_raw_os_error(2))
    }
}

struct Catalogue;

impl PluginCatalog for Catalogue {
    fn plugin(&self, name: &str) -> Option<Arc<dyn Plugin>> {
        let manifest_fields = match name {
            "github" => {
                r#""max_attempts": 1, "timeout_ms": 10000, "every_delivery_has_id": true,
                "secrets": [{"name": "secret", "kind": "mac", "description": "As in the webhook's settings."}],
                "signature_header": "X-Hub-Signature-256""#
            }
            "hmac" => {
                r#""secrets": [{"name": "secret", "kind": "mac"}], "signature_header": "option:header",
                "options": [{"name": "header", "required": true, "description": "The signature's header."},
                    {"name": "limit"}, {"name": "list"}, {"name": "day"},
                {"name": "encoding", "default": "hex"}]"#
            }
            "sns" => {
                r#""signed_time": "event", "retry_window_s": 2000000, "needs_public_url": true,
                "key_hosts": ["sns.example"],
                "secrets": [{"name": "token", "kind": "token", "form": "hex", "required": false}]"#
            }
            "vague" => {
                r#""retry_window_s": 3600, "sample": {"method": "POST", "headers": [["X-Time", "{timestamp}"]]}"#
            }
            "either" => {
                r#""secrets": [{"name": "secret", "kind": "mac", "form": "whsec", "required": false},
                {"name": "key", "kind": "public-key", "form": "whpk", "algorithm": "ed25519", "required": false}]"#
            }
            _ => return None,
        };
        let json =
            format!(r#"{{"v": 1, "name": "{name}", "version": "1.0.0", {manifest_fields}}}"#);
        Some(Arc::new(FakePlugin::with_manifest(
            &json,
            Ok(Verdict::Reject(Rejection::new(
                RejectKind::Malformed,
                "it is empty",
            ))),
        )))
    }

    fn names(&self) -> Vec<&str> {
        vec!["github", "hmac", "sns", "vague"]
    }
}

/// Returns a configuration with one GitHub source, followed by `lines`.
fn github_world(lines: &str) -> World {
    World::with_config(&format!(
        "[tenants.acme.sources.gh]\nplugin = \"github\"\nsecrets.secret = [\"env:GOOD\"]\n{lines}\n"
    ))
}

fn secret_from(reference: &str) -> World {
    World::with_config(&format!(
        "[tenants.acme.sources.gh]\nplugin = \"github\"\nsecrets.secret = [\"{reference}\"]\n"
    ))
}
