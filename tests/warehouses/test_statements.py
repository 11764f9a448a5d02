"""Tests the SQL of `hookgate destinations statements`: for Snowflake in an emulator, and for BigQuery with a parser."""

import json
import os
import re
import subprocess
import unittest
from base64 import b64encode
from datetime import datetime
from pathlib import Path

import fakesnow
import snowflake.connector
import sqlglot
from sqlglot import exp
from sqlglot.optimizer.qualify import qualify

ROOT = Path(__file__).resolve().parents[2]
HOOKGATE = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/hookgate"
# A Rust test keeps this file equal to the line that the worker stages.
LINE = json.loads((ROOT / "crates/deliver/destinations/src/merge/golden/staged.ndjson").read_text())
CONFIGURATION = """
[destinations.lake]
merge = {{ warehouse = "{warehouse}", stage = "{stage}", table = "raw.events", access_key = "id", secret = "env:SECRET" }}

[[routes]]
to = ["lake"]
"""


def statements(warehouse, stage):
    """Returns the statements that create the table, create the stage, and merge."""
    environment = {"CONFIG": CONFIGURATION.format(warehouse=warehouse, stage=stage), "SECRET": "a sample secret key"}
    command = [HOOKGATE, "destinations", "statements", "lake", "--config", "env:CONFIG"]
    printed = subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout
    return printed.strip().removesuffix(";").split(";\n")


def second(number):
    return f"2023-11-14T22:13:{number:02}.250Z"


class Snowflake(unittest.TestCase):
    def setUp(self):
        self.enterContext(fakesnow.patch())
        connection = self.enterContext(snowflake.connector.connect(database="lake", schema="raw"))
        self.cursor = connection.cursor(snowflake.connector.DictCursor)
        create_table, create_stage, self.merge_sql = statements("snowflake", "s3://lake/hookgate")
        for statement in [create_table, create_stage] * 2:
            self.cursor.execute(statement)
        self.source = re.search(r"@(?P<stage>\S+) \(PATTERN => '(?P<pattern>[^']*)'\)", self.merge_sql)
        self.cursor.execute("CREATE TABLE staged (line VARIANT)")

    def merge(self, *changes):
        """Stages a line for each dictionary of changed fields, merges all staged lines, and returns the table's rows."""
        for change in changes:
            self.cursor.execute("INSERT INTO staged SELECT PARSE_JSON(%s)", (json.dumps(LINE | change),))
        # fakesnow cannot query a stage, so a table replaces the files.
        self.cursor.execute(self.merge_sql.replace(self.source[0], "staged").replace("r.$1", "r.line"))
        rows = self.cursor.execute("SELECT * FROM raw.events ORDER BY effect").fetchall()
        return [{name.lower(): value for name, value in row.items()} for row in rows]

    def test_the_merge_reads_only_the_workers_files_in_the_created_stage(self):
        self.assertIsInstance(sqlglot.parse_one(self.merge_sql, dialect="snowflake"), exp.Merge)
        (stage,) = self.cursor.execute("SHOW STAGES").fetchall()
        self.assertEqual(self.source["stage"].upper(), f"{stage['schema_name']}.{stage['name']}")
        self.assertEqual(stage["url"], "s3://lake/hookgate/")
        paths = ["hookgate/2023-11-14/221321-0a1b.ndjson", "hookgate/2023-11-14/", "hookgate/hookgate-check"]
        self.assertEqual([path for path in paths if re.fullmatch(self.source["pattern"], path)], paths[:1])

    def test_each_field_reaches_its_column(self):
        body = bytes(range(256))
        change = {"body": b64encode(body).decode(), "subject": 'it\'s "é😀" \\'}
        (row,) = self.merge(change)
        expected = LINE | change
        seen_at = datetime.fromisoformat(expected.pop("seen_at"))
        expected |= {"time": datetime.fromisoformat(LINE["time"]), "first_seen_at": seen_at, "last_seen_at": seen_at}
        self.assertEqual(json.loads(row.pop("context")), json.loads(expected.pop("context")))
        self.assertEqual(row, expected | {"body": body})

    def test_the_body_column_has_room_for_the_largest_body(self):
        # fakesnow does not enforce lengths. Snowflake's default for BINARY is 8 MiB.
        length = re.search(r"body BINARY\((\d+)\)", statements("snowflake", "s3://lake/hookgate")[0])
        self.assertGreaterEqual(int(length[1]) if length else 8 << 20, 32 << 20)

    def test_copies_of_an_event_become_one_row_with_the_first_and_the_last_time(self):
        def merge(*copies):
            rows = self.merge(*({"effect": effect, "seen_at": second(number)} for effect, number in copies))
            return [(row["effect"], row["first_seen_at"].second, row["last_seen_at"].second) for row in rows]

        self.assertEqual(merge(("a", 3), ("a", 2), ("b", 4), ("a", 5)), [("a", 2, 5), ("b", 4, 4)])
        self.assertEqual(merge(), [("a", 2, 5), ("b", 4, 4)])
        # The bucket has expired the earlier files.
        self.cursor.execute("DELETE FROM staged")
        self.assertEqual(merge(("a", 1), ("b", 7), ("c", 8)), [("a", 2, 5), ("b", 4, 7), ("c", 8, 8)])


class BigQuery(unittest.TestCase):
    def setUp(self):
        printed = statements("bigquery", "gs://lake/hookgate")
        self.table, self.stage, self.merge = (sqlglot.parse_one(sql, dialect="bigquery") for sql in printed)

    def columns(self, create):
        # sqlglot returns a Command for a statement that it cannot parse.
        self.assertIsInstance(create, exp.Create)
        return {column.name: column.kind.sql("bigquery") for column in create.find_all(exp.ColumnDef)}

    def test_the_stage_has_the_fields_of_a_line(self):
        self.assertEqual(self.columns(self.stage), dict.fromkeys(LINE, "STRING"))
        self.assertIn("'gs://lake/hookgate/*'", self.stage.sql("bigquery"))

    def test_the_merge_fills_each_column_from_the_stage(self):
        self.assertIsInstance(self.merge, exp.Merge)
        self.assertEqual(exp.table_name(self.merge.this), exp.table_name(self.table.find(exp.Table)))
        stage = self.stage.find(exp.Table)
        # Fails if the query names a column that the stage lacks.
        schema = {stage.db: {stage.name: self.columns(self.stage)}}
        query = qualify(self.merge.args["using"].this.copy(), dialect="bigquery", schema=schema)
        columns = list(self.columns(self.table))
        self.assertEqual(query.named_selects, [*columns, "nth"])
        insert = self.merge.find(exp.Insert)
        self.assertEqual([column.name for column in insert.this.expressions], columns)
        self.assertEqual([value.sql() for value in insert.expression.expressions], [f"s.{name}" for name in columns])
