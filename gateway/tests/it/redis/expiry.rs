//! Tests the Lua scripts at exact expiry boundaries by substituting a fixed server time. A lease or a record must
//! expire exactly on time, not a millisecond earlier or later.

use super::bench::shared;
use crate::contract::unique_key;

/// The time that is substituted into the scripts, in milliseconds since the Unix epoch.
const NOW_MS: u64 = 1_900_000_000_500;

const CLAIM_SCRIPT: &str = include_str!("../../../../crates/storage/redis/src/claim.lua");
const SETTLE_SCRIPT: &str = include_str!("../../../../crates/storage/redis/src/settle.lua");
const FORGET_SCRIPT: &str = include_str!("../../../../crates/storage/redis/src/forget.lua");
const LOOKUP_SCRIPT: &str = include_str!("../../../../crates/storage/redis/src/look.lua");

/// Runs a script with the server time set to `now`, and returns the lines of its reply.
fn run(script: &str, now: u64, key: &str, arguments: &[&str]) -> Vec<String> {
    let lua_time = format!("{{'{}', '{:06}'}}", now / 1000, now % 1000 * 1000);
    let script = script.replace("redis.call('TIME')", &lua_time);
    assert!(script.contains(&lua_time));
    let mut command = vec!["EVAL", &script, "1", key];
    command.extend(arguments);
    let reply = shared().execute(&command).unwrap();
    reply.lines().map(str::to_owned).collect()
}

/// Claims a key with a 200 ms lease and a record lifetime of one minute.
fn claim(now: u64, key: &str, token: &str) -> Vec<String> {
    let arguments = [
        token, "200", "60000", "g", "q", "sha", "", "1", "50000", "sha", "0",
    ];
    run(CLAIM_SCRIPT, now, key, &arguments)
}

fn outcome(reply: &[String]) -> &str {
    &reply[1]
}

/// Writes a settled record that expires at Unix time 1,900,000,001.
fn write_settled_record(key: &str) {
    let end = (NOW_MS / 1000 + 1).to_string();
    let record = [
        "0",
        &end,
        "0",
        "state",
        "accepted",
        "generation",
        "0",
        "body_sha256",
        "sha",
        "expires_at",
        &end,
    ];
    run(SETTLE_SCRIPT, NOW_MS, key, &record);
}

const EXPIRY_MS: u64 = (NOW_MS / 1000 + 1) * 1000;

#[test]
fn the_server_time_is_reported_to_the_millisecond() {
    assert_eq!(claim(NOW_MS, &unique_key("ms"), "a")[0], NOW_MS.to_string());
}

#[test]
fn a_lease_expires_exactly_at_its_deadline() {
    let key = unique_key("lease");
    assert_eq!(outcome(&claim(NOW_MS, &key, "a")), "owner");
    let early_reply = claim(NOW_MS + 199, &key, "b");
    assert_eq!(early_reply[1..], ["in flight", "1", "a"]);
    assert_eq!(outcome(&claim(NOW_MS + 200, &key, "b")), "owner");
}

#[test]
fn a_ttl_is_rounded_up_to_whole_seconds() {
    let key = unique_key("life");
    claim(NOW_MS, &key, "a");
    let end = shared().execute(&["HGET", &key, "expires_at"]).unwrap();
    assert_eq!(end, (NOW_MS / 1000 + 61).to_string());
}

#[test]
fn a_record_expires_exactly_at_its_deadline_for_every_call() {
    let key = unique_key("end");
    write_settled_record(&key);
    assert_eq!(outcome(&claim(EXPIRY_MS - 1, &key, "b")), "duplicate");
    assert!(run(LOOKUP_SCRIPT, EXPIRY_MS - 1, &key, &[]).len() > 1);
    assert_eq!(run(LOOKUP_SCRIPT, EXPIRY_MS, &key, &[]).len(), 1);
    assert_eq!(run(FORGET_SCRIPT, EXPIRY_MS, &key, &["0", "b"])[1], "0");
    assert_eq!(outcome(&claim(EXPIRY_MS, &key, "b")), "owner");
}

#[test]
fn a_settlement_overwrites_a_record_that_has_just_expired() {
    let key = unique_key("again");
    write_settled_record(&key);
    let record = [
        "0",
        "2000000000",
        "0",
        "state",
        "accepted",
        "generation",
        "0",
    ];
    assert_eq!(
        outcome(&run(SETTLE_SCRIPT, EXPIRY_MS - 1, &key, &record)),
        "kept"
    );
    assert_eq!(
        outcome(&run(SETTLE_SCRIPT, EXPIRY_MS, &key, &record)),
        "settled"
    );
}
