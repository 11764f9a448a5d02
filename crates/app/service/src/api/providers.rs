//! Describes the providers for clients of the management API.

use hookgate_api::{Provider, ProviderOption, ProviderSecret};
use hookgate_config_file::sources::{must_be_set, needs_repeat};
use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::manifest::SecretKind;
use hookgate_providers::registry::Registry;

pub(super) fn describe_all(registry: &Registry) -> Vec<Provider> {
    registry.manifests().into_iter().map(describe).collect()
}

pub(super) fn describe(manifest: Manifest) -> Provider {
    let needs_repeat = needs_repeat(&manifest, None);
    let secrets = manifest.secrets.into_iter().map(|secret| ProviderSecret {
        name: secret.name,
        kind: match secret.kind {
            SecretKind::Mac => "mac".into(),
            SecretKind::Token => "token".into(),
            SecretKind::PublicKey => "public-key".into(),
        },
        required: secret.required,
        description: secret.description,
    });
    // The gateway computes the options that list the names of keys.
    let options = manifest
        .options
        .into_iter()
        .filter(|option| option.names_of.is_none());
    let options = options.map(|option| ProviderOption {
        required: must_be_set(&option),
        name: option.name,
        default: option.default,
        description: option.description,
    });
    Provider {
        name: manifest.name,
        version: manifest.version,
        documentation: manifest.documentation,
        notes: manifest.notes,
        secrets: secrets.collect(),
        options: options.collect(),
        key_hosts: manifest.key_hosts,
        needs_public_url: manifest.needs_public_url,
        needs_repeat,
        has_signed_handshake: manifest.challenge.is_some(),
    }
}
