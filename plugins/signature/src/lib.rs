//! A generic plugin for providers that sign with a private key, configured entirely through the source's options.
//!
//! It works like `hmac`, except that the operator configures the provider's public key. Providers whose keys must be
//! fetched, or whose signature is a token, use `jwt` or a dedicated plugin.

use hookgate_sdk::family::customer;
use hookgate_sdk::family::locator::Given;
use hookgate_sdk::family::options::{required, wrong};
use hookgate_sdk::family::signed::Signed;
use hookgate_sdk::{Key, Provider, Rejection, SignatureScheme, Verdict};

struct PublicKeySignature;

hookgate_sdk::provider!(PublicKeySignature);

impl Provider for PublicKeySignature {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let options = Signed::read()?;
        let scheme = scheme()?;
        if options.holds_secret() {
            return Err(wrong(
                "signed",
                "contains {secret}, but this plugin verifies with a public key and has no secret",
            ));
        }
        let key = Key::Named("public_key".into());
        options.handle(None, |message, signatures| {
            message.verify_signature(scheme, &key, signatures)?;
            customer::check(Given::nothing())
        })
    }
}

fn scheme() -> Result<SignatureScheme, Rejection> {
    Ok(match required("algorithm")?.as_str() {
        "ed25519" => SignatureScheme::Ed25519,
        "ecdsa-p256" => SignatureScheme::EcdsaP256Sha256Der,
        "ecdsa-p256-fixed" => SignatureScheme::EcdsaP256Sha256Fixed,
        "rsa-sha1" => SignatureScheme::RsaPkcs1Sha1,
        "rsa-sha256" => SignatureScheme::RsaPkcs1Sha256,
        "rsa-sha512" => SignatureScheme::RsaPkcs1Sha512,
        "rsa-pss-sha256" => SignatureScheme::RsaPssSha256,
        _ => {
            return Err(wrong(
                "algorithm",
                "must be one of ed25519, ecdsa-p256, ecdsa-p256-fixed, rsa-sha1, rsa-sha256, rsa-sha512, \
                 rsa-pss-sha256",
            ));
        }
    })
}
