//! Builds the shipped providers into `OUT_DIR/shipped`, which `src/plugin/shipped.rs` takes into the binary: each plugin as
//! `NAME.wasm`, each preset as `NAME.json`, and each plugin's manifest as `manifests/NAME.json`.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use hookgate_plugin_build::{BuildError, TARGET, TOOLCHAIN};

const PLUGINS: &str = "../plugins";

fn main() {
    if let Err(error) = ship() {
        let message = match error.downcast_ref() {
            Some(BuildError::NoTarget(_)) => format!(
                "Hookgate's providers are built for a target that is not installed: run `rustup target add {TARGET}`"
            ),
            _ => error.to_string(),
        };
        for line in message.lines() {
            println!("cargo::error={line}");
        }
    }
}

fn ship() -> Result<(), Box<dyn Error>> {
    // Without `..`: cargo names the packages of the workspace by their real paths.
    let plugins = Path::new(PLUGINS).canonicalize();
    let plugins = plugins.map_err(|error| format!("reading {PLUGINS}: {error}"))?;
    watch(&plugins)?;
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("cargo names no OUT_DIR")?);
    let shipped = out.join("shipped");
    if shipped.exists() {
        fs::remove_dir_all(&shipped)?;
    }
    // Each of check, build and test has an OUT_DIR of its own. Beside them, the plugins are compiled once for all.
    let target = out.ancestors().nth(2).unwrap_or(&out).join("plugins");
    let built = hookgate_plugin_build::build(&plugins, &shipped, Some(&target), |_| {})?;
    let manifests = shipped.join("manifests");
    fs::create_dir(&manifests)?;
    for plugin in built {
        let source = plugins.join(&plugin.name);
        let manifest = manifests.join(format!("{}.json", plugin.name));
        copy(&source.join("manifest.json"), &manifest)?;
        for preset in fs::read_dir(source.join("presets")).into_iter().flatten() {
            let preset = preset?;
            if preset.path().extension().is_some_and(|kind| kind == "json") {
                copy(&preset.path(), &shipped.join(preset.file_name()))?;
            }
        }
    }
    Ok(())
}

/// Has cargo run this again when a source of the plugins changes, but not for what is built among them.
fn watch(plugins: &Path) -> io::Result<()> {
    println!("cargo::rerun-if-env-changed={TOOLCHAIN}");
    println!("cargo::rerun-if-changed=../wit");
    for entry in fs::read_dir(plugins)? {
        let name = entry?.file_name();
        if name != "target" && name != "languages" {
            println!("cargo::rerun-if-changed={PLUGINS}/{}", name.display());
        }
    }
    Ok(())
}

/// Copies a file, unless another provider has its name.
fn copy(from: &Path, to: &Path) -> Result<(), String> {
    if to.exists() {
        return Err(format!("{}: another preset has its name", from.display()));
    }
    let copied = fs::read(from).and_then(|bytes| fs::write(to, bytes));
    copied.map_err(|error| format!("copying {}: {error}", from.display()))
}
