//! Enlarges the stack from the 16 KiB of a provider plugin, because nested JSON is processed recursively.

fn main() {
    if std::env::var("CARGO_CFG_TARGET_ARCH").is_ok_and(|arch| arch == "wasm32") {
        println!("cargo::rustc-link-arg=-zstack-size=40960");
    }
}
