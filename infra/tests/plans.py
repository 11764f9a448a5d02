"""Plans the whole of infra/: for a new deployment, and from the states of earlier releases.

    plans.py ENDPOINT DIRECTORY    asks the stand-in there, works in that directory; a line for each thing shown

The provider is the one that `use_provider` of lib.sh has started, with the same AWS_ENDPOINT_URL.
"""

import functools
import gzip
import json
import os
import re
import shutil
import socket
import subprocess
import sys
from itertools import product
from pathlib import Path
from urllib.parse import urlsplit

INFRA = Path(__file__).resolve().parent.parent
RELEASE = INFRA.parent / "tests/compatibility/0.1.0/terraform"
LATER_RELEASES = {"0.3.0": INFRA.parent / "tests/compatibility/75e5b73/terraform", "0.4.0": INFRA.parent / "tests/compatibility/2cf7a97/terraform"}
SERVICE = "module.hookgate.module.service"
TARGET_GROUP = f"{SERVICE}.aws_lb_target_group.this"

endpoint, work = sys.argv[1], Path(sys.argv[2])


def terraform(*arguments, fails=False):
    environment = os.environ | {"AWS_ENDPOINT_URL": endpoint, "TF_DATA_DIR": ".terraform"}
    ran = subprocess.run(["terraform", *arguments], cwd=work, env=environment, capture_output=True, text=True)
    assert bool(ran.returncode) == fails, ran.stdout + ran.stderr
    return ran.stdout


def create_subnet(cidr):
    aws = [Path(os.environ.get("CARGO_TARGET_DIR", "target")) / "venv/bin/aws", "--endpoint-url", endpoint, "--region", "eu-central-1", "--output", "text"]
    vpc = subprocess.check_output([*aws, "ec2", "describe-vpcs", "--query", "Vpcs[0].VpcId"], text=True).strip()
    return subprocess.check_output([*aws, "ec2", "create-subnet", "--vpc-id", vpc, "--cidr-block", cidr, "--query", "Subnet.SubnetId"], text=True).strip()


# The module looks up the load balancer's subnets, so the IDs in the releases' files are replaced with IDs that exist.
PUBLIC_CIDRS = ["172.31.100.0/24", "172.31.101.0/24"]
PUBLIC_SUBNETS = [create_subnet(cidr) for cidr in PUBLIC_CIDRS]
SUBNETS = {}
for variables in INFRA.parent.glob("tests/compatibility/*/terraform/*/terraform.tfvars"):
    old_subnets = re.search(r"public_subnet_ids *= (.*)", variables.read_text())[1]
    SUBNETS.update(zip(json.loads(old_subnets), PUBLIC_SUBNETS))


class Plan:
    """Of an example, with more arguments to its module, or with the main.tf or the state that it had in a release."""

    def __init__(self, example, *options, arguments="", resources="", release=RELEASE, old_main=False, old_state=False, fails=False):
        shutil.rmtree(work, ignore_errors=True)
        work.mkdir()
        source = INFRA / "examples" / example
        for file in [source / "variables.tf", source / "versions.tf", *([] if old_main else [source / "outputs.tf"]), release / example / "terraform.tfvars"]:
            shutil.copy(file, work)
        main = ((release / example if old_main else source) / "main.tf").read_text()
        (work / "main.tf").write_text(main.replace('"../.."', f'"{INFRA}"') + resources)
        (work / "override.tf").write_text(f'module "hookgate" {{\n{arguments}\n}}\n')
        if old_state:
            (work / "terraform.tfstate").write_bytes(gzip.decompress((release / example / "state.json.gz").read_bytes()))
        for file in work.glob("terraform.tf*"):
            file.write_text(re.sub("|".join(SUBNETS), lambda old: SUBNETS[old[0]], file.read_text()))
        terraform("get")
        # What the states stand for is not at this stand-in.
        said = terraform("plan", "-json", "-refresh=false", "-out=plan", *options, fails=fails)
        lines = [json.loads(line) for line in said.splitlines()]
        self.messages = sorted({line["diagnostic"]["detail"] for line in lines if line["type"] == "diagnostic"})
        self.summary = "".join(line["@message"] for line in lines if line["type"] == "change_summary")
        self.actions = {line["change"]["resource"]["addr"]: line["change"]["action"] for line in lines if line["type"] == "planned_change"}

    @functools.cached_property
    def resources(self):
        return json.loads(terraform("show", "-json", "plan"))["resource_changes"]

    def change(self, address):
        return next(resource["change"] for resource in self.resources if resource["address"] == address)

    def values(self, kind):
        return [resource["change"]["after"] for resource in self.resources if re.fullmatch(kind, resource["type"])]

    def deleted(self):
        """Returns what is deleted or replaced, but for what any deployment replaces."""
        return [
            address
            for address, action in self.actions.items()
            if action in ["delete", "replace"] and not re.search(r"\.(aws_ecs_task_definition|terraform_data)\.", address)
        ]

    def says(self, *patterns):
        assert len(self.messages) == len(patterns), self.messages
        for pattern in patterns:
            assert any(re.search(pattern, message, re.S) for message in self.messages), (pattern, self.messages)

    def check_descriptions(self):
        """EC2 refuses other characters, an apostrophe for one; neither the provider nor the stand-in does."""
        described = self.values("aws_security_group|aws_vpc_security_group_.*")
        assert described
        for values in described:
            assert re.fullmatch(r"[a-zA-Z0-9 ._:/()#,@\[\]+=&;{}!$*-]{1,255}", values["description"]), values["description"]


# Without this property, `terraform apply` fails at random: see emulator.py.
for _ in range(200):
    with socket.create_connection((urlsplit(endpoint).hostname, urlsplit(endpoint).port)) as connection:
        connection.sendall(b"GET /_ministack/health HTTP/1.1\r\nHost: localhost\r\n\r\n")
        response = connection.recv(65536)
    assert response.partition(b"\r\n\r\n")[2], f"the emulator sent headers without their body: {response}"
print("the emulator sends the headers and the body of a response together")

for example in ["minimal", "redis", "complete"]:
    plan = Plan(example)
    plan.says()
    print(f"examples/{example}, new: {plan.summary}")

    plan = Plan(example, old_state=True)
    plan.says()
    assert plan.deleted() == [], plan.deleted()
    assert plan.actions[TARGET_GROUP] == "update"
    assert len(plan.values("aws_s3_bucket")) == 1
    print(f"examples/{example}, from the state of 0.1.0: {plan.summary}")

for (version, release), example in product(LATER_RELEASES.items(), ["redis", "complete"]):
    plan = Plan(example, release=release, old_main=True, old_state=True)
    plan.says()
    assert plan.deleted() == [], plan.deleted()
    assert plan.change(TARGET_GROUP)["before"], "the plan did not use the state"
    print(f"{example}, with the main.tf and the state of {version}: {plan.summary}")

plan = Plan("complete", old_main=True, old_state=True)
plan.says("high_water is 500000, but SQS FIFO looks .* first 120000 only.*hint: use at most 120000")
assert plan.deleted() == [], plan.deleted()
lifecycle = plan.change("module.hookgate.module.bucket[0].aws_s3_bucket_lifecycle_configuration.this")
[expiry] = [rule for rule in lifecycle["after"]["rule"] if rule["id"] == "expire"]
assert expiry["filter"][0]["prefix"] == "large/", expiry
assert expiry["expiration"][0]["days"] == lifecycle["before"]["rule"][0]["expiration"][0]["days"], lifecycle
print("the complete example as 0.1.0 had it keeps everything, uses its bucket as the payload store, and is warned of its high_water")

assert ",".join(PUBLIC_CIDRS) in re.sub(r'[\\"]', "", plan.change(f"{SERVICE}.aws_ecs_task_definition.this")["after"]["container_definitions"])
print("gateways trust the subnets of an application load balancer")

ALLOW_FROM = 'tenants = { acme = { github = { plugin = "github", allow_from = ["192.0.2.0/24"] } } }'
plan = Plan("minimal", old_state=True, arguments=ALLOW_FROM)
assert plan.deleted() == [] and plan.change(TARGET_GROUP)["after"]["preserve_client_ip"] == "true", plan.deleted()
print("allow_from makes an existing network load balancer preserve the sender's address, without a replacement")

assert {queue["message_retention_seconds"] for queue in plan.values("aws_sqs_queue")} == {14 * 86400}
print("existing queues get the longest retention")

Plan("complete", resources='resource "terraform_data" "network" {}\n', arguments=ALLOW_FROM + """
    tenant_limits            = {}
    separate_queues          = {}
    load_balancer_subnet_ids = split("-", terraform_data.network.id)
    tracing                  = { egress = [{ security_group_id = terraform_data.network.id }] }
""").says()
print("a first plan needs neither the subnets' IDs, nor their number, nor the security group of the traces' collector")

# TLS between load balancer and gateways is another protocol, which a target group cannot change.
plan = Plan("complete", old_state=True, arguments='tls = { certificate = "GITEA_SECRET", key = "GITEA_SECRET" }')
assert plan.deleted() == [TARGET_GROUP], plan.deleted()
assert plan.change(TARGET_GROUP)["actions"] == ["create", "delete"] and plan.change(TARGET_GROUP)["after_unknown"]["name"]
assert plan.change(f"{SERVICE}.aws_lb.this")["after"]["drop_invalid_header_fields"] is True
print("a target group's successor is made first, under a new name; listener and service stay")

plan = Plan("complete", arguments="""
    egress_cidrs    = ["10.0.0.0/16"]
    execute_command = true
    server          = { idle_timeout = "20s" }
    tenants         = { acme = { walmart = { plugin = "walmart", secrets = { secret = ["GITEA_SECRET"] } } } }
    worker = {
      egress_cidrs = ["10.0.0.0/16"]
      destinations = { shop = { url = "https://shop.example" } }
      routes       = [{ to = ["shop"] }]
    }
""")
plan.says("in ECR Public.*hint: set collector_image to a private copy", "after 20 s, .* idle timeout is 19 s.*hint: .* at least 31 s")
plan.check_descriptions()
assert plan.change(f"{SERVICE}.aws_lb.this")["after"]["idle_timeout"] == 19
assert plan.change(f"{SERVICE}.aws_lb.this")["after"]["drop_invalid_header_fields"] is False, "Walmart's signature is dropped"
assert [service["enable_execute_command"] for service in plan.values("aws_ecs_service")] == [True, True]
lists = [rule["prefix_list_id"] for rule in plan.values("aws_vpc_security_group_egress_rule") if rule["prefix_list_id"]]
assert (len(lists), len(set(lists))) == (4, 2), lists
print("a private network has rules for DynamoDB and S3; a public collector and a short idle timeout are warned of")

plan = Plan("redis", arguments="""
    egress_cidrs             = ["10.0.0.0/16"]
    collector_image          = "registry.example/collector:1.0.0"
    access_log_bucket        = "logs"
    attach_access_log_policy = true
""")
plan.says("access_log_bucket will stay empty.*hint: ")
plan.check_descriptions()
assert [resource["index"] for resource in plan.resources if ".egress." in resource["address"]] == ["s3"]
# The name of the payload store's bucket is not known yet.
assert [policy.get("bucket") for policy in plan.values("aws_s3_bucket_policy")] == [None, "logs"]
print("gateways with Redis get no way to DynamoDB; access logs of a network load balancer are warned of")

Plan("minimal", fails=True, arguments="""
    server                   = { idle_timeout = "90" }
    egress_prefix_lists      = ["sqs"]
    attach_access_log_policy = true
""").says(
    'idle_timeout is "90", which is not a valid duration.*hint: give each number a lower-case unit',
    "egress_prefix_lists names sqs.*hint: .* egress_cidrs",
    "no bucket to attach it to.*hint: set access_log_bucket",
)
print("a duration without unit, an unknown prefix list and a policy without bucket are refused")

MANY = 'tenants = { for n in range(500) : "tenant-${n}" => { github = { plugin = "github", secrets = { secret = ["%s${n}"] } } } }\n'
Plan("minimal", fails=True, arguments=MANY % "GITHUB_").says(
    "500 sources and 502 secrets need at least .* 64 KiB.*hint: set configuration_object",
    "502 secrets in environment variables are too many.*hint: name them by reference",
    "undefined secrets",
)
plan = Plan("minimal", old_state=True, arguments=MANY % "ssm:/hookgate/sources/tenants/github/" + """
    configuration_object = { bucket = "acme" }
    secret_paths         = ["ssm:/hookgate/sources/"]
    payloads             = { enabled = false } # The ARN of a new bucket would make the task's policy unknown.
""")
plan.says()
assert plan.deleted() == [], plan.deleted()
assert plan.values("aws_s3_object")[0]["content"].count("[tenants.") == 500
[task] = plan.values("aws_ecs_task_definition")
[gateway] = [container for container in json.loads(task["container_definitions"]) if container["name"] == "gateway"]
assert gateway["command"][-1] == "s3://acme/hookgate/hookgate.toml" and "tenant-" not in task["container_definitions"]
assert gateway["readonlyRootFilesystem"] and gateway["restartPolicy"]["enabled"] and "--admin" in gateway["healthCheck"]["command"]
[mount] = gateway["mountPoints"]
assert mount["sourceVolume"] == task["volume"][0]["name"]
assert f'VOLUME ["{mount["containerPath"]}"]' in (INFRA.parent / "Dockerfile").read_text()
assert ":parameter/hookgate/sources/*" in plan.change(f"{SERVICE}.aws_iam_role_policy.task")["after"]["policy"]
print(f"500 sources are refused by the first plan; from S3 their task's containers take {len(task['container_definitions'])} bytes")

Plan("minimal", fails=True, arguments="""
    secret_paths = ["ssm:/hookgate/"]
    tenants      = { acme = { github = { plugin = "github", secrets = { secret = ["ssm:/other/a"] } } } }
""").says("not be allowed to read ssm:/other/a.*hint: add .* to secret_paths")
Plan("minimal", fails=True, arguments="""
    configuration_object   = { bucket = "acme", key = "/a" }
    secret_paths           = ["ssm:/*"]
    secret_refresh_seconds = -1
    tenants                = { acme = { github = { plugin = "github", secrets = { secret = ["env:A"] } } } }
""").says("a stray `/`", "without a wildcard", "use whole seconds", "neither an environment variable nor a reference")
print("a reference outside the paths is refused, and so are malformed references, paths and keys")

# The queues' URLs are unknown in a first plan, so the check must not depend on them.
Plan("minimal", fails=True, arguments="""
    worker = {
      destinations = { shop = { url = "https://shop.example" } }
      routes       = [for n in range(1000) : { source = "source-${n}", type = "a-type-of-some-length", to = ["shop"] }]
    }
""").says("The configuration is too large.*hint: use patterns in routes")
print("a worker's configuration that is too large is rejected by the first plan")

# The instance's address and the ARN of its password are unknown in a first plan.
RDS = r'history = { rds = { ca_bundle = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n" } }'
for example, old_state in [("complete", False), ("minimal", True)]:
    plan = Plan(example, old_state=old_state, arguments=RDS)
    plan.says()
    assert plan.deleted() == [], plan.deleted()
    [instance] = plan.values("aws_db_instance")
    assert instance["manage_master_user_password"] and instance["storage_encrypted"] and not instance["publicly_accessible"]
    if not old_state:
        plan.check_descriptions()
print("a history in RDS can be planned for a new deployment, and for one of 0.1.0 without a worker")

# The gateways' configuration and the worker's module use each other's outputs, which a first plan knows only in part.
API = """
    api = {
      certificate_arn = "arn:aws:acm:eu-central-1:123456789012:certificate/11111111-2222-3333-4444-555555555555"
      ingress_url     = "https://hooks.example.com"
      encryption_keys = ["API_ENCRYPTION_KEY"]
      client_cidrs    = ["10.0.8.0/24"]
    }
    secret_arns = { API_ENCRYPTION_KEY = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:key-abcdef" }
    worker      = {}
"""
for old_state in [False, True]:
    plan = Plan("minimal", old_state=old_state, arguments=RDS + API)
    plan.says()
    assert plan.deleted() == [], plan.deleted()
    assert plan.change(f"{SERVICE}.aws_lb.api[0]")["after"]["internal"] is True
    if not old_state:
        plan.check_descriptions()
print("the management API can be planned for a new deployment, and for one of 0.1.0")

Plan("minimal", fails=True, arguments='history = { rds = { ca_bundle = "eu-central-1-bundle.pem" } }').says(
    r"ca_bundle must contain PEM certificates.*hint: .* file\("
)
Plan("minimal", fails=True, arguments="""
    history = { database = { url = "GITHUB_WEBHOOK_SECRET", cidrs = ["10.0.4.0/24"] } }
    worker = {
      databases       = { history = { url = "GITHUB_WEBHOOK_SECRET" } }
      database_egress = [{ cidrs = ["10.0.4.0/24"] }]
      destinations    = { shop = { database = "history" } }
      routes          = [{ to = ["shop"] }]
    }
""").says("uses the database name `history`.*hint: rename")
print("a file name in place of the RDS bundle is rejected, and so is a second database named history")


class ParkingTable:
    """A parking table in the emulator, with its own state. The states of 0.1.0 have no worker."""

    MODULE = INFRA / "modules/parking"

    def __init__(self, name):
        shutil.rmtree(work, ignore_errors=True)
        work.mkdir()
        self.name = name
        # The module of the releases without a backlog: the same table, without the tag and the item.
        old = shutil.copytree(self.MODULE, work / "old")
        (old / "outputs.tf").unlink()
        table = re.search(r'^resource "aws_dynamodb_table" .*?(?=^  lifecycle)', (old / "main.tf").read_text(), re.M | re.S)[0]
        (old / "main.tf").write_text(re.sub(r"merge\(var\.tags, .*", "var.tags", table) + "}\n")

    def configure(self, tags, source=MODULE):
        key = "arn:aws:kms:eu-central-1:123456789012:key/11111111-2222-3333-4444-555555555555"
        module = {"source": str(source), "name": self.name, "kms_key_arn": key, "tags": tags, "deletion_protection": False}
        (work / "main.tf.json").write_text(json.dumps({"provider": {"aws": {"region": "eu-central-1"}}, "module": {"parking": module}}))
        terraform("get")

    def apply(self, *options):
        """Returns the action for each type of resource that changed."""
        lines = map(json.loads, terraform("apply", "-json", "-auto-approve", *options).splitlines())
        return {line["change"]["resource"]["resource_type"]: line["change"]["action"] for line in lines if line["type"] == "planned_change"}

    def backlog_default(self):
        key = json.dumps({"pk": {"S": "settings"}, "sk": {"S": "enabled-by-default"}})
        aws = [Path(os.environ.get("CARGO_TARGET_DIR", "target")) / "venv/bin/aws", "--endpoint-url", endpoint, "--region", "eu-central-1"]
        item = subprocess.check_output([*aws, "dynamodb", "get-item", "--table-name", self.name, "--key", key, "--output", "json"])
        return json.loads(item)["Item"]["setting"]["S"]


ITEM = "aws_dynamodb_table_item"
for tags in [{}, {"team": "payments"}]:
    table = ParkingTable(f"parking-{os.getpid()}-{len(tags)}")
    table.configure(tags, source="./old")
    table.apply()
    table.configure(tags)
    assert (actions := table.apply()) == {ITEM: "create"}, actions
    assert table.backlog_default() == "false"
    table.configure(tags | {"stage": "test"})
    assert (actions := table.apply()) == {"aws_dynamodb_table": "update"}, actions
    assert "hookgate:backlog-default" not in (work / "terraform.tfstate").read_text()
print("an existing parking table is left to `hookgate migrate`, with or without tags, and when its tags change")

table = ParkingTable(f"parking-{os.getpid()}-new")
table.configure({})
table.apply()
assert table.backlog_default() == "true"
assert (actions := table.apply()) == {}, actions
print("a new parking table needs no migration, and the next plan is empty")

# The commands for the cache's token, with `aws` and `terraform` only saying how they were called.
commands = re.search(r"```sh\n(.*?)```", (INFRA / "modules/cache/README.md").read_text(), re.S)[1]
called = subprocess.check_output(["bash", "-ec", f'aws() {{ echo "$*"; }}; terraform() {{ echo "$*"; }}\n{commands}'], text=True)
assert re.findall(r"^apply|^secretsmanager|ROTATE|SET|wait", called, re.M) == "apply secretsmanager ROTATE wait SET wait apply".split()
plan = Plan("redis", *re.findall(r"-target=\S+", called))
assert plan.values("aws_elasticache_replication_group") and plan.values("aws_secretsmanager_secret")
assert not plan.values("aws_ecs_service")
print("the cache gets its token by ROTATE, then SET, before any gateway starts")
