"""Runs Hookgate processes, PostgreSQL and an application on loopback ports, for the demo, Helm and training scripts."""

import hmac
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from free_ports import free_port
from paths import ROOT

HOOKGATE = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/hookgate"
# The ports in the containers of the Helm chart and the Compose file.
WEBHOOK_PORT = 8080
ADMIN_PORT = 8081
# Generous, because only a failing run waits this long.
TIMEOUT_SECONDS = 120
NOBODY = 65534


class Failure(Exception):
    """A check has failed."""


def require(condition: object, problem: str) -> None:
    if not condition:
        raise Failure(problem)


def report(verified: str) -> None:
    print(f"ok: {verified}", flush=True)


def run(command: Sequence[str | Path], **options: Any) -> str:
    """Runs a command that must succeed, and returns its standard output."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, **options)
    require(done.returncode == 0, f"`{' '.join(map(str, command))}` failed:\n{done.stdout}{done.stderr}")
    return str(done.stdout)


def request(port: int, path: str, body: bytes | None = None, headers: Mapping[str, str] = {}) -> tuple[int, bytes]:
    """Returns the response's status and body. The status is 0 if there was no response."""
    connection = HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_SECONDS)
    try:
        connection.request("GET" if body is None else "POST", path, body, headers)
        response = connection.getresponse()
        return response.status, response.read()
    except (OSError, HTTPException) as error:
        return 0, str(error).encode()
    finally:
        connection.close()


@dataclass(frozen=True)
class Event:
    """A GitHub push. Its repository is the ordering key."""

    repository: int
    number: int

    def send(self, port: int, secret: str, source: str = "acme/github") -> tuple[int, bytes]:
        body = json.dumps({"repository": {"id": self.repository}, "number": self.number}).encode()
        headers = {
            "Content-Type": "application/json",
            "X-GitHub-Event": "push",
            "X-GitHub-Delivery": f"push-{self.repository}-{self.number}",
            "X-Hub-Signature-256": "sha256=" + hmac.new(secret.encode(), body, "sha256").hexdigest(),
        }
        return request(port, f"/in/{source}", body, headers)


@dataclass(frozen=True)
class Delivery:
    event: Event
    worker: str
    idempotency_key: str
    was_spilled: bool


class Application(ThreadingHTTPServer):
    """Records the events that workers deliver. Each worker posts to a path with its own name."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), DeliveryHandler)
        self.deliveries: list[Delivery] = []
        # Called before a delivery is recorded. If it returns False, the delivery is dropped without a response.
        self.accepts: Callable[[Delivery], bool] = lambda _: True

    def url(self, worker: str) -> str:
        return f"http://127.0.0.1:{self.server_port}/{worker}"

    def events(self) -> list[Event]:
        return [delivery.event for delivery in self.deliveries]


class DeliveryHandler(BaseHTTPRequestHandler):
    server: Application
    protocol_version = "HTTP/1.1"

    def handle(self) -> None:
        # A killed worker resets its connections.
        with suppress(ConnectionError):
            super().handle()

    def do_POST(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        if not body or len(body) < length:
            self.close_connection = True
            return
        push = json.loads(body)
        was_spilled = "spilled" in self.headers.get("ce-hookgateflags", "").split(",")
        event = Event(push["repository"]["id"], push["number"])
        delivery = Delivery(event, self.path[1:], self.headers["Idempotency-Key"], was_spilled)
        if self.server.accepts(delivery):
            self.server.deliveries.append(delivery)
            self.send_response(204)
            self.end_headers()
        else:
            self.close_connection = True

    def log_message(self, *_: object) -> None:
        pass


class Listeners(dict[int, int]):
    """The loopback port that replaces each port of one container."""

    def localize(self, configuration: str) -> str:
        def replace(found: re.Match[str]) -> str:
            return f'"127.0.0.1:{self.setdefault(int(found[1]), free_port())}"'

        return re.sub(r'"0\.0\.0\.0:(\d+)"', replace, configuration)


class Fleet:
    """Owns the processes and files of one run."""

    def __init__(self, cleanup: ExitStack) -> None:
        self.cleanup = cleanup
        self.directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="hookgate-fleet-")))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.application = cleanup.enter_context(Application())
        threading.Thread(target=self.application.serve_forever, daemon=True).start()
        cleanup.callback(self.application.shutdown)

    def start(self, name: str, command: Sequence[str | Path], stop_with: int = signal.SIGKILL, **options: Any) -> None:
        options.setdefault("cwd", self.directory)
        with open(self.directory / f"{name}.log", "wb") as log:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **options)
        self.processes[name] = process
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.send_signal, stop_with)

    def stop(self, name: str, stop_with: int) -> int:
        """Returns the exit status."""
        process = self.processes.pop(name)
        process.send_signal(stop_with)
        return process.wait(TIMEOUT_SECONDS)

    def wait_until(self, expected: str, is_true: Callable[[], object]) -> None:
        """Polls a condition. Fails early if a process exits."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not is_true():
            for name, process in list(self.processes.items()):
                # Another thread may have stopped the process on purpose.
                if process.poll() is not None and name in self.processes:
                    raise Failure(f"{name} exited with {process.returncode} before {expected}")
            require(time.monotonic() < deadline, f"timed out waiting until {expected}")
            time.sleep(0.05)

    def wait_for_status_200(self, name: str, port: int, path: str) -> None:
        self.wait_until(f"{name} responded to {path} with 200", lambda: request(port, path)[0] == 200)

    def start_postgres(self, password: str) -> int:
        """Starts a server with the role and the database `hookgate`, and returns its port."""
        installed = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: float(path.parts[-3]))
        initdb = installed[-1] if installed else shutil.which("initdb")
        if not initdb:
            raise Failure("PostgreSQL is not installed\nhint: make backends")
        programs = Path(initdb).resolve().parent
        # PostgreSQL does not run as root, and another user may not be able to enter TMPDIR.
        directory = Path(self.cleanup.enter_context(tempfile.TemporaryDirectory(prefix="hookgate-postgres-", dir="/tmp")))
        (directory / "password").write_text(password)
        options: dict[str, Any] = {"cwd": directory, "env": {"LC_ALL": "C", "PGPASSWORD": password}}
        if os.geteuid() == 0:
            for path in directory, directory / "password":
                os.chown(path, NOBODY, NOBODY)
            options |= {"user": NOBODY, "group": NOBODY, "extra_groups": []}

        authentication = ["--username=hookgate", "--auth=scram-sha-256", "--pwfile=password"]
        run([programs / "initdb", "--no-sync", "--encoding=UTF8", *authentication, "data"], **options)
        port = free_port()
        address = ["-h", "127.0.0.1", "-p", str(port)]
        self.start("postgres", [programs / "postgres", "-D", "data", "-k", "", *address], signal.SIGQUIT, **options)
        is_ready = [str(programs / "pg_isready"), "--quiet", "--username=hookgate", "--dbname=postgres", *address]
        self.wait_until("PostgreSQL was ready", lambda: subprocess.run(is_ready, **options).returncode == 0)
        run([programs / "createdb", "--username=hookgate", *address, "hookgate"], **options)
        return port

    def print_logs(self) -> None:
        for log in sorted(self.directory.glob("*.log")):
            lines = log.read_text(errors="replace").splitlines()
            print(f"--- the end of {log.name}", *lines[-15:], sep="\n", file=sys.stderr)


@contextmanager
def running_fleet(program: Path = HOOKGATE) -> Iterator[Fleet]:
    """Stops all processes at the end, also after SIGTERM. After a failure, prints their logs and exits with 1."""
    if not program.exists():
        sys.exit(f"{program} is missing\nhint: make build")
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    with ExitStack() as cleanup:
        fleet = Fleet(cleanup)
        try:
            yield fleet
        except (Failure, subprocess.TimeoutExpired) as failure:
            fleet.print_logs()
            sys.exit(f"failed: {failure}")


class ComposeServices:
    """Runs the Hookgate services of infra/compose/compose.yaml as processes, with a new database."""

    FILE = ROOT / "infra/compose/compose.yaml"

    def __init__(self, fleet: Fleet, database_password: str) -> None:
        self.fleet = fleet
        self.database_port = fleet.start_postgres(database_password)

    def localize(self, name: str, environment: Mapping[str, str], listeners: Listeners) -> dict[str, str]:
        configuration = listeners.localize(environment["HOOKGATE_CONFIG"])
        for remote, local in {
            "@postgres:5432/": f"@127.0.0.1:{self.database_port}/",
            "http://destination:8000/": self.fleet.application.url(name),
        }.items():
            require(remote in configuration, f"the configuration in {self.FILE} no longer has {remote}")
            configuration = configuration.replace(remote, local)
        return {**environment, "HOOKGATE_CONFIG": configuration}

    def run(self, arguments: Sequence[str], environment: Mapping[str, str]) -> None:
        run([HOOKGATE, *arguments], env=self.localize("job", environment, Listeners()), cwd=self.fleet.directory)

    def start(self, name: str, arguments: Sequence[str], environment: Mapping[str, str]) -> Listeners:
        listeners = Listeners()
        environment = self.localize(name, environment, listeners)
        self.fleet.start(name, [HOOKGATE, *arguments], env=environment)
        self.fleet.wait_for_status_200(name, listeners[ADMIN_PORT], "/readyz")
        # The image's health check.
        run([HOOKGATE, "health", "--config", "env:HOOKGATE_CONFIG"], env=environment, cwd=self.fleet.directory)
        return listeners
