-- Version 8 adds the description of an audited change.
INSERT INTO {schema_versions} VALUES (8, 1);

ALTER TABLE {audit} ADD COLUMN detail {text} NOT NULL DEFAULT '';
