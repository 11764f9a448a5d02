//! Lists, pauses, resumes and tests destinations through the management API.

use std::io::Write;
use std::path::Path;

use hookgate_message::escape;
use http::Method;
use serde_json::Value;

use super::objects::DESTINATIONS;
use super::{ApiOptions, ObjectName, percent_encode, print};
use crate::cli::admin_client::load_running_config;
use crate::cli::command_error::CommandError;

/// Returns whether the user has asked for the API, in a command for the destination `name`.
pub(in crate::cli) fn is_requested(name: &str, options: &ApiOptions, config: &Path) -> bool {
    let has_api =
        || !load_running_config(config).is_ok_and(|(loaded, _)| loaded.settings.api.is_none());
    options.address.is_requested_for_worker(config)
        || (name.contains('/')
            && (options.address.url().is_some() || (options.is_json() && has_api())))
}

/// Returns whether the file lacks the destination `name`, but has the address and a token of an API that may have it.
pub(in crate::cli) fn may_be_in_api(name: &str, config: &Path) -> bool {
    name.contains('/')
        && load_running_config(config).is_ok_and(|(loaded, _)| {
            let api = loaded.settings.api.as_ref();
            let names = loaded.settings.worker.sections.destination_names();
            api.is_some_and(|api| api.listen.port() != 0 && api.admin_token().is_some())
                && names.iter().all(|known| known != name)
        })
}

pub(in crate::cli) fn list(
    tenant: &str,
    options: &ApiOptions,
    config: &Path,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    DESTINATIONS.list(&options.connect(config)?, tenant, out)
}

/// `action` is `pause`, `resume` or `test`.
pub(in crate::cli) fn run(
    action: &str,
    name: &str,
    options: &ApiOptions,
    config: &Path,
    out: &mut dyn Write,
) -> Result<(), CommandError> {
    let client = if name.contains('/') {
        options.connect(config)
    } else {
        options.connect_unless_local(config)
    }?;
    let path = match name.parse::<ObjectName>() {
        Ok(object) => object.path("destinations"),
        Err(_) => {
            client.tenant_scoped_path(None, &format!("destinations/{}", percent_encode(name)))?
        }
    };
    let body = client.call(Method::POST, &format!("{path}/{action}"), &Value::Null)?;
    let text = |field| print::display_value(&body[field]);
    client.print(&body, out, |out| {
        match (body["paused"].as_bool(), body["delivered"].as_bool()) {
            (Some(is_paused), _) => writeln!(
                out,
                "{}  {}",
                escape::line(name),
                if is_paused { "paused" } else { "active" }
            ),
            (_, Some(true)) => writeln!(out, "ok: {} in {} ms", text("status"), text("latency_ms")),
            _ => Ok(()),
        }
    })?;
    match body.get("error") {
        Some(_) => Err(CommandError::Absent(format!(
            "{}\nhint: {}",
            text("error"),
            text("hint")
        ))),
        None => Ok(()),
    }
}
