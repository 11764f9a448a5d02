//! Lists rejected deliveries with their causes, and shows the request of one.

use std::sync::Arc;

use hookgate_api::{RejectedDelivery, RejectedRequest};
use maud::{Markup, html};

use super::page_target;
use crate::client::{Problem, Result};
use crate::model::List;
use crate::view::components::{empty_state, field, pager, table};
use crate::view::format::time;
use crate::view::layout::{Page, Reply};
use crate::view::wording::Wording;
use crate::visit::{Visit, encode_path_segment, with_query};

/// The fields of a diagnosis, with their labels.
const DIAGNOSIS_LABELS: [(&str, &str); 5] = [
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
            "Check the clocks, or raise the source's “Maximum age of a signature” if the provider retries with an old signature."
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

fn cause(rejection: &RejectedDelivery) -> &str {
    rejection.reason.as_deref().unwrap_or(&rejection.kind)
}

fn render_diagnosis(rejection: &RejectedDelivery) -> Markup {
    html! {
        p.hint { @match &rejection.hint {
            Some(hint) => bdi { (Wording::default().show(&format!("the signature would match {hint}"))) },
            None => (advice(rejection)),
        } }
        @if let Some(sender) = &rejection.sender { p.muted { "Sender: " (sender) } }
        @for (name, label) in DIAGNOSIS_LABELS {
            @if let Some(finding) = rejection.diagnosis.get(name) { p.muted { (label) ": " bdi { (finding) } } }
        }
    }
}

fn render_row(visit: &Visit, rejection: &RejectedDelivery) -> Markup {
    let url = visit.link(&format!(
        "/rejections/{}",
        encode_path_segment(&rejection.delivery)
    ));
    html! {
        tr {
            td.wide {
                a href=(url) { strong { bdi { (Wording::default().reword(cause(rejection)).replace('`', "")) } } }
                (render_diagnosis(rejection))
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
        html! { @for rejection in rejections { (render_row(visit, rejection)) } },
    )
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    let filter = visit.fields.select(&["source"]);
    let rejections: List<RejectedDelivery> = visit
        .get(&page_target(&visit, "/rejections", &filter))
        .await?;
    let body = html! {
        form.filters role="search" {
            (field(&visit, "source", "Source", if visit.tenant.is_some() { "" } else { "tenant/source" }))
            div.actions { button.button.primary { "Search" } }
        }
        div.card.flush {
            @if rejections.items.is_empty() {
                (empty_state("No rejections", "If a provider reports failed deliveries that are not listed here, check the URL that it sends to."))
            } @else {
                (rows(&visit, &rejections.items))
            }
        }
        (pager(&visit, "/rejections", &filter, rejections.next.as_deref()))
        p.muted { "During a flood only a sample is kept. The overview counts all rejections." }
    };
    Page::new("Rejections", body).into()
}

fn render_request(request: &RejectedRequest) -> Markup {
    let headers = html! {
        @for (name, value) in &request.headers {
            tr { td.mono { bdi { (name) } } td.wide.mono { bdi { (value) } } }
        }
    };
    html! {
        dl.card.facts {
            div.whole { dt { "Method and path" } dd.mono { bdi { (request.method) " " (request.path) } } }
            div.whole { dt { "Body" } dd { @match request.body_bytes {
                Some(bytes) => { (bytes) " bytes, which are not kept" },
                None => "Not read, and its size was not declared",
            } } }
            @if let Some(digest) = &request.body_sha256 { div.whole { dt { "SHA-256 of the body" } dd.mono { (digest) } } }
        }
        div.card.flush { (table(&["Header", "Value, without credentials"], headers)) }
        @if request.headers_left_out > 0 { p.muted { (request.headers_left_out) " more headers are not kept." } }
    }
}

pub(crate) async fn show(visit: Arc<Visit>) -> Result<Reply> {
    let mut matching_rejections: List<RejectedDelivery> = visit
        .get(&with_query("/rejections", &[("delivery", &visit.object)]))
        .await?;
    let rejection = matching_rejections
        .items
        .pop()
        .ok_or_else(|| Problem::not_found("rejection"))?;
    let body = html! {
        div.columns {
            section.card {
                h2 { bdi { (Wording::default().show(cause(&rejection))) } }
                (render_diagnosis(&rejection))
                @if !rejection.is_diagnosed { p.muted { "Too many rejections of this kind arrived to diagnose this one." } }
            }
            dl.card.facts {
                div { dt { "Response" } dd { span.badge.bad { (rejection.status) " " (rejection.kind) } } }
                div { dt { "Source" } dd {
                    @if rejection.source.is_empty() { "Unknown" } @else { (visit.source_name(&rejection.tenant, &rejection.source)) }
                } }
                div.whole { dt { "Received (UTC)" } dd { (time(rejection.received_at)) } }
                div.whole { dt { "Delivery" } dd.mono { (rejection.delivery) } }
            }
        }
        h2 { "Request" }
        @match &rejection.request {
            Some(details) => (render_request(details)),
            None if rejection.metadata_only => p.muted { "The source does not store requests." },
            None => p.muted { "The request was not kept, because many arrived at the same time." },
        }
    };
    Page::new("Rejected delivery", body).into()
}
