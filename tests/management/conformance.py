"""Sends requests that Schemathesis generates from the gateway's OpenAPI document, and checks every response against it.

Usage: ADMIN_TOKEN=TOKEN conformance.py GATEWAY_URL APPLICATION_URL [SEED]

The gateway needs a history and the global destination `archive`. It calls only APPLICATION_URL and a mock provider in this
process: previews send nothing, and a request that would save a generated address is sent as a dry run.
Hypothesis writes caches to the current directory.
"""

import json
import random
import sys
from collections import Counter

import hypothesis
import schemathesis
from fixtures import DESTINATION, PLUGIN, ROUTE, SOURCE, TENANT, TIMEOUT_SECONDS, Fixtures, preset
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

# The numbers of examples for each operation, once with valid and once with invalid data.
EXAMPLES_WITH_BODY = 80
EXAMPLES_WITHOUT_BODY = 10

# The fields that say where the gateway connects to, for each path that saves them.
ADDRESS_FIELDS = {
    DESTINATION: ("url", "queue", "kafka", "oauth2", "proxy", "refetch"),
    SOURCE: ("recover", "key_hosts"),
}


class ConformanceTest:
    """Generates and sends requests, and collects their statuses and the failed checks."""

    def __init__(self, fixtures: Fixtures, seed: int) -> None:
        self.fixtures = fixtures
        self.seed = seed
        self.random = random.Random()
        self.statuses: dict[str, Counter[int]] = {}
        self.failures: dict[tuple[str, str], str] = {}

    def create_objects(self, operation: APIOperation) -> None:
        self.fixtures.create(operation.method.upper(), operation.path)
        # A destination cannot be deleted while a route names it, so most tenants of that operation have no route.
        if operation.label == f"DELETE {DESTINATION}" and self.random.random() < 0.8:
            self.fixtures.request("DELETE", ROUTE)

    def steer(self, case: Case) -> None:
        """Changes most requests so that they reach the handler. Generated names, cursors and ETags almost never match."""
        # Only a generated name creates a tenant, so that operation keeps more of them.
        share = 0.6 if case.operation.label == f"PUT {TENANT}" else 0.9
        for name in sorted(case.path_parameters):
            if self.random.random() < share:
                case.path_parameters[name] = self.fixtures.existing[name]
        if "delivery" in case.path_parameters and self.random.random() < 0.3:
            case.path_parameters["delivery"] = self.fixtures.rejection_id
        for name in ("If-Match", "If-None-Match"):
            if self.random.random() < 0.8:
                case.headers.pop(name, None)
        # An invalid query is rejected before the handler runs.
        if self.random.random() < (0.7 if case.operation.body else 0.4):
            case.query.clear()
            case.query.update(self.fixtures.accepted_query(case.path))
        if self.random.random() < 0.8:
            case.query.pop("after", None)
        if "tenant" in case.query and self.random.random() < 0.8:
            case.query["tenant"] = self.fixtures.existing["tenant"]
        # A body with many generated fields is almost always rejected, so add only a few of them to an accepted body.
        if case.path == PLUGIN:
            if case.method == "PUT" and self.random.random() < 0.5:
                case.body = json.dumps(preset(self.random.randint(1, 20))).encode()
        elif isinstance(case.body, dict) and self.random.random() < 0.7:
            names = self.random.sample(sorted(case.body), min(len(case.body), self.random.randint(0, 2)))
            case.body = self.fixtures.accepted_bodies()[case.path] | {name: case.body[name] for name in names}

    def saves_generated_address(self, case: Case) -> bool:
        if case.path not in ADDRESS_FIELDS or not isinstance(case.body, dict):
            return False
        return any(case.body.get(name) not in (None, self.fixtures.application) for name in ADDRESS_FIELDS[case.path])

    def check(self, case: Case) -> None:
        """Sends a request. Failures are collected rather than shrunk, because a request changes the gateway's state."""
        self.steer(case)
        if self.saves_generated_address(case):
            case.query["dry_run"] = "true"
        # The first request of an operation has the token, because some operations have only one distinct request.
        lacks_token = self.statuses[case.operation.label] and self.random.random() < 0.02
        headers = {"Authorization": None} if lacks_token else {}
        gateway, session = self.fixtures.gateway, self.fixtures.session
        response = case.call(gateway, session, headers, timeout=TIMEOUT_SECONDS, allow_redirects=False)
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


def require_accepted_bodies(operations: list[APIOperation], fixtures: Fixtures) -> None:
    bodies = fixtures.accepted_bodies()
    if missing := [operation.label for operation in operations if operation.body and operation.path not in bodies]:
        sys.exit("Add a body to `accepted_bodies` in fixtures.py for each of these operations:\n" + "\n".join(missing))


def main() -> None:
    fixtures = Fixtures(sys.argv[1], sys.argv[2])
    schema = schemathesis.openapi.from_dict(fixtures.request("GET", "/api/v1/openapi.json"))
    # Otherwise many of the invalid requests would only lack the token.
    schema.config.generation.update(with_security_parameters=False)
    operations = [operation.ok() for operation in schema.get_all_operations()]
    require_accepted_bodies(operations, fixtures)

    test = ConformanceTest(fixtures, int(sys.argv[3]) if len(sys.argv) > 3 else DEFAULT_SEED)
    for operation in operations:
        test.run(operation)

    for (label, title), details in test.failures.items():
        print(f"\n{label}: {title}\n{details}")
    total = sum(test.statuses.values(), Counter())
    print(f"\n{total.total()} requests: {dict(sorted(total.items()))}")
    assert not test.failures, f"{len(test.failures)} checks failed"
    handled = sum(count for status, count in total.items() if status < 300 or status == 422)
    assert handled >= 0.4 * total.total(), "at least 40% of the responses must have a 2xx status or 422"


if __name__ == "__main__":
    main()
