//! Small pieces of markup that several pages use.

use hookgate_api::{Finding, Gap};
use maud::{Markup, Render, html};

use super::format::time;
use super::wording::Wording;
use crate::client::Problem;
use crate::form::Section;
use crate::visit::{Visit, with_query};

/// Shows a state, in a colour that depends on its name.
pub(crate) fn badge(state: &str) -> Markup {
    let tone = match state {
        "delivered" | "replayed" | "completed" | "healthy" | "active" | "accepting" | "matched" => {
            "good"
        }
        "parked" | "failed" | "failing" | "rejected" | "rejecting" | "replay-failed" | "full"
        | "unavailable" | "no route" => "bad",
        "waiting" | "paused" | "retrying" | "running" | "selecting" | "limited"
        | "rate-limited" | "silent" | "incomplete" | "delayed" | "spilling" => "warn",
        _ => "plain",
    };
    html! { span class={ "badge " (tone) } { (state) } }
}

/// Shows a message. `tone` is `good`, `warn` or `bad`.
pub(crate) fn notice(tone: &str, message: &str, hint: Option<&str>) -> Markup {
    worded_notice(tone, Wording::default(), message, hint)
}

/// Shows an error or a warning of the API, with the label of its field. `sections` are those of its form, if there is one.
pub(super) fn field_notice(tone: &str, finding: &Finding, sections: &[Section]) -> Markup {
    let wording = Wording {
        sections,
        field: &finding.field,
    };
    worded_notice(tone, wording, &finding.message, wording.hint(finding))
}

fn worded_notice(tone: &str, wording: Wording<'_>, message: &str, hint: Option<&str>) -> Markup {
    let label = wording.field_label();
    html! {
        div class={ "notice " (tone) } role="status" {
            @if !label.is_empty() { (label) ": " }
            strong { (wording.show(message)) }
            @if let Some(hint) = hint { " " (wording.show(hint)) }
        }
    }
}

impl Render for Problem {
    fn render(&self) -> Markup {
        match self.errors.first() {
            // The detail is then this error, after the API's name for its field.
            Some(first) if self.detail.ends_with(&first.message) => field_notice("bad", first, &[]),
            _ => notice("bad", &self.detail, self.hint.as_deref()),
        }
    }
}

pub(crate) fn render_gaps(gaps: &[Gap]) -> Markup {
    // The API describes removed events in a warning.
    let gaps: Vec<_> = gaps.iter().filter(|gap| !gap.is_removed).collect();
    html! {
        @if let Some((first, last)) = gaps.first().zip(gaps.iter().map(|gap| gap.end).max()) {
            div.notice.warn {
                strong { "The history may be incomplete" }
                " between " (time(first.start)) " and " (time(last)) " UTC, because its store was unavailable. Delivery was not affected."
            }
        }
    }
}

/// Says why a list is empty, and what to do next.
pub(crate) fn empty_state(title: &str, advice: impl Render) -> Markup {
    html! { div.empty { strong { (title) } p { (advice) } } }
}

/// On a narrow screen, each row is a block, and a cell's `data-label` stands for its heading.
pub(crate) fn table(headings: &[&str], rows: impl Render) -> Markup {
    html! {
        table {
            thead { tr { @for heading in headings { th scope="col" { (heading) } } } }
            tbody { (rows) }
        }
    }
}

/// Links to the first and the next page of a list. `filter` is the list's query.
pub(crate) fn pager(
    visit: &Visit,
    path: &str,
    filter: &[(&str, &str)],
    next: Option<&str>,
) -> Markup {
    let path = visit.link(path);
    let is_first = visit.fields.get("after").is_none();
    html! {
        @if !is_first || next.is_some() {
            nav.pager aria-label="Pages" {
                @if !is_first { a.button href=(with_query(&path, filter)) { "First page" } }
                @if let Some(next) = next { a.button href=(with_query(&path, &[filter, &[("after", next)]].concat())) { "Next page" } }
            }
        }
    }
}

/// A text field whose value comes from the request.
pub(crate) fn field(visit: &Visit, name: &str, label: &str, example: &str) -> Markup {
    html! {
        label { span { (label) } input type="text" name=(name) value=[visit.fields.get(name)] placeholder=(example) autocomplete="off" spellcheck="false"; }
    }
}

/// A form with one button, which sends `action` to `url`.
pub(crate) fn action_button(
    url: &str,
    action: &str,
    label: &str,
    class: &str,
    hidden: &[(&str, &str)],
) -> Markup {
    html! {
        form method="post" action=(url) {
            @for (name, value) in hidden { input type="hidden" name=(name) value=(value); }
            button class={ "button " (class) } name="action" value=(action) { (label) }
        }
    }
}

/// Hides the button of a destructive action behind a question.
pub(crate) fn confirmation(label: &str, question: &str, button: impl Render) -> Markup {
    html! { details.confirm name="confirm" { summary.button { (label) "…" } div.popover { p { (question) } (button) } } }
}

/// Shows a secret that no later page has, with a button that copies it.
pub(crate) fn one_time_secret(title: &str, secret: &str, notes: impl Render) -> Markup {
    html! {
        section.card {
            h2 { (title) }
            div.row { code #secret .selectable { (secret) } button.button type="button" data-copy="secret" { "Copy" } }
            p { strong { "Copy it now, because it is never shown again." } " " (notes) }
        }
    }
}
