#!/usr/bin/env python3
"""Shows that a fleet on PostgreSQL loses and reorders nothing when a gateway and a worker are killed.

The processes have the configuration of infra/compose/compose.yaml. Exits with 1 if a check fails.
"""

import secrets
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import groupby

from fleet import WEBHOOK_PORT, ComposeServices, Delivery, Event, Failure, Fleet, report, require, run, running_fleet
from paths import ROOT

KEYS = range(1, 9)
NUMBERS = range(1, 31)
EVENTS = {Event(key, number) for key in KEYS for number in NUMBERS}
# The kills happen while the application handles this event.
INTERRUPTED = Event(1, 10)
# The providers send the later events after the kills, so that the remaining processes have new work.
LAST_BEFORE_KILLS = 20
GATEWAYS = ["gateway-1", "gateway-2"]
WORKERS = ["worker-1", "worker-2"]


class Demo:
    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        self.secret = secrets.token_hex()
        self.ports: dict[str, int] = {}
        self.killed_worker = ""
        self.is_gateway_killed = False
        self.kills_done = threading.Event()

    def start(self) -> None:
        password = secrets.token_hex()
        configuration = run([sys.executable, ROOT / "infra/image/config_of.py", ComposeServices.FILE, "HOOKGATE_CONFIG"])
        environment = {
            "HOOKGATE_CONFIG": configuration,
            "DATABASE_PASSWORD": password,
            "ADMIN_TOKEN": secrets.token_hex(),
            "GITHUB_WEBHOOK_SECRET": self.secret,
        }
        config = ["--config", "env:HOOKGATE_CONFIG"]
        services = ComposeServices(self.fleet, password)
        services.run(["migrate", *config], environment)
        print(f"PostgreSQL runs on port {services.database_port}, and `hookgate migrate` has created the tables")
        for name in GATEWAYS:
            self.ports[name] = services.start(name, ["serve", "--role", "gateway", *config], environment)[WEBHOOK_PORT]
            print(f"{name} receives webhooks on port {self.ports[name]}")
        for name in WORKERS:
            services.start(name, ["serve", "--role", "worker", *config], environment)
            print(f"{name} delivers events")

    def kill_during_delivery(self, delivery: Delivery) -> bool:
        if delivery.event != INTERRUPTED or self.killed_worker:
            return True
        self.killed_worker = delivery.worker
        self.is_gateway_killed = True
        for name in GATEWAYS[0], delivery.worker:
            self.fleet.stop(name, signal.SIGKILL)
        print(f"killed {GATEWAYS[0]}, and {delivery.worker} in the middle of a delivery (SIGKILL)", flush=True)
        self.kills_done.set()
        return False

    def send(self, event: Event, gateway: str) -> int:
        """Returns 202 for a new event and 200 for a duplicate. Like a load balancer, avoids a gateway that is down."""
        status, body = event.send(self.ports[gateway], self.secret)
        if status == 0 and gateway == GATEWAYS[0] and self.is_gateway_killed:
            return self.send(event, GATEWAYS[1])
        require(status in (200, 202), f"{gateway} responded to {event} with {status}: {body.decode()}")
        return status

    def send_key(self, key: int) -> None:
        """Sends each event to one gateway, and then again to the other."""
        for number in NUMBERS:
            if number > LAST_BEFORE_KILLS:
                self.fleet.wait_until(f"a worker tried to deliver {INTERRUPTED}", self.kills_done.is_set)
            event = Event(key, number)
            self.send(event, GATEWAYS[number % 2])
            require(self.send(event, GATEWAYS[1 - number % 2]) == 200, f"the second copy of {event} was accepted as new")

    def verify(self) -> None:
        application = self.fleet.application
        try:
            self.fleet.wait_until("every event was delivered", lambda: set(application.events()) >= EVENTS)
        except Failure as failure:
            raise Failure(f"{failure}; {len(EVENTS - set(application.events()))} are missing") from None
        for name in {*GATEWAYS, *WORKERS} & self.fleet.processes.keys():
            require(self.fleet.stop(name, signal.SIGTERM) == 0, f"{name} did not shut down gracefully")
        report(f"all {len(EVENTS)} events were delivered, including the one that the kill interrupted")

        for key in KEYS:
            deliveries = [delivery for delivery in application.deliveries if delivery.event.repository == key]
            attempts = [list(group) for _, group in groupby(deliveries, lambda delivery: delivery.event)]
            order = [first.event.number for first, *_ in attempts]
            require(order == list(NUMBERS), f"the events of key {key} arrived in the order {order}")
            # A worker that is killed after the application's response cannot record that response.
            for first, *repeats in attempts:
                is_explained = first.worker == self.killed_worker and len(repeats) == 1
                require(not repeats or is_explained, f"{first.event} was repeated, but not because of the kill")
                for repeat in repeats:
                    require(repeat.idempotency_key == first.idempotency_key, f"{first.event} changed its Idempotency-Key")
        report(f"the events of each of the {len(KEYS)} keys arrived in order")
        repeated = len(application.deliveries) - len(EVENTS)
        report(f"only events of the killed worker were repeated ({repeated}), and with the same Idempotency-Key")


def main() -> None:
    with running_fleet() as fleet:
        demo = Demo(fleet)
        demo.start()
        fleet.application.accepts = demo.kill_during_delivery
        print(f"sending {len(EVENTS)} signed webhooks, each to both gateways", flush=True)
        with ThreadPoolExecutor(len(KEYS)) as providers:
            list(providers.map(demo.send_key, KEYS))
        report(f"all {len(EVENTS)} webhooks were accepted, and each second copy was recognized as a duplicate")
        print("waiting for the other worker to take over the killed worker's keys", flush=True)
        demo.verify()


if __name__ == "__main__":
    main()
