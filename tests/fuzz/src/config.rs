//! Fuzzes the configuration parser with arbitrary text. The text must be parsed or rejected, and no diagnostic may
//! contain a secret's value.
//!
//! The same secret is the value of every environment variable and the content of every file except the configuration.
//! It is also appended to the configuration itself, which is not allowed: once where a secret reference belongs, and
//! once under an unknown key.

use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use hookgate_config_file::Problems;
use hookgate_config_file::secret::Environment;
use hookgate_config_file::sources::PluginCatalog;
use hookgate_plugin_host::{Plugin, Sandbox, SandboxLimits, WasmPlugin};
use hookgate_telemetry::Telemetry;

use crate::component;

/// A substring of the secret that occurs nowhere else.
const SECRET_MARKER: &str = "pl4nted";
/// The planted secret. It is valid only in the `raw` key form, so that key errors occur too. It also contains the words
/// and punctuation that the gateway looks for when it parses the deserializer's error messages.
const SECRET: &str =
    "pl4nted`pl4nted`pl4nted`\u{20ac}``pl4nted`, expected `pl4nted`, expected one of `pl4nted`";
const FILE: &str = "hookgate.toml";

struct Around<'a>(&'a [u8]);

impl Environment for Around<'_> {
    fn variable(&self, name: &str) -> Option<Vec<u8>> {
        (name.len() > 1).then(|| SECRET.into())
    }

    fn file(&self, path: &Path) -> io::Result<Vec<u8>> {
        match path.to_str() {
            Some(FILE) => Ok(self.0.to_vec()),
            Some(path) if path.len() % 2 == 0 => Err(io::ErrorKind::NotFound.into()),
            _ => Ok(SECRET.into()),
        }
    }
}

/// A plugin registry that returns the same plugin for every name except `absent`.
struct AnyName(Arc<WasmPlugin>);

impl PluginCatalog for AnyName {
    fn plugin(&self, name: &str) -> Option<Arc<dyn Plugin>> {
        (name != "absent").then(|| Arc::clone(&self.0) as Arc<dyn Plugin>)
    }

    fn names(&self) -> Vec<&str> {
        vec!["guest"]
    }
}

static PLUGIN: LazyLock<AnyName> = LazyLock::new(|| {
    let sandbox = Sandbox::new(SandboxLimits {
        concurrent_calls: 1,
        ..SandboxLimits::default()
    })
    .expect("a sandbox");
    let bytes = component(include_str!("../../guests/accept.wat"));
    AnyName(Arc::new(sandbox.load(&bytes).expect("a plugin")))
});

fn check_problems(problems: &Problems) {
    let output = format!("{problems}\n{problems:?}");
    assert!(
        !output.contains(SECRET_MARKER),
        "a secret leaked:\n{output}"
    );
}

fn read(text: &[u8]) {
    let environment = Around(text);
    let loaded = match hookgate_config_file::load(Path::new(FILE), &environment) {
        Ok(loaded) => loaded,
        Err(problems) => {
            assert!(problems.has_errors());
            return check_problems(&problems);
        }
    };
    check_problems(&loaded.problems);
    let (tenants, problems) = loaded.tenants(&*PLUGIN, &environment, &Telemetry::default(), None);
    check_problems(&problems);
    for source in tenants.sources() {
        let Err(unavailable) = &source.state else {
            continue;
        };
        assert!(
            !unavailable.reason.contains(SECRET_MARKER),
            "a secret leaked: {}",
            unavailable.reason
        );
    }
}

/// Runs the fuzz target on one input.
///
/// # Panics
///
/// Panics if the input violates a property described in the module documentation.
pub fn run(text: &[u8]) {
    // Diagnostics may quote names from the configuration. Skip inputs in which the fuzzer has learned the secret and
    // might use it as a name.
    if String::from_utf8_lossy(text).contains(SECRET_MARKER) {
        return;
    }
    read(text);
    let planted = format!(
        "\n[tenants.planted.sources.s]\nplugin = \"guest\"\nsecrets.secret = [\"{SECRET}\"]\n\
         public_url = \"{SECRET}\"\noptions.o = {{ o = \"{SECRET}\" }}\n\
         key_forms.secret = \"{SECRET}\"\n"
    );
    read(&[text, planted.as_bytes()].concat());
}
