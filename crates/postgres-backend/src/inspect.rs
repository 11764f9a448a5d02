//! Checks that the role can use the table, and that the server keeps the commits that it acknowledges.

use std::sync::Arc;

use hookgate_backend::inspect::Finding;

use crate::client::Client;
use crate::statements::SERVER_SETTINGS;

const CONSEQUENCE: &str = "and a further delivery of such an event is then queued again";

pub(crate) async fn findings(client: &Arc<Client>) -> Vec<Finding> {
    if let Err(failure) = client.database.check(&["claims"]).await {
        return vec![unusable(&failure.to_string())];
    }
    let rows = match client.execute(SERVER_SETTINGS, Vec::new()).await {
        Ok(rows) => rows,
        Err(error) => return vec![unusable(&error.to_string())],
    };
    let is_set = |column: &str| rows.iter().all(|row| row.get(column));
    let mut findings = Vec::new();
    for setting in ["fsync", "full_page_writes"] {
        if !is_set(setting) {
            let message = format!(
                "PostgreSQL has `{setting} = off`, so a crash of its machine can lose claims, {CONSEQUENCE}"
            );
            findings.push(Finding::warning(message).hint(format!("set `{setting} = on`")));
        }
    }
    if is_set("is_asynchronous") {
        let message = format!(
            "PostgreSQL does not wait for its standbys, so promoting one can lose claims, {CONSEQUENCE}"
        );
        findings.push(
            Finding::warning(message).hint(
                "set `synchronous_standby_names`, and do not use `synchronous_commit = local`",
            ),
        );
    }
    if is_set("is_isolation_strict") {
        let message = "the role's default isolation level is stricter than READ COMMITTED, so concurrent claims \
            can fail, and their senders get 503";
        findings
            .push(Finding::warning(message).hint(
                "run `ALTER ROLE NAME SET default_transaction_isolation = 'read committed'`",
            ));
    }
    findings
}

/// The error is temporary even if the schema is missing, so that a gateway can start before the migration has run.
fn unusable(error: &str) -> Finding {
    let (message, hint) = error.rsplit_once("\nhint: ").unwrap_or((error, ""));
    Finding::error(message).hint(hint).passing()
}
