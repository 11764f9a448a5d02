//! Tests that a destination's failures block no key for longer than they last.

use super::*;

#[tokio::test]
async fn a_409_is_retried() {
    let application = Application::start().await;
    application.mock.reject("/acme/orders a1", 409);
    let site = SingleSite::new(&application.tenant("acme", ""));
    let gateway = site.serve().await;
    for id in ["a1", "a2"] {
        send(&gateway, "acme", id).await;
    }
    site.until_logged("an attempt failed").await;
    application.mock.recover();
    application.assert_receives(&["acme a1", "acme a2"]).await;
}
