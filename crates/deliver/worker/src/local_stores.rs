//! Warns of stores on one machine that other processes would need too.

use hookgate_config::problem::{KeyPath, Problem};

/// The stores that a process keeps in directories.
#[derive(Debug, Clone, Copy)]
pub struct LocalStores {
    /// Whether the parking store is a file.
    pub parking: bool,
    /// Whether the history is a directory.
    pub history: bool,
    /// Whether the payload store is a directory.
    pub payloads: bool,
}

impl LocalStores {
    /// Returns the warning for `limits.scope = "fleet"` with a parking store that only one process can use.
    pub fn unshared_rates() -> Problem {
        Problem::warning(
            KeyPath::new(&["limits", "scope"]),
            "each process applies the whole of every rate, because processes find each other only through a shared parking store",
        )
        .hint("set `parking.table` or `parking.database`")
    }

    /// Returns the warning for a worker that has several tenants and a parking file, but no gateway in its process.
    pub fn missing_disk_shares() -> Problem {
        Problem::warning(
            KeyPath::new(&["parking"]),
            "one tenant can fill the disk of the parking file and delay all others, because no gateway can measure the file, \
             and a separate worker cannot skip one tenant's messages",
        )
        .hint("run one `hookgate serve` without `--role`, or set `parking.table` or `parking.database` and `limits.max_stored`")
    }

    /// Returns a warning for each of the stores, for a process whose queue is shared.
    pub fn warnings(self) -> Vec<Problem> {
        let warning = |section, store, consequence, setting| {
            let message =
                format!("the {store} is on this machine, but the queue is shared: {consequence}");
            Problem::warning(KeyPath::new(&[section]), message)
                .hint(format!("for several machines, set {setting}"))
        };
        let mut warnings = Vec::new();
        if self.parking {
            warnings.push(warning(
                "parking",
                "parking store",
                "a second worker would reorder events, and waiting events are lost with this disk",
                "`parking.table` or `parking.database`",
            ));
        }
        if self.history {
            warnings.push(warning(
                "history",
                "history",
                "it lacks the records of other machines",
                "`history.database`",
            ));
        }
        if self.payloads {
            warnings.push(warning(
                "payloads",
                "payload directory",
                "other machines cannot read its large and spilled events",
                "`payloads.url`, or mount the same directory on all of them",
            ));
        }
        warnings
    }
}
