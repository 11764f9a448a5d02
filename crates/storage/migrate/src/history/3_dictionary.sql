-- Version 3 compresses new payloads with a dictionary.
INSERT INTO {schema_versions} VALUES (3, 3);
