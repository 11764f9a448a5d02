-- Version 1 of the control store. Times are milliseconds since the Unix epoch. An empty text or 0 stands for a missing value.

-- `works_from` is the oldest version whose releases can use the store after this version has been applied.
CREATE TABLE {schema_versions} (version BIGINT PRIMARY KEY, works_from BIGINT NOT NULL);
INSERT INTO {schema_versions} VALUES (1, 1);

-- One row: the highest version of any tenant, and a checksum of all of their versions.
CREATE TABLE {head} (id BIGINT PRIMARY KEY, version BIGINT NOT NULL, checksum BIGINT NOT NULL);
INSERT INTO {head} VALUES (1, 0, 0);

-- A deleted tenant keeps its row, without a document.
CREATE TABLE {tenants} (
    name {text} PRIMARY KEY,
    version BIGINT NOT NULL,
    state {text} NOT NULL,
    updated_at BIGINT NOT NULL,
    reserved_until BIGINT NOT NULL,
    key_id {text} NOT NULL,
    document BYTEA NOT NULL
);
CREATE INDEX tenants_by_version ON {tenants} (version);

CREATE TABLE {tokens} (
    id {text} PRIMARY KEY,
    name {text} NOT NULL,
    role {text} NOT NULL,
    tenant {text} NOT NULL,
    created_at BIGINT NOT NULL,
    expires_at BIGINT NOT NULL,
    digest BYTEA NOT NULL UNIQUE
);
CREATE INDEX tokens_by_tenant ON {tokens} (tenant, id);

-- An id is the time of the change, or the next free number.
CREATE TABLE {audit} (
    id BIGINT PRIMARY KEY,
    happened_at BIGINT NOT NULL,
    token {text} NOT NULL,
    token_name {text} NOT NULL,
    action {text} NOT NULL,
    tenant {text} NOT NULL,
    object {text} NOT NULL,
    fields {text} NOT NULL -- separated by spaces
);
CREATE INDEX audit_by_tenant ON {audit} (tenant, id);
