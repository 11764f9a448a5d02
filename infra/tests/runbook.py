"""docs/operations/runbook.md, typed as it stands while each of its troubles happens. end-to-end.sh runs this beside a gateway.

    runbook.py ENDPOINT TARGET STATE    in an empty directory; the gateway's ports and secret are in the environment
"""

import collections
import hmac
import http.server
import json
import os
import re
import secrets
import shlex
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path

from botocore.exceptions import ClientError

from deployment import Alarms, Service, environment_of, scrape, until
from stand_in import REGION, StandIn

PARKED = "worker-parked", "worker-parked-events", "worker-parked-oldest"


class Shop(http.server.ThreadingHTTPServer):
    """The destination. `answer` gives an event's status; `taken` has id and idempotency key of each 2xx, by customer."""

    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Order)
        self.taken = collections.defaultdict(list)
        self.repair()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def repair(self):
        self.answer = lambda event: 204

    def ids(self, customer):
        return [id for id, _ in self.taken[customer]]

    def expect(self, customer, ids):
        until(f"{customer} has {ids}", lambda: len(self.ids(customer)) >= len(ids))
        assert self.ids(customer) == ids, self.ids(customer)


class Order(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = self.server.answer(event) if self.headers["webhook-signature"] else 401
        if status == 204:
            self.server.taken[event["customer"]].append((event["id"], self.headers["Idempotency-Key"]))
        self.send_response(status)
        self.end_headers()

    def log_message(self, *_):
        pass


class Runbook:
    """A shell in which each command has the rights that the runbook names for it."""

    def __init__(self):
        text = (Path(__file__).resolve().parents[2] / "docs/operations/runbook.md").read_text().replace("\\\n", "")
        self.pages = {
            title: "".join(re.findall(r"^```sh\n(.*?)^```", body, re.M | re.S)).splitlines()
            for title, body in re.findall(r"^## (.*?)\n(.*?)(?=^## |\Z)", text, re.M | re.S)
        }
        # tests/tests/e2e/single/api/lost_control.rs runs these commands.
        del self.pages["The control store is lost"]
        self.left = {(title, line) for title, lines in self.pages.items() for line in lines}
        self.title = "Before you begin"
        self.functions = f'aws() {{ {shlex.join([f"{target}/venv/bin/aws", "--endpoint-url", aws.endpoint, "--region", REGION])} "$@"; }}\n'
        rights = {
            "claims": self.rights("claims", "task_policy"),
            "history": self.rights("history", "history_operator_policy"),
            "worker": self.rights("worker", "worker_operator_policy", "history_operator_policy"),
        }
        exported = self.start("history_variables", then="env -0", **rights["history"]).communicate()[0]
        exported = dict(variable.split("=", 1) for variable in exported.split("\0") if variable.startswith("HOOKGATE_HISTORY_"))

        def run(role):
            variables = map("=".join, (rights[role] | exported).items())
            return shlex.join(["timeout", "60", "env", "-i", "USER=ann", *variables, f"{target}/debug/hookgate"]) + ' "$@"'

        roles = {"claims": "claims", "parked|destinations": "worker", "*": "history"}
        cases = " ".join(f'{commands}) {run(role)};;' for commands, role in roles.items())
        self.functions += f'hookgate() {{ case "$1" in {cases} esac; }}\n'

    @staticmethod
    def rights(role, *policies):
        statements = [statement for policy in policies for statement in json.loads(output(policy))["Statement"]]
        return environment_of(aws, aws.assume(f"operator-of-{role}", {"Version": "2012-10-17", "Statement": statements}))

    def start(self, words, then="", **variables):
        """Starts the command of the open page that has these words."""
        (line,) = (line for line in self.pages[self.title] if words in f"{line}\n")
        self.left.discard((self.title, line))
        shell = ["bash", "-euo", "pipefail", "-c", f"{self.functions}{line}\n{then}"]
        return subprocess.Popen(shell, env=os.environ | variables, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def type(self, words, code=0, **variables):
        """Runs that command, and returns what it printed."""
        command = self.start(words, **variables)
        said = "".join(command.communicate())
        assert command.returncode == code, f"`{words}` ends with {command.returncode}:\n{said}"
        return said


def output(name):
    return subprocess.run(["terraform", "output", "-raw", name], check=True, text=True, stdout=subprocess.PIPE).stdout


def deliver(customer, id, kind="order", **fields):
    """Calls the gateway as a provider, and returns the status."""
    body = json.dumps({"id": id, "type": kind, "customer": customer, **fields}).encode()
    signature = hmac.new(os.environ["GITHUB_WEBHOOK_SECRET"].encode(), body, "sha256").hexdigest()
    url = f"http://127.0.0.1:{os.environ['TF_VAR_port']}/in/acme/orders"
    with urllib.request.urlopen(urllib.request.Request(url, body, {"X-Signature": signature}), timeout=60) as answer:
        return answer.status


def orders(customer, count, first=0):
    """Has new events of a customer accepted, and returns their ids."""
    ids = [f"{customer}-{number}" for number in range(first, first + count)]
    assert [deliver(customer, id) for id in ids] == [202] * count
    return ids


def gateway_metric(wanted):
    (value,) = (value for name, _, value in scrape(f"127.0.0.1:{os.environ['TF_VAR_admin_port']}") if name == wanted)
    return value


def until_parked(events):
    until(f"{events} events are parked", lambda: set(workers.values("hookgate_worker_parked_events")[1:]) == {events})


def until_backlog(events):
    until(f"the backlog has {events} events", lambda: set(workers.values("hookgate_worker_backlog_events", destination="shop")[1:]) == {events})


def until_paused():
    until("all workers have paused", lambda: set(workers.values("hookgate_worker_destination_paused", destination="shop")[1:]) == {1})


def ended(*outcomes):
    return sum(sum(workers.values("hookgate_worker_events_total", outcome=outcome)) for outcome in outcomes)


def until_counted():
    """Waits until the workers have counted as many effects as the destination, and returns that number."""
    effects = sum(map(len, shop.taken.values()))
    until(f"{effects} effects are counted", lambda: ended("done", "drained", "retried") == effects)
    return effects


def with_parked_configuration(command):
    """Runs a command with the output `worker_parked_configuration` in place of the runbook's file."""
    Path("parked.toml").write_text(output("worker_parked_configuration"))
    return subprocess.check_output(["bash", "-ec", f"{book.functions}hookgate {command} --config parked.toml"], text=True)


def a_key_is_parked():
    shop.answer = lambda event: 422 if event["id"] in ("ann-1", "ann-3") else 204
    ann, bob = orders("ann", 5), orders("bob", 3)
    shop.expect("bob", bob)
    until_parked(4)
    alarms.expect(*PARKED)
    key = "acme.orders.ann"
    assert key in book.type("parked list")
    assert key in with_parked_configuration("parked list")
    assert "422 Unprocessable" in book.type('show --key "$KEY"\n', KEY=key)
    shop.answer = lambda event: 422 if event["id"] == "ann-3" else 204
    book.type("parked retry", code=1, KEY=key)
    shop.expect("ann", ann[:3])
    book.type("skipped.json", KEY=key)
    assert "ann-3" in Path("skipped.json").read_text()
    book.type("parked skip", KEY=key)
    shop.expect("ann", [*ann[:3], ann[4]])
    return "three alarms ring; after a replay and a skip the key's events have come in order"


def a_destination_is_down_for_a_day():
    shop.answer = lambda event: 503
    sent = {customer: orders(customer, 3) for customer in ["cat", "dan"]}
    alarms.expect("worker-circuit-open-shop")
    until_backlog(6)
    shop.repair()
    for customer, ids in sent.items():
        shop.expect(customer, ids)
    return "events wait in the backlog through 503, and drain in order"


def a_destination_is_paused():
    book.type("pause", NAME="shop")
    until_paused()
    eve = orders("eve", 3)
    workers.stop()
    workers.start()
    until_paused()
    until_backlog(3)
    book.type("resume", NAME="shop")
    shop.expect("eve", eve)
    with_parked_configuration("destinations pause shop")
    until_paused()
    eve += orders("eve", 1, first=3)
    until_backlog(1)
    with_parked_configuration("destinations resume shop")
    shop.expect("eve", eve)
    return "a pause outlasts a restart, and then events drain in order"


def the_dead_letter_queue_fills():
    workers.stop()
    fay, sqs, url = orders("fay", 1), aws.client("sqs"), output("queue_url")

    def dead_letters():
        return int(json.loads(book.type("get-queue-attributes"))["Attributes"]["ApproximateNumberOfMessages"])

    def is_dead():
        # As workers do that die on it.
        for _ in range(50):
            sqs.receive_message(QueueUrl=url, VisibilityTimeout=0)
        return dead_letters() == 1

    until("the message is a dead letter", is_dead)
    workers.start()
    until_parked(1)
    fay += orders("fay", 1, first=1)
    until_parked(2)
    assert dead_letters() == 0
    assert "it came by the dead-letter queue" in book.type("parked show")
    book.type("parked retry", KEY="acme.orders.fay")
    shop.expect("fay", fay)
    return "a dead letter is parked, and replayed before the next event of its key"


def replaying_a_week():
    shop.answer = lambda event: 400
    sent = {f"week{number}": orders(f"week{number}", 5) for number in range(20)}
    until_parked(100)
    assert "100 events" in book.type("--total-rate 50 --dry-run")
    shop.repair()
    book.type("--key", KEY="acme.orders.week0")
    assert [customer for customer in sent if shop.ids(customer)] == ["week0"]

    is_called, may_answer = threading.Event(), threading.Event()

    def hold(_):
        is_called.set()
        may_answer.wait()
        return 204

    shop.answer = hold
    replay = book.start("a week of rejections")
    assert "retrying 95 events of 19 keys\n" in replay.stderr and is_called.wait(60)
    book.type("parked stop")
    may_answer.set()
    assert "0 of 19 keys unparked" in replay.communicate(timeout=60)[0]
    assert "19 of 19 keys unparked" in book.type("a week of rejections")
    for customer, ids in sent.items():
        shop.expect(customer, ids)

    lost = sent["week0"][:2]
    assert deliver("week0", lost[0]) == 200
    Path("ids.txt").write_text("\r\n".join([*lost, "", "unknown", ""]))
    assert re.findall("error: acme/orders/([^:]*):", book.type("claims forget", code=1)) == ["unknown"]
    assert [deliver("week0", id) for id in lost] == [202, 202]
    shop.expect("week0", sent["week0"] + lost)
    assert len({key for _, key in shop.taken["week0"]}) == 7
    return "100 parked events are replayed, stopped and continued in order; 2 forgotten ones come with new keys"


def suspected_loss():
    assert "nothing is known" in book.type("claims show", code=1, ID="never-sent")
    assert "accepted: its message" in book.type("claims show", ID="ann-3")
    shop.answer = lambda event: 422
    ivy = orders("ivy", 2)
    until_parked(2)
    assert "ivy-1" in book.type("parked show", ID="ivy-1")
    assert "acme.orders" not in book.type("parked show", ID="ann-3")
    assert re.search(r"\bann\b.*\bskip\b.*\bann-3\b", book.type("parked audit"), re.S)
    shop.repair()
    book.title = "A key is parked"
    book.type("parked retry", KEY="acme.orders.ivy")
    shop.expect("ivy", ivy)
    assert deliver("gus", "gus-0", kind="noise") == 202

    samples = scrape(f"127.0.0.1:{os.environ['TF_VAR_admin_port']}")
    (accepted,) = (
        value
        for name, labels, value in samples
        if name == "hookgate_deliveries_total" and (labels["source"], labels["outcome"]) == ("orders", "accepted")
    )
    until("the noise is dropped", lambda: ended("dropped") == 1)
    effects = until_counted()
    assert accepted == effects + 2, (accepted, effects)

    book.title = "Suspected loss"
    assert "has no event" in book.type("history show", code=1, ID="never-sent")
    assert re.search(r"^state +dropped$.* parked +shop +422", book.type("history show", ID="ann-3"), re.M | re.S)
    delivered = re.compile(r"^state +delivered$.* delivered +shop +204", re.M | re.S)
    until("the history has the delivery", lambda: delivered.search(book.type("history show", ID="ivy-1")))
    assert book.type("--state queued") == "0 events\n"
    until("the history has the noise", lambda: "gus-0" in book.type("--state dropped"))
    assert re.findall(r" hmac\.\w+ +(\S+)", book.type("--state dropped")) == ["gus-0", "ann-3"]
    book.type("history export")
    assert len([json.loads(line) for line in Path("events.ndjson").read_text().splitlines()]) == accepted
    return f"the totals agree with the history: {accepted:.0f} accepted, {effects} effects, 1 dropped by a route, 1 skipped"


def replaying_from_the_history():
    book.title = "Replaying a week"
    delivered, shop.taken = shop.taken, collections.defaultdict(list)
    count = sum(map(len, delivered.values()))
    assert re.search(rf"\b{count}\b", book.type('--to "$NAME" --dry-run', NAME="shop"))
    book.type('--id "$ID"', ID="bob-0", NAME="shop")
    assert shop.taken == {"bob": delivered["bob"][:1]}, shop.taken

    def start_job():
        return re.search(r"replay (\d+)", book.type("--detach", NAME="shop"))[1]

    shop.taken.clear()
    job = start_job()
    book.type("replays show", JOB=job)
    assert shop.taken == delivered, (shop.taken, delivered)

    # Without workers, the job cannot finish before it is cancelled.
    workers.stop()
    job = start_job()
    book.type("replays cancel", JOB=job)
    assert re.search(rf"^ *{job}\b.*\bcancel", book.type("replays list"), re.M)
    workers.start()
    return f"{count} delivered events arrive again, in order and with their original keys; a second job is cancelled"


def the_password_of_the_history_is_rotated():
    # By default the workers would take up to a minute.
    workers.stop()
    workers.environment["HOOKGATE_CONFIG"] = workers.environment["HOOKGATE_CONFIG"].replace("[aws]\n", '[aws]\nsecret_refresh = "1s"\n')
    workers.start()
    password = secrets.token_hex(16)
    disconnect = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'hookgate'"
    psql = ["psql", "-X", "-v", "ON_ERROR_STOP=1", os.environ["HISTORY_ADMIN_URL"]]
    subprocess.run([*psql, "-c", f"ALTER ROLE hookgate PASSWORD '{password}'", "-c", disconnect], check=True, stdout=subprocess.DEVNULL)
    shop.expect("joe", orders("joe", 1))
    alarms.expect("worker-history-behind")
    until("the gateway is behind", lambda: gateway_metric("hookgate_history_behind") == 1)

    value = json.dumps({"username": "hookgate", "password": password})
    aws.client("secretsmanager").put_secret_value(SecretId=os.environ["HISTORY_PASSWORD_ARN"], SecretString=value)
    alarms.expect()
    until("the gateway has caught up", lambda: gateway_metric("hookgate_history_behind") == 0)
    book.title = "Suspected loss"
    timeline = re.compile(r" received .* delivered +shop +204", re.S)
    until("the history has the event", lambda: timeline.search(book.type("history show", ID="joe-0")))
    assert gateway_metric("hookgate_history_lost_total") == sum(workers.values("hookgate_history_lost_total")) == 0
    return "delivery continues, the alarm fires, and gateway and workers fetch the new password and lose no record"


def payload_bucket():
    return output("payloads_url").removeprefix("s3://")


def a_large_event_is_parked():
    book.title = "A key is parked"
    s3, bucket, note = aws.client("s3"), payload_bucket(), secrets.token_hex(1 << 20)

    def objects(prefix):
        entries = s3.list_objects_v2(Bucket=bucket, Prefix=prefix).get("Contents", [])
        return [entry["Key"] for entry in entries if not entry["Key"].endswith(".marker")]

    shop.answer = lambda event: 204 if (event["id"], event["note"]) == ("kim-0", note) else 422
    assert [deliver("kim", id, note=note) for id in ["kim-0", "kim-1"]] == [202, 202]
    shop.expect("kim", ["kim-0"])
    until_parked(1)
    assert len(objects("large/")) == 2 and objects("kept/")
    assert "kim-1" in book.type('show --key "$KEY"\n', KEY="acme.orders.kim")
    # Imitates the lifecycle rule.
    for key in objects("large/"):
        s3.delete_object(Bucket=bucket, Key=key)
    shop.answer = lambda event: 204 if event["note"] == note else 422
    book.type("parked retry", KEY="acme.orders.kim")
    shop.expect("kim", ["kim-0", "kim-1"])
    shop.repair()
    until("the kept copy is deleted", lambda: not objects("kept/"))
    alarms.expect()
    return "2 MiB arrive intact, also when the event is parked and its object expires; the kept copy is then deleted"


def events_are_spilled():
    book.title = "Events are spilled"
    iam, deny = aws.client("iam"), {"Effect": "Deny", "Action": "sqs:SendMessage*", "Resource": "*"}
    iam.put_role_policy(RoleName="gateway", PolicyName="drill", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [deny]}))
    lee = orders("lee", 3)
    keys = re.findall(r"spill/acme/orders/\S+", book.type("s3 ls"))
    assert len(keys) == 3 and shop.ids("lee") == [], keys
    until("the gateway reports the spill's age", lambda: gateway_metric("hookgate_spill_oldest_seconds") > 0)
    iam.delete_role_policy(RoleName="gateway", PolicyName="drill")
    shop.expect("lee", lee)
    until("the spill is empty", lambda: gateway_metric("hookgate_spill_events") == 0)

    book.title = "A spilled event is damaged"
    aws.client("s3").put_object(Bucket=payload_bucket(), Key=keys[0], Body=b"not an event")
    until("the gateway reports the damage", lambda: gateway_metric("hookgate_spill_damaged") == 1)
    book.type("s3 mv")
    assert [file.read_bytes() for file in Path("damaged").rglob("*.damaged")] == [b"not an event"]
    until("the damage is no longer reported", lambda: gateway_metric("hookgate_spill_damaged") == 0)
    assert gateway_metric("hookgate_spill_rejected_total") == 0
    return "events get 202 while the queue fails, and then arrive in order; a damaged object is reported and moved away"


def the_role_has_no_other_rights():
    check = [workers.program, "check", "--role", "worker", "--config", "env:HOOKGATE_CONFIG"]
    checked = subprocess.run(check, env=workers.environment, text=True, capture_output=True)
    assert (checked.stdout, checked.stderr) == ("no problems in env:HOOKGATE_CONFIG\n", ""), checked
    for command in json.loads(output("worker_migrate_task"))["overrides"]["containerOverrides"][0]["command"], [*check[1:], "--live"]:
        ran = subprocess.run([workers.program, *command], cwd=workers.root, env=workers.environment, text=True, capture_output=True)
        assert ran.returncode == 0, ran
    existing = {name: os.environ[name] for name in ["HISTORY_URL", "HISTORY_PASSWORD", "HISTORY_CA"]}
    before, after = workers.environment["HOOKGATE_CONFIG"].split(output("history_toml"))
    existing["HOOKGATE_CONFIG"] = before + output("history_existing_toml") + after
    checked = subprocess.run(check, env=workers.environment | existing, text=True, capture_output=True)
    assert (checked.stdout, checked.stderr) == ("no problems in env:HOOKGATE_CONFIG\n", ""), checked
    secret = [workers.credentials[name] for name in ["AccessKeyId", "SecretAccessKey", "SessionToken"]]
    credentials = dict(zip(["aws_access_key_id", "aws_secret_access_key", "aws_session_token"], secret))
    sqs, dynamodb, url = aws.client("sqs", **credentials), aws.client("dynamodb", **credentials), output("queue_url")
    s3, bucket = aws.client("s3", **credentials), payload_bucket()
    for call, arguments in [
        (sqs.send_message, {"QueueUrl": url, "MessageBody": "-", "MessageGroupId": "-", "MessageDeduplicationId": "-"}),
        (sqs.purge_queue, {"QueueUrl": url}),
        (dynamodb.delete_table, {"TableName": "hookgate-parking"}),
        (dynamodb.get_item, {"TableName": "hookgate-claims", "Key": {"pk": {"S": "-"}}}),
        (s3.put_object, {"Bucket": bucket, "Key": "large/-"}),
        (s3.delete_object, {"Bucket": bucket, "Key": "spill/-"}),
    ]:
        try:
            call(**arguments)
        except ClientError as error:
            assert "AccessDenied" in error.response["Error"]["Code"], error
        else:
            raise AssertionError(f"the worker's role may {call.__name__}")
    return "it can migrate, and check is clean with either kind of history database; it may not send, purge, delete its table, read claims or change the gateways' objects"


def the_table_refuses_the_workers():
    iam, deny = aws.client("iam"), {"Effect": "Deny", "Action": "dynamodb:GetItem", "Resource": "*"}
    iam.put_role_policy(RoleName="worker", PolicyName="drill", PolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [deny]}))
    hal = orders("hal", 3)
    alarms.expect("worker-parking-failures")
    assert shop.ids("hal") == []
    iam.delete_role_policy(RoleName="worker", PolicyName="drill")
    shop.expect("hal", hal)
    return "its alarm rings; afterwards the events come in order"


endpoint, target, state = sys.argv[1:]
# The runbook's own command must provide this variable.
del os.environ["HOOKGATE_HISTORY_CA_BUNDLE"]
os.environ["TF_CLI_ARGS_output"] = f"-state={shlex.quote(state)}"
aws, shop, log = StandIn(endpoint), Shop(), Path("workers.log")
book = Runbook()
workers = Service(aws, f"{target}/debug/hookgate", f"http://127.0.0.1:{shop.server_port}", log.open("a"))
alarms = Alarms(json.loads(Path(state).read_text()), workers)
try:
    book.type("hookgate.toml")
    workers.start()
    for title, drill in {
        "The worker's role": the_role_has_no_other_rights,
        "A key is parked": a_key_is_parked,
        "A destination is down for a day": a_destination_is_down_for_a_day,
        "A destination is paused": a_destination_is_paused,
        "The dead-letter queue fills": the_dead_letter_queue_fills,
        "Replaying a week": replaying_a_week,
        "Suspected loss": suspected_loss,
    }.items():
        book.title = title
        shown = drill()
        until_counted()
        alarms.expect()
        print(f"{title}: {shown}", flush=True)
    print(f"Replaying a week from the history: {replaying_from_the_history()}", flush=True)
    print(f"The history's password is rotated: {the_password_of_the_history_is_rotated()}", flush=True)
    print(f"Large events: {a_large_event_is_parked()}", flush=True)
    print(f"Events are spilled: {events_are_spilled()}", flush=True)
    assert all("level" in json.loads(line) for line in log.read_text().splitlines()), "the log is not JSON"
    assert "AccessDenied" not in log.read_text(), "the role lacks a right that a worker asked for"
    print(f"The table refuses the workers: {the_table_refuses_the_workers()}")
    workers.stop()
    assert not book.left, f"these commands of the runbook were not typed: {sorted(book.left)}"
except BaseException:
    print(*log.read_text().splitlines()[-30:], sep="\n", file=sys.stderr)
    raise
finally:
    workers.kill()
