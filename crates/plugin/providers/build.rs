//! Builds the built-in providers into `OUT_DIR/shipped`, from where `src/shipped.rs` embeds them in the
//! binary. Each plugin is written as `NAME.wasm`, each preset as `NAME.json`, and each plugin's manifest as
//! `manifests/NAME.json`. The built-in transforms are written to `OUT_DIR/transforms`.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use hookgate_plugin_build::{BuildError, TARGET, TOOLCHAIN_VARIABLE, build};

const PLUGINS_DIRECTORY: &str = "../../../plugins";

fn main() {
    if let Err(error) = build_shipped_providers() {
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

fn build_shipped_providers() -> Result<(), Box<dyn Error>> {
    // Resolve `..` in the path, because cargo identifies workspace packages by their canonical paths.
    let plugins = Path::new(PLUGINS_DIRECTORY).canonicalize();
    let plugins = plugins.map_err(|error| format!("reading {PLUGINS_DIRECTORY}: {error}"))?;
    rerun_if_sources_change(&plugins)?;
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("cargo did not set OUT_DIR")?);
    let shipped = out.join("shipped");
    if shipped.exists() {
        fs::remove_dir_all(&shipped)?;
    }
    // `cargo check`, `build` and `test` each get a different `OUT_DIR`. A target directory outside them is shared, so
    // the plugins are compiled only once.
    let target_directory = out.ancestors().nth(2).unwrap_or(&out).join("plugins");
    let built_plugins = build(&plugins, &shipped, Some(&target_directory), |_| {})?;
    build(
        &plugins.join("transforms"),
        &out.join("transforms"),
        Some(&target_directory),
        |_| {},
    )?;
    let manifests = shipped.join("manifests");
    fs::create_dir(&manifests)?;
    for plugin in built_plugins {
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

/// Makes cargo rerun this script when a plugin's source changes. Build output in the plugins directory is ignored.
fn rerun_if_sources_change(plugins: &Path) -> io::Result<()> {
    println!("cargo::rerun-if-env-changed={TOOLCHAIN_VARIABLE}");
    println!("cargo::rerun-if-changed=../../../wit");
    println!("cargo::rerun-if-changed=../template");
    for entry in fs::read_dir(plugins)? {
        let name = entry?.file_name();
        if name != "target" && name != "languages" {
            println!(
                "cargo::rerun-if-changed={PLUGINS_DIRECTORY}/{}",
                name.display()
            );
        }
    }
    Ok(())
}

/// Copies a file. Fails if the destination exists, which means that two providers have the same name.
fn copy(from: &Path, to: &Path) -> Result<(), String> {
    if to.exists() {
        return Err(format!(
            "{}: another preset has the same name",
            from.display()
        ));
    }
    let copy_result = fs::read(from).and_then(|bytes| fs::write(to, bytes));
    copy_result.map_err(|error| format!("copying {}: {error}", from.display()))
}
