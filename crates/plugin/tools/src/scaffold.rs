//! Implements `hookgate plugin new`, which creates a plugin crate that is ready to build.
//!
//! The crate includes this gateway's SDK and WIT interface, so their versions match and only cargo is needed to build
//! it. The code starts either as a plain HMAC of the body or as a copy of a built-in plugin.

use std::path::{Path, PathBuf};
use std::{fs, io};

use hookgate_message::Name;
use hookgate_plugin_host::crypto::{self, Hash, Key, KeyForm, Mac, MessagePart};
use hookgate_plugin_host::encoding::Encoding;
use include_dir::{Dir, include_dir};
use serde_json::{Value, json};

static SDK: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/../../../plugins/sdk/src");
const PROVIDER_WIT: &str = include_str!("../../../../wit/provider.wit");
/// The Cargo manifest of the plugins workspace, which specifies the SDK's version of `wit-bindgen`.
const PLUGINS_MANIFEST: &str = include_str!("../../../../plugins/Cargo.toml");

/// A built-in plugin that `--like` can copy.
struct PluginTemplate {
    name: &'static str,
    source: Dir<'static>,
    manifest: &'static str,
    vectors: &'static str,
}

static TEMPLATES: &[PluginTemplate] = &[
    PluginTemplate {
        name: "github",
        source: include_dir!("$CARGO_MANIFEST_DIR/../../../plugins/github/src"),
        manifest: include_str!("../../../../plugins/github/manifest.json"),
        vectors: include_str!("../../../../plugins/github/vectors.json"),
    },
    PluginTemplate {
        name: "shopify",
        source: include_dir!("$CARGO_MANIFEST_DIR/../../../plugins/shopify/src"),
        manifest: include_str!("../../../../plugins/shopify/manifest.json"),
        vectors: include_str!("../../../../plugins/shopify/vectors.json"),
    },
    PluginTemplate {
        name: "slack",
        source: include_dir!("$CARGO_MANIFEST_DIR/../../../plugins/slack/src"),
        manifest: include_str!("../../../../plugins/slack/manifest.json"),
        vectors: include_str!("../../../../plugins/slack/vectors.json"),
    },
    PluginTemplate {
        name: "standard-webhooks",
        source: include_dir!("$CARGO_MANIFEST_DIR/../../../plugins/standard-webhooks/src"),
        manifest: include_str!("../../../../plugins/standard-webhooks/manifest.json"),
        vectors: include_str!("../../../../plugins/standard-webhooks/vectors.json"),
    },
    PluginTemplate {
        name: "stripe",
        source: include_dir!("$CARGO_MANIFEST_DIR/../../../plugins/stripe/src"),
        manifest: include_str!("../../../../plugins/stripe/manifest.json"),
        vectors: include_str!("../../../../plugins/stripe/vectors.json"),
    },
    PluginTemplate {
        name: "twilio",
        source: include_dir!("$CARGO_MANIFEST_DIR/../../../plugins/twilio/src"),
        manifest: include_str!("../../../../plugins/twilio/manifest.json"),
        vectors: include_str!("../../../../plugins/twilio/vectors.json"),
    },
];

/// The reason why a plugin crate could not be created.
#[derive(Debug, thiserror::Error)]
pub enum ScaffoldError {
    /// The name is not a valid plugin name.
    #[error(
        "creating the plugin {0:?}: the name must consist of lower-case letters, digits and hyphens\n\
         hint: use the provider's name, such as `acme` or `acme-billing`"
    )]
    Name(String),
    /// `--like` names an unknown template.
    #[error("creating a plugin like {template:?}: there is no such template\nhint: start from one of {}", known.join(", "))]
    Model {
        /// The requested template.
        template: String,
        /// The available templates.
        known: Vec<&'static str>,
    },
    /// The target path already exists.
    #[error("creating the plugin in {}: the path already exists\nhint: remove it, or choose another name", .0.display())]
    Exists(PathBuf),
    /// A file could not be written.
    #[error("writing {}: {source}\nhint: check that this user may write there", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

/// Creates a crate for the plugin `name` in `directory`, which must not exist yet.
pub fn write(
    directory: &Path,
    name: &str,
    template_name: Option<&str>,
) -> Result<(), ScaffoldError> {
    let template = template_name.map(find_template).transpose()?;
    check_target(directory, name)?;
    let insert_name = |text: &str| text.replace("NAME", name);
    let mut files = vec![
        ("Cargo.toml".into(), crate_manifest(name)),
        (
            "README.md".into(),
            insert_name(include_str!("scaffold/README.md.txt")),
        ),
        ("sdk/Cargo.toml".into(), sdk_manifest()),
        ("sdk/wit/provider.wit".into(), PROVIDER_WIT.into()),
    ];
    files.extend(files_recursively(&SDK, "sdk/src"));
    if let Some(template) = template {
        files.extend(files_recursively(&template.source, "src"));
        files.push(("manifest.json".into(), renamed_manifest(template, name)));
        files.push(("vectors.json".into(), renamed_vectors(template, name)));
    } else {
        let source = include_str!("scaffold/lib.rs.txt");
        let manifest = include_str!("scaffold/manifest.json.txt");
        files.push(("src/lib.rs".into(), insert_name(source)));
        files.push(("manifest.json".into(), insert_name(manifest)));
        files.push(("vectors.json".into(), generate_hmac_vectors(name)));
    }
    files
        .iter()
        .try_for_each(|(path, text)| write_file(&directory.join(path), text))
}

fn check_target(directory: &Path, name: &str) -> Result<(), ScaffoldError> {
    if Name::new(name).is_none() {
        return Err(ScaffoldError::Name(name.into()));
    }
    if directory.exists() {
        return Err(ScaffoldError::Exists(directory.into()));
    }
    Ok(())
}

/// Like [`write()`], for a transform.
pub fn write_transform(directory: &Path, name: &str) -> Result<(), ScaffoldError> {
    const SERDE_DEPENDENCIES: &str = "serde = { version = \"1\", features = [\"derive\"] }\nserde_json = { version = \"1\", features = [\"raw_value\"] }\n";
    check_target(directory, name)?;
    let manifest = |text: String| {
        text.replace("\"hookgate-sdk\"", "\"hookgate-transform\"")
            .replace("hookgate-sdk =", "hookgate-transform =")
            .replace(
                "[dependencies]\n",
                &format!("[dependencies]\n{SERDE_DEPENDENCIES}"),
            )
    };
    let files = [
        (
            "Cargo.toml",
            &*manifest(crate_manifest(name)).replace("opt-level = \"s\"\n", ""),
        ),
        ("build.rs", include_str!("scaffold/transform/build.rs.txt")),
        ("src/lib.rs", include_str!("scaffold/transform/lib.rs.txt")),
        (
            "examples/envelope.json",
            include_str!("scaffold/transform/example.json"),
        ),
        ("sdk/Cargo.toml", &manifest(sdk_manifest())),
        (
            "sdk/src/allocator.rs",
            include_str!("../../../../plugins/transforms/sdk/src/allocator.rs"),
        ),
        (
            "sdk/src/generated.rs",
            include_str!("../../../../plugins/transforms/sdk/src/generated.rs"),
        ),
        (
            "sdk/src/lib.rs",
            include_str!("../../../../plugins/transforms/sdk/src/lib.rs"),
        ),
        (
            "sdk/wit/transform.wit",
            include_str!("../../../../wit/transform/transform.wit"),
        ),
    ];
    files
        .iter()
        .try_for_each(|(path, text)| write_file(&directory.join(path), text))
}

fn find_template(template_name: &str) -> Result<&'static PluginTemplate, ScaffoldError> {
    let matching_template = TEMPLATES.iter().find(|model| model.name == template_name);
    matching_template.ok_or_else(|| ScaffoldError::Model {
        template: template_name.into(),
        known: TEMPLATES.iter().map(|model| model.name).collect(),
    })
}

/// Returns the path and contents of every file in `directory`, recursively. Each path is prefixed with `at`.
fn files_recursively<'a>(
    directory: &'a Dir<'_>,
    at: &'a str,
) -> Box<dyn Iterator<Item = (PathBuf, String)> + 'a> {
    let direct_files = directory.files().map(move |file| {
        let text = file.contents_utf8().unwrap_or_default();
        (Path::new(at).join(file.path()), text.to_owned())
    });
    Box::new(
        direct_files.chain(
            directory
                .dirs()
                .flat_map(move |subdirectory| files_recursively(subdirectory, at)),
        ),
    )
}

fn write_file(path: &Path, text: &str) -> Result<(), ScaffoldError> {
    let parent = path.parent().unwrap_or(Path::new(""));
    let write_result = fs::create_dir_all(parent).and_then(|()| fs::write(path, text));
    write_result.map_err(|source| ScaffoldError::Io {
        path: path.into(),
        source,
    })
}

/// Returns the crate's `Cargo.toml`. It uses the release profile of the built-in plugins, because a larger module makes
/// every delivery more expensive.
fn crate_manifest(name: &str) -> String {
    format!(
        "[package]\nname = \"{name}-plugin\"\nversion = \"0.1.0\"\nedition = \"2024\"\npublish = false\n\n\
         [lib]\ncrate-type = [\"cdylib\"]\n\n[dependencies]\nhookgate-sdk = {{ path = \"sdk\" }}\n\n\
         [workspace]\n\n{RELEASE_PROFILE}"
    )
}

const RELEASE_PROFILE: &str = "[profile.release]\nopt-level = \"s\"\nlto = true\ncodegen-units = 1\npanic = \"abort\"\nstrip = true\n";

fn sdk_manifest() -> String {
    let line = PLUGINS_MANIFEST
        .lines()
        .find(|line| line.starts_with("wit-bindgen = "));
    format!(
        "[package]\nname = \"hookgate-sdk\"\nversion = \"{}\"\nedition = \"2024\"\npublish = false\n\n\
         [dependencies]\n{}\n",
        env!("CARGO_PKG_VERSION"),
        line.unwrap_or_default()
    )
}

fn renamed_manifest(model: &PluginTemplate, name: &str) -> String {
    let mut manifest: Value = serde_json::from_str(model.manifest).unwrap_or_default();
    manifest["name"] = name.into();
    manifest["schemes"] = json!([name]);
    manifest["version"] = "0.1.0".into();
    manifest["documentation"] = format!("https://{name}.example/docs/webhooks").into();
    manifest["evidence"] = "documentation".into();
    // The new manifest has not been checked against any documentation yet.
    if let Some(keys) = manifest.as_object_mut() {
        keys.remove("checked");
    }
    pretty_json(&manifest)
}

/// Copies one valid and one invalid test vector from the template, as working examples for the author to replace.
fn renamed_vectors(model: &PluginTemplate, name: &str) -> String {
    let vectors: Vec<Value> = serde_json::from_str(model.vectors).unwrap_or_default();
    let first_expecting = |expect: &str| {
        vectors
            .iter()
            .find(|vector| vector["expect"] == expect)
            .cloned()
    };
    let mut example_vectors: Vec<_> = [first_expecting("valid"), first_expecting("invalid")]
        .into_iter()
        .flatten()
        .collect();
    for vector in &mut example_vectors {
        vector["provider"] = name.into();
        vector["scheme"] = name.into();
        vector["notes"] = format!(
            "copied from {}: replace it with an example from your provider",
            model.name
        )
        .into();
    }
    pretty_json(&Value::Array(example_vectors))
}

/// Generates one valid and one invalid test vector for the plain HMAC template, signed with an example secret.
fn generate_hmac_vectors(name: &str) -> String {
    const SECRET: &str = "a secret of this file alone";
    let body = r#"{"id":"evt_1","type":"order.paid","customer":"c-1"}"#;
    let key = Key::decode(KeyForm::Raw, SECRET.as_bytes(), false)
        .expect("the example secret is long enough");
    let mac = crypto::sign(
        Mac::Hmac(Hash::Sha256),
        &key,
        &[MessagePart::Bytes(body.as_bytes())],
    );
    let signature = String::from_utf8_lossy(&Encoding::Hex.encode(&mac)).into_owned();
    let example_vector = |body: &str, expect: &str| {
        json!({
            "provider": name,
            "scheme": name,
            "provenance": "self-made",
            "notes": "replace this vector with an example that the provider published",
            "headers": { format!("X-{name}-Signature"): signature },
            "body": body,
            "secrets": [SECRET],
            "expect": expect,
        })
    };
    let mut valid = example_vector(body, "valid");
    valid["event_id"] = "evt_1".into();
    pretty_json(&Value::Array(vec![
        valid,
        example_vector(&body.replace("c-1", "c-2"), "invalid"),
    ]))
}

fn pretty_json(value: &Value) -> String {
    format!("{value:#}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_message(directory: &Path, name: &str, template_name: Option<&str>) -> String {
        write(directory, name, template_name)
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn a_scaffold_error_is_reported_and_nothing_is_written() {
        let temp_dir = tempfile::tempdir().unwrap();
        let new = temp_dir.path().join("new");
        assert!(
            error_message(&new, "Acme Inc", None).contains("must consist of lower-case letters")
        );
        let template_name = error_message(&new, "acme", Some("gihub"));
        assert!(
            template_name.ends_with(
                "start from one of github, shopify, slack, standard-webhooks, stripe, twilio"
            ),
            "{template_name}"
        );
        assert!(!new.exists());
        assert!(error_message(temp_dir.path(), "acme", None).contains("the path already exists"));
    }

    #[test]
    fn the_generated_crate_is_complete_and_a_plain_plugin_is_short() {
        let temp_dir = tempfile::tempdir().unwrap();
        let plugin_directory = temp_dir.path().join("acme");
        write(&plugin_directory, "acme", None).unwrap();
        let text = |name: &str| fs::read_to_string(plugin_directory.join(name)).unwrap();
        assert!(text("src/lib.rs").lines().count() < 40);
        assert!(text("sdk/src/generated.rs").contains("export_provider"));
        assert!(text("sdk/Cargo.toml").contains("wit-bindgen = {"));
        assert!(text("manifest.json").contains("X-acme-Signature"));
        hookgate_plugin_host::Manifest::parse(&text("manifest.json")).unwrap();
        for model in TEMPLATES {
            let plugin_directory = temp_dir.path().join(model.name);
            write(&plugin_directory, "acme", Some(model.name)).unwrap();
            let manifest = fs::read_to_string(plugin_directory.join("manifest.json")).unwrap();
            assert_eq!(
                hookgate_plugin_host::Manifest::parse(&manifest)
                    .unwrap()
                    .name,
                "acme"
            );
            assert!(plugin_directory.join("src/lib.rs").exists());
        }
    }
}
