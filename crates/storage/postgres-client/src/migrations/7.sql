-- Lets `queue_receive` and `queue_update` handle all keys of a call in a few statements. Their parameters and results are
-- unchanged, so workers can use either version.
--
-- Rows are changed by `ctid`, because a join on other columns could be planned as a scan of the whole table. A key's row is
-- locked first, which keeps its `ctid` valid and its messages in place. Once the row has been updated or deleted, that
-- `ctid` matches nothing, so later statements skip the key.

-- Returns how often a message has been received. A worker attempts only the first message of a lease, so the receives of
-- those behind it count once.
CREATE FUNCTION {schema}.queue_past_receives(number bigint, head bigint, receives integer, received_through bigint)
RETURNS integer LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN number = head THEN receives WHEN number <= received_through THEN 1 ELSE 0 END
$$;

-- Moves up to `wanted` messages that have had all their receives from the front of a locked key to the dead-letter queue.
-- Releases the key unless its first message can then be received.
CREATE FUNCTION {schema}.queue_move_exhausted(row_id tid, wanted integer, max_receives bigint, now bigint)
RETURNS TABLE (key text, number bigint, received integer) LANGUAGE plpgsql AS $$
DECLARE
    entry {schema}.queue_keys;
BEGIN
    SELECT * INTO entry FROM {schema}.queue_keys WHERE ctid = row_id;
    key := entry.group_id;
    FOR number IN
        SELECT sequence FROM {schema}.queue_messages WHERE group_id = key AND is_dead = false ORDER BY sequence LIMIT wanted
    LOOP
        received := {schema}.queue_past_receives(number, entry.head, entry.receives, entry.received_through);
        IF received < max_receives THEN
            RETURN;
        END IF;
        EXIT WHEN NOT {schema}.queue_move_to_dead(key, entry.tenant, number, received, now);
        RETURN NEXT;
    END LOOP;
    PERFORM {schema}.queue_release(false, key, now);
END $$;

-- Leases keys, and returns up to `wanted` of their messages. The tenants get equal shares, and so do the keys of a tenant.
-- A key gives at most 10, so that a few busy keys cannot fill a worker, and does not pass on the rest of its share.
-- A row with `is_moved` reports a new dead letter instead. Content above 8 KiB is null, and must be read separately.
CREATE OR REPLACE FUNCTION {schema}.queue_receive(
    dead boolean, wanted integer, first_tenant text, skipped text[], visibility_ms bigint, max_receives bigint, lease bigint
) RETURNS TABLE (owner text, key text, number bigint, received integer, is_moved boolean, crc bigint, stored bytea)
LANGUAGE plpgsql AS $$
DECLARE
    now bigint := {schema}.queue_begin();
    tenants text[];
    share integer;
    locked tid[];
    often_received tid[];
    taken integer;
BEGIN
    UPDATE {schema}.queue_keys SET leased_until = NULL, token = NULL WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM {schema}.queue_keys WHERE leased_until <= now LIMIT 100 FOR UPDATE SKIP LOCKED
    ));
    tenants := {schema}.queue_tenants(dead, wanted, first_tenant, skipped);
    FOR t IN 1 .. cardinality(tenants) LOOP
        owner := tenants[t];
        share := wanted / (cardinality(tenants) - t + 1);
        SELECT array_agg(ctid), array_agg(ctid) FILTER (WHERE NOT dead AND greatest(receives, 1) >= max_receives)
        INTO locked, often_received FROM (
            SELECT ctid, receives FROM {schema}.queue_keys WHERE is_dead = dead AND leased_until IS NULL AND tenant = owner
            ORDER BY waiting_since LIMIT share FOR UPDATE SKIP LOCKED
        ) waiting;
        CONTINUE WHEN locked IS NULL;
        IF often_received IS NOT NULL THEN
            RETURN QUERY
            SELECT owner, moved.*, true, NULL::bigint, NULL::bytea
            FROM unnest(often_received) row_id,
                {schema}.queue_move_exhausted(row_id, share / cardinality(locked), max_receives, now) moved;
        END IF;
        RETURN QUERY
        WITH messages AS (
            SELECT k, row_id, group_id, sequence, checksum, content,
                1 + earlier_receives + {schema}.queue_past_receives(sequence, head, receives, received_through) AS receives
            FROM unnest(locked) WITH ORDINALITY input (row_id, k) JOIN {schema}.queue_keys entry ON entry.ctid = row_id,
            LATERAL (
                SELECT sequence, earlier_receives, checksum, CASE WHEN octet_length(content) <= 8192 THEN content END content
                FROM {schema}.queue_messages WHERE group_id = entry.group_id AND is_dead = dead
                ORDER BY sequence LIMIT least(10, (share + k - 1) / cardinality(locked))
            ) message
        ), leased AS (
            UPDATE {schema}.queue_keys SET leased_until = now + visibility_ms, token = lease, head = first,
                receives = 1 + {schema}.queue_past_receives(first, head, receives, received_through),
                received_through = greatest(received_through, last)
            FROM (SELECT row_id, min(sequence) AS first, max(sequence) AS last FROM messages GROUP BY row_id) ranges
            WHERE ctid = row_id
        )
        SELECT owner, group_id, sequence, receives, false, checksum, content FROM messages ORDER BY k, sequence;
        GET DIAGNOSTICS taken = ROW_COUNT;
        wanted := wanted - taken;
        -- The rows that are still unchanged belong to keys without messages.
        PERFORM {schema}.queue_release(dead, group_id, now) FROM {schema}.queue_keys WHERE ctid = ANY (locked);
    END LOOP;
END $$;

-- For each receipt, deletes the message if `hidden_ms` is null, ends the lease if it is 0, and otherwise extends the lease.
-- Deleting the last message of a lease also ends it. `is_available` reports that the key can be received again.
-- The receipts come from concurrent calls, so any order is valid. Deletions apply first, and an ended lease is not extended.
CREATE OR REPLACE FUNCTION {schema}.queue_update(
    dead boolean, groups text[], sequences bigint[], tokens bigint[], last_flags boolean[], hidden_ms bigint[]
) RETURNS TABLE (n bigint, is_done boolean, is_available boolean) LANGUAGE plpgsql AS $$
DECLARE
    now bigint := {schema}.queue_begin();
    -- For each receipt, its key's row if the lease is still held.
    held tid[];
    ended tid[];
    emptied tid[];
    tenants text[];
    released text[];
BEGIN
    -- Locking the keys in sorted order prevents deadlocks.
    SELECT array_agg(row_id ORDER BY i), array_agg(row_id) FILTER (WHERE row_id IS NOT NULL AND coalesce(hidden = 0, is_last))
    INTO held, ended FROM (
        SELECT * FROM unnest(groups, tokens, last_flags, hidden_ms) WITH ORDINALITY input (key, lease, is_last, hidden, i)
        ORDER BY key COLLATE "C"
    ) receipt LEFT JOIN LATERAL (
        SELECT CASE WHEN token = lease AND leased_until > now THEN ctid END AS row_id
        FROM {schema}.queue_keys WHERE group_id = key AND is_dead = dead FOR UPDATE
    ) entry ON true;

    WITH deleted AS (
        DELETE FROM {schema}.queue_messages WHERE ctid = ANY (ARRAY(
            SELECT (SELECT ctid FROM {schema}.queue_messages WHERE group_id = key AND is_dead = dead AND sequence = number)
            FROM unnest(groups, sequences, hidden_ms, held) input (key, number, hidden, row_id)
            WHERE hidden IS NULL AND row_id IS NOT NULL
        ))
        RETURNING tenant
    )
    SELECT array_agg(tenant) INTO tenants FROM deleted;
    IF tenants IS NOT NULL THEN
        PERFORM {schema}.queue_count(dead, tenants, -1);
    END IF;

    IF ended IS NOT NULL THEN
        -- Without the lock, a gateway may be adding a message. If it is not, the next receive removes the key.
        emptied := ARRAY(
            SELECT ctid FROM {schema}.queue_keys entry WHERE ctid = ANY (ended) AND CASE
                WHEN EXISTS (SELECT FROM {schema}.queue_messages WHERE group_id = entry.group_id AND is_dead = dead OFFSET 0)
                THEN false ELSE pg_try_advisory_xact_lock(1752133489, hashtext(group_id)) END
        );
        DELETE FROM {schema}.queue_keys entry WHERE ctid = ANY (emptied)
            AND NOT EXISTS (SELECT FROM {schema}.queue_messages WHERE group_id = entry.group_id AND is_dead = dead OFFSET 0);
        WITH updated AS (
            UPDATE {schema}.queue_keys SET leased_until = NULL, token = NULL, waiting_since = now WHERE ctid = ANY (ended)
            RETURNING group_id
        )
        SELECT array_agg(group_id) INTO released FROM updated;
    END IF;
    IF 0 < ANY (hidden_ms) THEN
        UPDATE {schema}.queue_keys SET leased_until = now + longest FROM (
            SELECT row_id, max(hidden) AS longest FROM unnest(held, hidden_ms) input (row_id, hidden)
            WHERE hidden > 0 GROUP BY row_id
        ) extended
        WHERE ctid = row_id;
    END IF;

    -- A release or the deletion of the last message may be repeated after it has ended the lease.
    RETURN QUERY
    SELECT i, CASE WHEN row_id IS NOT NULL THEN true WHEN hidden IS NOT NULL THEN hidden = 0 ELSE is_last AND NOT EXISTS (
            SELECT FROM {schema}.queue_messages WHERE group_id = key AND is_dead IN (dead, true) AND sequence = number OFFSET 0
        ) END,
        coalesce(key = ANY (released), false)
    FROM unnest(groups, sequences, last_flags, hidden_ms, held) WITH ORDINALITY input (key, number, is_last, hidden, row_id, i);
END $$;

-- Replacing a function has removed the settings that make its plans independent of statistics.
DO $$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY ARRAY['receive', 'update'] LOOP
        EXECUTE 'ALTER FUNCTION {schema}.queue_' || name || ' SET plan_cache_mode = force_generic_plan SET jit = off '
            'SET enable_seqscan = off SET enable_bitmapscan = off SET enable_hashjoin = off SET enable_mergejoin = off '
            'SET enable_sort = off SET enable_material = off';
    END LOOP;
END $$;
