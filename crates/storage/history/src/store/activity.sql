-- The counts and the latest results in the catalog. The empty tenant stands for all tenants, or for none.

-- Each tenant has a fixed number of slots, which later periods reuse, so nothing needs to be removed.
CREATE TABLE {counts} (
    tenant {text} NOT NULL,
    slot BIGINT NOT NULL,
    measure BIGINT NOT NULL,
    start BIGINT NOT NULL,
    total BIGINT NOT NULL,
    PRIMARY KEY (tenant, slot, measure)
) {clustered};

CREATE TABLE {health} (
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
CREATE INDEX failing ON {health} (endpoint, failed_at) WHERE failed_at > succeeded_at;
