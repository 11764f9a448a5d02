//! Classifies the errors of AWS calls by whether the request may have been applied.

use std::error::Error;
use std::fmt;

use aws_runtime::retries::classifiers::{THROTTLING_ERRORS, TRANSIENT_ERRORS};
use aws_smithy_runtime_api::client::orchestrator::HttpResponse;
use aws_smithy_runtime_api::client::result::SdkError;
use aws_smithy_types::error::metadata::ProvideErrorMetadata;
use hookgate_net::error_chain;

use crate::connector::ResponseLost;

/// A failed AWS call, classified by what happened to the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallFailure {
    /// The request was rejected or never sent, so nothing changed. See [`Self::is_transient`] for whether a retry can help.
    Rejected(String),
    /// The request was throttled. Nothing changed, and a later retry may succeed.
    Busy(String),
    /// The request may or may not have been applied.
    Ambiguous(String),
}

impl CallFailure {
    /// Classifies an error response by its HTTP status and AWS error code.
    pub(crate) fn from_response(status: u16, code: &str, text: String) -> Self {
        match status {
            _ if status == 429 || is_throttle(code) => Self::Busy(text),
            500..600 => Self::Ambiguous(text),
            // The SDK retries these codes, but not all of them rule out that the request was applied.
            _ if THROTTLING_ERRORS.contains(&code) || TRANSIENT_ERRORS.contains(&code) => {
                Self::Ambiguous(text)
            }
            _ => Self::Rejected(text),
        }
    }

    /// Returns advice for the operator on how to fix the failure.
    pub fn hint(&self) -> &'static str {
        let (Self::Rejected(text) | Self::Busy(text) | Self::Ambiguous(text)) = self;
        let mentions_any = |words: &[&str]| words.iter().any(|word| text.contains(word));
        if mentions_any(&["ExpiredToken"]) {
            "the credentials have expired: renew them at their source"
        } else if mentions_any(&[
            "InvalidSignature",
            "UnrecognizedClient",
            "InvalidClientTokenId",
            "InvalidAccessKeyId",
            "SignatureDoesNotMatch",
            "RequestTimeTooSkewed",
        ]) {
            "AWS did not accept the credentials: check the credentials and this machine's clock"
        } else if mentions_any(&["AccessDenied", "NotAuthorized"]) {
            "allow this action in the policy of this process's IAM role"
        } else if mentions_any(&["DecryptionFailure", "InvalidKeyId"]) {
            "check that the KMS key is enabled, and that this process's IAM role is allowed kms:Decrypt"
        } else if mentions_any(&["SSO token", "sso/cache"]) {
            "sign in with `aws sso login`"
        } else if mentions_any(&["redentials", "identity"]) {
            "provide credentials: an IAM role for this process, or AWS_ACCESS_KEY_ID and \
             AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"
        } else if mentions_any(&["region"]) {
            "set AWS_REGION for this process (the gateway also accepts `aws.region`)"
        } else if matches!(self, Self::Busy(_)) {
            "AWS is throttling requests: try again, or raise the quota"
        } else {
            "check the network, AWS_REGION and AWS_ENDPOINT_URL (in the gateway, also `aws.region` \
             and `aws.endpoint`)"
        }
    }

    /// Returns whether the failure may be temporary. That is true of throttling, server errors and network errors.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Rejected(text) => text.starts_with("dispatch failure"),
            Self::Busy(_) | Self::Ambiguous(_) => true,
        }
    }
}

impl fmt::Display for CallFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Rejected(text) | Self::Busy(text) | Self::Ambiguous(text)) = self;
        f.write_str(text)
    }
}

/// Classifies an error of the AWS SDK.
pub fn failure<E>(error: &SdkError<E, HttpResponse>) -> CallFailure
where
    E: ProvideErrorMetadata + Error + 'static,
{
    match error {
        SdkError::ServiceError(rejection) => {
            let meta = rejection.err().meta();
            let code = meta.code().unwrap_or("an unknown error");
            let text = format!("{code}: {}", meta.message().unwrap_or("no message"));
            CallFailure::from_response(rejection.raw().status().as_u16(), code, text)
        }
        SdkError::ConstructionFailure(_) => CallFailure::Rejected(error_chain(error)),
        SdkError::DispatchFailure(failure) => {
            let source = failure.as_connector_error().and_then(Error::source);
            if source.is_some_and(<dyn Error>::is::<ResponseLost>) {
                CallFailure::Ambiguous(error_chain(error))
            } else {
                CallFailure::Rejected(error_chain(error))
            }
        }
        _ => CallFailure::Ambiguous(error_chain(error)),
    }
}

/// Returns whether an AWS error code means "retry later". AWS returns these codes before it applies any part of the
/// request (see "Common errors" in the DynamoDB and SQS API references).
pub fn is_throttle(code: &str) -> bool {
    const THROTTLING_CODES: [&str; 11] = [
        "OverLimit",
        "ProvisionedThroughputExceededException",
        "ReplicatedWriteConflictException",
        "RequestLimitExceeded",
        "RequestThrottled",
        "SlowDown",
        "Throttling",
        "ThrottlingException",
        "TooManyRequestsException",
        "TransactionConflictException",
        "KmsThrottled",
    ];
    let code = code.rsplit(['#', '.']).next().unwrap_or(code);
    THROTTLING_CODES.contains(&code)
}
