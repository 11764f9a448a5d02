"""Tests the Helm chart and the Compose fleet. No pod or container runs: their commands run as ordinary processes.

test.sh installs the tools, and runs this file.
"""

import json
import os
import re
import secrets
import signal
import subprocess
import tomllib
from base64 import b64encode
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from hashlib import sha256
from pathlib import Path

from cluster import Cluster, Json, Namespace, Pod

from fleet import (
    HOOKGATE,
    TIMEOUT_SECONDS,
    ComposeServices,
    Event,
    Failure,
    Fleet,
    report,
    request,
    require,
    run,
    running_fleet,
)

HERE = Path(__file__).resolve().parent
CHART = HERE / "hookgate"
POSTGRES = HERE / "examples/postgres.yaml"
AWS = HERE / "examples/aws.yaml"
CLOUDNATIVEPG = HERE / "examples/cloudnativepg.yaml"
DESTINATION = "http://orders.shop.svc:8000/events"
# The contents of the Secrets.
API_TOKEN, ENCRYPTION_KEY, PASSWORD, WEBHOOK_SECRET = SECRETS = [secrets.token_hex() for _ in range(4)]

# Each setting that Helm must reject, with a word that its error must contain.
BAD_VALUES = [
    (POSTGRES, "image.repository=", "repository"),
    (POSTGRES, "image.tag=a b", "tag"),
    (POSTGRES, "backend=kafka", "backend"),
    (POSTGRES, "backend=aws", "queue"),
    (POSTGRES, "replicas=3", "replicas"),
    (POSTGRES, "gateway.replica=3", "replica"),
    (POSTGRES, "worker.replicas=-1", "replicas"),
    (POSTGRES, "gateway.maxUnavailable=half", "maxUnavailable"),
    (POSTGRES, "worker.autoscaling.enabled=true,worker.autoscaling.minReplicas=11", "minReplicas"),
    (POSTGRES, "service.type=ExternalName", "type"),
    (POSTGRES, "service.externalTrafficPolicy=Local", "LoadBalancer"),
    (POSTGRES, "service.type=NodePort,service.externalTrafficPolicy=local", "externalTrafficPolicy"),
    (POSTGRES, "service.type=LoadBalancer,config.tenants.acme.sources.github.allow_from={192.0.2.0/24}", "Local"),
    (POSTGRES, "service.type=NodePort,config.api.database=main,config.api.encryption_keys={env:KEY}", "Local"),
    (POSTGRES, "pluginVolume.hostPath.path=/plugins", "hostPath"),
    (POSTGRES, "config.admin.token=an-inline-token", "token"),
    (POSTGRES, "config.databases.main.url=postgres://hookgate:inline@db/hookgate", "url"),
    (POSTGRES, "config.tenants.acme.sources.github.secrets.secret={inline}", "secret"),
    (POSTGRES, "config.tenants.acme.destinations.orders.secrets={inline}", "secrets"),
    (POSTGRES, "config.server.listen=127.0.0.1:80", "listen"),
    (POSTGRES, "config.store.kind=embedded", "kind"),
    (POSTGRES, "config.history.retention=7days", "database"),
    (POSTGRES, "config.payloads.directory=payloads", "url"),
    (AWS, "config.queue.sqs.url=https://sqs.example/standard", "url"),
    (AWS, "config.store.kind=memory", "kind"),
    (AWS, "config.parking.table=null", "parking"),
    (AWS, "config.worker.dead_letters=null", "dead_letters"),
    (AWS, "config.queue.sqs.separate.big.url=https://sqs.example/big.fifo", "dead_letters"),
]

# Text that would break out of a TOML string, a YAML scalar or a template if the chart did not escape it.
TEXT = (
    '"\'\'\'"""\\ \\u0041\n[admin]\nlisten = 1\n---\n# {{ .Release.Name }} <no value> $(HOME) %s & é😀\t\r\x01\x7f\x85\u2028'
)
OPTIONS = {TEXT: TEXT, "a.b": [{TEXT: [TEXT]}, {}], "numbers": [5, 20_000_000, -1, 0.5], "off": False, "empty": {}, "": ""}


def values_file(fleet: Fleet, name: str, values: Json) -> Path:
    path = fleet.directory / f"{name}.json"
    # YAML has no surrogate pairs, and cannot have DEL or NEL unescaped.
    text = json.dumps(values, ensure_ascii=False).translate({code: f"\\u{code:04x}" for code in (0x7F, 0x85, 0x2028)})
    path.write_text(text, encoding="utf-8")
    return path


class Release(Namespace):
    """The release `hookgate`, in a namespace of its own that has the examples' Secrets."""

    def __init__(self, fleet: Fleet, cluster: Cluster, name: str, **shared_secrets: str) -> None:
        super().__init__(cluster, name)
        self.fleet = fleet
        self.create("secrets", "hookgate", stringData=shared_secrets)
        self.create("secrets", "hookgate-sources", stringData={"GITHUB_WEBHOOK_SECRET": WEBHOOK_SECRET})

    def helm(self, *arguments: str | Path) -> str:
        return run(["helm", "--namespace", self.name, *arguments], env=self.cluster.environment)

    def pod(self, workload: Json) -> Pod:
        return self.prepare(workload, self.fleet.directory, {DESTINATION: self.fleet.application.url("worker")})

    def deploy(self, command: str, files: list[Path], run_job: Callable[[Pod], object] | None) -> None:
        """Installs or upgrades. The job runs while Helm waits for it, so it sees only the objects that exist by then."""
        options = [f"--values={file}" for file in files]

        def new_jobs() -> dict[str, Json]:
            return {name: job for name, job in self.objects("jobs").items() if not job["status"].get("failed")}

        with ThreadPoolExecutor() as background:
            helm = background.submit(self.helm, command, "hookgate", CHART, "--timeout=60s", *options)
            self.fleet.wait_until("Helm created the job", lambda: helm.done() or new_jobs())
            if helm.done():
                helm.result()
            jobs = new_jobs()
            require(len(jobs) == bool(run_job), f"Helm created the jobs {list(jobs)}")
            if run_job:
                job = jobs["hookgate-migrate"]
                try:
                    run_job(self.pod(job))
                except BaseException:
                    self.fail(job)
                    raise
                self.complete(job)
            helm.result()
        for resource in "jobs", "configmaps", "serviceaccounts", "roles", "rolebindings":
            require("hookgate-migrate" not in self.objects(resource), f"a hook was left in {resource}")
        manifests = self.helm("get", "manifest", "hookgate") + self.helm("get", "hooks", "hookgate")
        require(not any(secret in manifests for secret in SECRETS), "the release contains a secret")

    def configuration(self, resource: str = "deployments", name: str = "hookgate-gateway") -> Json:
        """Returns the file that a pod of the workload would read if it started now."""
        volumes = self.get(resource, name)["spec"]["template"]["spec"]["volumes"]
        (volume,) = (volume for volume in volumes if volume["name"] == "config")
        return tomllib.loads(self.files(volume)["hookgate.toml"].decode())

    def selected(self, selector: dict[str, str]) -> list[str]:
        """Returns the Deployments whose pods match."""
        templates = {name: found["spec"]["template"] for name, found in self.objects("deployments").items()}
        return [name for name, template in templates.items() if selector.items() <= template["metadata"]["labels"].items()]

    def service_port(self, name: str) -> str:
        """Returns the name of the only port to which a Service forwards, which must be a gateway's."""
        service = self.get("services", name)["spec"]
        require(self.selected(service["selector"]) == ["hookgate-gateway"], f"{name} does not select only the gateways")
        require(len(service["ports"]) == 1, f"{name} has the ports {service['ports']}")
        return str(service["ports"][0]["targetPort"])

    def start(self, name: str, deployment: str) -> Pod:
        pod = self.pod(self.get("deployments", deployment))
        self.fleet.start(name, pod.command, env=pod.environment, cwd=pod.root)
        for kind in "startupProbe", "readinessProbe", "livenessProbe":
            probe = pod.container[kind]["httpGet"]
            self.fleet.wait_for_status_200(name, pod.ports[probe["port"]], probe["path"])
        return pod


def migrate(pod: Pod) -> None:
    run(pod.command, env=pod.environment, cwd=pod.root)


def check_offline(pod: Pod, role: str) -> None:
    command = [str(HOOKGATE), "check", "--offline", "--role", role, "--config", f"{pod.root}/config/hookgate.toml"]
    run(command, env=pod.environment | {"AWS_EC2_METADATA_DISABLED": "true"}, cwd=pod.root)


def send_through(fleet: Fleet, ports: list[int], secret: str, key: int) -> None:
    """Sends one event to each gateway, and expects the others to recognize it and the application to receive it."""
    events = [Event(key, number) for number in range(len(ports))]
    for event, port in zip(events, ports, strict=True):
        status, body = event.send(port, "another secret")
        require(status == 401, f"a wrong signature got {status}: {body.decode()}")
        status, body = event.send(port, secret)
        require(status == 202, f"a signed webhook got {status}: {body.decode()}")
        for other in set(ports) - {port}:
            status, body = event.send(other, secret)
            require(status == 200, f"a duplicate got {status}: {body.decode()}")
    fleet.wait_until("the application received the events", lambda: events[-1] in fleet.application.events())
    received = [event for event in fleet.application.events() if event.repository == key]
    require(received == events, f"the application received {received}")


def check_values(cluster: Cluster) -> None:
    for example in POSTGRES, AWS, CLOUDNATIVEPG:
        run(["helm", "lint", "--strict", CHART, "--values", example], env=cluster.environment)
    report("`helm lint` passes with each example")
    for example, setting, word in BAD_VALUES:
        command = ["helm", "template", str(CHART), f"--values={example}", f"--set={setting}"]
        done = subprocess.run(command, capture_output=True, text=True, env=cluster.environment)
        require(done.returncode != 0 and word in done.stderr, f"{setting} was not rejected for `{word}`: {done.stderr}")
    report(f"{len(BAD_VALUES)} bad values are rejected")


def check_text(fleet: Fleet, cluster: Cluster) -> None:
    release = Release(fleet, cluster, "text")
    values = {
        "config": {"tenants": {"acme": {"sources": {"github": {"options": OPTIONS | {"omitted": None}}}}}},
        "migration": {"enabled": False},
    }
    release.deploy("install", [POSTGRES, values_file(fleet, "text", values)], run_job=None)
    options = release.configuration()["tenants"]["acme"]["sources"]["github"]["options"]
    # Compared as JSON, in which 5 differs from 5.0.
    require(json.dumps(options, sort_keys=True) == json.dumps(OPTIONS, sort_keys=True), f"the values became {options}")
    report("text, keys and numbers of the values are unchanged in hookgate.toml")


def check_failed_rollout(fleet: Fleet, cluster: Cluster) -> None:
    release = Release(fleet, cluster, "rollout")

    def deploy(command: str, version: int) -> None:
        tenants = {"acme": {"sources": {"github": {"options": {"version": version, "text": TEXT}}}}}
        values = {"config": {"tenants": tenants}, "migration": {"enabled": False}}
        release.deploy(command, [POSTGRES, values_file(fleet, "rollout", values)], run_job=None)

    def version_of(resource: str, name: str) -> int:
        options = release.configuration(resource, name)["tenants"]["acme"]["sources"]["github"]["options"]
        require(options["text"] == TEXT, f"the text in the file of {name} became {options['text']!r}")
        return int(options["version"])

    deploy("install", 1)
    roles = "hookgate-gateway", "hookgate-worker"
    for role in roles:
        release.create_replica_set(f"{role}-1", role)
    # No new pod becomes ready, so the first ones remain.
    for version in 1, 2, 3:
        deploy("upgrade", version)
        for role in roles:
            require(version_of("deployments", role) == version, f"new pods of {role} do not get the new file")
            require(version_of("replicasets", f"{role}-1") == 1, f"old pods of {role} get the new file")
    release.helm("rollback", "hookgate", "1")
    require(version_of("deployments", "hookgate-gateway") == 1, "`helm rollback` does not restore the file")

    release.remove_pods("hookgate-gateway-1")
    deploy("upgrade", 4)
    require(version_of("replicasets", "hookgate-worker-1") == 1, "old workers get the new file")
    release.remove_pods("hookgate-worker-1")
    deploy("upgrade", 5)
    require(len(release.objects("configmaps")) == 1, "a ConfigMap that no pod uses was kept")
    release.create_replica_set("hookgate-gateway-5", "hookgate-gateway")
    deploy("upgrade", 6)
    release.helm("uninstall", "hookgate")
    require(not release.objects("configmaps"), "`helm uninstall` left a ConfigMap")
    report("old pods keep their configuration through failed rollouts, and unused ConfigMaps are removed")


class MigrationError(Failure):
    """The failure of a migration job that a check has asked for."""


def check_stopped_workers(fleet: Fleet, cluster: Cluster, autoscaling: bool) -> None:
    """Runs the job's containers with kubectl. Only the exit code of `hookgate migrate` is made up."""
    release = Release(fleet, cluster, f"stop-{autoscaling}".lower(), DATABASE_URL="unused")

    def workers() -> tuple[int, str]:
        spec = release.get("deployments", "hookgate-worker")["spec"]
        return spec["replicas"], spec["template"]["spec"]["containers"][0]["image"].rpartition(":")[2]

    def run_job(stops: bool, exit_code: int) -> None:
        job, before = release.get("jobs", "hookgate-migrate"), release.objects("deployments")
        order = [container["name"] for container in job["spec"]["template"]["spec"]["initContainers"]]
        require(order == ["pull", "stop-workers"], f"the migration runs after {order}")
        release.create_pod("job", job)
        if stops:
            release.create_pod("worker", before["hookgate-worker"])
        stop = release.start_script("job", "stop-workers", fleet.directory)
        if stops:
            fleet.wait_until("the workers were scaled to 0", lambda: workers()[0] == 0)
            with suppress(subprocess.TimeoutExpired):
                stop.wait(2)
            require(stop.returncode is None, "the job does not wait for the workers' pods")
            release.delete_pod("worker")
        require(stop.wait(TIMEOUT_SECONDS) == 0, "the job could not stop the workers")
        finish = release.start_script("job", "finish-workers", fleet.directory)
        release.report_exit("job", "migrate", exit_code)
        require(finish.wait(TIMEOUT_SECONDS) == exit_code, f"finish-workers exited with {finish.returncode}")
        release.delete_pod("job")
        if exit_code:
            raise MigrationError("the migration failed")
        untouched = {name: found for name, found in before.items() if not (stops and name == "hookgate-worker")}
        require(release.objects("deployments") == untouched, "the job leaves other Deployments than it should")

    def deploy(command: str, tag: str, replicas: int, stops: bool, exit_code: int = 0) -> None:
        worker = {"replicas": replicas, "autoscaling": {"enabled": autoscaling, "minReplicas": replicas}}
        values = values_file(fleet, "stop", {"image": {"tag": tag}, "worker": worker})
        with suppress(MigrationError):
            release.deploy(command, [POSTGRES, values], lambda _: run_job(stops, exit_code))

    deploy("install", "old", 2, stops=False)
    deploy("upgrade", "new", 2, stops=True, exit_code=1)
    require(workers() == (2, "old"), f"after a failed migration, the workers are {workers()}")
    deploy("upgrade", "new", 3, stops=True)
    # An autoscaler raises any count but 0 to its minimum.
    require(workers() == (1 if autoscaling else 3, "new"), f"after the migration, the workers are {workers()}")
    deploy("upgrade", "new", 4, stops=False)
    scaling = "with" if autoscaling else "without"
    report(f"{scaling} autoscaling: only a new image stops the workers, and they return even if the migration fails")


def check_load_balancer(fleet: Fleet, cluster: Cluster) -> None:
    release = Release(fleet, cluster, "load-balancer")
    values = {"service": {"type": "LoadBalancer"}, "migration": {"enabled": False}}
    files = [POSTGRES, values_file(fleet, "load-balancer", values)]
    release.deploy("install", files, run_job=None)
    require(release.get("services", "hookgate")["spec"]["externalTrafficPolicy"] == "Cluster", "the default is not Cluster")

    example = fleet.directory / "readme.yaml"
    example.write_text((CHART / "README.md").read_text().split("## A load balancer")[1].split("```")[1].removeprefix("yaml"))
    allowlist = {"config": {"tenants": {"acme": {"sources": {"github": {"allow_from": ["192.0.2.0/24"]}}}}}}
    release.deploy("upgrade", [*files, example, values_file(fleet, "allowlist", allowlist)], run_job=None)
    service = release.get("services", "hookgate")["spec"]
    require((service["externalTrafficPolicy"], service["ports"][0]["port"]) == ("Local", 443), f"the Service is {service}")
    probe = release.get("deployments", "hookgate-gateway")["spec"]["template"]["spec"]["containers"][0]["readinessProbe"]
    drain_seconds = int(release.configuration()["server"]["drain_delay"].removesuffix("s"))
    require((probe["failureThreshold"] - 1) * probe["periodSeconds"] >= drain_seconds, "a draining gateway gets no traffic")
    report("the README's load balancer keeps the senders' addresses, and reaches a gateway until it has drained")


def check_aws(fleet: Fleet, cluster: Cluster) -> None:
    release = Release(fleet, cluster, "aws", REDIS_PASSWORD=PASSWORD)
    redis = {"nodes": ["rediss://cache.internal:6379"], "password": "file:/secrets/REDIS_PASSWORD"}
    values = {"config": {"store": {"kind": "redis", "dynamodb": None, "redis": redis}}}
    for command, files, store in (
        ("install", [AWS], "dynamodb"),
        ("upgrade", [AWS, values_file(fleet, "redis", values)], "redis"),
    ):
        release.deploy(command, files, lambda pod: check_offline(pod, "worker"))
        require(release.configuration()["store"]["kind"] == store, f"the claim store is not {store}")
        for role in "gateway", "worker":
            check_offline(release.pod(release.get("deployments", f"hookgate-{role}")), role)
            annotations = release.get("serviceaccounts", f"hookgate-{role}")["metadata"]["annotations"]
            require(annotations["eks.amazonaws.com/role-arn"].endswith(role), f"the {role} has another IAM role")
        report(f"AWS with {store}: `helm {command}` succeeds, and both roles pass `hookgate check --offline`")


def check_cloudnativepg(fleet: Fleet, cluster: Cluster) -> None:
    release = Release(fleet, cluster, "cloudnativepg")
    url = f"postgresql://hookgate:{PASSWORD}@hookgate-db-rw.cloudnativepg:5432/hookgate"
    authority = "a certificate"
    # The operator names its Secrets after the cluster.
    (name,) = re.findall(r"^  name: (.+)", (HERE / "examples/cloudnativepg-cluster.yaml").read_text(), re.MULTILINE)
    release.create("secrets", f"{name}-app", stringData={"uri": url, "username": "hookgate", "password": PASSWORD})
    release.create("secrets", f"{name}-ca", stringData={"ca.crt": authority, "ca.key": "a private key"})

    def check_pod(pod: Pod) -> None:
        role = pod.container["name"]
        require(pod.environment["PGSSLMODE"] == "verify-full", f"{role} does not verify the database's name")
        require(Path(pod.environment["PGSSLROOTCERT"]).read_text() == authority, f"{role} lacks the authority")
        require((pod.root / "secrets/DATABASE_URL").read_text() == url, f"{role} lacks the URL")
        require(not list(pod.root.rglob("ca.key")), f"{role} has the authority's private key")

    release.deploy("install", [CLOUDNATIVEPG], check_pod)
    for role in "gateway", "worker":
        check_pod(release.pod(release.get("deployments", f"hookgate-{role}")))
    report("CloudNativePG: the migration job and both roles get the URL and the authority, but not its key")


def check_postgres(fleet: Fleet, cluster: Cluster) -> None:
    url = f"postgres://hookgate:{PASSWORD}@127.0.0.1:{fleet.start_postgres(PASSWORD)}/hookgate"
    release = Release(fleet, cluster, "postgres", DATABASE_URL=url)
    release.deploy("install", [POSTGRES], migrate)
    require(list(release.objects("services")) == ["hookgate"], "there is a further Service")
    require(not release.objects("horizontalpodautoscalers"), "autoscaling is on by default")
    for name in "hookgate-gateway", "hookgate-worker":
        require(release.get("deployments", name)["spec"]["replicas"] == 2, f"{name} does not have two replicas")
        budget = release.get("poddisruptionbudgets", name)["spec"]
        require(release.selected(budget["selector"]["matchLabels"]) == [name], f"the budget {name} selects other pods")
    report("PostgreSQL: `helm install` runs the migration job")

    gateways = [release.start(name, "hookgate-gateway") for name in ("gateway-1", "gateway-2")]
    worker = release.start("worker", "hookgate-worker")
    public = release.service_port("hookgate")
    send_through(fleet, [gateway.ports[public] for gateway in gateways], WEBHOOK_SECRET, key=1)
    report("two gateways and a worker pass their probes, and deliver signed webhooks without duplicates")

    for pod in gateways[0], worker:
        require(request(pod.ports["admin"], "/status")[0] == 401, "the admin listener needs no token")
        require(request(pod.ports["admin"], "/metrics")[0] == 200, "the metrics need a token")
        run([HOOKGATE, "status", "--config", pod.root / "config/hookgate.toml"], env=pod.environment)
    run([HOOKGATE, "parked", "list", "--config", worker.root / "config/hookgate.toml"], env=worker.environment)
    require(request(gateways[0].ports[public], "/metrics")[0] == 404, "the Service has metrics")
    require(not (worker.root / "secrets/GITHUB_WEBHOOK_SECRET").exists(), "the worker has the gateways' Secret")
    report("the admin listeners need the token, and are not behind the Service")

    check_upgrade(fleet, release, gateways[0].ports[public])


def check_upgrade(fleet: Fleet, release: Release, old_gateway: int) -> None:
    """Turns on the optional features while the old gateways run."""
    exported = fleet.directory / "exported"
    run([HOOKGATE, "plugin", "export", "github", "--out", exported])
    plugin = (exported / "github.wasm").read_bytes()
    # A custom section gives the file a digest that the built-in plugin lacks, so the pin proves which one is loaded.
    plugin += b"\x00\x04\x03own"
    release.create("configmaps", "plugins", binaryData={"github.wasm": b64encode(plugin).decode()})
    release.create("secrets", "api", stringData={"key": ENCRYPTION_KEY, "token": API_TOKEN})
    api = {"database": "main", "encryption_keys": ["file:/secrets/ENCRYPTION_KEY"], "admin_token": "env:API_TOKEN"}
    role = {
        "autoscaling": {"enabled": True},
        "maxUnavailable": "25%",
        "drainSeconds": 1,
        "podLabels": {"team": "shop", "app.kubernetes.io/component": "ignored"},
        "podAnnotations": {"example.com/note": "5"},
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "tolerations": [{"key": "webhooks", "operator": "Exists"}],
    }
    values = {
        "image": {"tag": "next@sha256:" + "0" * 64, "pullSecrets": ["registry"]},
        "config": {
            "api": api,
            "history": {"database": "main"},
            "databases": {"main": {"max_connections": 5}},
            "plugins": {"pinned": {"github": sha256(plugin).hexdigest()}},
        },
        "secrets": [{"name": "hookgate"}, {"name": "api", "items": [{"key": "key", "path": "ENCRYPTION_KEY"}]}],
        "env": [{"name": "API_TOKEN", "valueFrom": {"secretKeyRef": {"name": "api", "key": "token"}}}],
        "pluginVolume": {"configMap": {"name": "plugins"}},
        "service": {
            "type": "LoadBalancer",
            "externalTrafficPolicy": "Cluster",
            "annotations": {"example.com/internal": "true"},
        },
        "gateway": role,
        "worker": role,
    }
    require(fleet.stop("worker", signal.SIGTERM) == 0, "the worker did not shut down gracefully")
    release.deploy("upgrade", [POSTGRES, values_file(fleet, "upgrade", values)], migrate)
    for name in "hookgate-gateway", "hookgate-worker":
        target = release.get("horizontalpodautoscalers", name)["spec"]["scaleTargetRef"]
        require(target["name"] == name, f"the autoscaler {name} scales {target}")
    require(release.get("services", "hookgate-api")["spec"]["type"] == "ClusterIP", "the API is public")

    fleet.stop("gateway-2", signal.SIGKILL)
    gateway = release.start("new-gateway", "hookgate-gateway")
    release.start("new-worker", "hookgate-worker")
    public, private = (gateway.ports[release.service_port(name)] for name in ("hookgate", "hookgate-api"))
    send_through(fleet, [old_gateway, public], WEBHOOK_SECRET, key=2)
    authorization = {"Authorization": f"Bearer {API_TOKEN}"}
    statuses = [request(port, "/api/v1/tenants", headers=authorization)[0] for port in (private, public)]
    require(statuses == [200, 404], f"the API's Service and the public one respond with {statuses}")
    report("`helm upgrade` adds autoscaling, a plugin, the history and the API; an old and a new gateway work together")

    release.helm("uninstall", "hookgate")
    for resource in "deployments", "services", "serviceaccounts", "poddisruptionbudgets", "horizontalpodautoscalers":
        require(not release.objects(resource), f"`helm uninstall` left {resource}")
    report("`helm uninstall` removes the release")


def check_compose(fleet: Fleet) -> None:
    command = ["docker-compose", "--file", str(ComposeServices.FILE), "config", "--format", "json"]
    defined = json.loads(run(command, env={"PATH": os.environ["PATH"], "HOME": str(fleet.directory)}))["services"]
    services = ComposeServices(fleet, defined["postgres"]["environment"]["POSTGRES_PASSWORD"])
    services.run(defined["migrate"]["command"], defined["migrate"]["environment"])
    services.start("worker", defined["worker"]["command"], defined["worker"]["environment"])
    ports = []
    for name in "gateway-1", "gateway-2":
        listeners = services.start(name, defined[name]["command"], defined[name]["environment"])
        (published,) = defined[name]["ports"]
        require(published["host_ip"] == "127.0.0.1", f"{name} is published beyond this machine")
        ports.append(listeners[published["target"]])
    send_through(fleet, ports, defined["gateway-1"]["environment"]["GITHUB_WEBHOOK_SECRET"], key=1)
    report("the Compose file is valid, and its commands and configuration deliver signed webhooks")


def main() -> None:
    with running_fleet() as fleet:
        cluster = Cluster(fleet)
        check_values(cluster)
        check_text(fleet, cluster)
        check_failed_rollout(fleet, cluster)
        check_stopped_workers(fleet, cluster, autoscaling=False)
        check_stopped_workers(fleet, cluster, autoscaling=True)
        check_load_balancer(fleet, cluster)
        check_aws(fleet, cluster)
        check_cloudnativepg(fleet, cluster)
        check_postgres(fleet, cluster)
    with running_fleet() as fleet:
        check_compose(fleet)
    print("all checks passed; no pod and no container was run")


if __name__ == "__main__":
    main()
