"""Onboards the tenant `acme` with a client that openapi-python-client generates from the gateway's OpenAPI document.

Usage: ADMIN_TOKEN=TOKEN generated_client.py GATEWAY_URL APPLICATION_URL

Sends the events `a1` and `a2` to the source `github`. The caller checks that the application receives them.
"""

import hashlib
import hmac
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

import httpx

SECRET = "the secret of the GitHub webhook"


def generate(gateway: str, directory: Path) -> None:
    """Generates the package `hookgate_client` in `directory`. A warning of the generator is a failure."""
    document, config = directory / "openapi.json", directory / "config.json"
    document.write_bytes(httpx.get(f"{gateway}/api/v1/openapi.json", trust_env=False).raise_for_status().content)
    # The default hooks only format the code.
    config.write_text(json.dumps({"post_hooks": []}))
    command = [sys.executable, "-m", "openapi_python_client", "generate", "--fail-on-warning", "--meta", "none"]
    subprocess.run(
        [*command, "--path", document, "--config", config, "--output-path", directory / "hookgate_client"], check=True
    )


def expect(status: int, response: Any) -> Any:
    """Checks the status of a response of the generated client, and returns the parsed body."""
    assert response.status_code == status, f"expected {status}, got {response.status_code}: {response.content!r}"
    return response.parsed


def send_event(url: str, event_id: str) -> None:
    """Posts an event that is signed as GitHub would sign it."""
    body = json.dumps({"zen": "Design for failure.", "id": event_id}).encode()
    headers = {
        "Content-Type": "application/json",
        "X-GitHub-Event": "push",
        "X-GitHub-Delivery": event_id,
        "X-Hub-Signature-256": "sha256=" + hmac.new(SECRET.encode(), body, hashlib.sha256).hexdigest(),
    }
    response = httpx.post(url, content=body, headers=headers, timeout=30, trust_env=False)
    assert response.status_code == 202, f"{event_id}: {response.status_code} {response.text}"


def onboard(gateway: str, application: str) -> None:
    # The package exists only after `generate` has run.
    from hookgate_client import AuthenticatedClient, models
    from hookgate_client.api.destinations import put_destination
    from hookgate_client.api.routes import put_route
    from hookgate_client.api.sources import get_source, put_source
    from hookgate_client.api.tenants import put_tenant

    client = AuthenticatedClient(
        gateway, os.environ["ADMIN_TOKEN"], timeout=httpx.Timeout(30), httpx_args={"trust_env": False}
    )
    expect(201, put_tenant.sync_detailed("acme", client=client, body=models.TenantSettings()))
    destination = models.DestinationSettings(url=application, allow_private=True)
    expect(201, put_destination.sync_detailed("acme", "app", client=client, body=destination))
    expect(201, put_route.sync_detailed("acme", "all", client=client, body=models.RouteSettings(to=["app"])))
    settings = models.SourceSettings.from_dict({"plugin": "github", "secrets": {"secret": [SECRET]}})
    source = expect(201, put_source.sync_detailed("acme", "github", client=client, body=settings))
    send_event(source.url, "a1")

    read = get_source.sync_detailed("acme", "github", client=client)
    settings = expect(200, read).settings
    [stored] = settings.secrets["secret"]
    assert isinstance(stored, models.StoredSecret), stored
    assert SECRET.encode() not in read.content

    # Another field changes, so that the gateway has to store the source again.
    settings.keep_signature = True
    written = put_source.sync_detailed("acme", "github", client=client, body=settings, if_match=read.headers["ETag"])
    source = expect(200, written)
    assert source.settings == settings, source.settings
    send_event(source.url, "a2")


def main() -> None:
    gateway, application = sys.argv[1:]
    with tempfile.TemporaryDirectory() as directory:
        generate(gateway, Path(directory))
        sys.path.insert(0, directory)
        onboard(gateway, application)


if __name__ == "__main__":
    main()
