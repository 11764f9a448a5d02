//! Reads a source's secrets and decodes them into keys. Their values never appear in a message.

use hookgate_config::schema::KeyForm;
use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::crypto::{Key, KeyError, Keyring, PublicKey};
use hookgate_plugin_host::manifest::{SecretKind, SecretSpec};
use ring::digest::{Context, SHA256};

use crate::problem::{KeyPath, Problem};
use crate::secret::{Environment, SecretRef, SecretValue};
use crate::settings::SourceSettings;

/// The keys that were decoded from a source's secrets.
pub(super) struct SourceSecrets {
    pub keys: Keyring,
    /// Warnings about values that are valid keys but look mistaken. Each starts with the secret's reference.
    pub oddities: Vec<String>,
    /// The digest of the values from which `keys` were made.
    pub digest: [u8; 32],
}

/// A digest of a sequence of secret values.
struct ValueDigest(Context);

impl ValueDigest {
    fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    fn add(&mut self, value: &SecretValue) {
        let untrimmed_value = value.with_newline();
        let bytes = untrimmed_value.as_ref().unwrap_or(value).expose();
        self.0.update(&bytes.len().to_le_bytes());
        self.0.update(bytes);
    }

    fn finish(self) -> [u8; 32] {
        self.0
            .finish()
            .as_ref()
            .try_into()
            .expect("SHA-256 has 32 bytes")
    }
}

/// Returns the digest that [`read`] would compute now, or `None` if a secret cannot be read.
pub(super) fn current_digest(
    source: &SourceSettings,
    environment: &impl Environment,
) -> Option<[u8; 32]> {
    let mut digest = ValueDigest::new();
    for at in source.secrets.values().flatten() {
        digest.add(&at.read(environment).ok()?);
    }
    Some(digest.finish())
}

/// Returns an error for each secret that cannot be read. The values are not decoded, because that requires a plugin.
pub(super) fn unreadable_secret_errors(
    source: &SourceSettings,
    environment: &impl Environment,
    path: &KeyPath,
) -> impl Iterator<Item = Problem> {
    let references = source
        .secrets
        .entries()
        .iter()
        .flat_map(|(name, refs)| refs.iter().map(move |at| (name, at)));
    references.filter_map(move |(name, at)| {
        let message = at.read(environment).err()?;
        Some(Problem::error(path.then("secrets").then(name), message))
    })
}

/// Reads and decodes the source's secrets. Adds an error for each unusable value and a warning for each suspicious one.
pub(super) fn read(
    source: &SourceSettings,
    manifest: &Manifest,
    environment: &impl Environment,
    path: &KeyPath,
    problems: &mut Vec<Problem>,
) -> SourceSecrets {
    let mut keys = manifest.keyring();
    let mut secret_warnings = Vec::new();
    let mut digest = ValueDigest::new();
    for (name, refs) in source.secrets.entries() {
        let Some(spec) = manifest.secret(name) else {
            continue;
        };
        let form = source.key_forms.get(name).copied().unwrap_or(spec.form);
        let other_form = spec
            .other_form
            .filter(|_| !source.key_forms.contains_key(name));
        let mut values = Vec::new();
        let mut with_newlines = Vec::new();
        for at in refs {
            let path = path.then("secrets").then(name);
            let mut value = match at.read(environment) {
                Ok(value) => value,
                Err(message) => {
                    problems.push(Problem::error(path, message));
                    continue;
                }
            };
            digest.add(&value);
            let mut add_result = add(&mut keys, spec, form, &value, source.allow_weak_key);
            // A value that is a valid key only with its newline is used with it.
            if add_result.is_err()
                && let Some(whole) = value.with_newline()
                && add(&mut keys, spec, form, &whole, source.allow_weak_key).is_ok()
            {
                (add_result, value) = (Ok(()), whole);
            }
            match (
                add_result,
                missing_json_key_warning(at, &value, form).or(secret_warning(&value, form)),
            ) {
                (Err(error), warning) => {
                    problems.push(Problem::error(path, describe_key_error(at, error, warning)));
                }
                // A PEM or JWK document that was parsed successfully needs no warning about stray characters.
                (Ok(()), Some(warning)) if !is_pem_or_jwk(form) => {
                    let message = format!("{at} looks wrong: {}", warning.message);
                    problems.push(Problem::warning(path, &message).hint(warning.hint));
                    secret_warnings.push(message);
                }
                (Ok(()), _) => {}
            }
            // The provider may sign with the newline. A public key is the same key with or without it.
            if !matches!(spec.kind, SecretKind::PublicKey) {
                let forms = std::iter::once(form).chain(other_form);
                with_newlines.extend(forms.filter_map(|form| Some((form, value.with_newline()?))));
            }
            values.extend(other_form.map(|form| (form, value)));
        }
        // Add the alternative keys last, because metrics identify keys by their index. A value does not have to be
        // valid in the alternative form or with its newline.
        for (form, value) in values.into_iter().chain(with_newlines) {
            let _ = add(&mut keys, spec, form, &value, source.allow_weak_key);
        }
    }
    SourceSecrets {
        keys,
        oddities: secret_warnings,
        digest: digest.finish(),
    }
}

/// Decodes one value and adds its keys. A value contains one key, unless the provider displays several keys as one
/// string.
fn add(
    keys: &mut Keyring,
    spec: &SecretSpec,
    form: KeyForm,
    value: &SecretValue,
    allow_weak: bool,
) -> Result<(), KeyError> {
    match spec.kind {
        SecretKind::PublicKey => {
            let key = PublicKey::decode(form, value.expose(), spec.algorithm)?;
            keys.add_public(&spec.name, key);
        }
        SecretKind::Mac | SecretKind::Token => {
            for value in form.split(value.expose()) {
                keys.add(&spec.name, Key::decode(form, value, allow_weak)?);
            }
        }
    }
    Ok(())
}

/// A likely mistake in a secret's value, and a hint for fixing it.
#[derive(Clone, Copy)]
struct SecretWarning {
    message: &'static str,
    hint: &'static str,
}

fn is_pem_or_jwk(form: KeyForm) -> bool {
    matches!(form, KeyForm::Pem | KeyForm::Jwk)
}

fn secret_warning(value: &SecretValue, form: KeyForm) -> Option<SecretWarning> {
    let message = if is_pem_or_jwk(form) {
        // Ignore whitespace around a PEM or JWK document, including its final line ending.
        SecretValue::new(value.expose().trim_ascii().to_vec()).lint_warning()
    } else {
        value.lint_warning()
    };
    let hint = "store only the secret itself, for example with `printf %s \"$SECRET\"`";
    let has_version = form != KeyForm::Whsec && value.expose().starts_with(b"v1,whsec_");
    message
        .map(|message| SecretWarning { message, hint })
        .or(has_version.then_some(SecretWarning {
        message: "the value begins with the version `v1,`, which is treated as part of the secret",
        hint: "set the form \"whsec\" in `key_forms` to use the secret as the provider shows it",
    }))
}

/// Detects a key/value secret that is referenced without `#key`. The AWS console creates such JSON secrets by default.
fn missing_json_key_warning(
    at: &SecretRef,
    value: &SecretValue,
    form: KeyForm,
) -> Option<SecretWarning> {
    let is_whole_secret = at.at_aws()?.key.is_none() && form != KeyForm::Jwk;
    let is_object = matches!(value.expose().trim_ascii(), [b'{', .., b'}']);
    (is_whole_secret && is_object).then_some(SecretWarning {
        message: "the value is a JSON object, and the whole object is treated as the secret",
        hint: "select one of the object's keys with NAME#key",
    })
}

fn describe_key_error(at: &SecretRef, error: KeyError, warning: Option<SecretWarning>) -> String {
    let (hint, warning) = match error {
        KeyError::Empty | KeyError::Blank => (
            "store the secret there, exactly as the provider shows it",
            None,
        ),
        KeyError::Unexpanded => (
            "check the script or template that should have replaced the placeholder with the secret",
            None,
        ),
        KeyError::NotHex
        | KeyError::NotBase64
        | KeyError::NotText
        | KeyError::NotPem
        | KeyError::NotJwk
        | KeyError::Public(_) => (
            "if the secret has a different encoding, specify it in `key_forms`",
            warning,
        ),
        KeyError::TooShort { .. } => ("generate a longer secret at the provider", warning),
    };
    match warning {
        Some(SecretWarning { message, hint }) => {
            format!("{at} cannot be a key: {error}; {message}\nhint: {hint}")
        }
        None => format!("{at} cannot be a key: {error}\nhint: {hint}"),
    }
}
