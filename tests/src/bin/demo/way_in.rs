//! Shows the gateway's responses to published and newly created signatures, to duplicates and to forgeries.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;

use hookgate_tests::provider::Connection;
use hookgate_tests::published::Published;
use hookgate_tests::sign::{self, now};

use crate::Failure;
use crate::book::{Book, say, verdict};
use crate::site::{GITHUB_SECRET, STRIPE_SECRET, TOTAL, order};

pub async fn show(
    book: &mut Book,
    ingress: SocketAddr,
    published: &[Published],
) -> Result<(), Failure> {
    let mut connection = Connection::to(ingress);
    deliver_published(book, &mut connection, published).await?;
    deliver_fresh(book, &mut connection).await?;
    deliver_copies(book, ingress).await
}

async fn deliver_published(
    book: &mut Book,
    connection: &mut Connection,
    published: &[Published],
) -> Result<(), Failure> {
    say(
        "\nSending signed example requests, many published by the providers (max_age is raised to allow their old timestamps)",
    );
    say(&format!(
        "  {:<22} {:>16} {:>21} {:>26}",
        "plugin", "events accepted", "handshakes completed", "invalid requests rejected"
    ));
    let mut tally = BTreeMap::<&str, [Tally; 3]>::new();
    for vector in published {
        let answer = connection.deliver(&vector.delivery).await?;
        let kind = match (vector.valid, vector.is_event) {
            (true, true) => 0,
            (true, false) => 1,
            (false, _) => 2,
        };
        let fits = vector.fits(&answer);
        if !fits {
            say(&format!(
                "  {}: {} {}  <-- unexpected",
                vector.title,
                verdict(&answer),
                answer.status
            ));
        }
        tally.entry(&vector.plugin).or_default()[kind].add(fits);
        book.deliveries += 1;
        book.wrong += usize::from(!fits);
        book.promised += usize::from(vector.valid && vector.is_event && answer.is_promise());
    }
    for (plugin, [accepted, answered, refused]) in &tally {
        say(&format!(
            "  {plugin:<22} {:>16} {:>21} {:>26}",
            accepted.text(),
            answered.text(),
            refused.text()
        ));
    }
    Ok(())
}

/// The number of responses that were as expected, and the total number.
#[derive(Default)]
struct Tally(usize, usize);

impl Tally {
    fn add(&mut self, fits: bool) {
        self.0 += usize::from(fits);
        self.1 += 1;
    }

    fn text(&self) -> String {
        match self {
            Self(_, 0) => String::new(),
            Self(good, all) => format!("{good} of {all}"),
        }
    }
}

async fn deliver_fresh(book: &mut Book, connection: &mut Connection) -> Result<(), Failure> {
    say(
        "\nSending newly signed webhooks (by default, a signed timestamp must be within 300 s of the gateway's clock)",
    );
    let issue = r#"{"action":"opened","repository":{"id":7}}"#;
    let github = sign::github("acme/github", GITHUB_SECRET, "0a4c-1", issue);
    let event =
        r#"{"id":"evt_1","type":"invoice.paid","created":1,"data":{"object":{"id":"in_1"}}}"#;
    let stripe = sign::stripe("acme/stripe", STRIPE_SECRET, now(), event);
    let placed = order("o-1", "c-1", TOTAL, now());
    let mut first = HashMap::new();
    for (name, delivery) in [
        ("github", &github),
        ("stripe", &stripe),
        ("generic hmac", &placed),
    ] {
        let answer = connection.deliver(delivery).await?;
        book.row(name, &answer, &[202]);
        first.insert(name, answer.body);
    }
    for (name, delivery) in [
        ("github", &github),
        ("stripe", &stripe),
        ("generic hmac", &placed),
    ] {
        let answer = connection.deliver(delivery).await?;
        let same = first.get(name) == Some(&answer.body) && answer.duplicate;
        let title = format!("{name}, sent again");
        book.row(&title, &answer, if same { &[200] } else { &[] });
    }
    let mut tampered = github.clone();
    tampered.body = issue.replace("opened", "closed").into();
    let answer = connection.deliver(&tampered).await?;
    book.row("github, body changed after signing", &answer, &[401]);
    for (name, at) in [
        ("signed 10 minutes ago", now() - 600),
        ("timestamp 10 minutes in the future", now() + 600),
    ] {
        let answer = connection.deliver(&order("o-2", "c-1", TOTAL, at)).await?;
        book.row(&format!("generic hmac, {name}"), &answer, &[401]);
    }
    Ok(())
}

async fn deliver_copies(book: &mut Book, ingress: SocketAddr) -> Result<(), Failure> {
    let delivery = order("o-3", "c-1", TOTAL, now());
    let mut copies = tokio::task::JoinSet::new();
    for _ in 0..32 {
        let delivery = delivery.clone();
        copies.spawn(async move { Connection::to(ingress).deliver(&delivery).await });
    }
    let mut statuses: BTreeMap<u16, usize> = BTreeMap::new();
    while let Some(answer) = copies.join_next().await {
        *statuses.entry(answer??.status).or_default() += 1;
    }
    let fits = statuses == BTreeMap::from([(200, 31), (202, 1)]);
    book.deliveries += 32;
    book.promised += 1;
    book.wrong += usize::from(!fits);
    let statuses: Vec<_> = statuses
        .iter()
        .map(|(status, n)| format!("{n} x {status}"))
        .collect();
    say(&format!(
        "  {:<58} {:<22} {}",
        "generic hmac, 32 concurrent copies",
        if fits { "accepted once" } else { "unexpected" },
        statuses.join(", ")
    ));
    Ok(())
}
