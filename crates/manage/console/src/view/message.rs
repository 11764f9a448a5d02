//! The result of a form. An encrypted cookie carries it across the redirect to any gateway, and one page shows it once.

use axum::http::HeaderMap;
use hookgate_api::Finding;
use maud::{Markup, Render, html};
use serde::{Deserialize, Serialize};

use crate::client::{ApiClient, Problem};
use crate::session;
use crate::view::components::{notice, one_time_secret};
use crate::view::form::render_finding;

const COOKIE_NAME: &str = "hookgate_message";

/// The time within which the browser must follow the redirect.
const LIFETIME_SECONDS: u64 = 60;

/// Browsers drop a cookie of more than 4096 bytes, and encryption makes the text a third longer.
const MAX_BYTES: usize = 2900;

/// The header with which a page updates itself. Such a request must not take another tab's message.
const UPDATE_HEADER: &str = "hookgate-update";

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Message {
    /// The path of the page that shows the message.
    path: String,
    /// Each notice with its tone.
    notices: Vec<(String, Finding)>,
    /// The number of further notices, which do not fit into the cookie.
    omitted: usize,
    /// The title, the value and the description of a new secret.
    secret: Option<[String; 3]>,
}

impl Message {
    pub fn new(tone: &str, text: &str, hint: Option<&str>) -> Self {
        let finding = Finding {
            field: String::new(),
            message: text.into(),
            hint: hint.map(Into::into),
        };
        Self {
            notices: vec![(tone.into(), finding)],
            ..Self::default()
        }
    }

    /// Says what a form has done.
    pub fn done(text: &str) -> Self {
        Self::new("good", text, None)
    }

    pub fn failed(problem: &Problem) -> Self {
        let first = problem.errors.first();
        let text = first.map_or(&problem.detail, |finding| &finding.message);
        Self::new("bad", text, problem.hint.as_deref())
    }

    pub fn secret(title: &str, value: String, description: String) -> Self {
        Self {
            secret: Some([title.into(), value, description]),
            ..Self::default()
        }
    }

    pub fn with_warnings(mut self, warnings: &[Finding]) -> Self {
        let warnings = warnings
            .iter()
            .map(|warning| ("warn".into(), warning.clone()));
        self.notices.extend(warnings);
        self
    }

    /// Returns the `Set-Cookie` header that takes the message to the page at `url`. `headers` are those of the form.
    pub fn into_cookie(
        mut self,
        url: &str,
        client: &ApiClient,
        headers: &HeaderMap,
    ) -> Option<String> {
        url.split(['?', '#']).next()?.clone_into(&mut self.path);
        let mut json = serde_json::to_string(&self).ok()?;
        while json.len() > MAX_BYTES {
            self.notices.pop()?;
            self.omitted += 1;
            json = serde_json::to_string(&self).ok()?;
        }
        let sealed = client.api.sign_in().seal(&client.actor, &json)?;
        Some(session::set_cookie(
            COOKIE_NAME,
            &sealed,
            LIFETIME_SECONDS,
            headers,
        ))
    }

    /// Returns the message for the page at `url`, and the `Set-Cookie` header that removes it.
    pub fn take(url: &str, client: &ApiClient, headers: &HeaderMap) -> Option<(Self, String)> {
        let sealed = session::cookie_value(headers, COOKIE_NAME)
            .filter(|_| !headers.contains_key(UPDATE_HEADER))?;
        let message: Self =
            serde_json::from_str(&client.api.sign_in().unseal(&client.actor, sealed)?).ok()?;
        let is_for_page = url.split('?').next() == Some(&message.path);
        is_for_page.then(|| (message, session::set_cookie(COOKIE_NAME, "", 0, headers)))
    }
}

impl Render for Message {
    fn render(&self) -> Markup {
        html! {
            @for (tone, finding) in &self.notices { (render_finding(tone, finding)) }
            @if self.omitted > 0 { (notice("warn", &format!("further messages are too long to be shown: {}", self.omitted), None)) }
            @if let Some([title, value, description]) = &self.secret { (one_time_secret(title, value, description)) }
        }
    }
}
