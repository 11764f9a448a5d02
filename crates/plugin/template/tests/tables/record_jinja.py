"""Rewrites the results in jinja.tsv with those of Jinja2 3.1.6. To add a row, append its expression and run this script."""

import json
from pathlib import Path

from jinja2 import Environment

table = Path(__file__).with_name("jinja.tsv")
header, *rows = table.read_text(encoding="utf-8").splitlines()
inputs = [json.loads(text) for text in header.split("\t")[1:]]
lines = [header]
for row in rows:
    expression = row.split("\t")[0]
    evaluate = Environment().compile_expression(expression)
    results = [json.dumps(evaluate(x=x), default=list, ensure_ascii=False, separators=(",", ":")) for x in inputs]
    lines.append("\t".join([expression, *results]))
table.write_text("\n".join(lines) + "\n", encoding="utf-8")
