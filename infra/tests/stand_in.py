"""What the end-to-end test does at the stand-in for AWS, beside Terraform.

    stand_in.py ENDPOINT create NAME VALUE        creates a secret and prints its ARN, as RDS does for a password
    stand_in.py ENDPOINT put ARN VALUE            puts a secret's value, as an operator does
    stand_in.py ENDPOINT parameter NAME VALUE     the same in the Parameter Store
    stand_in.py ENDPOINT get ARN                  prints it, as ECS reads it for a task
    stand_in.py ENDPOINT messages URL             prints the queue's messages, one a line: group, event id, body's bytes
    stand_in.py ENDPOINT credentials PORT POLICY  hands out credentials with that policy, as Fargate does to a task
"""

import http.server
import json
import os
import sys

import botocore.session

REGION = "eu-central-1"

# At AWS a batch is allowed by the action of its entries. The stand-in asks for an action of the batch's own name.
BATCHED = {"sqs:ChangeMessageVisibility", "sqs:DeleteMessage", "sqs:SendMessage"}


class StandIn:
    """The stand-in, called with all rights."""

    def __init__(self, endpoint):
        self.endpoint, self.session = endpoint, botocore.session.get_session()

    def client(self, service, **credentials):
        return self.session.create_client(service, region_name=REGION, endpoint_url=self.endpoint, **credentials)

    def secret(self, arn):
        return self.client("secretsmanager").get_secret_value(SecretId=arn)["SecretString"]

    def assume(self, role, policy):
        """Makes a role with a policy and returns credentials of it. Only ECS could assume a task's own role."""
        for statement in policy["Statement"]:
            statement["Action"] += [f"{action}Batch" for action in BATCHED.intersection(statement["Action"])]
        iam, sts = self.client("iam"), self.client("sts")
        trust = {"Effect": "Allow", "Principal": {"AWS": sts.get_caller_identity()["Account"]}, "Action": "sts:AssumeRole"}
        made = iam.create_role(RoleName=role, AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": [trust]}))
        iam.put_role_policy(RoleName=role, PolicyName=role, PolicyDocument=json.dumps(policy))
        return sts.assume_role(RoleArn=made["Role"]["Arn"], RoleSessionName=role)["Credentials"]


def hand_out(port, credentials):
    """Serves credentials to whoever shows the task's token."""
    body = json.dumps({
        "AccessKeyId": credentials["AccessKeyId"],
        "SecretAccessKey": credentials["SecretAccessKey"],
        "Token": credentials["SessionToken"],
        "Expiration": credentials["Expiration"].strftime("%Y-%m-%dT%H:%M:%SZ"),
    }).encode()

    class Credentials(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if self.headers["Authorization"] != os.environ["AWS_CONTAINER_AUTHORIZATION_TOKEN"]:
                self.send_error(403)
                return
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    http.server.HTTPServer(("127.0.0.1", port), Credentials).serve_forever()


def main(endpoint, command, what, *rest):
    aws = StandIn(endpoint)
    if command == "credentials":
        hand_out(int(what), aws.assume("gateway", json.loads(rest[0])))
    elif command == "create":
        print(aws.client("secretsmanager").create_secret(Name=what, SecretString=rest[0])["ARN"])
    elif command == "put":
        aws.client("secretsmanager").put_secret_value(SecretId=what, SecretString=rest[0])
    elif command == "parameter":
        aws.client("ssm").put_parameter(Name=what, Value=rest[0], Type="SecureString", Overwrite=True)
    elif command == "get":
        print(aws.secret(what))
    elif command == "messages":
        sqs = aws.client("sqs")
        while True:
            answer = sqs.receive_message(
                QueueUrl=what, MaxNumberOfMessages=10, MessageAttributeNames=["All"], AttributeNames=["All"]
            )
            if not answer.get("Messages"):
                return
            for message in answer["Messages"]:
                event = message["MessageAttributes"]["ce-id"]["StringValue"]
                print(message["Attributes"]["MessageGroupId"], event, len(message["Body"]))
                sqs.delete_message(QueueUrl=what, ReceiptHandle=message["ReceiptHandle"])
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(*sys.argv[1:])
