//! Tests the OpenAPI document with a client generator and a property tester. The scripts are in `tests/management`.

use tokio::process::Command;

use super::*;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/management");

/// Runs a script with the URL of the API's listener and `arguments`, and expects it to succeed.
async fn run_script(site: &SingleSite, gateway: &Gateway, script: &str, arguments: &[&str]) {
    let installed = hookgate_backends::installed_path("management")
        .expect("the OpenAPI tools are not installed: `make backends`");
    let python = installed.join("venv/bin/python");
    let mut program = Command::new(python);
    program
        .arg(Path::new(SCRIPTS).join(script))
        .arg(format!("http://{}", gateway.api.unwrap()))
        .args(arguments)
        .env("ADMIN_TOKEN", ADMIN_TOKEN)
        // The order of Python's sets must not vary between runs.
        .env("PYTHONHASHSEED", "0")
        .current_dir(site.path())
        .kill_on_drop(true);
    cli::expect(&mut program, 0).await;
}

#[tokio::test]
async fn a_generated_client_onboards_a_tenant_whose_events_are_delivered() {
    let application = Application::start().await;
    let site = site_with("");
    let gateway = site.serve().await;
    run_script(
        &site,
        &gateway,
        "generated_client.py",
        &[application.url.as_str()],
    )
    .await;
    until("the events arrive", async || application.mock.calls() >= 2).await;
    // The id of a GitHub event ends with `~` and a digest.
    let received_events = application.mock.accepted_events();
    let mut events: Vec<_> = received_events
        .iter()
        .map(|event| event.split('~').next().unwrap())
        .collect();
    events.sort_unstable();
    assert_eq!(events, ["/acme/github a1", "/acme/github a2"]);
}

#[tokio::test]
async fn generated_requests_get_no_server_error_and_no_response_outside_the_schema() {
    let application = Application::start().await;
    let site = site_with(&format!(
        "[history]\n{}",
        global_destination_config(&application)
    ));
    let gateway = site.serve().await;
    site.until_found("", &[]).await;
    run_script(
        &site,
        &gateway,
        "conformance.py",
        &[application.url.as_str()],
    )
    .await;
}
