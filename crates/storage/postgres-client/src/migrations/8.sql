-- The payload store. An object is divided into parts, so that neither the server nor a driver needs a copy of all of it.
CREATE TABLE {schema}.payload_objects (
    written_at timestamptz NOT NULL DEFAULT now(),
    size bigint NOT NULL,
    -- When a worker has read this large body, has copied it, or has finished its message.
    fetched_at timestamptz,
    key text COLLATE "C" PRIMARY KEY
);

CREATE TABLE {schema}.payload_parts (
    number bigint NOT NULL,
    key text COLLATE "C" NOT NULL REFERENCES {schema}.payload_objects ON DELETE CASCADE,
    content bytea NOT NULL,
    PRIMARY KEY (key, number)
) WITH (toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 10000);
-- Compressing 32 MiB would take a large part of the time that a provider waits.
ALTER TABLE {schema}.payload_parts ALTER content SET STORAGE EXTERNAL;

CREATE OR REPLACE FUNCTION {schema}.commit_durably() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('synchronous_commit') = 'off' THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    -- Only a warning shows that the commit's wait for the standbys was cancelled.
    IF current_setting('client_min_messages') = 'error' THEN
        PERFORM set_config('client_min_messages', 'warning', true);
    END IF;
END $$;
