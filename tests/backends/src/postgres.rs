//! Runs PostgreSQL for tests: a primary, a streaming standby, or PgBouncer in front of a server.
//!
//! PostgreSQL and PgBouncer do not run as root, so they are started as `nobody` when the tests run as root.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock, PoisonError};

use rustix::process::{Signal, geteuid};
use tokio_postgres::{Client, Error, NoTls, SimpleQueryMessage};

use crate::process::{Process, StartError, free_port};

const INSTALL_HINT: &str = "by hand: apt-get install postgresql pgbouncer";

/// The number of start attempts. Another process may take the chosen port before the server binds it.
const START_ATTEMPTS: usize = 5;

/// The message with which a primary reports its start.
const READY_MESSAGE: &str = "ready to accept connections";

/// The contents of `pg_hba.conf`. The role `guarded` needs a password, and all other roles are trusted.
const PG_HBA_RULES: &str =
    "host all guarded all scram-sha-256\nhost all all all trust\nhost replication all all trust\n";

/// A PostgreSQL server on a free port. Dropping it stops the server and deletes its data.
#[derive(Debug)]
pub struct Postgres {
    process: Process,
    port: u16,
}

/// Finds a PostgreSQL program. Prefers the newest version in Debian's directories, which are not on the `PATH`, and
/// falls back to the `PATH`.
pub fn program(name: &str) -> Result<PathBuf, StartError> {
    crate::assert_level_allows(name);
    let debian_directories = (13..30)
        .rev()
        .map(|major| format!("/usr/lib/postgresql/{major}/bin").into());
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = debian_directories
        .chain(std::env::split_paths(&path))
        .chain(["/usr/sbin".into()]);
    let program_path = directories
        .map(|directory| directory.join(name))
        .find(|file| file.is_file());
    program_path.ok_or_else(|| StartError::Missing {
        program: name.to_owned(),
        by_hand: INSTALL_HINT,
    })
}

/// Runs a shell script in a new directory that contains `files`. The script receives a free port as `$PORT`.
fn serve(script: &str, files: &[(&str, &str)], ready: &str) -> Result<Postgres, StartError> {
    let mut attempt = 1;
    loop {
        let mut port = 0;
        let process = Process::start_with("env", INSTALL_HINT, |directory| {
            port = free_port()?;
            std::fs::set_permissions(directory, Permissions::from_mode(0o777))?;
            for (name, text) in files {
                std::fs::write(
                    directory.join(name),
                    text.replace("$PORT", &port.to_string()),
                )?;
            }
            let shell_command = if geteuid().is_root() {
                "setpriv --reuid=65534 --regid=65534 --clear-groups sh -ec"
            } else {
                "sh -ec"
            };
            let port = format!("PORT={port}");
            let shell_words = shell_command.split(' ');
            let arguments = ["LC_ALL=C", &port]
                .into_iter()
                .chain(shell_words)
                .chain([script]);
            Ok(arguments.map(str::to_owned).collect())
        })?;
        match process.wait_for_output(ready) {
            Err(StartError::Late { said: output, .. })
                if attempt < START_ATTEMPTS && output.contains("in use") =>
            {
                attempt += 1;
            }
            result => return result.map(|()| Postgres { process, port }),
        }
    }
}

/// Returns the command that creates the directory `data`.
fn initdb() -> Result<String, StartError> {
    Ok(format!(
        "'{}' -N -U postgres -E UTF8 -D data >/dev/null",
        program("initdb")?.display()
    ))
}

/// Returns a data directory that has never been used. Copying it is several times quicker than `initdb`.
fn template() -> Result<PathBuf, StartError> {
    // The waiting process keeps the directory until the tests end.
    static TEMPLATE: Mutex<Option<Postgres>> = Mutex::new(None);
    let mut template = TEMPLATE.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(template) = &*template {
        return Ok(template.data_directory());
    }
    let script = format!(
        "{}\necho template is ready\nexec tail -f /dev/null",
        initdb()?
    );
    Ok(template
        .insert(serve(&script, &[], "template is ready")?)
        .data_directory())
}

impl Postgres {
    /// Starts a server with `settings` added to `postgresql.conf` and `files` added to its data directory. All such
    /// servers of a process have the same system identifier.
    pub fn start(settings: &str, files: &[(&str, &str)]) -> Result<Self, StartError> {
        let copy_command = format!("cp -a '{}' data", template()?.display());
        Self::run(&copy_command, settings, files, READY_MESSAGE)
    }

    /// Starts a server with a system identifier of its own.
    pub fn start_unrelated() -> Result<Self, StartError> {
        Self::run(&initdb()?, "", &[], READY_MESSAGE)
    }

    /// Returns the server that tests share. Each test should create its own database on it.
    ///
    /// # Panics
    ///
    /// Panics if the server does not start.
    pub fn shared() -> &'static Self {
        static SHARED: OnceLock<Postgres> = OnceLock::new();
        SHARED.get_or_init(|| {
            // Flushing protects only against a crash of the machine. Autovacuum would start a process each minute for
            // every database that a test has left.
            let settings = "max_connections = 300\nfsync = off\nautovacuum = off";
            Self::start(settings, &[]).unwrap_or_else(|error| panic!("{error}"))
        })
    }

    /// Starts a standby that streams from this server.
    pub fn standby(&self) -> Result<Self, StartError> {
        let backup = program("pg_basebackup")?;
        let port = self.port;
        let copy = format!(
            "'{}' -N -R -c fast -h 127.0.0.1 -p {port} -U postgres -D data",
            backup.display()
        );
        // By default, replay that is 30 s behind cancels conflicting statements at once, even the one that resumes it.
        let settings = "\nmax_standby_streaming_delay = -1";
        Self::run(&copy, settings, &[], "started streaming WAL")
    }

    fn run(
        make: &str,
        settings: &str,
        files: &[(&str, &str)],
        ready: &str,
    ) -> Result<Self, StartError> {
        let mut all_files = vec![("pg_hba.conf", PG_HBA_RULES)];
        all_files.extend(files);
        let names: Vec<_> = all_files.iter().map(|(name, _)| *name).collect();
        all_files.push(("settings", settings));
        let script = format!(
            "{make}\ninstall -m 600 {} data\ncat settings >>data/postgresql.conf\n\
             exec '{}' -D data -p $PORT -h 127.0.0.1 -k '' -c dynamic_shared_memory_type=mmap",
            names.join(" "),
            program("postgres")?.display()
        );
        serve(&script, &all_files, ready)
    }

    /// Starts PgBouncer in front of this server, in transaction pooling mode with three server connections.
    pub fn pooler(&self) -> Result<Self, StartError> {
        let settings = format!(
            "[databases]\n* = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = $PORT\n\
             unix_socket_dir =\nauth_type = trust\nauth_file = users\npool_mode = transaction\ndefault_pool_size = 3\n\
             so_reuseport = 0\nserver_reset_query_always = 1\n",
            self.port
        );
        let script = format!("exec '{}' pgbouncer.ini", program("pgbouncer")?.display());
        let files = [
            ("pgbouncer.ini", &*settings),
            ("users", "\"postgres\" \"\"\n"),
        ];
        serve(&script, &files, "process up")
    }

    /// Returns the server's port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the URL for connecting to `database` as the superuser.
    pub fn url(&self, database: &str) -> String {
        format!("postgres://postgres@127.0.0.1:{}/{database}", self.port)
    }

    /// Returns the server's data directory.
    pub fn data_directory(&self) -> PathBuf {
        self.process.directory().join("data")
    }

    /// Returns the lines that the server has logged since the previous call.
    pub fn log(&self) -> Vec<String> {
        self.process.output_lines()
    }

    /// Stops all server processes immediately, without a checkpoint or an orderly disconnect.
    pub fn crash(&self) -> io::Result<()> {
        self.process.signal(Signal::QUIT)
    }

    /// Creates an empty database with a random name and connects to it.
    pub async fn database(&self) -> Result<Sql, Error> {
        let name = format!("test_{:016x}", fastrand::u64(..));
        let create = format!("CREATE DATABASE {name}");
        self.connect("postgres")
            .await?
            .client
            .batch_execute(&create)
            .await?;
        self.connect(&name).await
    }

    /// Connects to an existing database as the superuser.
    pub async fn connect(&self, database: &str) -> Result<Sql, Error> {
        let url = self.url(database);
        let (client, connection) = tokio_postgres::connect(&url, NoTls).await?;
        tokio::spawn(connection);
        let name = database.to_owned();
        Ok(Sql { client, name, url })
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // Send SIGQUIT first. After only a SIGKILL, the server's shared memory would remain until the next reboot.
        let _ = self.crash();
        self.process.wait_for_exit();
    }
}

/// A superuser's connection to a database.
#[derive(Debug)]
pub struct Sql {
    /// The driver's client for this connection.
    pub client: Client,
    /// The database's name.
    pub name: String,
    /// The database's URL.
    pub url: String,
}

impl Sql {
    /// Runs SQL statements. Returns one line per row, with `|` between the columns.
    ///
    /// # Panics
    ///
    /// Panics if a statement fails.
    pub async fn query(&self, statements: &str) -> String {
        let responses = self.client.simple_query(statements).await;
        let responses = responses.unwrap_or_else(|error| panic!("{statements}: {error:?}"));
        let rows = responses.iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => {
                let columns = (0..row.len()).map(|column| row.get(column).unwrap_or_default());
                Some(columns.collect::<Vec<_>>().join("|"))
            }
            _ => None,
        });
        rows.collect::<Vec<_>>().join("\n")
    }

    /// Ends the sessions of a role, and rejects its new ones until it gets `LOGIN` again.
    ///
    /// # Panics
    ///
    /// Panics if a statement fails.
    pub async fn lock_out(&self, role: &str) {
        // A session that is still starting may have passed the check of its role. It has locks, but no user in `pg_stat_activity`.
        const STARTING: &str = "SELECT pid FROM pg_locks \
            EXCEPT SELECT pid FROM pg_stat_activity WHERE usename IS NOT NULL OR backend_type <> 'client backend'";
        self.query(&format!("ALTER ROLE {role} NOLOGIN")).await;
        self.query(&format!(
            "DO $$ DECLARE earlier int[] := ARRAY({STARTING}); BEGIN
                WHILE earlier && ARRAY({STARTING}) LOOP PERFORM pg_sleep(0.01), pg_stat_clear_snapshot(); END LOOP;
            END $$"
        ))
        .await;
        self.query(&format!(
            "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = '{role}'"
        ))
        .await;
    }
}
