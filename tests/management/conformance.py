"""Sends requests that Schemathesis generates from the gateway's OpenAPI document, and checks every response against it.

Usage: ADMIN_TOKEN=TOKEN conformance.py GATEWAY_URL APPLICATION_URL [SEED]

The gateway needs a history and the global destination `archive`. It accepts no event, and each operation starts with a new
destination at APPLICATION_URL, so it never calls a generated URL.
Hypothesis writes caches to the current directory.
"""

import json
import os
import random
import sys
import time
from collections import Counter
from typing import Any

import hypothesis
import requests
import schemathesis
from schemathesis import APIOperation, Case, GenerationMode
from schemathesis.checks import not_a_server_error
from schemathesis.core.failures import FailureGroup
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    response_headers_conformance,
    response_schema_conformance,
    status_code_conformance,
)

CHECKS = [
    not_a_server_error,
    status_code_conformance,
    content_type_conformance,
    response_headers_conformance,
    response_schema_conformance,
]

DEFAULT_SEED = 73
TIMEOUT_SECONDS = 30

# The numbers of examples for each operation, once with valid and once with invalid data.
EXAMPLES_WITH_BODY = 80
EXAMPLES_WITHOUT_BODY = 10

TENANT = "/api/v1/tenants/{tenant}"
SOURCE = TENANT + "/sources/{name}"
DESTINATION = TENANT + "/destinations/{name}"
ROUTE = TENANT + "/routes/{name}"
REPLAYS = TENANT + "/replays"
PLUGIN = "/api/v1/plugins/{plugin}"
TOKENS = "/api/v1/tokens"

# The name of the provider, and of the source, destination and route that exist beforehand.
NAME = "github"

# A body that the gateway accepts, for each path that takes one.
ACCEPTED_BODIES: dict[str, dict[str, Any]] = {
    TENANT: {},
    DESTINATION: {"url": sys.argv[2], "allow_private": True},
    ROUTE: {"to": [NAME]},
    SOURCE: {"plugin": NAME, "secrets": {"secret": ["the secret of the GitHub webhook"]}},
    SOURCE + "/secrets/{secret}": {"value": "the next secret of the webhook", "overlap": "1h"},
    TENANT + "/limits": {},
    TENANT + "/routing": {},
    TENANT + "/portal-links": {},
    TENANT + "/parked": {"action": "retry", "filter": {}},
    REPLAYS: {"filter": {}},
    PLUGIN + "/rollback": {},
    TOKENS: {"name": "auditor", "role": "viewer"},
}


def preset(version: int) -> dict[str, Any]:
    return {"v": 1, "name": "shop", "version": str(version), "of": "hmac", "options": {"header": "X-Signature"}}


class ConformanceTest:
    """Generates and sends requests, and collects their statuses and the failed checks."""

    def __init__(self, gateway: str, seed: int) -> None:
        self.gateway = gateway
        self.seed = seed
        self.random = random.Random()
        self.session = requests.Session()
        # Ignore proxy variables, so that requests go only to the gateway.
        self.session.trust_env = False
        self.session.headers["Authorization"] = f"Bearer {os.environ['ADMIN_TOKEN']}"
        self.tenants = 0
        self.existing = {"name": NAME, "secret": "secret", "plugin": "shop", "destination": "archive"}
        self.statuses: dict[str, Counter[int]] = {}
        self.failures: dict[tuple[str, str], str] = {}

    def request(self, method: str, path: str, body: dict[str, Any] | None = None) -> Any:
        """Sends a request that must succeed, and returns the body of the response."""
        url = self.gateway + path.format(**self.existing)
        response = self.session.request(method, url, json=body, timeout=TIMEOUT_SECONDS, allow_redirects=False)
        assert response.ok, f"{method} {url}: {response.status_code} {response.text}"
        return response.json() if response.content else None

    def create_objects(self, operation: APIOperation) -> None:
        """Creates a tenant with its objects, and a token. The name is new, because that of a deleted tenant is reserved."""
        self.tenants += 1
        self.existing["tenant"] = f"tenant-{self.tenants}"
        for path in (TENANT, DESTINATION, ROUTE, SOURCE):
            self.request("PUT", path, ACCEPTED_BODIES[path])
        self.existing["id"] = self.request("POST", TOKENS, ACCEPTED_BODIES[TOKENS])["token"]["id"]
        if "{replay}" in operation.path:
            self.existing["replay"] = self.request("POST", REPLAYS, ACCEPTED_BODIES[REPLAYS])["id"]
        if "{plugin}" in operation.path:
            for version in (1, 2):
                self.request("PUT", PLUGIN, preset(version))
        if "{delivery}" in operation.path:
            self.existing["delivery"] = self.rejected_delivery()
        # A destination cannot be deleted while a route names it, so most tenants of that operation have no route.
        if operation.label == f"DELETE {DESTINATION}" and self.random.random() < 0.8:
            self.request("DELETE", ROUTE)

    def rejected_delivery(self) -> str:
        """Posts a request without a signature, and returns its id when the history has it."""
        self.session.post(self.request("GET", SOURCE)["url"], timeout=TIMEOUT_SECONDS, headers={"Authorization": None})
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not (rejections := self.request("GET", TENANT + "/rejections")["items"]):
            assert time.monotonic() < deadline, "the rejection was not recorded"
            time.sleep(0.05)
        return str(rejections[0]["delivery"])

    def steer(self, case: Case) -> None:
        """Changes most requests so that they reach the handler. Generated names, cursors and ETags almost never match."""
        # Only a generated name creates a tenant, so that operation keeps more of them.
        share = 0.6 if case.operation.label == f"PUT {TENANT}" else 0.9
        for name in sorted(case.path_parameters):
            if self.random.random() < share:
                case.path_parameters[name] = self.existing[name]
        for name in ("If-Match", "If-None-Match"):
            if self.random.random() < 0.8:
                case.headers.pop(name, None)
        # An invalid query is rejected before the handler runs.
        if self.random.random() < (0.7 if case.operation.body else 0.4):
            case.query.clear()
        if self.random.random() < 0.8:
            case.query.pop("after", None)
        if "tenant" in case.query and self.random.random() < 0.8:
            case.query["tenant"] = self.existing["tenant"]
        # A body with many generated fields is almost always rejected, so add only a few of them to an accepted body.
        if case.path == PLUGIN:
            if case.method == "PUT" and self.random.random() < 0.5:
                case.body = json.dumps(preset(self.random.randint(1, 20))).encode()
        elif isinstance(case.body, dict) and self.random.random() < 0.7:
            names = self.random.sample(sorted(case.body), min(len(case.body), self.random.randint(0, 2)))
            case.body = ACCEPTED_BODIES[case.path] | {name: case.body[name] for name in names}

    def check(self, case: Case) -> None:
        """Sends a request. Failures are collected rather than shrunk, because a request changes the gateway's state."""
        self.steer(case)
        # The first request of an operation has the token, because some operations have only one distinct request.
        lacks_token = self.statuses[case.operation.label] and self.random.random() < 0.02
        headers = {"Authorization": None} if lacks_token else {}
        response = case.call(self.gateway, self.session, headers, timeout=TIMEOUT_SECONDS, allow_redirects=False)
        label, sent = case.operation.label, response.request
        self.statuses[label][response.status_code] += 1
        try:
            case.validate_response(response, checks=CHECKS)
        except FailureGroup as group:
            for failure in group.exceptions:
                self.failures.setdefault(
                    (label, f"{failure.title} ({response.status_code})"),
                    f"{failure.message}\n> {sent.method} {sent.url}\n> {sent.headers}\n> {sent.body!r}\n"
                    f"< {response.status_code} {response.headers}\n< {response.content!r}",
                )
        if sent.method == "DELETE" and response.status_code < 300:
            self.create_objects(case.operation)

    def run(self, operation: APIOperation) -> None:
        self.statuses[operation.label] = Counter()
        self.random.seed(f"{self.seed} {operation.label}")
        self.create_objects(operation)
        settings = hypothesis.settings(
            max_examples=EXAMPLES_WITH_BODY if operation.body else EXAMPLES_WITHOUT_BODY,
            database=None,
            deadline=None,
            phases=[hypothesis.Phase.generate],
            suppress_health_check=list(hypothesis.HealthCheck),
        )
        # Every string is a valid path parameter, so only a query or a body can violate the schema.
        can_be_invalid = operation.query or operation.body
        for mode in [GenerationMode.POSITIVE, GenerationMode.NEGATIVE] if can_be_invalid else [GenerationMode.POSITIVE]:

            @hypothesis.seed(self.seed)
            @settings
            @hypothesis.given(case=operation.as_strategy(generation_mode=mode))
            def send(case: Case) -> None:
                self.check(case)

            send()

        statuses = self.statuses[operation.label]
        print(operation.label, dict(sorted(statuses.items())))
        if not any(200 <= status < 300 for status in statuses):
            self.failures[operation.label, "No response had a 2xx status"] = str(statuses)
        if operation.body and 422 not in statuses:
            self.failures[operation.label, "No response had the status 422"] = str(statuses)


def main() -> None:
    test = ConformanceTest(sys.argv[1], int(sys.argv[3]) if len(sys.argv) > 3 else DEFAULT_SEED)
    schema = schemathesis.openapi.from_dict(test.request("GET", "/api/v1/openapi.json"))
    # Otherwise many of the invalid requests would only lack the token.
    schema.config.generation.update(with_security_parameters=False)
    for operation in schema.get_all_operations():
        test.run(operation.ok())

    for (label, title), details in test.failures.items():
        print(f"\n{label}: {title}\n{details}")
    total = sum(test.statuses.values(), Counter())
    print(f"\n{total.total()} requests: {dict(sorted(total.items()))}")
    assert not test.failures, f"{len(test.failures)} checks failed"
    handled = sum(count for status, count in total.items() if status < 300 or status == 422)
    assert handled >= 0.4 * total.total(), "at least 40% of the responses must have a 2xx status or 422"


if __name__ == "__main__":
    main()
