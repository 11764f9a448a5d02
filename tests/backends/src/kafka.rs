//! Runs librdkafka's mock Kafka cluster with three brokers, and reads its records with kcat.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::process::{Process, StartError, free_port, is_installed};

/// The cluster's topic, which has four partitions.
pub const TOPIC: &str = "events";
/// The user of a secure cluster. SCRAM must escape two of its characters.
pub const USER: &str = "cn=ann,ops";
/// The password of [`USER`].
pub const PASSWORD: &str = "a pässword of the broker";

const INSTALL_HINT: &str = "or: apt-get install kcat python3 openssl";

/// A running mock cluster.
#[derive(Debug)]
pub struct Kafka {
    process: Process,
    port: u16,
    control_port: u16,
    mechanism: &'static str,
}

impl Kafka {
    /// Starts a cluster without TLS or SASL.
    pub fn start() -> Result<Self, StartError> {
        Self::start_secure("")
    }

    /// Starts a cluster that requires TLS, a client certificate and a SASL mechanism such as `SCRAM-SHA-512`.
    pub fn start_secure(mechanism: &'static str) -> Result<Self, StartError> {
        if !is_installed("kcat") {
            return Err(StartError::Missing {
                program: "kcat".into(),
                by_hand: INSTALL_HINT,
            });
        }
        let mut port = 0;
        let mut control_port = 0;
        let process = Process::start_with("python3", INSTALL_HINT, |directory| {
            (port, control_port) = (free_port()?, free_port()?);
            std::fs::write(
                directory.join("cluster.py"),
                include_str!("kafka/cluster.py"),
            )?;
            let port = port.to_string();
            let control_port = control_port.to_string();
            Ok([
                "cluster.py",
                &port,
                &control_port,
                TOPIC,
                mechanism,
                USER,
                PASSWORD,
            ]
            .map(str::to_owned)
            .into())
        })?;
        process.wait_for_output("the cluster is ready")?;
        Ok(Self {
            process,
            port,
            control_port,
            mechanism,
        })
    }

    /// Returns the address of broker 1.
    pub fn broker(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the path of the self-signed certificate that a secure cluster presents, and expects from its clients.
    pub fn certificate(&self) -> PathBuf {
        self.process.directory().join("certificate.pem")
    }

    /// Returns the path of the certificate's private key.
    pub fn key(&self) -> PathBuf {
        self.process.directory().join("key.pem")
    }

    /// Injects a fault, and waits until it applies. `Cluster.control` in `kafka/cluster.py` lists the commands.
    pub fn control(&self, command: &str) -> io::Result<()> {
        let mut socket = TcpStream::connect(("127.0.0.1", self.control_port))?;
        writeln!(socket, "{command}")?;
        socket
            .read_exact(&mut [0])
            .map_err(|_| io::Error::other(self.process.output_lines().join("\n")))
    }

    /// Returns all records in a format of `kcat -f`, after checking their checksums.
    pub fn records(&self, format: &str) -> io::Result<Vec<String>> {
        let format = format!("-f{format}\n");
        let output = self.kcat(
            &[
                "-C",
                "-e",
                "-o0",
                "-Xcheck.crcs=true",
                "-Xfetch.wait.max.ms=10",
                &format,
            ],
            "",
        )?;
        Ok(output.lines().map(str::to_owned).collect())
    }

    /// Runs kcat on the topic, with the cluster's TLS and SASL settings.
    pub fn kcat(&self, arguments: &[&str], input: &str) -> io::Result<String> {
        let mut command = Command::new("timeout");
        command
            .args([
                "30",
                "kcat",
                "-F/dev/null",
                "-b",
                &self.broker(),
                "-t",
                TOPIC,
            ])
            .args(arguments);
        if !self.mechanism.is_empty() {
            command.current_dir(self.process.directory()).args([
                "-Xsecurity.protocol=sasl_ssl",
                "-Xssl.ca.location=certificate.pem",
                "-Xssl.certificate.location=certificate.pem",
                "-Xssl.key.location=key.pem",
                &format!("-Xsasl.mechanism={}", self.mechanism),
                &format!("-Xsasl.username={USER}"),
                &format!("-Xsasl.password={PASSWORD}"),
            ]);
        }
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(input.as_bytes())?;
        }
        let output = child.wait_with_output()?;
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).into())
        } else {
            Err(io::Error::other(String::from_utf8_lossy(&output.stderr)))
        }
    }
}
