//! The client's messages in SASL PLAIN (RFC 4616) and SCRAM (RFC 5802). Like Kafka, this module does not normalize
//! names or passwords.

use std::io;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use data_encoding::BASE64;
use ring::digest::digest;
use ring::{hmac, pbkdf2};
use zeroize::Zeroizing;

/// The iteration counts that Kafka allows. The maximum also keeps the key derivation short enough for an async task.
const ALLOWED_ITERATIONS: RangeInclusive<u32> = 4096..=16_384;

/// A SASL mechanism.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    /// `PLAIN`, which sends the password itself.
    Plain,
    /// `SCRAM-SHA-256`.
    ScramSha256,
    /// `SCRAM-SHA-512`.
    ScramSha512,
}

impl Mechanism {
    /// Returns the mechanism with this name, in any letter case.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Plain, Self::ScramSha256, Self::ScramSha512]
            .into_iter()
            .find(|mechanism| mechanism.name().eq_ignore_ascii_case(name))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
        }
    }
}

/// SASL credentials. This type does not implement `Debug`, because it contains a password.
#[derive(Clone)]
pub struct Credentials {
    /// The mechanism.
    pub mechanism: Mechanism,
    /// The user name.
    pub user: String,
    /// The password.
    pub password: Zeroizing<Vec<u8>>,
}

impl Credentials {
    pub(crate) fn plain_message(&self) -> Vec<u8> {
        [b"\0", self.user.as_bytes(), b"\0", &self.password].concat()
    }

    /// Starts a SCRAM exchange. Returns `None` for `PLAIN`.
    pub(crate) fn scram<'a>(&'a self, nonce: &'a str) -> Option<Scram<'a>> {
        let (mac, derivation) = match self.mechanism {
            Mechanism::Plain => return None,
            Mechanism::ScramSha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            Mechanism::ScramSha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        };
        let user = self.user.replace('=', "=3D").replace(',', "=2C");
        Some(Scram {
            mac,
            derivation,
            password: &self.password,
            nonce,
            first_bare: format!("n={user},r={nonce}"),
        })
    }
}

/// One SCRAM exchange.
pub(crate) struct Scram<'a> {
    mac: hmac::Algorithm,
    derivation: pbkdf2::Algorithm,
    password: &'a [u8],
    nonce: &'a str,
    first_bare: String,
}

/// Verifies that the broker knows the password too.
pub(crate) struct ServerVerifier {
    key: hmac::Key,
    transcript: String,
}

impl Scram<'_> {
    pub fn first_message(&self) -> String {
        format!("n,,{}", self.first_bare)
    }

    /// Returns the client's final message, or `None` if the challenge is invalid.
    pub fn respond(&self, challenge: &[u8]) -> Option<(String, ServerVerifier)> {
        let challenge = str::from_utf8(challenge).ok()?;
        let mut fields = challenge.split(',');
        let mut field = |prefix| fields.next()?.strip_prefix(prefix);
        let nonce = field("r=").filter(|nonce| nonce.starts_with(self.nonce))?;
        let salt = BASE64.decode(field("s=")?.as_bytes()).ok()?;
        let iterations = field("i=")?.parse().ok();
        let iterations =
            NonZeroU32::new(iterations.filter(|count| ALLOWED_ITERATIONS.contains(count))?)?;

        let hash = self.mac.digest_algorithm();
        let mut salted_password = Zeroizing::new(vec![0; hash.output_len()]);
        pbkdf2::derive(
            self.derivation,
            iterations,
            &salt,
            self.password,
            &mut salted_password,
        );
        let sign =
            |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(self.mac, key), text.as_bytes());
        // `biws` is the base64 of `n,,`, which means that there is no channel binding.
        let final_without_proof = format!("c=biws,r={nonce}");
        let transcript = format!("{},{challenge},{final_without_proof}", self.first_bare);
        let client_key = sign(&salted_password, "Client Key");
        let signature = sign(digest(hash, client_key.as_ref()).as_ref(), &transcript);
        let pairs = client_key.as_ref().iter().zip(signature.as_ref());
        let proof: Vec<u8> = pairs.map(|(key, signature)| key ^ signature).collect();
        let key = hmac::Key::new(self.mac, sign(&salted_password, "Server Key").as_ref());
        Some((
            format!("{final_without_proof},p={}", BASE64.encode(&proof)),
            ServerVerifier { key, transcript },
        ))
    }
}

impl ServerVerifier {
    pub fn verify(&self, message: &[u8]) -> io::Result<()> {
        let first_field = message.split(|byte| *byte == b',').next();
        let signature = first_field
            .and_then(|first_field| BASE64.decode(first_field.strip_prefix(b"v=")?).ok());
        hmac::verify(
            &self.key,
            self.transcript.as_bytes(),
            &signature.unwrap_or_default(),
        )
        .map_err(|_| io::Error::other("the broker's SCRAM signature is wrong"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scram_matches_rfc_7677_and_rejects_altered_messages() {
        let credentials = Credentials {
            mechanism: Mechanism::ScramSha256,
            user: "user".into(),
            password: b"pencil".to_vec().into(),
        };
        let scram = credentials.scram("rOprNGfwEbeRWgbNEkqO").unwrap();
        let challenge = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let (response, server) = scram.respond(challenge.as_bytes()).unwrap();
        assert!(response.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
        server
            .verify(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
            .unwrap();
        for wrong in [
            "",
            "v=",
            "e=invalid-proof",
            "v=7rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
        ] {
            assert!(server.verify(wrong.as_bytes()).is_err(), "{wrong}");
        }
        for (from, to) in [
            ("r=r", "r=x"),
            ("4096", "1"),
            ("4096", "4000000000"),
            ("s=", "s=!"),
        ] {
            assert!(
                scram
                    .respond(challenge.replace(from, to).as_bytes())
                    .is_none(),
                "{to}"
            );
        }
    }
}
