-- The gateways' claim store. `expires_at` is in seconds since the Unix epoch, and the other times are in milliseconds.
CREATE TABLE {schema}.claims (
    token uuid NOT NULL,
    lease_until bigint NOT NULL,
    first_at bigint NOT NULL,
    accepted_at bigint,
    expires_at bigint NOT NULL,
    -- Settling a claim rarely changes the hour, so it updates no index and leaves nothing for VACUUM to do.
    expiry_hour bigint GENERATED ALWAYS AS (expires_at / 3600) STORED,
    generation bigint NOT NULL,
    version integer NOT NULL,
    state text NOT NULL,
    key text COLLATE "C" PRIMARY KEY,
    group_id text NOT NULL,
    queue text NOT NULL,
    body_sha256 text NOT NULL,
    response text
) WITH (fillfactor = 70);
CREATE INDEX ON {schema}.claims (expiry_hour);
