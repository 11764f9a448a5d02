//! Reads and changes the SQS queue of a tenant. `docs/design/backlog-protocol.md` describes how a move keeps the order.

use axum::http::StatusCode;
use hookgate_config::problem::{KeyPath, Problem};
use hookgate_config::schema::api::Timestamp;
use hookgate_config::schema::{QueueAssignment, QueuePeriod};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Control;
use super::call::{Call, ManagedBy, Outcome, etag};
use super::tenants::{Edit, system_actor};
use crate::host::QueueChoices;
use crate::model::document::TenantDocument;
use crate::problem::{ApiError, ApiResult, Finding};
use crate::store::audit::AuditRecord;

/// The queue to which a tenant's events are sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct QueueSettings {
    /// The name of a separate queue. Without it, the tenant uses the shared queue.
    pub name: Option<String>,
}

/// A move between two queues that has not finished.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct QueueMove {
    /// The name of the previous queue. Missing for the shared queue.
    pub from: Option<String>,
    /// The time from which events are sent to the new queue. They wait until the previous queue has no earlier ones.
    pub switches_at: Timestamp,
}

/// The SQS queue of a tenant.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct TenantQueue {
    /// The tenant's queue.
    pub settings: QueueSettings,
    /// Set until a move has finished.
    pub moving: Option<QueueMove>,
    /// The names of the separate queues.
    pub separate_queues: Vec<String>,
    /// The problems with the assignment.
    pub warnings: Vec<Finding>,
}

/// Returns the tenant's latest period, even if it has never been assigned.
fn current_period(document: &TenantDocument, choices: &QueueChoices) -> QueuePeriod {
    let initial_period = || QueuePeriod {
        queue: choices.in_file.clone(),
        since: 0,
    };
    (document.queue.as_ref()).map_or_else(initial_period, |queue| queue.current.clone())
}

fn previous_period(document: &TenantDocument) -> Option<&QueuePeriod> {
    document.queue.as_ref()?.previous.as_ref()
}

fn queue_outcome(
    document: &TenantDocument,
    choices: QueueChoices,
    by: ManagedBy,
) -> Outcome<TenantQueue> {
    let current = current_period(document, &choices);
    let name_path = || KeyPath::new(&["name"]);
    let mut warnings = Vec::new();
    if let Some(name) = current
        .queue
        .as_ref()
        .filter(|name| !choices.separate.contains(name))
    {
        let message = format!("the queue `{name}` is not configured, so the shared queue is used");
        warnings.push(
            Problem::warning(name_path(), message).hint("add it again, or choose another queue"),
        );
    }
    if choices.in_file.is_some() && choices.in_file != current.queue {
        let message =
            "the configuration file assigns the tenant to another queue, which has no effect";
        warnings.push(
            Problem::warning(name_path(), message).hint("remove the tenant from `tenants` there"),
        );
    }
    if !choices.has_worker && previous_period(document).is_some() {
        let message = "this configuration has no worker, so events in the new queue can overtake those in the previous one";
        let hint = "let your consumers finish the messages that have a lower `queue_epoch` first";
        warnings.push(Problem::warning(name_path(), message).hint(hint));
    }
    let queue = TenantQueue {
        moving: previous_period(document).map(|previous| QueueMove {
            from: previous.queue.clone(),
            switches_at: Timestamp(current.since),
        }),
        settings: QueueSettings {
            name: current.queue,
        },
        separate_queues: choices.separate,
        warnings: warnings.into_iter().map(Finding::from).collect(),
    };
    Outcome {
        etag: etag(&queue.settings),
        ..Outcome::new(queue, by)
    }
}

fn unknown_queue_error(choices: &QueueChoices) -> ApiError {
    let hint = if choices.separate.is_empty() {
        "add [queue.sqs.separate.NAME] to the configuration, and restart the workers and then the gateways".to_owned()
    } else {
        format!("the separate queues are: {}", choices.separate.join(", "))
    };
    let problem = Problem::error(KeyPath::new(&["name"]), "there is no such separate queue");
    ApiError::Rejected(
        StatusCode::UNPROCESSABLE_ENTITY,
        vec![problem.hint(hint).into()],
    )
}

fn move_in_progress_error() -> ApiError {
    ApiError::conflict(
        "the tenant is still moving from its previous queue\nhint: try again when its queue no longer has `moving`",
    )
}

impl Control {
    pub fn get_queue(&self, tenant: &str) -> ApiResult<Outcome<TenantQueue>> {
        let (document, managed_by) = self.document(tenant)?;
        Ok(queue_outcome(
            &document,
            self.host.queues(tenant),
            managed_by,
        ))
    }

    /// Applies `change` to a tenant whose current period it gets, and records `action` in the audit log.
    fn edit_queue(
        &self,
        call: &Call,
        (tenant, action): (&str, &str),
        change: impl Fn(&mut TenantDocument, QueuePeriod, &QueueChoices) -> ApiResult<()>,
    ) -> ApiResult<Outcome<TenantQueue>> {
        self.edit(call, tenant, |document| {
            let choices = self.host.queues(tenant);
            let current = current_period(document, &choices);
            let name = current.queue.clone();
            call.check(Some(&QueueSettings { name }))?;
            change(document, current, &choices)?;
            let audit_object = format!("tenants/{tenant}/queue");
            Ok(Edit {
                outcome: queue_outcome(document, choices, ManagedBy::Api),
                audit: AuditRecord {
                    fields: vec!["name".into()],
                    ..self.audit(&call.actor, action, Some(tenant), audit_object)
                },
                checked: None,
            })
        })
    }

    /// Starts a move, unless the tenant already has the queue.
    pub fn put_queue(
        &self,
        call: &Call,
        tenant: &str,
        QueueSettings { name }: &QueueSettings,
    ) -> ApiResult<Outcome<TenantQueue>> {
        self.edit_queue(call, (tenant, "update"), |document, mut before, choices| {
            if name
                .as_ref()
                .is_some_and(|name| !choices.separate.contains(name))
            {
                return Err(unknown_queue_error(choices));
            }
            if *name == before.queue {
                return Ok(());
            }
            if previous_period(document).is_some() {
                return Err(move_in_progress_error());
            }
            // The gateways have used the shared queue instead of one that they do not know.
            before
                .queue
                .take_if(|name| !choices.separate.contains(name));
            let previous = (*name != before.queue).then(|| before.clone());
            let since = match previous {
                Some(_) => {
                    (self.clock.wall_ms() + QueueAssignment::SWITCH_DELAY).max(before.since + 1)
                }
                None => before.since,
            };
            let queue = name.clone();
            let current = QueuePeriod { queue, since };
            document.queue = Some(QueueAssignment { current, previous });
            Ok(())
        })
    }

    /// Removes the record of a tenant's moves.
    pub fn delete_queue(&self, call: &Call, tenant: &str) -> ApiResult<Outcome<TenantQueue>> {
        self.edit_queue(call, (tenant, "delete"), |document, current, choices| {
            if previous_period(document).is_some() {
                return Err(move_in_progress_error());
            }
            if current.queue != choices.in_file {
                return Err(ApiError::conflict(
                    "this would change the tenant's queue without keeping its order\n\
                     hint: first move it to the queue that the configuration file gives it",
                ));
            }
            document.queue = None;
            Ok(())
        })
    }

    /// Records that the move with this epoch has finished.
    pub fn finish_move(&self, tenant: &str, epoch: u64) -> ApiResult<()> {
        let call = Call {
            actor: system_actor(),
            if_match: None,
            if_none_match: None,
            is_dry_run: false,
            plan: None,
            draft: None,
        };
        let edit_result = self.edit_queue(&call, (tenant, "finish"), |document, _, _| {
            if let Some(queue) = document
                .queue
                .as_mut()
                .filter(|queue| queue.current.since == epoch)
            {
                queue.previous = None;
            }
            Ok(())
        });
        edit_result.map(drop)
    }
}
