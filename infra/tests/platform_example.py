"""Applies examples/platform to the AWS emulator with only a domain and an image, and checks the result.

Usage: platform_example.py WORK_DIRECTORY. plans.sh starts the emulator and the provider. Prints a line for each check.
"""

import json
import os
import re
import subprocess
import sys
import time
import tomllib
import urllib.request
import zipfile
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from http.server import HTTPServer
from pathlib import Path
from threading import Thread
from typing import Any
from unittest import TestCase

import botocore.session
from record_states import INFRA, PROVIDER, REGION, AutoScaling, waiting_stack

Json = dict[str, Any]

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
DOMAIN = "example.com"
GATEWAYS = "module.hookgate.module.service.aws_ecs_service.this"
WORKERS = "module.hookgate.module.worker.aws_ecs_service.this"
DATABASE = "module.hookgate.module.rds[0].aws_db_instance.this"
STACK = "module.hookgate.module.migration[0].aws_cloudformation_stack.this[0]"
TUNNEL = "module.tunnel.aws_instance.this"

# The emulator does not store these arguments, so every plan sets them again.
NOT_STORED = {
    "aws_cloudwatch_metric_alarm": {
        "actions_enabled",
        "alarm_actions",
        "alarm_description",
        "ok_actions",
        "treat_missing_data",
    },
    "aws_ecs_service": {"availability_zone_rebalancing"},
    "aws_instance": {
        "associate_public_ip_address",
        "credit_specification",
        "ebs_optimized",
        "metadata_options",
        "root_block_device",
        "subnet_id",
        "vpc_security_group_ids",
    },
}


def client(service: str) -> Any:
    return botocore.session.get_session().create_client(service, REGION, endpoint_url=ENDPOINT)


def post_to_emulator(path: str, body: Json) -> None:
    urllib.request.urlopen(f"{ENDPOINT}/_ministack/{path}", json.dumps(body).encode()).close()


def deployed_revisions() -> list[str]:
    ecs = client("ecs")
    if not ecs.list_clusters()["clusterArns"]:
        return []
    services = ecs.describe_services(cluster="hookgate", services=["hookgate", "hookgate-worker"])["services"]
    return [service["taskDefinition"] for service in services]


def run_migration(
    machine: str, request: str = "{}", installed: bool = True, fails: str = "", error: str = "Error"
) -> list[str]:
    """Runs the state machine with mocks of ECS and autoscaling, of which the state `fails` reports `error`.

    Returns the states that call a service or end the execution.
    """

    def workers(running: int, deployments: int) -> Json:
        return {"Return": {"Services": [{"RunningCount": running, "PendingCount": 0, "Deployments": [{}] * deployments}]}}

    services = [{"ServiceName": name, "Status": "ACTIVE", "DesiredCount": 5} for name in ["hookgate", "hookgate-worker"]]
    changes = ["SuspendScaling", "StopWorkers", "Migrate", "DeployWorkers", "StartWorkers", "ResumeScaling"]
    responses = {state: {"0-9": {"Return": {}}} for state in changes}
    responses["DescribeServices"] = {"0": {"Return": {"Services": services if installed else []}}}
    responses["DescribeWorkers"] = {"0": workers(5, 1), "1": workers(0, 1), "2": workers(0, 2), "3": workers(0, 1)}
    if fails:
        responses[fails] = {"0-9": {"Throw": {"Error": error}}}
    mocks = {
        "StateMachines": {machine.rpartition(":")[2]: {"TestCases": {"case": {state: state for state in responses}}}},
        "MockedResponses": responses,
    }
    post_to_emulator("config", {"stepfunctions._sfn_mock_config": mocks, "stepfunctions._SFN_WAIT_SCALE": 0})
    states = client("stepfunctions")
    execution = states.start_execution(stateMachineArn=f"{machine}#case", input=request)["executionArn"]
    deadline = time.monotonic() + 60
    while (result := states.describe_execution(executionArn=execution))["status"] == "RUNNING":
        assert time.monotonic() < deadline, "the state machine did not finish"
        time.sleep(0.05)
    events = states.get_execution_history(executionArn=execution, maxResults=1000)["events"]
    entered = [event["stateEnteredEventDetails"]["name"] for event in events if "stateEnteredEventDetails" in event]
    assert entered[-1] in ["Succeeded", "Failed"], (entered, result)
    return [name for name in entered if name in [*changes, "DescribeWorkers", "WaitForDrain", "Succeeded", "Failed"]]


class Deployment:
    """A copy of the example, with its own state."""

    def __init__(self, work: Path, scaling_port: int) -> None:
        self.work = work
        work.mkdir()
        # With an absolute path, Terraform would not let a module call one in a sibling directory.
        infra = os.path.relpath(INFRA, work.resolve())
        for file in (INFRA / "examples/platform").glob("*.tf"):
            (work / file.name).write_text(file.read_text().replace('"../..', f'"{infra}'))
        (work / "override.tf").write_text(PROVIDER % scaling_port)
        (work / "terraform.tfvars.json").write_text(json.dumps({"domain": DOMAIN, "image": "registry.example/hookgate:1"}))
        self.terraform("get")

    def terraform(self, *arguments: str) -> str:
        environment = os.environ | {"TF_DATA_DIR": ".terraform"}
        result = subprocess.run(["terraform", *arguments], cwd=self.work, env=environment, capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def plan(self, *options: str) -> dict[str, str]:
        """Saves a plan, which must have no warnings. Returns the action for each resource that changes."""
        lines = [json.loads(line) for line in self.terraform("plan", "-json", "-out=plan", *options).splitlines()]
        warnings = [line["diagnostic"] for line in lines if line["type"] == "diagnostic"]
        assert not warnings, warnings
        changes = [line["change"] for line in lines if line["type"] == "planned_change"]
        return {change["resource"]["addr"]: change["action"] for change in changes if change["action"] != "read"}

    def apply(self, **outcome: Any) -> None:
        """Applies the saved plan, and starts the state machine for the schedule. `outcome` is for `run_migration`."""
        before = deployed_revisions()
        with ThreadPoolExecutor() as background:
            # Most of the time goes to the provider's fixed delays, which can overlap.
            applying = background.submit(self.terraform, "apply", "-no-color", "-parallelism=50", "plan")
            while not waiting_stack():
                assert not applying.done(), f"the apply ran no migration: {applying.result()}"
                time.sleep(0.5)
            try:
                schedule = client("scheduler").get_schedule(Name="hookgate-migration")
                start = datetime.strptime(schedule["ScheduleExpression"], "at(%Y-%m-%dT%H:%M:%S)").replace(tzinfo=UTC)
                assert 0 < (start - datetime.now(UTC)).total_seconds() <= 120, start
                assert deployed_revisions() == before, "a service was deployed before the migration"
                run_migration(schedule["Target"]["Arn"], schedule["Target"]["Input"], **outcome)
            except BaseException:
                # Ends the apply.
                signal = {"LogicalResourceId": "Migration", "UniqueId": "test", "Status": "FAILURE"}
                client("cloudformation").signal_resource(StackName=waiting_stack(), **signal)
                raise
            applying.result()

    def saved_text(self) -> str:
        """Returns the contents of the saved plan and of the state."""
        with zipfile.ZipFile(self.work / "plan") as plan:
            parts = [plan.read(name).decode(errors="replace") for name in plan.namelist()]
        return "".join(parts) + "".join(file.read_text() for file in self.work.glob("terraform.tfstate*"))

    def state(self) -> Json:
        return json.loads((self.work / "terraform.tfstate").read_text())

    def output(self, name: str) -> Any:
        return self.state()["outputs"][name]["value"]

    def instances(self, suffix: str) -> list[Json]:
        """Returns the instances of the resources whose address, without indexes, ends with this pattern."""
        found = []
        for resource in self.state()["resources"]:
            address = re.sub(r"\[.*?\]", "", f"{resource.get('module', '')}.{resource['type']}.{resource['name']}")
            if resource["mode"] == "managed" and re.search(rf"(^|\.){suffix}$", address):
                found += resource["instances"]
        assert found, suffix
        return found

    def values(self, suffix: str) -> list[Json]:
        return [instance["attributes"] for instance in self.instances(suffix)]

    def secrets(self) -> dict[str, str]:
        manager = client("secretsmanager")
        return {
            name: manager.get_secret_value(SecretId=arn)["SecretString"] for name, arn in self.output("secret_arns").items()
        }


def check_order(deployment: Deployment) -> None:
    needed = {
        "module.network.aws_route.nat",
        "module.network.aws_route_table_association.private",
        "module.network.aws_vpc_endpoint.gateway",
        "module.generated.aws_secretsmanager_secret_version.this",
        "module.hookgate.module.worker.aws_iam_role_policy.task",
        "module.hookgate.module.worker.aws_vpc_security_group_egress_rule.tls",
        "module.hookgate.module.history.aws_vpc_security_group_egress_rule.to_group",
    }
    stack = re.sub(r"\[0]", "", STACK)
    dependencies = set(deployment.instances(stack)[0]["dependencies"])
    assert needed <= dependencies, needed - dependencies
    for service in [GATEWAYS, WORKERS]:
        assert stack in deployment.instances(service)[0]["dependencies"], service
    for listener in deployment.instances(r"aws_lb_listener\.\w+"):
        assert any(name.endswith(".aws_acm_certificate_validation.this") for name in listener["dependencies"])
    print("the migration waits for routes, permissions and secret values, and the services wait for the migration")


def check_network(deployment: Deployment) -> None:
    private = deployment.values("aws_subnet.private")
    assert len({subnet["availability_zone"] for subnet in private}) == 2
    assert len({route["nat_gateway_id"] for route in deployment.values("aws_route.nat")}) == 2
    for service in deployment.values("aws_ecs_service.this"):
        assert set(service["network_configuration"][0]["subnets"]) == {subnet["id"] for subnet in private}

    [public], [internal] = deployment.values("aws_lb.this"), deployment.values("aws_lb.api")
    assert internal["internal"] and not public["internal"]
    aliases = {
        record["name"]: record["alias"][0]["name"] for record in deployment.values("aws_route53_record.load_balancer")
    }
    assert aliases == {f"hooks.{DOMAIN}": public["dns_name"], f"console.{DOMAIN}": internal["dns_name"]}, aliases

    [tunnel] = deployment.values("module.tunnel.aws_security_group.this")
    rules = deployment.values(r"aws_vpc_security_group_ingress_rule\.\w+")
    clients = [
        rule["referenced_security_group_id"] for rule in rules if rule["security_group_id"] in internal["security_groups"]
    ]
    assert clients == [tunnel["id"]], clients
    assert not any(rule["security_group_id"] == tunnel["id"] for rule in rules)
    # EC2 rejects other characters, but the emulator does not.
    for values in deployment.values(r"aws_(security_group|vpc_security_group_\w+)\.\w+"):
        assert re.fullmatch(r"[a-zA-Z0-9 ._:/()#,@\[\]+=&;{}!$*-]{1,255}", values["description"]), values["description"]
    print("tasks are in two private zones, each name points to its load balancer, and only the tunnel reaches the console")


def check_tasks(deployment: Deployment) -> None:
    containers = {
        container["name"]: container
        for task in deployment.values("aws_ecs_task_definition.this")
        for container in json.loads(task["container_definitions"])
    }
    for role, service in [("gateway", GATEWAYS), ("worker", WORKERS)]:
        assert f"serve --role {role} " in " ".join(containers[role]["command"])
        [running] = deployment.values(service)
        check = json.loads(deployment.output("check_tasks")[role])
        assert check["taskDefinition"] == running["task_definition"]
        groups = check["networkConfiguration"]["awsvpcConfiguration"]["securityGroups"]
        assert set(groups) == set(running["network_configuration"][0]["security_groups"])
        command = ["check", "--live", "--role", role, "--config", "env:HOOKGATE_CONFIG"]
        assert check["overrides"]["containerOverrides"] == [{"name": role, "command": command}]

    configuration = tomllib.loads(deployment.output("configuration"))
    assert {"api", "history", "payloads", "parking"} <= configuration.keys()
    assert configuration["databases"]["history"]["url"].endswith("?sslmode=verify-full&sslrootcert=rds-global-bundle.pem")
    assert [source["plugin"] for source in configuration["tenants"]["example"]["sources"].values()] == ["github"]
    print("each service runs its role, verifies the database's certificate, and needs only built-in plugins")


def check_fleet(deployment: Deployment) -> None:
    configuration = tomllib.loads(deployment.output("configuration"))
    assert configuration["limits"] == {"scope": "fleet"}, configuration["limits"]
    assert configuration["plugins"] == {"directory": "/plugins", "cache": "/config-cache/plugins"}, configuration["plugins"]
    [bulk] = deployment.values("module.separate_queue.aws_sqs_queue.this")
    separate = configuration["queue"]["sqs"]["separate"]
    assert {name: queue["url"] for name, queue in separate.items()} == {"bulk": bulk["url"]}, separate

    [target] = deployment.values("module.worker.aws_appautoscaling_target.this")
    assert (target["min_capacity"], target["max_capacity"]) == (2, 10), target
    policies = deployment.values(r"module.worker.aws_appautoscaling_policy\.\w+")
    assert [policy["resource_id"] for policy in policies] == [target["resource_id"]] * 2, policies
    print("rates apply to the fleet, plugins are cached, a separate queue exists, and the workers scale from 2 to 10")


def check_alarms(deployment: Deployment) -> None:
    [topic], [key] = deployment.values("aws_sns_topic.this"), deployment.values("module.topic.aws_kms_key.this")
    assert topic["kms_master_key_id"] == key["arn"]
    statements = json.loads(key["policy"])["Statement"]
    [allowed] = [each["Action"] for each in statements if each["Principal"] == {"Service": "cloudwatch.amazonaws.com"}]
    assert set(allowed) == {"kms:Decrypt", "kms:GenerateDataKey*"}
    for alarm in deployment.values(r"aws_cloudwatch_metric_alarm\.\w+"):
        assert alarm["alarm_actions"] == [topic["arn"]], alarm["alarm_name"]
    print("the alarms notify an encrypted topic whose key CloudWatch may use")


def check_migration(deployment: Deployment) -> None:
    [machine], [workers] = deployment.values("aws_sfn_state_machine.this"), deployment.values(WORKERS)
    assert machine["name"] == "hookgate-migration" and machine["arn"] == deployment.output("migration_arn")
    states = json.loads(machine["definition"])["States"]
    for state in ["Migrate", "DeployWorkers"]:
        assert states[state]["Arguments"]["TaskDefinition"] == workers["task_definition"]
        groups = states[state]["Arguments"]["NetworkConfiguration"]["AwsvpcConfiguration"]["SecurityGroups"]
        assert set(groups) == set(workers["network_configuration"][0]["security_groups"])
    [command] = states["Migrate"]["Arguments"]["Overrides"]["ContainerOverrides"]
    assert command["Command"] == ["migrate", "--config", "env:HOOKGATE_CONFIG"]
    assert states["StopWorkers"]["Arguments"]["Service"] == workers["name"]
    [target] = deployment.values("module.worker.aws_appautoscaling_target.this")
    for state, is_suspended in [("SuspendScaling", True), ("ResumeScaling", False)]:
        assert states[state]["Arguments"]["ResourceId"] == target["resource_id"]
        assert set(states[state]["Arguments"]["SuspendedState"].values()) == {is_suspended}

    stop, poll, start = ["SuspendScaling", "StopWorkers"], ["DescribeWorkers"] * 2, ["StartWorkers", "ResumeScaling"]
    migrate = [*stop, *poll, "WaitForDrain", "Migrate"]
    upgrade = [*migrate, "DeployWorkers", *poll, *start, "Succeeded"]
    for outcome, expected in [
        ({}, upgrade),
        ({"fails": "SuspendScaling", "error": "ApplicationAutoScaling.ValidationException"}, upgrade),
        ({"fails": "SuspendScaling"}, ["SuspendScaling", "ResumeScaling", "Failed"]),
        ({"fails": "DescribeWorkers"}, [*stop, "DescribeWorkers", *start, "Failed"]),
        ({"fails": "Migrate"}, [*migrate, *start, "Failed"]),
        ({"fails": "DeployWorkers"}, [*migrate, "DeployWorkers", *start, "Failed"]),
        ({"fails": "Migrate", "installed": False}, ["Migrate", "Succeeded"]),
    ]:
        assert (result := run_migration(machine["arn"], **outcome)) == expected, (outcome, result)
    print("the migration stops the workers first, and starts them and their autoscaling again, also after a failure")


def check_secrets(deployment: Deployment) -> None:
    secrets = deployment.secrets()
    assert len(set(secrets.values())) == 3
    saved = deployment.saved_text()
    for name, value in secrets.items():
        assert re.fullmatch(r"[A-Za-z0-9]{64}", value), name
        assert value not in saved, name


def check_later_applies(deployment: Deployment) -> None:
    secrets = deployment.secrets()
    changes = deployment.plan()
    for resource in json.loads(deployment.terraform("show", "-json", "plan"))["resource_changes"]:
        if (address := resource["address"]) in changes:
            assert resource["type"] in NOT_STORED and (changes[address] == "update" or address == TUNNEL), address
            before, after = resource["change"]["before"], resource["change"]["after"]
            changed = {name for name, value in after.items() if value != before[name]}
            assert changed <= NOT_STORED[resource["type"]], (address, changed)
    check_secrets(deployment)
    print("the second plan has only what the emulator does not store, and no plan or state contains a secret")

    upgrade = ["-var=image=registry.example/hookgate:2", "-var=own_plugin=acme"]
    upgrade += ['-var=settings={ plugins = { watch = "10s" }, admin = { token = "env:API_ADMIN_TOKEN" } }']
    restore = ["-var=snapshot_identifier=restore-1", f"-replace={DATABASE}"]
    assert STACK not in deployment.plan("-refresh=false", *upgrade[1:]), "a change of the configuration stops the workers"
    assert deployment.plan("-refresh=false", "-var=migrate=false", *upgrade, *restore)[STACK] == "delete"
    planned = json.loads(deployment.terraform("show", "-json", "plan"))["resource_changes"]
    [database] = [resource["change"]["after"] for resource in planned if resource["address"] == DATABASE]
    assert database["snapshot_identifier"] == "restore-1", database
    print("a replacement of the database is planned from `snapshot_identifier`")

    changes = deployment.plan("-refresh=false", *upgrade)
    replaced = {address for address, action in changes.items() if action in ["replace", "delete"]}
    assert {address for address in replaced if ".aws_ecs_task_definition." not in address} - {TUNNEL} == {STACK}, replaced
    old = deployed_revisions()
    with TestCase().assertRaisesRegex(AssertionError, "ROLLBACK_COMPLETE"):
        deployment.apply(fails="Migrate")
    assert deployed_revisions() == old
    assert deployment.plan("-refresh=false", *upgrade)[STACK] == "replace"
    deployment.apply()
    assert set(deployed_revisions()).isdisjoint(old)
    print("a new image reaches the services only after a migration has succeeded")
    configuration = tomllib.loads(deployment.output("configuration"))
    assert configuration["tenants"]["example"]["sources"]["own"]["plugin"] == "acme"
    assert configuration["plugins"]["watch"] == "10s", configuration["plugins"]
    token = {"name": "HOOKGATE_ADMIN_TOKEN", "valueFrom": deployment.output("secret_arns")["API_ADMIN_TOKEN"]}
    for task in deployment.values("aws_ecs_task_definition.this"):
        [collector] = [each for each in json.loads(task["container_definitions"]) if each["name"] == "collector"]
        assert collector["secrets"] == [token], collector
    assert deployment.secrets() == secrets
    check_secrets(deployment)
    print("an upgrade with a plugin and `settings` keeps the secrets")


def main(work: Path) -> None:
    scaling = HTTPServer(("127.0.0.1", 0), AutoScaling)
    Thread(target=scaling.serve_forever, daemon=True).start()
    # The run with another provider version has created resources with the same names.
    post_to_emulator("reset", {})
    client("route53").create_hosted_zone(Name=DOMAIN, CallerReference="platform")

    deployment = Deployment(work, scaling.server_port)
    created = deployment.plan()
    deployment.apply(installed=False)
    check_secrets(deployment)
    print(f"examples/platform: one apply creates {len(created)} resources from a domain and an image")
    check_order(deployment)
    check_network(deployment)
    check_tasks(deployment)
    check_fleet(deployment)
    check_alarms(deployment)
    check_migration(deployment)
    check_later_applies(deployment)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
