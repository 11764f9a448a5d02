//! Signed requests that only read, to services of which the gateway needs one operation each.
//!
//! Region, credentials and signature are the SDK's. Its clients for S3, Secrets Manager and Systems Manager are not
//! linked: they hold hundreds of operations.

use std::cell::RefCell;
use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use aws_config::SdkConfig;
use aws_credential_types::Credentials;
use aws_credential_types::provider::ProvideCredentials as _;
use aws_sigv4::http_request::SigningSettings;
use aws_smithy_types::body::SdkBody;
use aws_types::service_config::ServiceConfigKey;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use tokio::time::{sleep, timeout};
use zeroize::Zeroizing;

use super::connector::HyperClient;
use super::sigv4::{self, SigningScope};
use super::{AwsHttpClient, AwsSettings, CallFailure, configuration};
use crate::error_chain;

/// The largest answer, in MiB: some 100,000 sources.
const MAX_MIB: usize = 16;

/// The longest pauses before a request is tried again, in ms.
const PAUSES: [u64; 3] = [100, 400, 1600];

/// The time before their end from which credentials are renewed.
const RENEWAL: Duration = Duration::from_mins(5);

/// The most characters that are repeated of a refusal's message.
const MAX_MESSAGE: usize = 500;

/// An answer, whose body may be a secret.
pub(super) type SensitiveResponse = Response<Zeroizing<Vec<u8>>>;

/// Why something was not read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// It is missing or unfit, which says nothing of anything else at AWS.
    #[error("{0}")]
    Unfit(String),
    /// AWS refused, or did not answer.
    #[error("{0}\nhint: {hint}", hint = .0.hint())]
    Failed(CallFailure),
}

impl ReadError {
    /// Returns whether it may pass by itself.
    pub fn passes(&self) -> bool {
        matches!(self, Self::Failed(failure) if failure.passes())
    }

    /// Returns the error of an answer that is no success.
    pub(super) fn of(status: StatusCode, code: Option<&str>, message: Option<&str>) -> Self {
        // Later lines repeat the request, with its session token.
        let message = message.and_then(|text| text.lines().next());
        let message = message.unwrap_or("no message").chars().take(MAX_MESSAGE);
        let code = code.unwrap_or(status.as_str());
        let text = format!("{code}: {}", message.collect::<String>());
        Self::Failed(CallFailure::answered(status.as_u16(), code, text))
    }

    fn refused(text: String) -> Self {
        Self::Failed(CallFailure::Refused(text))
    }

    fn away(text: String) -> Self {
        Self::Failed(CallFailure::Ambiguous(text))
    }
}

/// A service of AWS.
pub(super) struct AwsService {
    /// Its name in hosts and signatures.
    pub name: &'static str,
    /// Its name in `AWS_ENDPOINT_URL_*` and in profiles.
    pub id: &'static str,
    /// How its requests are signed.
    pub signing: fn() -> SigningSettings,
}

/// Connections and credentials, kept from one round of requests to the next.
pub struct AwsReader {
    config: SdkConfig,
    http: HyperClient,
    credentials: Option<Credentials>,
    patience: Duration,
}

impl AwsReader {
    /// Makes one that waits for each answer, retries included, no longer than `patience`.
    pub async fn new(settings: &AwsSettings, patience: Duration) -> Self {
        let connector = AwsHttpClient::new(patience, None).connector(Some(patience), None);
        Self {
            config: configuration(settings, patience).await,
            http: connector.client,
            credentials: None,
            patience,
        }
    }

    /// Begins a round of requests, with credentials that last for it.
    pub async fn round(&mut self) -> Result<ReadSession<'_>, ReadError> {
        let soon = self.now() + RENEWAL;
        let lasting = |known: &Credentials| known.expiry().is_none_or(|end| end > soon);
        let credentials = match self.credentials.take().filter(lasting) {
            Some(known) => known,
            None => self.new_credentials().await?,
        };
        self.credentials = Some(credentials.clone());
        Ok(ReadSession {
            reader: self,
            credentials,
            silent: RefCell::default(),
        })
    }

    /// Returns the time that the SDK's clients sign with.
    fn now(&self) -> SystemTime {
        self.config.time_source().unwrap_or_default().now()
    }

    async fn new_credentials(&self) -> Result<Credentials, ReadError> {
        let none = |why: &str| ReadError::away(format!("there are no credentials: {why}"));
        let provider = self.config.credentials_provider();
        let provider = provider.ok_or_else(|| none("nothing provides them"))?;
        let provided = timeout(self.patience, provider.provide_credentials()).await;
        let provided = provided.map_err(|_| none("their provider did not answer"))?;
        provided.map_err(|error| none(&error_chain(&error)))
    }
}

/// Requests that belong together. A host that gave no answer is asked no more, so an outage is waited for once.
pub struct ReadSession<'a> {
    reader: &'a AwsReader,
    credentials: Credentials,
    silent: RefCell<HashMap<String, ReadError>>,
}

impl ReadSession<'_> {
    /// Returns the region that something is known to be in, else the configured one.
    pub(super) fn region<'a>(&'a self, known: Option<&'a str>) -> Result<&'a str, ReadError> {
        // It becomes a label of a host's name.
        let is_label = |text: &str| text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
        match known.or(self.reader.config.region().map(AsRef::as_ref)) {
            Some(region) if !region.is_empty() && is_label(region) => Ok(region),
            Some(other) => Err(ReadError::Unfit(format!(
                "{other:?} is no region\nhint: write it as \"eu-central-1\""
            ))),
            None => Err(ReadError::Unfit(
                "no region is known\nhint: set AWS_REGION for this process".into(),
            )),
        }
    }

    /// Returns the endpoint that is configured in the place of AWS's own, found as the SDK's clients find theirs.
    pub(super) fn endpoint(&self, service: &AwsService) -> Option<String> {
        let config = &self.reader.config;
        let key = ServiceConfigKey::builder().service_id(service.id);
        let key = key.env("AWS_ENDPOINT_URL").profile("endpoint_url").build();
        let is_written = config.get_origin("endpoint_url").is_client_config();
        let own = config.service_config().filter(|_| !is_written);
        let own = own.and_then(|all| all.load_config(key.ok()?));
        let url = own.as_deref().or(config.endpoint_url())?;
        Some(url.trim_end_matches('/').to_owned())
    }

    /// Returns the service's host at AWS.
    pub(super) fn host(&self, service: &AwsService, region: &str) -> String {
        let is_fips = self.reader.config.use_fips() == Some(true);
        host(service.name, region, is_fips)
    }

    /// Signs and sends a request, and again while its failure may pass. `judge` makes the result of an answer.
    pub(super) async fn ask<T>(
        &self,
        service: &AwsService,
        region: &str,
        request: http::Result<Request<String>>,
        judge: impl Fn(SensitiveResponse) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        let request = self.signed(service, region, request);
        let request = request.map_err(|error| ReadError::refused(error_chain(error.as_ref())))?;
        let host = request.uri().authority();
        let host = host.map(ToString::to_string).unwrap_or_default();
        if let Some(error) = self.silent.borrow().get(&host) {
            return Err(error.clone());
        }
        let tries = async {
            for pause in PAUSES {
                match self.exchange(&request).await.and_then(&judge) {
                    Err(error) if error.passes() => {}
                    settled => return Ok(settled),
                }
                sleep(Duration::from_millis(fastrand::u64(pause / 2..=pause))).await;
            }
            self.exchange(&request).await.map(&judge)
        };
        let patience = self.reader.patience;
        let late = |_| ReadError::away(format!("{host} did not answer within {patience:?}"));
        let answered = timeout(patience, tries).await.map_err(late).flatten();
        answered.inspect_err(|error| drop(self.silent.borrow_mut().insert(host, error.clone())))?
    }

    fn signed(
        &self,
        service: &AwsService,
        region: &str,
        request: http::Result<Request<String>>,
    ) -> Result<Request<String>, Box<dyn std::error::Error>> {
        let mut request = request?;
        if request.uri().scheme().is_none() {
            return Err("the endpoint begins with neither http:// nor https://".into());
        }
        let scope = SigningScope {
            time: self.reader.now(),
            region,
            service: service.name,
        };
        sigv4::sign(
            &mut request,
            self.credentials.clone(),
            scope,
            (service.signing)(),
        )?;
        Ok(request)
    }

    async fn exchange(&self, request: &Request<String>) -> Result<SensitiveResponse, ReadError> {
        let host = request.uri().host().unwrap_or_default();
        let sent = self.reader.http.request(request.clone().map(SdkBody::from));
        let unreached =
            |error| ReadError::away(format!("{host} is out of reach: {}", error_chain(&error)));
        let (head, body) = sent.await.map_err(unreached)?.into_parts();
        match Limited::new(body, MAX_MIB << 20).collect().await {
            Ok(body) => Ok(Response::from_parts(
                head,
                Vec::from(body.to_bytes()).into(),
            )),
            Err(error) if error.is::<LengthLimitError>() => Err(ReadError::Unfit(format!(
                "it is larger than {MAX_MIB} MiB\nhint: check that the name is the right one"
            ))),
            Err(_) => Err(ReadError::away(format!("the answer of {host} broke off"))),
        }
    }
}

fn host(service: &str, region: &str, is_fips: bool) -> String {
    let domain = match region.split('-').next() {
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    };
    let fips = if is_fips { "-fips" } else { "" };
    format!("{service}{fips}.{region}.{domain}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_those_of_the_regions_partition() {
        for (region, is_fips, expected) in [
            ("eu-central-1", false, "ssm.eu-central-1.amazonaws.com"),
            ("us-east-2", true, "ssm-fips.us-east-2.amazonaws.com"),
            ("cn-north-1", false, "ssm.cn-north-1.amazonaws.com.cn"),
            ("eusc-de-east-1", false, "ssm.eusc-de-east-1.amazonaws.eu"),
        ] {
            assert_eq!(host("ssm", region, is_fips), expected);
        }
    }

    #[test]
    fn a_refused_signature_is_told_without_the_session_token() {
        let message = "It does not match.\n\nPOST\nx-amz-security-token:TOKEN";
        let code = Some("InvalidSignatureException");
        let error = ReadError::of(StatusCode::BAD_REQUEST, code, Some(message));
        let said = error.to_string();
        assert!(said.contains("clock") && !said.contains("TOKEN"), "{said}");
        assert!(!error.passes());
    }
}
