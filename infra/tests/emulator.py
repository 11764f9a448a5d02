"""Runs the AWS emulator so that it sends the headers and the body of a response in one write.

If the headers arrive immediately after the request, the AWS SDK for Go in Terraform's provider can close its own
connection ("use of closed network connection"). It then retries a request that has already succeeded, and CreateTable
fails with "Table already exists". The SDK reads up to 4 KiB at once, so it does not lose a response of that size that
arrives in one piece. See https://github.com/aws/aws-sdk-go-v2/issues/2737.

It also reports a managed master password for each RDS instance, which the emulator does only for clusters, adds the
scalable targets of Application Auto Scaling, lets state machines call CloudFormation, and accepts requests that address it
as an HTTP proxy.
"""

import re
from typing import Any

import h11
import ministack.app
from ministack.services import cloudwatch, rds, stepfunctions
from scalable_targets import with_scalable_targets


class EmulatorConnection(h11.Connection):
    """Reduces an absolute request target to its path, and returns the headers of a response with the next event."""

    pending_headers = b""

    def next_event(self):
        event = super().next_event()
        if isinstance(event, h11.Request) and (origin := re.match(rb"http://[^/]+", event.target)):
            return h11.Request(method=event.method, target=event.target[origin.end() :], headers=event.headers)
        return event

    def send(self, event):
        data = super().send(event)
        if isinstance(event, h11.Response):
            self.pending_headers = data
            return b""
        headers, self.pending_headers = self.pending_headers, b""
        return headers + data if headers else data


describe_instance = rds._instance_xml


def describe_instance_with_secret(instance: dict[str, Any]) -> str:
    arn = instance["DBInstanceArn"].replace(":rds:", ":secretsmanager:").replace(":db:", ":secret:rds!db-") + "-abcdef"
    secret = f"<SecretArn>{arn}</SecretArn><SecretStatus>active</SecretStatus>"
    return f"{describe_instance(instance)}<MasterUserSecret>{secret}</MasterUserSecret>"


describe_alarm = cloudwatch._cbor_alarm


def describe_alarm_without_defaults(alarm: dict[str, Any]) -> dict[str, Any]:
    """Omits the statistic and the period that the emulator adds to an alarm on a metric math expression."""
    added = [] if alarm.get("MetricName") else ["Statistic", "Period"]
    return {name: value for name, value in describe_alarm(alarm).items() if name not in added}


h11.Connection = EmulatorConnection
rds._instance_xml = describe_instance_with_secret
cloudwatch._cbor_alarm = describe_alarm_without_defaults
stepfunctions._AWS_SDK_SERVICE_MAP["cloudformation"] = {"protocol": "query"}
ministack.app.app = with_scalable_targets(ministack.app.app)
ministack.app.main()
