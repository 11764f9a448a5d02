//! Builds a request's body, path and headers from a destination's templates.

use hookgate_message::{Received, header};
use hookgate_policy::destination::TemplatedHead;
use hookgate_policy::outcome::FailedAttempt;
use http::{HeaderName, HeaderValue};

use super::input::{InputCache, with_item};
use super::script::{Script, ScriptOutput};

/// A destination's templates.
#[derive(Default)]
pub struct RequestTemplate {
    /// The body's template and media type.
    pub body: Option<(Script, &'static str)>,
    /// Renders the text that is appended to the URL.
    pub path: Option<Script>,
    /// The name and the template of each additional header.
    pub headers: Vec<(HeaderName, Script)>,
}

/// The output of a destination's templates for one item.
#[derive(Default)]
pub struct Rendered {
    body: Option<ScriptOutput>,
    /// The path and the headers.
    pub head: TemplatedHead,
}

impl Rendered {
    /// Returns the event to send. A new body is meant for a third party, which does not get the provider's request.
    pub fn event<'a>(&'a self, event: &'a Received<'_>) -> Received<'a> {
        let mut new_event = with_item(
            event,
            self.body.as_ref().and_then(|output| output.items.first()),
        );
        if self.body.is_some() {
            let context = &mut new_event.context;
            context
                .headers
                .retain(|(name, _)| name == header::VIA || name == header::ACCOUNT);
            (context.method, context.path, context.query) = Default::default();
        }
        new_event
    }
}

impl RequestTemplate {
    /// Renders the body, the path and the headers.
    pub async fn render(
        &self,
        event: &Received<'_>,
        cache: &InputCache,
    ) -> Result<Rendered, FailedAttempt> {
        let mut rendered = Rendered {
            body: None,
            head: cache.head(),
        };
        if let Some((body, content_type)) = &self.body {
            if !event.context.kept.is_empty() {
                rendered.head.signed_context = Some(Box::new(event.context.clone().into_owned()));
            }
            for item in &mut rendered
                .body
                .insert(body.run_with_memory_limit(event, cache).await?)
                .items
            {
                item.content_type = Some((*content_type).into());
            }
        }
        if let Some(path) = &self.path {
            rendered.head.path = Some(path.text(event, cache).await?);
        }
        for (name, script) in &self.headers {
            let value = HeaderValue::try_from(script.text(event, cache).await?.trim());
            rendered.head.headers.insert(
                name,
                value.map_err(|error| script.failure(error.to_string().into()))?,
            );
        }
        Ok(rendered)
    }
}
