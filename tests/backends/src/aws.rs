//! The stand-in for AWS: one process on a free port. Accounts do not see each other, and an
//! access key of twelve digits is an account, so that tests share it without meeting.

use crate::process::{Process, StartError, free_port};

const BY_HAND: &str = "or: pip install ministack, in the virtual environment target/venv";

/// Starts ministack with a longer listen backlog. Its default of 100 overflows when several tests connect at once, and
/// the kernel repeats a dropped connection attempt only after the gateway's connect timeout.
const LAUNCHER: &str = "from hypercorn.config import Config; Config.backlog = 4096; \
    from ministack.app import main; main()";

/// A running stand-in.
#[derive(Debug)]
pub struct Aws {
    process: Process,
    port: u16,
}

impl Aws {
    /// Starts one.
    pub fn start() -> Result<Self, StartError> {
        let system = |reason| StartError::System {
            program: "ministack".into(),
            reason,
        };
        let port = free_port().map_err(system)?;
        let program = crate::in_venv("ministack").ok_or_else(|| StartError::Missing {
            program: "ministack".into(),
            by_hand: BY_HAND,
        })?;
        let arguments = [
            format!("GATEWAY_PORT={port}"),
            "BIND_HOST=127.0.0.1".into(),
            "MINISTACK_HOST=127.0.0.1".into(),
            "SERVICES=dynamodb,sqs,s3,secretsmanager,ssm".into(),
            program.with_file_name("python").display().to_string(),
            "-c".into(),
            LAUNCHER.into(),
        ];
        let process = Process::start("env", &arguments, BY_HAND)?;
        process.says("Running on")?;
        Ok(Self { process, port })
    }

    /// Returns where it is.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns its port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the process, to be stopped and continued.
    pub fn process(&self) -> &Process {
        &self.process
    }

    /// Returns an account that nobody has used: the access key that stands for it.
    pub fn account() -> String {
        format!("{:012}", fastrand::u64(1..1_000_000_000_000))
    }
}
