"""What AWS would run of modules/worker, and the stand-in only records: the service's tasks, and its alarms."""

import collections
import re
import subprocess
import time
import urllib.request
from pathlib import Path

import yaml

CLUSTER, SERVICE = "hookgate", "hookgate-worker"
TOKEN_FILE = "admin-listener.key"
FREE_PORTS = Path(__file__).resolve().parents[2] / "scripts/free_ports.py"


def until(what, is_so):
    """Polls, with a deadline that only something broken meets."""
    deadline = time.monotonic() + 60
    while not is_so():
        assert time.monotonic() < deadline, f"this did not come about in 60 s: {what}"
        time.sleep(0.1)


def environment_of(aws, credentials):
    """Returns all that a program needs to call the stand-in with these credentials, and nothing of this process."""
    return {
        "AWS_ENDPOINT_URL": aws.endpoint,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ACCESS_KEY_ID": credentials["AccessKeyId"],
        "AWS_SECRET_ACCESS_KEY": credentials["SecretAccessKey"],
        "AWS_SESSION_TOKEN": credentials["SessionToken"],
    }


def scrape(address):
    """Returns the samples of a listener: name, labels, value."""
    with urllib.request.urlopen(f"http://{address}/metrics", timeout=60) as answer:
        samples = re.findall(r"^(\w+)(?:\{(.*)\})? (\S+)$", answer.read().decode(), re.M)
    return [(name, dict(re.findall(r'(\w+)="([^"]*)"', labels)), float(value)) for name, labels, value in samples]


class Service:
    """The workers, started as their task definition says and with their role's policy.

    Two things differ: each has a port of its own, and the destination is on this machine.
    """

    def __init__(self, aws, program, destination, log):
        ecs = aws.client("ecs")
        service = ecs.describe_services(cluster=CLUSTER, services=[SERVICE])["services"][0]
        definition = ecs.describe_task_definition(taskDefinition=service["taskDefinition"])["taskDefinition"]
        self.container, collector = definition["containerDefinitions"]
        self.collector = yaml.safe_load(collector["environment"][0]["value"])
        role = definition["taskRoleArn"].split("/")[-1]
        policy = aws.client("iam").get_role_policy(RoleName=role, PolicyName="worker")["PolicyDocument"]
        self.credentials = aws.assume("worker", policy)
        self.environment = environment_of(aws, self.credentials)
        for variable in self.container["environment"]:
            self.environment[variable["name"]] = variable["value"].replace("https://shop.example", destination)
        for secret in self.container["secrets"]:
            self.environment[secret["name"]] = aws.secret(secret["valueFrom"])
        self.program, self.count, self.log = program, service["desiredCount"], log
        # Imitates a task's read-only working directory: the admin token cannot be created, and `stop` allows no other file.
        self.root = Path("root")
        (self.root / TOKEN_FILE).mkdir(parents=True)
        self.tasks = {}
        # The counters of tasks that have stopped.
        self.counted = collections.Counter()

    def start(self):
        (scraped,) = self.collector["receivers"]["prometheus"]["config"]["scrape_configs"][0]["static_configs"][0]["targets"]
        for _ in range(self.count):
            address = f"127.0.0.1:{int(subprocess.check_output([FREE_PORTS, '1']))}"
            environment = {name: value.replace(scraped, address) for name, value in self.environment.items()}
            self.tasks[address] = subprocess.Popen(
                [self.program, *self.container["command"]], cwd=self.root, env=environment, stdout=subprocess.DEVNULL, stderr=self.log
            )
            health = [self.program, *(word.replace(scraped, address) for word in self.container["healthCheck"]["command"][2:])]
            until("a worker is healthy", lambda: subprocess.run(health, env=environment, capture_output=True).returncode == 0)

    def stop(self):
        self.counted.update({series: sum(values) for series, values in self.series().items() if series[0].endswith("_total")})
        for task in self.tasks.values():
            task.terminate()
        codes = [task.wait(self.container["stopTimeout"]) for task in self.tasks.values()]
        assert codes == [0] * self.count, f"the workers end with {codes}"
        assert (files := [file.name for file in self.root.iterdir()]) == [TOKEN_FILE], f"a worker wrote files: {files}"
        self.tasks = {}

    def kill(self):
        for task in self.tasks.values():
            task.kill()
            task.wait()

    def series(self):
        """Returns each task's value by name and dimensions, of what the collector's configuration lets through."""
        job = self.collector["receivers"]["prometheus"]["config"]["scrape_configs"][0]
        series = collections.defaultdict(list)
        for name, labels, value in (sample for address in self.tasks for sample in scrape(address)):
            if not re.fullmatch(job["metric_relabel_configs"][0]["regex"], name):
                continue
            labels |= job["static_configs"][0]["labels"]
            for declared in self.collector["exporters"]["awsemf"]["metric_declarations"]:
                if any(re.search(selector, name) for selector in declared["metric_name_selectors"]):
                    series[name, frozenset((key, labels[key]) for key in declared["dimensions"][0])].append(value)
        return series

    def values(self, name, **dimensions):
        series = name, frozenset({"service": SERVICE, **dimensions}.items())
        return [self.counted[series], *self.series()[series]]


class Alarms:
    """The alarms on one metric of the workers, judged at once instead of over minutes."""

    def __init__(self, state, service):
        self.service, self.watched, self.totals = service, {}, collections.Counter()
        (alarms,) = (resource for resource in state["resources"] if resource["type"] == "aws_cloudwatch_metric_alarm")
        for alarm in alarms["instances"]:
            queries = {query["id"]: query for query in alarm["attributes"]["metric_query"]}
            for metric in queries.get(queries["result"]["expression"], {}).get("metric", []):
                if metric["namespace"] == service.collector["exporters"]["awsemf"]["namespace"]:
                    series = metric["metric_name"], frozenset(metric["dimensions"].items())
                    self.watched[alarm["index_key"]] = series, metric["stat"], alarm["attributes"]["threshold"]

    def ringing(self):
        """Returns the alarms that ring. A counter's value is what it grew by since the last call."""
        told, ringing = self.service.series(), set()
        for name, (series, statistic, threshold) in self.watched.items():
            assert told[series], f"{name} watches what no worker tells, or the collector drops: {series}"
            value = max(told[series])
            if statistic == "Sum":
                value, self.totals[name] = sum(told[series]) - self.totals[name], sum(told[series])
            if value > threshold:
                ringing.add(name)
        return ringing

    def expect(self, *names):
        until(f"exactly these alarms ring: {names}", lambda: self.ringing() == set(names))
