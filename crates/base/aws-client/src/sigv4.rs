//! AWS Signature Version 4, computed by the SDK's signer.

use std::error::Error;
use std::time::SystemTime;

use aws_credential_types::Credentials;
use aws_sigv4::SigningOutput;
use aws_sigv4::http_request::{
    PayloadChecksumKind, PercentEncodingMode, SignableBody, SignableRequest, SigningInstructions,
    SigningSettings, UriPathNormalizationMode,
};
use aws_sigv4::sign::v4::SigningParams;
use aws_smithy_runtime_api::client::identity::Identity;
use http::{HeaderValue, Request};

/// The time, region and service that a signature is valid for.
#[derive(Debug, Clone, Copy)]
pub struct SigningScope<'a> {
    /// The time of signing.
    pub time: SystemTime,
    /// The region, such as `eu-central-1`.
    pub region: &'a str,
    /// The service's signing name, such as `sqs`.
    pub service: &'a str,
}

/// Returns the settings that S3 requires: a payload hash header, and a path that is encoded once and not normalized.
pub(crate) fn s3_settings() -> SigningSettings {
    let mut settings = SigningSettings::default();
    settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
    settings.percent_encoding_mode = PercentEncodingMode::Single;
    settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;
    settings
}

/// Computes the signature of a request, and the headers that carry it.
pub fn signature(
    request: SignableRequest<'_>,
    identity: &Identity,
    scope: SigningScope<'_>,
    settings: SigningSettings,
) -> Result<SigningOutput<SigningInstructions>, Box<dyn Error>> {
    let parameters = SigningParams::builder()
        .identity(identity)
        .time(scope.time)
        .region(scope.region)
        .name(scope.service)
        .settings(settings)
        .build()?;
    Ok(aws_sigv4::http_request::sign(request, &parameters.into())?)
}

/// Signs a request with all its headers. The added headers are marked sensitive, so `Debug` does not print them.
pub fn sign<B: AsRef<[u8]>>(
    request: &mut Request<B>,
    credentials: Credentials,
    scope: SigningScope<'_>,
    settings: SigningSettings,
) -> Result<(), Box<dyn Error>> {
    let headers = request.headers().iter();
    let signable = SignableRequest::new(
        request.method().as_str(),
        request.uri().to_string(),
        headers.filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?))),
        SignableBody::Bytes(request.body().as_ref()),
    )?;
    let (instructions, _) = signature(signable, &credentials.into(), scope, settings)?.into_parts();
    for header in instructions.into_parts().0 {
        let mut value = HeaderValue::from_str(header.value())?;
        value.set_sensitive(true);
        request.headers_mut().insert(header.name(), value);
    }
    Ok(())
}
