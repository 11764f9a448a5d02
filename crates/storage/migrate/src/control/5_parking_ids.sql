-- Version 5 adds a JSON object with the id and generation of each SQS queue's shared parking store.
INSERT INTO {schema_versions} VALUES (5, 1);

ALTER TABLE {head} ADD COLUMN parking_ids {text} NOT NULL DEFAULT '';
