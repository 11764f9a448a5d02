//! Asks the server when to renew a certificate (RFC 9773). It names an earlier time before it revokes one.

use std::time::UNIX_EPOCH;

use http::{HeaderMap, Request};
use instant_acme::{BodyWrapper, CertificateIdentifier, HttpClient};
use serde_json::Value;
use x509_parser::extensions::ParsedExtension;

use super::backoff::{DAY, HOUR};
use super::client::retry_time;

/// The server's advice on the current certificate. Times are in seconds since the Unix epoch.
#[derive(Default)]
pub(super) struct RenewalAdvice {
    pub renew_at: Option<u64>,
    pub refresh_at: u64,
}

/// Returns the name by which the server knows a certificate.
pub(super) fn identifier(der: &[u8]) -> Option<CertificateIdentifier<'static>> {
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    let authority =
        certificate
            .iter_extensions()
            .find_map(|extension| match extension.parsed_extension() {
                ParsedExtension::AuthorityKeyIdentifier(authority) => {
                    authority.key_identifier.as_ref()
                }
                _ => None,
            })?;
    Some(CertificateIdentifier::new(
        authority.0.into(),
        certificate.raw_serial().into(),
    ))
}

async fn get(client: &impl HttpClient, url: &str) -> Option<(Value, HeaderMap)> {
    let request = Request::get(url).body(BodyWrapper::default()).ok()?;
    let mut response = client.request(request).await.ok()?;
    let body = response.body.into_bytes().await.ok()?;
    Some((serde_json::from_slice(&body).ok()?, response.parts.headers))
}

impl RenewalAdvice {
    /// The time between queries, unless the server names one.
    pub const DEFAULT_INTERVAL_SECONDS: u64 = 6 * HOUR;

    /// Returns `None` if the server gives no usable advice.
    pub async fn fetch(
        client: &impl HttpClient,
        directory_url: &str,
        certificate: &CertificateIdentifier<'_>,
        now: u64,
    ) -> Option<Self> {
        let (directory, _) = get(client, directory_url).await?;
        let base_url = directory["renewalInfo"].as_str()?.trim_end_matches('/');
        let (info, headers) = get(client, &format!("{base_url}/{certificate}")).await?;
        let time = |name: &str| {
            let time = humantime::parse_rfc3339(info["suggestedWindow"][name].as_str()?).ok()?;
            Some(time.duration_since(UNIX_EPOCH).ok()?.as_secs())
        };
        let renewal_window = time("start")?..time("end")?;
        let refresh_at = retry_time(&headers, now).unwrap_or(now + Self::DEFAULT_INTERVAL_SECONDS);
        (!renewal_window.is_empty()).then(|| Self {
            renew_at: Some(fastrand::u64(renewal_window)),
            refresh_at: refresh_at.clamp(now + 60, now + DAY),
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use futures_util::FutureExt as _;
    use futures_util::future::BoxFuture;
    use http_body_util::Full;
    use instant_acme::{BytesResponse, Error};
    use serde_json::json;

    use super::*;

    /// A server whose window starts one minute after the epoch, and ends at the given time.
    struct WindowServer(&'static str);

    impl HttpClient for WindowServer {
        fn request(
            &self,
            request: Request<BodyWrapper<Bytes>>,
        ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
            let body = match request.uri().path() {
                "/directory" => json!({ "renewalInfo": "https://acme.test/info/" }),
                "/info/AQID.AIc" => {
                    json!({ "suggestedWindow": { "start": "1970-01-01T00:01:00Z", "end": self.0 } })
                }
                other => panic!("{other}"),
            };
            let response = http::Response::builder().header("retry-after", "600");
            let response = response.body(Full::<Bytes>::from(body.to_string()));
            Box::pin(async { Ok(response.unwrap().into()) })
        }
    }

    #[test]
    fn the_acme_servers_renewal_window_is_used_unless_it_is_empty() {
        let parameters = rcgen::CertificateParams::new([]).map(|mut parameters| {
            parameters.serial_number = Some(0x87.into());
            parameters.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(vec![1, 2, 3]);
            parameters.use_authority_key_identifier_extension = true;
            parameters
        });
        let certificate = parameters
            .unwrap()
            .self_signed(&rcgen::KeyPair::generate().unwrap());
        let certificate = identifier(certificate.unwrap().der()).unwrap();
        for (end, expected) in [
            ("1970-01-01T00:01:01.5Z", Some((Some(60), 610))),
            ("1970-01-01T00:00:00Z", None),
        ] {
            let server = WindowServer(end);
            let advice =
                RenewalAdvice::fetch(&server, "https://acme.test/directory", &certificate, 10);
            let advice = advice.now_or_never().unwrap();
            assert_eq!(
                advice.map(|advice| (advice.renew_at, advice.refresh_at)),
                expected
            );
        }
    }
}
