//! Implements [`Plugin`] for a WebAssembly component, by combining the sandbox with mismatch diagnosis and samples.

use std::sync::Arc;

use crate::delivery::Delivery;
use crate::host::CallState;
use crate::mismatch::diagnose;
use crate::{
    CallResult, Explanation, Manifest, Plugin, PluginFault, SourceSetup, TrialResult, WasmPlugin,
    sample,
};

impl Plugin for WasmPlugin {
    fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    fn handle(
        &self,
        delivery: &Arc<Delivery>,
        setup: &Arc<SourceSetup>,
    ) -> Result<CallResult, PluginFault> {
        let call = CallState::new(Arc::clone(delivery), Arc::clone(setup), &self.limits);
        self.call(call).map(|(handled, _)| handled)
    }

    fn explain(
        &self,
        delivery: &Arc<Delivery>,
        setup: &Arc<SourceSetup>,
        fuel: u64,
    ) -> Explanation {
        let rehearse = || Some(self.dry_run(delivery, setup).ok()?.1);
        diagnose::explain(delivery, setup, fuel, rehearse)
    }

    fn run_trial(&self, setup: &Arc<SourceSetup>) -> TrialResult {
        sample::run_trial(self, setup)
    }
}
