//! Checks revocation lists for the certificates that webpki does not check: trusted ones, and those of version 1.

use rustls::CertificateError;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use webpki::OwnedCertRevocationList;
use x509_parser::prelude::{CertificateRevocationList, X509Certificate};

use super::x509::{self, SignedData, unix_seconds};

/// Certificate revocation lists, newest first, because only the first list of an issuer is used.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RevocationLists(pub(super) Vec<CertificateRevocationListDer<'static>>);

impl RevocationLists {
    /// Adds a list. Fails unless it is a complete, valid list of version 2.
    pub fn add(
        &mut self,
        list: CertificateRevocationListDer<'static>,
    ) -> Result<(), webpki::Error> {
        OwnedCertRevocationList::from_der(&list)?;
        let issued_at = |der: &[u8]| parse(der).map(|list| list.last_update());
        let issue_time = issued_at(&list).ok_or(webpki::Error::BadDer)?;
        let position = self
            .0
            .partition_point(|other| issued_at(other) >= Some(issue_time));
        self.0.insert(position, list);
        Ok(())
    }

    /// Returns whether there are no lists, in which case revocation is not checked.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Parses the lists, newest first.
    fn parsed_lists(&self) -> impl Iterator<Item = CertificateRevocationList<'_>> {
        self.0.iter().filter_map(|der| parse(der))
    }

    /// If there are any lists, requires a current one that `issuer` signed and that does not contain the certificate.
    pub(super) fn check(
        &self,
        certificate: &X509Certificate<'_>,
        issuer: &X509Certificate<'_>,
        now: UnixTime,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<(), CertificateError> {
        if self.is_empty() {
            return Ok(());
        }
        let list = self
            .parsed_lists()
            .find(|list| has_same_issuer(list, certificate))
            .filter(|list| {
                let signed = SignedData {
                    data: list.tbs_cert_list.as_ref(),
                    algorithm: &list.signature_algorithm,
                    signature: &list.signature_value,
                };
                signed.is_signed_by(issuer, algorithms)
            })
            .ok_or(CertificateError::UnknownRevocationStatus)?;
        if now.as_secs() >= list.next_update().map_or(0, unix_seconds) {
            Err(CertificateError::ExpiredRevocationList)
        } else if contains(&list, certificate) {
            Err(CertificateError::Revoked)
        } else {
            Ok(())
        }
    }

    /// Removes each certificate that the list of its issuer contains. The lists are not verified.
    pub(super) fn remove_revoked(&self, certificates: &mut Vec<CertificateDer<'_>>) {
        if self.is_empty() {
            return;
        }
        let lists: Vec<_> = self.parsed_lists().collect();
        certificates.retain(|der| {
            x509::parse(der).is_none_or(|certificate| {
                let list = lists
                    .iter()
                    .find(|list| has_same_issuer(list, &certificate));
                list.is_none_or(|list| !contains(list, &certificate))
            })
        });
    }
}

fn parse(der: &[u8]) -> Option<CertificateRevocationList<'_>> {
    x509_parser::parse_x509_crl(der).ok().map(|(_, list)| list)
}

fn has_same_issuer(
    list: &CertificateRevocationList<'_>,
    certificate: &X509Certificate<'_>,
) -> bool {
    list.issuer().as_raw() == certificate.issuer.as_raw()
}

fn contains(list: &CertificateRevocationList<'_>, certificate: &X509Certificate<'_>) -> bool {
    list.iter_revoked_certificates()
        .any(|revoked| revoked.raw_serial() == certificate.raw_serial())
}
