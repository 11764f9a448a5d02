//! The interfaces through which commands find a worker's parking store and admin listener.

use std::sync::Arc;

use clap::Args;
use hookgate_backlog::command::rerouting::TenantRules;
use hookgate_backlog::command::{Audit, Command, DetailedReport, Row, SkipUnit};
use hookgate_history::HistorySettings;
use hookgate_net::proxy::Proxy;
use hookgate_parking::any::ParkingSettings;

use super::CommandError;
use crate::admin::AdminEndpoint;

/// A parking store that another machine operates. The methods block.
pub trait RemoteParking: Send + Sync {
    /// Runs a command on one page of keys. The report's `next` need not be a key. `plan` is that of the page's dry run.
    fn page(
        &self,
        command: &Command,
        destination: Option<&str>,
        unit: SkipUnit,
        plan: Option<&str>,
    ) -> Result<DetailedReport, CommandError>;

    /// Returns the newest audit records.
    fn audit(&self, limit: usize) -> Result<Vec<Audit>, CommandError>;
}

/// The arguments with which a command finds a worker's parking store and admin listener.
pub trait WorkerLocator: Args + Sync {
    /// Returns the parking store of a remote fleet, if the arguments ask for one.
    fn remote_parking(&self) -> Result<Option<Arc<dyn RemoteParking>>, CommandError> {
        Ok(None)
    }

    /// Returns the location of the parking store, and `aws.proxy`.
    fn parking(&self) -> Result<(ParkingSettings, Option<Proxy>), CommandError>;

    /// Returns how to reach the running worker.
    fn endpoint(&self) -> Result<AdminEndpoint, CommandError>;

    /// Returns the settings of the history, if there is one.
    fn history(&self) -> Result<Option<HistorySettings>, CommandError>;

    /// Returns the names of the configured destinations, or `None` if they cannot be read.
    fn destination_names(&self) -> Option<Vec<String>>;

    /// Returns the routes with which the workers would retry events, unless one handler takes all events.
    fn retry_rules(&self) -> Option<TenantRules>;

    /// Is called after a command has changed these parked keys.
    fn record(&self, _command: &Command, _keys: &[Row], _err: &mut dyn std::io::Write) {}
}
