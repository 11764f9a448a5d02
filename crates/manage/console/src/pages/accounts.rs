//! Lists the bound and the unbound accounts of shared sources, binds them, and replays their earlier events.

use std::sync::Arc;

use axum::http::Method;
use hookgate_api::{Account, EarlierEvents, Finding, Replay, UnboundAccount};
use maud::{Markup, html};
use serde_json::json;

use super::page_target;
use crate::client::{ApiCall, Problem, Result};
use crate::model::List;
use crate::view::components::{
    action_button, confirmation, empty_state, field, notice, pager, table,
};
use crate::view::form::render_finding;
use crate::view::format::{count, time_ago};
use crate::view::layout::{Page, Reply};
use crate::view::message::Message;
use crate::visit::{Visit, encode_path_segment, link, with_query};

const UNBIND_QUESTION: &str =
    "The account's later events go to the source's owner. The tenant keeps the earlier ones.";

/// The account that a request's fields name.
struct NamedAccount<'a> {
    tenant: String,
    /// The source as `OWNER/SOURCE`.
    source: &'a str,
    account: &'a str,
}

impl<'a> NamedAccount<'a> {
    fn read(visit: &'a Visit) -> Result<Self> {
        let required_field = |name| {
            let value = visit.fields.get(name);
            value.ok_or_else(|| Problem::invalid(name, "this field is required"))
        };
        let named_account = Self {
            tenant: match (visit.fields.get("tenant"), &visit.tenant) {
                (None, Some(tenant)) => tenant.clone(),
                _ => required_field("tenant")?.to_owned(),
            },
            source: required_field("source")?,
            account: required_field("account")?,
        };
        if !named_account.source.contains('/') {
            return Err(Problem::invalid(
                "source",
                "write the source as tenant/source",
            ));
        }
        Ok(named_account)
    }

    /// Returns the API's path.
    fn path(&self) -> String {
        let source = self.source.to_lowercase();
        let (owner, source) = source.split_once('/').unwrap_or_default();
        let [tenant, owner, source, account] =
            [&self.tenant, owner, source, self.account].map(encode_path_segment);
        format!("/tenants/{tenant}/accounts/{owner}/{source}/{account}")
    }

    fn fields(&self) -> [(&'static str, &'a str); 2] {
        [("source", self.source), ("account", self.account)]
    }

    fn replay_url(&self) -> String {
        with_query(
            &link(Some(&self.tenant), "/accounts/replay"),
            &self.fields(),
        )
    }
}

fn events_url(tenant: &str, source: &str, account: &str) -> String {
    with_query(
        &link(Some(tenant), "/events"),
        &[("source", source), ("account", account)],
    )
}

/// Returns the part of a tenant's sources page about its accounts, if it has any.
pub(super) async fn shared_sources(visit: &Visit) -> Result<Option<Markup>> {
    let accounts: List<Account> = visit.get(&page_target(visit, "/accounts", &[])).await?;
    Ok((!accounts.items.is_empty()).then(|| {
        html! {
            h2 { "Shared sources" }
            div.card.flush { (bound_rows(visit, &accounts.items, false)) }
            (pager(visit, "/sources", &[], accounts.next.as_deref()))
        }
    }))
}

fn bound_rows(visit: &Visit, accounts: &[Account], can_edit: bool) -> Markup {
    let tenant = visit.tenant.as_deref().unwrap_or_default();
    let row = |bound: &Account| {
        let named_account = NamedAccount {
            tenant: tenant.into(),
            source: &bound.source,
            account: &bound.account,
        };
        let unbind_button = action_button(
            &visit.link("/accounts"),
            "unbind",
            "Unbind the account",
            "danger",
            &named_account.fields(),
        );
        html! {
            tr {
                td.clip.mono { a href=(events_url(tenant, &bound.source_name, &bound.account)) { bdi { (bound.account) } } }
                td data-label="Source" { (bound.source) @if !bound.warnings.is_empty() { " " span.badge.warn { "not shared" } } }
                td.mono data-label="In routes" { (bound.source_name) }
                @if visit.is_admin() {
                    td { div.actions {
                        a.button href=(named_account.replay_url()) { "Earlier events" }
                        @if can_edit { (confirmation("Unbind", UNBIND_QUESTION, unbind_button)) }
                    } }
                }
            }
        }
    };
    let headings = ["Account", "Source", "Name in routes", "Actions"];
    let headings = &headings[..if visit.is_admin() { 4 } else { 3 }];
    table(
        headings,
        html! { @for account in accounts { (row(account)) } },
    )
}

fn unbound_rows(visit: &Visit, accounts: &[UnboundAccount]) -> Markup {
    let row = |unbound: &UnboundAccount| {
        let (owner, source) = unbound.source.split_once('/').unwrap_or_default();
        html! {
            tr {
                td.clip.mono { a href=(events_url(owner, source, &unbound.account)) { bdi { (unbound.account) } } }
                td data-label="Source" { (unbound.source) }
                td data-label="Last event" { (time_ago(Some(unbound.last_event_at), visit.now)) }
                @if visit.is_admin() {
                    td.wide { form.row method="post" action=(visit.link("/accounts")) {
                        input type="hidden" name="source" value=(unbound.source);
                        input type="hidden" name="account" value=(unbound.account);
                        input type="text" name="tenant" required placeholder="Tenant" autocomplete="off" autocapitalize="none"
                            spellcheck="false" aria-label={ "Tenant for the account " (unbound.account) };
                        button.button name="action" value="bind" { "Bind" }
                    } }
                }
            }
        }
    };
    let headings = ["Account", "Source", "Last event", "Bind to"];
    let headings = &headings[..if visit.is_admin() { 4 } else { 3 }];
    table(
        headings,
        html! { @for account in accounts { (row(account)) } },
    )
}

fn bind_form(visit: &Visit) -> Markup {
    html! {
        form.card.stack method="post" action=(visit.link("/accounts")) {
            h2 { "Bind an account" }
            @if visit.tenant.is_none() { (field(visit, "tenant", "Tenant", "acme")) }
            (field(visit, "source", "Shared source", "platform/github"))
            (field(visit, "account", "Account", "The provider's id"))
            div.actions { button.button.primary name="action" value="bind" { "Bind the account" } }
        }
    }
}

async fn render_tenant_accounts(visit: &Visit) -> Result<Markup> {
    let accounts: List<Account> = visit.get(&page_target(visit, "/accounts", &[])).await?;
    let can_edit = visit.is_admin() && visit.can_edit().await;
    Ok(html! {
        div.card.flush {
            @if accounts.items.is_empty() {
                (empty_state("No account is bound to this tenant", "An account is a customer's installation of your app. Its events arrive at a shared source, and belong to the tenant that it is bound to."))
            } @else {
                (bound_rows(visit, &accounts.items, can_edit))
            }
        }
        (pager(visit, "/accounts", &[], accounts.next.as_deref()))
        @if can_edit { (bind_form(visit)) }
    })
}

async fn render_unbound_accounts(visit: &Visit) -> Markup {
    let accounts: Result<List<UnboundAccount>> = visit
        .get(&page_target(visit, "/unbound-accounts", &[]))
        .await;
    html! {
        @match &accounts {
            Err(problem) => (problem),
            Ok(accounts) => {
                div.card.flush {
                    @if accounts.items.is_empty() {
                        (empty_state("There are no unbound accounts", "An account appears here when it sends an event to a shared source before it is bound to a tenant."))
                    } @else {
                        (unbound_rows(visit, &accounts.items))
                    }
                }
                (pager(visit, "/accounts", &[], accounts.next.as_deref()))
            }
        }
        @if visit.is_admin() { (bind_form(visit)) }
    }
}

/// `problem` is the reason why a change has just been rejected.
async fn list_page(visit: &Visit, problem: Option<&Problem>) -> Result<Reply> {
    let messages = html! { @if let Some(problem) = problem { (problem) } };
    let page = match visit.tenant {
        Some(_) => {
            let unbound_link = html! { @if visit.is_operator() { a.button href=(link(None, "/accounts")) { "Unbound accounts" } } };
            Page::new(
                "Accounts",
                html! { (messages) (render_tenant_accounts(visit).await?) },
            )
            .with_actions(unbound_link)
        }
        None => Page::new(
            "Unbound accounts",
            html! { (messages) (render_unbound_accounts(visit).await) },
        ),
    };
    page.with_problem(problem).into()
}

pub(crate) async fn list(visit: Arc<Visit>) -> Result<Reply> {
    list_page(&visit, None).await
}

async fn apply(visit: &Visit) -> Result<Reply> {
    let named_account = NamedAccount::read(visit)?;
    let accounts_url = link(Some(&named_account.tenant), "/accounts");
    if visit.fields.get("action") == Some("unbind") {
        let call = ApiCall::new(Method::DELETE, &named_account.path());
        visit.client.send::<Option<Vec<Finding>>>(call).await?;
        return Ok(Reply::Result(
            accounts_url,
            Message::done("the account has been unbound"),
        ));
    }
    let call = ApiCall::new(Method::PUT, &named_account.path());
    let (bound, _): (Account, _) = visit.client.send(call).await?;
    let message = Message::done("the account has been bound");
    Ok(match bound.earlier_events {
        // That page shows the warnings itself.
        Some(1..) => Reply::Result(named_account.replay_url(), message),
        _ => Reply::Result(accounts_url, message.with_warnings(&bound.warnings)),
    })
}

pub(crate) async fn change(visit: Arc<Visit>) -> Result<Reply> {
    match apply(&visit).await {
        Err(problem) => list_page(&visit, Some(&problem)).await,
        reply => reply,
    }
}

fn replay_form(named: &NamedAccount<'_>, earlier: &EarlierEvents) -> Markup {
    let events = earlier.replayable();
    html! {
        @if earlier.already_replayed > 0 {
            (notice("warn", &format!("the tenant already has {} from an earlier replay", count(earlier.already_replayed, "event")), Some("another replay sends them again")))
        }
        @if !earlier.is_complete {
            (notice("warn", "there are too many events for one replay", Some("replay them in parts with the command hookgate accounts replay")))
        } @else if events == 0 && !earlier.copied_to.is_empty() {
            div.card.flush { (empty_state("No earlier event is left", "To send them, replay them from the history of the tenant that has the copies.")) }
        } @else if events == 0 {
            div.card.flush { (empty_state("There are no earlier events", "The source's owner has no events of this account that can be replayed.")) }
        } @else {
            form.card.stack method="post" action=(link(Some(&named.tenant), "/accounts/replay")) {
                @for (name, value) in named.fields() { input type="hidden" name=(name) value=(value); }
                p { "The source's owner received " (count(events, "event")) " while the account was unbound. A replay adds them to the tenant's history, and sends them by its routes." }
                p { strong { "Check the tenant first." } " Events that have been copied to " (named.tenant) " can never be copied to another tenant." }
                label.check {
                    input type="checkbox" name="new_key" value="1";
                    span { "Use new idempotency keys, so that an application that has had the events processes them again" }
                }
                div.actions { button.button.primary { "Replay " (count(events, "event")) } }
            }
        }
    }
}

pub(crate) async fn show_replay(visit: Arc<Visit>) -> Result<Reply> {
    let named = &NamedAccount::read(&visit)?;
    let call = ApiCall::new(
        Method::POST,
        &format!("{}/replay?dry_run=true", named.path()),
    );
    let (earlier, _): (EarlierEvents, _) = visit.client.send(call.with_json(&json!({}))).await?;
    let body = html! {
        div.introduction { p { "The account " code { bdi { (named.account) } } " of " (named.source) " is bound to " (named.tenant) "." } }
        @for warning in &earlier.warnings { (render_finding("warn", warning)) }
        (replay_form(named, &earlier))
    };
    let back_link = html! { a.button href=(link(Some(&named.tenant), "/accounts")) { "The tenant's accounts" } };
    Page::new("Earlier events", body)
        .with_actions(back_link)
        .into()
}

pub(crate) async fn replay(visit: Arc<Visit>) -> Result<Reply> {
    let named_account = NamedAccount::read(&visit)?;
    let settings = json!({ "new_key": visit.fields.get("new_key").is_some() });
    let call = ApiCall::new(Method::POST, &format!("{}/replay", named_account.path()));
    let (job, _): (Replay, _) = visit.client.send(call.with_json(&settings)).await?;
    Ok(Reply::Redirect(link(
        Some(&named_account.tenant),
        &format!("/replays/{}", job.id),
    )))
}
