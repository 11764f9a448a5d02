-- Version 6 adds the format of each tenant's document. `migration.rs` converts format 1 when it is read.
INSERT INTO {schema_versions} VALUES (6, 1);

ALTER TABLE {tenants} ADD COLUMN format BIGINT NOT NULL DEFAULT 1;
