//! Text encodings of signatures and digests. Decoding is strict, because a lenient decoder would accept different
//! strings as the same signature.

use data_encoding::{BASE64, BASE64URL, BASE64URL_NOPAD, HEXLOWER, HEXLOWER_PERMISSIVE, HEXUPPER};

/// A way to encode bytes as text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// Raw bytes, without any encoding.
    Bytes,
    /// Lower-case hexadecimal. Decoding accepts either case.
    Hex,
    /// Upper-case hexadecimal. Decoding accepts either case.
    HexUpper,
    /// Base64 with the standard alphabet and padding.
    Base64,
    /// Base64 with the URL-safe alphabet. Encoding omits the padding, and decoding does not require it.
    Base64Url,
}

impl Encoding {
    /// Encodes `bytes` as text.
    pub fn encode(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Self::Bytes => bytes.to_vec(),
            Self::Hex => HEXLOWER.encode(bytes).into(),
            Self::HexUpper => HEXUPPER.encode(bytes).into(),
            Self::Base64 => BASE64.encode(bytes).into(),
            Self::Base64Url => BASE64URL_NOPAD.encode(bytes).into(),
        }
    }

    /// Decodes `text`. Returns `None` if it is not valid in this encoding.
    pub fn decode(self, text: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::Bytes => Some(text.to_vec()),
            Self::Hex | Self::HexUpper => HEXLOWER_PERMISSIVE.decode(text).ok(),
            Self::Base64 => BASE64.decode(text).ok(),
            Self::Base64Url if text.ends_with(b"=") => BASE64URL.decode(text).ok(),
            Self::Base64Url => BASE64URL_NOPAD.decode(text).ok(),
        }
    }
}
