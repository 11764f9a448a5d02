//! Parses references to secrets in AWS, and extracts the value from a secret's text. This module sends no requests.

use std::collections::BTreeMap;
use std::fmt;

use serde_json::value::RawValue;

use super::{SecretValue, without_newline};

/// The AWS service that stores a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SecretService {
    /// AWS Secrets Manager.
    SecretsManager,
    /// AWS Systems Manager Parameter Store.
    Ssm,
}

/// A reference of the form `secretsmanager:NAME` or `ssm:NAME`, with an optional `#key`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AwsSecret {
    /// The service that stores the secret.
    pub keeper: SecretService,
    /// The secret's name or ARN.
    pub name: String,
    /// The key to extract, if the secret is a JSON object.
    pub key: Option<String>,
}

impl AwsSecret {
    /// Parses the text after the colon. Splitting at `#` and trimming are safe, because AWS allows neither `#` nor
    /// spaces in a name.
    pub(super) fn parse(service: SecretService, text: &str) -> Option<Self> {
        let mut parts = text.splitn(2, '#').map(|part| part.trim().to_owned());
        let name = parts.next()?;
        let key = parts.next();
        (!name.is_empty() && key.as_deref() != Some("")).then_some(Self {
            keeper: service,
            name,
            key,
        })
    }

    /// Extracts the value from the secret's text. The error never quotes that text.
    pub fn value_in(&self, text: &str) -> Result<SecretValue, &'static str> {
        let Some(key) = &self.key else {
            // A secret that was stored with `--secret-string file://…` includes the file's trailing newline.
            return Ok(SecretValue::new(without_newline(text.into())));
        };
        let object = serde_json::from_str(text.trim_start_matches('\u{feff}'));
        let object: BTreeMap<String, &RawValue> = object.or(Err(
            "the secret is not a JSON object\nhint: remove the `#` and the key to use the secret's whole text",
        ))?;
        let value = object.get(key).ok_or(
            "the secret's JSON has no such key\nhint: check the spelling; keys are case-sensitive",
        )?;
        let value: String = serde_json::from_str(value.get()).or(Err(
            "the key's value is not a JSON string\nhint: put it in quotes",
        ))?;
        Ok(SecretValue::new(value.into_bytes()))
    }
}

impl fmt::Display for AwsSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.keeper {
            SecretService::SecretsManager => write!(f, "secretsmanager:{}", self.name)?,
            SecretService::Ssm => write!(f, "ssm:{}", self.name)?,
        }
        self.key.iter().try_for_each(|key| write!(f, "#{key}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secret::{ProcessEnvironment, SecretRef};

    fn extract_value(reference: &str, text: &str) -> Result<String, &'static str> {
        let secret = AwsSecret::parse(SecretService::SecretsManager, reference).unwrap();
        let value = secret.value_in(text)?;
        Ok(String::from_utf8(value.expose().to_vec()).unwrap())
    }

    #[test]
    fn references_are_displayed_normalized_and_empty_parts_are_rejected() {
        let normalize = |text| SecretRef::parse(text).map(|at| at.to_string());
        let arn = "secretsmanager:arn:aws:secretsmanager:eu-west-1:1:secret:a-AbCdEf#b#c";
        assert_eq!(normalize(arn).unwrap(), arn);
        assert_eq!(normalize("ssm: /a/b:3 # c").unwrap(), "ssm:/a/b:3#c");
        for text in ["ssm:", "ssm: ", "secretsmanager:#a", "secretsmanager:a#"] {
            assert_eq!(normalize(text), None, "{text}");
        }
    }

    #[test]
    fn a_trailing_newline_or_byte_order_mark_is_stripped_from_an_aws_secret() {
        for text in ["a/b", "a/b\n", "a/b\r\n"] {
            assert_eq!(extract_value("s", text).unwrap(), "a/b");
        }
        let object = "\u{feff}{\r\n\"n\": [1], \"k\": \"a\\/b\"\r\n}\r\n";
        assert_eq!(extract_value("s#k", object).unwrap(), "a/b");
    }

    #[test]
    fn a_json_key_without_a_text_value_is_rejected_with_the_cause() {
        for (text, cause) in [
            ("plain", "not a JSON object"),
            (r#"{"K": "a"}"#, "keys are case-sensitive"),
            (r#"{"k": 12}"#, "put it in quotes"),
        ] {
            assert!(
                extract_value("s#k", text).unwrap_err().contains(cause),
                "{text}"
            );
        }
    }

    #[test]
    fn a_program_without_secret_fetching_suggests_an_alternative() {
        let message = SecretRef::parse("ssm:/a")
            .unwrap()
            .read(&ProcessEnvironment);
        assert!(message.unwrap_err().contains("`env:NAME` or `file:PATH`"));
    }
}
