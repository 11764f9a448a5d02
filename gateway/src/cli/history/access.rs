//! The operations of the `history` commands, on a store that this process has opened or through the management API.

use std::io::Write;

use hookgate_api::CommandRecord;
use hookgate_history::{
    Filter, Gap, HistoryStore, MAX_TIMELINES, Order, Page, Payloads, RemovedPeriod, Replay,
    ReplayFailure, ReplayRequest, Timeline,
};
use hookgate_process::clock::{Clock as _, SystemClock};
use uuid::Uuid;

use super::remote::RemoteHistory;
use crate::cli::ConfigFile;
use crate::cli::api::WHO_NOT_SUPPORTED;
use crate::cli::command_error::{CommandError, Result};
use crate::cli::operator::operator;

/// The methods are those of [`HistoryStore`].
pub(super) enum History {
    Local(Box<HistoryStore>),
    Remote(Box<RemoteHistory>),
}

impl History {
    /// Returns the name for an audit record, given the value of `--who`.
    pub fn operator(&self, operator_name: Option<&str>) -> Result<String> {
        match (self, operator_name) {
            (Self::Remote(_), Some(_)) => Err(CommandError::other(WHO_NOT_SUPPORTED)),
            _ => Ok(operator(operator_name)),
        }
    }

    /// Adds a change to the audit log. The API does that for its own.
    pub fn record(&self, file: &ConfigFile, record: &CommandRecord<'_>, err: &mut dyn Write) {
        if matches!(self, Self::Local(_)) {
            crate::cli::audit::record(&file.config, std::slice::from_ref(record), err);
        }
    }

    pub fn search(
        &mut self,
        filter: &Filter,
        order: Order,
        after: Option<Uuid>,
        limit: usize,
    ) -> Result<Page> {
        match self {
            Self::Local(store) => Ok(store.search(filter, order, after, limit)?),
            Self::Remote(api) => Ok(api.search(filter, order, (after, limit), false)?.0),
        }
    }

    /// Returns the oldest events with their payloads. The size of the bodies can end the page early.
    pub fn search_with_payloads(
        &mut self,
        filter: &Filter,
        after: Option<Uuid>,
        limit: usize,
    ) -> Result<(Page, Payloads)> {
        match self {
            Self::Local(store) => {
                let mut page = store.search(filter, Order::OldestFirst, after, limit)?;
                let payloads = store.payloads(&page.limit_to_batch())?;
                Ok((page, payloads))
            }
            Self::Remote(api) => {
                let (page, payloads, _) =
                    api.search(filter, Order::OldestFirst, (after, limit), true)?;
                Ok((page, payloads))
            }
        }
    }

    pub fn timelines(&mut self, id: &str, within: &Filter) -> Result<(Vec<Timeline>, usize)> {
        match self {
            Self::Local(store) => Ok(store.timelines(id, within, MAX_TIMELINES)?),
            Self::Remote(api) => api.timelines(id, within),
        }
    }

    /// Returns the gaps in a filter's period, and the part of it that is no longer kept.
    pub fn omissions(&mut self, filter: &Filter) -> Result<(Vec<Gap>, Option<RemovedPeriod>)> {
        match self {
            Self::Local(store) => Ok((
                store.gaps(filter.since.unwrap_or(0), filter.until.unwrap_or(u64::MAX))?,
                store.removed_period(filter)?,
            )),
            Self::Remote(api) => api.omissions(filter),
        }
    }

    pub fn erase(
        &mut self,
        id: Option<&str>,
        within: &Filter,
        is_dry_run: bool,
        progress: impl FnMut(u64),
    ) -> Result<u64> {
        match self {
            Self::Local(store) => {
                Ok(store.erase(id, within, is_dry_run, SystemClock.wall_ms(), progress)?)
            }
            Self::Remote(api) => api.erase(id, within, is_dry_run),
        }
    }

    pub fn create_replay(&mut self, request: &ReplayRequest) -> Result<u64> {
        match self {
            Self::Local(store) => Ok(store.create_replay(request, SystemClock.wall_ms())?),
            Self::Remote(api) => api.create_replay(request),
        }
    }

    pub fn replays(&mut self, tenant: Option<&str>, limit: u64) -> Result<Vec<Replay>> {
        match (self, tenant) {
            (Self::Local(store), None) => Ok(store.replays(limit)?),
            (Self::Local(store), Some(tenant)) => {
                Ok(store.tenant_replays(tenant, u64::MAX, limit)?)
            }
            (Self::Remote(api), _) => api.replays(tenant, limit),
        }
    }

    /// Returns a job, and up to `limit` of the events at which it has stopped.
    pub fn replay(&mut self, id: u64, limit: u64) -> Result<Option<(Replay, Vec<ReplayFailure>)>> {
        match self {
            Self::Local(store) => match store.replay(id)? {
                Some(job) if limit > 0 => Ok(Some((job, store.replay_failures(id, limit)?))),
                job => Ok(job.map(|job| (job, Vec::new()))),
            },
            Self::Remote(api) => api.replay(id, limit),
        }
    }

    pub fn cancel_replay(
        &mut self,
        id: u64,
        operator_name: Option<&str>,
    ) -> Result<Option<Replay>> {
        let actor = self.operator(operator_name)?;
        match self {
            Self::Local(store) => Ok(store.cancel_replay(id, &actor, SystemClock.wall_ms())?),
            Self::Remote(api) => api.cancel_replay(id),
        }
    }
}
