//! Tests that bodies are held once, and that one tenant cannot take the worker from another.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use super::*;
use crate::processing::backlog::{SpaceCheck, SpaceReservation};

const UNRESPONSIVE_LATENCY: Duration = Duration::from_mins(1);

/// The tenant `wide` has `count` destinations with this latency, and `quiet` has a fast one.
fn fleet(count: usize, latency: Duration) -> Fleet {
    let names = numbered_ids("wide/", count);
    let wide_destinations = names.iter().map(|name| (name.as_str(), latency));
    let mut fleet = Fleet::new(wide_destinations.chain([("quiet/app", ms(1))]));
    let route = |tenant: &str, to| Route {
        tenant: tenant.into(),
        to,
        ..Route::all_to("")
    };
    fleet.first_routes = Some(vec![
        route("wide", names),
        route("quiet", vec!["quiet/app".into()]),
    ]);
    fleet
}

/// Sends an event of the tenant `wide`, whose body is valid in either encoding.
fn send_sized(fleet: &Fleet, key: &str, id: &str, size: usize, encoding: &str) {
    fleet.send("wide", key, id);
    let waiting = &mut fleet.rig.queue.state().waiting;
    let mut event = waiting.pop().unwrap().with("identity", encoding);
    event.body = "x".repeat(size);
    waiting.push(event);
}

/// Returns the distinct buffers of the attempts since the last call.
fn take_buffers(fleet: &Fleet) -> BTreeSet<(usize, usize)> {
    let take = |effects: &Effects| std::mem::take(&mut *effects.buffers.lock().unwrap());
    fleet.destinations.values().flat_map(take).collect()
}

fn attempts_in_flight(fleet: &Fleet) -> usize {
    fleet
        .destinations
        .values()
        .map(|effects| effects.in_flight.lock().unwrap().0)
        .sum()
}

#[tokio::test(start_paused = true)]
async fn all_destinations_share_one_body_also_after_a_restart() {
    for (encoding, length) in [("identity", 40_000), ("base64", 30_000)] {
        let mut fleet = fleet(5, UNRESPONSIVE_LATENCY);
        send_sized(&fleet, "e", "e0", 40_000, encoding);
        for start in 1..=2 {
            fleet.run_scenario(async |_| sleep(seconds(5)).await).await;
            assert!(fleet.rig.queue.is_empty());
            assert_eq!(attempts_in_flight(&fleet), 5 * start);
            let lengths: Vec<_> = take_buffers(&fleet).iter().map(|buffer| buffer.1).collect();
            assert_eq!(lengths, [length], "{encoding}, start {start}");
            fleet.rig.stop = CancellationToken::new();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn unresponsive_destinations_that_fill_the_memory_keep_order_and_delay_no_other_tenant() {
    let mut fleet = fleet(3, seconds(4));
    fleet.rig.limits.max_bytes = 100_000;
    for n in 0..16 {
        send_sized(
            &fleet,
            &format!("k{}", n % 8),
            &format!("e{n}"),
            40_000,
            "identity",
        );
    }
    fleet.send("quiet", "q", "q0");
    fleet
        .run_scenario(async |_| {
            sleep(seconds(2)).await;
            assert_eq!(fleet.delivered_ids("quiet/app"), ["q0"]);
            let bytes: usize = take_buffers(&fleet).iter().map(|buffer| buffer.1).sum();
            assert!(bytes < 300_000, "{bytes}");
            sleep(seconds(80)).await;
        })
        .await;
    for seen in numbered_ids("wide/", 3)
        .iter()
        .map(|name| fleet.delivered_ids(name))
    {
        let position = |n: usize| seen.iter().position(|id| *id == format!("e{n}")).unwrap();
        assert!(seen.len() == 16 && (0..8).all(|n| position(n) < position(n + 8)));
    }
}

#[tokio::test(start_paused = true)]
async fn many_destinations_do_not_multiply_a_tenants_slots() {
    let mut fleet = fleet(12, UNRESPONSIVE_LATENCY);
    fleet.rig.limits.max_in_flight = 9;
    for id in numbered_ids("e", 9) {
        fleet.send("wide", &id, &id);
    }
    fleet
        .run_scenario(async |_| {
            sleep(ms(50)).await;
            assert_eq!(attempts_in_flight(&fleet), 4 * 9);
            fleet.send("quiet", "q", "q0");
            sleep(seconds(1)).await;
            assert_eq!(fleet.delivered_ids("quiet/app"), ["q0"]);
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_tenant_with_stuck_messages_leaves_the_reserved_capacity_to_other_tenants() {
    let fleet = fleet(1, UNRESPONSIVE_LATENCY);
    fleet.rig.queue.state().can_skip_tenants = true;
    for id in numbered_ids("e", 150) {
        fleet.send("wide", &id, &id);
    }
    for id in numbered_ids("q", 3) {
        fleet.send("quiet", "q", &id);
    }
    fleet
        .run_scenario(async |_| {
            // The stuck messages have yet to move to the backlog.
            sleep(ms(15)).await;
            assert_eq!(fleet.delivered_ids("quiet/app"), numbered_ids("q", 3));
            assert_eq!(fleet.rig.queue.state().in_flight.len(), 100);
        })
        .await;
}

/// Returns a check that grants space while `has_room` is set.
fn space_check(has_room: Arc<AtomicBool>) -> SpaceCheck {
    Box::new(move |_: &str, _: u64| {
        let reservation: SpaceReservation = Box::new(());
        has_room.load(Ordering::Relaxed).then_some(reservation)
    })
}

#[tokio::test(start_paused = true)]
async fn held_and_parked_events_wait_in_order_for_disk_space_for_all_their_copies() {
    for (is_held, copies) in [(true, 2), (false, 2), (true, 1), (false, 1)] {
        let mut fleet = Fleet::new([("a0", ms(1)), ("a1", ms(1))]);
        fleet.first_routes = Some(Vec::new());
        let has_space = Arc::new(AtomicBool::new(false));
        let scenario = async |work: &Processor<Effects>| {
            let space = &work.backlog.space;
            space.get_or_init(|| space_check(Arc::clone(&has_space)));
            if is_held {
                work.routing
                    .refresh
                    .get_or_init(|| Box::new(|_| Box::pin(async { true })));
                work.replace_tenant("acme", Some(empty_tenant(1, TenantMode::Hold)));
            }
            for id in numbered_ids("e", 3) {
                fleet.send("acme", "e", &id);
            }
            sleep(seconds(5)).await;
            let route = Route {
                to: numbered_ids("a", copies),
                ..Route::all_to("")
            };
            fleet.reload(work, vec![route]);
            if is_held {
                work.replace_tenant("acme", Some(empty_tenant(2, TenantMode::Deliver)));
            } else {
                run_command(&fleet.rig.parking, CommandKind::Retry, None).await;
            }
            sleep(seconds(30)).await;
            assert_eq!(
                fleet.delivered_ids("a0").is_empty(),
                copies > 1,
                "{is_held}"
            );
            has_space.store(true, Ordering::Relaxed);
            sleep(seconds(15)).await;
        };
        fleet.run_scenario(scenario).await;
        for name in numbered_ids("a", copies) {
            assert_eq!(
                fleet.delivered_ids(&name),
                numbered_ids("e", 3),
                "{is_held}"
            );
        }
        assert_eq!(fleet.rig.parked_totals().await.events, 0);
    }
}
