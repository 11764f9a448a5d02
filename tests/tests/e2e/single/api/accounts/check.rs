//! Tests the diagnostics for shared sources, and the accounts that `auto` finds.

use super::*;

#[tokio::test]
async fn check_explains_each_mistake_in_a_binding_or_a_shared_source() {
    let site = SingleSite::new("");
    let with_accounts = |accounts: &str| {
        format!("{STORES_CONFIG}{OWNER_CONFIG}[tenants.acme.accounts]\n{accounts}\n")
    };
    let source_head = "[tenants.platform.sources.app]\nsecrets.secret = ['env:SECRET']";
    let source = |keys: &str| format!("{STORES_CONFIG}{source_head}\n{keys}\n");
    let application = "[destinations.app]\nurl = 'https://example.com'\n[[routes]]\nto = ['app']\n";
    for (file, code, text) in [
        (
            with_accounts("' platform/github ' = [' 1 ', 1, 2]"),
            0,
            "no problems",
        ),
        (
            with_accounts("'platform/github' = [1]") + &binding_config("beta", 1),
            78,
            "also bound to the tenant `acme`",
        ),
        (
            with_accounts("'platform/github' = ['']"),
            78,
            "one line of 1 to 256 bytes",
        ),
        (
            with_accounts("'platform/github' = [1.5]"),
            78,
            "a string or a whole number",
        ),
        (
            with_accounts("'Platform/GitHub' = [1]"),
            78,
            "in lower case",
        ),
        (with_accounts("'platform/githb' = [1]"), 78, "did you mean"),
        (
            with_accounts("'platfrom/github' = [1]"),
            78,
            "there is no tenant `platfrom`",
        ),
        (
            with_accounts("'plain/github' = [1]") + &setup::github_source("plain", "SECRET"),
            78,
            "the source is not shared",
        ),
        (
            with_accounts("'platform/github' = [1]") + application + "tenant = 'platform'",
            0,
            "no route matches this source",
        ),
        (
            format!("[queue]\nkind = 'memory'\n{OWNER_CONFIG}"),
            0,
            "the source has no spill",
        ),
        (
            source("plugin = 'shopify'\naccount = 'Auto'"),
            0,
            "`header:X-Shopify-Shop-Domain` is not signed",
        ),
        (
            source("plugin = 'linear'\naccount = 'auto'"),
            78,
            "does not know where an event's account is",
        ),
        (
            source("plugin = 'github'\naccount = '/installation/id'"),
            78,
            "write json:/POINTER",
        ),
        (
            source("plugin = 'hmac'\noptions.header = 'json:/mac'\naccount = 'json:/id'"),
            78,
            "signature is in the body",
        ),
    ] {
        site.configure(&file);
        site.expect("check --offline", code, text).await;
    }
}

#[tokio::test]
async fn the_auto_account_setting_finds_the_account_id_of_each_provider() {
    let source = |plugin| {
        format!(
            "[tenants.platform.sources.{plugin}]\nplugin = '{plugin}'\nsecrets.secret = ['env:SECRET']\naccount = 'auto'\n"
        )
    };
    let mut file = ["stripe", "shopify", "slack"].map(source).concat();
    file += "[tenants.acme.accounts]\n'platform/stripe' = ['acct_1']\n'platform/shopify' = ['Acme.myshopify.com']\n'platform/slack' = ['T1']\n";
    let site = SingleSite::new(&file);
    let gateway = site.serve().await;
    let slack = |id: &str, rest: &str| {
        format!(
            r#"{{"type":"event_callback","event_id":"{id}","event":{{"type":"message"}},{rest}}}"#
        )
    };
    for (source, body, tenant) in [
        (
            "stripe",
            r#"{"id":"evt_1","type":"charge.succeeded","account":"acct_1"}"#.into(),
            "acme",
        ),
        (
            "stripe",
            r#"{"id":"evt_2","type":"charge.succeeded"}"#.into(),
            "platform",
        ),
        (
            "shopify --header X-Shopify-Shop-Domain:acme.myshopify.com",
            "{}".into(),
            "acme",
        ),
        ("slack", slack("Ev1", r#""team_id":"T1""#), "acme"),
        (
            "slack",
            slack(
                "Ev2",
                r#""team_id":"T2","authorizations":[{"team_id":"T1"}]"#,
            ),
            "acme",
        ),
        (
            "slack",
            slack(
                "Ev3",
                r#""team_id":"T1","authorizations":[{"team_id":"T1"},{"team_id":"T2"}]"#,
            ),
            "platform",
        ),
    ] {
        site.write("body.json", &body);
        let arguments = format!(
            "send platform/{source} --body body.json --to http://{}",
            gateway.ingress
        );
        site.run(&arguments, 0).await;
        let source =
            gateway.queued_events().await.pop().unwrap()["attributes"]["ce-source"].clone();
        assert_eq!(
            source.as_str().unwrap().split('/').nth(1),
            Some(tenant),
            "{body}"
        );
    }
}

#[tokio::test]
async fn equal_bodies_without_an_id_from_two_accounts_are_two_events() {
    let site = SingleSite::new(
        "[tenants.platform.sources.app]\nplugin = 'hmac'\nsecrets.secret = ['env:SECRET']\n\
         options.header = 'X-Mac'\naccount = 'header:X-Account'\nrepeat = 'duplicate'\n",
    );
    let gateway = site.serve().await;
    let mac = sign::hmac_sha256_hex(SECRET, &[b"{}"]);
    for (account, status) in [("1", 202), ("2", 202), ("1", 200)] {
        let ping = Signed::post(
            "platform/app",
            &[("x-mac", &mac), ("x-account", account)],
            "{}",
        );
        gateway.assert_status(&ping, status).await;
    }
}

#[tokio::test]
async fn bindings_of_a_source_that_is_no_longer_shared_cause_warnings() {
    const WARNING: &str = "`platform/github`, which is not a shared source";
    let site = site_with("");
    let gateway = site.serve().await;
    let client = Client::for_gateway(&gateway);
    client.create("platform", json!({})).await;
    let source = |account| json!({ "plugin": "github", "secrets": { "secret": [SECRET] }, "account": account });
    client
        .create("platform/sources/github", source(Some("auto")))
        .await;
    client.create_with_account("acme", 1).await;
    let route = json!({ "source": "github", "to": [] });
    assert_contains(
        &client.create("acme/routes/all", route).await.to_string(),
        "knows the shared source as",
    );
    assert!(!site.run("check", 0).await.contains(WARNING));
    let put_source_line = "PUT tenants/platform/sources/github";
    assert_contains(
        &client
            .expect(put_source_line, source(None), 200)
            .await
            .to_string(),
        WARNING,
    );
    assert_contains(
        &client.get("tenants/acme/accounts").await.to_string(),
        WARNING,
    );
    site.expect("check", 0, WARNING).await;
    client
        .expect(put_source_line, source(Some("auto")), 200)
        .await;
    let delete_response = client
        .expect("DELETE tenants/platform", json!({}), 202)
        .await;
    assert_contains(
        &delete_response.to_string(),
        "accounts stay bound to `platform/github`",
    );
    site.expect("check", 0, WARNING).await;
}
