//! Shows the gateway's responses to published and newly created signatures, to duplicates and to forgeries.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;

use hookgate_tests::provider::Connection;
use hookgate_tests::published::Published;
use hookgate_tests::sign::{self, now};

use crate::Failure;
use crate::report::{Report, print_line, verdict};
use crate::site::{GITHUB_SECRET, STRIPE_SECRET, VALID_TOTAL, order};

pub async fn show(
    report: &mut Report,
    ingress: SocketAddr,
    published: &[Published],
) -> Result<(), Failure> {
    let mut connection = Connection::to(ingress);
    deliver_published(report, &mut connection, published).await?;
    deliver_fresh(report, &mut connection).await?;
    deliver_copies(report, ingress).await
}

async fn deliver_published(
    report: &mut Report,
    connection: &mut Connection,
    published: &[Published],
) -> Result<(), Failure> {
    print_line(
        "\nSending signed example requests, many published by the providers (max_age is raised to allow their old timestamps)",
    );
    print_line(&format!(
        "  {:<22} {:>16} {:>21} {:>26}",
        "plugin", "events accepted", "handshakes completed", "invalid requests rejected"
    ));
    let mut totals = BTreeMap::<&str, [Totals; 3]>::new();
    for vector in published {
        let response = connection.deliver(&vector.delivery).await?;
        let kind = match (vector.valid, vector.is_event) {
            (true, true) => 0,
            (true, false) => 1,
            (false, _) => 2,
        };
        let is_expected = vector.is_expected(&response);
        if !is_expected {
            print_line(&format!(
                "  {}: {} {}  <-- unexpected",
                vector.title,
                verdict(&response),
                response.status
            ));
        }
        totals.entry(&vector.plugin).or_default()[kind].add(is_expected);
        report.deliveries += 1;
        report.failures += usize::from(!is_expected);
        report.accepted_events +=
            usize::from(vector.valid && vector.is_event && response.is_success());
    }
    for (plugin, [accepted, responded, rejected]) in &totals {
        print_line(&format!(
            "  {plugin:<22} {:>16} {:>21} {:>26}",
            accepted.text(),
            responded.text(),
            rejected.text()
        ));
    }
    Ok(())
}

/// The number of responses that were as expected, and the total number.
#[derive(Default)]
struct Totals(usize, usize);

impl Totals {
    fn add(&mut self, is_expected: bool) {
        self.0 += usize::from(is_expected);
        self.1 += 1;
    }

    fn text(&self) -> String {
        match self {
            Self(_, 0) => String::new(),
            Self(good, all) => format!("{good} of {all}"),
        }
    }
}

async fn deliver_fresh(report: &mut Report, connection: &mut Connection) -> Result<(), Failure> {
    print_line(
        "\nSending newly signed webhooks (by default, a signed timestamp must be within 300 s of the gateway's clock)",
    );
    let issue = r#"{"action":"opened","repository":{"id":7}}"#;
    let github = sign::github("acme/github", GITHUB_SECRET, "0a4c-1", issue);
    let event =
        r#"{"id":"evt_1","type":"invoice.paid","created":1,"data":{"object":{"id":"in_1"}}}"#;
    let stripe = sign::stripe("acme/stripe", STRIPE_SECRET, now(), event);
    let new_order = order("o-1", "c-1", VALID_TOTAL, now());
    let mut first_responses = HashMap::new();
    for (name, delivery) in [
        ("github", &github),
        ("stripe", &stripe),
        ("generic hmac", &new_order),
    ] {
        let response = connection.deliver(delivery).await?;
        report.row(name, &response, &[202]);
        first_responses.insert(name, response.body);
    }
    for (name, delivery) in [
        ("github", &github),
        ("stripe", &stripe),
        ("generic hmac", &new_order),
    ] {
        let response = connection.deliver(delivery).await?;
        let is_same_response =
            first_responses.get(name) == Some(&response.body) && response.duplicate;
        let title = format!("{name}, sent again");
        report.row(
            &title,
            &response,
            if is_same_response { &[200] } else { &[] },
        );
    }
    let mut tampered = github.clone();
    tampered.body = issue.replace("opened", "closed").into();
    let response = connection.deliver(&tampered).await?;
    report.row("github, body changed after signing", &response, &[401]);
    for (name, at) in [
        ("signed 10 minutes ago", now() - 600),
        ("timestamp 10 minutes in the future", now() + 600),
    ] {
        let response = connection
            .deliver(&order("o-2", "c-1", VALID_TOTAL, at))
            .await?;
        report.row(&format!("generic hmac, {name}"), &response, &[401]);
    }
    Ok(())
}

async fn deliver_copies(report: &mut Report, ingress: SocketAddr) -> Result<(), Failure> {
    let delivery = order("o-3", "c-1", VALID_TOTAL, now());
    let mut copies = tokio::task::JoinSet::new();
    for _ in 0..32 {
        let delivery = delivery.clone();
        copies.spawn(async move { Connection::to(ingress).deliver(&delivery).await });
    }
    let mut statuses: BTreeMap<u16, usize> = BTreeMap::new();
    while let Some(response) = copies.join_next().await {
        *statuses.entry(response??.status).or_default() += 1;
    }
    let is_expected = statuses == BTreeMap::from([(200, 31), (202, 1)]);
    report.deliveries += 32;
    report.accepted_events += 1;
    report.failures += usize::from(!is_expected);
    let statuses: Vec<_> = statuses
        .iter()
        .map(|(status, n)| format!("{n} x {status}"))
        .collect();
    print_line(&format!(
        "  {:<58} {:<22} {}",
        "generic hmac, 32 concurrent copies",
        if is_expected {
            "accepted once"
        } else {
            "unexpected"
        },
        statuses.join(", ")
    ));
    Ok(())
}
