//! Lowers the cost of signing many similar requests of an SDK client.
//!
//! Signing is about half of the SDK's work for a small request, because it derives the key and normalizes the headers
//! each time. Here the SDK signs one request per operation and second. Requests that differ from it only in their body
//! reuse its timestamp, scope and key, provided that these reproduce the SDK's signature. The SDK signs all other requests.

#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use aws_credential_types::Credentials;
use aws_runtime::auth::sigv4::{SCHEME_ID, SigV4Signer};
use aws_sigv4::sign::v4::generate_signing_key;
use aws_smithy_runtime_api::box_error::BoxError;
use aws_smithy_runtime_api::client::auth::{
    AuthScheme, AuthSchemeEndpointConfig, AuthSchemeId, Sign,
};
use aws_smithy_runtime_api::client::identity::{Identity, SharedIdentityResolver};
use aws_smithy_runtime_api::client::orchestrator::HttpRequest;
use aws_smithy_runtime_api::client::runtime_components::{GetIdentityResolver, RuntimeComponents};
use aws_smithy_runtime_api::http::Headers;
use aws_smithy_types::config_bag::ConfigBag;
use data_encoding::HEXLOWER;
use http::{HeaderValue, Uri};
use ring::digest::{SHA256, digest};
use ring::hmac;

/// How long a timestamp is reused. This is also its resolution.
const TIMESTAMP_LIFETIME: Duration = Duration::from_secs(1);

/// The number of operations that can have a template at the same time. A worker alternates between several.
const MAX_TEMPLATES: usize = 8;

const LENGTH_HEADER: &str = "content-length";
const DATE_HEADER: &str = "x-amz-date";
const TOKEN_HEADER: &str = "x-amz-security-token";
const AUTHORIZATION: &str = "authorization";

/// Signature Version 4 for one client, to be passed to `push_auth_scheme` of its configuration.
#[derive(Default)]
pub struct CachingSigner(ArcSwap<Vec<Arc<SignedTemplate>>>);

impl fmt::Debug for CachingSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CachingSigner").finish_non_exhaustive()
    }
}

impl AuthScheme for CachingSigner {
    fn scheme_id(&self) -> AuthSchemeId {
        SCHEME_ID
    }

    fn identity_resolver(&self, all: &dyn GetIdentityResolver) -> Option<SharedIdentityResolver> {
        all.identity_resolver(SCHEME_ID)
    }

    fn signer(&self) -> &dyn Sign {
        self
    }
}

impl Sign for CachingSigner {
    fn sign_http_request(
        &self,
        request: &mut HttpRequest,
        identity: &Identity,
        endpoint: AuthSchemeEndpointConfig<'_>,
        components: &RuntimeComponents,
        config: &ConfigBag,
    ) -> Result<(), BoxError> {
        let now = components.time_source().unwrap_or_default().now();
        let cached_templates = self.0.load();
        let current = || {
            cached_templates
                .iter()
                .filter(|it| it.is_current(now, identity))
        };
        if let Some(template) = current().find(|it| it.matches(request))
            && let Some(authorization) = template.authorization(request)
        {
            return template.add_headers(request, &authorization);
        }
        let unsigned_headers =
            (current().count() < MAX_TEMPLATES).then(|| request.headers().clone());
        SigV4Signer.sign_http_request(request, identity, endpoint, components, config)?;
        if let Some(unsigned_headers) = unsigned_headers
            && let Some(template) = SignedTemplate::new(request, unsigned_headers, identity, now)
        {
            // This may drop a template that another thread has just added. Its next request adds it again.
            let templates = current().cloned().chain([Arc::new(template)]);
            self.0.store(Arc::new(templates.collect()));
        }
        Ok(())
    }
}

/// The parts of a signed request that do not depend on its body.
struct SignedTemplate {
    created: SystemTime,
    credentials: Credentials,
    uri: String,
    /// The headers before signing.
    headers: Headers,
    timestamp: String,
    scope: String,
    key: hmac::Key,
    /// The canonical request between the body's length and its digest.
    canonical_headers: String,
    /// The `Authorization` header up to the `=` before the signature.
    authorization_start: String,
}

impl SignedTemplate {
    /// Returns `None` unless the template gives the same signature as the SDK, which it does not for a URL with a path.
    fn new(
        signed: &HttpRequest,
        unsigned: Headers,
        identity: &Identity,
        now: SystemTime,
    ) -> Option<Self> {
        let credentials = identity.data::<Credentials>()?;
        let headers = signed.headers();
        let authorization = headers.get(AUTHORIZATION)?;
        let authorization_field = |name| authorization.split_once(name)?.1.split(',').next();
        let scope = authorization_field("Credential=")?.split_once('/')?.1;
        let names = authorization_field("SignedHeaders=")?;
        let mut parts = scope.split('/').skip(1);
        let region = parts.next()?;
        let service = parts.next()?;
        let key = generate_signing_key(credentials.secret_access_key(), now, region, service);
        let uri: Uri = signed.uri().parse().ok()?;
        let lines = names
            .split(';')
            .filter(|name| *name != LENGTH_HEADER)
            .map(|name| match name {
                "host" => Some(format!("host:{}\n", uri.authority()?)),
                name => Some(format!("{name}:{}\n", headers.get(name)?)),
            });
        let template = Self {
            created: now,
            credentials: credentials.clone(),
            uri: signed.uri().to_owned(),
            headers: unsigned,
            timestamp: headers.get(DATE_HEADER)?.to_owned(),
            scope: scope.to_owned(),
            key: hmac::Key::new(hmac::HMAC_SHA256, key.as_ref()),
            canonical_headers: format!("\n{}\n{names}\n", lines.collect::<Option<String>>()?),
            authorization_start: authorization.rsplit_once('=')?.0.to_owned(),
        };
        (template.authorization(signed)? == authorization).then_some(template)
    }

    fn is_current(&self, now: SystemTime, identity: &Identity) -> bool {
        now.duration_since(self.created)
            .is_ok_and(|age| age < TIMESTAMP_LIFETIME)
            && identity.data() == Some(&self.credentials)
    }

    fn matches(&self, request: &HttpRequest) -> bool {
        let [own, other] = [&self.headers, request.headers()]
            .map(|headers| headers.iter().filter(|(name, _)| *name != LENGTH_HEADER));
        request.uri() == self.uri && own.eq(other)
    }

    fn authorization(&self, request: &HttpRequest) -> Option<String> {
        let hex_digest = |bytes: &[u8]| HEXLOWER.encode(digest(&SHA256, bytes).as_ref());
        let canonical_request = [
            request.method(),
            "\n/\n\ncontent-length:",
            request.headers().get(LENGTH_HEADER)?,
            &self.canonical_headers,
            &hex_digest(request.body().bytes()?),
        ]
        .concat();
        let canonical_request_hash = hex_digest(canonical_request.as_bytes());
        let text = [
            "AWS4-HMAC-SHA256",
            &self.timestamp,
            &self.scope,
            &canonical_request_hash,
        ]
        .join("\n");
        let signature = HEXLOWER.encode(hmac::sign(&self.key, text.as_bytes()).as_ref());
        Some([self.authorization_start.as_str(), &signature].join("="))
    }

    fn add_headers(&self, request: &mut HttpRequest, authorization: &str) -> Result<(), BoxError> {
        let token = self
            .credentials
            .session_token()
            .map(|token| (TOKEN_HEADER, token));
        let required_headers = [
            (DATE_HEADER, &*self.timestamp),
            (AUTHORIZATION, authorization),
        ];
        for (name, text) in required_headers.into_iter().chain(token) {
            let mut value = HeaderValue::from_str(text)?;
            value.set_sensitive(name != DATE_HEADER);
            request.headers_mut().try_insert(name, value)?;
        }
        Ok(())
    }
}
