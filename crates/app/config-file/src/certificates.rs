//! Loads the certificates of the listeners.

use hookgate_tls::{CertificateError, ServerCertificate};
use rustls::pki_types::CertificateDer;

use super::aws_environment::AwsEnvironment;
use super::problem::{Problem, Problems};
use super::secret::Environment;
use super::tls::{CertificateSettings, TlsListener};
use super::{LoadedConfig, Settings};

impl Settings {
    /// Reads the default certificate of a listener, which a command trusts when it connects to that listener.
    pub fn own_certificate(
        &self,
        listener: TlsListener,
    ) -> Result<Option<CertificateDer<'static>>, CertificateError> {
        let configured_files = self
            .certificates
            .iter()
            .find(|certificate| certificate.listener == listener)
            .map(|certificate| certificate.files.clone());
        let acme_files = || {
            Some(
                self.acme
                    .as_ref()
                    .filter(|_| listener == TlsListener::Ingress)?
                    .files(),
            )
        };
        let Some(files) = configured_files.or_else(acme_files) else {
            return Ok(None);
        };
        Ok(files
            .chain(&AwsEnvironment::with_secrets(self, [&files.certificate]))?
            .into_iter()
            .next())
    }
}

impl LoadedConfig {
    /// Loads the certificates, and returns the usable ones by name. `now` is in seconds since the Unix epoch.
    pub fn certificates(
        &self,
        environment: &impl Environment,
        now: u64,
    ) -> (Vec<(String, ServerCertificate)>, Problems) {
        let mut usable_certificates = Vec::new();
        let mut problems = self.problems.none();
        for CertificateSettings {
            name,
            files,
            key_paths: at,
            listener,
        } in &self.settings.certificates
        {
            match files.load(environment) {
                Ok(loaded) => {
                    if let Some(message) = loaded.warning(now) {
                        problems.add(
                            Problem::warning(at[0].clone(), message)
                                .hint("replace it; a running gateway needs no restart"),
                        );
                    }
                    if *listener == TlsListener::Ingress
                        && !usable_certificates.is_empty()
                        && loaded.names.is_empty()
                    {
                        problems.add(Problem::mistake(at[0].clone(), "the certificate has no DNS name among its subject alternative names, so it is never chosen"));
                    }
                    usable_certificates.push((name.clone(), loaded));
                }
                Err(error) => problems.add(Problem::error(
                    at[usize::from(error.is_of_key)].clone(),
                    error.to_string(),
                )),
            }
        }
        problems.add_all(super::acme::problems(&self.settings, environment, now));
        (usable_certificates, self.with_line_numbers(problems))
    }
}
