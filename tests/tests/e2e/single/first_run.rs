//! Tests `hookgate init --provider … --to …`.

use std::fs;

use hookgate_plugin_host::Manifest;
use hookgate_plugin_host::manifest::{OptionSpec, SecretKind};
use hookgate_providers::registry::Registry;
use hookgate_tests::assert::assert_contains;

use super::*;

#[tokio::test]
async fn init_names_the_url_and_the_secret_and_its_route_belongs_to_the_tenant() {
    let directory = setup::directory();
    let application = Application::start().await;
    let work_dir = directory.path();
    let printed = run(
        work_dir,
        &format!(
            "init --provider Stripe --tenant shop --to {}",
            application.url
        ),
        0,
    )
    .await;
    for part in [
        "/in/shop/stripe",
        "Put its secret in stripe.key",
        "whsec_ prefix",
        "hookgate send shop/stripe",
    ] {
        assert_contains(&printed, part);
    }
    assert!(!work_dir.join("worker.key").exists());
    let mut text = fs::read_to_string(work_dir.join("hookgate.toml")).unwrap();
    for port in [":8080\"", ":8081\"", ":8082\""] {
        text = text.replace(port, &format!(":{}\"", setup::port()));
    }
    text = text.replace("\"compiled\"", &format!("{:?}", setup::PLUGIN_CACHE));
    fs::write(work_dir.join("hookgate.toml"), &text).unwrap();
    let report = run(work_dir, "check", 0).await;
    assert_contains(&report, "no problems");
    fs::write(
        work_dir.join("hookgate.toml"),
        text + &setup::orders_source("other", "orders", "SECRET"),
    )
    .unwrap();
    assert_contains(
        &run(work_dir, "check", 0).await,
        "tenants.other.sources.orders: no route matches this source",
    );

    let gateway = Gateway::serve(work_dir, &ENVIRONMENT).await;
    send(&gateway, "other", "a1").await;
    run(work_dir, "send shop/stripe", 0).await;
    until_drained(&gateway).await;
    assert_eq!(application.mock.calls(), 1);
    let (headers, _) = application.mock.latest_request().unwrap();
    assert_eq!(headers["ce-source"], "/shop/stripe");
    assert!(headers.contains_key("webhook-signature"));
    assert_contains(
        &run(work_dir, "parked show", 0).await,
        "no route matches this event",
    );
}

#[tokio::test]
async fn bad_arguments_are_explained_and_write_nothing() {
    let directory = setup::directory();
    for (arguments, code, message) in [
        ("--provider strpe", 1, "did you mean `stripe`?"),
        (
            "--provider twilio",
            1,
            "add `--public-url https://HOST/in/acme/twilio`",
        ),
        ("--provider hmac", 1, "add `--option header=VALUE`"),
        (
            "--to localhost:3000",
            1,
            "--to: the value is not a valid http:// or https:// URL",
        ),
        ("--tenant Acme", 2, "lower-case"),
    ] {
        assert_contains(
            &run(directory.path(), &format!("init {arguments}"), code).await,
            message,
        );
        assert_eq!(
            fs::read_dir(directory.path()).unwrap().count(),
            0,
            "{arguments}"
        );
    }
}

/// Returns the providers that need no option or public key.
fn providers_without_required_input() -> Vec<Manifest> {
    let mut manifests = Registry::default().manifests();
    manifests.retain(|manifest| {
        let is_needed = |option: &OptionSpec| {
            (option.required || option.guards.is_some()) && option.default.is_none()
        };
        !manifest.options.iter().any(is_needed)
            && !manifest
                .secrets
                .iter()
                .any(|secret| secret.kind == SecretKind::PublicKey)
    });
    assert!(manifests.len() > 150, "{}", manifests.len());
    manifests
}

/// Puts the sources that `init` writes for the providers into one file, so that one `check` covers them.
async fn init_and_check(providers: Vec<Manifest>) {
    let directory = setup::directory();
    let work_dir = directory.path();
    let mut combined_config = setup::base_config().replace("directory = \"plugins\"\n", "");
    for Manifest { name, .. } in providers {
        let url = format!("https://hooks.example.com/in/acme/{name}");
        let command = format!("init --provider {name} --public-url {url} --config {name}.toml");
        run(work_dir, &command, 0).await;
        let text =
            fs::read_to_string(work_dir.join(format!("{name}.toml"))).expect("a configuration");
        combined_config += &text[text.find("[tenants.").expect("a tenant")..];
    }
    fs::write(work_dir.join("hookgate.toml"), combined_config).expect("the file is written");
    let report = run(work_dir, "check --offline", 0).await;
    assert!(!report.contains("warning:"), "{report}");
}

#[tokio::test]
async fn init_writes_a_working_source_for_every_provider_that_needs_no_option_or_public_key() {
    init_and_check(providers_without_required_input()).await;
}

#[tokio::test]
async fn init_writes_a_working_source_for_each_kind_of_provider() {
    let mut providers = providers_without_required_input();
    let mut kinds = std::collections::HashSet::new();
    providers.retain(|manifest| {
        let secrets = manifest
            .secrets
            .iter()
            .map(|secret| (std::mem::discriminant(&secret.kind), secret.required));
        kinds.insert((
            secrets.collect::<Vec<_>>(),
            manifest.key_hosts.is_empty(),
            manifest.challenge.is_some(),
            manifest.needs_public_url,
        ))
    });
    init_and_check(providers).await;
}
