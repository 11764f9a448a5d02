//! The metrics of the listeners' certificates.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CertificateLabels {
    certificate: String,
}

fn labels(name: &str) -> CertificateLabels {
    CertificateLabels {
        certificate: name.to_owned(),
    }
}

#[derive(Debug, Clone, Default)]
pub struct CertificateMetrics {
    expiry: Family<CertificateLabels, Gauge>,
    expiring: Family<CertificateLabels, Gauge>,
    failing: Family<CertificateLabels, Gauge>,
}

impl CertificateMetrics {
    pub(super) fn register(self, to: &mut Registry) {
        to.register_with_unit(
            "tls_certificate_expiry_timestamp",
            "Unix time at which a certificate in use expires",
            Unit::Seconds,
            self.expiry,
        );
        to.register(
            "tls_certificate_expiring",
            "1 while a certificate in use expires soon or has expired",
            self.expiring,
        );
        to.register(
            "tls_certificate_renewal_failing",
            "1 while a new certificate is rejected or cannot be ordered",
            self.failing,
        );
    }

    pub fn set_expiry(&self, name: &str, not_after: u64, is_expiring: bool) {
        self.expiry
            .get_or_create(&labels(name))
            .set(not_after.cast_signed());
        self.expiring
            .get_or_create(&labels(name))
            .set(is_expiring.into());
    }

    pub fn set_failing(&self, name: &str, is_failing: bool) {
        self.failing
            .get_or_create(&labels(name))
            .set(is_failing.into());
    }

    pub fn remove(&self, name: &str) {
        for family in [&self.expiry, &self.expiring, &self.failing] {
            family.remove(&labels(name));
        }
    }
}
