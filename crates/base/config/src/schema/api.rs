//! The types of the API's values, and a description of them that programs can inspect.

mod scalar;
mod secret;
mod source;
mod transform;

use std::collections::BTreeMap;

pub use scalar::{NumberOrText, Timestamp, typed_text};
pub use secret::{Secret, SecretFields, SecretReference, StoredSecret};
pub use source::ClientCertificate;
pub use transform::TransformOptions;

/// Replaces a value that a response must not show.
pub const HIDDEN: &str = "hidden";

/// The tokens that may set a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Tenant tokens and admin tokens.
    Tenant,
    /// Only admin tokens.
    Admin,
    /// Those that may set the enclosing field. Nested fields cannot be restricted separately.
    Inherited,
}

/// A key that the API has.
pub struct Field {
    /// The Rust identifier, which may be raw.
    pub(crate) identifier: &'static str,
    /// The tokens that may set the field.
    pub access: Access,
    /// The type of its value.
    pub kind: Kind,
    /// Its description in the OpenAPI document.
    pub description: &'static str,
}

impl Field {
    /// Returns the name in JSON and TOML.
    pub fn name(&self) -> &'static str {
        self.identifier.trim_start_matches("r#")
    }
}

/// The type of a value.
#[derive(Clone, Copy)]
pub enum Kind {
    /// A string.
    Text,
    /// A whole number.
    Number,
    /// A [`NumberOrText`].
    NumberOrText,
    /// `true` or `false`.
    Boolean,
    /// A [`Secret`].
    Secret,
    /// A JSON object without secrets, which is not described further.
    Object,
    /// A list of such values.
    List(&'static Kind),
    /// Such values, by name.
    Map(&'static Kind),
    /// An object with these fields.
    Table(&'static [Field]),
}

impl Kind {
    /// Returns the fields of a table. Other types have none.
    pub fn fields(self) -> &'static [Field] {
        match self {
            Self::Table(fields) => fields,
            _ => &[],
        }
    }

    /// Returns one field of a table.
    pub fn field(self, name: &str) -> Option<&'static Field> {
        self.fields().iter().find(|field| field.name() == name)
    }
}

/// A type that a field of the API can have.
pub trait ApiValue {
    /// Describes the type.
    const KIND: Kind;

    /// Adds the secrets in this value, which is at `path`, to `found`.
    fn collect_secrets<'a>(&'a mut self, _path: &[&str], _found: &mut SecretFields<'a>) {}

    /// Returns all secrets in this value. The items of a list share its path.
    fn secret_fields(&mut self) -> SecretFields<'_> {
        let mut secrets = Vec::new();
        self.collect_secrets(&[], &mut secrets);
        secrets
    }
}

impl ApiValue for String {
    const KIND: Kind = Kind::Text;
}

impl ApiValue for u32 {
    const KIND: Kind = Kind::Number;
}

impl ApiValue for bool {
    const KIND: Kind = Kind::Boolean;
}

impl ApiValue for NumberOrText {
    const KIND: Kind = Kind::NumberOrText;
}

impl ApiValue for TransformOptions {
    const KIND: Kind = Kind::Object;
}

impl ApiValue for ClientCertificate {
    const KIND: Kind = Kind::Object;
}

impl ApiValue for Secret {
    const KIND: Kind = Kind::Secret;

    fn collect_secrets<'a>(&'a mut self, path: &[&str], found: &mut SecretFields<'a>) {
        found.push((path.join("."), self));
    }
}

impl<T: ApiValue> ApiValue for Vec<T> {
    const KIND: Kind = Kind::List(&T::KIND);

    fn collect_secrets<'a>(&'a mut self, path: &[&str], found: &mut SecretFields<'a>) {
        for item in self {
            item.collect_secrets(path, found);
        }
    }
}

impl<T: ApiValue> ApiValue for BTreeMap<String, T> {
    const KIND: Kind = Kind::Map(&T::KIND);

    fn collect_secrets<'a>(&'a mut self, path: &[&str], found: &mut SecretFields<'a>) {
        for (name, value) in self {
            value.collect_secrets(&[path, &[name.as_str()]].concat(), found);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::{DestinationSettings, RouteSettings, SourceSettings};

    #[test]
    fn the_api_rejects_the_keys_that_only_a_file_may_have() {
        for key in ["database", "function", "inbox", "first_sequence", "merge"] {
            let parse_result =
                serde_json::from_value::<DestinationSettings>(serde_json::json!({ key: null }));
            assert!(parse_result.is_err(), "{key}");
        }
        assert!(serde_json::from_str::<RouteSettings>(r#"{"tenant":"a"}"#).is_err());
    }

    #[test]
    fn access_is_declared_at_the_top_level_and_matches_the_description() {
        let objects = [
            DestinationSettings::KIND,
            RouteSettings::KIND,
            SourceSettings::KIND,
        ];
        for field in objects.into_iter().flat_map(Kind::fields) {
            let is_restricted = field.description.starts_with("Admin only.");
            assert_eq!(
                field.access != Access::Tenant,
                is_restricted,
                "{}",
                field.name()
            );
            for nested in field.kind.fields() {
                assert!(nested.access == Access::Inherited, "{}", nested.name());
            }
        }
    }
}
