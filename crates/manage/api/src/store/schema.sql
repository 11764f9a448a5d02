-- The control store. Times are milliseconds since the Unix epoch. An empty text or 0 stands for a missing value.
-- A change needs a step in the crate `migrate`.

-- `works_from` is the oldest version whose releases can use the store.
CREATE TABLE {schema_versions} (version BIGINT PRIMARY KEY, works_from BIGINT NOT NULL);
INSERT INTO {schema_versions} VALUES (9, 9);

-- One row.
CREATE TABLE {head} (
    id BIGINT PRIMARY KEY,
    version BIGINT NOT NULL, -- the highest version of any tenant
    checksum BIGINT NOT NULL, -- of the versions of all tenants
    plugins BIGINT NOT NULL DEFAULT 0, -- changes whenever a plugin does
    store_id {text} NOT NULL DEFAULT '', -- a snapshot has the id of its store
    replaces {text} NOT NULL DEFAULT '', -- the ids of the stores whose loss has been accepted, separated by spaces
    replaces_before BIGINT NOT NULL DEFAULT 0, -- the loss of any store from before this time has been accepted
    parking_ids {text} NOT NULL DEFAULT '' -- JSON with the id and generation of each SQS queue's shared parking store
);
INSERT INTO {head} (id, version, checksum) VALUES (1, 0, 0);

-- A deleted tenant keeps its row, without a document.
CREATE TABLE {tenants} (
    name {text} PRIMARY KEY,
    version BIGINT NOT NULL,
    state {text} NOT NULL,
    updated_at BIGINT NOT NULL,
    reserved_until BIGINT NOT NULL,
    key_id {text} NOT NULL,
    document BYTEA NOT NULL,
    format BIGINT NOT NULL DEFAULT 1, -- of the document
    shared_sources {text} NOT NULL DEFAULT '', -- separated by spaces, for processes that cannot decrypt the document
    display_name {text} NOT NULL DEFAULT ''
);
CREATE INDEX tenants_by_version ON {tenants} (version);

-- The tenant of each bound account, whose name is `OWNER/SOURCE/ACCOUNT`.
CREATE TABLE {accounts} (name {text} PRIMARY KEY, tenant {text} NOT NULL);
CREATE INDEX accounts_by_tenant ON {accounts} (tenant);

-- The names that a configuration file has defined. A removed one loses its credentials if it returns at `final_at` or later.
CREATE TABLE {file_tenants} (name {text} PRIMARY KEY, is_defined BIGINT NOT NULL, final_at BIGINT NOT NULL);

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

-- A session or a portal's link is valid while it has a row. Its other fields are in the encrypted value that the browser holds.
CREATE TABLE {console_sessions} (id {text} PRIMARY KEY, tenant {text} NOT NULL, expires_at BIGINT NOT NULL);
CREATE INDEX console_sessions_by_tenant ON {console_sessions} (tenant);
CREATE INDEX console_sessions_by_expiry ON {console_sessions} (expires_at);

-- An id is the time of the change, or the next free number.
CREATE TABLE {audit} (
    id BIGINT PRIMARY KEY,
    happened_at BIGINT NOT NULL,
    token {text} NOT NULL,
    token_name {text} NOT NULL,
    action {text} NOT NULL,
    tenant {text} NOT NULL,
    object {text} NOT NULL,
    fields {text} NOT NULL, -- separated by spaces
    detail {text} NOT NULL DEFAULT ''
);
CREATE INDEX audit_by_tenant ON {audit} (tenant, id);

-- Of the rows with one name, the one with the highest `activation` is in use.
CREATE TABLE {plugins} (
    digest {text} PRIMARY KEY,
    name {text} NOT NULL,
    version {text} NOT NULL,
    base {text} NOT NULL,
    size BIGINT NOT NULL,
    uploaded_at BIGINT NOT NULL,
    activation BIGINT NOT NULL
);

CREATE TABLE {plugin_parts} (digest {text} NOT NULL, part BIGINT NOT NULL, content BYTEA NOT NULL, PRIMARY KEY (digest, part));
