#!/usr/bin/env python3
"""Upgrades fleets of the latest release under load, and restores PostgreSQL dumps with the runbook's commands.

    upgrade_fleet.py RELEASED_PROGRAM

No webhook is sent twice, so a single rejection fails the test. Exits with 1 if a check fails.
"""

import json
import os
import re
import secrets
import signal
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from itertools import groupby
from pathlib import Path
from typing import Any

from fleet import HOOKGATE, TIMEOUT_SECONDS, Event, Fleet, report, request, require, run, running_fleet
from free_ports import free_port
from paths import ROOT

# The source to which each ordering key is sent, and the tenant that must receive it. The key is also the account.
KEYS = {
    1: ("acme/github", "acme"),
    2: ("acme/github", "acme"),
    3: ("hosted/github", "hosted"),
    4: ("hosted/github", "hosted"),
    5: ("platform/shared", "hosted"),
    6: ("platform/shared", "globex"),
    7: ("platform/shared", "platform"),
}
API_TENANTS = {"globex", "hosted", "platform"}
PAUSE_SECONDS = 0.2
SECRET = secrets.token_hex()
VENV = HOOKGATE.parents[1] / "venv/bin"
FIXTURE = ROOT / "tests/compatibility/75e5b73/single/postgres"
FIXTURE_ENCRYPTION_KEY = "the-key-that-encrypts-the-control-store"
# The words that identify the runbook's commands.
DUMP = "pg_dump"
RESTORE_EVERYTHING = "into an empty database"
RESTORE_CONTROL_STORE = "DROP SCHEMA IF EXISTS hookgate_control"

CONFIGURATION = """
server = {{ listen = "127.0.0.1:{machine.port}", drain_delay = "0s" }}
admin.listen = "127.0.0.1:{machine.admin_port}"
plugins = {{ cache = "../compiled", wall_clock = "30s" }}
databases.main.url = "env:DATABASE_URL"
history.database = "main"
{stores}
[api]
listen = "127.0.0.1:{machine.api_port}"
admin_token = "env:SECRET"
encryption_keys = ["env:ENCRYPTION_KEY"]
database = "main"

[tenants.acme]
sources.github = {{ plugin = "github", secrets.secret = ["env:SECRET"] }}
destinations.app = {{ url = "{application}", allow_private = true }}
routes = [{{ to = ["app"] }}]
"""
POSTGRES_STORES = """
store = { kind = "postgres", database = "main" }
queue = { kind = "postgres", database = "main" }
parking.database = "main"
"""
AWS_STORES = """
aws = {{ region = "eu-central-1", endpoint = "{endpoint}" }}
store = {{ kind = "dynamodb", dynamodb.table = "claims" }}
queue = {{ kind = "sqs", sqs.url = "{endpoint}/123456789012/events.fifo" }}
parking = {{ table = "parking", region = "eu-central-1", endpoint = "{endpoint}" }}
payloads.url = "s3://payloads"
"""


class Machine:
    """The directory and the ports that a process keeps when it is restarted or replaced."""

    def __init__(self, fleet: Fleet, name: str) -> None:
        self.name = name
        self.directory = fleet.directory / name
        self.directory.mkdir()
        self.port, self.admin_port, self.api_port = free_port(), free_port(), free_port()
        self.starts = 0

    @property
    def process(self) -> str:
        return f"{self.name}-start-{self.starts}"

    def api(self, method: str, path: str, settings: object = None) -> Any:
        connection = HTTPConnection("127.0.0.1", self.api_port, timeout=TIMEOUT_SECONDS)
        headers = {"Authorization": f"Bearer {SECRET}", "Content-Type": "application/json"}
        connection.request(method, f"/api/v1/{path}", None if settings is None else json.dumps(settings), headers)
        response = connection.getresponse()
        body = response.read()
        connection.close()
        require(response.status < 300, f"{method} {path} got {response.status}: {body.decode()}")
        return json.loads(body)

    def api_tenants(self) -> set[str]:
        return {tenant["name"] for tenant in self.api("GET", "tenants")["items"]} - {"acme"}


class Installation:
    """Two machines behind a load balancer, their stores, and the providers that send to them."""

    def __init__(self, fleet: Fleet, aws_endpoint: str | None = None) -> None:
        self.fleet = fleet
        self.aws_endpoint = aws_endpoint
        self.stores = AWS_STORES.format(endpoint=aws_endpoint) if aws_endpoint else POSTGRES_STORES
        self.database = f"postgres://hookgate:{SECRET}@127.0.0.1:{fleet.start_postgres(SECRET)}/hookgate"
        self.environment = {
            "PATH": f"{HOOKGATE.parent}:{os.environ['PATH']}",
            "DATABASE_URL": self.database,
            "SECRET": SECRET,
            "ENCRYPTION_KEY": FIXTURE_ENCRYPTION_KEY,
            "AWS_ACCESS_KEY_ID": "123456789012",
            "AWS_SECRET_ACCESS_KEY": "none",
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        self.in_operators_shell: dict[str, Any] = {"cwd": self.machine("operator").directory, "env": self.environment}
        self.machines = [self.machine("first"), self.machine("second")]
        self.in_rotation = self.machines
        self.sent = dict.fromkeys(KEYS, 0)
        self.rejections: list[str] = []

    def machine(self, name: str) -> Machine:
        machine = Machine(self.fleet, name)
        application = self.fleet.application.url("acme")
        text = CONFIGURATION.format(machine=machine, stores=self.stores, application=application)
        (machine.directory / "hookgate.toml").write_text(text)
        return machine

    def run(self, *command: str | Path) -> str:
        return run(command, **self.in_operators_shell)

    def launch(self, machine: Machine, program: Path, *options: str) -> None:
        machine.starts += 1
        self.fleet.start(machine.process, [program, "serve", *options], cwd=machine.directory, env=self.environment)

    def start(self, machine: Machine, program: Path, *options: str) -> None:
        self.launch(machine, program, *options)
        self.fleet.wait_for_status_200(machine.process, machine.admin_port, "/readyz")

    def stop(self, machine: Machine) -> None:
        require(self.fleet.stop(machine.process, signal.SIGTERM) == 0, f"{machine.process} did not shut down gracefully")

    def restart(self, machine: Machine, program: Path, *options: str) -> None:
        """Restarts a process under load. The load balancer avoids the process until it is ready again."""
        self.in_rotation = [other for other in self.machines if other is not machine]
        # Only the first of these requests can have chosen its machine before the change.
        self.wait_for_load(2)
        self.stop(machine)
        self.start(machine, program, *options)
        self.in_rotation = self.machines
        self.wait_for_load(5)

    def create_tenants(self) -> None:
        api = self.machines[0].api
        for tenant in API_TENANTS:
            destination = {"url": self.fleet.application.url(tenant), "allow_private": True}
            api("PUT", f"tenants/{tenant}", {"display_name": tenant.title()})
            api("PUT", f"tenants/{tenant}/destinations/app", destination)
            api("PUT", f"tenants/{tenant}/routes/all", {"to": ["app"]})
        source = {"plugin": "github", "secrets": {"secret": [SECRET]}}
        api("PUT", "tenants/hosted/sources/github", source)
        api("PUT", "tenants/platform/sources/shared", {**source, "account": "json:/repository/id"})
        for key, (name, tenant) in KEYS.items():
            if not name.startswith(f"{tenant}/"):
                api("PUT", f"tenants/{tenant}/accounts/{name}/{key}", {})

    def send_key(self, key: int, stopped: threading.Event) -> None:
        while not stopped.wait(PAUSE_SECONDS):
            event = Event(key, self.sent[key] + 1)
            machines = self.in_rotation
            machine = machines[event.number % len(machines)]
            status, body = event.send(machine.port, SECRET, KEYS[key][0])
            if not 200 <= status < 300:
                self.rejections.append(f"{machine.process} responded to {event} with {status}: {body.decode()}")
            self.sent[key] = event.number

    def wait_for_load(self, events_per_key: int) -> None:
        goal = {key: number + events_per_key for key, number in self.sent.items()}
        self.fleet.wait_until("the providers had sent more events", lambda: all(self.sent[key] >= goal[key] for key in KEYS))
        require(not self.rejections, "\n".join(self.rejections))

    @contextmanager
    def load(self, may_spill: bool = False) -> Iterator[None]:
        """Sends events until the block ends, and then verifies their deliveries."""
        before = dict(self.sent)
        stopped = threading.Event()
        providers = [threading.Thread(target=self.send_key, args=(key, stopped), daemon=True) for key in KEYS]
        for provider in providers:
            provider.start()
        try:
            self.wait_for_load(10)
            yield
        finally:
            stopped.set()
        for provider in providers:
            provider.join()
        require(not self.rejections, "\n".join(self.rejections))
        self.verify({Event(key, number + 1) for key in KEYS for number in range(before[key], self.sent[key])}, may_spill)

    def verify(self, events: set[Event], may_spill: bool) -> None:
        report(f"all {len(events)} webhooks got 2xx at the first attempt")
        application = self.fleet.application
        self.fleet.wait_until("every event was delivered", lambda: events <= set(application.events()))
        deliveries = [delivery for delivery in application.deliveries if delivery.event in events]
        for key, (_, tenant) in KEYS.items():
            of_key = [delivery for delivery in deliveries if delivery.event.repository == key]
            # Each tenant's destination has the tenant's name as its path, which the application records as `worker`.
            receivers = {delivery.worker for delivery in of_key}
            require(receivers == {tenant}, f"the events of key {key} went to {receivers} instead of {tenant}")
            # A key's events alternate between the gateways, and one that reaches another gateway may overtake a spilled one.
            ordered = [delivery for delivery in of_key if not (may_spill and delivery.was_spilled)]
            order = [number for number, _ in groupby(delivery.event.number for delivery in ordered)]
            require(order == sorted(set(order)), f"the events of key {key} arrived in the order {order}")
        counts = Counter(KEYS[event.repository][1] for event in events)
        by_tenant = ", ".join(f"{tenant} {count}" for tenant, count in sorted(counts.items()))
        report(f"each key reached its tenant in order ({by_tenant}), with {len(deliveries) - len(events)} repeats")

    def layout(self) -> list[str]:
        """Returns the schemas in PostgreSQL, and the names of the parking store's settings, which include its format."""
        dump = self.run("pg_dump", "--schema-only", self.database)
        if self.aws_endpoint:
            aws = [str(VENV / "aws"), "--endpoint-url", self.aws_endpoint, "--region", "eu-central-1"]
            names = self.run(*aws, "dynamodb", "scan", "--table-name", "parking", "--query", "Items[?pk.S=='settings'].sk.S")
        else:
            names = self.run("psql", self.database, "--command", "SELECT name FROM hookgate.backlog_settings ORDER BY name")
        # The dump's commands for psql contain a random key.
        return [line for line in (dump + names).splitlines() if not line.startswith("\\")]

    def empty_database(self) -> None:
        server = self.database.removesuffix("hookgate") + "postgres"
        self.run("psql", server, "--command", "DROP DATABASE hookgate (FORCE)", "--command", "CREATE DATABASE hookgate")

    def follow_runbook(self, words: str) -> None:
        """Runs the runbook's only command that contains these words."""
        page = (ROOT / "docs/operations/runbook.md").read_text().replace("\\\n", "")
        lines = "".join(re.findall(r"^```sh\n(.*?)^```", page, re.MULTILINE | re.DOTALL)).splitlines()
        commands = [line for line in lines if words in line]
        require(len(commands) == 1, f"the runbook has {len(commands)} commands with `{words}`")
        self.run("bash", "-euo", "pipefail", "-c", commands[0])


def start_emulator(fleet: Fleet) -> str:
    port = free_port()
    # By default, the emulator also connects to a Docker daemon, and opens fixed ports for SFTP and MQTT.
    environment = {
        "GATEWAY_PORT": str(port),
        "BIND_HOST": "127.0.0.1",
        "MINISTACK_HOST": "127.0.0.1",
        "SERVICES": "dynamodb,sqs,s3",
        "LOG_LEVEL": "WARNING",
        "DOCKER_HOST": "unix:///dev/null",
        "SFTP_ENABLED": "0",
        "IOT_MTLS_ENABLED": "0",
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    fleet.start("emulator", [VENV / "python", ROOT / "infra/tests/emulator.py"], env=environment)
    fleet.wait_for_status_200("the emulator", port, "/_ministack/health")
    return f"http://127.0.0.1:{port}"


def require_refusal(site: Installation) -> None:
    layout = site.layout()
    done = subprocess.run(
        [HOOKGATE, "migrate"], capture_output=True, text=True, timeout=TIMEOUT_SECONDS, **site.in_operators_shell
    )
    require(done.returncode == 75, f"`migrate` exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    changes = set(site.layout()) ^ set(layout)
    require(not changes, f"`migrate` refused, but changed {changes}")
    report("`migrate` exits with 75 beside an old worker, and changes no schema or parking setting")


def start_early_worker(site: Installation) -> Machine:
    """Starts a new worker before the migration. It would deliver if a refused `migrate` had converted the parking store."""
    worker = site.machine("early-worker")
    delivered = len(site.fleet.application.deliveries)
    site.launch(worker, HOOKGATE, "--role", "worker")
    log = site.fleet.directory / f"{worker.process}.log"
    site.fleet.wait_until("the new worker asked for the migration", lambda: "needs a migration" in log.read_text())
    site.wait_for_load(15)
    require("hookgate migrate" in log.read_text(), "the new worker does not name the command to run")
    require(request(worker.admin_port, "/readyz")[0] == 503, "the new worker is ready before the migration")
    require(len(site.fleet.application.deliveries) == delivered, "the new worker delivered before the migration")
    report("a new worker that starts too early asks for the migration, and waits")
    return worker


def upgrade(site: Installation, released: Path) -> None:
    first, second = site.machines
    site.start(first, released)
    site.create_tenants()
    site.start(second, released)
    with site.load():
        # The release creates these tables some time after its start.
        site.fleet.wait_until("the history was complete", lambda: "CREATE TABLE hookgate_history.health (" in site.layout())
        site.follow_runbook(DUMP)
        for machine in site.machines:
            require_refusal(site)
            site.restart(machine, released, "--role", "gateway")
        worker = start_early_worker(site)

        delivered = len(site.fleet.application.deliveries)
        site.run(HOOKGATE, "migrate")
        site.fleet.wait_for_status_200(worker.process, worker.admin_port, "/readyz")
        site.fleet.wait_until("the new worker delivered", lambda: len(site.fleet.application.deliveries) > delivered)
        report("after `migrate`, that worker continues by itself")
        site.wait_for_load(50)
        site.restart(second, released, "--role", "gateway")
        site.wait_for_load(25)
        report("the old gateways accept events after the migration, also after a restart")

        for machine in site.machines:
            site.restart(machine, HOOKGATE)
        site.stop(worker)
        report("both processes were replaced")


def restore_earlier_dump(site: Installation) -> None:
    """Restores the dump that was taken before the upgrade."""
    first = site.machines[0]
    first.api("PUT", "tenants/later", {})
    # The shared source spills its events until the restored store is migrated.
    with site.load(may_spill=True):
        for machine in site.machines:
            site.restart(machine, HOOKGATE, "--role", "gateway")
        site.follow_runbook(RESTORE_CONTROL_STORE)
        site.wait_for_load(15)
        for machine in site.machines:
            site.restart(machine, HOOKGATE)
        require(first.api_tenants() == API_TENANTS, f"the restored control store has the tenants {first.api_tenants()}")
        report("the control store from before the upgrade replaced the migrated one, beside running gateways")

    for machine in site.machines:
        site.stop(machine)
    site.empty_database()
    site.follow_runbook(RESTORE_EVERYTHING)
    for machine in site.machines:
        site.start(machine, HOOKGATE)
    with site.load():
        report("the whole dump from before the upgrade was restored into an empty database")


def restore_fixture(site: Installation) -> None:
    recorded = json.loads((FIXTURE / "state.json").read_text())["queries"]
    site.run("psql", site.database, "--set", "ON_ERROR_STOP=1", "--file", FIXTURE / "dump.sql")
    site.follow_runbook(DUMP)
    site.empty_database()
    for machine, command in zip(site.machines, [RESTORE_EVERYTHING, RESTORE_CONTROL_STORE], strict=True):
        site.follow_runbook(command)
        site.start(machine, HOOKGATE, "--role", "gateway")
        require(machine.api_tenants() == {"hosted", "suspended"}, f"the tenants are {machine.api_tenants()}")
        for path, field in ("tenants/hosted/sources", "name"), ("tenants/hosted/events", "id"), ("tokens", "id"):
            found = [item[field] for item in machine.api("GET", path)["items"]]
            expected = [item[field] for item in recorded[f"GET {path}"]["items"]]
            require(found == expected, f"{path} lists {found} instead of {expected}")
        # The next restore must remove this tenant.
        machine.api("PUT", "tenants/later", {})
        site.stop(machine)
    report("its tenants, sources, tokens and history were restored into an empty database, and then over the migrated one")


def main(released: Path) -> None:
    print("== everything in PostgreSQL", flush=True)
    with running_fleet() as fleet:
        site = Installation(fleet)
        site.run(released, "migrate")
        upgrade(site, released)
        restore_earlier_dump(site)

    print("== claims and parking in DynamoDB, the queue in SQS, control and history in PostgreSQL", flush=True)
    with running_fleet() as fleet:
        site = Installation(fleet, start_emulator(fleet))
        site.run(released, "dev", "create-tables")
        # With the backlog on and nothing to convert, a new worker would adopt the table instead of waiting.
        site.run(released, "migrate", "--revert")
        upgrade(site, released)

    print("== a dump of 0.3.0", flush=True)
    with running_fleet() as fleet:
        restore_fixture(Installation(fleet))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve())
