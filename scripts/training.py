#!/usr/bin/env python3
"""Sends typical traffic through an instrumented program, for the profile-guided optimization in optimize.sh.

It runs `hookgate` as `init` configures it, and then as a gateway with a separate worker. Exits with 1 if a response is
wrong or an event is not delivered, because the profile would then describe error handling.
"""

import argparse
import hmac
import json
import random
import secrets
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from fleet import TIMEOUT_SECONDS, Event, Fleet, report, require, run, running_fleet
from free_ports import free_port

CONNECTIONS = 32
KEYS_PER_CONNECTION = 4
PROVIDERS = ["github", "stripe"]
# The approximate sizes of the bodies in bytes, with their weights.
SIZES = {300: 10, 2_000: 80, 20_000: 10}
SHARE_OF_DUPLICATES = 0.03
SHARE_OF_FORGERIES = 0.01

SEPARATE_ROLES = """
server = {{ listen = "127.0.0.1:{webhooks}", drain_delay = "0s" }}
admin.listen = "127.0.0.1:{gateway_admin}"
store.path = "data"
queue.listen = {{ address = "127.0.0.1:{queue}", access_keys.worker = "file:shared.key" }}
worker.admin_listen = "127.0.0.1:{worker_admin}"
destinations.app = {{ url = "{url}", allow_private = true, secrets = ["file:shared.key"] }}
routes = [{{ to = ["app"] }}]
"""

SOURCES = "".join(
    f'\n[tenants.acme.sources.{provider}-events]\nplugin = "{provider}"\nsecrets.secret = ["file:shared.key"]\n'
    for provider in PROVIDERS
)


def body_of(event: Event, size: int, generator: random.Random) -> bytes:
    """Returns a body that has the fields of both providers."""
    items = [
        {
            "id": generator.randbytes(8).hex(),
            "amount": generator.randrange(100_000),
            "url": "https://example.com/",
            "paid": True,
        }
        for _ in range(size // 100)
    ]
    fields = {
        "id": f"evt_{event.repository}_{event.number}",
        "type": "invoice.paid",
        "created": int(time.time()),
        "action": "opened",
        "number": event.number,
        "data": {"object": {"id": f"in_{event.repository}", "customer": f"cus_{event.repository}", "items": items}},
        "repository": {"id": event.repository},
    }
    return json.dumps(fields, separators=(",", ":")).encode()


def headers_of(provider: str, event: Event, body: bytes, secret: str) -> dict[str, str]:
    common = {"Content-Type": "application/json", "User-Agent": provider, "Accept": "*/*"}
    if provider == "stripe":
        now = int(time.time())
        signature = hmac.new(secret.encode(), b"%d.%b" % (now, body), "sha256").hexdigest()
        return common | {"Stripe-Signature": f"t={now},v1={signature}"}
    return common | {
        "X-GitHub-Event": "issues",
        "X-GitHub-Delivery": f"{event.repository}-{event.number}",
        "X-Hub-Signature-256": "sha256=" + hmac.new(secret.encode(), body, "sha256").hexdigest(),
    }


class Training:
    def __init__(self, fleet: Fleet, program: Path, events: int) -> None:
        self.fleet = fleet
        self.program = program
        self.events = events
        self.secret = secrets.token_hex()

    def directory(self, name: str) -> Path:
        """Returns the directory of one process, with the shared secret in the file `shared.key`."""
        directory = self.fleet.directory / name
        directory.mkdir(exist_ok=True)
        (directory / "shared.key").write_text(self.secret)
        return directory

    def start(self, name: str, command: list[str | Path], configuration: str, admin_port: int) -> None:
        file = self.directory(name) / "training.toml"
        file.write_text(configuration)
        self.fleet.start(name, [*command, "--config", file])
        self.fleet.wait_for_status_200(name, admin_port, "/readyz")

    def send(self, port: int, sender: int, count: int) -> set[Event]:
        """Sends `count` events over one connection, with some duplicates and forgeries among them."""
        generator = random.Random(sender)
        provider = PROVIDERS[sender % len(PROVIDERS)]
        path = f"/in/acme/{provider}-events"
        events = [Event(sender * KEYS_PER_CONNECTION + generator.randrange(KEYS_PER_CONNECTION), n) for n in range(count)]
        with closing(HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_SECONDS)) as connection:
            for event, size in zip(events, generator.choices(list(SIZES), list(SIZES.values()), k=count), strict=True):
                body = body_of(event, size, generator)
                requests = [(self.secret, 202)]
                if generator.random() < SHARE_OF_DUPLICATES:
                    requests.append((self.secret, 200))
                if generator.random() < SHARE_OF_FORGERIES:
                    requests.append(("forged", 401))
                for secret, expected in requests:
                    connection.request("POST", path, body, headers_of(provider, event, body, secret))
                    response = connection.getresponse()
                    text = response.read().decode()
                    require(response.status == expected, f"{event} got {response.status} instead of {expected}: {text}")
        return set(events)

    def exercise(self, setup: str, port: int) -> None:
        """Sends events concurrently and then one at a time, waits for their delivery, and stops the processes."""
        print(f"training {setup}", flush=True)
        application = self.fleet.application
        application.deliveries.clear()
        with ThreadPoolExecutor(CONNECTIONS) as senders:
            count = self.events // CONNECTIONS
            batches = list(senders.map(lambda sender: self.send(port, sender, count), range(CONNECTIONS)))
        sent = self.send(port, CONNECTIONS, self.events // 10).union(*batches)
        self.fleet.wait_until("every event was delivered", lambda: set(application.events()) >= sent)
        # A program writes its profile only when it exits normally. The worker is stopped before its queue.
        for name in reversed(list(self.fleet.processes)):
            require(self.fleet.stop(name, signal.SIGTERM) == 0, f"{name} did not shut down gracefully")
        report(f"all {len(sent)} events were delivered")

    def one_process(self) -> None:
        directory = self.directory("single")
        destination = self.fleet.application.url("single")
        run([self.program, "init", "--provider", "github", "--tenant", "acme", "--to", destination], cwd=directory)
        configuration = (directory / "hookgate.toml").read_text()
        ports = {port: free_port() for port in (8080, 8081, 8082)}
        for default, port in ports.items():
            configuration = configuration.replace(f'"127.0.0.1:{default}"', f'"127.0.0.1:{port}"')
        self.start("single", [self.program, "serve"], configuration + SOURCES, ports[8081])
        self.exercise("one process with the history", ports[8080])

    def two_processes(self) -> None:
        webhooks, queue, gateway_admin, worker_admin = (free_port() for _ in range(4))
        url = self.fleet.application.url("worker")
        configuration = SEPARATE_ROLES.format(
            webhooks=webhooks, queue=queue, gateway_admin=gateway_admin, worker_admin=worker_admin, url=url
        )
        for role, admin in ("gateway", gateway_admin), ("worker", worker_admin):
            self.start(role, [self.program, "serve", "--role", role], configuration + SOURCES, admin)
        self.exercise("a gateway, and a worker that uses the SQS API", webhooks)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="the directory that contains `hookgate`")
    parser.add_argument("--events", type=int, default=16_000, help="the number of concurrent events in each setup")
    arguments = parser.parse_args()
    program = arguments.directory.resolve() / "hookgate"
    with running_fleet(program) as fleet:
        training = Training(fleet, program, arguments.events)
        training.one_process()
        training.two_processes()


if __name__ == "__main__":
    main()
