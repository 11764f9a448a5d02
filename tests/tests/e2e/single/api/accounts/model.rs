//! Compares a gateway with a model of the bindings, under seeded sequences of changes, crashes and outages of the control store.
//!
//! A second gateway makes the changes, so that they can happen while the first is cut off.

use std::collections::{BTreeMap, BTreeSet};

use hookgate_backends::postgres::{Postgres, Sql};

use super::*;

const OWNER: &str = "platform";
const ACCOUNTS: u32 = 3;

/// An acknowledged event that has not been checked yet.
#[derive(Debug)]
struct SentEvent {
    account: u32,
    /// The tenants that may receive it.
    allowed: BTreeSet<String>,
    /// Whether a tenant has been deleted with the event's account. No later one may receive the event.
    is_erased: bool,
}

#[derive(Default)]
struct Model {
    seed: u64,
    bindings: BTreeMap<u32, String>,
    /// The bindings that the running gateway has read.
    known: BTreeMap<u32, String>,
    deleted: BTreeSet<String>,
    events: BTreeMap<usize, SentEvent>,
}

impl Model {
    fn tenant(&self, account: u32) -> String {
        self.bindings
            .get(&account)
            .map_or(OWNER, String::as_str)
            .to_owned()
    }

    fn send(&mut self, id: usize, account: u32) {
        let known = self.known.get(&account).cloned();
        let allowed = known.into_iter().chain([self.tenant(account)]).collect();
        self.events.insert(
            id,
            SentEvent {
                account,
                allowed,
                is_erased: false,
            },
        );
    }

    /// Records that an account has another tenant, or none.
    fn change(&mut self, account: u32, tenant: Option<String>, is_deletion: bool) {
        let previous = self.bindings.remove(&account);
        self.deleted.extend(previous.filter(|_| is_deletion));
        self.bindings.extend(tenant.map(|tenant| (account, tenant)));
        let tenant = self.tenant(account);
        for event in self
            .events
            .values_mut()
            .filter(|event| event.account == account)
        {
            event.is_erased |= is_deletion;
            if !event.is_erased {
                event.allowed.insert(tenant.clone());
            }
        }
    }

    /// Compares the events with the deliveries, which are pairs of an id and a tenant in the order of their arrival.
    fn check(&self, deliveries: &[(usize, String)]) {
        let seed = self.seed;
        let mut latest = BTreeMap::new();
        for (id, event) in &self.events {
            let of_event = deliveries.iter().filter(|(delivered, _)| delivered == id);
            let tenants: BTreeSet<_> = of_event.map(|(_, tenant)| tenant.clone()).collect();
            assert!(
                tenants.len() <= 1 && tenants.is_subset(&event.allowed),
                "seed {seed}: {tenants:?} got {id}: {event:?}"
            );
            let position = deliveries.iter().position(|(delivered, _)| delivered == id);
            for tenant in tenants.into_iter().filter(|tenant| tenant != OWNER) {
                assert!(
                    latest.insert(tenant, position) < Some(position),
                    "seed {seed}: {id} has overtaken an event"
                );
            }
        }
    }
}

fn deliveries(application: &Application) -> Vec<(usize, String)> {
    let parse = |event: String| {
        let (source, id) = event.split_once(' ').unwrap();
        (
            id.parse().unwrap(),
            source.split('/').nth(1).unwrap().to_owned(),
        )
    };
    received(application).into_iter().map(parse).collect()
}

struct Fleet {
    application: Application,
    database: Sql,
    site: SingleSite,
    gateway: Gateway,
    /// The gateway that is never cut off.
    admin: Gateway,
    is_cut_off: bool,
    model: Model,
}

impl Fleet {
    /// Waits until the gateway has read the latest change, unless it is cut off.
    async fn until_current(&mut self) {
        self.gateway
            .until_metric("hookgate_control_unreachable", self.is_cut_off.into())
            .await;
        if !self.is_cut_off {
            // The other gateway's metric may still have the old version after its API has responded.
            let query = "SELECT version FROM hookgate_control.head";
            let version = self.database.query(query).await.parse().unwrap();
            until("the gateway has the store's version", async || {
                let applied = self.gateway.metric("hookgate_control_version").await;
                applied.unwrap() >= version
            })
            .await;
            self.model.known = self.model.bindings.clone();
        }
    }

    async fn set_cut_off(&mut self, is_cut_off: bool) {
        let role = &self.database.name;
        if is_cut_off {
            self.database.lock_out(role).await;
        } else {
            self.database
                .query(&format!("ALTER ROLE {role} LOGIN"))
                .await;
        }
        self.is_cut_off = is_cut_off;
        self.until_current().await;
        if !is_cut_off {
            self.check_deliveries().await;
        }
    }

    async fn check_deliveries(&mut self) {
        self.gateway.until_metric("hookgate_spill_events", 0).await;
        let model = &self.model;
        until(
            "each event has arrived, unless its tenant was deleted",
            async || {
                let arrived: BTreeMap<_, _> = deliveries(&self.application).into_iter().collect();
                let mut events = model.events.iter();
                events.all(|(id, event)| {
                    arrived.contains_key(id) || !event.allowed.is_disjoint(&model.deleted)
                })
            },
        )
        .await;
        self.gateway.until_dequeued().await;
        model.check(&deliveries(&self.application));
        self.model.events.clear();
    }

    /// Binds, moves, unbinds or deletes.
    async fn change_binding(&mut self, account: u32, step: usize, random: &mut fastrand::Rng) {
        let client = Client::for_gateway(&self.admin);
        let previous = self.model.bindings.get(&account);
        let is_deletion = previous.is_some() && random.u8(..3) == 0;
        let next = (!is_deletion && random.u8(..4) > 0).then(|| format!("t{step}"));
        if let Some(tenant) = previous {
            if is_deletion {
                client
                    .expect(&format!("DELETE tenants/{tenant}"), json!({}), 202)
                    .await;
            } else {
                client
                    .expect(&format!("DELETE {}", path(tenant, account)), json!({}), 204)
                    .await;
            }
        }
        if let Some(tenant) = &next {
            client.create(tenant, json!({})).await;
            if random.bool() {
                // The rate makes some of the tenant's events spill.
                let limits = json!({ "rate": "5/s", "burst": 1 });
                client
                    .expect(&format!("PUT tenants/{tenant}/limits"), limits, 200)
                    .await;
            }
            client.bind(tenant, account).await;
        }
        self.model.change(account, next, is_deletion);
        self.until_current().await;
    }
}

async fn run(seed: u64, steps: usize) {
    let application = Application::start().await;
    let database = Postgres::shared().database().await.unwrap();
    database
        .query(&format!("CREATE ROLE {} LOGIN SUPERUSER", database.name))
        .await;
    let own_url = format!(
        "postgres://{}@{}",
        database.name,
        database.url.split_once('@').unwrap().1
    );
    let [admin_site, site] = [&database.url, &own_url].map(|url| {
        let route = global_destination_config(&application);
        site_with(&format!(
            "{}[history]\ndatabase = 'main'\n[worker]\nvisibility = '3s'\n{route}{OWNER_CONFIG}",
            shared_store_config(url)
        ))
    });
    let mut fleet = Fleet {
        admin: admin_site.serve().await,
        gateway: site.serve().await,
        application,
        database,
        site,
        is_cut_off: false,
        model: Model {
            seed,
            ..Model::default()
        },
    };
    let mut random = fastrand::Rng::with_seed(seed);
    for step in 0..steps {
        let account = random.u32(..ACCOUNTS);
        match random.u8(..20) {
            0..10 => {
                fleet
                    .gateway
                    .assert_status(&event(account, &step.to_string()), 202)
                    .await;
                fleet.model.send(step, account);
            }
            10..15 => fleet.change_binding(account, step, &mut random).await,
            15..17 => fleet.set_cut_off(!fleet.is_cut_off).await,
            17..19 => {
                fleet.gateway.kill().await.unwrap();
                fleet.gateway = fleet.site.serve().await;
                fleet.model.known.clear();
                fleet.until_current().await;
            }
            _ => {
                let erasure = json!({ "tenant": fleet.model.tenant(account), "all": true });
                Client::for_gateway(&fleet.admin)
                    .expect("POST erasures", erasure, 200)
                    .await;
            }
        }
    }
    fleet.set_cut_off(false).await;
}

#[tokio::test]
async fn each_event_reaches_one_tenant_that_had_its_account() {
    run(1, 120).await;
}

#[tokio::test]
async fn each_event_reaches_one_tenant_that_had_its_account_with_more_seeds() {
    for seed in 2..12 {
        run(seed, 200).await;
    }
}
