-- The gateways' queue and its dead-letter queue. Times are in milliseconds since the Unix epoch.
-- docs/design/postgres-queue.md explains the locks, which are always taken in this order: claims, the advisory locks of
-- keys, and the sequence's advisory lock. Workers only try the advisory locks, so they never wait for a gateway.

CREATE TABLE {schema}.queue_identity (
    id uuid PRIMARY KEY,
    -- Whether the positions of events must sort after those of SQS. The first worker decides this.
    follows_sqs boolean
);
INSERT INTO {schema}.queue_identity VALUES (gen_random_uuid());

CREATE TABLE {schema}.queue_messages (
    sequence bigint NOT NULL,
    queued_at bigint NOT NULL,
    checksum bigint NOT NULL,
    -- The number of receives before the message became a dead letter.
    earlier_receives integer NOT NULL DEFAULT 0,
    is_dead boolean NOT NULL DEFAULT false,
    group_id text COLLATE "C" NOT NULL,
    tenant text COLLATE "C" NOT NULL,
    -- The ids and attributes as JSON, a newline, and the body. `checksum` is its CRC-32.
    content bytea NOT NULL,
    PRIMARY KEY (group_id, is_dead, sequence)
) WITH (toast_tuple_target = 8160, toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 1000);
-- The condition on `queued_at` is always true. It keeps the planner from using these indexes to find one message.
CREATE INDEX ON {schema}.queue_messages (queued_at) WHERE NOT is_dead AND queued_at > 0;
CREATE INDEX ON {schema}.queue_messages (queued_at) WHERE is_dead AND queued_at > 0;

-- One row for each ordering key that has messages. A receive updates this row, and never a message.
CREATE TABLE {schema}.queue_keys (
    waiting_since bigint NOT NULL,
    leased_until bigint,
    token bigint,
    -- The first message of the latest lease, and the number of its receives.
    head bigint NOT NULL DEFAULT 0,
    -- The last message that has ever been received.
    received_through bigint NOT NULL DEFAULT 0,
    receives integer NOT NULL DEFAULT 0,
    is_dead boolean NOT NULL DEFAULT false,
    group_id text COLLATE "C" NOT NULL,
    tenant text COLLATE "C" NOT NULL,
    PRIMARY KEY (group_id, is_dead)
);
CREATE INDEX ON {schema}.queue_keys (is_dead, tenant, waiting_since) WHERE leased_until IS NULL;
CREATE INDEX ON {schema}.queue_keys (leased_until) WHERE leased_until IS NOT NULL;

-- A tenant's depth is the sum of its rows. Each server process has rows of its own, so that no two wait for each other.
CREATE TABLE {schema}.queue_counts (
    messages bigint NOT NULL,
    backend integer NOT NULL,
    is_dead boolean NOT NULL,
    tenant text COLLATE "C" NOT NULL,
    PRIMARY KEY (backend, is_dead, tenant)
) WITH (fillfactor = 50);

-- The deduplication ids of the window, except those that are the key of a claim that was written with the message.
CREATE TABLE {schema}.queue_sent (
    expires_at bigint NOT NULL,
    id text COLLATE "C" PRIMARY KEY
);
CREATE INDEX ON {schema}.queue_sent (expires_at);

CREATE SEQUENCE {schema}.queue_sequence INCREMENT BY 64;

CREATE FUNCTION {schema}.queue_now() RETURNS bigint LANGUAGE sql AS $$
    SELECT floor(date_part('epoch', clock_timestamp()) * 1000)::bigint
$$;

-- Prepares a transaction that writes, and returns the time.
CREATE FUNCTION {schema}.queue_begin() RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    -- Each statement must see what was committed while the previous one waited for a lock.
    IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
        RAISE EXCEPTION 'the queue needs the isolation level READ COMMITTED';
    END IF;
    PERFORM {schema}.commit_durably();
    RETURN {schema}.queue_now();
END $$;

-- Returns the first of 64 sequence numbers. They follow the clock in microseconds, so that a restored or recreated queue
-- continues after the positions in the parking store, and they never go back with it.
CREATE FUNCTION {schema}.queue_next_sequence() RETURNS bigint LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    clock bigint := {schema}.queue_now() * 1000;
    first bigint := nextval('{schema}.queue_sequence');
BEGIN
    IF first < clock - 1000000 THEN
        PERFORM pg_advisory_xact_lock(1752133483, 1);
        first := nextval('{schema}.queue_sequence');
        IF first < clock - 1000000 THEN
            first := setval('{schema}.queue_sequence', clock);
        END IF;
    END IF;
    RETURN first;
END $$;

-- Changes the depth once for each element of `tenants`.
CREATE FUNCTION {schema}.queue_count(dead boolean, tenants text[], change integer) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO {schema}.queue_counts AS counts (backend, is_dead, tenant, messages)
    SELECT pg_backend_pid(), dead, tenant, sum(change) FROM unnest(tenants) tenant GROUP BY tenant
    ON CONFLICT (backend, is_dead, tenant) DO UPDATE SET messages = counts.messages + excluded.messages;
END $$;

-- Appends up to 64 messages, and returns for each whether it was stored. A message whose id is null is left out.
-- `claim_keys` is null unless the caller has written the messages' claims in this transaction.
CREATE FUNCTION {schema}.queue_send(
    ids text[], groups text[], tenants text[], checksums bigint[], contents bytea[], window_ms bigint, claim_keys text[]
) RETURNS boolean[] LANGUAGE plpgsql AS $$
DECLARE
    now bigint;
    first bigint;
    stored boolean[];
BEGIN
    IF cardinality(ids) > 64 THEN
        RAISE EXCEPTION 'a batch has more than 64 messages';
    END IF;
    -- The lock lasts until the commit, so the messages of a key become visible in the order of their sequence numbers.
    PERFORM pg_advisory_xact_lock(1752133489, hash) FROM (
        SELECT DISTINCT hashtext(group_id) AS hash FROM unnest(ids, groups) input (id, group_id)
        WHERE id IS NOT NULL ORDER BY 1
    ) sorted;
    now := {schema}.queue_begin();
    -- Locking the record of an earlier copy makes this commit wait for the standbys, even if that copy's commit did not.
    stored := ARRAY(
        SELECT input.id IS NOT NULL AND array_position(ids, input.id) = n
            AND NOT EXISTS (
                SELECT FROM (SELECT expires_at FROM {schema}.queue_sent WHERE id = input.id FOR KEY SHARE) sent
                WHERE expires_at > now
            )
            AND (claim_keys IS NOT NULL OR NOT EXISTS (
                SELECT FROM (SELECT accepted_at, generation FROM {schema}.claims WHERE key = input.id FOR KEY SHARE) claim
                WHERE generation = 0 AND accepted_at > now - window_ms
            ))
        FROM unnest(ids) WITH ORDINALITY input (id, n) ORDER BY n
    );
    IF true <> ALL (stored) THEN
        RETURN stored;
    END IF;
    IF ids IS DISTINCT FROM claim_keys THEN
        INSERT INTO {schema}.queue_sent (id, expires_at)
        SELECT id, now + window_ms FROM unnest(stored, ids, claim_keys) input (is_stored, id, claim_key)
        WHERE is_stored AND id IS DISTINCT FROM claim_key
        ON CONFLICT (id) DO UPDATE SET expires_at = excluded.expires_at;
    END IF;
    first := {schema}.queue_next_sequence();
    INSERT INTO {schema}.queue_messages (group_id, sequence, queued_at, tenant, checksum, content)
    SELECT group_id, first + n - 1, now, tenant, checksum, content
    FROM unnest(stored, groups, tenants, checksums, contents) WITH ORDINALITY
        input (is_stored, group_id, tenant, checksum, content, n)
    WHERE is_stored;
    -- Without OFFSET, the subquery could become a join that reads all keys.
    INSERT INTO {schema}.queue_keys (group_id, tenant, waiting_since)
    SELECT group_id, min(tenant), now FROM unnest(stored, groups, tenants) input (is_stored, group_id, tenant)
    WHERE is_stored
        AND NOT EXISTS (SELECT FROM {schema}.queue_keys WHERE group_id = input.group_id AND NOT is_dead OFFSET 0)
    GROUP BY group_id;
    PERFORM {schema}.queue_count(
        false, ARRAY(SELECT tenant FROM unnest(stored, tenants) input (is_stored, tenant) WHERE is_stored), 1
    );
    RETURN stored;
END $$;

-- Writes each claim with its message, if the event has no record, or only the unaccepted one whose token is in `closes`.
-- Returns a row for each claim: null if it was written, and otherwise the existing record.
CREATE FUNCTION {schema}.queue_accept(
    ids text[], groups text[], tenants text[], checksums bigint[], contents bytea[], window_ms bigint,
    encoded_claims text[], closes uuid[]
) RETURNS TABLE (now bigint, existing text) LANGUAGE plpgsql AS $$
DECLARE
    parsed {schema}.claims[] := ARRAY(
        SELECT json_populate_record(NULL::{schema}.claims, encoded::json) FROM unnest(encoded_claims) encoded
    );
    keys text[] := ARRAY(SELECT key FROM unnest(parsed));
    tokens uuid[] := ARRAY(SELECT token FROM unnest(parsed));
    written uuid[];
BEGIN
    now := {schema}.queue_begin();
    -- A conflict locks the record even if it is not updated, so the response to a duplicate also waits for the standbys.
    WITH inserted AS (
        INSERT INTO {schema}.claims AS old_claim (key, version, state, token, lease_until, first_at, accepted_at,
            generation, group_id, queue, body_sha256, response, expires_at)
        SELECT DISTINCT ON (key) key, version, state, token, lease_until, first_at, accepted_at,
            generation, group_id, queue, body_sha256, response, expires_at
        FROM unnest(parsed) WITH ORDINALITY ORDER BY key, ordinality
        ON CONFLICT (key) DO UPDATE SET
            (version, state, token, lease_until, first_at, accepted_at, generation, group_id, queue, body_sha256,
                response, expires_at) =
            (excluded.version, excluded.state, excluded.token, excluded.lease_until, excluded.first_at,
                excluded.accepted_at, excluded.generation, excluded.group_id, excluded.queue, excluded.body_sha256,
                excluded.response, excluded.expires_at)
        WHERE old_claim.expires_at * 1000 <= now
            OR (old_claim.state = 'processing' AND old_claim.token = closes[array_position(tokens, excluded.token)])
        RETURNING token
    )
    SELECT coalesce(array_agg(token), '{}') INTO written FROM inserted;
    PERFORM {schema}.queue_send(
        ARRAY(SELECT CASE WHEN token = ANY (written) THEN id END FROM unnest(ids, tokens) input (id, token)),
        groups, tenants, checksums, contents, window_ms, keys
    );
    RETURN QUERY
    SELECT now, CASE WHEN input.token <> ALL (written) THEN
        (SELECT row_to_json(claim)::text FROM {schema}.claims claim WHERE claim.key = input.key) END
    FROM unnest(keys, tokens) input (key, token);
END $$;

-- Ends the lease of a key whose row the caller has locked. Returns false if the key was empty and has been removed.
CREATE FUNCTION {schema}.queue_release(dead boolean, key text, now bigint) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    PERFORM FROM {schema}.queue_messages WHERE group_id = key AND is_dead = dead LIMIT 1;
    -- Without the lock, a gateway may be adding a message. If it is not, the next receive removes the key.
    IF NOT FOUND AND pg_try_advisory_xact_lock(1752133489, hashtext(key)) THEN
        DELETE FROM {schema}.queue_keys WHERE group_id = key AND is_dead = dead
            AND NOT EXISTS (SELECT FROM {schema}.queue_messages WHERE group_id = key AND is_dead = dead);
        IF FOUND THEN
            RETURN false;
        END IF;
    END IF;
    UPDATE {schema}.queue_keys SET leased_until = NULL, token = NULL, waiting_since = now
    WHERE group_id = key AND is_dead = dead;
    RETURN true;
END $$;

-- Returns up to `wanted` tenants that have a key without a lease, in a cycle that begins at `first`.
CREATE FUNCTION {schema}.queue_tenants(dead boolean, wanted integer, first text, skipped text[]) RETURNS text[]
LANGUAGE plpgsql AS $$
DECLARE
    tenants text[] := '{}';
    lowest text := first;
    has_wrapped boolean := false;
    name text;
BEGIN
    WHILE cardinality(tenants) < wanted LOOP
        SELECT tenant INTO name FROM {schema}.queue_keys
        WHERE is_dead = dead AND leased_until IS NULL AND tenant >= lowest ORDER BY tenant LIMIT 1;
        IF name IS NULL AND NOT has_wrapped AND first <> '' THEN
            has_wrapped := true;
            lowest := '';
            CONTINUE;
        END IF;
        EXIT WHEN name IS NULL OR (has_wrapped AND name >= first COLLATE "C");
        lowest := name || chr(1);
        IF name <> ALL (skipped) THEN
            tenants := tenants || name;
        END IF;
    END LOOP;
    RETURN tenants;
END $$;

-- Moves a message to the dead-letter queue, unless that would have to wait. Returns whether it did.
CREATE FUNCTION {schema}.queue_move_to_dead(key text, owner text, moved bigint, received integer, now bigint)
RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    IF NOT pg_try_advisory_xact_lock(1752133489, hashtext(key)) THEN
        RETURN false;
    END IF;
    UPDATE {schema}.queue_messages SET is_dead = true, queued_at = now, earlier_receives = received
    WHERE group_id = key AND is_dead = false AND sequence = moved;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    INSERT INTO {schema}.queue_keys (group_id, is_dead, tenant, waiting_since) SELECT key, true, owner, now
    WHERE NOT EXISTS (SELECT FROM {schema}.queue_keys WHERE group_id = key AND is_dead);
    PERFORM {schema}.queue_count(false, ARRAY[owner], -1), {schema}.queue_count(true, ARRAY[owner], 1);
    RETURN true;
END $$;

-- Leases keys, and returns up to `wanted` of their messages. The tenants get equal shares, and so do the keys of a tenant.
-- A row with `is_moved` reports a new dead letter instead. Content above 8 KiB is null, and must be read separately: a
-- result that filled the socket's buffer would keep this transaction open for as long as the worker is frozen.
CREATE FUNCTION {schema}.queue_receive(
    dead boolean, wanted integer, first_tenant text, skipped text[], visibility_ms bigint, max_receives bigint, lease bigint
) RETURNS TABLE (owner text, key text, number bigint, received integer, is_moved boolean, crc bigint, stored bytea)
LANGUAGE plpgsql AS $$
DECLARE
    now bigint := {schema}.queue_begin();
    tenants text[];
    share integer;
    locked {schema}.queue_keys[];
    entry {schema}.queue_keys;
    earlier integer;
    taken integer;
    new_head bigint;
    new_receives integer;
    last bigint;
BEGIN
    UPDATE {schema}.queue_keys SET leased_until = NULL, token = NULL WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM {schema}.queue_keys WHERE leased_until <= now LIMIT 100 FOR UPDATE SKIP LOCKED
    ));
    tenants := {schema}.queue_tenants(dead, wanted, first_tenant, skipped);
    FOR t IN 1 .. cardinality(tenants) LOOP
        owner := tenants[t];
        share := wanted / (cardinality(tenants) - t + 1);
        locked := ARRAY(
            SELECT waiting FROM {schema}.queue_keys waiting
            WHERE is_dead = dead AND leased_until IS NULL AND tenant = owner
            ORDER BY waiting_since LIMIT share FOR UPDATE SKIP LOCKED
        );
        FOR k IN 1 .. cardinality(locked) LOOP
            entry := locked[k];
            key := entry.group_id;
            taken := 0;
            FOR number, earlier, crc, stored IN
                SELECT sequence, earlier_receives, checksum, CASE WHEN octet_length(content) <= 8192 THEN content END
                FROM {schema}.queue_messages WHERE group_id = key AND is_dead = dead
                ORDER BY sequence LIMIT share / (cardinality(locked) - k + 1)
            LOOP
                -- A worker attempts only the first message, so the receives of those behind it count once.
                received := 1 + CASE WHEN number = entry.head THEN entry.receives
                    WHEN number <= entry.received_through THEN 1 ELSE 0 END;
                is_moved := taken = 0 AND NOT dead AND received > max_receives;
                IF is_moved THEN
                    received := received - 1;
                    EXIT WHEN NOT {schema}.queue_move_to_dead(key, owner, number, received, now);
                ELSE
                    IF taken = 0 THEN
                        new_head := number;
                        new_receives := received;
                    END IF;
                    taken := taken + 1;
                    last := number;
                    received := received + earlier;
                END IF;
                RETURN NEXT;
            END LOOP;
            IF taken = 0 THEN
                PERFORM {schema}.queue_release(dead, key, now);
            ELSE
                UPDATE {schema}.queue_keys SET leased_until = now + visibility_ms, token = lease, head = new_head,
                    receives = new_receives, received_through = greatest(received_through, last)
                WHERE group_id = key AND is_dead = dead;
            END IF;
            share := share - taken;
            wanted := wanted - taken;
        END LOOP;
    END LOOP;
END $$;

-- For each receipt, deletes the message if `hidden_ms` is null, ends the lease if it is 0, and otherwise extends the lease.
-- Deleting the last message of a lease also ends it. `is_available` reports that the key can be received again.
CREATE FUNCTION {schema}.queue_update(
    dead boolean, groups text[], sequences bigint[], tokens bigint[], last_flags boolean[], hidden_ms bigint[]
) RETURNS TABLE (n bigint, is_done boolean, is_available boolean) LANGUAGE plpgsql AS $$
DECLARE
    now bigint := {schema}.queue_begin();
    receipt record;
    entry {schema}.queue_keys;
    tenants text[] := '{}';
BEGIN
    FOR receipt IN
        SELECT * FROM unnest(groups, sequences, tokens, last_flags, hidden_ms) WITH ORDINALITY
            input (key, number, token, is_last, hidden, n)
        ORDER BY input.key COLLATE "C", input.n
    LOOP
        n := receipt.n;
        is_available := false;
        SELECT * INTO entry FROM {schema}.queue_keys WHERE group_id = receipt.key AND is_dead = dead FOR UPDATE;
        is_done := coalesce(entry.token = receipt.token AND entry.leased_until > now, false);
        IF NOT is_done THEN
            -- A release or the deletion of the last message may be repeated after it has ended the lease.
            is_done := CASE WHEN receipt.hidden IS NOT NULL THEN receipt.hidden = 0 ELSE receipt.is_last AND NOT EXISTS (
                SELECT FROM {schema}.queue_messages
                WHERE group_id = receipt.key AND is_dead IN (dead, true) AND sequence = receipt.number
            ) END;
        ELSIF receipt.hidden > 0 THEN
            UPDATE {schema}.queue_keys SET leased_until = now + receipt.hidden
            WHERE group_id = receipt.key AND is_dead = dead;
        ELSE
            IF receipt.hidden IS NULL THEN
                DELETE FROM {schema}.queue_messages
                WHERE group_id = receipt.key AND is_dead = dead AND sequence = receipt.number;
                IF FOUND THEN
                    tenants := tenants || entry.tenant;
                END IF;
            END IF;
            IF receipt.hidden = 0 OR receipt.is_last THEN
                is_available := {schema}.queue_release(dead, receipt.key, now);
            END IF;
        END IF;
        RETURN NEXT;
    END LOOP;
    PERFORM {schema}.queue_count(dead, tenants, -1);
END $$;

-- Returns the depths and the ages of the oldest messages. Only the messages in flight are counted one by one.
CREATE FUNCTION {schema}.queue_state(
    OUT now bigint, OUT tenants text[], OUT depths bigint[], OUT in_flight bigint, OUT oldest_ms bigint,
    OUT dead_letters bigint, OUT oldest_dead_ms bigint
) LANGUAGE plpgsql STABLE AS $$
BEGIN
    now := {schema}.queue_now();
    SELECT coalesce(array_agg(tenant) FILTER (WHERE NOT is_dead), '{}'),
        coalesce(array_agg(depth) FILTER (WHERE NOT is_dead), '{}'), coalesce(sum(depth) FILTER (WHERE is_dead), 0)
    INTO tenants, depths, dead_letters
    FROM (SELECT is_dead, tenant, sum(messages) AS depth FROM {schema}.queue_counts GROUP BY 1, 2) totals WHERE depth > 0;
    SELECT coalesce(sum((
        SELECT count(*) FROM {schema}.queue_messages
        WHERE group_id = leased.group_id AND is_dead = leased.is_dead AND sequence <= leased.received_through
    )) FILTER (WHERE NOT is_dead), 0)
    INTO in_flight FROM {schema}.queue_keys leased WHERE leased_until > now;
    oldest_ms := greatest(0, now - (
        SELECT queued_at FROM {schema}.queue_messages WHERE NOT is_dead AND queued_at > 0 ORDER BY 1 LIMIT 1
    ));
    oldest_dead_ms := greatest(0, now - (
        SELECT queued_at FROM {schema}.queue_messages WHERE is_dead AND queued_at > 0 ORDER BY 1 LIMIT 1
    ));
END $$;

-- Adds the missing keys of the oldest messages. A worker removes a key as empty if a restore loads it before its messages.
CREATE FUNCTION {schema}.queue_restore_keys(now bigint) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    orphan record;
BEGIN
    FOR orphan IN
        SELECT * FROM ((
            SELECT group_id, is_dead, tenant FROM {schema}.queue_messages
            WHERE NOT is_dead AND queued_at > 0 ORDER BY queued_at LIMIT 250
        ) UNION ALL (
            SELECT group_id, is_dead, tenant FROM {schema}.queue_messages
            WHERE is_dead AND queued_at > 0 ORDER BY queued_at LIMIT 250
        )) oldest
        WHERE NOT EXISTS (
            SELECT FROM {schema}.queue_keys WHERE group_id = oldest.group_id AND is_dead = oldest.is_dead OFFSET 0
        )
    LOOP
        CONTINUE WHEN NOT pg_try_advisory_xact_lock(1752133489, hashtext(orphan.group_id));
        INSERT INTO {schema}.queue_keys (group_id, is_dead, tenant, waiting_since)
        SELECT orphan.group_id, orphan.is_dead, orphan.tenant, now
        WHERE NOT EXISTS (SELECT FROM {schema}.queue_keys WHERE group_id = orphan.group_id AND is_dead = orphan.is_dead);
    END LOOP;
END $$;

-- Deletes up to 250 expired messages of each queue, and returns their numbers by tenant. Also deletes expired
-- deduplication ids and merges the counts. A row without a tenant means that the function should be called again.
-- The earlier of the two clocks applies, so that one wrong clock cannot empty the queue.
CREATE FUNCTION {schema}.queue_maintain(caller_now bigint, retention_ms bigint, dead_retention_ms bigint)
RETURNS TABLE (dead boolean, owner text, expired bigint) LANGUAGE plpgsql AS $$
DECLARE
    now bigint := least({schema}.queue_begin(), caller_now);
    rows tid[];
    keys text[];
    owners text[];
    key text;
    deleted bigint;
    has_more boolean := false;
BEGIN
    IF NOT pg_try_advisory_xact_lock(1752133490, hashtext('{schema}')) THEN
        RETURN;
    END IF;
    FOREACH dead IN ARRAY ARRAY[false, true] LOOP
        rows := CASE WHEN dead THEN ARRAY(
            SELECT ctid FROM {schema}.queue_messages WHERE is_dead AND queued_at BETWEEN 1 AND now - dead_retention_ms
            ORDER BY queued_at LIMIT 250 FOR UPDATE SKIP LOCKED
        ) ELSE ARRAY(
            SELECT ctid FROM {schema}.queue_messages WHERE NOT is_dead AND queued_at BETWEEN 1 AND now - retention_ms
            ORDER BY queued_at LIMIT 250 FOR UPDATE SKIP LOCKED
        ) END;
        CONTINUE WHEN cardinality(rows) = 0;
        has_more := true;
        WITH removed AS (DELETE FROM {schema}.queue_messages WHERE ctid = ANY (rows) RETURNING group_id, tenant)
        SELECT array_agg(DISTINCT group_id), array_agg(tenant) INTO keys, owners FROM removed;
        FOREACH key IN ARRAY keys LOOP
            IF (SELECT leased_until IS NULL FROM {schema}.queue_keys WHERE group_id = key AND is_dead = dead
                FOR UPDATE SKIP LOCKED)
            THEN
                PERFORM {schema}.queue_release(dead, key, now);
            END IF;
        END LOOP;
        PERFORM {schema}.queue_count(dead, owners, -1);
        RETURN QUERY SELECT dead, name, count(*) FROM unnest(owners) name GROUP BY name;
    END LOOP;
    PERFORM {schema}.queue_restore_keys(now);

    DELETE FROM {schema}.queue_sent WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM {schema}.queue_sent WHERE expires_at <= now ORDER BY expires_at LIMIT 5000 FOR UPDATE SKIP LOCKED
    ));
    GET DIAGNOSTICS deleted = ROW_COUNT;

    -- If an operator has emptied the table by hand, the counts would otherwise cause a 429 for ever.
    INSERT INTO {schema}.queue_counts AS counts (backend, is_dead, tenant, messages)
    SELECT pg_backend_pid(), is_dead, tenant, -sum(messages) FROM {schema}.queue_counts
    WHERE NOT EXISTS (SELECT FROM {schema}.queue_messages) GROUP BY is_dead, tenant HAVING sum(messages) <> 0
    ON CONFLICT (backend, is_dead, tenant) DO UPDATE SET messages = counts.messages + excluded.messages;
    IF EXISTS (SELECT FROM {schema}.queue_counts WHERE backend > 0) THEN
        WITH merged AS (
            DELETE FROM {schema}.queue_counts
            WHERE ctid = ANY (ARRAY(SELECT ctid FROM {schema}.queue_counts FOR UPDATE SKIP LOCKED)) RETURNING *
        )
        INSERT INTO {schema}.queue_counts (backend, is_dead, tenant, messages)
        SELECT 0, is_dead, tenant, sum(messages) FROM merged GROUP BY is_dead, tenant HAVING sum(messages) <> 0;
    END IF;
    IF has_more OR deleted = 5000 THEN
        RETURN QUERY SELECT NULL::boolean, NULL::text, 0::bigint;
    END IF;
END $$;

DO $$
DECLARE
    name text;
BEGIN
    -- A queue is empty at one time and deep at another, so its plans must not depend on statistics.
    FOREACH name IN ARRAY ARRAY['send', 'accept', 'receive', 'update', 'state', 'maintain'] LOOP
        EXECUTE 'ALTER FUNCTION {schema}.queue_' || name || ' SET plan_cache_mode = force_generic_plan SET jit = off '
            'SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off '
            'SET enable_sort = off SET enable_material = off';
    END LOOP;
    FOREACH name IN ARRAY ARRAY['messages', 'keys', 'counts', 'sent'] LOOP
        EXECUTE 'ALTER TABLE {schema}.queue_' || name || ' SET (autovacuum_vacuum_scale_factor = 0, '
            'autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0, vacuum_index_cleanup = on)';
    END LOOP;
    IF EXISTS (SELECT FROM pg_settings WHERE pg_settings.name = 'default_toast_compression' AND 'lz4' = ANY (enumvals)) THEN
        EXECUTE 'ALTER TABLE {schema}.queue_messages ALTER content SET COMPRESSION lz4';
    END IF;
END $$;
