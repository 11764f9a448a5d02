-- Version 6 adds the format of each tenant's document. Format 1 is converted when it is read, which needs its key.
INSERT INTO {schema_versions} VALUES (6, 1);

ALTER TABLE {tenants} ADD COLUMN format BIGINT NOT NULL DEFAULT 1;
