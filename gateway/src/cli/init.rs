//! `hookgate init`: creates a commented configuration file with one source, and new secrets in the same directory.

use std::io::Write;
use std::path::Path;

use hookgate_config::starter::{self, FileOutcome};

use super::{FAILED, OK};
use crate::http::sqs::access_secret::new_secret;

const TEXT: &str = include_str!("init/hookgate.toml.txt");

/// Writes the files and prints the commands to run next.
pub(super) fn run(config: &Path, out: &mut dyn Write, err: &mut dyn Write) -> u8 {
    let made = match write(config) {
        Ok(made) => made,
        Err(error) => {
            let _ = writeln!(err, "error: {error}");
            return FAILED;
        }
    };
    for file in made {
        let _ = writeln!(out, "{file}");
    }
    let named = match config == Path::new("hookgate.toml") {
        true => "",
        false => " (pass the same `--config` to each command)",
    };
    let _ = writeln!(
        out,
        "\nNext{named}:\n  \
         hookgate serve &              receives deliveries at http://127.0.0.1:8080/in/acme/github\n  \
         hookgate send acme/github     sends a test event, signed as GitHub would sign it\n  \
         hookgate events list          shows the event in the queue"
    );
    OK
}

fn write(config: &Path) -> Result<Vec<FileOutcome>, String> {
    let secrets = new_secret().zip(new_secret());
    let (github, worker) = secrets.ok_or("the system's random number generator failed")?;
    let secrets = [("github.key", github.as_str()), ("worker.key", &worker)];
    starter::write(config, TEXT, &secrets)
}
