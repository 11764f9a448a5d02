//! Parses certificates, revocation lists and private keys in PEM format.

use rustls::pki_types::pem::{Error, PemObject as _};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

/// Returns all certificates in a PEM text. Returns [`Error::NoItemsFound`] if there are none.
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    let parsed_certificates = CertificateDer::pem_slice_iter(without_byte_order_mark(pem));
    let parsed_certificates = parsed_certificates.collect::<Result<Vec<_>, _>>()?;
    (!parsed_certificates.is_empty())
        .then_some(parsed_certificates)
        .ok_or(Error::NoItemsFound)
}

/// Returns all certificate revocation lists in a PEM text. Returns [`Error::NoItemsFound`] if there are none.
pub fn revocation_lists(pem: &[u8]) -> Result<Vec<CertificateRevocationListDer<'static>>, Error> {
    let lists = CertificateRevocationListDer::pem_slice_iter(without_byte_order_mark(pem));
    let lists = lists.collect::<Result<Vec<_>, _>>()?;
    (!lists.is_empty())
        .then_some(lists)
        .ok_or(Error::NoItemsFound)
}

/// Returns the first private key in a PEM text.
pub fn private_key(pem: &[u8]) -> Result<PrivateKeyDer<'static>, Error> {
    PrivateKeyDer::from_pem_slice(without_byte_order_mark(pem))
}

/// The parser would skip the first section of a file that starts with a byte order mark.
fn without_byte_order_mark(pem: &[u8]) -> &[u8] {
    pem.strip_prefix("\u{feff}".as_bytes()).unwrap_or(pem)
}
