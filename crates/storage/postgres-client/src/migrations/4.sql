-- The backlog. Times are in milliseconds since the Unix epoch.
CREATE TABLE {schema}.backlog_keys (
    key text COLLATE "C" NOT NULL,
    destination text COLLATE "C" NOT NULL,
    version bigint NOT NULL,
    -- Both are null while the key is parked.
    due bigint,
    oldest bigint,
    record text NOT NULL,
    PRIMARY KEY (key, destination)
);
CREATE INDEX ON {schema}.backlog_keys (destination, due) WHERE due IS NOT NULL;
CREATE INDEX ON {schema}.backlog_keys (destination, oldest) WHERE oldest IS NOT NULL;
CREATE INDEX ON {schema}.backlog_keys (key, destination) WHERE due IS NULL;

CREATE TABLE {schema}.backlog_events (
    key text COLLATE "C" NOT NULL,
    destination text COLLATE "C" NOT NULL,
    position text COLLATE "C" NOT NULL,
    entry bytea NOT NULL,
    PRIMARY KEY (key, destination, position)
);

-- The number of events whose keys are not parked.
CREATE TABLE {schema}.backlog_totals (
    destination text COLLATE "C" NOT NULL,
    tenant text COLLATE "C" NOT NULL,
    events bigint NOT NULL,
    PRIMARY KEY (destination, tenant)
);

CREATE TABLE {schema}.backlog_settings (
    name text COLLATE "C" PRIMARY KEY,
    value text NOT NULL
);

-- Running workers read the new tables as soon as they exist, so give them the privileges of `parked_keys`.
DO $$
DECLARE
    granted record;
BEGIN
    FOR granted IN
        SELECT privilege_type, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END AS role
        FROM pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
        WHERE oid = '{schema}.parked_keys'::regclass
    LOOP
        EXECUTE format(
            'GRANT %s ON {schema}.backlog_keys, {schema}.backlog_events, {schema}.backlog_totals, {schema}.backlog_settings TO %s',
            granted.privilege_type, granted.role
        );
    END LOOP;
END $$;
