//! Tools for plugin authors: creating a plugin crate, deriving a preset from a captured request, recording deliveries,
//! and running test vectors in the real host. The crate `hookgate-plugin-build` compiles plugins.
//!
//! The code that serves deliveries does not depend on this module.

pub mod discover;
pub mod recordings;
pub mod scaffold;
pub mod vectors;

use hookgate_plugin_host::crypto::KeyForm;

/// The key formats that are tried when searching for a matching signature, with their names. The most common come
/// first.
const SECRET_FORMS: [(KeyForm, &str); 7] = [
    (KeyForm::Raw, "raw"),
    (KeyForm::Whsec, "whsec"),
    (KeyForm::Base64, "base64"),
    (KeyForm::Hex, "hex"),
    (KeyForm::Nfkd, "nfkd"),
    (KeyForm::Sha256, "sha256"),
    (KeyForm::Sha1, "sha1"),
];
