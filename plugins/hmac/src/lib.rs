//! A generic plugin for providers that send an HMAC, configured entirely through the source's options.
//!
//! The options define the signature's location and encoding, the signed content, and the locations of the event's id,
//! type, time and ordering key. A provider that needs custom code has a dedicated plugin instead.

use hookgate_sdk::family::challenge::Mac;
use hookgate_sdk::family::options::{text, wrong};
use hookgate_sdk::family::signed::Signed;
use hookgate_sdk::{Encoding, MacAlgorithm, Provider, Rejection, Verdict};

struct Hmac;

hookgate_sdk::provider!(Hmac);

impl Provider for Hmac {
    const MANIFEST: &'static str = include_str!("../manifest.json");

    fn handle() -> Result<Verdict, Rejection> {
        let options = Signed::read()?;
        let algorithm = algorithm()?;
        match (algorithm.is_some_and(is_plain), options.holds_secret()) {
            (true, false) => {
                let problem = "is a plain digest, but the option signed does not contain {secret}; \
                               HMAC names start with hmac-";
                return Err(wrong("algorithm", problem));
            }
            (false, true) => {
                let problem = "contains {secret}, which needs the algorithm sha1, sha256 or sha512";
                return Err(wrong("signed", problem));
            }
            _ => {}
        }
        let encoding = answer_encoding()?;
        let mac = algorithm.map(|algorithm| Mac {
            algorithm,
            encoding,
        });
        options.handle(mac, |message, signatures| match algorithm {
            Some(algorithm) => message.verify_mac(algorithm, "secret", signatures),
            None => message.verify_mac_by_name(MD5, "secret", signatures),
        })
    }
}

/// The name of HMAC-MD5. The host supports it only through `verify_mac_by_name`, and does not sign challenges with it.
const MD5: &str = "hmac-md5";

/// Returns the configured algorithm, or `None` for [`MD5`].
fn algorithm() -> Result<Option<MacAlgorithm>, Rejection> {
    Ok(Some(match text("algorithm").as_deref() {
        None | Some("hmac-sha256") => MacAlgorithm::HmacSha256,
        Some("hmac-sha1") => MacAlgorithm::HmacSha1,
        Some("hmac-sha384") => MacAlgorithm::HmacSha384,
        Some("hmac-sha512") => MacAlgorithm::HmacSha512,
        Some("sha1") => MacAlgorithm::Sha1,
        Some("sha256") => MacAlgorithm::Sha256,
        Some("sha512") => MacAlgorithm::Sha512,
        Some(MD5) => return Ok(None),
        Some(_) => {
            return Err(wrong(
                "algorithm",
                "must be one of hmac-sha1, hmac-sha256, hmac-sha384, hmac-sha512, sha1, sha256, sha512, hmac-md5",
            ));
        }
    }))
}

fn is_plain(algorithm: MacAlgorithm) -> bool {
    matches!(
        algorithm,
        MacAlgorithm::Sha1 | MacAlgorithm::Sha256 | MacAlgorithm::Sha512
    )
}

fn answer_encoding() -> Result<Encoding, Rejection> {
    match text("answer_encoding").as_deref() {
        None | Some("hex") => Ok(Encoding::Hex),
        Some("base64") => Ok(Encoding::Base64),
        Some(_) => Err(wrong("answer_encoding", "is neither hex nor base64")),
    }
}
