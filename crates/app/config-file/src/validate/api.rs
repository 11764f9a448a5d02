//! Converts `[api]` to settings, and checks it against the other sections.

use std::path::Path;
use std::sync::Arc;

use super::address;
use crate::Config;
use crate::api::ApiSettings;
use crate::problem::{KeyPath, Problem, Problems};
use crate::settings::{Settings, WorkerSettings};

pub(super) fn settings(
    config: &Config,
    worker: &WorkerSettings,
    directory: &Path,
    problems: &mut Problems,
) -> Option<ApiSettings> {
    let api = config.api.as_ref()?;
    Some(ApiSettings {
        ingress_url: api.validate(problems),
        console_url: api.console_url(problems),
        portal_name: api.portal_name(problems),
        portal_logo: api.portal_logo.as_ref().map(|path| directory.join(path)),
        single_sign_on: api.sso.as_ref().and_then(|sso| sso.settings(problems)),
        listen: address(&api.listen, "api", problems),
        is_tls: api.tls_certificate.is_some(),
        directory: directory.join(&api.path),
        is_shared: api.database.is_some(),
        admin_token: api.admin_token.as_ref().map(|token| token.below(directory)),
        encryption_keys: api
            .encryption_keys
            .0
            .iter()
            .map(|key| key.below(directory))
            .collect(),
        database_secrets: worker.sections.control_references(),
        global_destinations: worker.sections.global_destinations().cloned().collect(),
        allows_destinations: api.destinations,
        audit_retention: api.audit_retention.0,
        default_limits: config.limits.clone(),
        base: directory.to_owned(),
        file_tenants: Arc::default(),
    })
}

fn validate_console(settings: &Settings, api: &ApiSettings, problems: &mut Problems) {
    if let Some(sso) = &api.single_sign_on
        && api.listen.ip().is_loopback()
        && !sso.proxies.iter().any(|range| range.addr().is_loopback())
    {
        let problem = Problem::warning(
            KeyPath::new(&["api", "sso", "proxies"]),
            "none of these addresses can connect, because `api.listen` is a loopback address",
        );
        problems.add_new(
            problem.hint(
                "list \"127.0.0.1\" for a proxy on this machine, or listen on another address",
            ),
        );
    }
    if (api.console_url.is_some() || api.single_sign_on.is_some())
        && !settings.worker.sections.has_history()
    {
        let problem = Problem::warning(
            KeyPath::new(&["history"]),
            "the console cannot show events, rejections or charts, because the history is off",
        );
        problems.add_new(problem.hint("add a [history] section"));
    }
}

pub(super) fn validate_related_settings(settings: &Settings, problems: &mut Problems) {
    let (Some(api), at) = (&settings.api, |key| KeyPath::new(&["api", key])) else {
        return;
    };
    if api.listen.port() != 0 && [settings.listen, settings.admin_listen].contains(&api.listen) {
        let problem = Problem::error(at("listen"), "another listener has the same address");
        problems.add_new(problem.hint("give the management API a different port"));
    }
    if !api.is_tls && !api.listen.ip().is_loopback() {
        let problem = Problem::warning(
            at("listen"),
            "tokens and secrets reach this listener without encryption",
        );
        problems.add_new(problem.hint("set `tls_certificate` and `tls_key`, unless a proxy on a trusted network terminates TLS"));
    }
    validate_console(settings, api, problems);
    if !api.is_shared && settings.backend.queue.is_remote() {
        let problem = Problem::warning(
            at("database"),
            "the control store is on this machine, so other gateways and workers do not get its tenants",
        );
        problems.add_new(problem.hint("for several machines, name a PostgreSQL database here"));
    }
}
