//! Generates the Rust bindings of both plugin SDKs from `wit/`. With `--check`, fails if they are out of date instead.
//!
//! The bindings are committed, because compiling the generator takes much longer than compiling a plugin.

use std::error::Error;
use std::fs;
use std::path::Path;

use wit_bindgen_core::wit_parser::Resolve;
use wit_bindgen_core::{Files, WorldGenerator as _};
use wit_bindgen_rust::Opts;

struct Sdk {
    crate_name: &'static str,
    wit: &'static str,
    world: &'static str,
    output: &'static str,
}

const SDKS: [Sdk; 2] = [
    Sdk {
        crate_name: "hookgate_sdk",
        wit: "wit",
        world: "provider",
        output: "plugins/sdk/src/generated.rs",
    },
    Sdk {
        crate_name: "hookgate_transform",
        wit: "wit/transform",
        world: "transform",
        output: "plugins/transforms/sdk/src/generated.rs",
    },
];

fn main() -> Result<(), Box<dyn Error>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let is_check = std::env::args().any(|argument| argument == "--check");
    for sdk in &SDKS {
        let bindings = generate(&root, sdk)?;
        let path = root.join(sdk.output);
        if !is_check {
            fs::write(path, bindings)?;
        } else if !fs::read_to_string(path)?.lines().eq(bindings.lines()) {
            return Err(format!("{} is out of date: run `make bindings`", sdk.output).into());
        }
    }
    Ok(())
}

fn generate(root: &Path, sdk: &Sdk) -> Result<String, Box<dyn Error>> {
    let mut resolve = Resolve::default();
    let (package, _) = resolve.push_path(root.join(sdk.wit))?;
    let world = resolve.select_world(&[package], Some(sdk.world))?;
    let options = Opts {
        format: true,
        pub_export_macro: true,
        export_macro_name: Some(format!("export_{}", sdk.world)),
        default_bindings_module: Some(format!("{}::bindings", sdk.crate_name)),
        ..Opts::default()
    };
    let mut files = Files::default();
    options.build().generate(&mut resolve, world, &mut files)?;
    let (_, bindings) = files.iter().next().ok_or("no file was generated")?;
    Ok(str::from_utf8(bindings)?.to_owned())
}
