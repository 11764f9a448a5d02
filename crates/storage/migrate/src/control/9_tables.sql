-- Version 9 moves the rows of `sessions` that were not sessions. That table is removed, so that a process of 0.4.0 which is
-- still connected gets errors, instead of finding no accounts or adding rows that nothing reads.
INSERT INTO {schema_versions} VALUES (9, 9);

-- `=TENANT` had `=DISPLAY_NAME`. Release 0.3.0 deleted a tenant without this row or its accounts.
ALTER TABLE {tenants} ADD COLUMN display_name {text} NOT NULL DEFAULT '';
UPDATE {tenants} AS t SET display_name = substr(s.tenant, 2) FROM {sessions} s
WHERE s.id = '=' || t.name AND t.state NOT IN ('deleting', 'deleted');

-- `@OWNER/SOURCE/ACCOUNT` had `@TENANT`.
CREATE TABLE {accounts} (name {text} PRIMARY KEY, tenant {text} NOT NULL);
CREATE INDEX accounts_by_tenant ON {accounts} (tenant);
INSERT INTO {accounts} SELECT substr(s.id, 2), t.name FROM {sessions} s JOIN {tenants} t ON t.name = substr(s.tenant, 2)
WHERE substr(s.id, 1, 1) = '@' AND t.key_id <> '';

-- `:TENANT` had `:defined` or `:removed:FINAL_AT`, where the highest unsigned number meant never.
CREATE TABLE {file_tenants} (name {text} PRIMARY KEY, is_defined BIGINT NOT NULL, final_at BIGINT NOT NULL);
INSERT INTO {file_tenants} SELECT substr(id, 2), CASE tenant WHEN ':defined' THEN 1 ELSE 0 END,
    CASE WHEN tenant = ':defined' THEN 0 WHEN length(tenant) > 27 THEN 9223372036854775807 ELSE CAST(substr(tenant, 10) AS BIGINT) END
FROM {sessions} WHERE substr(id, 1, 1) = ':';

CREATE TABLE {console_sessions} (id {text} PRIMARY KEY, tenant {text} NOT NULL, expires_at BIGINT NOT NULL);
CREATE INDEX console_sessions_by_tenant ON {console_sessions} (tenant);
CREATE INDEX console_sessions_by_expiry ON {console_sessions} (expires_at);
INSERT INTO {console_sessions} SELECT * FROM {sessions} WHERE substr(id, 1, 1) NOT IN ('=', '@', ':');
DROP TABLE {sessions};
