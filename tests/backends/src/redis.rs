//! Runs Redis for tests: a single server with any options, a three-node cluster, or a sentinel.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use rustix::process::Signal;

use crate::process::{Process, StartError, free_port};

const INSTALL_HINT: &str = "by hand: apt-get install redis-server";

/// A placeholder option value that is replaced with a free port, as in `["--tls-port", FREE]`.
pub const FREE_PORT: &str = "free";

/// The number of start attempts. Another process may take the chosen port before the server binds it.
const START_ATTEMPTS: usize = 5;

/// The hash slot ranges of a three-node cluster.
const SLOTS: [(&str, &str); 3] = [("0", "5460"), ("5461", "10922"), ("10923", "16383")];

/// A Redis server on a free port. Dropping it stops the server and deletes its data.
#[derive(Debug)]
pub struct Redis {
    process: Process,
    port: u16,
    others: Vec<u16>,
}

impl Redis {
    /// Starts a server with `options` in addition to the defaults, which disable snapshots and the append-only file and
    /// listen on localhost only. Each [`FREE_PORT`] in `options` is replaced with another free port.
    pub fn start(options: &[&str]) -> Result<Self, StartError> {
        let mut last_output = None;
        for _ in 0..START_ATTEMPTS {
            match Self::try_start(options) {
                Err(StartError::Late { said: output, .. })
                    if output.contains("Address already in use") =>
                {
                    last_output = Some(output);
                }
                other => return other,
            }
        }
        Err(rejection_error(last_output.unwrap_or_default()))
    }

    fn try_start(options: &[&str]) -> Result<Self, StartError> {
        let system = |reason| StartError::System {
            program: "redis-server".into(),
            reason,
        };
        let port = free_port().map_err(system)?;
        let mut extra_ports = Vec::new();
        let mut arguments = default_arguments(port);
        for option in options {
            if *option == FREE_PORT {
                extra_ports.push(free_port().map_err(system)?);
            }
            arguments.push(match (*option, extra_ports.last()) {
                (FREE_PORT, Some(port)) => port.to_string(),
                (option, _) => option.to_owned(),
            });
        }
        let process = Process::start("redis-server", &arguments, INSTALL_HINT)?;
        process.wait_for_output("Ready to accept connections")?;
        Ok(Self {
            process,
            port,
            others: extra_ports,
        })
    }

    /// Returns the ports that replaced the [`FREE_PORT`] placeholders, in order.
    pub fn extra_ports(&self) -> &[u16] {
        &self.others
    }

    /// Returns the address on which the server listens.
    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }

    /// Returns the server's `redis://` URL, as used in the gateway's configuration.
    pub fn url(&self) -> String {
        format!("redis://{}", self.address())
    }

    /// Runs a command on a new connection. The reply is formatted as `redis-cli` would show it: one value per line
    /// without RESP type markers, and errors with a leading `-`.
    pub fn query(&self, command: &[&str]) -> io::Result<String> {
        let mut stream = TcpStream::connect(self.address())?;
        stream.write_all(&encode(command))?;
        read_response(&mut BufReader::new(stream))
    }

    /// Runs a command that must succeed. An error reply is returned as `Err`.
    pub fn execute(&self, command: &[&str]) -> Result<String, StartError> {
        match self.query(command) {
            Ok(reply) if !reply.starts_with('-') => Ok(reply),
            Ok(reply) => Err(rejection_error(reply)),
            Err(error) => Err(rejection_error(error.to_string())),
        }
    }

    /// Waits until the server's log contains `awaited`.
    pub fn wait_for_output(&self, awaited: &str) -> Result<(), StartError> {
        self.process.wait_for_output(awaited)
    }

    /// Sends a signal to the server process.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        self.process.signal(signal)
    }
}

/// A cluster of three primaries without replicas.
#[derive(Debug)]
pub struct RedisCluster {
    /// The servers, in the order of their slots.
    pub nodes: Vec<Redis>,
}

impl RedisCluster {
    /// Starts the servers, assigns the hash slots, and waits until every node knows all the others.
    pub fn start() -> Result<Self, StartError> {
        let nodes = SLOTS.iter().map(|_| Self::node());
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        for (node, (first, last)) in nodes.iter().zip(SLOTS) {
            node.execute(&["CLUSTER", "ADDSLOTSRANGE", first, last])?;
        }
        for node in &nodes[1..] {
            let [port, bus] = [node.port, node.others[0]].map(|port| port.to_string());
            nodes[0].execute(&["CLUSTER", "MEET", "127.0.0.1", &port, &bus])?;
        }
        for node in &nodes {
            node.wait_for_output("Cluster state changed: ok")?;
        }
        Ok(Self { nodes })
    }

    fn node() -> Result<Redis, StartError> {
        Redis::start(&["--cluster-enabled", "yes", "--cluster-port", FREE_PORT])
    }

    /// Returns the URL of one node, from which a client can discover the others.
    pub fn url(&self) -> String {
        self.nodes[0].url()
    }
}

/// A Redis Sentinel that monitors one primary under the name `main`.
#[derive(Debug)]
pub struct Sentinel(Redis);

impl Sentinel {
    /// Starts a single sentinel, which can decide on a failover by itself.
    pub fn start(primary: &Redis) -> Result<Self, StartError> {
        let system = |reason| StartError::System {
            program: "redis-server".into(),
            reason,
        };
        let port = free_port().map_err(system)?;
        let config = format!(
            "port {port}\nbind 127.0.0.1\nsentinel monitor main 127.0.0.1 {} 1\n\
             sentinel failover-timeout main 5000\n",
            primary.port
        );
        let process = Process::start_with("redis-server", INSTALL_HINT, |directory| {
            let path = directory.join("sentinel.conf");
            std::fs::write(&path, &config)?;
            Ok(vec![path.display().to_string(), "--sentinel".to_owned()])
        })?;
        process.wait_for_output("+monitor master main")?;
        Ok(Self(Redis {
            process,
            port,
            others: Vec::new(),
        }))
    }

    /// Returns the sentinel as a Redis server, for sending commands to it.
    pub fn server(&self) -> &Redis {
        &self.0
    }
}

fn default_arguments(port: u16) -> Vec<String> {
    let port = port.to_string();
    let defaults = [
        "--port",
        &port,
        "--bind",
        "127.0.0.1",
        "--save",
        "",
        "--appendonly",
        "no",
    ];
    defaults.map(str::to_owned).to_vec()
}

fn rejection_error(reply: String) -> StartError {
    StartError::Rejected {
        program: "redis-server".into(),
        answer: reply,
    }
}

fn encode(command: &[&str]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", command.len()).into_bytes();
    for part in command {
        bytes.extend(format!("${}\r\n{part}\r\n", part.len()).into_bytes());
    }
    bytes
}

fn read_response(from: &mut BufReader<TcpStream>) -> io::Result<String> {
    let mut line = String::new();
    from.read_line(&mut line)?;
    let (mark, rest) = line.trim_end().split_at_checked(1).unwrap_or_default();
    let count: i64 = rest.parse().unwrap_or(-1);
    match mark {
        "" => Err(io::ErrorKind::UnexpectedEof.into()),
        "-" => Ok(format!("-{rest}")),
        "$" if count >= 0 => {
            let mut text = vec![0; usize::try_from(count).unwrap_or_default() + 2];
            from.read_exact(&mut text)?;
            text.truncate(text.len() - 2);
            Ok(String::from_utf8_lossy(&text).into_owned())
        }
        "*" => {
            let parts = (0..count).map(|_| read_response(from));
            Ok(parts.collect::<io::Result<Vec<_>>>()?.join("\n"))
        }
        "$" => Ok(String::new()),
        _ => Ok(rest.to_owned()),
    }
}
