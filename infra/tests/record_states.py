"""Applies each FIXTURES/EXAMPLE/main.tf to the AWS emulator, and saves its variables and its state beside it.

Usage: record_states.py FIXTURES WORK_DIRECTORY. record-states.sh starts the emulator and the provider.
"""

import gzip
import json
import os
import shutil
import subprocess
import sys
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import botocore.session

INFRA = Path(__file__).resolve().parent.parent
REGION = "eu-central-1"
ACCOUNT = os.environ["AWS_ACCESS_KEY_ID"]
# Version 6 of the provider reads a bucket's tags from S3 Control, whose host name starts with the account ID and so
# cannot be resolved. The proxy setting sends those requests to the emulator too. Loopback addresses bypass it.
PROVIDER = f"""
provider "aws" {{
  s3_use_path_style = true
  http_proxy        = "{os.environ["AWS_ENDPOINT_URL"]}"
  https_proxy       = ""
  endpoints {{
    appautoscaling = "http://127.0.0.1:%d"
  }}
}}
"""
STACKS = botocore.session.get_session().create_client("cloudformation", REGION, endpoint_url=os.environ["AWS_ENDPOINT_URL"])

scaling_targets = {}
scaling_policies = {}


class AutoScaling(BaseHTTPRequestHandler):
    """A mock of Application Auto Scaling, which the emulator lacks. It returns each resource as it was created."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        prefix = f"arn:aws:application-autoscaling:{REGION}:{ACCOUNT}"
        match self.headers["X-Amz-Target"].rpartition(".")[2]:
            case "RegisterScalableTarget":
                response = {"ScalableTargetARN": f"{prefix}:scalable-target/{request['ResourceId']}"}
                scaling_targets[request["ResourceId"]] = request | response
            case "DescribeScalableTargets":
                response = {"ScalableTargets": [scaling_targets[name] for name in request["ResourceIds"]]}
            case "ListTagsForResource":
                response = {"Tags": scaling_targets[request["ResourceARN"].partition("/")[2]].get("Tags", {})}
            case "PutScalingPolicy":
                response = {"PolicyARN": f"{prefix}:policy/{request['PolicyName']}"}
                scaling_policies[request["PolicyName"]] = request | response
            case "DescribeScalingPolicies":
                response = {"ScalingPolicies": [scaling_policies[name] for name in request["PolicyNames"]]}
            case operation:
                self.send_error(400, f"{operation} is not implemented")
                return
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(response).encode())


def waiting_stack():
    """Returns the ID of the stack that waits for the result of a migration, if there is one."""
    for stack in STACKS.describe_stacks()["Stacks"]:
        if stack["StackStatus"] == "CREATE_IN_PROGRESS":
            events = STACKS.describe_stack_events(StackName=stack["StackId"])["StackEvents"]
            if any(event["LogicalResourceId"] == "Migration" for event in events):
                return stack["StackId"]
    return None


def skip_migrations():
    """Reports success to each waiting stack, because the emulator runs no tasks."""
    while True:
        if stack := waiting_stack():
            with suppress(STACKS.exceptions.ClientError):
                STACKS.signal_resource(StackName=stack, LogicalResourceId="Migration", UniqueId="skipped", Status="SUCCESS")
        time.sleep(1)


def create_inputs():
    """Creates a network, and returns the values of the examples' variables."""
    ec2 = botocore.session.get_session().create_client("ec2", REGION, endpoint_url=os.environ["AWS_ENDPOINT_URL"])
    vpc = ec2.describe_vpcs()["Vpcs"][0]["VpcId"]
    # The public subnets have the same ranges as in plans.py.
    subnets = [ec2.create_subnet(VpcId=vpc, CidrBlock=f"172.31.{n}.0/24")["Subnet"]["SubnetId"] for n in range(100, 104)]
    return {
        "vpc_id": vpc,
        "public_subnet_ids": subnets[:2],
        "private_subnet_ids": subnets[2:],
        "image": "registry.example/hookgate:1.0.0",
        "repository_arns": [f"arn:aws:ecr:{REGION}:{ACCOUNT}:repository/hookgate"],
        "certificate_arn": f"arn:aws:acm:{REGION}:{ACCOUNT}:certificate/11111111-2222-3333-4444-555555555555",
        "access_log_bucket": "access-logs",
        "alarm_topic_arn": f"arn:aws:sns:{REGION}:{ACCOUNT}:alarms",
        "claim_check_bucket": "hookgate-bodies",
    }


def add_missing_attributes(file):
    """Adds the attributes that AWS returns and the emulator omits to a state file."""
    state = json.loads(file.read_text())
    resources = {each["type"]: each["instances"][0]["attributes"] for each in state["resources"] if each["instances"]}
    key = resources["aws_kms_key"]["arn"]
    if cache := resources.get("aws_elasticache_replication_group"):
        cache["kms_key_id"] = key
    if database := resources.get("aws_db_instance"):
        secret = f"arn:aws:secretsmanager:{REGION}:{ACCOUNT}:secret:rds!db-history-abcdef"
        database["master_user_secret"] = [{"kms_key_id": key, "secret_arn": secret, "secret_status": "active"}]
    file.write_text(json.dumps(state))


def record(fixture, work, inputs, scaling_port):
    work.mkdir()
    for name in ["variables.tf", "versions.tf"]:
        shutil.copy(INFRA / "examples" / fixture.name / name, work)
    main = (fixture / "main.tf").read_text()
    (work / "main.tf").write_text(main.replace('"../.."', f'"{INFRA}"'))
    (work / "override.tf").write_text(PROVIDER % scaling_port)
    variables = [f"{name} = {json.dumps(value)}\n" for name, value in inputs.items() if f"var.{name}" in main]
    (work / "terraform.tfvars").write_text("".join(variables))
    for command in ["fmt", "get"]:
        subprocess.run(["terraform", command], cwd=work, check=True)
    apply = ["terraform", "apply", "-auto-approve", "-no-color", "-refresh=false"]
    state = work / "terraform.tfstate"
    # With RDS, the first apply fails at the resources that need the password's ARN. The second one creates them.
    subprocess.run(apply, cwd=work, check=False)
    add_missing_attributes(state)
    subprocess.run(apply, cwd=work, check=True)
    add_missing_attributes(state)
    (fixture / "state.json.gz").write_bytes(gzip.compress(state.read_bytes(), mtime=0))
    shutil.copy(work / "terraform.tfvars", fixture)


def main(fixtures, work):
    scaling = HTTPServer(("127.0.0.1", 0), AutoScaling)
    Thread(target=scaling.serve_forever, daemon=True).start()
    Thread(target=skip_migrations, daemon=True).start()
    inputs = create_inputs()
    for fixture in sorted(fixtures.iterdir()):
        if not (fixture / "state.json.gz").exists():
            record(fixture, work / fixture.name, inputs, scaling.server_port)


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
