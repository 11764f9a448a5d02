"""A consumer in Python: `pip install boto3`, then `QUEUE_URL=… python consume.py`.
It takes one message at a time, so the queue keeps each key in order. Run several for more speed; stop them at any moment."""
import base64
import hashlib
import json
import logging
import os
import time
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any

import boto3

URL = os.environ["QUEUE_URL"]
VISIBILITY = 60
sqs, s3 = boto3.client("sqs"), boto3.client("s3")


def handle(effect: str, attributes: dict[str, str], body: bytes) -> None:
    """Your work. It may be called twice with one `effect`: store that under a unique key, in the same transaction."""
    print(effect, attributes["ce-type"], len(body), body.decode(errors="replace"), flush=True)


def read(message: dict[str, Any]) -> tuple[str, dict[str, str], bytes]:
    attributes = {name: value["StringValue"] for name, value in message["MessageAttributes"].items()}
    context = json.loads(attributes["hookgate"])
    if context["v"] > 2:
        raise ValueError("a newer gateway wrote this: upgrade the consumer")
    body = message["Body"].encode()
    if "object" in context:  # A large event. For the embedded queue, set AWS_ENDPOINT_URL_S3 to the queue's listener.
        _, pointer = json.loads(body)
        body = s3.get_object(Bucket=pointer["s3BucketName"], Key=pointer["s3Key"])["Body"].read()
        if hashlib.sha256(body).hexdigest() != context["object"]["sha256"]:
            raise ValueError(f"{pointer['s3Key']} does not match its digest")
    effect = context.get("effect") or f"{attributes['ce-source']}/{attributes['ce-id']}~{context['generation']}"
    decode = {"identity": bytes, "base64": base64.b64decode, "empty": lambda _: b""}[context["encoding"]]
    return effect, attributes, decode(body)


def consume(message: dict[str, Any]) -> None:
    """Keeps the message hidden while it is handled, and deletes it only once that has succeeded."""
    receipt = {"QueueUrl": URL, "ReceiptHandle": message["ReceiptHandle"]}
    with ThreadPoolExecutor(1) as thread:
        work = thread.submit(lambda: handle(*read(message)))
        while wait([work], timeout=VISIBILITY / 3).not_done:
            sqs.change_message_visibility(**receipt, VisibilityTimeout=VISIBILITY)
        work.result()
    sqs.delete_message(**receipt)


while True:
    try:
        received = sqs.receive_message(
            QueueUrl=URL, WaitTimeSeconds=20, VisibilityTimeout=VISIBILITY, MessageAttributeNames=["All"])
        for one in received.get("Messages", []):
            consume(one)
    except Exception:
        logging.exception("failed; what was not deleted comes again")
        time.sleep(1)
