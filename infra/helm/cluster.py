"""A real Kubernetes API server without nodes, and the part of a kubelet's work that turns a pod into a process."""

import json
import os
import re
import secrets
import ssl
import subprocess
from base64 import b64decode
from dataclasses import dataclass
from http.client import HTTPSConnection
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

from fleet import HOOKGATE, TIMEOUT_SECONDS, Failure, Fleet, Listeners, require, run
from free_ports import free_port

Json = dict[str, Any]

API_GROUPS = {
    "deployments": "apis/apps/v1",
    "horizontalpodautoscalers": "apis/autoscaling/v2",
    "jobs": "apis/batch/v1",
    "poddisruptionbudgets": "apis/policy/v1",
    "replicasets": "apis/apps/v1",
    "rolebindings": "apis/rbac.authorization.k8s.io/v1",
    "roles": "apis/rbac.authorization.k8s.io/v1",
}


class Cluster:
    def __init__(self, fleet: Fleet) -> None:
        self.port = free_port()
        self.token = secrets.token_hex()
        directory = fleet.directory / "cluster"
        directory.mkdir()
        self.certificate = directory / "apiserver.crt"
        (directory / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        run(["openssl", "genrsa", "-out", directory / "accounts.key", "2048"])
        environment = {"PATH": os.environ["PATH"]}

        etcd, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
        command = [
            "etcd",
            "--data-dir=etcd",
            f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
        ]
        fleet.start("etcd", command, cwd=directory, env=environment)
        command = [
            "kube-apiserver",
            f"--etcd-servers={etcd}",
            "--bind-address=127.0.0.1",
            f"--secure-port={self.port}",
            "--advertise-address=127.0.0.1",
            # The reconciler rejects a loopback address.
            "--endpoint-reconciler-type=none",
            "--cert-dir=.",
            "--token-auth-file=tokens.csv",
            "--authorization-mode=RBAC",
            "--service-account-issuer=hookgate-test",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key",
            "--service-cluster-ip-range=10.0.0.0/24",
        ]
        fleet.start("kube-apiserver", command, cwd=directory, env=environment)
        fleet.wait_until("the API server was ready", self.is_ready)

        self.environment = self.client_environment(directory, self.token, "default")

    def client_environment(self, home: Path, token: str, namespace: str) -> dict[str, str]:
        """Returns an environment with which Helm and kubectl know no other cluster."""
        server = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": str(self.certificate)}
        kubeconfig = {
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": namespace}}],
            "current-context": "test",
        }
        (home / "kubeconfig").touch(0o600)
        (home / "kubeconfig").write_text(json.dumps(kubeconfig))
        return {"PATH": os.environ["PATH"], "HOME": str(home), "KUBECONFIG": str(home / "kubeconfig")}

    def is_ready(self) -> bool:
        try:
            return bool(self.call("GET", "/readyz"))
        except (OSError, Failure):
            return False

    def call(self, method: str, path: str, body: Json | None = None) -> bytes:
        context = ssl.create_default_context(cafile=self.certificate)
        connection = HTTPSConnection("127.0.0.1", self.port, context=context, timeout=TIMEOUT_SECONDS)
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": content_type}
        try:
            connection.request(method, path, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            text = response.read()
        finally:
            connection.close()
        require(response.status < 300, f"{method} {path}: {text.decode()}")
        return text


class Namespace:
    """A new namespace that admits only pods of the Pod Security Standard `restricted`."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.name = name
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        cluster.call("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})

    def path(self, resource: str) -> str:
        return f"/{API_GROUPS.get(resource, 'api/v1')}/namespaces/{self.name}/{resource}"

    def objects(self, resource: str) -> dict[str, Json]:
        items = json.loads(self.cluster.call("GET", self.path(resource)))["items"]
        return {item["metadata"]["name"]: item for item in items}

    def get(self, resource: str, name: str) -> Json:
        found: Json = json.loads(self.cluster.call("GET", f"{self.path(resource)}/{name}"))
        return found

    def create(self, resource: str, name: str, **fields: Any) -> None:
        self.cluster.call("POST", self.path(resource), {"metadata": {"name": name}, **fields})

    def complete(self, job: Json) -> None:
        """Reports a job's success, as the job controller would."""
        time = job["metadata"]["creationTimestamp"]
        conditions = [{"type": condition, "status": "True"} for condition in ("SuccessCriteriaMet", "Complete")]
        status = {"startTime": time, "completionTime": time, "succeeded": 1, "conditions": conditions}
        self.cluster.call("PATCH", f"{self.path('jobs')}/{job['metadata']['name']}/status", {"status": status})

    def fail(self, job: Json) -> None:
        """Reports a job's failure, as the job controller would."""
        conditions = [{"type": condition, "status": "True"} for condition in ("FailureTarget", "Failed")]
        status = {"startTime": job["metadata"]["creationTimestamp"], "failed": 1, "conditions": conditions}
        self.cluster.call("PATCH", f"{self.path('jobs')}/{job['metadata']['name']}/status", {"status": status})

    def create_pod(self, name: str, workload: Json) -> None:
        template = workload["spec"]["template"]
        self.create("pods", name, metadata=template["metadata"] | {"name": name}, spec=template["spec"])

    def delete_pod(self, name: str) -> None:
        self.cluster.call("DELETE", f"{self.path('pods')}/{name}")

    def report_exit(self, pod: str, container: str, code: int) -> None:
        """Reports that a container has exited, as a kubelet would."""
        status = {"containerStatuses": [{"name": container, "state": {"terminated": {"exitCode": code}}}]}
        self.cluster.call("PATCH", f"{self.path('pods')}/{pod}/status", {"status": status})

    def start_script(self, pod: str, name: str, parent: Path) -> "subprocess.Popen[bytes]":
        """Starts the script of a pod's container, with only the permissions of the pod's ServiceAccount."""
        spec = self.get("pods", pod)["spec"]
        (container,) = (each for each in spec["initContainers"] + spec["containers"] if each["name"] == name)
        (volume,) = (volume for volume in spec["volumes"] if volume["name"] == "config")
        root = Path(mkdtemp(dir=parent))
        write_volume(root / "config", self.files(volume))
        response = self.cluster.call(
            "POST", f"{self.path('serviceaccounts')}/{spec['serviceAccountName']}/token", {"spec": {}}
        )
        environment = self.cluster.client_environment(root, json.loads(response)["status"]["token"], self.name)
        # The only variable without a value is the pod's name.
        environment |= {variable["name"]: variable.get("value", pod) for variable in container["env"]}
        command = [word.removeprefix("/") for word in container["command"]]
        return subprocess.Popen(command, cwd=root, env=environment, stdout=subprocess.DEVNULL)

    def create_replica_set(self, name: str, deployment: str) -> None:
        """Creates the ReplicaSet of a Deployment's current template, as the deployment controller would."""
        spec = self.get("deployments", deployment)["spec"]
        metadata = {"name": name, "labels": spec["template"]["metadata"]["labels"]}
        self.create("replicasets", name, metadata=metadata, spec={key: spec[key] for key in ("selector", "template")})

    def remove_pods(self, replica_set: str) -> None:
        self.cluster.call("PATCH", f"{self.path('replicasets')}/{replica_set}", {"spec": {"replicas": 0}})

    def files(self, volume: Json) -> dict[str, bytes]:
        """Returns a volume's files. Fails if an object that it names does not exist."""
        if "emptyDir" in volume:
            return {}
        if "projected" in volume:
            return {name: data for source in volume["projected"]["sources"] for name, data in self.files(source).items()}
        if "secret" in volume:
            source = volume["secret"]
            files = decode(self.get("secrets", source["name"])["data"])
        else:
            source = volume["configMap"]
            found = self.get("configmaps", source["name"])
            files = {name: text.encode() for name, text in found.get("data", {}).items()}
            files |= decode(found.get("binaryData", {}))
        return {item["path"]: files[item["key"]] for item in source["items"]} if "items" in source else files

    def prepare(self, workload: Json, parent: Path, addresses: dict[str, str]) -> "Pod":
        """Has the API server admit a pod of a Deployment or Job, and writes its volumes to a directory in `parent`.

        In the arguments, the environment and the configuration, only mount paths, listeners and `addresses` are replaced.
        """
        template = workload["spec"]["template"]
        pod = {"metadata": template["metadata"] | {"name": "admission"}, "spec": template["spec"]}
        self.cluster.call("POST", self.path("pods") + "?dryRun=All", pod)

        container = template["spec"]["containers"][0]
        require(container["securityContext"]["readOnlyRootFilesystem"], "the root filesystem is writable")
        root = Path(mkdtemp(dir=parent))
        volumes = {volume["name"]: volume for volume in template["spec"]["volumes"]}
        mounts = {mount["mountPath"]: self.files(volumes[mount["name"]]) for mount in container["volumeMounts"]}
        # The image has this directory.
        mounts.setdefault("/plugins", {})

        listeners = Listeners()
        configuration = listeners.localize(mounts["/config"]["hookgate.toml"].decode())
        for path in mounts:
            configuration = re.sub(f'"(file:)?{path}', rf'"\1{root}{path}', configuration)
        for remote, local in addresses.items():
            configuration = configuration.replace(remote, local)
        mounts["/config"]["hookgate.toml"] = configuration.encode()
        for path, files in mounts.items():
            write_volume(root / path[1:], files)

        def localize(text: str) -> str:
            return f"{root}{text}" if text.startswith("/") else text

        arguments = [localize(argument) for argument in container["args"]]
        environment = {variable["name"]: localize(self.value(variable)) for variable in container.get("env", [])}
        ports = {port["name"]: listeners[port["containerPort"]] for port in container.get("ports", [])}
        return Pod(container, [str(HOOKGATE), *arguments], environment, ports, root)

    def value(self, variable: Json) -> str:
        if "valueFrom" not in variable:
            return str(variable["value"])
        reference = variable["valueFrom"]["secretKeyRef"]
        return self.files({"secret": reference})[reference["key"]].decode()


@dataclass
class Pod:
    container: Json
    command: list[str]
    environment: dict[str, str]
    # The loopback port for each of the container's named ports.
    ports: dict[str, int]
    root: Path


def decode(data: dict[str, str]) -> dict[str, bytes]:
    return {name: b64decode(text) for name, text in data.items()}


def write_volume(directory: Path, files: dict[str, bytes]) -> None:
    """Like a kubelet, writes the files to a hidden directory and links to them."""
    (directory / "..data").mkdir(parents=True)
    for name, data in files.items():
        (directory / "..data" / name).write_bytes(data)
        (directory / name).symlink_to(f"..data/{name}")
