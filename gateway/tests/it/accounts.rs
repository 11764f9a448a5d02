//! Tests the account that `account = "auto"` finds in each form of request of the built-in providers.

use hookgate_plugin_host::account::find_account;
use hookgate_plugin_host::delivery::{Delivery, Verification};
use hookgate_plugin_host::manifest::Manifest;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::plugins::workspace;

fn account(provider: &str, delivery: &Delivery) -> Option<String> {
    let path = workspace().join(format!("plugins/{provider}/manifest.json"));
    let manifest = Manifest::parse(&std::fs::read_to_string(path).unwrap()).unwrap();
    find_account(
        &manifest.account.unwrap(),
        delivery,
        &Verification::default(),
    )
}

#[track_caller]
fn assert_account(provider: &str, body: &str, expected: Option<&str>) {
    let delivery = Delivery {
        body: body.to_owned().into(),
        ..Delivery::default()
    };
    assert_eq!(account(provider, &delivery).as_deref(), expected, "{body}");
}

fn form_field(name: &str, value: &Value) -> String {
    format!(
        "{name}={}",
        utf8_percent_encode(&value.to_string(), NON_ALPHANUMERIC)
    )
}

#[test]
fn the_account_of_a_slack_event_is_its_authorization() {
    let workspace = |team: &str, enterprise: Option<&str>| json!({"team_id": team, "enterprise_id": enterprise, "is_enterprise_install": false});
    let organization = |team: Option<&str>, enterprise: &str| json!({"team_id": team, "enterprise_id": enterprise, "is_enterprise_install": true});
    for (authorizations, expected) in [
        (vec![workspace("T1", None)], Some("T1")),
        (vec![workspace("T1", Some("E1"))], Some("T1")),
        (vec![organization(None, "E1")], Some("E1")),
        (vec![organization(Some("T1"), "E1")], Some("E1")),
        (vec![json!({"enterprise_id": "E1"})], Some("E1")),
        (
            vec![workspace("T1", None), workspace("T1", None)],
            Some("T1"),
        ),
        (
            vec![workspace("T1", Some("E1")), workspace("T2", Some("E1"))],
            None,
        ),
        (
            vec![organization(None, "E1"), organization(None, "E2")],
            None,
        ),
        (vec![organization(None, "E1"), workspace("T2", None)], None),
    ] {
        // In a shared channel, the top of the event names the other company.
        let event = json!({
            "team_id": "T9", "enterprise_id": "E9", "is_ext_shared_channel": true,
            "event": {"type": "message", "team": "T9"}, "authorizations": authorizations,
        });
        assert_account("slack", &event.to_string(), expected);
    }
}

#[test]
fn the_account_of_a_slack_event_without_authorizations_is_its_workspace_or_organization() {
    for (kind, mut event, expected) in [
        ("app_uninstalled", json!({"team_id": "T1"}), "T1"),
        ("app_uninstalled", json!({"enterprise_id": "E1"}), "E1"),
        (
            "tokens_revoked",
            json!({"team_id": "T1", "enterprise_id": "E1"}),
            "T1",
        ),
        (
            "tokens_revoked",
            json!({"team_id": null, "enterprise_id": "E1"}),
            "E1",
        ),
        (
            "team_access_granted",
            json!({"enterprise_id": "E1", "authorizations": []}),
            "E1",
        ),
    ] {
        event["event"] = json!({"type": kind});
        assert_account("slack", &event.to_string(), Some(expected));
    }
}

/// Returns an interaction of a user of this workspace and organization.
fn interaction(team: &str, enterprise: Option<&str>, is_enterprise_install: bool) -> Value {
    json!({
        "team": (!is_enterprise_install).then(|| json!({"id": team, "enterprise_id": enterprise})),
        "enterprise": enterprise.map(|id| json!({"id": id})),
        "is_enterprise_install": is_enterprise_install,
        "user": {"id": "U1", "team_id": team},
    })
}

#[test]
fn the_account_of_a_slack_interaction_is_its_installation() {
    let mut organization_with_team = interaction("T1", Some("E1"), true);
    organization_with_team["team"] = json!({"id": "T1"});
    for (payload, expected) in [
        (interaction("T1", None, false), "T1"),
        (interaction("T1", Some("E1"), false), "T1"),
        (interaction("T1", Some("E1"), true), "E1"),
        (organization_with_team, "E1"),
        (
            json!({"team": {"id": "T1"}, "user": {"team_id": "T9"}}),
            "T1",
        ),
        (json!({"team": null, "user": {"team_id": "T1"}}), "T1"),
    ] {
        assert_account("slack", &form_field("payload", &payload), Some(expected));
    }
}

#[test]
fn the_account_of_a_slack_view_is_never_the_partner_who_uses_it() {
    for (mut payload, expected) in [
        (interaction("T1", None, false), "T1"),
        (interaction("T1", Some("E1"), false), "T1"),
        (interaction("T1", Some("E1"), true), "E1"),
        (interaction("T9", None, false), "T1"),
        (interaction("T9", Some("E9"), false), "T1"),
        (interaction("T9", Some("E9"), true), "T1"),
    ] {
        payload["view"] =
            json!({"team_id": payload["user"]["team_id"], "app_installed_team_id": "T1"});
        assert_account("slack", &form_field("payload", &payload), Some(expected));
    }
}

#[test]
fn the_account_of_a_slack_command_does_not_depend_on_its_text() {
    let text = json!({"team_id": "T9", "authorizations": [{"team_id": "T9"}]});
    for (fields, expected) in [
        ("team_id=T1", "T1"),
        (
            "team_id=T1&enterprise_id=E1&is_enterprise_install=false",
            "T1",
        ),
        (
            "team_id=T1&enterprise_id=E1&is_enterprise_install=true",
            "E1",
        ),
        ("team_id=&enterprise_id=E1", "E1"),
    ] {
        let command = format!("command=%2Fask&{}&{fields}", form_field("text", &text));
        assert_account("slack", &command, Some(expected));
    }
}

#[test]
fn the_account_of_a_stripe_event_is_the_innermost_context_or_the_related_account() {
    let related_account = json!({"type": "v2.core.account", "id": "acct_3"});
    let person = json!({
        "type": "v2.core.account_person", "id": "person_1", "url": "/v2/core/accounts/acct_3/persons/person_1",
    });
    let meter = json!({"type": "billing.meter", "id": "mtr_1", "url": "/v1/billing/meters/mtr_1"});
    for (event, expected) in [
        (
            json!({"account": "acct_2", "context": "acct_1"}),
            Some("acct_2"),
        ),
        (json!({"context": "acct_1"}), Some("acct_1")),
        (json!({"context": "acct_1/acct_2"}), Some("acct_2")),
        (
            json!({"context": null, "related_object": related_account}),
            Some("acct_3"),
        ),
        (
            json!({"context": "", "related_object": person}),
            Some("acct_3"),
        ),
        // The related account is a customer of the connected account.
        (
            json!({"context": "acct_2", "related_object": related_account}),
            Some("acct_2"),
        ),
        (json!({"related_object": meter}), None),
        (json!({"data": {"object": {"account": "acct_2"}}}), None),
    ] {
        assert_account("stripe", &event.to_string(), expected);
    }
}

#[test]
fn the_account_of_a_shopify_delivery_is_its_shop_with_or_without_the_prefix() {
    for header in ["x-shopify-shop-domain", "shopify-shop-domain"] {
        let mut delivery = Delivery::default();
        delivery
            .headers
            .insert(header, "Acme.myshopify.com".parse().unwrap());
        let found = account("shopify", &delivery);
        assert_eq!(found.as_deref(), Some("acme.myshopify.com"), "{header}");
    }
}
