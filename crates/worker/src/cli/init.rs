//! `hookgate-worker init`: writes a commented configuration with one destination, and a new signing secret.

use std::io::Write;
use std::path::Path;

use data_encoding::BASE64;
use hookgate_config::starter;
use ring::rand::{SecureRandom as _, SystemRandom};
use zeroize::Zeroizing;

use super::source::GATEWAY_FILE;
use super::{CommandError, command_failure};
use crate::config::gateway;

const CONFIG_TEMPLATE: &str = include_str!("init/worker.toml.txt");

/// Writes the configuration and the secret, and prints the next steps. The queue settings come from the `hookgate.toml`
/// in the same directory.
pub(super) fn run(config: &Path, out: &mut dyn Write) -> Result<(), CommandError> {
    let mut key = Zeroizing::new([0; 32]);
    let fill_result = SystemRandom::new().fill(&mut *key);
    fill_result.map_err(|_| command_failure("the system's random number generator failed"))?;
    let mut secret = Zeroizing::new(String::from("whsec_"));
    BASE64.encode_append(&*key, &mut secret);
    let gateway_keys = gateway::queue_keys(&config.with_file_name(GATEWAY_FILE));
    let is_known = gateway_keys.is_some();
    let keys = gateway_keys
        .unwrap_or_else(gateway::default_queue_keys)
        .into_iter();
    let lines = keys.map(|(key, value)| format!("{key} = {}", toml::Value::String(value)));
    let text = CONFIG_TEMPLATE.replace("{queue}", &lines.collect::<Vec<_>>().join("\n"));
    let tenant = gateway::only_tenant(&config.with_file_name(GATEWAY_FILE));
    let text = text.replace(
        "{tenant}",
        &toml::Value::String(tenant.unwrap_or_else(|| "*".into())).to_string(),
    );
    let text =
        text + &gateway::history_section(&config.with_file_name(GATEWAY_FILE)).unwrap_or_default();
    let text =
        text + &gateway::payloads_section(&config.with_file_name(GATEWAY_FILE)).unwrap_or_default();
    for file in starter::write(config, &text, &[("app.key", &secret)]).map_err(command_failure)? {
        writeln!(out, "{file}").map_err(command_failure)?;
    }
    let queue = if is_known {
        String::new()
    } else {
        format!(
            "set your queue in [queue] (no {GATEWAY_FILE} in the same directory has a queue to consume), and\n  "
        )
    };
    writeln!(
        out,
        "\nNext:\n  {queue}set `url` in [destinations.app] to your application's URL, then run\n  \
         hookgate-worker check && hookgate-worker run"
    )
    .map_err(command_failure)
}

#[cfg(test)]
mod tests {
    use hookgate_delivery::backoff::{Backoff, MAX_AGE};
    use hookgate_delivery::destination::Deliver as _;
    use hookgate_engine::limits::Limits;

    /// The engine's outage tests assume these settings.
    #[tokio::test]
    async fn the_written_configuration_has_the_default_retry_policy() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("worker.toml");
        super::run(&path, &mut Vec::new()).unwrap();
        std::fs::write(directory.path().join("worker.key"), "an-access-secret").unwrap();
        let worker = crate::config::load_worker(&path).unwrap().settings.plan;
        assert_eq!(worker.routing.backoff, Backoff::default());
        assert_eq!(worker.limits, Limits::default());
        assert_eq!(
            worker
                .routing
                .get("app")
                .unwrap()
                .destination
                .call
                .max_age(),
            Some(MAX_AGE)
        );
    }
}
