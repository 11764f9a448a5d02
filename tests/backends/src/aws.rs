//! Runs an AWS emulator (ministack) as a process on a free port.
//!
//! The emulator treats a twelve-digit access key as an account id and isolates accounts from each other, so tests can
//! share one process.

use crate::process::{Process, StartError, free_port};

const INSTALL_HINT: &str = "or: pip install ministack, in the virtual environment target/venv";

/// Starts ministack with a longer listen backlog. Its default of 100 overflows when several tests connect at once, and
/// the kernel repeats a dropped connection attempt only after the gateway's connect timeout.
const LAUNCHER: &str = "from hypercorn.config import Config; Config.backlog = 4096; \
    from ministack.app import main; main()";

/// A running AWS emulator.
#[derive(Debug)]
pub struct Aws {
    process: Process,
    port: u16,
}

impl Aws {
    /// Starts the emulator on a free port.
    pub fn start() -> Result<Self, StartError> {
        let system = |reason| StartError::System {
            program: "ministack".into(),
            reason,
        };
        let port = free_port().map_err(system)?;
        let program = crate::venv_program("ministack").ok_or_else(|| StartError::Missing {
            program: "ministack".into(),
            by_hand: INSTALL_HINT,
        })?;
        let arguments = [
            format!("GATEWAY_PORT={port}"),
            "BIND_HOST=127.0.0.1".into(),
            "MINISTACK_HOST=127.0.0.1".into(),
            "SERVICES=dynamodb,sqs,s3,secretsmanager,ssm".into(),
            // By default, the emulator also connects to a Docker daemon, and opens fixed ports for SFTP and MQTT.
            "DOCKER_HOST=unix:///dev/null".into(),
            "SFTP_ENABLED=0".into(),
            "IOT_MTLS_ENABLED=0".into(),
            program.with_file_name("python").display().to_string(),
            "-c".into(),
            LAUNCHER.into(),
        ];
        let process = Process::start("env", &arguments, INSTALL_HINT)?;
        process.wait_for_output("Running on")?;
        Ok(Self { process, port })
    }

    /// Returns the emulator's endpoint URL.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns the emulator's port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the emulator's process, so that a test can suspend and resume it.
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Returns a random new account id, which is also the account's access key.
    pub fn account() -> String {
        format!("{:012}", fastrand::u64(1..1_000_000_000_000))
    }
}
