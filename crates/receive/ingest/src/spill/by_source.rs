//! Sums the spilled events of each source.

use std::collections::HashMap;

use hookgate_message::Name;

use super::SpillIndex;

/// The spilled events of one source.
#[derive(Debug, Clone, Copy)]
pub struct SourceSpill {
    /// Their number.
    pub events: u64,
    /// The arrival of the oldest, in milliseconds since the Unix epoch.
    pub since: u64,
}

impl SpillIndex {
    /// Returns the spill of each source that has one, by its tenant and its name.
    pub fn by_source(&self) -> HashMap<(Name, Name), SourceSpill> {
        let mut sources = HashMap::new();
        for (lane, spill) in &self.state().lanes {
            let Some((oldest, _)) = spill.entries.values().next() else {
                continue;
            };
            let since = oldest.received_at();
            let total = sources
                .entry((lane.tenant.clone(), lane.source.clone()))
                .or_insert(SourceSpill { events: 0, since });
            total.events += spill.entries.len() as u64;
            total.since = total.since.min(since);
        }
        sources
    }
}
