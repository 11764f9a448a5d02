-- One row for each effect, written in the transaction that has the effect.
CREATE TABLE {schema}.processed_events (
    effect text COLLATE "C" NOT NULL,
    destination text COLLATE "C" NOT NULL,
    processed_at timestamptz NOT NULL DEFAULT now(),
    -- How often the event came again and was skipped.
    repeats integer NOT NULL DEFAULT 0,
    PRIMARY KEY (effect, destination)
);
CREATE INDEX ON {schema}.processed_events (processed_at);

-- The inbox. Its row type is also what a destination's function is called with.
CREATE TABLE {schema}.webhook_events (
    position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    destination text NOT NULL,
    effect text NOT NULL,
    key text COLLATE "C" NOT NULL,
    tenant text NOT NULL,
    source text NOT NULL,
    id text NOT NULL,
    type text NOT NULL,
    time timestamptz NOT NULL,
    subject text,
    content_type text,
    traceparent text,
    context jsonb NOT NULL,
    body bytea NOT NULL
);
CREATE INDEX ON {schema}.webhook_events (key, position);

-- Makes this transaction's commit wait for the disk: the message is deleted right after it.
CREATE FUNCTION {schema}.commit_durably() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('synchronous_commit') = 'off' THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
END $$;

-- Notes an effect, and returns false if it was noted before. Of two transactions, the second waits for the first.
CREATE FUNCTION {schema}.is_first(its_effect text, its_destination text) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    is_first boolean;
BEGIN
    INSERT INTO {schema}.processed_events (effect, destination) VALUES (its_effect, its_destination)
        ON CONFLICT DO NOTHING;
    is_first := FOUND;
    IF NOT is_first THEN
        -- The first commit may not have reached a synchronous standby yet. Only a transaction that writes waits for it.
        UPDATE {schema}.processed_events SET repeats = repeats + 1
            WHERE effect = its_effect AND destination = its_destination;
    END IF;
    PERFORM {schema}.commit_durably();
    RETURN is_first;
END $$;

-- Returns an event as a row, and stores it in the inbox where asked to. Returns no row for a repeat.
CREATE FUNCTION {schema}.take_event(
    to_inbox boolean, destination text, effect text, key text, tenant text, source text, id text, type text,
    its_time timestamptz, subject text, content_type text, traceparent text, context jsonb, body bytea
) RETURNS SETOF {schema}.webhook_events LANGUAGE plpgsql ROWS 1 AS $$
DECLARE
    event {schema}.webhook_events := ROW(
        NULL, destination, effect, key, tenant, source, id, type, its_time, subject, content_type, traceparent, context, body
    );
BEGIN
    IF NOT {schema}.is_first(effect, destination) THEN
        RETURN;
    END IF;
    IF to_inbox THEN
        INSERT INTO {schema}.webhook_events OVERRIDING USER VALUE VALUES (event.*) RETURNING position INTO event.position;
    END IF;
    RETURN NEXT event;
END $$;

-- The parking. Times are in ms since 1970. Whoever changes a key or its events locks the key's row first.
CREATE TABLE {schema}.parked_keys (
    key text COLLATE "C" PRIMARY KEY,
    is_retried boolean NOT NULL DEFAULT false,
    since bigint NOT NULL,
    rate bigint NOT NULL DEFAULT 0,
    shares_rate boolean NOT NULL DEFAULT false,
    events bigint NOT NULL DEFAULT 0,
    taken_by text,
    taken_until bigint
);

CREATE TABLE {schema}.parked_events (
    key text COLLATE "C" NOT NULL REFERENCES {schema}.parked_keys,
    sequence text COLLATE "C" NOT NULL,
    effect text NOT NULL,
    acknowledged boolean NOT NULL,
    record json NOT NULL,
    PRIMARY KEY (key, sequence)
);

CREATE TABLE {schema}.parking_progress (
    effect text COLLATE "C" PRIMARY KEY,
    done text[] NOT NULL
);

CREATE TABLE {schema}.parking_audit (
    number bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    record json NOT NULL
);
