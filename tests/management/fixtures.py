"""Creates the objects that the requests of conformance.py refer to, and defines a request that each operation accepts."""

import json
import os
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import requests

TIMEOUT_SECONDS = 30

API = "/api/v1"
TENANT = API + "/tenants/{tenant}"
SOURCE = TENANT + "/sources/{name}"
DESTINATION = TENANT + "/destinations/{name}"
ROUTE = TENANT + "/routes/{name}"
ACCOUNT = TENANT + "/accounts/{owner}/{source}/{account}"
OWNER = API + "/tenants/{owner}"
SHARED_SOURCE = OWNER + "/sources/{source}"
PLUGIN = API + "/plugins/{plugin}"
TOKENS = API + "/tokens"

# The name of the provider, and of the source, destination and route that exist beforehand.
NAME = "github"

# The paths whose responses describe an accepted event, apart from those that have `{delivery}`.
EVENT_PATH_ENDINGS = ("/claims", "/claims/forget", "/erasures", "/events", "/preview", "/timelines")


def preset(version: int) -> dict[str, Any]:
    return {"v": 1, "name": "shop", "version": str(version), "of": "hmac", "options": {"header": "X-Signature"}}


class ProviderHandler(BaseHTTPRequestHandler):
    """Responds like GitHub's API for a webhook that has had no deliveries."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"[]")

    def log_message(self, *_: Any) -> None:
        pass


def start_provider() -> str:
    """Starts a mock of the provider's API that runs until the script exits, and returns its URL."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), ProviderHandler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


class Fixtures:
    """The objects that exist on the gateway for the current operation."""

    def __init__(self, gateway: str, application: str) -> None:
        self.gateway = gateway
        self.application = application
        self.provider = start_provider()
        self.session = requests.Session()
        # Ignore proxy variables, so that requests go only to the gateway.
        self.session.trust_env = False
        self.session.headers["Authorization"] = f"Bearer {os.environ['ADMIN_TOKEN']}"
        self.tenants = 0
        # The value of each path parameter. `create` adds the others.
        self.existing = {"name": NAME, "source": NAME, "secret": "secret", "plugin": "shop", "destination": "archive"}
        # The `ce-id` of the latest accepted event.
        self.event_id = ""
        # The id of the latest rejected delivery.
        self.rejection_id = ""

    def accepted_bodies(self) -> dict[str, dict[str, Any]]:
        """Returns a body that the gateway accepts, for each path that takes one."""
        destination = {"url": self.application, "allow_private": True}
        route = {"to": [NAME]}
        retry = {"action": "retry", "filter": {}}
        tenant = self.existing.get("tenant")
        return {
            API + "/claims/forget": self.claim(),
            API + "/erasures": {"tenant": tenant, "source": NAME, "id": self.event_id},
            API + "/parked": retry,
            API + "/replays": {"filter": {"tenant": tenant}},
            PLUGIN: preset(3),
            PLUGIN + "/rollback": {},
            TENANT: {},
            ACCOUNT + "/replay": {},
            DESTINATION: destination,
            DESTINATION + "/preview": destination,
            TENANT + "/limits": {},
            TENANT + "/parked": retry,
            TENANT + "/portal-links": {},
            # This selects the shared queue, which needs no SQS.
            TENANT + "/queue": {},
            TENANT + "/replays": {"filter": {}},
            TENANT + "/validate": {"changes": [{"path": "limits", "settings": {}}]},
            ROUTE: route,
            ROUTE + "/preview": route,
            TENANT + "/routing": {},
            SOURCE: {"plugin": NAME, "secrets": {"secret": ["the secret of the GitHub webhook"]}},
            SOURCE + "/recovery": {"since": f"{datetime.now(UTC) - timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"},
            SOURCE + "/secrets/{secret}": {"value": "the next secret of the webhook", "overlap": "1h"},
            SOURCE + "/test": {},
            TOKENS: {"name": "auditor", "role": "viewer"},
        }

    def accepted_query(self, path: str) -> dict[str, str]:
        """Returns the query parameters that a path requires."""
        timeline = {"id": self.event_id}
        return {API + "/claims": self.claim(), API + "/timelines": timeline, TENANT + "/timelines": timeline}.get(path, {})

    def claim(self) -> dict[str, str]:
        return {"event": f"{self.existing.get('tenant')}/{NAME}/{self.event_id}"}

    def request(self, method: str, path: str, body: dict[str, Any] | None = None) -> Any:
        """Sends a request that must succeed, and returns the body of the response."""
        url = self.gateway + path.format(**self.existing)
        response = self.session.request(method, url, json=body, timeout=TIMEOUT_SECONDS, allow_redirects=False)
        assert response.ok, f"{method} {url}: {response.status_code} {response.text}"
        return response.json() if response.content else None

    def create(self, method: str, path: str) -> None:
        """Creates a tenant with what an operation needs. The name is new, because that of a deleted tenant is reserved."""
        self.tenants += 1
        self.existing["tenant"] = f"tenant-{self.tenants}"
        bodies = self.accepted_bodies()
        for object_path in (TENANT, DESTINATION, ROUTE, SOURCE):
            self.request("PUT", object_path, bodies[object_path])
        self.existing["id"] = self.request("POST", TOKENS, bodies[TOKENS])["token"]["id"]
        if "{replay}" in path:
            self.existing["replay"] = self.request("POST", TENANT + "/replays", bodies[TENANT + "/replays"])["id"]
        if "{plugin}" in path:
            for version in (1, 2):
                self.request("PUT", PLUGIN, preset(version))
        if "{delivery}" in path or path.endswith(EVENT_PATH_ENDINGS):
            event = self.accepted_event(TENANT, {})
            self.existing["delivery"], self.event_id = event["delivery"], event["id"]
        if "{delivery}" in path or path.endswith("/rejections"):
            self.rejection_id = self.rejected_delivery()
        if path.endswith("/recovery"):
            self.enable_recovery()
        if "accounts" in path:
            self.create_account(is_bound=path.startswith(TENANT) and method != "PUT")

    def accepted_event(self, tenant_path: str, settings: dict[str, Any]) -> Any:
        """Sends a test event to a tenant's source, and returns the event when the history has it."""
        result = self.request("POST", tenant_path + "/sources/{name}/test", settings)
        assert result["status"] == 202, f"the test event was not accepted: {result}"
        return first_item(lambda: self.request("GET", tenant_path + "/events"), "the event")

    def rejected_delivery(self) -> str:
        """Posts a request without a signature, and returns its id when the history has it."""
        self.session.post(self.request("GET", SOURCE)["url"], timeout=TIMEOUT_SECONDS, headers={"Authorization": None})
        return str(first_item(lambda: self.request("GET", TENANT + "/rejections"), "the rejection")["delivery"])

    def enable_recovery(self) -> None:
        recover = {
            "api_url": self.provider,
            "allow_private": True,
            "credential": "the-token-of-the-mock-provider",
            "webhook": "repos/acme/shop/hooks/7",
        }
        self.request("PUT", SOURCE, self.accepted_bodies()[SOURCE] | {"recover": recover})

    def create_account(self, is_bound: bool) -> None:
        """Creates another tenant with a shared source, and an account whose event has arrived before any binding."""
        self.existing |= {"owner": f"owner-{self.tenants}", "account": str(self.tenants)}
        self.request("PUT", OWNER, {})
        self.request("PUT", SHARED_SOURCE, self.accepted_bodies()[SOURCE] | {"account": "auto"})
        self.accepted_event(OWNER, {"body": json.dumps({"installation": {"id": self.tenants}})})
        if is_bound:
            self.request("PUT", ACCOUNT)


def first_item(read_page: Callable[[], Any], description: str) -> Any:
    """Waits until a list from the history has an item, and returns it."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (items := read_page()["items"]):
        assert time.monotonic() < deadline, f"{description} was not recorded"
        time.sleep(0.05)
    return items[0]
