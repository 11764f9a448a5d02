//! Tries each command that the store uses. Redis does not always name the command that it has denied within a script.

use hookgate_interfaces::store::StoreError;

use super::RedisStore;
use super::connection::RedisRequest;
use super::error::{CallError, CallErrorKind};

impl RedisStore {
    /// Returns each command's result for a key that no event has. Stops at any error other than a denial.
    pub async fn probe_commands(&self) -> Vec<(&'static str, Result<(), StoreError>)> {
        let key = &*format!("{}~check", self.settings.key_prefix);
        let script = "return 0";
        let hash = redis::Script::new(script);
        let commands: [(_, &[_]); _] = [
            ("EVAL", &[script, "1", key]),
            ("EVALSHA", &[hash.get_hash(), "1", key]),
            ("TIME", &[]),
            ("HSET", &[key, "check", "1"]),
            ("HGET", &[key, "check"]),
            ("HMGET", &[key, "check"]),
            ("HGETALL", &[key]),
            ("HDEL", &[key, "check"]),
            ("PEXPIREAT", &[key, "1"]),
            ("DEL", &[key]),
        ];
        let wait = self.replica_wait().map(|_| ("WAIT", &["0", "1"][..]));
        let mut results = Vec::new();
        for (name, arguments) in commands.into_iter().chain(wait) {
            let mut command = redis::cmd(name);
            command.arg(arguments);
            let request = RedisRequest {
                command,
                wait: None,
            };
            let result = match self.route.call(key, &request).await {
                // EVAL has been denied, so the server lacks the script.
                Err(CallError {
                    kind: CallErrorKind::NoScript,
                    ..
                })
                | Ok(_) => Ok(()),
                Err(error) => Err(StoreError::from(error)),
            };
            let is_unusable = result
                .as_ref()
                .is_err_and(|error| !error.to_string().contains("NOPERM"));
            results.push((name, result));
            if is_unusable {
                break;
            }
        }
        results
    }
}
