//! The keys under which the worker keeps its own state in the parking store.
//!
//! That state shares the tables of progress records and backlogs.

const DESTINATION_INCIDENT_PREFIX: &str = "(destination)";

/// A reserved key. Its encoding is part of the stored format.
#[derive(Debug, Clone, Copy)]
pub enum ReservedKey<'a> {
    /// The progress record of a held event, by position and idempotency key. It outlasts the record of the event's message.
    HeldProgress(&'a str, &'a str),
    /// The record of an event's sent items, by replay job (if any), destination and idempotency key.
    SentItems(Option<u64>, &'a str, &'a str),
    /// The record of an event's skipped items, by destination and idempotency key. A worker's progress cannot overwrite it.
    SkippedItems(&'a str, &'a str),
    /// The destination whose backlog holds the events of this tenant while it is paused or unknown.
    HeldBacklog(&'a str),
    /// The destination whose key records are incidents.
    Incidents,
    /// The ordering key of this destination's incident.
    DestinationIncident(&'a str),
    /// The ordering key of a source's incident, by tenant and source.
    SourceIncident(&'a str, &'a str),
    /// The ordering key of a limit's incident, by tenant and limit.
    LimitIncident(&'a str, &'a str),
    /// The ordering key of the notification that a source has fallen silent, by tenant, source and the silence's start.
    SilenceStart(&'a str, &'a str, u64),
    /// The ordering key of the notification that a silent source has recovered.
    SilenceEnd(&'a str, &'a str, u64),
    /// The destination whose key records have the time of each watched source's latest event. The key is `TENANT/SOURCE`.
    SourceActivity,
    /// The destination whose key records have the state of each source's recovery. The key is `TENANT/SOURCE`.
    SourceRecovery,
}

impl ReservedKey<'_> {
    /// Returns the stored text.
    pub fn encode(self) -> String {
        match self {
            Self::HeldProgress(position, event) => format!("held:{position}:{event}"),
            Self::SentItems(job, to, event) => format!("items:{}:{to}:{event}", job.unwrap_or(0)),
            Self::SkippedItems(to, event) => format!("items:skipped:{to}:{event}"),
            Self::HeldBacklog(tenant) => format!("{tenant}/(held)"),
            Self::Incidents => "(incidents)".to_owned(),
            Self::DestinationIncident(name) => format!("{DESTINATION_INCIDENT_PREFIX}{name}"),
            Self::SourceIncident(tenant, source) => format!("(source){tenant}/{source}"),
            Self::LimitIncident(tenant, limit) => {
                format!("(limit){tenant}/{limit}")
            }
            Self::SilenceStart(tenant, source, since) => {
                format!("(silence-start){tenant}/{source}/{since}")
            }
            Self::SilenceEnd(tenant, source, since) => {
                format!("(silence-end){tenant}/{source}/{since}")
            }
            Self::SourceActivity => "(source-activity)".to_owned(),
            Self::SourceRecovery => "(source-recovery)".to_owned(),
        }
    }

    /// Returns the name in an encoded [`Self::DestinationIncident`].
    pub fn incident_destination(key: &str) -> Option<&str> {
        key.strip_prefix(DESTINATION_INCIDENT_PREFIX)
    }
}
