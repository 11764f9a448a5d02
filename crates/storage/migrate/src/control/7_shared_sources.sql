-- Version 7 adds the names of each tenant's shared sources, separated by spaces, for processes that cannot decrypt the tenant.
-- The first process that can decrypt it fills them in.
INSERT INTO {schema_versions} VALUES (7, 1);

ALTER TABLE {tenants} ADD COLUMN shared_sources {text} NOT NULL DEFAULT '';
