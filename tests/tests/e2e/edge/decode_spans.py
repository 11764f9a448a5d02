"""Decodes a file of OTLP export requests with the official definitions, and prints the spans as JSON."""

import json
import sys
from pathlib import Path

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest


def attributes(owner):
    return {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in owner.attributes}


# Concatenated protobuf messages decode as one, with their repeated fields joined.
request = ExportTraceServiceRequest.FromString(Path(sys.argv[1]).read_bytes())
size = request.ByteSize()
request.DiscardUnknownFields()
assert request.ByteSize() == size, "a field has an unknown number or the wrong wire type"
spans = [
    {
        "name": span.name,
        "trace": span.trace_id.hex(),
        "id": span.span_id.hex(),
        "parent": span.parent_span_id.hex(),
        "kind": span.SpanKind.Name(span.kind),
        "failed": span.status.code == span.status.STATUS_CODE_ERROR,
        "links": [f"00-{link.trace_id.hex()}-{link.span_id.hex()}-01" for link in span.links],
        "start": span.start_time_unix_nano,
        "end": span.end_time_unix_nano,
        **attributes(group.resource),
        **attributes(span),
    }
    for group in request.resource_spans
    for scope in group.scope_spans
    for span in scope.spans
]
assert all(10**18 < span["start"] <= span["end"] and len(span["id"]) == 16 for span in spans), spans
assert len({span["id"] for span in spans}) == len(spans), spans
json.dump(sorted(spans, key=lambda span: (span["name"], span["start"])), sys.stdout)
