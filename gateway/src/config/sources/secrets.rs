//! A source's secrets, from where they are to keys. Their values pass through here and are told to nobody.

use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::crypto::{Key, KeyError, KeyForm, Keyring, PublicKey};
use hookgate_plugin_host::manifest::{SecretKind, SecretSpec};

use crate::config::problem::{KeyPath, Problem};
use crate::config::secret::{Environment, SecretRef, SecretValue};
use crate::config::settings::SourceSettings;

/// The keys that can be had.
pub(super) struct SourceSecrets {
    pub keys: Keyring,
    /// Each value that is a key although it is odd, by where it is.
    pub oddities: Vec<String>,
}

/// Returns the values of secrets that cannot be had. What they would be keys of, only a plugin could tell.
pub(super) fn unreadable(
    source: &SourceSettings,
    surroundings: &impl Environment,
    path: &KeyPath,
) -> impl Iterator<Item = Problem> {
    let all = source
        .secrets
        .iter()
        .flat_map(|(name, refs)| refs.iter().map(move |at| (name, at)));
    all.filter_map(move |(name, at)| {
        let what = at.read(surroundings).err()?;
        Some(Problem::error(path.then("secrets").then(name), what))
    })
}

/// Returns the keys that can be had; what keeps others from it, and what is odd, is added to the problems.
pub(super) fn read(
    source: &SourceSettings,
    manifest: &Manifest,
    surroundings: &impl Environment,
    path: &KeyPath,
    problems: &mut Vec<Problem>,
) -> SourceSecrets {
    let (mut keys, mut oddities) = (manifest.keyring(), Vec::new());
    for (name, refs) in &source.secrets {
        let Some(spec) = manifest.secret(name) else {
            continue;
        };
        let form = source.key_forms.get(name).copied().unwrap_or(spec.form);
        let other_form = spec
            .other_form
            .filter(|_| !source.key_forms.contains_key(name));
        let mut values = Vec::new();
        for at in refs {
            let path = path.then("secrets").then(name);
            let value = match at.read(surroundings) {
                Ok(value) => value,
                Err(what) => {
                    problems.push(Problem::error(path, what));
                    continue;
                }
            };
            let added = add(&mut keys, spec, form, &value, source.allow_weak_key);
            match (added, lacks_key(at, &value, form).or(oddity(&value, form))) {
                (Err(error), odd) => problems.push(Problem::error(path, no_key(at, error, odd))),
                // A document that could be read has nothing in it that does harm.
                (Ok(()), Some(odd)) if !is_document(form) => {
                    let what = format!("{at} is odd: {}", odd.what);
                    problems.push(Problem::warning(path, &what).hint(odd.hint));
                    oddities.push(what);
                }
                (Ok(()), _) => {}
            }
            values.extend(other_form.map(|form| (form, value)));
        }
        // Last, since metrics number the keys. A value need not have the other form.
        for (form, value) in values {
            let _ = add(&mut keys, spec, form, &value, source.allow_weak_key);
        }
    }
    SourceSecrets { keys, oddities }
}

/// Adds the keys that one value holds: one, unless the provider shows several as one text.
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

/// What was most likely added to a value, and what to do about it.
#[derive(Clone, Copy)]
struct SecretWarning {
    what: &'static str,
    hint: &'static str,
}

fn is_document(form: KeyForm) -> bool {
    matches!(form, KeyForm::Pem | KeyForm::Jwk)
}

fn oddity(value: &SecretValue, form: KeyForm) -> Option<SecretWarning> {
    let what = match is_document(form) {
        // Its lines may end as they like.
        true => SecretValue::new(value.expose().trim_ascii().to_vec()).oddity(),
        false => value.oddity(),
    };
    let hint = "write the secret alone, as with `printf %s \"$SECRET\"`";
    let has_version = form != KeyForm::Whsec && value.expose().starts_with(b"v1,whsec_");
    what.map(|what| SecretWarning { what, hint })
        .or(has_version.then_some(SecretWarning {
            what: "it begins with the version `v1,`, which is taken as a part of it",
            hint: "the form \"whsec\" in `key_forms` takes it as the provider shows it",
        }))
}

/// Notices a secret of keys and values, as AWS's console makes by default, that is taken whole.
fn lacks_key(at: &SecretRef, value: &SecretValue, form: KeyForm) -> Option<SecretWarning> {
    let is_whole = at.at_aws()?.key.is_none() && form != KeyForm::Jwk;
    let is_object = matches!(value.expose().trim_ascii(), [b'{', .., b'}']);
    (is_whole && is_object).then_some(SecretWarning {
        what: "it is a JSON object, all of which is taken as the secret",
        hint: "name one of its keys, as NAME#key",
    })
}

fn no_key(at: &SecretRef, error: KeyError, odd: Option<SecretWarning>) -> String {
    let (hint, odd) = match error {
        KeyError::Empty | KeyError::Blank => {
            ("put the secret there, as the provider shows it", None)
        }
        KeyError::Unexpanded => ("whatever should have put the secret there has not", None),
        KeyError::NotHex
        | KeyError::NotBase64
        | KeyError::NotText
        | KeyError::NotPem
        | KeyError::NotJwk
        | KeyError::Public(_) => ("if it has another form, say so in `key_forms`", odd),
        KeyError::TooShort { .. } => ("let the provider make a longer one", odd),
    };
    match odd {
        Some(SecretWarning { what, hint }) => {
            format!("{at} cannot be a key: {error}; {what}\nhint: {hint}")
        }
        None => format!("{at} cannot be a key: {error}\nhint: {hint}"),
    }
}
