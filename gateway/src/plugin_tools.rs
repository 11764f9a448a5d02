//! The plugin author's kit: scaffold, presets from a captured request, and published signatures run through the real host.
//! What builds a plugin is the crate `hookgate-plugin-build`.
//!
//! Stands apart from what serves: no delivery comes here, and nothing that serves knows it.

pub mod discover;
pub mod recordings;
pub mod scaffold;
pub mod vectors;

use hookgate_plugin_host::crypto::KeyForm;

/// The forms that secrets are tried in, with their names; the commonest first.
const SECRET_FORMS: [(KeyForm, &str); 7] = [
    (KeyForm::Raw, "raw"),
    (KeyForm::Whsec, "whsec"),
    (KeyForm::Base64, "base64"),
    (KeyForm::Hex, "hex"),
    (KeyForm::Nfkd, "nfkd"),
    (KeyForm::Sha256, "sha256"),
    (KeyForm::Sha1, "sha1"),
];
