//! Tests that a reload of a whole gateway rebuilds only the sources that have changed.

use std::fs;
use std::sync::Arc;

use crate::Service;
use crate::watcher::Reload as _;

const CONFIG: &str = r#"
store.kind = "memory"
queue.kind = "memory"
plugins.directory = "."
tenants.acme.sources.kept = { plugin = "github", secrets.secret = ["file:kept.key"] }
tenants.acme.sources.rotated = { plugin = "github", secrets.secret = ["file:rotated.key"] }
"#;

#[test]
fn a_reload_replaces_only_the_source_whose_secret_has_changed() {
    let directory = tempfile::tempdir().unwrap();
    let write = |name, text| fs::write(directory.path().join(name), text).unwrap();
    write("hookgate.toml", CONFIG);
    write("kept.key", "3f9a1c7e5b2d48609e7c1a5f3b8d2046");
    write("rotated.key", "8d2b6f0a4c9e13577b1f9d3a6e0c4825");
    let service = Service::start(&directory.path().join("hookgate.toml")).unwrap();
    let source = |name| Arc::clone(service.gateway.tenants.load().find("acme", name).unwrap());
    let kept_source = source("kept");
    let rotated = source("rotated");

    write("rotated.key", "c5e1a9d37f0b6248d4a8c2e60f7b3915");
    let _context = service.runtime.enter();
    assert_eq!(service.reload.reload(), Ok(2));
    assert!(Arc::ptr_eq(&kept_source, &source("kept")));
    assert!(!Arc::ptr_eq(&rotated, &source("rotated")));
}
