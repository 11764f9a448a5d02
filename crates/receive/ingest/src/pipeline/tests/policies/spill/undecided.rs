//! Tests the events of a shared source whose tenant is not known when they arrive.

use std::collections::BTreeMap;

use hookgate_message::Name;

use super::*;
use crate::tenants::{AccountRule, BoundTenant, StoreContact};

type Rig = TestGateway<UnreliableBackend>;

/// Returns a gateway whose source `t/s` is shared, and which has not read the control store.
fn new_gateway() -> (Rig, TempDir) {
    let (mut rig, directory) = gateway_with_spill();
    rig.set_store_down(false);
    rig.identity.account = Some(AccountRule {
        locator: KeyLocator::parse("json:/account").unwrap().unwrap(),
        shared_name: Name::of_source("t_s").unwrap(),
    });
    rig.set_contact(StoreContact::NeverRead);
    (rig, directory)
}

fn accounts(account: &str) -> hookgate_config::schema::BoundAccounts {
    [("t/s".into(), [account.into()].into())].into()
}

impl Rig {
    fn set_contact(&self, contact: StoreContact) {
        self.gateway
            .binding_status
            .rcu(|status| status.with_contact(contact));
    }

    fn read_control_store(&self) {
        self.set_contact(StoreContact::ReadAt(self.clock.monotonic()));
    }

    /// `accounts` are separated by commas.
    fn bind(&self, tenant: &str, accounts: &str) {
        let name = Name::new(tenant).unwrap();
        let accounts = accounts.split(',').map(str::to_owned).collect();
        let tenant = Arc::new(BoundTenant {
            name: name.clone(),
            quota: Arc::default(),
            version: 7,
            accounts: Arc::new([(Name::of_source("t_s").unwrap(), accounts)].into()),
        });
        self.gateway
            .tenants
            .rcu(|tenants| tenants.with_managed(&name, &[], Some(Arc::clone(&tenant))));
    }

    /// Sends an event of an account, one millisecond after the last. All events have the ordering key `k`.
    async fn send(&self, id: &str, account: &str) -> Outcome {
        self.clock.advance(Duration::from_millis(1));
        self.set_result(Ok(Verdict::Accept(Event {
            ordering_key: Some("k".into()),
            ..event(id)
        })));
        let outcome = self
            .deliver(format!(r#"{{"account":"{account}"}}"#).leak())
            .await;
        wait_until(|| self.gateway.acceptor.tasks.is_empty()).await;
        outcome
    }

    async fn accept(&self, id: &str, account: &str) {
        assert!(matches!(self.send(id, account).await, Outcome::Accepted(_)));
    }

    /// Returns each queued event as `ID GROUP`.
    fn queued(&self) -> Vec<String> {
        let describe = |stored: &StoredMessage| {
            let event = Received::read(&stored.message).unwrap();
            assert_eq!(event.group, format!("{}.{}.k", event.tenant, event.source));
            format!("{} {}", event.id, event.group)
        };
        self.messages().iter().map(describe).collect()
    }
}

#[tokio::test]
async fn bindings_from_before_the_start_decide_nothing_and_later_events_stay_behind() {
    let (rig, _directory) = new_gateway();
    rig.bind("seller", "1");
    rig.accept("a", "1").await;
    rig.set_contact(StoreContact::Lost);
    rig.accept("b", "1").await;
    rig.accept("without", "").await;
    assert_eq!(rig.queued(), ["without t.s.k"]);

    rig.bind("buyer", "1");
    rig.read_control_store();
    rig.accept("c", "1").await;
    rig.accept("a", "1").await;
    let _drain = rig.start_draining().await;
    rig.drain_spill().await;
    assert_eq!(
        rig.queued()[1..],
        ["a buyer.t_s.k", "b buyer.t_s.k", "c buyer.t_s.k"]
    );
    let context = rig.messages()[1]
        .message
        .attribute("hookgate")
        .unwrap()
        .to_owned();
    assert!(context.contains(r#""tenant_version":7"#), "{context}");
}

#[tokio::test]
async fn without_a_current_reading_only_known_bindings_apply() {
    for is_hanging in [false, true] {
        let (mut rig, _directory) = new_gateway();
        rig.policy.spills = false;
        rig.bind("acme", "1");
        rig.read_control_store();
        rig.accept("a", "2").await;
        if is_hanging {
            rig.clock.advance(Duration::from_secs(2));
        } else {
            rig.set_contact(StoreContact::Lost);
        }
        rig.accept("b", "1").await;
        assert!(matches!(rig.send("c", "2").await, Outcome::Unavailable));
        assert_eq!(rig.queued(), ["a t.s.k", "b acme.t_s.k"]);
        assert_eq!(rig.rejects(), ["503 undecided"]);
    }
}

#[tokio::test]
async fn an_unreadable_tenant_delays_only_the_accounts_that_it_has_or_had() {
    let (rig, _directory) = new_gateway();
    rig.bind("broken", "1");
    for (id, account) in [("a", "1"), ("b", "2"), ("c", "3")] {
        rig.accept(id, account).await;
    }
    let unreadable = BTreeMap::from([("broken".to_owned(), accounts("2"))]);
    rig.gateway
        .binding_status
        .rcu(|status| status.with_unreadable(&unreadable));
    rig.read_control_store();
    let _drain = rig.start_draining().await;
    wait_until(|| rig.gateway.spill_status().unwrap().events == 2).await;
    assert_eq!(rig.queued(), ["c t.s.k"]);

    rig.bind("broken", "2");
    rig.gateway
        .binding_status
        .rcu(|status| status.with_unreadable(&BTreeMap::new()));
    rig.drain_spill().await;
    let mut queued = rig.queued();
    queued.sort();
    assert_eq!(queued, ["a t.s.k", "b broken.t_s.k", "c t.s.k"]);
}

#[tokio::test]
async fn an_undecided_event_stays_behind_its_tenants_earlier_spilled_events() {
    let (rig, _directory) = new_gateway();
    rig.bind("acme", "1");
    rig.read_control_store();
    rig.set_store_down(true);
    for id in ["a", "b", "c"] {
        rig.accept(id, "1").await;
    }
    rig.set_contact(StoreContact::NeverRead);
    rig.accept("d", "1").await;
    rig.read_control_store();
    let _drain = rig.start_draining().await;
    rig.drain_spill().await;
    assert_eq!(
        rig.queued(),
        ["a", "b", "c", "d"].map(|id| format!("{id} acme.t_s.k"))
    );
}

#[tokio::test]
async fn an_event_from_before_a_deletion_does_not_go_to_the_accounts_next_tenant() {
    let (rig, _directory) = new_gateway();
    rig.accept("a", "1").await;
    let leaver = Name::new("leaver").unwrap();
    let deleted_at = rig.clock.wall_ms() + 1;
    rig.accept("b", "1").await;
    rig.gateway
        .binding_status
        .rcu(|status| status.with_deletion((&leaver, 9), &accounts("1"), deleted_at));
    rig.bind("next", "1");
    rig.read_control_store();
    let _drain = rig.start_draining().await;
    rig.drain_spill().await;
    assert_eq!(rig.queued(), ["a leaver.t_s.k", "b next.t_s.k"]);
}

#[tokio::test]
async fn a_key_keeps_its_order_across_the_accounts_of_one_tenant_and_across_unbound_ones() {
    for group in ["acme.t_s.k", "t.s.k"] {
        let (rig, _directory) = new_gateway();
        for (id, account) in [("a", "1"), ("b", "1"), ("c", "2"), ("d", "1"), ("e", "2")] {
            rig.accept(id, account).await;
        }
        if group.starts_with("acme") {
            rig.bind("acme", "1,2,3");
        }
        rig.read_control_store();
        rig.accept("f", "3").await;
        let _drain = rig.start_draining().await;
        rig.drain_spill().await;
        assert_eq!(
            rig.queued(),
            ["a", "b", "c", "d", "e", "f"].map(|id| format!("{id} {group}"))
        );
    }
}

#[tokio::test]
async fn one_account_cannot_fill_the_owners_spill() {
    let (mut rig, _directory) = new_gateway();
    let mut quota = TenantQuota::default();
    quota.limits.max_spill = Some(4 * 4096);
    rig.quota = Arc::new(quota);
    for id in ["a", "b", "c", "d"] {
        rig.send(id, "1").await;
    }
    assert!(matches!(
        rig.send("e", "1").await,
        Outcome::Overloaded { .. }
    ));
    rig.accept("f", "2").await;
}
