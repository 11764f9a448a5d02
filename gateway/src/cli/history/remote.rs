//! Reads and changes the history through the management API.

mod convert;

use std::collections::BTreeSet;

use hookgate_api as api;
use hookgate_api::{GapList, ReplayPreview, TimelineList};
use hookgate_history::{
    Filter, Gap, MAX_PAGE, Order, Page, Payloads, RemovedPeriod, Replay, ReplayFailure,
    ReplayRequest, Timeline,
};
use http::{Method, StatusCode};
use serde::Deserialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::arguments::query_parameters;
use super::only_tenant;
use crate::cli::api::{ApiClient, parse, percent_encode, with_query};
use crate::cli::command_error::{CommandError, Result};

pub(super) struct RemoteHistory(pub ApiClient);

#[derive(Deserialize)]
struct SearchPage {
    items: Vec<api::Event>,
    next: Option<Uuid>,
    #[serde(default)]
    damaged: BTreeSet<Uuid>,
    scan: Option<api::TextScan>,
    #[serde(flatten)]
    omissions: GapList,
}

#[derive(Deserialize)]
struct ReplayPage {
    items: Vec<api::Replay>,
    next: Option<String>,
}

/// Returns a job and its failures, or `None` if the API has no such job.
fn optional_job(response: Result<Value>) -> Result<Option<(Replay, Vec<ReplayFailure>)>> {
    match response {
        Err(CommandError::Api(StatusCode::NOT_FOUND, _)) => Ok(None),
        response => convert::replay(parse(response?)?).map(Some),
    }
}

impl RemoteHistory {
    /// Returns whether a name is that of a global destination, or `None` for a tenant token, whose names the API resolves.
    pub fn is_global(&self, destination: &str) -> Result<Option<bool>> {
        if self.0.own_tenant()?.is_some() {
            return Ok(None);
        }
        match self.0.get(&format!(
            "destinations/{}/status",
            percent_encode(destination)
        )) {
            Err(CommandError::Api(StatusCode::NOT_FOUND, _)) => Ok(Some(false)),
            // The API has found the destination, but cannot read the parking store.
            Ok(_)
            | Err(CommandError::Api(StatusCode::CONFLICT | StatusCode::SERVICE_UNAVAILABLE, _)) => {
                Ok(Some(true))
            }
            Err(error) => Err(error),
        }
    }

    pub fn search(
        &self,
        filter: &Filter,
        order: Order,
        (after, limit): (Option<Uuid>, usize),
        has_payloads: bool,
    ) -> Result<(Page, Payloads, Option<api::TextScan>)> {
        let mut query = query_parameters(filter);
        query.extend([
            ("after", after.map(|after| after.to_string())),
            ("limit", Some(limit.to_string())),
            (
                "order",
                (order == Order::OldestFirst).then(|| "oldest".into()),
            ),
            ("requests", has_payloads.then(|| "true".into())),
        ]);
        let page: SearchPage = self.0.read(&with_query(
            &self.0.tenant_scoped_path(None, "events")?,
            query,
        ))?;
        let mut payloads = Payloads {
            damaged: page.damaged,
            ..Payloads::default()
        };
        let mut events = Vec::new();
        for mut event in page.items {
            let request = event.request.take();
            let event = convert::event(event)?;
            if let Some(request) = request {
                payloads
                    .intact
                    .insert(event.delivery, convert::payload(request)?);
            }
            events.push(event);
        }
        let (gaps, removed) = convert::omissions(&page.omissions);
        Ok((
            Page {
                events,
                next: page.next,
                gaps,
                removed,
            },
            payloads,
            page.scan,
        ))
    }

    pub fn timelines(&self, id: &str, within: &Filter) -> Result<(Vec<Timeline>, usize)> {
        let query = [
            ("id", Some(id.to_owned())),
            ("tenant", within.tenant.clone()),
            ("source", within.source.clone()),
        ];
        let list: TimelineList = self.0.read(&with_query(
            &self.0.tenant_scoped_path(None, "timelines")?,
            query,
        ))?;
        let timelines = list.items.into_iter().map(convert::timeline);
        Ok((timelines.collect::<Result<_>>()?, list.total))
    }

    pub fn omissions(&self, filter: &Filter) -> Result<(Vec<Gap>, Option<RemovedPeriod>)> {
        let mut query = query_parameters(filter);
        // A job's destination may have been deleted since, and does not matter here.
        query.retain(|(name, _)| *name != "destination");
        Ok(convert::omissions(&self.0.read(&with_query(
            &self.0.tenant_scoped_path(None, "gaps")?,
            query,
        ))?))
    }

    /// With `id`, the source of `within` must be `TENANT/SOURCE`.
    pub fn erase(&self, id: Option<&str>, within: &Filter, is_dry_run: bool) -> Result<u64> {
        let source = within
            .source
            .as_deref()
            .and_then(|source| Some(source.split_once('/')?.1));
        let body = json!({ "tenant": only_tenant(within).unwrap_or_default(), "source": source, "id": id, "all": id.is_none() });
        let mut result = self.0.call(
            Method::POST,
            &format!("erasures?dry_run={is_dry_run}"),
            &body,
        )?;
        parse(result["erased"].take())
    }

    fn post_replay(&self, request: &ReplayRequest, is_dry_run: bool) -> Result<Value> {
        let conditions = query_parameters(&request.filter).into_iter();
        let filter: serde_json::Map<_, _> = conditions
            .filter_map(|(name, value)| Some((name.to_owned(), value?.into())))
            .collect();
        let body = json!({
            "filter": filter, "to": request.to, "rate": request.rate, "new_key": request.new_key, "reason": request.reason,
        });
        // Only a tenant's own route takes the tenant's destinations.
        let owner = request.to.as_deref().and_then(|name| name.split_once('/'));
        let owner = owner.filter(|(tenant, _)| request.filter.tenant.as_deref() == Some(tenant));
        let path = format!(
            "{}?dry_run={is_dry_run}",
            self.0
                .tenant_scoped_path(owner.map(|(tenant, _)| tenant), "replays")?
        );
        self.0.call(Method::POST, &path, &body)
    }

    pub fn preview_replay(&self, request: &ReplayRequest) -> Result<ReplayPreview> {
        parse(self.post_replay(request, true)?)
    }

    pub fn create_replay(&self, request: &ReplayRequest) -> Result<u64> {
        parse(self.post_replay(request, false)?["id"].take())
    }

    pub fn replays(&self, tenant: Option<&str>, limit: u64) -> Result<Vec<Replay>> {
        let path = self.0.tenant_scoped_path(tenant, "replays")?;
        let mut jobs = Vec::new();
        let mut page_cursor = None;
        while let missing @ 1.. = limit.saturating_sub(jobs.len() as u64) {
            let query = [
                ("limit", Some(missing.min(MAX_PAGE as u64).to_string())),
                ("after", page_cursor),
            ];
            let page: ReplayPage = self.0.read(&with_query(&path, query))?;
            for job in page.items {
                jobs.push(convert::replay(job)?.0);
            }
            page_cursor = page.next;
            if page_cursor.is_none() {
                break;
            }
        }
        Ok(jobs)
    }

    pub fn replay(&self, id: u64, limit: u64) -> Result<Option<(Replay, Vec<ReplayFailure>)>> {
        optional_job(
            self.0.get(
                &self
                    .0
                    .tenant_scoped_path(None, &format!("replays/{id}?failures={limit}"))?,
            ),
        )
    }

    pub fn cancel_replay(&self, id: u64) -> Result<Option<Replay>> {
        let path = self
            .0
            .tenant_scoped_path(None, &format!("replays/{id}/cancel"))?;
        Ok(optional_job(self.0.call(Method::POST, &path, &Value::Null))?.map(|(job, _)| job))
    }
}
