-- Version 3 adds the console's sessions and the portal's links.
INSERT INTO {schema_versions} VALUES (3, 1);

-- A session or a link is valid while it has a row. Its other fields are in the encrypted value that the browser holds.
CREATE TABLE {sessions} (id {text} PRIMARY KEY, tenant {text} NOT NULL, expires_at BIGINT NOT NULL);
CREATE INDEX sessions_by_tenant ON {sessions} (tenant);
CREATE INDEX sessions_by_expiry ON {sessions} (expires_at);
