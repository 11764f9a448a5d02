//! Runs the `totals` projection example as its documentation describes.

use hookgate_tests::gateway::built_path;
use tokio::process::Command;

#[tokio::test]
async fn the_example_shows_a_payment_by_a_merge_before_it_is_projected() {
    let output = Command::new(built_path("examples/totals")).output().await;
    let output = output.expect("the example is built");
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8_lossy(&output.stdout);
    let pages = printed.lines().filter_map(|line| line.split(" (").next());
    let expected = [
        "without a version: ann has paid 0",
        "waited for: ann has paid 0; more is on its way",
        "merged: ann has paid 10",
        "projected: ann has paid 10",
    ];
    assert_eq!(pages.collect::<Vec<_>>(), expected);
}
