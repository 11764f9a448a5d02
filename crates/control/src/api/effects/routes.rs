//! Describes what the change of a route does to new and to waiting events.

use hookgate_schema::RouteSettings;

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

impl Planner<'_> {
    pub(super) async fn changed_route(
        &self,
        name: String,
        replacement: Option<RouteSettings>,
        plan: &mut Plan,
    ) -> ApiResult<()> {
        let Some(old_route) = self.document.routes.get(&name) else {
            return Ok(());
        };
        let affects_backlogs = !keeps_destinations(old_route, replacement.as_ref());
        let mut changed = self.document.outline(|_| false);
        changed.routes.remove(&name);
        changed
            .routes
            .extend(replacement.map(|route| (name, route)));
        if affects_backlogs {
            self.waiting_events(old_route, &changed, plan).await?;
        }
        if self.is_asked {
            self.unrouted_sources(changed, plan).await?;
        }
        Ok(())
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
        changed: &TenantDocument,
        plan: &mut Plan,
    ) -> ApiResult<()> {
        let before = self.document.outline(|_| false).to_config(self.tenant);
        let after = changed.to_config(self.tenant);
        let losing = self
            .state
            .run(move |control| Ok(control.host.destinations_losing_routes(&before, &after)));
        let (losing, counts) = tokio::join!(losing, self.counter.waiting());
        let losing = losing?;
        let count = |name: &String| {
            let counts = counts.as_ref();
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
            .iter()
            .flatten()
            .filter(|(name, events)| **events > 0 && !losing.contains(*name));
        let kept: Vec<_> = kept.map(|(name, _)| name).filter(is_named).collect();
        if !kept.is_empty() && self.is_asked {
            plan.note(format!(
                "waiting events will still be delivered, there or at a destination that replaces it: {}",
                list(&kept)
            ));
        }
        Ok(())
    }
}
