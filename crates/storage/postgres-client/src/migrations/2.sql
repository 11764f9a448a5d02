-- The guards. HG001 is the SQLSTATE of an event that is out of order.
CREATE FUNCTION {schema}.expect_next(has bigint, comes bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF comes IS NULL THEN
        RAISE 'the event has no version' USING ERRCODE = 'null_value_not_allowed';
    ELSIF comes::numeric - 1 <> coalesce(has, 0) THEN
        RAISE 'version % does not follow version %', comes, coalesce(has, 0) USING ERRCODE = 'HG001';
    END IF;
END $$;

CREATE FUNCTION {schema}.expect_unchanged(is_found boolean) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF is_found IS NOT TRUE THEN
        RAISE 'the row has changed since it was read' USING ERRCODE = 'serialization_failure';
    END IF;
END $$;

-- The provider's sequence of each key's latest effect.
CREATE TABLE {schema}.key_sequences (
    destination text COLLATE "C" NOT NULL,
    key text COLLATE "C" NOT NULL,
    sequence bigint NOT NULL,
    PRIMARY KEY (destination, key)
);

-- Notes a key's next sequence, and fails for any other.
CREATE FUNCTION {schema}.take_sequence(its_destination text, its_key text, comes bigint, first_sequence bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
    is_next bigint;
BEGIN
    INSERT INTO {schema}.key_sequences AS latest VALUES (its_destination, its_key, first_sequence)
        ON CONFLICT (destination, key) DO UPDATE SET sequence = latest.sequence + 1 RETURNING sequence INTO is_next;
    IF comes <> is_next THEN
        RAISE 'its sequence is %, and the key goes on with %', comes, is_next USING ERRCODE = 'HG001', HINT = CASE
            WHEN comes < is_next THEN 'another event has had that place: remove this one by `parked skip`'
            ELSE format('if the events before it never come, set the key to %s in key_sequences, and replay it', comes - 1)
        END;
    END IF;
    RETURN true;
END $$;

-- Side effects that leave the database. The columns from `due_at` on are the relay's.
CREATE TABLE {schema}.outbox (
    position bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    destination text COLLATE "C" NOT NULL,
    key text COLLATE "C" NOT NULL CONSTRAINT key_of_1_to_1024_bytes CHECK (octet_length(key) BETWEEN 1 AND 1024),
    effect text NOT NULL CONSTRAINT effect_of_1_to_2048_bytes CHECK (octet_length(effect) BETWEEN 1 AND 2048),
    type text NOT NULL CONSTRAINT type_of_1_to_1024_bytes CHECK (octet_length(type) BETWEEN 1 AND 1024),
    content_type text DEFAULT 'application/json' CONSTRAINT content_type_of_at_most_1024_bytes CHECK (octet_length(content_type) <= 1024),
    traceparent text CONSTRAINT traceparent_of_at_most_1024_bytes CHECK (octet_length(traceparent) <= 1024),
    body bytea NOT NULL CONSTRAINT body_of_at_most_1_mib CHECK (octet_length(body) <= 1048576),
    created_at timestamptz NOT NULL DEFAULT now(),
    -- The end of a relay's lease, or of the wait after an attempt. Null: the row is parked, and holds its key back.
    due_at timestamptz DEFAULT now(),
    -- Tells one lease from the next.
    leases bigint NOT NULL DEFAULT 0,
    attempts bigint NOT NULL DEFAULT 0,
    error text
);
CREATE INDEX ON {schema}.outbox (destination, key, position);

-- Gives each row its own idempotency key, or a receiver would take an event's second row for a repeat of the first.
-- The count is in processed_events, since the first row may have left already.
CREATE FUNCTION {schema}.number_effect() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    earlier integer;
BEGIN
    IF new.effect IS NULL THEN
        new.effect := gen_random_uuid();
        RETURN new;
    END IF;
    INSERT INTO {schema}.processed_events AS counted (effect, destination) VALUES (new.effect, 'outbox/' || new.destination)
        ON CONFLICT (effect, destination) DO UPDATE SET repeats = counted.repeats + 1 RETURNING repeats INTO earlier;
    IF earlier > 0 THEN
        new.effect := new.effect || '#' || earlier + 1;
    END IF;
    RETURN new;
END $$;
REVOKE EXECUTE ON FUNCTION {schema}.number_effect() FROM PUBLIC;
CREATE TRIGGER number_effect BEFORE INSERT ON {schema}.outbox FOR EACH ROW EXECUTE FUNCTION {schema}.number_effect();
