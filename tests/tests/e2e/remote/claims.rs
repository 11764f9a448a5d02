//! Tests that `hookgate claims` searches a remote claim store by a provider's id, and only when it has to.

use hookgate_tests::sign;

use super::site::{RemoteSite, SECRET, StoreKind};
use crate::setup;

#[tokio::test]
async fn a_claim_is_found_by_the_delivery_id_of_github_in_every_remote_store() {
    for kind in StoreKind::ALL {
        let site = RemoteSite::new(kind).await;
        let tenant = site.tenant();
        let directory = site.directory(
            &site.direct_endpoints(),
            &(setup::github_source(&tenant, "SECRET") + "overload = 'reject'\n"),
        );
        let node = site.node_in(directory, "").await;
        let source = format!("{tenant}/github");
        for (id, body) in [("d-1", "{}"), ("d-2", "{}"), ("d-2", r#"{"n":2}"#)] {
            let delivery = sign::github(&source, SECRET, id, body);
            assert_eq!(node.deliver(&delivery).await.status, 202, "{kind:?}");
        }
        for (id, code, expected) in [
            ("github/d-1", "Some(0)", "first claimed"),
            ("github/d-2", "Some(1)", "several events have this id"),
            ("github/d-3", "Some(1)", "nothing is known"),
            (
                "gitbub/d-1",
                "Some(1)",
                "the configuration has no such source",
            ),
        ] {
            let event = format!("{tenant}/{id}");
            let arguments = ["claims", "show", event.as_str()];
            let output = site.run(node.directory.path(), &arguments).await;
            assert!(
                output.starts_with(code) && output.contains(expected),
                "{kind:?}: {output}"
            );
        }
    }
}

#[tokio::test]
async fn a_command_scans_at_most_once_and_only_for_keys_that_include_the_content() {
    let site = RemoteSite::new(StoreKind::DynamoDb).await;
    let tenant = site.tenant();
    let proxies = site.proxies().await;
    let directory = site.directory(
        &proxies.endpoints(),
        &setup::github_source(&tenant, "SECRET"),
    );
    // Each of the two events takes one lookup. The scan of an empty table takes one more request.
    for (source, requests) in [("orders", 2), ("github", 3)] {
        let requests_before = proxies.aws.requests();
        let [first, second] = ["a", "b"].map(|id| format!("{tenant}/{source}/{id}"));
        let arguments = ["claims", "forget", first.as_str(), second.as_str()];
        let output = site.run(directory.path(), &arguments).await;
        assert_eq!(output.matches("nothing is known").count(), 2, "{output}");
        assert_eq!(
            proxies.aws.requests() - requests_before,
            requests,
            "{source}"
        );
    }
}
