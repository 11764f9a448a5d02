-- Version 5 moves the rows of `counts` and `schema_versions` that were neither counts nor versions.
INSERT INTO {schema_versions} VALUES (5, 5);

-- Processes created these when they first needed them.
CREATE TABLE IF NOT EXISTS {counts} (
    tenant {text} NOT NULL,
    slot BIGINT NOT NULL,
    measure BIGINT NOT NULL,
    start BIGINT NOT NULL,
    total BIGINT NOT NULL,
    PRIMARY KEY (tenant, slot, measure)
) {clustered};

CREATE TABLE IF NOT EXISTS {health} (
    tenant {text} NOT NULL,
    endpoint BIGINT NOT NULL, -- 0 for a source, 1 for a destination, 2 for an account
    name {text} NOT NULL,
    succeeded_at BIGINT NOT NULL,
    failed_at BIGINT NOT NULL,
    cause {text} NOT NULL,
    status BIGINT NOT NULL,
    event BYTEA NOT NULL,
    is_circuit_open BIGINT NOT NULL,
    PRIMARY KEY (tenant, endpoint, name)
) {clustered};
CREATE INDEX IF NOT EXISTS failing ON {health} (endpoint, failed_at) WHERE failed_at > succeeded_at;
CREATE INDEX IF NOT EXISTS replays_by_tenant ON {replays} (substr(request, 1, 96));

CREATE TABLE IF NOT EXISTS {partition_usage} (id BIGINT PRIMARY KEY, measured_at BIGINT NOT NULL, size BIGINT NOT NULL, peak_bytes BIGINT NOT NULL);

CREATE TABLE IF NOT EXISTS {tenant_usage} (
    tenant {text} NOT NULL,
    partition_id BIGINT NOT NULL,
    oldest BIGINT NOT NULL,
    bytes BIGINT NOT NULL,
    PRIMARY KEY (tenant, partition_id)
) {clustered};

CREATE TABLE IF NOT EXISTS {cutoffs} (tenant {text} PRIMARY KEY, cutoff BIGINT NOT NULL) {clustered};

CREATE TABLE IF NOT EXISTS {maintenance} (id BIGINT PRIMARY KEY, trimming_at BIGINT NOT NULL, last_expired_replay BIGINT NOT NULL);

CREATE TABLE IF NOT EXISTS {owners} (marker BIGINT PRIMARY KEY);

-- `::TENANT` had its cutoff in slot 0, and its usage in each partition's slot. `:` had the values of the whole store.
INSERT INTO {tenant_usage} SELECT substr(tenant, 3), slot, start, total FROM {counts} WHERE substr(tenant, 1, 2) = '::' AND slot <> 0;
INSERT INTO {cutoffs} SELECT substr(tenant, 3), start FROM {counts} WHERE substr(tenant, 1, 1) = ':' AND slot = 0 AND measure = 0;
INSERT INTO {partition_usage} SELECT slot, max(start), max(CASE measure WHEN 0 THEN total ELSE 0 END), max(CASE measure WHEN 1 THEN total ELSE 0 END)
FROM {counts} WHERE tenant = ':' AND slot <> 0 GROUP BY slot;
INSERT INTO {maintenance} SELECT 1, 0, total FROM {counts} WHERE tenant = ':' AND slot = 0 AND measure = 2;
DELETE FROM {counts} WHERE substr(tenant, 1, 1) = ':';

INSERT INTO {owners} SELECT version FROM {schema_versions} WHERE version < 0;
DELETE FROM {schema_versions} WHERE version < 0;
