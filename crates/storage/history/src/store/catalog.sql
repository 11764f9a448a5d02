-- The tables of the catalog without which a history is damaged. Times are milliseconds since the Unix epoch.
-- A change to any table of the catalog needs a step in the crate `migrate`.

-- `works_from` is the oldest version whose releases can use the store.
CREATE TABLE {schema_versions} (version BIGINT PRIMARY KEY, works_from BIGINT NOT NULL);
INSERT INTO {schema_versions} VALUES (5, 5);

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
