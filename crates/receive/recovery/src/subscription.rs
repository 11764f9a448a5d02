//! Describes which events a webhook sends, according to its settings at the provider.

use std::collections::HashMap;
use std::time::Duration;

use hookgate_interfaces::Backend;
use hookgate_message::pattern::matches_pattern;
use serde::Deserialize;
use tokio::time::timeout;

use crate::provider_api::ProviderApi;
use crate::run::{RecoveryError, Run};

/// The time after which the reading of GitHub's settings is given up, so that a rate limit does not delay the end of a run.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// The events that GitHub sends without a subscription, or through a webhook of their own.
const GITHUB_UNLISTED_EVENTS: [&str; 6] = [
    "github_app_authorization",
    "installation",
    "installation_repositories",
    "marketplace_purchase",
    "ping",
    "sponsorship",
];

/// The events to which an app is subscribed because it may write checks.
const GITHUB_CHECK_EVENTS: [&str; 2] = ["check_run", "check_suite"];

/// The types that `*` leaves out. <https://docs.stripe.com/api/events/types> marks them as "Selection required".
const STRIPE_SELECTED_TYPES: [&str; 3] = [
    "identity.verification_session.redacted",
    "issuing_authorization.request",
    "reporting.report_type.updated",
];

/// The settings of a GitHub webhook or app. GitHub does not show whether an app's webhook is active.
#[derive(Deserialize)]
struct GitHubSettings {
    active: Option<bool>,
    events: Vec<String>,
    #[serde(default)]
    permissions: HashMap<String, String>,
}

pub(super) struct Subscription {
    /// The plugin's name, with which the type of each event starts.
    pub plugin: &'static str,
    /// Explains that the webhook is disabled, if it is.
    pub disabled_problem: Option<&'static str>,
    /// The provider's names for the events.
    events: Vec<String>,
    /// Returns whether a pattern without the plugin's name can match one of these events.
    sends: fn(&[String], &str) -> bool,
}

/// A type is the name of an event, which may be followed by a dot and any action.
fn github_sends(events: &[String], pattern: &str) -> bool {
    let name = pattern.split_once('.').map_or(pattern, |(name, _)| name);
    let start = name.split_once('*').map(|(start, _)| start);
    let mut events = events
        .iter()
        .map(String::as_str)
        .chain(GITHUB_UNLISTED_EVENTS);
    events.any(|event| {
        event == "*" || event == name || start.is_some_and(|start| event.starts_with(start))
    })
}

/// Returns whether an endpoint with these `enabled_events` gets a type that matches the pattern.
pub(super) fn stripe_sends(events: &[String], pattern: &str) -> bool {
    events.iter().any(|event| match event.as_str() {
        "*" => !STRIPE_SELECTED_TYPES.contains(&pattern),
        event => matches_pattern(pattern, event),
    })
}

impl Subscription {
    pub fn of_stripe(events: Vec<String>, is_disabled: bool) -> Self {
        let problem = "the endpoint is disabled, so Stripe sends it no events until you enable it in the dashboard";
        Self {
            plugin: "stripe",
            disabled_problem: is_disabled.then_some(problem),
            events,
            // Thin events come from an event destination of their own.
            sends: |events, pattern| {
                pattern.starts_with("v1.")
                    || pattern.starts_with("v2.")
                    || stripe_sends(events, pattern)
            },
        }
    }

    fn of_github(mut settings: GitHubSettings) -> Self {
        let problem = "the webhook is disabled, so GitHub neither sends nor records its events until you make it active";
        let checks = settings.permissions.get("checks");
        if checks.is_some_and(|access| access == "write") {
            settings.events.extend(GITHUB_CHECK_EVENTS.map(Into::into));
        }
        Self {
            plugin: "github",
            disabled_problem: (settings.active == Some(false)).then_some(problem),
            events: settings.events,
            sends: github_sends,
        }
    }

    /// `path` is that of a webhook or of the app.
    pub async fn read_github(
        api: &mut ProviderApi<'_>,
        path: &str,
        run: &Run<'_, impl Backend>,
    ) -> Result<Self, RecoveryError> {
        let response = timeout(READ_TIMEOUT, api.get(run, path)).await;
        run.update_counts(|counts| counts.waiting_until = None);
        let (settings, _) = response.map_err(|_| "the provider did not respond in time")??;
        Ok(Self::of_github(settings))
    }

    /// Returns whether a route's pattern names the provider's types, and none that the webhook sends.
    pub fn lacks(&self, pattern: &str) -> bool {
        pattern.split_once('.').is_some_and(|(plugin, kind)| {
            plugin == self.plugin && !(self.sends)(&self.events, kind)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_lacks(subscription: &Subscription, lacking: &str, others: &str) {
        let patterns = lacking.split_whitespace().chain(others.split_whitespace());
        let found: Vec<_> = patterns.filter(|kind| subscription.lacks(kind)).collect();
        assert_eq!(found.join(" "), lacking);
    }

    #[test]
    fn a_github_webhook_sends_all_actions_of_its_events() {
        let github = |json| Subscription::of_github(serde_json::from_str(json).unwrap());
        assert_lacks(
            &github(r#"{"events": ["issues", "pull_request_review"]}"#),
            "github.push github.issue_comment.created github.pull_request.* github.release* github.check_run.*",
            "* *.closed github.* github.*.opened github.issues.opened github.issues.* github.pull_request* github.ping \
             github.installation.created stripe.invoice.paid hookgate.*",
        );
        assert_lacks(&github(r#"{"events": ["*"]}"#), "", "github.push");
        assert_lacks(
            &github(r#"{"events": [], "permissions": {"checks": "write"}}"#),
            "github.push",
            "github.check_run.rerequested",
        );
    }

    #[test]
    fn a_stripe_endpoint_sends_its_types_and_its_wildcard_omits_a_few() {
        let stripe = |kind: &str| Subscription::of_stripe(vec![kind.into()], false);
        assert_lacks(
            &stripe("invoice.paid"),
            "stripe.invoice.created stripe.charge.*",
            "stripe.* stripe.invoice.* stripe.*.paid stripe.invoice.paid stripe.v2.core.*",
        );
        assert_lacks(
            &stripe("*"),
            "stripe.issuing_authorization.request",
            "stripe.charge.failed stripe.issuing_authorization.*",
        );
    }
}
