"""Runs a gateway and a worker with the management API, and checks that a new tenant's event reaches its destination.

    api.py ENDPOINT HOOKGATE POLICY    in an empty directory; POLICY is that of the gateways' role without the API

end-to-end.sh runs this after it has applied `with_api`. The worker starts as its task definition says, except that its
volume is a local directory.
"""

import hmac
import http.server
import json
import os
import re
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path

import yaml
from deployment import environment_of, scrape, until
from stand_in import StandIn

endpoint, hookgate, gateway_policy = sys.argv[1:]
aws, received, processes, log = StandIn(endpoint), [], [], Path("log")


class Destination(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        received.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def terraform_variable(name):
    return os.environ[f"TF_VAR_{name}"]


def start(arguments, environment, health):
    processes.append(
        subprocess.Popen([hookgate, *arguments], env=environment, stdout=subprocess.DEVNULL, stderr=log.open("a"))
    )
    until(
        f"{arguments} is healthy",
        lambda: subprocess.run([hookgate, *health], env=environment, capture_output=True).returncode == 0,
    )


def request(method, url, body, headers):
    with urllib.request.urlopen(urllib.request.Request(url, body, headers, method=method), timeout=60) as response:
        return response.read()


def put(path, **settings):
    headers = {"Authorization": f"Bearer {os.environ['API_ADMIN_TOKEN']}"}
    return json.loads(request("PUT", f"http://127.0.0.1:{api_port}/api/v1/{path}", json.dumps(settings).encode(), headers))


definition = aws.client("ecs").describe_task_definition(taskDefinition="api-worker")["taskDefinition"]
container, collector = definition["containerDefinitions"]
policy = aws.client("iam").get_role_policy(RoleName=definition["taskRoleArn"].split("/")[-1], PolicyName="worker")[
    "PolicyDocument"
]
variables = {variable["name"]: variable["value"].replace('"/config-cache/', '"./') for variable in container["environment"]}
api_port = json.loads(terraform_variable("with_api"))["port"]

worker = environment_of(aws, aws.assume("api-worker", policy)) | variables
worker |= {secret["name"]: aws.secret(secret["valueFrom"]) for secret in container["secrets"]}
gateway_policy = json.loads(gateway_policy)
gateway_policy["Statement"] += [statement for statement in policy["Statement"] if statement["Sid"].startswith("Parking")]
gateway = environment_of(aws, aws.assume("api-gateway", gateway_policy)) | variables
gateway |= {
    name: os.environ[name]
    for name in ["API_ADMIN_TOKEN", "API_ENCRYPTION_KEY", "HOOKGATE_HISTORY_CA_BUNDLE", "GITHUB_WEBHOOK_SECRET"]
}
config = ["--config", "env:HOOKGATE_CONFIG"]

destination = http.server.HTTPServer(("127.0.0.1", 0), Destination)
threading.Thread(target=destination.serve_forever, daemon=True).start()
try:
    start(["serve", "--role", "gateway", *config], gateway, ["health", *config])
    start(container["command"], worker, container["healthCheck"]["command"][2:])
    # The load balancer's health check sends no token.
    request("GET", f"http://127.0.0.1:{api_port}/api/v1/openapi.json", None, {})

    put("tenants/initech")
    put("tenants/initech/destinations/app", url=f"http://127.0.0.1:{destination.server_port}", allow_private=True)
    put("tenants/initech/routes/all", to=["app"])
    # The body is too large for a queue message.
    secret, body = "the secret of this webhook", json.dumps({"ref": "main", "note": "x" * 300_000}).encode()
    source = put("tenants/initech/sources/github", plugin="github", secrets={"secret": [secret]})
    assert source["url"] == "https://hooks.example.com/in/initech/github", source
    signature = hmac.new(secret.encode(), body, "sha256").hexdigest()
    headers = {
        "Content-Type": "application/json",
        "X-GitHub-Event": "push",
        "X-GitHub-Delivery": "1",
        "X-Hub-Signature-256": f"sha256={signature}",
    }
    request("POST", f"http://127.0.0.1:{terraform_variable('port')}/in/initech/github", body, headers)
    until("the event is delivered", lambda: received == [body])

    job = yaml.safe_load(collector["environment"][0]["value"])["receivers"]["prometheus"]["config"]["scrape_configs"][0]
    (address,) = job["static_configs"][0]["targets"]
    # The backlog's gauges need not have a series while there is no backlog.
    kept = {
        name
        for name in job["metric_relabel_configs"][0]["regex"].split("|")
        if not re.search("_backlog_(events|oldest)", name)
    }
    until("the worker reports the collector's metrics", lambda: kept <= {name for name, _, _ in scrape(address)})
    until(
        "the worker counts its history under the gateway's names",
        lambda: any(name == "hookgate_history_records_total" and value for name, _, value in scrape(address)),
    )

    for arguments, environment in [(["migrate"], worker), (["destinations", "pause", "initech/app"], gateway)]:
        ran = subprocess.run([hookgate, *arguments, *config], env=environment, capture_output=True, text=True)
        assert ran.returncode == 0, ran.stderr
    assert "AccessDenied" not in log.read_text(), "a role lacks a permission"
except BaseException:
    print(*log.read_text().splitlines()[-30:], sep="\n", file=sys.stderr)
    raise
finally:
    for process in processes:
        process.kill()
        process.wait()
