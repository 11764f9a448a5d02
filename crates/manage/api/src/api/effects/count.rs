//! Counts a tenant's events for a plan, within a time limit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hookgate_history::{Filter, MAX_PAGE, Order};
use tokio::time::timeout;

use crate::api::state::ApiState;
use crate::host::worker::{ParkedRequest, WorkerError};
use crate::operations::accounts::AccountPath;

/// How long a change waits for a store. After that, the number is unknown.
const STORE_TIMEOUT: Duration = Duration::from_secs(2);

/// The number at which counting stops. Unlike a time limit, it gives a dry run and its change the same result.
const MAX_COUNT: u64 = 1000;

#[derive(Clone, Copy)]
pub(super) enum Count {
    Exactly(u64),
    AtMost(u64),
    AtLeast(u64),
    Unknown,
}

impl Count {
    fn up_to_limit(count: u64) -> Self {
        if count < MAX_COUNT {
            Self::Exactly(count)
        } else {
            Self::AtLeast(MAX_COUNT)
        }
    }

    pub fn is_zero(self) -> bool {
        matches!(self, Self::Exactly(0) | Self::AtMost(0))
    }

    /// Returns a phrase such as `up to 2 events`.
    pub fn of(self, noun: &str) -> String {
        let (prefix, count) = match self {
            Self::Exactly(count) => ("", count),
            Self::AtMost(count) => ("up to ", count),
            Self::AtLeast(count) => ("at least ", count),
            Self::Unknown => return format!("an unknown number of {noun}s"),
        };
        format!(
            "{prefix}{count} {noun}{}",
            if count == 1 { "" } else { "s" }
        )
    }
}

pub(super) struct Counter<'a> {
    pub state: &'a Arc<ApiState>,
    pub tenant: &'a str,
}

impl Counter<'_> {
    /// Returns the number of waiting events by destination, unless the parking store cannot be read.
    pub async fn waiting(&self) -> Option<BTreeMap<String, u64>> {
        let counts = self.state.control.host.tenant_backlogs(self.tenant);
        timeout(STORE_TIMEOUT, counts).await.ok()?.ok()
    }

    /// Counts the parked events of one source, or of all.
    pub async fn parked(&self, source: Option<&str>) -> Count {
        self.parked_at(source, None).await
    }

    /// Like [`Self::parked`], at one destination or at all.
    pub async fn parked_at(&self, source: Option<&str>, destination: Option<&str>) -> Count {
        let mut request = ParkedRequest {
            tenant: self.tenant.to_owned(),
            source: source.map(str::to_owned),
            destinations: destination.map(|name| vec![name.to_owned()]),
            limit: usize::MAX,
            ..ParkedRequest::default()
        };
        let count = async {
            let mut count = 0;
            loop {
                let page = self
                    .state
                    .control
                    .host
                    .run_parked_request(request.clone())
                    .await?;
                count += page.items.iter().map(|key| key.count).sum::<u64>();
                if page.next.is_none() || count >= MAX_COUNT {
                    return Ok::<_, WorkerError>(Count::up_to_limit(count));
                }
                request.after = page.next;
            }
        };
        timeout(STORE_TIMEOUT, count)
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or(Count::Unknown)
    }

    /// Counts the events that the owner of `source` has for these accounts.
    pub async fn of_accounts(
        &self,
        source: &str,
        accounts: impl IntoIterator<Item = String>,
    ) -> Count {
        let (owner, name) = source.split_once('/').unwrap_or_default();
        let paths = accounts.into_iter().filter(|_| owner != self.tenant);
        let paths =
            paths.flat_map(|account| AccountPath::new(self.tenant.into(), (owner, name), account));
        self.in_history(paths.map(|path| path.originals_filter()).collect())
            .await
    }

    /// Counts the events that these filters select. A history that is off has none.
    pub async fn in_history(&self, filters: Vec<Filter>) -> Count {
        if self.state.control.host.history().1.is_none() {
            return Count::Exactly(0);
        }
        let deadline = Instant::now() + STORE_TIMEOUT;
        let count = self
            .state
            .run_with(&self.state.limits.history, move |control| {
                control.with_history(|store| {
                    let mut count = 0;
                    for filter in &filters {
                        let mut cursor = None;
                        while count < MAX_COUNT {
                            if Instant::now() >= deadline {
                                return Ok(Count::Unknown);
                            }
                            let page =
                                store.search(filter, Order::OldestFirst, cursor, MAX_PAGE)?;
                            count += page.events.len() as u64;
                            cursor = page.next;
                            if cursor.is_none() {
                                break;
                            }
                        }
                    }
                    Ok(Count::up_to_limit(count))
                })
            });
        timeout(STORE_TIMEOUT, count)
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or(Count::Unknown)
    }
}
