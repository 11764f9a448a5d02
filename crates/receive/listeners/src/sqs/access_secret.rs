//! The secrets of access keys. To verify an AWS Signature Version 4, the request is signed again with the AWS SDK's
//! signer and the two signatures are compared.

use std::fmt;

use aws_sdk_sqs::config::Credentials;
use aws_sigv4::http_request::{SignableRequest, SigningSettings};
use aws_smithy_runtime_api::client::identity::Identity;
use data_encoding::HEXLOWER;
use hookgate_aws_client::sigv4;
use hookgate_aws_client::sigv4::SigningScope;
use hookgate_plugin_host::crypto::constant_time_eq;
use ring::rand::{SecureRandom as _, SystemRandom};
use zeroize::Zeroizing;

/// The secret of an access key.
pub struct AccessSecret(Identity);

impl fmt::Debug for AccessSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AccessSecret(withheld)")
    }
}

impl AccessSecret {
    /// Creates the credentials with which requests are signed again.
    pub fn new(secret: &str) -> Self {
        // The access key id does not affect the signature, so it can be empty.
        Self(Credentials::new("", secret, None, None, "hookgate").into())
    }

    /// Returns whether `signature` was made with this secret. The comparison takes constant time. `request` must
    /// contain only the signed headers.
    pub fn verifies(
        &self,
        scope: SigningScope<'_>,
        request: SignableRequest<'_>,
        signature: &str,
    ) -> bool {
        let mut settings = SigningSettings::default();
        // Exclude no headers, because other SDKs sign headers that the Rust SDK skips by default.
        settings.excluded_headers = None;
        let signing_result = sigv4::signature(request, &self.0, scope, settings);
        signing_result.is_ok_and(|signing_result| {
            constant_time_eq(signing_result.signature().as_bytes(), signature.as_bytes())
        })
    }
}

/// Generates a secret for a new access key. It has 40 characters, like an AWS secret. Returns `None` if the system's
/// random number generator fails.
pub fn new_secret() -> Option<Zeroizing<String>> {
    let mut bytes = Zeroizing::new([0; 20]);
    SystemRandom::new().fill(&mut *bytes).ok()?;
    Some(Zeroizing::new(HEXLOWER.encode(&*bytes)))
}

#[cfg(test)]
mod tests {
    use aws_sigv4::http_request::SignableBody;

    use super::*;

    /// The example of "Signature Version 4 signing process" in the AWS General Reference.
    #[test]
    fn the_sigv4_example_from_the_aws_documentation_is_verified() {
        let secret = AccessSecret::new("wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY");
        let is_verified = |region, body, signature| {
            let time = humantime::parse_rfc3339("2015-08-30T12:36:00Z").unwrap();
            let headers = [
                (
                    "content-type",
                    "application/x-www-form-urlencoded; charset=utf-8",
                ),
                ("host", "iam.amazonaws.com"),
            ];
            let target = "/?Action=ListUsers&Version=2010-05-08";
            let request = SignableRequest::new(
                "GET",
                target,
                headers.into_iter(),
                SignableBody::Bytes(body),
            );
            secret.verifies(
                SigningScope {
                    time,
                    region,
                    service: "iam",
                },
                request.unwrap(),
                signature,
            )
        };
        let signature = "5d672d79c15b13162d9279b0855cfba6789a8edb4c82c400e06b5924a6f2b5d7";
        assert!(is_verified("us-east-1", b"", signature));
        assert!(!is_verified("us-east-2", b"", signature));
        assert!(!is_verified("us-east-1", b"{}", signature));
        assert!(!is_verified("us-east-1", b"", &signature[2..]));
    }

    #[test]
    fn secrets_are_never_printed() {
        let secret = AccessSecret::new("0123456789abcdef");
        assert_eq!(format!("{secret:?}"), "AccessSecret(withheld)");
        // The signer logs this `Debug` output at trace level.
        assert!(!format!("{:?}", secret.0).contains("0123456789"));
    }
}
