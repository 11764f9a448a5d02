//! A poison event whose key waits while others go on, with the worker killed at each fail point; dead letters, foreign
//! messages, and a parking that is away.

use aws_sdk_sqs::types::MessageAttributeValue;
use hookgate_consumer::failpoint;
use tokio::task::JoinSet;

use super::*;
use crate::consume::client::Consumer;

/// The event that its destination refuses, and how many of its customer come before it.
const POISON: (&str, usize) = ("bob3", 3);

/// Stories at once, of three processes each: more of them hold up each other beyond what a step may take.
const AT_ONCE: usize = 3;

/// Brings all events to their effects with one kill at this place; returns how often the worker died.
async fn story(parking: Parking, place: &'static str) -> usize {
    let site = Site::parking(parking, "").await;
    site.destination
        .refuse(&format!("{SOURCE}{}", POISON.0), 422);
    site.deliver_all().await;
    let (is_retry, mut deaths) = (place == failpoint::AFTER_RETRY, 0);
    let kill = format!("{place}=2*off->return");
    let worker = site.worker(if is_retry { "" } else { &kill }).await;
    let effects = EACH * CUSTOMERS.len() - (EACH - POISON.1);
    let worker = site.consumed_by(worker, effects, &mut deaths).await;
    for customer in CUSTOMERS {
        let count = if customer == "bob" { POISON.1 } else { EACH };
        assert_eq!(
            site.effects_of(customer),
            numbered(customer, count),
            "{place}"
        );
    }
    let listed = site.parked(&["list", "--json"]).await;
    let key = &listed["keys"][0];
    assert_eq!(key["events"], EACH - POISON.1, "{place}: {listed}");
    assert_eq!(
        (&key["first"], &key["state"]),
        (&POISON.0.into(), &"parked".into())
    );

    site.destination.heal();
    let mut worker = if is_retry {
        assert!(worker.terminate().await.expect("it ends").success());
        site.worker(&kill).await
    } else {
        worker
    };
    site.parked(&["retry", "--all"]).await;
    if is_retry {
        let looked = std::cell::RefCell::new(&mut worker);
        until("the worker is killed", || async {
            looked.borrow_mut().has_ended()
        })
        .await;
        deaths += 1;
        worker = site.worker("").await;
    }
    until("every event has its effect", || async {
        site.destination.effects().len() == EACH * CUSTOMERS.len()
    })
    .await;
    until("the key is unparked", || async {
        site.parked(&["list", "--json"]).await["keys"] == Value::Array(vec![])
    })
    .await;
    for customer in CUSTOMERS {
        assert_eq!(
            site.effects_of(customer),
            numbered(customer, EACH),
            "{place}"
        );
    }
    let repeated = site.destination.calls() - EACH * CUSTOMERS.len();
    assert!(
        repeated <= deaths * CUSTOMERS.len(),
        "{place}: {repeated} after {deaths} kills"
    );
    assert!(
        worker.terminate().await.expect("it ends").success(),
        "{place}"
    );
    deaths
}

async fn killed_everywhere(parking: Parking) {
    let (mut stories, mut left) = (JoinSet::new(), failpoint::ALL.into_iter());
    loop {
        while stories.len() < AT_ONCE
            && let Some(place) = left.next()
        {
            let local = move || async move { (place, story(parking, place).await) };
            stories.spawn_blocking(move || {
                let runtime = tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build();
                runtime.expect("a runtime").block_on(local())
            });
        }
        let Some(told) = stories.join_next().await else {
            return;
        };
        let (place, deaths) = told.expect("a story");
        assert_eq!(deaths, 1, "{place}: it shows nothing");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_event_has_its_effect_in_order_wherever_the_worker_is_killed() {
    killed_everywhere(Parking::File).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_failed_is_kept_in_a_table_as_well_wherever_the_worker_is_killed() {
    killed_everywhere(Parking::Table).await;
}

#[tokio::test]
async fn a_dead_letter_is_brought_home_and_retried() {
    let site = Site::new("\n[queue.embedded]\nmax_receives = 1\n").await;
    assert_eq!(site.consumed.deliver("ann0", "ann").await, 202);
    let Consumer { sqs: client, url } = site.consumed.consumer();
    let taken = client
        .receive_message()
        .queue_url(&url)
        .visibility_timeout(0);
    let taken = taken.send().await.expect("an answer").messages;
    assert_eq!(taken.map(|taken| taken.len()), Some(1));
    let worker = site.worker("").await;
    until("the dead letter is parked", || async {
        let listed = site.parked(&["show"]).await;
        listed["keys"][0]["first"] == "ann0"
    })
    .await;
    assert!(site.destination.effects().is_empty());
    site.parked(&["retry", "--source", "acme/orders"]).await;
    until("it has its effect", || async {
        site.effects_of("ann") == ["ann0"]
    })
    .await;
    assert!(worker.terminate().await.expect("it ends").success());
}

#[tokio::test]
async fn a_foreign_message_is_parked_whole_with_a_reason() {
    let site = Site::beside(Consumed::at_stand_in("").await, Parking::File).await;
    let Consumer { sqs, url } = site.consumed.consumer();
    let binary = MessageAttributeValue::builder()
        .data_type("Binary")
        .binary_value(vec![0xff].into())
        .build();
    let send = sqs
        .send_message()
        .queue_url(url)
        .message_body("a stray")
        .message_group_id("x")
        .message_deduplication_id("x");
    send.message_attributes("raw", binary.unwrap())
        .send()
        .await
        .unwrap();
    site.consumed.accept(&["a0"]).await;
    let _worker = site.worker("").await;
    site.emptied().await;
    let shown = said(site.path(), "parked show", 0).await;
    for expected in ["it is none of the gateway's", "a stray", "/w=="] {
        assert!(shown.contains(expected), "{expected}: {shown}");
    }
    assert_eq!(site.effects_of(""), ["a0"]);
}

#[tokio::test]
async fn events_are_held_while_the_parking_is_away_and_use_up_no_receives() {
    let consumed = Consumed::start("[queue.embedded]\nmax_receives = 1\n").await;
    let site = Site::beside(consumed, Parking::Table).await;
    site.configure("\"3s\"", "\"8s\"");
    site.consumed.accept(&["a0", "a1"]).await;
    let _worker = site.worker("").await;
    site.logs("nothing of this key is acknowledged").await;
    site.consumed.accept(&["a2"]).await;
    create_table(&stand_in().endpoint(), &site.account).await;
    until("all have their effect", || site.is_consumed(3)).await;
    assert_eq!(site.effects_of("a"), numbered("a", 3));
}
