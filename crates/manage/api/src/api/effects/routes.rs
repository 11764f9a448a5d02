//! Describes what the change of a route does to new and to waiting events.

use std::collections::BTreeMap;

use hookgate_config::schema::RouteSettings;
use hookgate_history::held_backlog;

use super::Planner;
use super::count::Count;
use crate::api::plan::Plan;
use crate::model::document::TenantDocument;
use crate::problem::ApiResult;

const UNROUTED_EVENTS_HINT: &str = "the events continue by themselves when a route sends their source to that destination again. \
    You can also retry the parked keys, which sends the events to destinations that were added since, or drop the keys";

/// Returns whether a route still names all of its destinations for the same sources.
fn keeps_destinations(old: &RouteSettings, new: Option<&RouteSettings>) -> bool {
    old.destinations().iter().all(|name| {
        new.is_some_and(|new| new.source == old.source && new.destinations().contains(name))
    })
}

/// Returns the destinations that only the new route names.
fn added_destinations(old: &RouteSettings, new: Option<&RouteSettings>) -> Vec<String> {
    let names = new.into_iter().flat_map(RouteSettings::destinations);
    let added = names.filter(|name| !old.destinations().contains(name));
    added
        .map(|name| format!("`{}`", name.escape_default()))
        .collect()
}

impl Planner<'_> {
    pub(super) async fn changed_route(
        &self,
        name: String,
        replacement: Option<RouteSettings>,
        plan: &mut Plan,
    ) -> ApiResult<()> {
        let old_route = self.document.routes.get(&name);
        let drops = (replacement.as_ref()).is_some_and(|route| route.destinations().is_empty());
        // A new route with destinations takes no event away from any.
        if old_route == replacement.as_ref() || (old_route.is_none() && !drops) {
            return Ok(());
        }
        let route_with_backlogs =
            old_route.filter(|old| !keeps_destinations(old, replacement.as_ref()));
        if route_with_backlogs.is_none() && !self.is_asked {
            return Ok(());
        }
        let mut changed = self.document.outline(|_| false);
        changed.routes.remove(&name);
        changed
            .routes
            .extend(replacement.clone().map(|route| (name, route)));
        let counts = self.counter.waiting().await;
        if let Some(old_route) = route_with_backlogs {
            let added = added_destinations(old_route, replacement.as_ref());
            self.waiting_events(old_route, &added, &changed, counts.as_ref(), plan)
                .await?;
        }
        self.held_events(counts.as_ref(), plan);
        if self.is_asked {
            if drops {
                self.parked_events(plan).await;
            }
            self.unrouted_sources(changed, plan).await?;
        }
        Ok(())
    }

    /// The events of a paused tenant have not been routed yet.
    pub(super) fn held_events(&self, counts: Option<&BTreeMap<String, u64>>, plan: &mut Plan) {
        let name = held_backlog(self.tenant);
        let count = counts.map_or(Count::Unknown, |counts| {
            Count::Exactly(counts.get(&name).copied().unwrap_or(0))
        });
        if !count.is_zero() {
            let message = format!(
                "the new routes will also decide on {}, and may drop, skip or park any of them",
                count.of("held event")
            );
            plan.add_ongoing(name, message);
        }
    }

    async fn parked_events(&self, plan: &mut Plan) {
        let count = self.counter.parked(None).await;
        if !count.is_zero() {
            let message = format!(
                "of {}, a retry will drop those that only this route matches, and those that wait for a route may be dropped at once",
                count.of("parked event")
            );
            plan.add_ongoing("parked".into(), message);
        }
    }

    async fn unrouted_sources(&self, changed: TenantDocument, plan: &mut Plan) -> ApiResult<()> {
        let (tenant, current) = (self.tenant.to_owned(), self.document.clone());
        let sources = self.state.run(move |control| {
            let [before, after] = [current, changed]
                .map(|document| control.route_coverage(&tenant, &document).unrouted);
            Ok(&after - &before)
        });
        let names: Vec<_> = sources
            .await?
            .iter()
            .map(|name| format!("`{name}`"))
            .collect();
        if !names.is_empty() {
            plan.add(format!("new events of these sources will be parked, because they have no route any more: {}", names.join(", ")));
        }
        Ok(())
    }

    async fn waiting_events(
        &self,
        old_route: &RouteSettings,
        added: &[String],
        changed: &TenantDocument,
        counts: Option<&BTreeMap<String, u64>>,
        plan: &mut Plan,
    ) -> ApiResult<()> {
        let before = self.document.outline(|_| false).to_config(self.tenant);
        let after = changed.to_config(self.tenant);
        let losing = self
            .state
            .run(move |control| Ok(control.host.destinations_losing_routes(&before, &after)));
        let losing = losing.await?;
        let count = |name: &String| {
            counts.map_or(Count::Unknown, |counts| {
                Count::AtMost(counts.get(name).copied().unwrap_or(0))
            })
        };
        // The text is ASCII, so that it is suitable for a header.
        let list = |names: &[&String]| {
            let items = names.iter().map(|name| {
                format!(
                    "{} for `{}`",
                    count(name).of("event"),
                    name.escape_default()
                )
            });
            items.collect::<Vec<_>>().join(", ")
        };
        let parked: Vec<_> = losing
            .iter()
            .filter(|name| !count(name).is_zero())
            .collect();
        if !parked.is_empty() {
            let message = format!(
                "waiting events that no longer have a route will be parked: {}\nhint: {UNROUTED_EVENTS_HINT}",
                list(&parked)
            );
            plan.add_ongoing(format!("{parked:?}"), message);
        }
        let is_named = |name: &&String| {
            let mut names = old_route.destinations().iter();
            names.any(|to| to == *name || format!("{}/{to}", self.tenant) == **name)
        };
        let kept = counts
            .into_iter()
            .flatten()
            .filter(|(name, events)| **events > 0 && !losing.contains(*name));
        let kept: Vec<_> = kept.map(|(name, _)| name).filter(is_named).collect();
        if kept.is_empty() || !self.is_asked {
            return Ok(());
        }
        if added.is_empty() {
            plan.note(format!(
                "waiting events will still be delivered: {}",
                list(&kept)
            ));
        } else {
            let message = format!(
                "waiting events will move to {}, unless a route still matches them to their destination: {}",
                added.join(", "),
                list(&kept)
            );
            plan.add_ongoing(format!("{kept:?} to {added:?}"), message);
        }
        Ok(())
    }
}
