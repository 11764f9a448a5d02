//! Checks that the role can use the tables, and that the server keeps the commits that it acknowledges.

use std::sync::Arc;

use hookgate_interfaces::inspect::Finding;
use tokio_postgres::Row;

use crate::client::{Client, error_reason};

/// Returns the settings that decide whether a commit can fail or be lost. Subscribers of logical replication are not standbys.
/// Neon turns off the local safeguards, because its safekeepers store each commit.
const SERVER_SETTINGS_SQL: &str = "
    SELECT floor(extract(epoch FROM statement_timestamp()) * 1000)::bigint AS now,
        current_setting('fsync')::boolean OR is_neon AS fsync,
        current_setting('full_page_writes')::boolean OR is_neon AS full_page_writes,
        current_setting('autovacuum')::boolean AS autovacuum,
        EXISTS (
            SELECT FROM pg_stat_activity WHERE (datname = current_database() OR datname IS NULL)
                AND greatest(age(backend_xmin), age(backend_xid)) > 100000
            UNION ALL SELECT FROM pg_replication_slots WHERE age(xmin) > 100000
        ) AS is_vacuum_blocked,
        (current_setting('synchronous_standby_names') = '' OR current_setting('synchronous_commit') = 'local')
            AND EXISTS (
                SELECT FROM pg_stat_replication WHERE NOT EXISTS (
                    SELECT FROM pg_replication_slots WHERE active_pid = pid AND slot_type = 'logical'
                )
            ) AS is_asynchronous
    FROM coalesce(current_setting('neon.safekeepers', true) <> '', false) is_neon";

const QUEUE_TABLES: [&str; 6] = [
    "queue_messages",
    "queue_keys",
    "queue_counts",
    "queue_sent",
    "queue_identity",
    "claims",
];

pub(crate) async fn claim_findings(client: &Arc<Client>) -> Vec<Finding> {
    let settings = match server_settings(client, &["claims"], &["commit_durably"]).await {
        Ok(settings) => settings,
        Err(unusable) => return vec![unusable],
    };
    let loss_description = "claims, and a further delivery of such an event is then queued again";
    durability_findings(&settings, loss_description)
}

pub(crate) async fn queue_findings(client: &Arc<Client>) -> Vec<Finding> {
    let settings =
        match server_settings(client, &QUEUE_TABLES, &["commit_durably", "queue_%"]).await {
            Ok(settings) => settings,
            Err(unusable) => return vec![unusable],
        };
    let mut findings =
        durability_findings(&settings, "events whose senders have had a 2xx response");
    if !settings.get::<_, bool>("autovacuum") {
        let message = "PostgreSQL has `autovacuum = off`, so the queue's tables keep growing, and become slower";
        findings.push(Finding::warning(message).hint("set `autovacuum = on`"));
    }
    if settings.get("is_vacuum_blocked") {
        let message = "a transaction or replication slot is over 100,000 transactions old, so deleted messages cannot \
            be vacuumed, and receiving becomes slower";
        let hint =
            "find it by `backend_xmin` in pg_stat_activity, or by `xmin` in pg_replication_slots";
        findings.push(Finding::warning(message).hint(hint));
    }
    findings
}

async fn server_settings(
    client: &Arc<Client>,
    tables: &[&str],
    functions: &[&str],
) -> Result<Row, Finding> {
    let check_result = client.database.check(tables, functions).await;
    check_result.map_err(|failure| unusable_finding(&failure.to_string()))?;
    let rows = client.execute(SERVER_SETTINGS_SQL, Vec::new()).await;
    let row = rows
        .map_err(|error| unusable_finding(&error_reason(error)))?
        .pop();
    row.ok_or_else(|| unusable_finding("PostgreSQL did not return its settings"))
}

/// Warns of each setting with which the server can lose `loss`.
fn durability_findings(settings: &Row, loss: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for setting in ["fsync", "full_page_writes"] {
        if !settings.get::<_, bool>(setting) {
            let message = format!(
                "PostgreSQL has `{setting} = off`, so a crash of its machine can lose {loss}"
            );
            findings.push(Finding::warning(message).hint(format!("set `{setting} = on`")));
        }
    }
    if settings.get("is_asynchronous") {
        let message =
            format!("PostgreSQL does not wait for its standbys, so promoting one can lose {loss}");
        let hint = "set `synchronous_standby_names`, and do not use `synchronous_commit = local`";
        findings.push(Finding::warning(message).hint(hint));
    }
    findings
}

/// The error is temporary even if the schema is missing, so that a gateway can start before the migration has run.
fn unusable_finding(error: &str) -> Finding {
    let (message, hint) = error.rsplit_once("\nhint: ").unwrap_or((error, ""));
    Finding::error(message).hint(hint).mark_temporary()
}
