//! Sends signed, read-only requests to S3, Secrets Manager and Systems Manager.
//!
//! The region, credentials and signatures come from the AWS SDK. The SDK's clients for these services are not linked,
//! because they contain hundreds of operations and Hookgate needs only one or two of each service.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use aws_config::SdkConfig;
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials as _;
use aws_sigv4::http_request::SigningSettings;
use aws_smithy_types::body::SdkBody;
use hookgate_net::error_chain;
use http::{Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use crate::connector::HyperClient;
use crate::endpoint::Service;
use crate::sigv4::{self, SigningScope};
use crate::{AwsHttpClient, AwsSettings, CallFailure, configuration};

/// The maximum size of a response, in MiB. This is enough for a configuration with about 100,000 sources.
pub(crate) const MAX_RESPONSE_MIB: usize = 16;

/// The maximum delay before each retry, in milliseconds.
const MAX_RETRY_DELAYS_MS: [u64; 3] = [100, 400, 1600];

/// Credentials are renewed when they expire within this time.
const RENEWAL_MARGIN: Duration = Duration::from_mins(5);

/// The delay after a failed renewal of credentials that are still valid.
const RENEWAL_RETRY: Duration = Duration::from_secs(30);

/// The maximum number of characters that are quoted from an AWS error message.
const MAX_MESSAGE_CHARS: usize = 500;

/// A response whose body may contain a secret, and is therefore zeroed on drop.
pub(crate) type SensitiveResponse = Response<Zeroizing<Vec<u8>>>;

/// The reason why an object or a secret could not be read from AWS.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The requested item is missing or invalid. Other reads from AWS may still succeed.
    #[error("{0}")]
    Unusable(String),
    /// AWS rejected the request or did not respond.
    #[error("{0}\nhint: {hint}", hint = .0.hint())]
    Failed(CallFailure),
}

impl ReadError {
    /// Returns whether the error may be temporary.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Failed(failure) if failure.is_transient())
    }

    /// Creates the error for an unsuccessful response.
    pub(crate) fn from_response(
        status: StatusCode,
        code: Option<&str>,
        message: Option<&str>,
    ) -> Self {
        // Keep only the first line. Later lines can quote the request, including its session token.
        let message = message.and_then(|text| text.lines().next());
        let message = message
            .unwrap_or("no message")
            .chars()
            .take(MAX_MESSAGE_CHARS);
        let code = code.unwrap_or(status.as_str());
        let text = format!("{code}: {}", message.collect::<String>());
        Self::Failed(CallFailure::from_response(status.as_u16(), code, text))
    }

    pub(crate) fn too_large() -> Self {
        Self::Unusable(format!(
            "the response is larger than {MAX_RESPONSE_MIB} MiB\nhint: check that the name is correct"
        ))
    }

    fn rejected(text: String) -> Self {
        Self::Failed(CallFailure::Rejected(text))
    }

    pub(crate) fn unavailable(text: String) -> Self {
        Self::Failed(CallFailure::Ambiguous(text))
    }
}

/// Keeps connections and credentials from one [`ReadSession`] to the next.
pub struct AwsReader {
    config: SdkConfig,
    pub(crate) http: HyperClient,
    credentials: Option<Credentials>,
    retry_at: Option<SystemTime>,
    wait_limit: Duration,
}

impl AwsReader {
    /// Creates a reader. `wait_limit` is the timeout of each request, including its retries.
    pub async fn new(settings: &AwsSettings, wait_limit: Duration) -> Self {
        let connector = AwsHttpClient::new(wait_limit, None, settings.proxy.clone())
            .connector(Some(wait_limit), None);
        Self {
            config: configuration(settings, wait_limit).await,
            http: connector.client,
            credentials: None,
            retry_at: None,
            wait_limit,
        }
    }

    /// Starts a session. Renews the credentials first if they are about to expire. If that fails, they are used
    /// for as long as they are valid.
    pub async fn session(&mut self) -> Result<ReadSession<'_>, ReadError> {
        let now = self.now();
        let is_valid_for =
            |known: &Credentials, time| known.expiry().is_none_or(|end| end > now + time);
        let valid_credentials = self
            .credentials
            .clone()
            .filter(|known| is_valid_for(known, self.wait_limit));
        let credentials = match valid_credentials {
            Some(known) if is_valid_for(&known, RENEWAL_MARGIN) || Some(now) < self.retry_at => {
                known
            }
            valid_credentials => {
                // This is set first, because the caller's timeout may cancel the renewal.
                self.retry_at = Some(now + RENEWAL_RETRY);
                let renewal_result = self.new_credentials().await;
                self.retry_at.take_if(|_| renewal_result.is_ok());
                renewal_result.or_else(|error| valid_credentials.ok_or(error))?
            }
        };
        self.credentials = Some(credentials.clone());
        Ok(ReadSession {
            reader: self,
            credentials,
            silent: RefCell::default(),
        })
    }

    /// Returns the current time from the time source that the SDK uses for signing.
    pub(crate) fn now(&self) -> SystemTime {
        self.config.time_source().unwrap_or_default().now()
    }

    async fn new_credentials(&self) -> Result<Credentials, ReadError> {
        let no_credentials =
            |reason: &str| ReadError::unavailable(format!("there are no credentials: {reason}"));
        let provider = self.config.credentials_provider();
        let provider =
            provider.ok_or_else(|| no_credentials("no credentials provider is configured"))?;
        let provider_result = timeout(self.wait_limit, provider.provide_credentials()).await;
        let provider_result =
            provider_result.map_err(|_| no_credentials("the credentials provider timed out"))?;
        provider_result.map_err(|error| no_credentials(&error_chain(&error)))
    }
}

/// A group of related requests. Once a host has failed to respond, further requests to that host fail immediately, so
/// an outage costs only one timeout.
pub struct ReadSession<'a> {
    pub(crate) reader: &'a AwsReader,
    pub(crate) credentials: Credentials,
    silent: RefCell<HashMap<String, ReadError>>,
}

impl ReadSession<'_> {
    /// Returns the region `known`, or the configured region if `known` is `None`.
    pub(crate) fn region<'a>(&'a self, known: Option<&'a str>) -> Result<&'a str, ReadError> {
        // The region becomes part of a host name, so it must be a valid DNS label.
        let is_label = |text: &str| text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        match known.or(self.reader.config.region().map(AsRef::as_ref)) {
            Some(region) if !region.is_empty() && is_label(region) => Ok(region),
            Some(other) => Err(ReadError::Unusable(format!(
                "{other:?} is not a valid AWS region\nhint: use a region name such as \"eu-central-1\""
            ))),
            None => Err(ReadError::Unusable(
                "no AWS region is configured\nhint: set AWS_REGION for this process".into(),
            )),
        }
    }

    /// Returns the custom endpoint of a service, if one is configured.
    pub(crate) fn endpoint(&self, service: Service) -> Option<String> {
        service.custom_url(&self.reader.config)
    }

    /// Returns the host name of the service's endpoint at AWS in `region`.
    pub(crate) fn host(&self, service: Service, region: &str) -> Result<String, ReadError> {
        let host = service.host(&self.reader.config, region);
        host.map_err(|error| ReadError::Unusable(error.to_string()))
    }

    /// Signs and sends a request, and retries after temporary failures. `parse_response` converts each response into a result.
    pub(crate) async fn send_request<T>(
        &self,
        service: Service,
        region: &str,
        request: http::Result<Request<String>>,
        parse_response: impl Fn(SensitiveResponse) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        let request = self.sign_request(service, region, request);
        let request = request.map_err(|error| ReadError::rejected(error_chain(error.as_ref())))?;
        let send_to_host =
            async |host: &str| self.send_once(host, &request).await.map(&parse_response);
        self.retry(&request.uri().to_string(), send_to_host).await
    }

    /// Calls `exchange` with the host name of `url`, again after temporary failures. Its outer error means that no
    /// usable response arrived.
    pub(crate) async fn retry<T>(
        &self,
        url: &str,
        exchange: impl AsyncFn(&str) -> Result<Result<T, ReadError>, ReadError>,
    ) -> Result<T, ReadError> {
        let url = Uri::try_from(url).map_err(|error| ReadError::rejected(error.to_string()))?;
        let name = url.host().unwrap_or_default();
        let host = url.authority();
        let host = host.map(ToString::to_string).unwrap_or_default();
        if let Some(error) = self.silent.borrow().get(&host) {
            return Err(error.clone());
        }
        let retry_loop = async {
            for pause in MAX_RETRY_DELAYS_MS {
                match exchange(name).await.flatten() {
                    Err(error) if error.is_transient() => {}
                    settled => return Ok(settled),
                }
                sleep(Duration::from_millis(fastrand::u64(pause / 2..=pause))).await;
            }
            exchange(name).await
        };
        let wait_limit = self.reader.wait_limit;
        let timeout_error =
            |_| ReadError::unavailable(format!("{host} did not respond within {wait_limit:?}"));
        let result = timeout(wait_limit, retry_loop)
            .await
            .map_err(timeout_error)
            .flatten();
        result.inspect_err(|error| drop(self.silent.borrow_mut().insert(host, error.clone())))?
    }

    fn sign_request(
        &self,
        service: Service,
        region: &str,
        request: http::Result<Request<String>>,
    ) -> Result<Request<String>, Box<dyn std::error::Error>> {
        let mut request = request?;
        if request.uri().scheme().is_none() {
            return Err("the endpoint must start with http:// or https://".into());
        }
        let scope = SigningScope {
            time: self.reader.now(),
            region,
            service: service.name(),
        };
        sigv4::sign(
            &mut request,
            self.credentials.clone(),
            scope,
            SigningSettings::default(),
        )?;
        Ok(request)
    }

    async fn send_once(
        &self,
        host: &str,
        request: &Request<String>,
    ) -> Result<SensitiveResponse, ReadError> {
        let response_future = self.reader.http.request(request.clone().map(SdkBody::from));
        let unreachable_error = |error| {
            ReadError::unavailable(format!("{host} is unreachable: {}", error_chain(&error)))
        };
        let (head, body) = response_future
            .await
            .map_err(unreachable_error)?
            .into_parts();
        match Limited::new(body, MAX_RESPONSE_MIB << 20).collect().await {
            Ok(body) => Ok(Response::from_parts(
                head,
                Vec::from(body.to_bytes()).into(),
            )),
            Err(error) if error.is::<LengthLimitError>() => Err(ReadError::too_large()),
            Err(_) => Err(ReadError::unavailable(format!(
                "the response from {host} was cut off"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn credentials_that_cannot_be_renewed_are_used_until_they_expire() {
        let wait_limit = Duration::from_secs(5);
        let mut reader = AwsReader {
            config: SdkConfig::builder().build(),
            http: AwsHttpClient::new(wait_limit, None, None)
                .connector(None, None)
                .client,
            credentials: None,
            retry_at: None,
            wait_limit,
        };
        for (seconds, is_usable) in [(120, true), (0, false)] {
            let expiry = reader.now() + Duration::from_secs(seconds);
            reader.credentials = Some(Credentials::new("id", "secret", None, Some(expiry), "test"));
            assert_eq!(reader.session().await.is_ok(), is_usable);
        }
    }

    #[test]
    fn a_signature_error_omits_the_session_token() {
        let message = "It does not match.\n\nPOST\nx-amz-security-token:TOKEN";
        let code = Some("InvalidSignatureException");
        let error = ReadError::from_response(StatusCode::BAD_REQUEST, code, Some(message));
        let output = error.to_string();
        assert!(
            output.contains("clock") && !output.contains("TOKEN"),
            "{output}"
        );
        assert!(!error.is_transient());
    }
}
