//! Runs SeaweedFS, an S3 server that checks signatures, as a process on free loopback ports.

use std::io;
use std::path::Path;
use std::process::Command;

use crate::process::{Process, StartError, free_port};

const INSTALL_HINT: &str = "by hand: put the `weed` program of SeaweedFS on the PATH";

/// `-master.peers=none` skips the leader election.
const ARGUMENTS: &str = "-logtostderr server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
    -master.peers=none -master.volumeSizeLimitMB=1024 -volume.max=32 -volume.minFreeSpace=0 \
    -filer.localSocket=filer.sock -s3 -s3.config=s3.json -s3.localSocket=s3.sock -s3.iam=false -s3.port.iceberg=0";

/// The retries cover the time between the server's log line and its first successful write.
const CURL_ARGUMENTS: &str = "-q -sSf --noproxy * --max-time 60 --retry 20 --retry-delay 1 --retry-connrefused \
    --aws-sigv4 aws:amz:eu-central-1:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD -H content-type:text/plain";

/// A running S3 server. Dropping it stops the server and deletes its data.
#[derive(Debug)]
pub struct S3Server {
    _process: Process,
    port: u16,
    /// The paths of the Unix sockets that SeaweedFS creates outside its directory.
    sockets: Vec<String>,
}

impl S3Server {
    /// The bucket that exists from the start.
    pub const BUCKET: &str = "payloads";
    /// The id of the only access key.
    pub const ACCESS_KEY: &str = "worker";
    /// The secret of the access key.
    pub const SECRET_KEY: &str = "an-access-secret-of-the-tests";

    /// Starts a server, and waits until [`Self::BUCKET`] is writable. The bucket is empty.
    pub fn start() -> Result<Self, StartError> {
        let mut port = 0;
        let mut sockets = Vec::new();
        let process = Process::start_with(&program(), INSTALL_HINT, |directory| {
            write_identity(directory)?;
            let mut arguments: Vec<_> = ARGUMENTS.split(' ').map(str::to_owned).collect();
            // The S3 service is last, so that `port` ends up as its port.
            for service in ["master", "volume", "filer", "s3"] {
                port = free_port()?;
                let grpc = free_port()?;
                arguments.push(format!("-{service}.port={port}"));
                arguments.push(format!("-{service}.port.grpc={grpc}"));
                sockets.push(format!("/tmp/seaweedfs-{service}-grpc-{grpc}.sock"));
            }
            Ok(arguments)
        })?;
        process.wait_for_output("Start Seaweed S3 API Server")?;
        let server = Self {
            _process: process,
            port,
            sockets,
        };
        server.request("PUT", "", "")?;
        // The first write allocates the bucket's volumes. The master then delays further writes until it has run for 15 seconds.
        for _ in 0..2 {
            server.request("PUT", "/ready", "ready")?;
        }
        server.request("DELETE", "/ready", "")?;
        Ok(server)
    }

    /// Returns the server's endpoint URL.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Sends a signed request that must succeed. `target` follows the bucket's name, as in `/KEY` or `?lifecycle=`.
    pub fn request(&self, method: &str, target: &str, body: &str) -> Result<(), StartError> {
        let credentials = format!("{}:{}", Self::ACCESS_KEY, Self::SECRET_KEY);
        let output = Command::new("curl")
            .args(CURL_ARGUMENTS.split(' '))
            .args(["-u", credentials.as_str(), "-X", method, "--data-raw", body])
            .arg(format!("{}/{}{target}", self.endpoint(), Self::BUCKET))
            .output()
            .map_err(|reason| StartError::System {
                program: "curl".into(),
                reason,
            })?;
        if output.status.success() {
            Ok(())
        } else {
            Err(StartError::Rejected {
                program: "weed".into(),
                answer: String::from_utf8_lossy(&output.stderr).into_owned(),
            })
        }
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        for socket in &self.sockets {
            let _ = std::fs::remove_file(socket);
        }
    }
}

/// Returns the program that `make backends` installed, or else its name for a search of the `PATH`.
fn program() -> String {
    let current_exe = std::env::current_exe().unwrap_or_default();
    let mut paths = current_exe
        .ancestors()
        .map(|above| above.join("seaweedfs/bin/weed"));
    let installed = paths.find(|path| path.is_file());
    installed.map_or_else(|| "weed".to_owned(), |path| path.display().to_string())
}

/// Configures the access key. Without one, SeaweedFS accepts every request.
fn write_identity(directory: &Path) -> io::Result<()> {
    let id = S3Server::ACCESS_KEY;
    let secret = S3Server::SECRET_KEY;
    let identities = format!(
        r#"{{"identities": [{{"name": "tests", "actions": ["Admin", "Read", "Write", "List"],
            "credentials": [{{"accessKey": "{id}", "secretKey": "{secret}"}}]}}]}}"#
    );
    std::fs::write(directory.join("s3.json"), identities)
}
