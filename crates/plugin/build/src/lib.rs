//! Builds provider plugins by running cargo for the WebAssembly target and wrapping each module in a component.
//!
//! Both the gateway's build script and `hookgate plugin build` use this crate. It runs cargo in a directory that
//! contains a crate or a workspace, and writes one `<name>.wasm` file for each cdylib package. It does not inspect the
//! plugins' behaviour and prints nothing.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;

use serde_json::Value;
use wit_component::ComponentEncoder;

/// The target that plugins are built for.
pub const TARGET: &str = "wasm32-unknown-unknown";

/// The environment variable that selects a different Rust toolchain for plugins. Its value is the toolchain's
/// directory, as printed by `rustc --print sysroot`.
pub const TOOLCHAIN_VARIABLE: &str = "HOOKGATE_PLUGIN_TOOLCHAIN";

/// Limits the stack to 16 KiB, because an instance's memory is initialized again for every webhook request. rustc tells
/// wasm-ld to place the stack below the data, so a stack overflow traps.
const STACK_SIZE_CONFIG: &str =
    "target.wasm32-unknown-unknown.rustflags=[\"-Clink-arg=-zstack-size=16384\"]";

/// A plugin component that was built and written to disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Built {
    /// The plugin's name, which is the package name without the prefix `hookgate-` and the suffix `-plugin`.
    pub name: String,
    /// The path of the `.wasm` file.
    pub path: PathBuf,
    /// The file's length in bytes.
    pub bytes: u64,
}

/// An error that prevented the plugins from being built. Every message names the operation and the path involved.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The directory contains no `Cargo.toml`.
    #[error("building {}: the directory has no Cargo.toml\n\
        hint: specify the directory of a plugin crate, or create one with `hookgate plugin new`", .0.display())]
    NoManifest(PathBuf),
    /// Cargo is not installed.
    #[error("building {}: cargo was not found\n\
        hint: install Rust from https://rustup.rs, or add cargo's directory to PATH", .0.display())]
    NoCargo(PathBuf),
    /// Rust is installed without the WebAssembly target.
    #[error("building {}: Rust's target {TARGET} is not installed\nhint: rustup target add {TARGET}", .0.display())]
    NoTarget(PathBuf),
    /// Cargo exited with an error.
    #[error("building {}: cargo failed\n{}\n\
        hint: fix the errors above; run `cargo check --target {TARGET}` in that directory to see them again", directory.display(), messages.trim_end())]
    Cargo {
        /// The directory in which cargo ran.
        directory: PathBuf,
        /// Cargo's error output, without the progress lines.
        messages: String,
    },
    /// No package produces a WebAssembly module.
    #[error("building {}: no package in the directory is a plugin\n\
        hint: a plugin's Cargo.toml needs `crate-type = [\"cdylib\"]` under [lib]", .0.display())]
    NoPlugin(PathBuf),
    /// Two packages map to the same plugin name.
    #[error("building {}: two packages produce a plugin named {name}\n\
        hint: rename one package; the prefix `hookgate-` and the suffix `-plugin` are not part of a plugin's name", directory.display())]
    SameName {
        /// The directory in which cargo ran.
        directory: PathBuf,
        /// The conflicting plugin name.
        name: String,
    },
    /// The module contains no metadata that describes its WIT interface.
    #[error("creating a component from {}: the module describes no interface\n\
        hint: export the plugin's type with `hookgate_sdk::provider!`", .0.display())]
    NotAComponent(PathBuf),
    /// The module does not match the interface that it declares.
    #[error("creating a component from {}: {problem}\nhint: use the hookgate-sdk version that matches this gateway", module.display())]
    Component {
        /// The path of the module.
        module: PathBuf,
        /// A description of the mismatch.
        problem: String,
    },
    /// A file or process operation failed.
    #[error("{action} {}: {source}\nhint: check that the path exists and that this user has permission to access it", path.display())]
    Io {
        /// The operation that failed, such as `reading`.
        action: &'static str,
        /// The path that the operation was applied to.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// Builds every plugin of the crate or workspace in `directory` and writes the components to `out`, creating that
/// directory if necessary. `progress` is called with each of cargo's progress lines.
///
/// `target_directory` overrides cargo's target directory. A build script must set it, because the cargo process that
/// runs the script holds the lock on the default directory.
///
/// # Errors
///
/// See [`BuildError`]. Nothing is written unless all plugins were converted to components. Each file is replaced
/// atomically.
pub fn build(
    directory: &Path,
    out: &Path,
    target_directory: Option<&Path>,
    mut progress: impl FnMut(&str),
) -> Result<Vec<Built>, BuildError> {
    if !directory.join("Cargo.toml").is_file() {
        return Err(BuildError::NoManifest(directory.into()));
    }
    let root = workspace_root(directory)?;
    let has_lock_file = root.join("Cargo.lock").is_file();
    let messages = run_cargo(directory, target_directory, has_lock_file, &mut progress)?;
    let components = built_modules(&messages, &root, directory)?
        .into_iter()
        .map(|(name, module)| Ok((name, encode_component(&module)?)))
        .collect::<Result<Vec<_>, BuildError>>()?;
    with_io_context("creating the directory", out, fs::create_dir_all(out))?;
    components
        .into_iter()
        .map(|(name, bytes)| write(out, name, &bytes))
        .collect()
}

/// Returns the default output directory: `target/plugins` in the workspace that contains `directory`, or in `directory`
/// itself if there is no workspace.
pub fn default_output(directory: &Path) -> PathBuf {
    let root = workspace_root(directory).unwrap_or_else(|_| directory.into());
    root.join("target/plugins")
}

/// Returns the directory of the workspace's manifest, which is where cargo keeps the lock file.
fn workspace_root(directory: &Path) -> Result<PathBuf, BuildError> {
    let mut command = cargo(directory);
    command.args(["locate-project", "--workspace", "--message-format", "plain"]);
    let output = command
        .output()
        .map_err(|source| spawn_error(directory, source))?;
    if !output.status.success() {
        return Err(cargo_error(
            directory,
            String::from_utf8_lossy(&output.stderr).into(),
        ));
    }
    let manifest = PathBuf::from(String::from_utf8_lossy(&output.stdout).trim_end());
    Ok(manifest.parent().unwrap_or(directory).into())
}

/// Runs `cargo build` and returns its messages, one JSON document per line.
fn run_cargo(
    directory: &Path,
    target_directory: Option<&Path>,
    locked: bool,
    progress: &mut impl FnMut(&str),
) -> Result<String, BuildError> {
    let mut command = cargo(directory);
    command.args([
        "build",
        "--release",
        "--target",
        TARGET,
        "--config",
        STACK_SIZE_CONFIG,
    ]);
    command.arg("--message-format=json-render-diagnostics");
    command.args(locked.then_some("--locked"));
    if let Some(target) = target_directory {
        command.env("CARGO_TARGET_DIR", target);
        command.env("CARGO_BUILD_BUILD_DIR", target);
    }
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command
        .spawn()
        .map_err(|source| spawn_error(directory, source))?;
    let (messages, diagnostics) = with_io_context(
        "reading cargo's output in",
        directory,
        read_child_output(&mut child, progress),
    )?;
    let status = with_io_context("waiting for cargo in", directory, child.wait())?;
    if status.success() {
        Ok(messages)
    } else {
        Err(diagnose_build_failure(directory, diagnostics))
    }
}

fn cargo(directory: &Path) -> Command {
    let mut command = Command::new(resolve_program("CARGO", "cargo"));
    // Flags for the host's processor and linker would break the WebAssembly build. Colour codes would prevent progress
    // lines from being recognized. Under `cargo clippy`, the inherited wrapper would be clippy.
    command
        .current_dir(directory)
        .env_remove("RUSTFLAGS")
        .env_remove("CARGO_ENCODED_RUSTFLAGS")
        .env_remove("RUSTC_WORKSPACE_WRAPPER")
        .env("CARGO_TERM_COLOR", "never")
        .envs(toolchain_program("rustc").map(|rustc| ("RUSTC", rustc)));
    command
}

fn resolve_program(variable: &str, name: &str) -> OsString {
    let configured_path = toolchain_program(name).or_else(|| std::env::var_os(variable));
    configured_path.unwrap_or_else(|| name.into())
}

fn toolchain_program(program: &str) -> Option<OsString> {
    let toolchain = PathBuf::from(std::env::var_os(TOOLCHAIN_VARIABLE)?);
    Some(toolchain.join("bin").join(program).into())
}

/// Reads stdout and stderr concurrently, so that cargo never blocks on a full pipe. Returns all of stdout, and stderr
/// without the progress lines.
fn read_child_output(
    child: &mut Child,
    progress: &mut impl FnMut(&str),
) -> io::Result<(String, String)> {
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    thread::scope(|scope| {
        let messages = scope.spawn(move || {
            let mut text = String::new();
            stdout
                .map_or(Ok(0), |mut pipe| pipe.read_to_string(&mut text))
                .map(|_| text)
        });
        let diagnostics =
            stderr.map_or(Ok(String::new()), |pipe| split_off_progress(pipe, progress));
        let messages = messages
            .join()
            .unwrap_or_else(|_| Err(io::ErrorKind::BrokenPipe.into()));
        Ok((messages?, diagnostics?))
    })
}

/// Passes progress lines to `progress` and returns the remaining lines.
fn split_off_progress(pipe: impl Read, progress: &mut impl FnMut(&str)) -> io::Result<String> {
    let mut diagnostics = String::new();
    for line in BufReader::new(pipe).split(b'\n') {
        let line = line?;
        let line = String::from_utf8_lossy(&line);
        if let Some(text) = parse_progress_line(&line) {
            progress(text);
        } else {
            diagnostics.push_str(&line);
            diagnostics.push('\n');
        }
    }
    Ok(diagnostics)
}

/// Returns the trimmed line if it is a progress line. Cargo starts those with a right-aligned verb that ends in column
/// 12.
fn parse_progress_line(line: &str) -> Option<&str> {
    let (verb, rest) = line.split_at_checked(12)?;
    let verb = verb.trim_start();
    let is_verb = !verb.is_empty() && verb.bytes().all(|byte| byte.is_ascii_alphabetic());
    (is_verb && verb.len() < 12 && rest.starts_with(' ')).then(|| line.trim())
}

fn spawn_error(directory: &Path, source: io::Error) -> BuildError {
    match source.kind() {
        io::ErrorKind::NotFound => BuildError::NoCargo(directory.into()),
        _ => BuildError::Io {
            action: "running cargo in",
            path: directory.into(),
            source,
        },
    }
}

fn cargo_error(directory: &Path, messages: String) -> BuildError {
    BuildError::Cargo {
        directory: directory.into(),
        messages,
    }
}

/// Chooses the error for a failed build. The target's presence is checked only after a failure, because a build that
/// compiles the standard library from source does not need the target installed.
fn diagnose_build_failure(directory: &Path, diagnostics: String) -> BuildError {
    if target_is_installed(directory) {
        cargo_error(directory, diagnostics)
    } else {
        BuildError::NoTarget(directory.into())
    }
}

fn target_is_installed(directory: &Path) -> bool {
    let mut command = Command::new(resolve_program("RUSTC", "rustc"));
    command
        .current_dir(directory)
        .args(["--print", "target-libdir", "--target", TARGET]);
    // If rustc cannot be run, assume that the target is installed. Cargo's messages are more useful than a guess.
    let Ok(output) = command.output() else {
        return true;
    };
    Path::new(String::from_utf8_lossy(&output.stdout).trim_end()).is_dir()
}

/// Returns the paths of the modules that the workspace's packages produced, keyed by plugin name.
fn built_modules(
    messages: &str,
    root: &Path,
    directory: &Path,
) -> Result<BTreeMap<String, PathBuf>, BuildError> {
    let mut modules = BTreeMap::new();
    let parsed_messages = messages
        .lines()
        .filter_map(|line| serde_json::from_str::<Value>(line).ok());
    for (name, module) in
        parsed_messages.filter_map(|message| parse_plugin_artifact(&message, root))
    {
        if modules.insert(name.clone(), module).is_some() {
            return Err(BuildError::SameName {
                directory: directory.into(),
                name,
            });
        }
    }
    if modules.is_empty() {
        Err(BuildError::NoPlugin(directory.into()))
    } else {
        Ok(modules)
    }
}

/// Returns the plugin name and module path if this cargo message reports a plugin artifact. A cdylib built by a
/// dependency outside the workspace is not a plugin.
fn parse_plugin_artifact(message: &Value, root: &Path) -> Option<(String, PathBuf)> {
    let is_local = Path::new(message["manifest_path"].as_str()?).starts_with(root);
    let is_cdylib = message["target"]["kind"]
        .as_array()?
        .iter()
        .any(|kind| kind == "cdylib");
    if !is_local || !is_cdylib || message["reason"] != "compiler-artifact" {
        return None;
    }
    let files = message["filenames"]
        .as_array()?
        .iter()
        .filter_map(Value::as_str);
    let file = files
        .map(Path::new)
        .find(|file| file.extension() == Some("wasm".as_ref()))?;
    Some((
        plugin_name(package_name(message["package_id"].as_str()?)).into(),
        file.into(),
    ))
}

/// Extracts the name from a package id. The id is `URL#NAME@VERSION`, or `URL#VERSION` if the URL ends in the name.
fn package_name(id: &str) -> &str {
    let (url, fragment) = id.rsplit_once('#').unwrap_or((id, ""));
    match fragment.split_once('@') {
        Some((name, _)) => name,
        None => url.rsplit('/').next().unwrap_or(url),
    }
}

fn plugin_name(package: &str) -> &str {
    let name = package.strip_prefix("hookgate-").unwrap_or(package);
    name.strip_suffix("-plugin").unwrap_or(name)
}

/// Wraps a core module in a component and returns the component's bytes.
fn encode_component(module: &Path) -> Result<Vec<u8>, BuildError> {
    let bytes = with_io_context("reading", module, fs::read(module))?;
    let problem = |error| BuildError::Component {
        module: module.into(),
        problem: format!("{error:#}"),
    };
    let (described, _) = wit_component::metadata::decode(&bytes).map_err(problem)?;
    if described.is_none() {
        return Err(BuildError::NotAComponent(module.into()));
    }
    let encoder = ComponentEncoder::default()
        .module(&bytes)
        .map_err(problem)?;
    encoder.validate(true).encode().map_err(problem)
}

/// Writes a temporary file and renames it, so that a process watching the directory never sees a partial plugin.
fn write(out: &Path, name: String, bytes: &[u8]) -> Result<Built, BuildError> {
    let path = out.join(format!("{name}.wasm"));
    let temporary_path = out.join(format!(".{name}.{}.tmp", std::process::id()));
    let write_result = File::create(&temporary_path)
        .and_then(|mut file| file.write_all(bytes).and_then(|()| file.sync_all()))
        .and_then(|()| fs::rename(&temporary_path, &path));
    if write_result.is_err() {
        // Ignore a failure to clean up, so that the original error is reported.
        let _ = fs::remove_file(&temporary_path);
    }
    with_io_context("writing", &path, write_result)?;
    Ok(Built {
        name,
        path,
        bytes: bytes.len() as u64,
    })
}

fn with_io_context<T>(
    action: &'static str,
    path: &Path,
    result: io::Result<T>,
) -> Result<T, BuildError> {
    result.map_err(|source| BuildError::Io {
        action,
        path: path.into(),
        source,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn affixes_are_stripped_from_a_plugin_name() {
        let cases = [
            (
                "path+file:///w/plugins/github#hookgate-github@0.1.0",
                "github",
            ),
            ("path+file:///w/acme-plugin#0.1.0", "acme"),
            ("path+file:///w/x#acme@1.0.0", "acme"),
            (
                "git+https://host/r?branch=b#hookgate-acme-plugin@1.0.0",
                "acme",
            ),
        ];
        for (id, name) in cases {
            assert_eq!(plugin_name(package_name(id)), name, "{id}");
        }
    }

    #[test]
    fn progress_is_distinguished_from_diagnostics() {
        assert_eq!(
            parse_progress_line("   Compiling acme v0.1.0"),
            Some("Compiling acme v0.1.0")
        );
        assert_eq!(
            parse_progress_line("    Finished `release` profile"),
            Some("Finished `release` profile")
        );
        for line in [
            "error: no",
            "   --> src/lib.rs:1:1",
            "   |",
            "12 | let x",
            "",
            "warning: unused",
        ] {
            assert_eq!(parse_progress_line(line), None, "{line:?}");
        }
    }

    #[test]
    fn a_directory_without_a_crate_is_rejected() {
        let error = build(
            Path::new("no-such-directory"),
            Path::new("out"),
            None,
            |_| {},
        )
        .unwrap_err();
        assert!(matches!(error, BuildError::NoManifest(_)));
        assert!(error.to_string().contains("\nhint: "), "{error}");
    }
}
