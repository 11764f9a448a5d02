//! The options of a command that destroys or reroutes events. Its dry run prints a plan, which the real command can name.

use std::io::Write;

use hookgate_backlog::command::report::fingerprint;

/// The id of a plan that affects no events.
const EMPTY_PLAN: &str = "none";

/// The error of a command whose plan no longer holds.
pub const PLAN_CHANGED: &str = "the change was rejected, because its effect on events is not that of the plan\nhint: `--dry-run` shows the current effect and its plan";

/// `--dry-run` and `--plan`.
#[derive(Debug, Default, clap::Args)]
pub struct PlanArgs {
    /// Print what would be done, and the id of that plan, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Change nothing unless the effect on events is still that of this plan. `none` allows no such effect
    #[arg(long, value_name = "ID", conflicts_with = "dry_run")]
    pub plan: Option<String>,
}

/// Returns the id of the plan that consists of these effects.
pub fn plan_id(effects: &[String]) -> String {
    if effects.is_empty() {
        EMPTY_PLAN.into()
    } else {
        fingerprint(&effects)
    }
}

impl PlanArgs {
    /// Fails if the command line names another plan than `id`.
    pub fn check(&self, id: &str) -> Result<(), &'static str> {
        match &self.plan {
            Some(plan) if plan != id => Err(PLAN_CHANGED),
            _ => Ok(()),
        }
    }

    /// After a dry run that has found an effect, says how to apply it.
    pub fn print_hint(&self, id: Option<&str>, err: &mut dyn Write) {
        if let Some(id) = id.filter(|id| self.dry_run && *id != EMPTY_PLAN) {
            let _ = writeln!(
                err,
                "hint: to do exactly this, replace `--dry-run` with `--plan {id}`"
            );
        }
    }
}
