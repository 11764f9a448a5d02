//! Lists rejected deliveries with their causes.

use std::sync::Arc;

use hookgate_control::RejectedDelivery;
use maud::{Markup, html};

use super::page_of;
use crate::client::Result;
use crate::model::List;
use crate::view::components::{empty, field, pager, table};
use crate::view::format::{sentence, time};
use crate::view::layout::{Page, Reply};
use crate::visit::Visit;

/// The fields of a diagnosis, with their labels.
const FINDINGS: [(&str, &str); 5] = [
    ("odd_secret", "The secret"),
    ("near", "The likely path"),
    ("url", "Verified against"),
    ("has_headers", "Headers that may have a signature"),
    ("encoding", "The body's encoding"),
];

/// Returns what to check if the diagnosis has found no single change that would help.
fn advice(rejection: &RejectedDelivery) -> &'static str {
    match (rejection.kind.as_str(), rejection.status) {
        ("missing-signature", _) => {
            "Check that the provider signs its webhooks, and that the source names this provider."
        }
        ("stale", _) => {
            "Check the clocks, or raise the source's max_age if the provider retries with an old signature."
        }
        ("address", _) => {
            "If this is one of the provider's addresses, add it to the source's allowed addresses."
        }
        ("client-certificate", _) => {
            "Check that mutual TLS is turned on at the provider, and which certificate it presents."
        }
        (_, 401) => {
            "Check that the source has the secret that the provider shows for this endpoint."
        }
        (_, 404) => "Check the URL at the provider.",
        (_, 408) => "Check the network between the provider and the gateway.",
        (_, 409) => "The same event was still being processed. The provider should retry.",
        (_, 413 | 431) => "Raise the limit if this is a genuine delivery.",
        (_, 429) => "A limit was reached. The provider should retry.",
        (_, 500..) => {
            "The gateway could not take the delivery, and its log has the cause. The provider should retry."
        }
        _ => "Check that the source names the provider that sends to it.",
    }
}

fn row(visit: &Visit, rejection: &RejectedDelivery) -> Markup {
    html! {
        tr {
            td.wide {
                strong { bdi { (rejection.reason.as_deref().unwrap_or(&rejection.kind)) } }
                p.hint { @match &rejection.hint {
                    Some(hint) => bdi { (sentence(&format!("the signature would match {hint}"))) },
                    None => (advice(rejection)),
                } }
                @if let Some(sender) = &rejection.sender { p.muted { "Sender: " (sender) } }
                @for (name, label) in FINDINGS {
                    @if let Some(finding) = rejection.diagnosis.get(name) { p.muted { (label) ": " bdi { (finding) } } }
                }
            }
            td data-label="Response" { span.badge.bad { (rejection.status) " " (rejection.kind) } }
            td data-label="Source" {
                @if rejection.source.is_empty() { span.muted { "Unknown" } } @else { (visit.source_name(&rejection.tenant, &rejection.source)) }
            }
            td data-label="Received" { div { (time(rejection.received_at)) p.muted.mono.small { (rejection.delivery) } } }
        }
    }
}

pub(super) fn rows(visit: &Visit, rejections: &[RejectedDelivery]) -> Markup {
    let headings = ["Cause", "Response", "Source", "Received (UTC)"];
    table(
        &headings,
        html! { @for rejection in rejections { (row(visit, rejection)) } },
    )
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let filter = visit.fields.select(&["source"]);
    let rejections: List<RejectedDelivery> =
        visit.get(&page_of(&visit, "/rejections", &filter)).await?;
    let body = html! {
        form.filters role="search" {
            (field(&visit, "source", "Source", if visit.tenant.is_some() { "" } else { "tenant/source" }))
            div.actions { button.button.primary { "Search" } }
        }
        div.card.flush {
            @if rejections.items.is_empty() {
                (empty("No rejections", "If a provider reports failed deliveries that are not listed here, check the URL that it sends to."))
            } @else {
                (rows(&visit, &rejections.items))
            }
        }
        (pager(&visit, "/rejections", &filter, rejections.next.as_deref()))
        p.muted { "During a flood only a sample is kept. The overview counts all rejections." }
    };
    Page::new("Rejections", body).into()
}
