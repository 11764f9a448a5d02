-- Version 4 adds the erased ranges of accounts, which are rows of `erasures`.
INSERT INTO {schema_versions} VALUES (4, 3);
