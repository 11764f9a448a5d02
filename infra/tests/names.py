"""Names that infra/ shares with the gateway and the worker are theirs: metrics and their labels, keys of the
configuration, outcomes and steps, actions; and every alarm is explained in docs/operations/alarms.md, and no other.

    names.py            compares with the documentation and the code
    names.py METRICS    and with what a running gateway tells at /metrics
"""

import re
import sys
from pathlib import Path

import query_names
import settings_keys

root = Path(__file__).resolve().parent.parent.parent
problems = []


def text(path):
    return (root / path).read_text()


def same(what, mine, theirs, hint):
    for name in sorted(mine - theirs):
        problems.append(f"{what}: `{name}` is unknown to {hint}")


# Metrics, as docs/reference/metrics.md has them, which is made of the code. Counters end in `_total` in the listener's text.
metrics = {}
histograms = set()
for name, kind, labels in re.findall(r"^\| `(hookgate_\w+)` \| (\w+) \| ([^|]*) \|", text("docs/reference/metrics.md"), re.M):
    metrics[name + ("_total" if kind == "counter" else "")] = set(re.findall(r"`(\w+)`", labels))
    if kind == "histogram":
        histograms.add(name)
if len(metrics) < 20:
    sys.exit("docs/reference/metrics.md has no table that can be read\nhint: compare this script with it")
# A metric with labels is told only once it has a series, and so can be missed when that page is made.
for file in (root / "crates/base/telemetry/src").glob("*.rs"):
    for name in re.findall(r'\.register(?:_with_unit)?\(\s*"(\w+)"', file.read_text()):
        if not any(re.fullmatch(rf"hookgate_{name}(_seconds|_bytes)?(_total)?", listed) for listed in metrics):
            problems.append(f"docs/reference/metrics.md lacks `hookgate_{name}`: give it a series in `used` of crates/base/telemetry/src/tests.rs")

# The worker's, from the code: the fields of `metrics!`.
worker_telemetry = text("crates/deliver/engine/src/telemetry.rs")
prefix = re.search(r'Registry::with_prefix\("(\w+)"\)', worker_telemetry).group(1)
labels_of = {
    name: set(re.findall(r"^    pub (\w+):", body, re.M))
    for name, body in re.findall(r"struct (\w+Labels) \{\n(.*?)^\}", text("crates/deliver/engine/src/telemetry/labels.rs"), re.M | re.S)
}
metric_field = re.compile(r"^    (?:pub\S* )?(\w+): (Family<.*>|Counter|Gauge|Histogram)(?: = .*)?,$", re.M)
declarations = text("crates/deliver/engine/src/telemetry/metrics.rs").split("\nmetrics! {")[1]
declared = metric_field.findall(declarations)
if len(declared) != declarations.count("///"):
    sys.exit("the worker registers metrics that cannot be read\nhint: compare this script with the files that it reads")
worker_metrics = {}
for name, kind in declared:
    name = f"{prefix}_{name}" + ("_total" if "Counter" in kind else "")
    worker_metrics[name] = next((labels for of, labels in labels_of.items() if of in kind), set())
    if "Histogram" in kind:
        histograms.add(name)

used = set()
for file in (root / "infra").rglob("*.tf"):
    if ".terraform" not in file.parts:
        used |= set(re.findall(r"\bhookgate_[a-z0-9_]+", file.read_text()))
for file in (root / "infra/kubernetes").rglob("*.yaml"):
    used |= set(re.findall(r"\bhookgate_[a-z0-9_]+", file.read_text()))
used_of_worker = {name for name in used if name.startswith(f"{prefix}_")}
used -= used_of_worker
same("infra", used, set(metrics), "docs/reference/metrics.md (counters end in _total)")
same("infra", used_of_worker, set(worker_metrics), "crates/deliver/engine/src/telemetry/metrics.rs (counters end in _total)")

if len(sys.argv) > 1:
    told = {
        name + ("_total" if kind == "counter" else "")
        for name, kind in re.findall(r"^# TYPE (hookgate_\w+) (\w+)$", Path(sys.argv[1]).read_text(), re.M)
    }
    # With labels a metric begins with its first series: these two have one in any gateway that had a delivery.
    begun = {name for name in used if not metrics.get(name)} | {"hookgate_deliveries_total", "hookgate_step_seconds"}
    same("infra", begun, told, "the running gateway")
    same("the running gateway", told, set(metrics), "docs/reference/metrics.md")


# The labels that metrics are added up by.
def kept_by(module, known):
    declared = "".join(re.findall(r"  (?:relay_|history_|api_|payload_)?metrics = \{\n(.*?)\n  \}\n", text(f"infra/modules/{module}/collector.tf"), re.S))
    for label, names in re.findall(r'"(\w*)"\s*= \[(.*?)\]', declared, re.S):
        for name in re.findall(r'"(hookgate_\w+)"', names):
            if label and label not in known.get(name, set()):
                problems.append(f"modules/{module}/collector.tf: `{name}` has no label `{label}`")
    return set(re.findall(r'"(hookgate_\w+)"', declared))


kept = kept_by("service", metrics)
observed = set()
for file in ["main.tf", "dashboard.tf"]:
    observed |= set(re.findall(r'"(hookgate_\w+)"', text(f"infra/modules/observability/{file}")))
observed |= set(re.findall(r'"(hookgate_\w+)"', text("infra/modules/service/scaling.tf")))
same("alarms, dashboard and autoscaling", observed, kept, "collector.tf, so it would never come to CloudWatch")
kept_of_worker = kept_by("worker", worker_metrics)
worker_alarms = text("infra/modules/worker/alarms.tf")
observed_of_worker = set(re.findall(r'"(hookgate_\w+)"', worker_alarms))
same("the worker's alarms", observed_of_worker, kept_of_worker, "its collector.tf, so it would never come to CloudWatch")
worker_dashboard = text("infra/modules/observability/dashboard_worker.tf")
same("the worker's dashboard", set(re.findall(r'"(hookgate_\w+)"', worker_dashboard)), kept_of_worker, "its collector.tf")
worker_outcomes = set(re.findall(r"`(\w+)`", re.search(r"Counts an event by outcome: (.*)", worker_telemetry)[1]))
same("dashboard_worker.tf", set(re.findall(r'"(\w+)"', re.search(r"worker_outcomes = (.*)", worker_dashboard)[1])), worker_outcomes, "crates/deliver/engine/src/telemetry.rs")
# What an alarm asks for by a label is kept by it: `merge(local.service, { LABEL = … })`.
for name, label in re.findall(r'"(hookgate_worker_\w+)", "\w+", merge\(local\.service, \{ (\w+) = ', worker_alarms):
    if label not in worker_metrics.get(name, set()):
        problems.append(f"modules/worker/alarms.tf: `{name}` has no label `{label}`")

# Outcomes and steps.
telemetry = text("crates/base/telemetry/src/labels.rs")
names = set(re.findall(r'Self::\w+ => "([a-z-]+)"', telemetry))
dashboard = text("infra/modules/observability/dashboard.tf")
for local in ["outcomes", "steps"]:
    listed = re.search(rf"{local}\s*= \[(.*?)\]", dashboard).group(1)
    same(f"dashboard.tf {local}", set(re.findall(r'"([a-z-]+)"', listed)), names, "crates/base/telemetry/src/labels.rs")
same(
    "alarms",
    set(re.findall(r'(?:outcome|step) = "([a-z-]+)"', text("infra/modules/observability/main.tf"))),
    names,
    "crates/base/telemetry/src/labels.rs",
)

# The Grafana dashboard and the Prometheus alerts.
results = set(re.findall(r'"([a-z-]+)"', re.search(r"const RESULT_LABELS.*?= \[(.*?)\]", text("crates/deliver/engine/src/telemetry/labels.rs"), re.S)[1]))
problems += query_names.problems(metrics | worker_metrics, histograms, {"outcome": names | worker_outcomes, "step": names, "result": results})

# Keys of the configuration.
reference = {}
for section, body in re.findall(r"^## `\[(.+?)\]`\n(.*?)(?=^## |\Z)", text("docs/reference/configuration.md"), re.M | re.S):
    reference[section] = set(re.findall(r"^\| `(\w+)` \|", body, re.M))
problems += settings_keys.problems()
variables = text("infra/modules/inputs/variables.tf")


def fields(variable, of):
    block = re.search(rf'variable "{variable}" \{{\n.*?object\(\{{\n(.*?)\n\s*\}}\)', of, re.S).group(1)
    return set(re.findall(r"^\s*(\w+)\s+=", block, re.M))


def within(variable, field, of):
    """The keys of an object that is a field of a variable."""
    block = re.search(rf'variable "{variable}" \{{\n(.*?)^\}}', of, re.M | re.S).group(1)
    inner = re.search(rf"^    {field}\s+= [^\n]*object\(\{{\n(.*?)^    \}}\)", block, re.M | re.S).group(1)
    return set(re.findall(r"^\s*(\w+)\s+=", inner, re.M))


sources = fields("tenants", variables)
SOURCE = "tenants.TENANT.sources.SOURCE"
source_tables = {section.removeprefix(f"{SOURCE}.") for section in reference if section.startswith(f"{SOURCE}.")}
if odd := sources ^ (reference[SOURCE] | source_tables):
    problems.append(f"modules/inputs: a source's keys are not those of docs/reference/configuration.md: {sorted(odd)}")
for variable, section in [("server", "server"), ("plugins", "plugins"), ("sqs", "queue.sqs"), ("pressure", "queue.pressure")]:
    same(f"modules/inputs {variable}", fields(variable, variables), reference[section], "docs/reference/configuration.md")
if odd := set(re.findall(r"(\w+) = ", re.search(r"^ +client_certificate += (.*)", variables, re.M)[1])) ^ reference[f"{SOURCE}.client_certificate"]:
    problems.append(f"modules/inputs: the keys of a source's `client_certificate` are not those of the reference: {sorted(odd)}")
if fields("thresholds", text("infra/modules/observability/variables.tf")) != fields("thresholds", variables):
    problems.append("modules/inputs: `thresholds` has other fields than in modules/observability")
# The load balancer's idle timeout is made of the gateway's default.
idle = re.search(r'^\| `idle_timeout` .*?Default `"(\d+)s"`', text("docs/reference/configuration.md"), re.M)[1]
if f"default_idle_seconds = {idle}\n" not in text("infra/modules/configuration/idle_timeout.tf"):
    problems.append(f"modules/configuration: the default of `idle_timeout` is {idle} s in docs/reference/configuration.md")

# A variable's attributes are checked only if its module passes it to modules/inputs and to modules/unknown-attributes.
for module in ["infra", "infra/modules/configuration"]:
    for variable in re.findall(r'^variable "(\w+)" \{\n.*\n  type += any$', text(f"{module}/variables.tf"), re.M):
        if variable != "settings" and text(f"{module}/inputs.tf").count(f"= var.{variable}\n") != 2:
            problems.append(f"{module}/inputs.tf does not both convert and check `{variable}`")

# The worker's keys, from the structs that they are read into.
def keys_of(struct, file):
    schema = "".join(text(f"crates/base/config/src/schema/{name}.rs") for name in ["destination", "merge", "route"])
    body = re.search(rf"struct {struct} \{{\n(.*?)^ *\}}", text(file) + schema, re.M | re.S).group(1)
    return set(re.findall(r"pub (?:r#)?(\w+):", body))


for variable, excluded in [("limits", set()), ("tenant_limits", {"scope"})]:
    odd = fields(variable, variables) ^ (keys_of("LimitsTable", "crates/base/config/src/schema/limits.rs") - excluded)
    if odd:
        problems.append(f"modules/inputs: the keys of `{variable}` are not those of the code: {sorted(odd)}")

shapes = "crates/app/config-file/src/worker/file.rs"
worker_keys = {
    "queue": reference["queue"],
    "queue.sqs": reference["queue.sqs"],
    "aws": reference["aws"],
    "limits": reference["limits"],
    "worker": keys_of("WorkerTable", shapes),
    "retry": keys_of("Retry", shapes),
    "parking": keys_of("Parking", shapes),
    # `secret_url` is the module's own key: it names the secret that `url` refers to.
    "destinations": keys_of("Destination", shapes) | {"secret_url"},
    # `sslrootcert` is the module's own key: it names the secret that the database's URL refers to.
    "databases": keys_of("Database", shapes) | {"sslrootcert"},
    "routes": keys_of("Route", shapes) | {"sources", "types"},
}
worker_variables = text("infra/modules/worker/variables.tf")
for section in ["destinations", "databases", "routes"]:
    if fields(section, worker_variables) != worker_keys[section]:
        odd = fields(section, worker_variables) ^ worker_keys[section]
        problems.append(f"modules/worker: the keys of `{section}` are not those of the code: {sorted(odd)}")
# Fargate has no DuckDB, and the module's stages are in S3, where the task's role provides the credentials.
merge_keys = keys_of("Merge", shapes) - {"duckdb", "program", "endpoint", "access_key", "secret"}
for file in ["infra/modules/worker/variables.tf", "infra/modules/inputs/variables.tf"]:
    odd = merge_keys ^ set(re.findall(r"(\w+) = ", re.search(r"^ +merge += (.*)", text(file), re.M)[1]))
    if odd:
        problems.append(f"{file}: the keys of `merge` are not those of the code: {sorted(odd)}")
same("[outbox]", keys_of("Outbox", "crates/app/config-file/src/worker/relay/file.rs"), fields("relay", worker_variables), "`relay` in modules/worker")
for variable, section in [("queue", "worker"), ("retry", "retry")]:
    same(f"modules/worker {variable}", fields(variable, worker_variables), worker_keys[section], shapes)
written = re.search(r"  sections = \{\n(.*?)\n  \}\n", text("infra/modules/worker/configuration.tf"), re.S).group(1)
for section, body in re.findall(r'^    "?([\w.]+)"? += (.*)', written, re.M):
    same("modules/worker: sections", {section}, set(worker_keys), "hookgate.toml")
    same(f"modules/worker [{section}]", set(re.findall(r"(\w+) = ", body)), worker_keys.get(section, set()), "hookgate.toml")
for field in ["destinations", "databases", "relay", "routes", "queue", "retry", "thresholds"]:
    if fields(field, worker_variables) != within("worker", field, variables):
        problems.append(f"modules/inputs: `worker.{field}` has other fields than in modules/worker")
worker_crates = ["deliver/backlog", "deliver/policy", "deliver/destinations", "deliver/engine", "deliver/worker", "storage/parking", "storage/postgres-client"]
sources_of_worker = [file for crate in worker_crates for file in (root / "crates" / crate).rglob("*.rs") if "tests" not in file.parts and file.stem != "tests"]
sources_of_worker += [file for file in (root / "crates/storage/aws/src").rglob("*.rs") if "src/broker" in str(file)]
# The statements for sending to a queue are in brokers.tf, and are compared below.
worker_code = "".join(file.read_text() for file in sources_of_worker if not file.match("destinations/src/sqs.rs"))
# The variables that set the log filter.
log_variables = re.findall(r'"(\w+)"', re.search(r"const VARIABLES.*", text("crates/base/process/src/log.rs"))[0])
if not any(f'name = "{name}"' in text("infra/modules/worker/main.tf") for name in log_variables):
    problems.append("modules/worker/main.tf: the worker reads what it logs from another variable")

# Actions: each has its call in the code.
calls = {
    "dynamodb": {"DeleteItem", "DescribeTable", "DescribeTimeToLive", "GetItem", "PutItem", "UpdateItem"},
    "sqs": {"GetQueueAttributes", "GetQueueUrl", "SendMessage"},
}
code = "".join(file.read_text() for file in (root / "crates/storage/aws/src").rglob("*.rs") if "src/broker" not in str(file))
# `hookgate dev create-tables` is for stand-ins.
ours = {"create_table", "create_queue", "update_time_to_live"}
# Only `hookgate claims` scans the table, with the user's own credentials.
ours |= {"scan"}
made = set(re.findall(r"\bclient\s*\.(\w+)\(\)\s*\.", code)) - {"config"}
known = {"send_message_batch" if name == "SendMessage" else re.sub(r"(?<!^)([A-Z])", r"_\1", name).lower() for names in calls.values() for name in names}
if made - ours != known:
    problems.append(f"the calls in the code and the actions allowed differ: {sorted((made - ours) ^ known)}")
statements = text("infra/modules/claims/main.tf") + text("infra/modules/queue/main.tf")
for service, names in calls.items():
    allowed = set(re.findall(rf'"{service}:(\w+)"', statements.split("consumer_statements")[0]))
    if allowed != names:
        problems.append(f"{service}: the actions allowed and those called differ: {sorted(allowed ^ names)}")

# The worker's. A transaction or a batch is allowed by what is in it.
worker_calls = {
    "dynamodb": {"DeleteItem", "GetItem", "PutItem", "Query", "UpdateItem"},
    "sqs": {"ChangeMessageVisibility", "DeleteMessage", "GetQueueAttributes", "ReceiveMessage"},
}
made = {call.removesuffix("_batch") for call in re.findall(r"\b(?:client|sqs)\s*\.(\w+)\(\)", worker_code)}
# The clients that call destinations and PostgreSQL.
made -= {"clone", "cancel_token", "is_closed", "reconnect", "transaction"}
if "transact_write_items" in made:
    made -= {"transact_write_items"}
    made |= {f"{part}_item" if part != "condition_check" else "condition_check_item" for part in re.findall(r"\bitem\.(put|update|delete|condition_check)\(", worker_code)}
known = {re.sub(r"(?<!^)([A-Z])", r"_\1", name).lower() for names in worker_calls.values() for name in names}
if made != known:
    problems.append(f"the calls in the worker's code and the actions allowed differ: {sorted(made ^ known)}")
role = text("infra/modules/parking/main.tf") + text("infra/modules/worker/iam.tf").split("execution_statements = ")[0]
for service, names in worker_calls.items():
    allowed = set(re.findall(rf'"{service}:(\w+)"', role))
    if allowed != names:
        problems.append(f"modules/worker: {service}: the actions allowed and those called differ: {sorted(allowed ^ names)}")
others = set(re.findall(r'"(\w+):\w+"', role)) - {*worker_calls, "s3", "kms", "logs", "ssmmessages", "sts", "aws"}
if others:
    problems.append(f"modules/worker: the role has actions of services that the worker does not call: {sorted(others)}")
if set(re.findall(r'"s3:(\w+)"', role)) != {"PutObject"}:
    problems.append("modules/worker: a stage needs s3:PutObject and no other action")
made = set(re.findall(r"\.client\(\)\s*\.await\s*\.(\w+)\(\)", text("crates/deliver/destinations/src/sqs.rs"))) - {"config"}
allowed = {re.sub(r"(?<!^)([A-Z])", r"_\1", name).lower() for name in re.findall(r'"sqs:(\w+)"', text("infra/modules/worker/brokers.tf"))}
if made != allowed:
    problems.append(f"the calls of SQS destinations and the actions allowed differ: {sorted(made ^ allowed)}")
same("queue: consumer_policy", set(re.findall(r'"sqs:(\w+)"', text("infra/modules/queue/main.tf").split("consumer_statements")[1])), worker_calls["sqs"], "the worker")

# Alarms and the runbook.
alarms = set(re.findall(r"^    ([a-z0-9-]+) = \{\n      (?:what|load_balancer)", text("infra/modules/observability/main.tf"), re.M))
alarms |= set(re.findall(r'^      page\s+= "([a-z0-9-]+)"', worker_alarms, re.M))
alarms |= set(re.findall(r'alarm_name += "\$\{var\.name\}-([a-z0-9-]+)"', text("infra/modules/migration/main.tf")))
explained = set(re.findall(r"^### `([a-z0-9-]+)`", text("docs/operations/alarms.md"), re.M))
if not alarms or alarms != explained:
    problems.append(f"docs/operations/alarms.md explains other alarms than there are: {sorted(alarms ^ explained)}")

problems = list(dict.fromkeys(problems))
for problem in problems:
    print(problem, file=sys.stderr)
if problems:
    sys.exit(f"{len(problems)} names differ")
actions = sum(len(names) for of in [calls, worker_calls] for names in of.values())
print(
    f"{len(used)} metrics of the gateway, {len(used_of_worker)} of the worker, {len(alarms)} alarms, {actions} actions, "
    f"{len(sources)} keys of a source, {sum(map(len, worker_keys.values()))} of the worker: all theirs"
)
