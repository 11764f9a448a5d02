//! Runs the console's tests in Chromium. They are in `tests/console`, and start their own gateways.

use hookgate_backends::aws::Aws;
use hookgate_backends::postgres::Postgres;
use tokio::process::Command;

use super::*;

async fn run_in_browser(name: &str, variables: &[(&str, &str)]) {
    let output = Command::new("node")
        // This reporter ends with the failures.
        .arg("--test-reporter=spec")
        .arg(format!(
            "{}/console/{name}.test.mjs",
            env!("CARGO_MANIFEST_DIR")
        ))
        .env(
            "CARGO_TARGET_DIR",
            gateway::plugins_directory().parent().unwrap(),
        )
        .envs(variables.iter().copied())
        .kill_on_drop(true)
        .output()
        .await
        .expect("Node.js is not installed: `make backends`");
    let text = [output.stdout, output.stderr].concat();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&text)
    );
}

#[tokio::test]
async fn failures_are_found_and_repaired() {
    run_in_browser("console", &[]).await;
}

#[tokio::test]
async fn a_thousand_parked_keys_are_repaired_in_three_clicks() {
    run_in_browser("bulk", &[]).await;
}

#[tokio::test]
async fn updates_do_not_interrupt_the_user() {
    run_in_browser("updates", &[]).await;
}

#[tokio::test]
async fn tenants_are_set_up_with_forms() {
    run_in_browser("forms", &[]).await;
}

#[tokio::test]
async fn visitors_are_limited_to_their_role() {
    run_in_browser("access", &[]).await;
}

#[tokio::test]
async fn tokens_limits_and_links_are_managed() {
    run_in_browser("administration", &[]).await;
}

#[tokio::test]
async fn actions_do_what_was_confirmed() {
    run_in_browser("confirmations", &[]).await;
}

#[tokio::test]
async fn reloading_repeats_nothing_and_input_is_kept() {
    run_in_browser("navigation", &[]).await;
}

#[tokio::test]
async fn events_are_found_as_people_see_them() {
    run_in_browser("find", &[]).await;
}

#[tokio::test]
async fn problems_are_listed() {
    run_in_browser("problems", &[]).await;
}

#[tokio::test]
async fn forms_have_no_dead_ends() {
    run_in_browser("fields", &[]).await;
}

#[tokio::test]
async fn pages_are_accessible() {
    run_in_browser("accessibility", &[]).await;
}

#[tokio::test]
async fn the_worker_may_be_another_process() {
    let database = Postgres::shared().database().await.unwrap();
    let port = setup::port().to_string();
    run_in_browser(
        "roles",
        &[("POSTGRES_URL", &database.url), ("QUEUE_PORT", &port)],
    )
    .await;
}

#[tokio::test]
async fn two_processes_serve_one_console_behind_a_proxy() {
    let database = Postgres::shared().database().await.unwrap();
    run_in_browser("fleet", &[("FLEET_URL", &database.url)]).await;
}

#[tokio::test]
async fn a_tenant_is_moved_to_a_separate_queue() {
    let aws = Aws::start().unwrap();
    let endpoint = aws.endpoint();
    let site = SingleSite::new(&queues::sections(&endpoint));
    cli::expect(
        site.command("dev create-tables").envs(queues::CREDENTIALS),
        0,
    )
    .await;
    let variables = [&queues::CREDENTIALS[..], &[("SQS_URL", &*endpoint)]].concat();
    run_in_browser("queues", &variables).await;
}
