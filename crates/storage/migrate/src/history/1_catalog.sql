-- Version 1 of the catalog. Times are milliseconds since the Unix epoch.

-- `works_from` is the oldest version whose releases can use the store after this version has been applied.
CREATE TABLE {schema_versions} (version BIGINT PRIMARY KEY, works_from BIGINT NOT NULL);
INSERT INTO {schema_versions} VALUES (1, 1);

-- A partition holds the records from its start to the next partition's. Each new partition has a higher id.
CREATE TABLE {partitions} (id BIGINT PRIMARY KEY, start BIGINT NOT NULL UNIQUE, created_at BIGINT NOT NULL);

CREATE TABLE {gaps} (id BIGINT PRIMARY KEY, first_at BIGINT NOT NULL, last_at BIGINT NOT NULL, lost BIGINT NOT NULL);

-- The ranges of keys in which a tenant's records have been erased, and are not stored again.
CREATE TABLE {erasures} (
    last_key BYTEA NOT NULL,
    first_key BYTEA NOT NULL,
    tenant {text} NOT NULL,
    erased_at BIGINT NOT NULL,
    PRIMARY KEY (last_key, first_key, tenant)
);
