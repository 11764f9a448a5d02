//! A generic plugin for providers that send a JSON Web Token with a delivery or as its body, configured entirely
//! through the source's options.
//!
//! The options define the allowed algorithms, the key, the required issuer and audience, and the claim that contains
//! the body's digest. Without such a claim, a token does not protect a separate body, unless it is a detached JSON Web
//! Signature over the body (RFC 7515, appendix F). The host checks a token's `exp` and `nbf`. A detached signature, or
//! one that includes its own certificates, is not treated as a token with those claims.

use hookgate_sdk::family::challenge::{Challenge, Credential};
use hookgate_sdk::family::customer;
use hookgate_sdk::family::locator::{Given, Locator};
use hookgate_sdk::family::options::{self, Facts, Timestamp, text, wrong};
use hookgate_sdk::verification::{CertificateChain, JwsKey};
use hookgate_sdk::{
    DigestAlgorithm, Elements, Json, JsonValue, JwksKey, JwtAlgorithm, Key, Message, Provider,
    Rejection, Segment, Verdict, delivery, encode, verification,
};

struct Jwt;

hookgate_sdk::provider!(Jwt);

impl Provider for Jwt {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let options = Options::read()?;
        let credential = |_: &str| Credential::of(&token());
        let recognition = options
            .challenge
            .recognize(None, &options.facts, credential)?;
        let handshake_response = recognition.handshake.clone();
        if let Some(response) = handshake_response
            .clone()
            .filter(|_| !options.challenge.is_signed)
        {
            return response.respond();
        }
        let claims = options.claims()?;
        check_claims(&claims)?;
        check_body(&claims)?;
        customer::check_url_token()?;
        if let Some(response) = handshake_response {
            return response.respond();
        }
        let inputs = Given {
            elements: Elements::single(""),
            claims: Some(&claims),
        };
        let signed_at = options.timestamp.signed_at(inputs)?;
        let event = options.facts.event(inputs, signed_at);
        recognition.complete(event).accept()
    }
}

struct Options {
    /// Names of the allowed algorithms.
    algorithms: Vec<String>,
    key: Option<Key>,
    chain: Option<CertificateChain>,
    is_detached: bool,
    timestamp: Timestamp,
    facts: Facts,
    challenge: Challenge,
}

impl Options {
    fn read() -> Result<Self, Rejection> {
        let algorithms = words(&options::required("algorithms")?);
        for name in algorithms.iter().filter(|name| *name != NEW) {
            algorithm(name)?;
        }
        let chain = text("x5c_roots").map(|roots| CertificateChain {
            roots: words(&roots),
            extensions: words(&text("x5c_extensions").unwrap_or_default()),
        });
        let timestamp = Timestamp::read()?;
        if !timestamp.locator.as_ref().is_none_or(is_claim) {
            return Err(wrong(
                "timestamp",
                "must be a claim: locator, because only the claims of the token are signed",
            ));
        }
        check_dependent_options()?;
        let key = match &chain {
            Some(_) => no_key(&algorithms)?,
            None => Some(key(&algorithms)?),
        };
        check_customer_is_named()?;
        Ok(Self {
            key,
            algorithms,
            chain,
            is_detached: options::flag("detached")?,
            facts: Facts::read(timestamp.unit.clone())?,
            timestamp,
            challenge: Challenge::read()?,
        })
    }

    fn claims(&self) -> Result<Json, Rejection> {
        let token = token()?;
        let is_new = self.algorithms.iter().any(|name| name == NEW);
        let is_hmac = self.algorithms.iter().any(|name| is_hmac(name));
        let claims = if self.chain.is_some() || is_new || (self.is_detached && !is_hmac) {
            self.signed(&token)?
        } else {
            let token = if self.is_detached {
                attached(&token)?
            } else {
                token
            };
            let algorithms = self.algorithms.iter().map(|name| algorithm(name));
            let algorithms = algorithms.collect::<Result<Vec<_>, _>>()?;
            let key = self
                .key
                .as_ref()
                .ok_or_else(|| wrong("algorithms", "requires a key, but none is configured"))?;
            verification::verify_jwt(&algorithms, key, &token).map(Json::Text)
        };
        claims.ok_or_else(|| {
            Rejection::bad_signature("the token is invalid, has expired or is not valid yet")
        })
    }

    /// Verifies a JSON Web Signature and returns its payload. For a detached signature, the payload is the request
    /// body.
    fn signed(&self, token: &[u8]) -> Result<Option<Json>, Rejection> {
        let key = match (&self.chain, &self.key) {
            (Some(chain), _) => JwsKey::Chain(chain.clone()),
            (None, Some(key)) => JwsKey::Known(key.clone()),
            (None, None) => {
                return Err(wrong(
                    "algorithms",
                    "requires a key, but none is configured",
                ));
            }
        };
        if self.is_detached {
            check_detached(token)?;
            let body = [Segment::Body];
            let is_valid = verification::verify_jws(&self.algorithms, &key, token, Some(&body));
            return Ok(is_valid.map(|_| Json::Body));
        }
        let Some(payload) = verification::verify_jws(&self.algorithms, &key, token, None) else {
            return Ok(None);
        };
        // Identify the event by the payload, because any data around the token is not signed.
        Message::new().literal(payload.clone()).content();
        Ok(String::from_utf8(payload).ok().map(Json::Text))
    }
}

fn is_claim(locator: &Locator) -> bool {
    match locator {
        Locator::First(all) => all.iter().all(is_claim),
        one => matches!(one, Locator::Claim(_)),
    }
}

/// Validates options that only apply together with another option. Otherwise a mistake in them would not be noticed
/// until a valid token arrives.
fn check_dependent_options() -> Result<(), Rejection> {
    let is_pointer = |locations: String| locations.trim_ascii_start().starts_with('/');
    if text("audience").is_some() && !text("audience_at").is_none_or(is_pointer) {
        return Err(wrong("audience_at", "must be a JSON pointer, such as /aud"));
    }
    if text("body_sha256").is_some() {
        is_digest_in_base64()?;
    }
    Ok(())
}

fn is_digest_in_base64() -> Result<bool, Rejection> {
    match text("body_sha256_encoding").as_deref() {
        None | Some("hex") => Ok(false),
        Some("base64") => Ok(true),
        Some(_) => Err(wrong("body_sha256_encoding", "is neither hex nor base64")),
    }
}

/// The only algorithm that `verify_jwt` does not support. It must be passed to `verify_jws` by name.
const NEW: &str = "ES512";

fn words(text: &str) -> Vec<String> {
    text.split_ascii_whitespace().map(String::from).collect()
}

fn is_hmac(name: &str) -> bool {
    name.starts_with("HS")
}

/// Checks that `x5c_roots`, which takes the key from the token's certificates, is not combined with HMACs or `jwks`.
fn no_key(algorithms: &[String]) -> Result<Option<Key>, Rejection> {
    if algorithms.iter().any(|name| is_hmac(name)) {
        return Err(wrong(
            "algorithms",
            "lists HMAC algorithms, but x5c_roots applies only to public keys",
        ));
    }
    if text("jwks").is_some() {
        return Err(wrong(
            "jwks",
            "cannot be combined with x5c_roots: set only one of the two",
        ));
    }
    Ok(None)
}

/// Returns the token from the location in the option `token`, which may be the whole body.
fn token() -> Result<Vec<u8>, Rejection> {
    let location = options::required("token")?;
    if location == "body" {
        return Ok(delivery::whole_body().trim_ascii().to_vec());
    }
    let locator = options::locator("token")?.ok_or_else(|| wrong("token", "is required"))?;
    let found = locator
        .find(Given::nothing())?
        .ok_or_else(|| Rejection::missing_signature([&location, ": absent"].concat()))?;
    let prefix = text("prefix").unwrap_or_default();
    match found.get(..prefix.len()).zip(found.get(prefix.len()..)) {
        Some((before, token)) if before.eq_ignore_ascii_case(&prefix) => {
            Ok(token.trim_ascii().as_bytes().to_vec())
        }
        _ => Err(Rejection::missing_signature(
            [&location, ": does not start with the configured prefix"].concat(),
        )),
    }
}

/// Returns the header and signature of a detached token. Fails unless the token has the form `HEADER..SIGNATURE`.
fn check_detached(token: &[u8]) -> Result<(&str, &str), Rejection> {
    let token = core::str::from_utf8(token).unwrap_or_default();
    match token.split('.').collect::<Vec<_>>().as_slice() {
        [header, "", signature] => Ok((header, signature)),
        _ => Err(Rejection::missing_signature(
            "the token is not a detached signature of the form HEADER..SIGNATURE",
        )),
    }
}

/// Inserts the request body into a detached token as its payload.
fn attached(token: &[u8]) -> Result<Vec<u8>, Rejection> {
    let (header, signature) = check_detached(token)?;
    let body = encode::base64_url(&delivery::whole_body());
    Ok([header, ".", &body, ".", signature].concat().into_bytes())
}

fn algorithm(name: &str) -> Result<JwtAlgorithm, Rejection> {
    Ok(match name {
        "HS256" => JwtAlgorithm::Hs256,
        "HS384" => JwtAlgorithm::Hs384,
        "HS512" => JwtAlgorithm::Hs512,
        "ES256" => JwtAlgorithm::Es256,
        "ES384" => JwtAlgorithm::Es384,
        "RS256" => JwtAlgorithm::Rs256,
        "RS384" => JwtAlgorithm::Rs384,
        "RS512" => JwtAlgorithm::Rs512,
        "PS256" => JwtAlgorithm::Ps256,
        "EdDSA" => JwtAlgorithm::Eddsa,
        _ => return Err(wrong("algorithms", "lists an unknown algorithm")),
    })
}

/// Selects the key for the allowed algorithms. HMAC and public-key algorithms cannot be mixed, because that would allow
/// algorithm confusion attacks.
fn key(algorithms: &[String]) -> Result<Key, Rejection> {
    let hmacs = algorithms.iter().filter(|name| is_hmac(name)).count();
    let url = text("jwks");
    match (hmacs, url) {
        (0, Some(url)) => Ok(Key::Jwks(JwksKey {
            url,
            id: String::new(),
        })),
        (0, None) => Ok(Key::Named("public_key".into())),
        (count, None) if count == algorithms.len() => Ok(Key::Named("secret".into())),
        (_, Some(_)) => Err(wrong(
            "jwks",
            "provides public keys, which cannot verify HMAC algorithms",
        )),
        _ => Err(wrong("algorithms", "mixes HMAC and public-key algorithms")),
    }
}

/// Fails if no option restricts tokens to one customer. An issuer usually signs the tokens of all its customers with
/// the same published key set.
fn check_customer_is_named() -> Result<(), Rejection> {
    let is_set = |name: &str| text(name).is_some_and(|value| !value.trim_ascii().is_empty());
    let names = ["audience", "email", "claims", "token_parameter"];
    if is_set("jwks") && !names.into_iter().any(is_set) {
        return Err(wrong(
            "jwks",
            "needs one of the options audience, email, claims and token_parameter, to tell your tokens from those of \
             the issuer's other customers",
        ));
    }
    Ok(())
}

fn check_claims(claims: &Json) -> Result<(), Rejection> {
    if let Some(issuers) = text("issuer") {
        let issuer = claims.text("/iss")?;
        let known = issuers
            .split_ascii_whitespace()
            .any(|known| Some(known) == issuer.as_deref());
        if !known {
            return Err(Rejection::bad_signature("iss: not an allowed issuer"));
        }
    }
    if let Some(audience) = text("audience") {
        check_audience(claims, &audience)?;
    }
    if let Some(emails) = text("email") {
        check_email(claims, &emails)?;
    }
    let demanded = text("claims").unwrap_or_default();
    for demand in demanded.split_ascii_whitespace() {
        let (pointer, value) = demand
            .split_once('=')
            .ok_or_else(|| wrong("claims", "contains an entry that is not /POINTER=VALUE"))?;
        if claims.text(pointer)?.as_deref() != Some(value) {
            return Err(Rejection::bad_signature(
                [pointer, ": does not have the required value"].concat(),
            ));
        }
    }
    Ok(())
}

/// Checks that the token's email address is verified and is listed in `known`. This identifies the sender when the
/// issuer gives tokens to anyone.
fn check_email(claims: &Json, known: &str) -> Result<(), Rejection> {
    let email = claims.text("/email")?;
    let is_known = known
        .split_ascii_whitespace()
        .any(|known| Some(known) == email.as_deref());
    if is_known && claims.text("/email_verified")?.as_deref() == Some("true") {
        return Ok(());
    }
    Err(Rejection::bad_signature(
        "email: not an allowed address, or not verified",
    ))
}

/// Checks that the audience claim equals `wanted` or, if the claim is an array, contains it.
fn check_audience(claims: &Json, wanted: &str) -> Result<(), Rejection> {
    let locations = text("audience_at").unwrap_or_else(|| "/aud".into());
    for at in locations.split_ascii_whitespace() {
        match claims.value(at) {
            Ok(Some(JsonValue::Raw(_))) => {
                let mut index = 0;
                while let Some(one) = claims.text(&[at, "/", &index.to_string()].concat())? {
                    if one == wanted {
                        return Ok(());
                    }
                    index += 1;
                }
            }
            _ => match claims.text(at)? {
                None => continue,
                Some(found) if found == wanted => return Ok(()),
                Some(_) => {}
            },
        }
        // Only the first audience claim that is present is considered.
        return Err(Rejection::bad_signature(
            [at, ": not an allowed audience"].concat(),
        ));
    }
    Err(Rejection::bad_signature(
        [&locations, ": the token has no audience"].concat(),
    ))
}

fn check_body(claims: &Json) -> Result<(), Rejection> {
    let Some(pointer) = text("body_sha256") else {
        return Ok(());
    };
    let claim = claims
        .text(&pointer)?
        .ok_or_else(|| Rejection::bad_signature([&pointer, ": absent"].concat()))?;
    let digest = verification::digest(DigestAlgorithm::Sha256, &[Segment::Body]);
    let is_valid = if is_digest_in_base64()? {
        encode::from_base64(claim.as_bytes()) == Some(digest)
    } else {
        claim.eq_ignore_ascii_case(&encode::hex(&digest))
    };
    if is_valid {
        Ok(())
    } else {
        Err(Rejection::bad_signature(
            [&pointer, ": does not match the body"].concat(),
        ))
    }
}
