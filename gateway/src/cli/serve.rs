//! `hookgate serve`: runs the gateway, and prints its listen addresses or the reason why it failed.

use std::io::Write;
use std::path::Path;

use super::{CONFIG, FAILED, OK};
use crate::service::{Service, ServiceError};

/// Runs the gateway until a signal stops it, and returns the exit code.
pub(super) fn run(file: &Path, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let served = Service::start(file).and_then(|service| {
        service.serve(|at| {
            let scheme = if at.is_tls { "https" } else { "http" };
            let queue = at
                .queue
                .as_ref()
                .map_or_else(String::new, |url| format!(" queue {url}"));
            let _ = writeln!(
                out,
                "ready: deliveries {scheme}://{} admin http://{}{queue}",
                at.ingress, at.admin
            );
            let _ = out.flush();
            let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
        })
    });
    let (code, message) = match served {
        Ok(()) => return OK,
        Err(ServiceError::Configuration(problems)) => (CONFIG, problems.to_string()),
        Err(ServiceError::Failed(why)) => (FAILED, format!("error: {why}")),
        Err(hurried @ ServiceError::Hurried) => (FAILED, hurried.to_string()),
    };
    let _ = writeln!(err, "{message}");
    code
}
