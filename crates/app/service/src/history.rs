//! Applies `[history]` at startup and at reloads. A problem with the history never stops either.

use hookgate_config_file::LoadedConfig;
use hookgate_config_file::aws_environment::AwsEnvironment;
use hookgate_history::Recorder;
use hookgate_telemetry::target;

/// Passes the settings to the recorder. If the secrets of its database are unusable, the previous settings stay active.
pub(super) fn configure(recorder: &Recorder, loaded: &LoadedConfig, fetched: &AwsEnvironment) {
    recorder.set_file_retentions(loaded.settings.tenant_retentions.iter().cloned().collect());
    match loaded.history(fetched) {
        Ok(settings) => recorder.configure(settings),
        Err(problems) => {
            tracing::error!(target: target::SERVE, "the settings of the history cannot be used\n{problems}");
            if !recorder.is_enabled() {
                recorder.configure(loaded.settings.worker.sections.unavailable_history());
            }
        }
    }
}
