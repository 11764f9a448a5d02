--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: hookgate; Type: SCHEMA; Schema: -; Owner: -
--

CREATE SCHEMA hookgate;


--
-- Name: hookgate_control; Type: SCHEMA; Schema: -; Owner: -
--

CREATE SCHEMA hookgate_control;


--
-- Name: hookgate_history; Type: SCHEMA; Schema: -; Owner: -
--

CREATE SCHEMA hookgate_history;


--
-- Name: body_json(bytea); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.body_json(body bytea) RETURNS jsonb
    LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE
    AS $_$
DECLARE
    document text;
BEGIN
    IF substring(body FOR 3) = decode('efbbbf', 'hex') THEN
        body := substring(body FROM 4);
    END IF;
    document := convert_from(body, 'UTF8');
    IF document ~* $e$\\u(0000|d[89a-f])$e$ THEN
        -- Rewrite escaped backslashes first, so that every remaining backslash starts an escape.
        document := replace(replace(document, $e$\\$e$, $e$\u005c$e$), $e$\u0000$e$, $e$\ufffd$e$);
        -- Mark the valid pairs with U+0001, which JSON text cannot contain. The remaining surrogates have no partner.
        IF strpos(document, chr(1)) = 0 THEN
            document := regexp_replace(
                document, $e$\\u(d[89ab][0-9a-f]{2})\\u(d[c-f][0-9a-f]{2})$e$, chr(1) || $e$\1$e$ || chr(1) || $e$\2$e$, 'gi'
            );
            document := regexp_replace(document, $e$\\ud[89a-f][0-9a-f]{2}$e$, $e$\\ufffd$e$, 'gi');
            document := replace(document, chr(1), $e$\u$e$);
        END IF;
    END IF;
    RETURN document::jsonb;
END $_$;


--
-- Name: commit_durably(); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.commit_durably() RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF current_setting('synchronous_commit') = 'off' THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
END $$;


--
-- Name: expect_next(bigint, bigint); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.expect_next(has bigint, comes bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF comes IS NULL THEN
        RAISE 'the event has no version' USING ERRCODE = 'null_value_not_allowed';
    ELSIF comes::numeric - 1 <> coalesce(has, 0) THEN
        RAISE 'version % does not follow version %', comes, coalesce(has, 0) USING ERRCODE = 'HG001';
    END IF;
END $$;


--
-- Name: expect_unchanged(boolean); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.expect_unchanged(is_found boolean) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF is_found IS NOT TRUE THEN
        RAISE 'the row has changed since it was read' USING ERRCODE = 'serialization_failure';
    END IF;
END $$;


--
-- Name: is_first(text, text); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.is_first(its_effect text, its_destination text) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
DECLARE
    is_first boolean;
BEGIN
    INSERT INTO "hookgate".processed_events (effect, destination) VALUES (its_effect, its_destination)
        ON CONFLICT DO NOTHING;
    is_first := FOUND;
    IF NOT is_first THEN
        -- The first commit may not have reached a synchronous standby yet. Only a transaction that writes waits for it.
        UPDATE "hookgate".processed_events SET repeats = repeats + 1
            WHERE effect = its_effect AND destination = its_destination;
    END IF;
    PERFORM "hookgate".commit_durably();
    RETURN is_first;
END $$;


--
-- Name: number_effect(); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.number_effect() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
    earlier integer;
BEGIN
    IF new.effect IS NULL THEN
        new.effect := gen_random_uuid();
        RETURN new;
    END IF;
    INSERT INTO "hookgate".processed_events AS counted (effect, destination) VALUES (new.effect, 'outbox/' || new.destination)
        ON CONFLICT (effect, destination) DO UPDATE SET repeats = counted.repeats + 1 RETURNING repeats INTO earlier;
    IF earlier > 0 THEN
        new.effect := new.effect || '#' || earlier + 1;
    END IF;
    RETURN new;
END $$;


--
-- Name: queue_accept(text[], text[], text[], bigint[], bytea[], bigint, text[], uuid[]); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_accept(ids text[], groups text[], tenants text[], checksums bigint[], contents bytea[], window_ms bigint, encoded_claims text[], closes uuid[]) RETURNS TABLE(now bigint, existing text)
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET enable_material TO 'off'
    AS $$
DECLARE
    parsed "hookgate".claims[] := ARRAY(
        SELECT json_populate_record(NULL::"hookgate".claims, encoded::json) FROM unnest(encoded_claims) encoded
    );
    keys text[] := ARRAY(SELECT key FROM unnest(parsed));
    tokens uuid[] := ARRAY(SELECT token FROM unnest(parsed));
    written uuid[];
BEGIN
    now := "hookgate".queue_begin();
    -- A conflict locks the record even if it is not updated, so the response to a duplicate also waits for the standbys.
    WITH inserted AS (
        INSERT INTO "hookgate".claims AS old_claim (key, version, state, token, lease_until, first_at, accepted_at,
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
    PERFORM "hookgate".queue_send(
        ARRAY(SELECT CASE WHEN token = ANY (written) THEN id END FROM unnest(ids, tokens) input (id, token)),
        groups, tenants, checksums, contents, window_ms, keys
    );
    RETURN QUERY
    SELECT now, CASE WHEN input.token <> ALL (written) THEN
        (SELECT row_to_json(claim)::text FROM "hookgate".claims claim WHERE claim.key = input.key) END
    FROM unnest(keys, tokens) input (key, token);
END $$;


--
-- Name: queue_begin(); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_begin() RETURNS bigint
    LANGUAGE plpgsql
    AS $$
BEGIN
    -- Each statement must see what was committed while the previous one waited for a lock.
    IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
        RAISE EXCEPTION 'the queue needs the isolation level READ COMMITTED';
    END IF;
    PERFORM "hookgate".commit_durably();
    RETURN "hookgate".queue_now();
END $$;


--
-- Name: queue_count(boolean, text[], integer); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_count(dead boolean, tenants text[], change integer) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
    INSERT INTO "hookgate".queue_counts AS counts (backend, is_dead, tenant, messages)
    SELECT pg_backend_pid(), dead, tenant, sum(change) FROM unnest(tenants) tenant GROUP BY tenant
    ON CONFLICT (backend, is_dead, tenant) DO UPDATE SET messages = counts.messages + excluded.messages;
END $$;


--
-- Name: queue_maintain(bigint, bigint, bigint); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_maintain(caller_now bigint, retention_ms bigint, dead_retention_ms bigint) RETURNS TABLE(dead boolean, owner text, expired bigint)
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET enable_material TO 'off'
    AS $$
DECLARE
    now bigint := least("hookgate".queue_begin(), caller_now);
    rows tid[];
    keys text[];
    owners text[];
    key text;
    deleted bigint;
    has_more boolean := false;
BEGIN
    IF NOT pg_try_advisory_xact_lock(1752133490, hashtext('"hookgate"')) THEN
        RETURN;
    END IF;
    FOREACH dead IN ARRAY ARRAY[false, true] LOOP
        rows := CASE WHEN dead THEN ARRAY(
            SELECT ctid FROM "hookgate".queue_messages WHERE is_dead AND queued_at BETWEEN 1 AND now - dead_retention_ms
            ORDER BY queued_at LIMIT 250 FOR UPDATE SKIP LOCKED
        ) ELSE ARRAY(
            SELECT ctid FROM "hookgate".queue_messages WHERE NOT is_dead AND queued_at BETWEEN 1 AND now - retention_ms
            ORDER BY queued_at LIMIT 250 FOR UPDATE SKIP LOCKED
        ) END;
        CONTINUE WHEN cardinality(rows) = 0;
        has_more := true;
        WITH removed AS (DELETE FROM "hookgate".queue_messages WHERE ctid = ANY (rows) RETURNING group_id, tenant)
        SELECT array_agg(DISTINCT group_id), array_agg(tenant) INTO keys, owners FROM removed;
        FOREACH key IN ARRAY keys LOOP
            IF (SELECT leased_until IS NULL FROM "hookgate".queue_keys WHERE group_id = key AND is_dead = dead
                FOR UPDATE SKIP LOCKED)
            THEN
                PERFORM "hookgate".queue_release(dead, key, now);
            END IF;
        END LOOP;
        PERFORM "hookgate".queue_count(dead, owners, -1);
        RETURN QUERY SELECT dead, name, count(*) FROM unnest(owners) name GROUP BY name;
    END LOOP;
    PERFORM "hookgate".queue_restore_keys(now);

    DELETE FROM "hookgate".queue_sent WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM "hookgate".queue_sent WHERE expires_at <= now ORDER BY expires_at LIMIT 5000 FOR UPDATE SKIP LOCKED
    ));
    GET DIAGNOSTICS deleted = ROW_COUNT;

    -- If an operator has emptied the table by hand, the counts would otherwise cause a 429 for ever.
    INSERT INTO "hookgate".queue_counts AS counts (backend, is_dead, tenant, messages)
    SELECT pg_backend_pid(), is_dead, tenant, -sum(messages) FROM "hookgate".queue_counts
    WHERE NOT EXISTS (SELECT FROM "hookgate".queue_messages) GROUP BY is_dead, tenant HAVING sum(messages) <> 0
    ON CONFLICT (backend, is_dead, tenant) DO UPDATE SET messages = counts.messages + excluded.messages;
    IF EXISTS (SELECT FROM "hookgate".queue_counts WHERE backend > 0) THEN
        WITH merged AS (
            DELETE FROM "hookgate".queue_counts
            WHERE ctid = ANY (ARRAY(SELECT ctid FROM "hookgate".queue_counts FOR UPDATE SKIP LOCKED)) RETURNING *
        )
        INSERT INTO "hookgate".queue_counts (backend, is_dead, tenant, messages)
        SELECT 0, is_dead, tenant, sum(messages) FROM merged GROUP BY is_dead, tenant HAVING sum(messages) <> 0;
    END IF;
    IF has_more OR deleted = 5000 THEN
        RETURN QUERY SELECT NULL::boolean, NULL::text, 0::bigint;
    END IF;
END $$;


--
-- Name: queue_move_exhausted(tid, integer, bigint, bigint); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_move_exhausted(row_id tid, wanted integer, max_receives bigint, now bigint) RETURNS TABLE(key text, number bigint, received integer)
    LANGUAGE plpgsql
    AS $$
DECLARE
    entry "hookgate".queue_keys;
BEGIN
    SELECT * INTO entry FROM "hookgate".queue_keys WHERE ctid = row_id;
    key := entry.group_id;
    FOR number IN
        SELECT sequence FROM "hookgate".queue_messages WHERE group_id = key AND is_dead = false ORDER BY sequence LIMIT wanted
    LOOP
        received := "hookgate".queue_past_receives(number, entry.head, entry.receives, entry.received_through);
        IF received < max_receives THEN
            RETURN;
        END IF;
        EXIT WHEN NOT "hookgate".queue_move_to_dead(key, entry.tenant, number, received, now);
        RETURN NEXT;
    END LOOP;
    PERFORM "hookgate".queue_release(false, key, now);
END $$;


--
-- Name: queue_move_to_dead(text, text, bigint, integer, bigint); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_move_to_dead(key text, owner text, moved bigint, received integer, now bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    IF NOT pg_try_advisory_xact_lock(1752133489, hashtext(key)) THEN
        RETURN false;
    END IF;
    UPDATE "hookgate".queue_messages SET is_dead = true, queued_at = now, earlier_receives = received
    WHERE group_id = key AND is_dead = false AND sequence = moved;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    INSERT INTO "hookgate".queue_keys (group_id, is_dead, tenant, waiting_since) SELECT key, true, owner, now
    WHERE NOT EXISTS (SELECT FROM "hookgate".queue_keys WHERE group_id = key AND is_dead);
    PERFORM "hookgate".queue_count(false, ARRAY[owner], -1), "hookgate".queue_count(true, ARRAY[owner], 1);
    RETURN true;
END $$;


--
-- Name: queue_next_sequence(); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_next_sequence() RETURNS bigint
    LANGUAGE plpgsql SECURITY DEFINER
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
    clock bigint := "hookgate".queue_now() * 1000;
    first bigint := nextval('"hookgate".queue_sequence');
BEGIN
    IF first < clock - 1000000 THEN
        PERFORM pg_advisory_xact_lock(1752133483, 1);
        first := nextval('"hookgate".queue_sequence');
        IF first < clock - 1000000 THEN
            first := setval('"hookgate".queue_sequence', clock);
        END IF;
    END IF;
    RETURN first;
END $$;


--
-- Name: queue_now(); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_now() RETURNS bigint
    LANGUAGE sql
    AS $$
    SELECT floor(date_part('epoch', clock_timestamp()) * 1000)::bigint
$$;


--
-- Name: queue_past_receives(bigint, bigint, integer, bigint); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_past_receives(number bigint, head bigint, receives integer, received_through bigint) RETURNS integer
    LANGUAGE sql IMMUTABLE
    AS $$
    SELECT CASE WHEN number = head THEN receives WHEN number <= received_through THEN 1 ELSE 0 END
$$;


--
-- Name: queue_receive(boolean, integer, text, text[], bigint, bigint, bigint); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_receive(dead boolean, wanted integer, first_tenant text, skipped text[], visibility_ms bigint, max_receives bigint, lease bigint) RETURNS TABLE(owner text, key text, number bigint, received integer, is_moved boolean, crc bigint, stored bytea)
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET enable_material TO 'off'
    AS $$
DECLARE
    now bigint := "hookgate".queue_begin();
    tenants text[];
    share integer;
    locked tid[];
    often_received tid[];
    taken integer;
BEGIN
    UPDATE "hookgate".queue_keys SET leased_until = NULL, token = NULL WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM "hookgate".queue_keys WHERE leased_until <= now LIMIT 100 FOR UPDATE SKIP LOCKED
    ));
    tenants := "hookgate".queue_tenants(dead, wanted, first_tenant, skipped);
    FOR t IN 1 .. cardinality(tenants) LOOP
        owner := tenants[t];
        share := wanted / (cardinality(tenants) - t + 1);
        SELECT array_agg(ctid), array_agg(ctid) FILTER (WHERE NOT dead AND greatest(receives, 1) >= max_receives)
        INTO locked, often_received FROM (
            SELECT ctid, receives FROM "hookgate".queue_keys WHERE is_dead = dead AND leased_until IS NULL AND tenant = owner
            ORDER BY waiting_since LIMIT share FOR UPDATE SKIP LOCKED
        ) waiting;
        CONTINUE WHEN locked IS NULL;
        IF often_received IS NOT NULL THEN
            RETURN QUERY
            SELECT owner, moved.*, true, NULL::bigint, NULL::bytea
            FROM unnest(often_received) row_id,
                "hookgate".queue_move_exhausted(row_id, share / cardinality(locked), max_receives, now) moved;
        END IF;
        RETURN QUERY
        WITH messages AS (
            SELECT k, row_id, group_id, sequence, checksum, content,
                1 + earlier_receives + "hookgate".queue_past_receives(sequence, head, receives, received_through) AS receives
            FROM unnest(locked) WITH ORDINALITY input (row_id, k) JOIN "hookgate".queue_keys entry ON entry.ctid = row_id,
            LATERAL (
                SELECT sequence, earlier_receives, checksum, CASE WHEN octet_length(content) <= 8192 THEN content END content
                FROM "hookgate".queue_messages WHERE group_id = entry.group_id AND is_dead = dead
                ORDER BY sequence LIMIT least(10, (share + k - 1) / cardinality(locked))
            ) message
        ), leased AS (
            UPDATE "hookgate".queue_keys SET leased_until = now + visibility_ms, token = lease, head = first,
                receives = 1 + "hookgate".queue_past_receives(first, head, receives, received_through),
                received_through = greatest(received_through, last)
            FROM (SELECT row_id, min(sequence) AS first, max(sequence) AS last FROM messages GROUP BY row_id) ranges
            WHERE ctid = row_id
        )
        SELECT owner, group_id, sequence, receives, false, checksum, content FROM messages ORDER BY k, sequence;
        GET DIAGNOSTICS taken = ROW_COUNT;
        wanted := wanted - taken;
        -- The rows that are still unchanged belong to keys without messages.
        PERFORM "hookgate".queue_release(dead, group_id, now) FROM "hookgate".queue_keys WHERE ctid = ANY (locked);
    END LOOP;
END $$;


--
-- Name: queue_release(boolean, text, bigint); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_release(dead boolean, key text, now bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
    PERFORM FROM "hookgate".queue_messages WHERE group_id = key AND is_dead = dead LIMIT 1;
    -- Without the lock, a gateway may be adding a message. If it is not, the next receive removes the key.
    IF NOT FOUND AND pg_try_advisory_xact_lock(1752133489, hashtext(key)) THEN
        DELETE FROM "hookgate".queue_keys WHERE group_id = key AND is_dead = dead
            AND NOT EXISTS (SELECT FROM "hookgate".queue_messages WHERE group_id = key AND is_dead = dead);
        IF FOUND THEN
            RETURN false;
        END IF;
    END IF;
    UPDATE "hookgate".queue_keys SET leased_until = NULL, token = NULL, waiting_since = now
    WHERE group_id = key AND is_dead = dead;
    RETURN true;
END $$;


--
-- Name: queue_restore_keys(bigint); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_restore_keys(now bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
DECLARE
    orphan record;
BEGIN
    FOR orphan IN
        SELECT * FROM ((
            SELECT group_id, is_dead, tenant FROM "hookgate".queue_messages
            WHERE NOT is_dead AND queued_at > 0 ORDER BY queued_at LIMIT 250
        ) UNION ALL (
            SELECT group_id, is_dead, tenant FROM "hookgate".queue_messages
            WHERE is_dead AND queued_at > 0 ORDER BY queued_at LIMIT 250
        )) oldest
        WHERE NOT EXISTS (
            SELECT FROM "hookgate".queue_keys WHERE group_id = oldest.group_id AND is_dead = oldest.is_dead OFFSET 0
        )
    LOOP
        CONTINUE WHEN NOT pg_try_advisory_xact_lock(1752133489, hashtext(orphan.group_id));
        INSERT INTO "hookgate".queue_keys (group_id, is_dead, tenant, waiting_since)
        SELECT orphan.group_id, orphan.is_dead, orphan.tenant, now
        WHERE NOT EXISTS (SELECT FROM "hookgate".queue_keys WHERE group_id = orphan.group_id AND is_dead = orphan.is_dead);
    END LOOP;
END $$;


--
-- Name: queue_send(text[], text[], text[], bigint[], bytea[], bigint, text[]); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_send(ids text[], groups text[], tenants text[], checksums bigint[], contents bytea[], window_ms bigint, claim_keys text[]) RETURNS boolean[]
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET enable_material TO 'off'
    AS $$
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
    now := "hookgate".queue_begin();
    -- Locking the record of an earlier copy makes this commit wait for the standbys, even if that copy's commit did not.
    stored := ARRAY(
        SELECT input.id IS NOT NULL AND array_position(ids, input.id) = n
            AND NOT EXISTS (
                SELECT FROM (SELECT expires_at FROM "hookgate".queue_sent WHERE id = input.id FOR KEY SHARE) sent
                WHERE expires_at > now
            )
            AND (claim_keys IS NOT NULL OR NOT EXISTS (
                SELECT FROM (SELECT accepted_at, generation FROM "hookgate".claims WHERE key = input.id FOR KEY SHARE) claim
                WHERE generation = 0 AND accepted_at > now - window_ms
            ))
        FROM unnest(ids) WITH ORDINALITY input (id, n) ORDER BY n
    );
    IF true <> ALL (stored) THEN
        RETURN stored;
    END IF;
    IF ids IS DISTINCT FROM claim_keys THEN
        INSERT INTO "hookgate".queue_sent (id, expires_at)
        SELECT id, now + window_ms FROM unnest(stored, ids, claim_keys) input (is_stored, id, claim_key)
        WHERE is_stored AND id IS DISTINCT FROM claim_key
        ON CONFLICT (id) DO UPDATE SET expires_at = excluded.expires_at;
    END IF;
    first := "hookgate".queue_next_sequence();
    INSERT INTO "hookgate".queue_messages (group_id, sequence, queued_at, tenant, checksum, content)
    SELECT group_id, first + n - 1, now, tenant, checksum, content
    FROM unnest(stored, groups, tenants, checksums, contents) WITH ORDINALITY
        input (is_stored, group_id, tenant, checksum, content, n)
    WHERE is_stored;
    -- Without OFFSET, the subquery could become a join that reads all keys.
    INSERT INTO "hookgate".queue_keys (group_id, tenant, waiting_since)
    SELECT group_id, min(tenant), now FROM unnest(stored, groups, tenants) input (is_stored, group_id, tenant)
    WHERE is_stored
        AND NOT EXISTS (SELECT FROM "hookgate".queue_keys WHERE group_id = input.group_id AND NOT is_dead OFFSET 0)
    GROUP BY group_id;
    PERFORM "hookgate".queue_count(
        false, ARRAY(SELECT tenant FROM unnest(stored, tenants) input (is_stored, tenant) WHERE is_stored), 1
    );
    RETURN stored;
END $$;


--
-- Name: queue_state(); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_state(OUT now bigint, OUT tenants text[], OUT depths bigint[], OUT in_flight bigint, OUT oldest_ms bigint, OUT dead_letters bigint, OUT oldest_dead_ms bigint) RETURNS record
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET enable_material TO 'off'
    AS $$
BEGIN
    now := "hookgate".queue_now();
    SELECT coalesce(array_agg(tenant) FILTER (WHERE NOT is_dead), '{}'),
        coalesce(array_agg(depth) FILTER (WHERE NOT is_dead), '{}'), coalesce(sum(depth) FILTER (WHERE is_dead), 0)
    INTO tenants, depths, dead_letters
    FROM (SELECT is_dead, tenant, sum(messages) AS depth FROM "hookgate".queue_counts GROUP BY 1, 2) totals WHERE depth > 0;
    SELECT coalesce(sum((
        SELECT count(*) FROM "hookgate".queue_messages
        WHERE group_id = leased.group_id AND is_dead = leased.is_dead AND sequence <= leased.received_through
    )) FILTER (WHERE NOT is_dead), 0)
    INTO in_flight FROM "hookgate".queue_keys leased WHERE leased_until > now;
    oldest_ms := greatest(0, now - (
        SELECT queued_at FROM "hookgate".queue_messages WHERE NOT is_dead AND queued_at > 0 ORDER BY 1 LIMIT 1
    ));
    oldest_dead_ms := greatest(0, now - (
        SELECT queued_at FROM "hookgate".queue_messages WHERE is_dead AND queued_at > 0 ORDER BY 1 LIMIT 1
    ));
END $$;


--
-- Name: queue_tenants(boolean, integer, text, text[]); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_tenants(dead boolean, wanted integer, first text, skipped text[]) RETURNS text[]
    LANGUAGE plpgsql
    AS $$
DECLARE
    tenants text[] := '{}';
    lowest text := first;
    has_wrapped boolean := false;
    name text;
BEGIN
    WHILE cardinality(tenants) < wanted LOOP
        SELECT tenant INTO name FROM "hookgate".queue_keys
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


--
-- Name: queue_update(boolean, text[], bigint[], bigint[], boolean[], bigint[]); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.queue_update(dead boolean, groups text[], sequences bigint[], tokens bigint[], last_flags boolean[], hidden_ms bigint[]) RETURNS TABLE(n bigint, is_done boolean, is_available boolean)
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET jit TO 'off'
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    SET enable_sort TO 'off'
    SET enable_material TO 'off'
    AS $$
DECLARE
    now bigint := "hookgate".queue_begin();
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
        FROM "hookgate".queue_keys WHERE group_id = key AND is_dead = dead FOR UPDATE
    ) entry ON true;

    WITH deleted AS (
        DELETE FROM "hookgate".queue_messages WHERE ctid = ANY (ARRAY(
            SELECT (SELECT ctid FROM "hookgate".queue_messages WHERE group_id = key AND is_dead = dead AND sequence = number)
            FROM unnest(groups, sequences, hidden_ms, held) input (key, number, hidden, row_id)
            WHERE hidden IS NULL AND row_id IS NOT NULL
        ))
        RETURNING tenant
    )
    SELECT array_agg(tenant) INTO tenants FROM deleted;
    IF tenants IS NOT NULL THEN
        PERFORM "hookgate".queue_count(dead, tenants, -1);
    END IF;

    IF ended IS NOT NULL THEN
        -- Without the lock, a gateway may be adding a message. If it is not, the next receive removes the key.
        emptied := ARRAY(
            SELECT ctid FROM "hookgate".queue_keys entry WHERE ctid = ANY (ended) AND CASE
                WHEN EXISTS (SELECT FROM "hookgate".queue_messages WHERE group_id = entry.group_id AND is_dead = dead OFFSET 0)
                THEN false ELSE pg_try_advisory_xact_lock(1752133489, hashtext(group_id)) END
        );
        DELETE FROM "hookgate".queue_keys entry WHERE ctid = ANY (emptied)
            AND NOT EXISTS (SELECT FROM "hookgate".queue_messages WHERE group_id = entry.group_id AND is_dead = dead OFFSET 0);
        WITH updated AS (
            UPDATE "hookgate".queue_keys SET leased_until = NULL, token = NULL, waiting_since = now WHERE ctid = ANY (ended)
            RETURNING group_id
        )
        SELECT array_agg(group_id) INTO released FROM updated;
    END IF;
    IF 0 < ANY (hidden_ms) THEN
        UPDATE "hookgate".queue_keys SET leased_until = now + longest FROM (
            SELECT row_id, max(hidden) AS longest FROM unnest(held, hidden_ms) input (row_id, hidden)
            WHERE hidden > 0 GROUP BY row_id
        ) extended
        WHERE ctid = row_id;
    END IF;

    -- A release or the deletion of the last message may be repeated after it has ended the lease.
    RETURN QUERY
    SELECT i, CASE WHEN row_id IS NOT NULL THEN true WHEN hidden IS NOT NULL THEN hidden = 0 ELSE is_last AND NOT EXISTS (
            SELECT FROM "hookgate".queue_messages WHERE group_id = key AND is_dead IN (dead, true) AND sequence = number OFFSET 0
        ) END,
        coalesce(key = ANY (released), false)
    FROM unnest(groups, sequences, last_flags, hidden_ms, held) WITH ORDINALITY input (key, number, is_last, hidden, row_id, i);
END $$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: webhook_events; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.webhook_events (
    "position" bigint NOT NULL,
    destination text NOT NULL,
    effect text NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL,
    source text NOT NULL,
    id text NOT NULL,
    type text NOT NULL,
    "time" timestamp with time zone NOT NULL,
    subject text,
    content_type text,
    traceparent text,
    context jsonb NOT NULL,
    body bytea NOT NULL
);


--
-- Name: take_event(boolean, text, text, text, text, text, text, text, timestamp with time zone, text, text, text, jsonb, bytea); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.take_event(to_inbox boolean, destination text, effect text, key text, tenant text, source text, id text, type text, its_time timestamp with time zone, subject text, content_type text, traceparent text, context jsonb, body bytea) RETURNS SETOF hookgate.webhook_events
    LANGUAGE plpgsql ROWS 1
    AS $$
DECLARE
    event "hookgate".webhook_events := ROW(
        NULL, destination, effect, key, tenant, source, id, type, its_time, subject, content_type, traceparent, context, body
    );
BEGIN
    IF NOT "hookgate".is_first(effect, destination) THEN
        RETURN;
    END IF;
    IF to_inbox THEN
        INSERT INTO "hookgate".webhook_events OVERRIDING USER VALUE VALUES (event.*) RETURNING position INTO event.position;
    END IF;
    RETURN NEXT event;
END $$;


--
-- Name: take_sequence(text, text, bigint, bigint); Type: FUNCTION; Schema: hookgate; Owner: -
--

CREATE FUNCTION hookgate.take_sequence(its_destination text, its_key text, comes bigint, first_sequence bigint) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
DECLARE
    is_next bigint;
BEGIN
    INSERT INTO "hookgate".key_sequences AS latest VALUES (its_destination, its_key, first_sequence)
        ON CONFLICT (destination, key) DO UPDATE SET sequence = latest.sequence + 1 RETURNING sequence INTO is_next;
    IF comes <> is_next THEN
        RAISE 'its sequence is %, and the key goes on with %', comes, is_next USING ERRCODE = 'HG001', HINT = CASE
            WHEN comes < is_next THEN 'another event has had that place: remove this one by `parked skip`'
            ELSE format('if the events before it never come, set the key to %s in key_sequences, and replay it', comes - 1)
        END;
    END IF;
    RETURN true;
END $$;


--
-- Name: backlog_events; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.backlog_events (
    key text NOT NULL COLLATE pg_catalog."C",
    destination text NOT NULL COLLATE pg_catalog."C",
    "position" text NOT NULL COLLATE pg_catalog."C",
    entry bytea NOT NULL
);


--
-- Name: backlog_keys; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.backlog_keys (
    key text NOT NULL COLLATE pg_catalog."C",
    destination text NOT NULL COLLATE pg_catalog."C",
    version bigint NOT NULL,
    due bigint,
    oldest bigint,
    record text NOT NULL
);


--
-- Name: backlog_settings; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.backlog_settings (
    name text NOT NULL COLLATE pg_catalog."C",
    value text NOT NULL
);


--
-- Name: backlog_totals; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.backlog_totals (
    destination text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    events bigint NOT NULL
);


--
-- Name: claims; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.claims (
    token uuid NOT NULL,
    lease_until bigint NOT NULL,
    first_at bigint NOT NULL,
    accepted_at bigint,
    expires_at bigint NOT NULL,
    expiry_hour bigint GENERATED ALWAYS AS ((expires_at / 3600)) STORED,
    generation bigint NOT NULL,
    version integer NOT NULL,
    state text NOT NULL,
    key text NOT NULL COLLATE pg_catalog."C",
    group_id text NOT NULL,
    queue text NOT NULL,
    body_sha256 text NOT NULL,
    response text
)
WITH (fillfactor='70');


--
-- Name: key_sequences; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.key_sequences (
    destination text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    sequence bigint NOT NULL
);


--
-- Name: outbox; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.outbox (
    "position" bigint NOT NULL,
    destination text NOT NULL COLLATE pg_catalog."C",
    key text NOT NULL COLLATE pg_catalog."C",
    effect text NOT NULL,
    type text NOT NULL,
    content_type text DEFAULT 'application/json'::text,
    traceparent text,
    body bytea NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    due_at timestamp with time zone DEFAULT now(),
    leases bigint DEFAULT 0 NOT NULL,
    attempts bigint DEFAULT 0 NOT NULL,
    error text,
    CONSTRAINT body_of_at_most_1_mib CHECK ((octet_length(body) <= 1048576)),
    CONSTRAINT content_type_of_at_most_1024_bytes CHECK ((octet_length(content_type) <= 1024)),
    CONSTRAINT effect_of_1_to_2048_bytes CHECK (((octet_length(effect) >= 1) AND (octet_length(effect) <= 2048))),
    CONSTRAINT key_of_1_to_1024_bytes CHECK (((octet_length(key) >= 1) AND (octet_length(key) <= 1024))),
    CONSTRAINT traceparent_of_at_most_1024_bytes CHECK ((octet_length(traceparent) <= 1024)),
    CONSTRAINT type_of_1_to_1024_bytes CHECK (((octet_length(type) >= 1) AND (octet_length(type) <= 1024)))
);


--
-- Name: outbox_position_seq; Type: SEQUENCE; Schema: hookgate; Owner: -
--

ALTER TABLE hookgate.outbox ALTER COLUMN "position" ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hookgate.outbox_position_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: parked_events; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.parked_events (
    key text NOT NULL COLLATE pg_catalog."C",
    sequence text NOT NULL COLLATE pg_catalog."C",
    effect text NOT NULL,
    acknowledged boolean NOT NULL,
    record json NOT NULL
);


--
-- Name: parked_keys; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.parked_keys (
    key text NOT NULL COLLATE pg_catalog."C",
    is_retried boolean DEFAULT false NOT NULL,
    since bigint NOT NULL,
    rate bigint DEFAULT 0 NOT NULL,
    shares_rate boolean DEFAULT false NOT NULL,
    events bigint DEFAULT 0 NOT NULL,
    taken_by text,
    taken_until bigint
);


--
-- Name: parking_audit; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.parking_audit (
    number bigint NOT NULL,
    record json NOT NULL
);


--
-- Name: parking_audit_number_seq; Type: SEQUENCE; Schema: hookgate; Owner: -
--

ALTER TABLE hookgate.parking_audit ALTER COLUMN number ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hookgate.parking_audit_number_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: parking_progress; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.parking_progress (
    effect text NOT NULL COLLATE pg_catalog."C",
    done text[] NOT NULL
);


--
-- Name: processed_events; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.processed_events (
    effect text NOT NULL COLLATE pg_catalog."C",
    destination text NOT NULL COLLATE pg_catalog."C",
    processed_at timestamp with time zone DEFAULT now() NOT NULL,
    repeats integer DEFAULT 0 NOT NULL
);


--
-- Name: queue_counts; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.queue_counts (
    messages bigint NOT NULL,
    backend integer NOT NULL,
    is_dead boolean NOT NULL,
    tenant text NOT NULL COLLATE pg_catalog."C"
)
WITH (fillfactor='50', autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='1000', autovacuum_vacuum_cost_delay='0', vacuum_index_cleanup='on');


--
-- Name: queue_identity; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.queue_identity (
    id uuid NOT NULL,
    follows_sqs boolean
);


--
-- Name: queue_keys; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.queue_keys (
    waiting_since bigint NOT NULL,
    leased_until bigint,
    token bigint,
    head bigint DEFAULT 0 NOT NULL,
    received_through bigint DEFAULT 0 NOT NULL,
    receives integer DEFAULT 0 NOT NULL,
    is_dead boolean DEFAULT false NOT NULL,
    group_id text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='1000', autovacuum_vacuum_cost_delay='0', vacuum_index_cleanup='on');


--
-- Name: queue_messages; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.queue_messages (
    sequence bigint NOT NULL,
    queued_at bigint NOT NULL,
    checksum bigint NOT NULL,
    earlier_receives integer DEFAULT 0 NOT NULL,
    is_dead boolean DEFAULT false NOT NULL,
    group_id text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    content bytea NOT NULL
)
WITH (toast_tuple_target='8160', autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='1000', autovacuum_vacuum_cost_delay='0', vacuum_index_cleanup='on', toast.autovacuum_vacuum_scale_factor='0', toast.autovacuum_vacuum_threshold='1000');
ALTER TABLE ONLY hookgate.queue_messages ALTER COLUMN content SET COMPRESSION lz4;


--
-- Name: queue_sent; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.queue_sent (
    expires_at bigint NOT NULL,
    id text NOT NULL COLLATE pg_catalog."C"
)
WITH (autovacuum_vacuum_scale_factor='0', autovacuum_vacuum_threshold='1000', autovacuum_vacuum_cost_delay='0', vacuum_index_cleanup='on');


--
-- Name: queue_sequence; Type: SEQUENCE; Schema: hookgate; Owner: -
--

CREATE SEQUENCE hookgate.queue_sequence
    START WITH 1
    INCREMENT BY 64
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;


--
-- Name: schema_versions; Type: TABLE; Schema: hookgate; Owner: -
--

CREATE TABLE hookgate.schema_versions (
    version integer NOT NULL,
    works_from integer NOT NULL,
    applied_at timestamp with time zone DEFAULT now() NOT NULL
);


--
-- Name: webhook_events_position_seq; Type: SEQUENCE; Schema: hookgate; Owner: -
--

ALTER TABLE hookgate.webhook_events ALTER COLUMN "position" ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME hookgate.webhook_events_position_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);


--
-- Name: audit; Type: TABLE; Schema: hookgate_control; Owner: -
--

CREATE TABLE hookgate_control.audit (
    id bigint NOT NULL,
    happened_at bigint NOT NULL,
    token text NOT NULL COLLATE pg_catalog."C",
    token_name text NOT NULL COLLATE pg_catalog."C",
    action text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    object text NOT NULL COLLATE pg_catalog."C",
    fields text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: head; Type: TABLE; Schema: hookgate_control; Owner: -
--

CREATE TABLE hookgate_control.head (
    id bigint NOT NULL,
    version bigint NOT NULL,
    checksum bigint NOT NULL,
    plugins bigint DEFAULT 0 NOT NULL,
    store_id text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    replaces text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C",
    replaces_before bigint DEFAULT 0 NOT NULL,
    parking_ids text DEFAULT ''::text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: plugin_parts; Type: TABLE; Schema: hookgate_control; Owner: -
--

CREATE TABLE hookgate_control.plugin_parts (
    digest text NOT NULL COLLATE pg_catalog."C",
    part bigint NOT NULL,
    content bytea NOT NULL
);


--
-- Name: plugins; Type: TABLE; Schema: hookgate_control; Owner: -
--

CREATE TABLE hookgate_control.plugins (
    digest text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    version text NOT NULL COLLATE pg_catalog."C",
    base text NOT NULL COLLATE pg_catalog."C",
    size bigint NOT NULL,
    uploaded_at bigint NOT NULL,
    activation bigint NOT NULL
);


--
-- Name: schema_versions; Type: TABLE; Schema: hookgate_control; Owner: -
--

CREATE TABLE hookgate_control.schema_versions (
    version bigint NOT NULL,
    works_from bigint NOT NULL
);


--
-- Name: sessions; Type: TABLE; Schema: hookgate_control; Owner: -
--

CREATE TABLE hookgate_control.sessions (
    id text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    expires_at bigint NOT NULL
);


--
-- Name: tenants; Type: TABLE; Schema: hookgate_control; Owner: -
--

CREATE TABLE hookgate_control.tenants (
    name text NOT NULL COLLATE pg_catalog."C",
    version bigint NOT NULL,
    state text NOT NULL COLLATE pg_catalog."C",
    updated_at bigint NOT NULL,
    reserved_until bigint NOT NULL,
    key_id text NOT NULL COLLATE pg_catalog."C",
    document bytea NOT NULL
);


--
-- Name: tokens; Type: TABLE; Schema: hookgate_control; Owner: -
--

CREATE TABLE hookgate_control.tokens (
    id text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    role text NOT NULL COLLATE pg_catalog."C",
    tenant text NOT NULL COLLATE pg_catalog."C",
    created_at bigint NOT NULL,
    expires_at bigint NOT NULL,
    digest bytea NOT NULL
);


--
-- Name: counts; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.counts (
    tenant text NOT NULL COLLATE pg_catalog."C",
    slot bigint NOT NULL,
    measure bigint NOT NULL,
    start bigint NOT NULL,
    total bigint NOT NULL
);


--
-- Name: deliveries_1799214285274; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.deliveries_1799214285274 (
    delivery bytea NOT NULL,
    id_term bigint NOT NULL,
    status bigint NOT NULL,
    tenant text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    rejection bytea NOT NULL
);


--
-- Name: erasures; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.erasures (
    last_key bytea NOT NULL,
    first_key bytea NOT NULL,
    tenant text NOT NULL COLLATE pg_catalog."C",
    erased_at bigint NOT NULL
);


--
-- Name: events_1799214285274; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.events_1799214285274 (
    event bytea NOT NULL,
    id_term bigint NOT NULL,
    queued_at bigint NOT NULL,
    body_bytes bigint NOT NULL,
    tenant text NOT NULL COLLATE pg_catalog."C",
    source text NOT NULL COLLATE pg_catalog."C",
    kind text NOT NULL COLLATE pg_catalog."C",
    id text NOT NULL COLLATE pg_catalog."C",
    provider_id text NOT NULL COLLATE pg_catalog."C",
    subject text NOT NULL COLLATE pg_catalog."C",
    message_group text NOT NULL COLLATE pg_catalog."C",
    effect text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: gaps; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.gaps (
    id bigint NOT NULL,
    first_at bigint NOT NULL,
    last_at bigint NOT NULL,
    lost bigint NOT NULL
);


--
-- Name: health; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.health (
    tenant text NOT NULL COLLATE pg_catalog."C",
    endpoint bigint NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    succeeded_at bigint NOT NULL,
    failed_at bigint NOT NULL,
    cause text NOT NULL COLLATE pg_catalog."C",
    status bigint NOT NULL,
    event bytea NOT NULL,
    is_circuit_open bigint NOT NULL
);


--
-- Name: partitions; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.partitions (
    id bigint NOT NULL,
    start bigint NOT NULL,
    created_at bigint NOT NULL
);


--
-- Name: payloads_1799214285274; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.payloads_1799214285274 (
    event bytea NOT NULL,
    payload bytea NOT NULL
);


--
-- Name: replay_destinations; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.replay_destinations (
    replay bigint NOT NULL,
    destination text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: replay_items; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.replay_items (
    item bytea NOT NULL,
    group_term bigint NOT NULL,
    body_bytes bigint NOT NULL
);


--
-- Name: replay_stops; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.replay_stops (
    stop bytea NOT NULL,
    replay bigint NOT NULL,
    event bytea NOT NULL,
    destination text NOT NULL COLLATE pg_catalog."C"
);


--
-- Name: replays; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.replays (
    id bigint NOT NULL,
    created_at bigint NOT NULL,
    cancelled_at bigint NOT NULL,
    cancelled_by text NOT NULL COLLATE pg_catalog."C",
    finished_at bigint NOT NULL,
    owner bigint NOT NULL,
    renewed_at bigint NOT NULL,
    request bytea NOT NULL,
    progress bytea NOT NULL
);


--
-- Name: schema_versions; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.schema_versions (
    version bigint NOT NULL,
    works_from bigint NOT NULL
);


--
-- Name: states_1799214285274; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.states_1799214285274 (
    event bytea NOT NULL,
    destination text NOT NULL COLLATE pg_catalog."C",
    state text NOT NULL COLLATE pg_catalog."C",
    changed_at bigint NOT NULL
);


--
-- Name: steps_1799214285274; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.steps_1799214285274 (
    event bytea NOT NULL,
    happened_at bigint NOT NULL,
    serial bigint NOT NULL,
    status bigint NOT NULL,
    latency bigint NOT NULL,
    kind text NOT NULL COLLATE pg_catalog."C",
    destination text NOT NULL COLLATE pg_catalog."C",
    detail bytea NOT NULL
);


--
-- Name: terms_1799214285274; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.terms_1799214285274 (
    term bigint NOT NULL,
    event bytea NOT NULL
);


--
-- Data for Name: backlog_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_events VALUES ('hosted.acme_shop.bound', 'hosted/crm', '0000000000000000000000001799214290373576', '\x7b22636865636b73756d223a226663376331666131222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e73686f702e626f756e642d31222c2267726f75705f6964223a22686f737465642e61636d655f73686f702e626f756e64222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c22626f756e642d31225d2c5b2263652d736f75726365222c222f686f737465642f61636d655f73686f70225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3430345a225d2c5b2263652d7375626a656374222c22626f756e64225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239303430342c5c2264656c69766572795c223a5c2230316132653938372d353565342d373265372d613663392d6336376233396462383230395c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c22785a61386c674732756c7068565751643242765a4935354347597a70564a79725f62753872734e64356d455c222c5c2269645c223a5c22626f756e642d315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343238353533312c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c2263652d686f6f6b676174656163636f756e745c222c5c22626f756e645c225d2c5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132305c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733353736222c227265636569766573223a312c22656666656374223a22785a61386c674732756c7068565751643242765a4935354347597a70564a79725f62753872734e64356d45227d2c2261646465645f6174223a313739393231343239303432312c22726f757465223a7b2274656e616e74223a22686f73746564222c22736f75726365223a2261636d655f73686f70222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b22686f737465642f63726d225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a7b226964223a22626f756e642d31222c22637573746f6d6572223a22626f756e64222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('suspended.orders.suspended', 'suspended/(held)', '0000000000000000000000001799214290373512', '\x7b22636865636b73756d223a226239636539653933222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2273757370656e6465642e6f72646572732e73757370656e6465642d31222c2267726f75705f6964223a2273757370656e6465642e6f72646572732e73757370656e646564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c2273757370656e6465642d31225d2c5b2263652d736f75726365222c222f73757370656e6465642f6f7264657273225d2c5b2263652d74797065222c2275706c6f616465642e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3430315a225d2c5b2263652d7375626a656374222c2273757370656e646564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239303430312c5c2264656c69766572795c223a5c2230316132653938372d353565312d373332372d386464382d6335623338343835383064305c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c2275706c6f616465645c222c5c2276657273696f6e5c223a5c22322e302e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c226331454f596446454f4945556a53334b496b7635344937306e636a4852765f7167684456415079647364635c222c5c2269645c223a5c2273757370656e6465642d315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343239303335322c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132385c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733353132222c227265636569766573223a312c22656666656374223a226331454f596446454f4945556a53334b496b7635344937306e636a4852765f716768445641507964736463227d2c2261646465645f6174223a313739393231343239303432312c22726f757465223a7b2274656e616e74223a2273757370656e646564222c22736f75726365223a226f7264657273222c226b696e64223a2275706c6f616465642e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2273757370656e6465642f2868656c6429225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a7b226964223a2273757370656e6465642d31222c22637573746f6d6572223a2273757370656e646564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('hosted.orders.paused', 'hosted/crm', '0000000000000000000000001799214290373384', '\x7b22636865636b73756d223a223439393439396566222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a22686f737465642e6f72646572732e7061757365642d31222c2267726f75705f6964223a22686f737465642e6f72646572732e706175736564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061757365642d31225d2c5b2263652d736f75726365222c222f686f737465642f6f7264657273225d2c5b2263652d74797065222c2275706c6f616465642e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3339335a225d2c5b2263652d7375626a656374222c22706175736564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239303339332c5c2264656c69766572795c223a5c2230316132653938372d353564392d373438632d386536622d3933633932353364643962635c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c2275706c6f616465645c222c5c2276657273696f6e5c223a5c22322e302e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c2243592d466133344a3157386275634a734d68654a434439314e4d556f6232454a39764f534a7a45727145385c222c5c2269645c223a5c227061757365642d315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343238353533312c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132325c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733333834222c227265636569766573223a312c22656666656374223a2243592d466133344a3157386275634a734d68654a434439314e4d556f6232454a39764f534a7a4572714538227d2c2261646465645f6174223a313739393231343239303432312c22726f757465223a7b2274656e616e74223a22686f73746564222c22736f75726365223a226f7264657273222c226b696e64223a2275706c6f616465642e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b22686f737465642f63726d225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a7b226964223a227061757365642d31222c22637573746f6d6572223a22706175736564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('acme.orders.parked', 'acme/mailer', '0000000000000000000000001799214290373000', '\x7b22636865636b73756d223a226135643530363262222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e6f72646572732e7061726b65642d31222c2267726f75705f6964223a2261636d652e6f72646572732e7061726b6564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061726b65642d31225d2c5b2263652d736f75726365222c222f61636d652f6f7264657273225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3337305a225d2c5b2263652d7375626a656374222c227061726b6564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239303337302c5c2264656c69766572795c223a5c2230316132653938372d353563322d373037312d623530662d6136353062646430646236365c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c2276634c447249337341384e4b5a644c7a466b5737337336526454795335476a45415a5f6d4471535f4d5f4d5c222c5c2269645c223a5c227061726b65642d315c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132325c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733303030222c227265636569766573223a312c22656666656374223a2276634c447249337341384e4b5a644c7a466b5737337336526454795335476a45415a5f6d4471535f4d5f4d227d2c2261646465645f6174223a313739393231343239303432332c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a226f7264657273222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b226c6564676572225d2c226d617463686564223a5b2261636d652f6d61696c6572222c226c6564676572225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a7b226572726f72223a2234323220556e70726f6365737361626c6520456e74697479222c2264657374696e6174696f6e223a2261636d652f6d61696c6572222c22617474656d707473223a312c2266697273745f6174223a313739393231343239303432302c226c6173745f6174223a313739393231343239303432337d7d0a7b226964223a227061726b65642d31222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('acme.carts.split', 'acme/lines', '0000000000000000000000001799214290373320', '\x7b22636865636b73756d223a226630626238353637222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e63617274732e73706c69742d31222c2267726f75705f6964223a2261636d652e63617274732e73706c6974222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c2273706c69742d31225d2c5b2263652d736f75726365222c222f61636d652f6361727473225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3339305a225d2c5b2263652d7375626a656374222c2273706c6974225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239303339302c5c2264656c69766572795c223a5c2230316132653938372d353564362d373732622d383239332d6366333138346366316266345c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c2251355453614a5f575a2d42727271696c4a43613874776539392d7a527a53555a71506665515147324133635c222c5c2269645c223a5c2273706c69742d315c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132305c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733333230222c227265636569766573223a312c22656666656374223a2251355453614a5f575a2d42727271696c4a43613874776539392d7a527a53555a7150666551514732413363227d2c2261646465645f6174223a313739393231343239303433352c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a226361727473222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2261636d652f6c696e6573225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a7b226572726f72223a226974656d2032206f6620333a2034323220556e70726f6365737361626c6520456e74697479222c2264657374696e6174696f6e223a2261636d652f6c696e6573222c22617474656d707473223a312c2266697273745f6174223a313739393231343239303432312c226c6173745f6174223a313739393231343239303433357d7d0a7b226964223a2273706c69742d31222c22637573746f6d6572223a2273706c6974222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('hosted.acme_shop.bound', 'hosted/crm', '0000000000000000000000001799214290373640', '\x7b22636865636b73756d223a226636636262376231222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e73686f702e626f756e642d32222c2267726f75705f6964223a22686f737465642e61636d655f73686f702e626f756e64222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c22626f756e642d32225d2c5b2263652d736f75726365222c222f686f737465642f61636d655f73686f70225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3430365a225d2c5b2263652d7375626a656374222c22626f756e64225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c2264656c69766572795c223a5c2230316132653938372d353565362d373035332d383764392d6364666537653832333939345c222c5c226566666563745c223a5c226f4b71646b4852747630486f786358334f5f34455f306d6a495958554e7249527a5745596a6e34327767455c222c5c22656e636f64696e675c223a5c226964656e746974795c222c5c22666c6167735c223a5b5d2c5c2267656e65726174696f6e5c223a302c5c22686561646572735c223a5b5b5c2263652d686f6f6b676174656163636f756e745c222c5c22626f756e645c225d2c5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223133363130335c225d5d2c5c2269645c223a5c22626f756e642d325c222c5c226f626a6563745c223a7b5c22626f64795f73697a655c223a3133363130332c5c227368613235365c223a5c22396439613362633038303436636666393563633231633633613438356262366136373562386331363764313937383831633737346263666539343037386632615c222c5c2273697a655c223a3133363130337d2c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2272656365697665645f61745c223a313739393231343239303430362c5c2273656e6465725c223a5c223132372e302e302e315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343238353533312c5c22765c223a327d225d2c5b22457874656e6465645061796c6f616453697a65222c22313336313033225d2c5b22686f6f6b676174652d6b657074222c22346439396135303934366435386566652f6147397a6447566b4c6d466a625756666332687663433569623356755a412e313739393231343239303433382e36326564633930636665643435356430225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733363430222c227265636569766573223a312c22656666656374223a226f4b71646b4852747630486f786358334f5f34455f306d6a495958554e7249527a5745596a6e3432776745227d2c2261646465645f6174223a313739393231343239303433392c22726f757465223a7b2274656e616e74223a22686f73746564222c22736f75726365223a2261636d655f73686f70222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b22686f737465642f63726d225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a5b22736f6674776172652e616d617a6f6e2e7061796c6f61646f66666c6f6164696e672e5061796c6f61645333506f696e746572222c7b2273334275636b65744e616d65223a22686f6f6b676174652d7061796c6f616473222c2273334b6579223a226c617267652f686f737465642f61636d655f73686f702f39643961336263303830343663666639356363323163363361343835626236613637356238633136376431393738383163373734626366653934303738663261227d5d');
INSERT INTO hookgate.backlog_events VALUES ('acme.orders.parked', 'acme/mailer', '0000000000000000000000001799214290373064', '\x7b22636865636b73756d223a226366623233333834222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e6f72646572732e7061726b65642d32222c2267726f75705f6964223a2261636d652e6f72646572732e7061726b6564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061726b65642d32225d2c5b2263652d736f75726365222c222f61636d652f6f7264657273225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3337345a225d2c5b2263652d7375626a656374222c227061726b6564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c2264656c69766572795c223a5c2230316132653938372d353563362d373263352d396331372d6661386466643730653830375c222c5c226566666563745c223a5c22617a7661535359684c725653547237474936416a4d76456b4359466b54503631494177504e554f43747a305c222c5c22656e636f64696e675c223a5c226964656e746974795c222c5c22666c6167735c223a5b5d2c5c2267656e65726174696f6e5c223a302c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223133363130355c225d5d2c5c2269645c223a5c227061726b65642d325c222c5c226f626a6563745c223a7b5c22626f64795f73697a655c223a3133363130352c5c227368613235365c223a5c22373739386566656637613937343731326231656530663461653034343630346535356133666335326632336131346665343437383633323034616634653033345c222c5c2273697a655c223a3133363130357d2c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2272656365697665645f61745c223a313739393231343239303337342c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22765c223a327d225d2c5b22457874656e6465645061796c6f616453697a65222c22313336313035225d2c5b22686f6f6b676174652d6b657074222c22346439396135303934366435386566652f59574e745a533576636d526c636e4d75634746796132566b2e313739393231343239303434312e64393461363336666430663063386632225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733303634222c227265636569766573223a312c22656666656374223a22617a7661535359684c725653547237474936416a4d76456b4359466b54503631494177504e554f43747a30227d2c2261646465645f6174223a313739393231343239303434322c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a226f7264657273222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2261636d652f6d61696c6572222c226c6564676572225d2c2270656e64696e675f66696c74657273223a31353738373835303431373137373930313731322c226f746865725f66696c74657273223a363036353130333539313937383632333633332c22756e64656369646564223a5b363036353130333539313937383632333633332c31353833323634383534333039323634383939355d7d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a5b22736f6674776172652e616d617a6f6e2e7061796c6f61646f66666c6f6164696e672e5061796c6f61645333506f696e746572222c7b2273334275636b65744e616d65223a22686f6f6b676174652d7061796c6f616473222c2273334b6579223a226c617267652f61636d652f6f72646572732f37373938656665663761393734373132623165653066346165303434363034653535613366633532663233613134666534343738363332303461663465303334227d5d');
INSERT INTO hookgate.backlog_events VALUES ('hosted.orders.paused', 'hosted/crm', '0000000000000000000000001799214290373448', '\x7b22636865636b73756d223a223230346632316138222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a22686f737465642e6f72646572732e7061757365642d32222c2267726f75705f6964223a22686f737465642e6f72646572732e706175736564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061757365642d32225d2c5b2263652d736f75726365222c222f686f737465642f6f7264657273225d2c5b2263652d74797065222c2275706c6f616465642e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3339365a225d2c5b2263652d7375626a656374222c22706175736564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c2264656c69766572795c223a5c2230316132653938372d353564632d373264352d613465642d3665663837303232616266305c222c5c226566666563745c223a5c2237346a797a4e50553762596f445a693268744b36704d776f4c4c6b6b775474706c737a36673676464848675c222c5c22656e636f64696e675c223a5c226964656e746974795c222c5c22666c6167735c223a5b5d2c5c2267656e65726174696f6e5c223a302c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223133363130355c225d5d2c5c2269645c223a5c227061757365642d325c222c5c226f626a6563745c223a7b5c22626f64795f73697a655c223a3133363130352c5c227368613235365c223a5c22646363386262643934633036383263303135303861666164623033376136656563623039636265663535646664613731653765353066313533303332356366625c222c5c2273697a655c223a3133363130357d2c5c22706c7567696e5c223a7b5c226e616d655c223a5c2275706c6f616465645c222c5c2276657273696f6e5c223a5c22322e302e305c227d2c5c2272656365697665645f61745c223a313739393231343239303339362c5c2273656e6465725c223a5c223132372e302e302e315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343238353533312c5c22765c223a327d225d2c5b22457874656e6465645061796c6f616453697a65222c22313336313035225d2c5b22686f6f6b676174652d6b657074222c22346439396135303934366435386566652f6147397a6447566b4c6d39795a475679637935775958567a5a57512e313739393231343239303434302e61363638663537653639353133363662225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733343438222c227265636569766573223a312c22656666656374223a2237346a797a4e50553762596f445a693268744b36704d776f4c4c6b6b775474706c737a3667367646484867227d2c2261646465645f6174223a313739393231343239303434322c22726f757465223a7b2274656e616e74223a22686f73746564222c22736f75726365223a226f7264657273222c226b696e64223a2275706c6f616465642e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b22686f737465642f63726d225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a5b22736f6674776172652e616d617a6f6e2e7061796c6f61646f66666c6f6164696e672e5061796c6f61645333506f696e746572222c7b2273334275636b65744e616d65223a22686f6f6b676174652d7061796c6f616473222c2273334b6579223a226c617267652f686f737465642f6f72646572732f64636338626264393463303638326330313530386166616462303337613665656362303963626566353564666461373165376535306631353330333235636662227d5d');
INSERT INTO hookgate.backlog_events VALUES ('acme.returns.waiting', 'acme/warehouse', '0000000000000000000000001799214290373192', '\x7b22636865636b73756d223a223035633436303837222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e72657475726e732e77616974696e672d31222c2267726f75705f6964223a2261636d652e72657475726e732e77616974696e67222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c2277616974696e672d31225d2c5b2263652d736f75726365222c222f61636d652f72657475726e73225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3338315a225d2c5b2263652d7375626a656374222c2277616974696e67225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239303338312c5c2264656c69766572795c223a5c2230316132653938372d353563642d373030302d626461352d6136313266346666346262665c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c226845657a5a37706c5838464c646f59714c426465615664563632626659366470735631514b39484f466f495c222c5c2269645c223a5c2277616974696e672d315c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132345c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733313932222c227265636569766573223a312c22656666656374223a226845657a5a37706c5838464c646f59714c426465615664563632626659366470735631514b39484f466f49227d2c2261646465645f6174223a313739393231343239313433382c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a2272657475726e73222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2261636d652f77617265686f757365225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a7b226964223a2277616974696e672d31222c22637573746f6d6572223a2277616974696e67222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('acme.returns.waiting', 'acme/warehouse', '0000000000000000000000001799214290373256', '\x7b22636865636b73756d223a226363623566343238222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e72657475726e732e77616974696e672d32222c2267726f75705f6964223a2261636d652e72657475726e732e77616974696e67222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c2277616974696e672d32225d2c5b2263652d736f75726365222c222f61636d652f72657475726e73225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35302e3338335a225d2c5b2263652d7375626a656374222c2277616974696e67225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c2264656c69766572795c223a5c2230316132653938372d353563662d373165342d383262622d3732326266623466623135375c222c5c226566666563745c223a5c2252684b766951344c6a417745334279634d624154476f694c353052454f3259723174756e545373773359555c222c5c22656e636f64696e675c223a5c226964656e746974795c222c5c22666c6167735c223a5b5d2c5c2267656e65726174696f6e5c223a302c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33363337375c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223133363130375c225d5d2c5c2269645c223a5c2277616974696e672d325c222c5c226f626a6563745c223a7b5c22626f64795f73697a655c223a3133363130372c5c227368613235365c223a5c22653237613166613239306164353563343332656234366531346236376161386633336631313934316164316463623638373962633464303661333363636434305c222c5c2273697a655c223a3133363130377d2c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2272656365697665645f61745c223a313739393231343239303338332c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22765c223a327d225d2c5b22457874656e6465645061796c6f616453697a65222c22313336313037225d2c5b22686f6f6b676174652d6b657074222c22346439396135303934366435386566652f59574e745a5335795a585231636d357a4c6e646861585270626d632e313739393231343239313434372e37633664386334646663303134333961225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303031373939323134323930333733323536222c227265636569766573223a312c22656666656374223a2252684b766951344c6a417745334279634d624154476f694c353052454f3259723174756e54537377335955227d2c2261646465645f6174223a313739393231343239313434372c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a2272657475726e73222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2261636d652f77617265686f757365225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a5b22736f6674776172652e616d617a6f6e2e7061796c6f61646f66666c6f6164696e672e5061796c6f61645333506f696e746572222c7b2273334275636b65744e616d65223a22686f6f6b676174652d7061796c6f616473222c2273334b6579223a226c617267652f61636d652f72657475726e732f65323761316661323930616435356334333265623436653134623637616138663333663131393431616431646362363837396263346430366133336363643430227d5d');


--
-- Data for Name: backlog_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_keys VALUES ('suspended.orders.suspended', 'suspended/(held)', -1642839361745847769, 1799214290421, 1799214290421, '{"id":{"key":"suspended.orders.suspended","destination":"suspended/(held)"},"version":-1642839361745847769,"state":"waiting","events":1,"usage":{"events":1,"bytes":1292},"first":"0000000000000000000000001799214290373512","last":"0000000000000000000000001799214290373512","largest":1292,"oldest":1799214290421,"due":1799214290421,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"suspended","source":"orders","kind":"uploaded.event","others":[]},"earlier_routes":[],"check":{"routes":11102501646751639603,"loaded_at":1799214285494,"checked_at":1799214290421,"review":"complete","settled":[11380804153857481606,18168441566603709613],"insertion":0},"written_at":1799214290421}');
INSERT INTO hookgate.backlog_keys VALUES ('acme.carts.split', 'acme/lines', 1534752852214686277, NULL, NULL, '{"id":{"key":"acme.carts.split","destination":"acme/lines"},"version":1534752852214686277,"state":"parked","events":1,"usage":{"events":1,"bytes":1323},"first":"0000000000000000000000001799214290373320","last":"0000000000000000000000001799214290373320","largest":1323,"oldest":1799214290435,"due":1799214290435,"parked_at":1799214290435,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":["0000000000000000000000001799214290373320",{"latest":{"error":"item 2 of 3: 422 Unprocessable Entity","destination":"acme/lines","attempts":1,"first_at":1799214290421,"last_at":1799214290435},"retries":null}],"route":{"tenant":"acme","source":"carts","kind":"hmac.event","others":[]},"earlier_routes":[],"check":{"routes":9708899155450152937,"loaded_at":1799214285185,"checked_at":1799214290435,"review":"complete","settled":[11380804153857481606,16774839075302222947],"insertion":0},"written_at":1799214290435}');
INSERT INTO hookgate.backlog_keys VALUES ('hosted.acme_shop.bound', 'hosted/crm', -8020114789368422859, 1799214290421, 1799214290421, '{"id":{"key":"hosted.acme_shop.bound","destination":"hosted/crm"},"version":-8020114789368422859,"state":"waiting","events":2,"usage":{"events":2,"bytes":138985},"first":"0000000000000000000000001799214290373576","last":"0000000000000000000000001799214290373640","largest":1608,"oldest":1799214290421,"due":1799214290421,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"hosted","source":"acme_shop","kind":"hmac.event","others":[]},"earlier_routes":[],"check":{"routes":12400175943841441959,"loaded_at":1799214285420,"checked_at":1799214290439,"review":"complete","settled":[1019371789983960353,11380804153857481606],"insertion":0},"written_at":1799214290439}');
INSERT INTO hookgate.backlog_keys VALUES ('hosted.orders.paused', 'hosted/crm', 5945437118261660479, 1799214290421, 1799214290421, '{"id":{"key":"hosted.orders.paused","destination":"hosted/crm"},"version":5945437118261660479,"state":"waiting","events":2,"usage":{"events":2,"bytes":138937},"first":"0000000000000000000000001799214290373384","last":"0000000000000000000000001799214290373448","largest":1579,"oldest":1799214290421,"due":1799214290421,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"hosted","source":"orders","kind":"uploaded.event","others":[]},"earlier_routes":[],"check":{"routes":12400175943841441959,"loaded_at":1799214285420,"checked_at":1799214290442,"review":"complete","settled":[1019371789983960353,11380804153857481606],"insertion":0},"written_at":1799214290442}');
INSERT INTO hookgate.backlog_keys VALUES ('acme.orders.parked', 'acme/mailer', 5740013961740711846, NULL, NULL, '{"id":{"key":"acme.orders.parked","destination":"acme/mailer"},"version":5740013961740711846,"state":"parked","events":2,"usage":{"events":2,"bytes":139088},"first":"0000000000000000000000001799214290373000","last":"0000000000000000000000001799214290373064","largest":1643,"oldest":1799214290423,"due":1799214290423,"parked_at":1799214290423,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":["0000000000000000000000001799214290373000",{"latest":{"error":"422 Unprocessable Entity","destination":"acme/mailer","attempts":1,"first_at":1799214290420,"last_at":1799214290423},"retries":null}],"route":{"tenant":"acme","source":"orders","kind":"hmac.event","others":[]},"earlier_routes":[{"tenant":"acme","source":"orders","kind":"hmac.event","others":["ledger"]}],"check":{"routes":10314672906660520322,"loaded_at":1799214285185,"checked_at":1799214290442,"review":"complete","settled":[4552790878328546566,11380804153857481606,12827821948184043766],"insertion":0},"written_at":1799214290442}');
INSERT INTO hookgate.backlog_keys VALUES ('(destination)acme/warehouse', '(incidents)', -2748949607133840903, 1799214292167, 0, '{"id":{"key":"(destination)acme/warehouse","destination":"(incidents)"},"version":-2748949607133840903,"state":"waiting","events":0,"first":"","last":"","largest":0,"oldest":0,"due":1799214292167,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"","source":"","kind":"","others":[]},"earlier_routes":[],"check":{"routes":0,"loaded_at":0,"checked_at":0,"review":"needed","settled":[],"insertion":0},"written_at":0,"incident":"[\"open\",{\"kind\":\"failing\",\"owner\":\"acme\",\"since\":1799214290426,\"at\":1799214292167,\"tenant\":\"acme\",\"destination\":\"acme/warehouse\",\"source\":\"\",\"key\":\"\",\"event_id\":\"\",\"error\":\"503 Service Unavailable\"}]"}');
INSERT INTO hookgate.backlog_keys VALUES ('acme/shop', '(source-activity)', -1596597864066731266, 0, 0, '{"id":{"key":"acme/shop","destination":"(source-activity)"},"version":-1596597864066731266,"state":"waiting","events":0,"first":"","last":"","largest":0,"oldest":0,"due":0,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"","source":"","kind":"","others":[]},"earlier_routes":[],"check":{"routes":0,"loaded_at":0,"checked_at":0,"review":"needed","settled":[],"insertion":0},"written_at":0,"incident":"{\"last_event_at\":1799214290831,\"is_silent\":false}"}');
INSERT INTO hookgate.backlog_keys VALUES ('acme.returns.waiting', 'acme/warehouse', -7474855061346107651, 1799214292594, 1799214291438, '{"id":{"key":"acme.returns.waiting","destination":"acme/warehouse"},"version":-7474855061346107651,"state":"waiting","events":2,"usage":{"events":2,"bytes":138860},"first":"0000000000000000000000001799214290373192","last":"0000000000000000000000001799214290373256","largest":1538,"oldest":1799214291438,"due":1799214292594,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":["0000000000000000000000001799214290373192",{"latest":{"error":"503 Service Unavailable","destination":"acme/warehouse","attempts":8,"first_at":1799214290422,"last_at":1799214292167},"retries":{"counted":0,"failures":8,"breaker":1733539633341250533,"deliveries":0,"failed_at":1799214292167,"saved_at":1799214292167,"age":1738,"paused":0}}],"route":{"tenant":"acme","source":"returns","kind":"hmac.event","others":[]},"earlier_routes":[],"check":{"routes":14964181683676343521,"loaded_at":1799214285185,"checked_at":1799214291447,"review":"complete","settled":[3583377529818861915,11380804153857481606],"insertion":0},"written_at":1799214292167}');


--
-- Data for Name: backlog_settings; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_settings VALUES ('enabled-by-default', 'true');
INSERT INTO hookgate.backlog_settings VALUES ('usage:since', '1799214285275');
INSERT INTO hookgate.backlog_settings VALUES ('identity:id', '1348a771-ec5d-484a-94e4-027cec9fee3f');
INSERT INTO hookgate.backlog_settings VALUES ('identity:url:postgres:b0ce9b6d-8448-4ef0-b02b-fbc0d4fd6561', 'true');
INSERT INTO hookgate.backlog_settings VALUES ('identity:marker:the history in the schema `hookgate_history`', 'true');
INSERT INTO hookgate.backlog_settings VALUES ('pause:hosted/crm', '{"since":1799214290347,"ended":0,"by_operator":true}');
INSERT INTO hookgate.backlog_settings VALUES ('payloads:4d99a50946d58efe', 'true');
INSERT INTO hookgate.backlog_settings VALUES ('pause:suspended/(held)', '{"since":1799214290852,"ended":0}');
INSERT INTO hookgate.backlog_settings VALUES ('identity:progress', '[2,0]');
INSERT INTO hookgate.backlog_settings VALUES ('identity:control', '76d71457c326bfd1bb8481b8c4b77be9-1799214285232-0@0');


--
-- Data for Name: backlog_totals; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_totals VALUES ('suspended/(held)', 'suspended', 1);
INSERT INTO hookgate.backlog_totals VALUES ('hosted/crm', 'hosted', 4);
INSERT INTO hookgate.backlog_totals VALUES ('acme/warehouse', 'acme', 2);


--
-- Data for Name: claims; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.claims VALUES ('e5de492b-145b-4d27-8690-dd59bf4df837', 0, 1799214285683, 1799214285683, 2114574286, DEFAULT, 0, 2, 'accepted', 'acme.orders.delivered-1', 'acme.orders.delivered', 'postgres', '4feb7e21e4b8248701bfce98b24213295003c2c16ba6621c120540ebe5603f9a', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-4371-7267-bc80-2341213140d7\",\"event_id\":\"delivered-1\"}"}');
INSERT INTO hookgate.claims VALUES ('39a6b97e-ea09-4b4b-9275-9643d72416b6', 0, 1799214285699, 1799214285699, 2114574286, DEFAULT, 0, 2, 'accepted', 'acme.orders.filtered-1', 'acme.orders.filtered', 'postgres', 'e918cce73fabb000563ce67373171a092ca04e43d1e869e80bdc293fd55b7535', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-4382-75dc-98c1-9338b9d31957\",\"event_id\":\"filtered-1\"}"}');
INSERT INTO hookgate.claims VALUES ('3d510f86-4f5d-433f-ab8f-02d8d96e8835', 0, 1799214285707, 1799214285708, 2114574286, DEFAULT, 0, 2, 'accepted', 'hosted.orders.replayed-1', 'hosted.orders.replayed', 'postgres', '12a109cfc0bc68fc37843baa6cffeb09bced95743e1f0d510f7544fb4283cd66', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-4389-7391-b312-1cfa6f84a367\",\"event_id\":\"replayed-1\"}"}');
INSERT INTO hookgate.claims VALUES ('7d03b4a2-f5a2-4143-bb10-5b352b6b002d', 0, 1799214285711, 1799214285712, 2114574286, DEFAULT, 0, 2, 'accepted', 'acme.shop.unbound-1', 'acme.shop.unbound', 'postgres', '05c4f022e15841b613237ee8cf63820cd01fe87f3dc2875ade6ce6c68e3814fd', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-438e-77d8-af5d-29fb9a92ae8f\",\"event_id\":\"unbound-1\"}"}');
INSERT INTO hookgate.claims VALUES ('fe7bd175-f668-4750-9e1a-abf75ca68cd5', 0, 1799214290372, 1799214290372, 2114574291, DEFAULT, 0, 2, 'accepted', 'acme.orders.parked-1', 'acme.orders.parked', 'postgres', '1dcaa79a51f09a5a2ee04abfd5b5edc0bf34783995ea35dddcdb27b0f0fa528b', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55c2-7071-b50f-a650bdd0db66\",\"event_id\":\"parked-1\"}"}');
INSERT INTO hookgate.claims VALUES ('9ec2850b-56d6-4d3f-b052-4658897222e4', 0, 1799214290376, 1799214290377, 2114574291, DEFAULT, 0, 2, 'accepted', 'acme.orders.parked-2', 'acme.orders.parked', 'postgres', '7798efef7a974712b1ee0f4ae044604e55a3fc52f23a14fe447863204af4e034', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55c6-72c5-9c17-fa8dfd70e807\",\"event_id\":\"parked-2\"}"}');
INSERT INTO hookgate.claims VALUES ('b4de6842-5aab-4df8-bf6f-174a7d977e90', 0, 1799214290379, 1799214290379, 2114574291, DEFAULT, 0, 2, 'accepted', 'acme.orders.dropped-1', 'acme.orders.dropped', 'postgres', 'f87ee0a51f6c9a8f59f9f012db5544b63c04329206e87c0f131f1af34d48c145', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55cb-722c-beb6-f42380707ea1\",\"event_id\":\"dropped-1\"}"}');
INSERT INTO hookgate.claims VALUES ('9da65c49-9880-4843-a2b4-157572720533', 0, 1799214290381, 1799214290381, 2114574291, DEFAULT, 0, 2, 'accepted', 'acme.returns.waiting-1', 'acme.returns.waiting', 'postgres', 'ac75c0549bcc0622a1ace7ac5d1a9923afa4a10a64dcbf74c912a64a73278b86', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55cd-7000-bda5-a612f4ff4bbf\",\"event_id\":\"waiting-1\"}"}');
INSERT INTO hookgate.claims VALUES ('13426b83-3435-4cdc-b8af-f5df0b309917', 0, 1799214290385, 1799214290385, 2114574291, DEFAULT, 0, 2, 'accepted', 'acme.returns.waiting-2', 'acme.returns.waiting', 'postgres', 'e27a1fa290ad55c432eb46e14b67aa8f33f11941ad1dcb6879bc4d06a33ccd40', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55cf-71e4-82bb-722bfb4fb157\",\"event_id\":\"waiting-2\"}"}');
INSERT INTO hookgate.claims VALUES ('ea458f73-01a7-49de-bcde-942890c65558', 0, 1799214290390, 1799214290390, 2114574291, DEFAULT, 0, 2, 'accepted', 'acme.carts.split-1', 'acme.carts.split', 'postgres', '783866f8686f7c5dc2fc3a2a50da2210d382ed00974b2112ffddaa9df1069459', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55d6-772b-8293-cf3184cf1bf4\",\"event_id\":\"split-1\"}"}');
INSERT INTO hookgate.claims VALUES ('e51a659e-840f-4953-ad77-6d6dcd5c5f2e', 0, 1799214290394, 1799214290394, 2114574291, DEFAULT, 0, 2, 'accepted', 'hosted.orders.paused-1', 'hosted.orders.paused', 'postgres', '415c97a1684ad022015bb39a0a25546b7f32fc4828346cbc10e0850b02664a0d', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55d9-748c-8e6b-93c9253dd9bc\",\"event_id\":\"paused-1\"}"}');
INSERT INTO hookgate.claims VALUES ('63daca64-7c3f-4ab1-8139-3c80dbb5432c', 0, 1799214290399, 1799214290399, 2114574291, DEFAULT, 0, 2, 'accepted', 'hosted.orders.paused-2', 'hosted.orders.paused', 'postgres', 'dcc8bbd94c0682c01508afadb037a6eecb09cbef55dfda71e7e50f1530325cfb', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55dc-72d5-a4ed-6ef87022abf0\",\"event_id\":\"paused-2\"}"}');
INSERT INTO hookgate.claims VALUES ('cee3df31-c417-4a31-bfdc-5b6d587fe26b', 0, 1799214290402, 1799214290402, 2114574291, DEFAULT, 0, 2, 'accepted', 'suspended.orders.suspended-1', 'suspended.orders.suspended', 'postgres', '552afe782f8cea5930074046646e7fd23f6cf84eb0f04791807307e0c1c7109a', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55e1-7327-8dd8-c5b3848580d0\",\"event_id\":\"suspended-1\"}"}');
INSERT INTO hookgate.claims VALUES ('e16aeb10-0107-4b5d-a79a-d2ba73d9c284', 0, 1799214290405, 1799214290405, 2114574291, DEFAULT, 0, 2, 'accepted', 'acme.shop.bound-1', 'hosted.acme_shop.bound', 'postgres', 'e4307d5799b051f0f02a85208e9d2d40eeb183a519a175a418c41009d48673fe', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55e4-72e7-a6c9-c67b39db8209\",\"event_id\":\"bound-1\"}"}');
INSERT INTO hookgate.claims VALUES ('7441404d-990b-4910-8dd3-8fc626b1dd82', 0, 1799214290409, 1799214290409, 2114574291, DEFAULT, 0, 2, 'accepted', 'acme.shop.bound-2', 'hosted.acme_shop.bound', 'postgres', '9d9a3bc08046cff95cc21c63a485bb6a675b8c167d197881c774bcfe94078f2a', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-55e6-7053-87d9-cdfe7e823994\",\"event_id\":\"bound-2\"}"}');
INSERT INTO hookgate.claims VALUES ('e79c6b54-0e96-4a51-8152-c166f4d5ff85', 0, 1799214292784, 1799214292784, 2114574293, DEFAULT, 0, 2, 'accepted', 'limited.orders.spilled-1', 'limited.orders.spilled', 'postgres', '9b98040aa5cd80f1e623604fc58afdc77b10459523fb1b21e39d955ed057e67d', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-5f17-77b3-a8cc-ccbd25d26368\",\"event_id\":\"spilled-1\"}"}');
INSERT INTO hookgate.claims VALUES ('1c709850-9d09-4bf5-9e91-aa66d452b18c', 0, 1799214292804, 1799214292804, 2114574293, DEFAULT, 0, 2, 'accepted', 'acme.orders.queued-1', 'acme.orders.queued', 'postgres', 'ba6b87faf334ecc07e466b84b32fc07bbc24ffd5daf5447bf035922bca1bd599', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-5f43-7110-bdef-026426b7c8af\",\"event_id\":\"queued-1\"}"}');
INSERT INTO hookgate.claims VALUES ('aad7abfe-95f9-4fc8-824c-f4a03a801cc6', 0, 1799214292812, 1799214292812, 2114574293, DEFAULT, 0, 2, 'accepted', 'acme.orders.queued-2', 'acme.orders.queued', 'postgres', '389be6a1180650d793cd68f91338d8b863bdc61596dfc185eeaf8dce75efb7e6', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-5f49-731a-bbc0-46b029723dac\",\"event_id\":\"queued-2\"}"}');
INSERT INTO hookgate.claims VALUES ('774d15ab-42de-4854-837f-42e5a7dc3cd1', 0, 1799214292815, 1799214292815, 2114574293, DEFAULT, 0, 2, 'accepted', 'acme.orders.parked-3', 'acme.orders.parked', 'postgres', '9b189ddd06e313ffd1a363ef135e985428a194820812b72f5cc8e265f66dc557', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-5f4f-7516-8f6f-7eb839bff1ef\",\"event_id\":\"parked-3\"}"}');
INSERT INTO hookgate.claims VALUES ('7aa3b785-7e68-44bd-a466-d975380513f9', 0, 1799214292820, 1799214292820, 2114574293, DEFAULT, 0, 2, 'accepted', 'acme.returns.waiting-3', 'acme.returns.waiting', 'postgres', '70286f0341a2f718d5c890690571fc08dc97f87ab2162eafae8344199d5c165a', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-5f53-7684-9088-5125ba73b1c6\",\"event_id\":\"waiting-3\"}"}');
INSERT INTO hookgate.claims VALUES ('3af2935a-81a5-422b-82e3-d8118851baed', 0, 1799214292823, 1799214292823, 2114574293, DEFAULT, 0, 2, 'accepted', 'acme.shop.bound-3', 'hosted.acme_shop.bound', 'postgres', '1d9063764fc2a6c4d6516ba83553902c0493354c11eff53ebed37afb721223df', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-5f55-75eb-8369-daf83d18b7aa\",\"event_id\":\"bound-3\"}"}');
INSERT INTO hookgate.claims VALUES ('150d0025-6cc8-4310-acd7-c77b90dd1022', 0, 1799214292827, 1799214292827, 2114574293, DEFAULT, 0, 2, 'accepted', 'hosted.orders.paused-3', 'hosted.orders.paused', 'postgres', '767581b932121010185c05280eb068f6797680ecbabb0dabc7a729b89c4b6c12', '{"headers":[["content-type","application/json"]],"body":"{\"delivery_id\":\"01a2e987-5f5a-71b1-b52b-605a71eee57f\",\"event_id\":\"paused-3\"}"}');


--
-- Data for Name: key_sequences; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: outbox; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: parked_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: parked_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: parking_audit; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.parking_audit OVERRIDING SYSTEM VALUE VALUES (1, '{"at":1799214292450,"who":"operator","what":"drop","keys":["acme.orders.dropped"],"removed":["dropped-1"],"rate":0,"reason":"unwanted"}');


--
-- Data for Name: parking_progress; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.parking_progress VALUES ('items:0:acme/lines:Q5TSaJ_WZ-BrrqilJCa8twe99-zRzSUZqPfeQQG2A3c', '{xgABx88KppAl0ROlk9UiWI2CCpQreabigxafKpC/Y10=,2:3:pK9Yriy4yIPL3t1wUpaCjjsmtIEB689VX/QE6tvYGgo=}');


--
-- Data for Name: processed_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: queue_counts; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.queue_counts VALUES (1, 1697, false, 'limited');
INSERT INTO hookgate.queue_counts VALUES (2, 1670, false, 'acme');
INSERT INTO hookgate.queue_counts VALUES (2, 1697, false, 'acme');
INSERT INTO hookgate.queue_counts VALUES (2, 1697, false, 'hosted');


--
-- Data for Name: queue_identity; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.queue_identity VALUES ('b0ce9b6d-8448-4ef0-b02b-fbc0d4fd6561', false);


--
-- Data for Name: queue_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.queue_keys VALUES (1799214292786, NULL, NULL, 0, 0, 0, false, 'limited.orders.spilled', 'limited');
INSERT INTO hookgate.queue_keys VALUES (1799214292806, NULL, NULL, 0, 0, 0, false, 'acme.orders.queued', 'acme');
INSERT INTO hookgate.queue_keys VALUES (1799214292817, NULL, NULL, 0, 0, 0, false, 'acme.orders.parked', 'acme');
INSERT INTO hookgate.queue_keys VALUES (1799214292820, NULL, NULL, 0, 0, 0, false, 'acme.returns.waiting', 'acme');
INSERT INTO hookgate.queue_keys VALUES (1799214292824, NULL, NULL, 0, 0, 0, false, 'hosted.acme_shop.bound', 'hosted');
INSERT INTO hookgate.queue_keys VALUES (1799214292828, NULL, NULL, 0, 0, 0, false, 'hosted.orders.paused', 'hosted');


--
-- Data for Name: queue_messages; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.queue_messages VALUES (1799214292787000, 1799214292786, 316369377, 0, false, 'limited.orders.spilled', 'limited', '\x7b2264656475706c69636174696f6e5f6964223a226c696d697465642e6f72646572732e7370696c6c65642d31222c2267726f75705f6964223a226c696d697465642e6f72646572732e7370696c6c6564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227370696c6c65642d31225d2c5b2263652d736f75726365222c222f6c696d697465642f6f7264657273225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35322e3735395a225d2c5b2263652d7375626a656374222c227370696c6c6564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239323735392c5c2264656c69766572795c223a5c2230316132653938372d356631372d373762332d613863632d6363626432356432363336385c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c22644170464649345a31526c353143574d48473154334342375050624c493637596e3655655668657157636b5c222c5c2269645c223a5c227370696c6c65642d315c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33343235315c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132345c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d0a7b226964223a227370696c6c65642d31222c22637573746f6d6572223a227370696c6c6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.queue_messages VALUES (1799214292787064, 1799214292806, 3237638530, 0, false, 'acme.orders.queued', 'acme', '\x7b2264656475706c69636174696f6e5f6964223a2261636d652e6f72646572732e7175657565642d31222c2267726f75705f6964223a2261636d652e6f72646572732e717565756564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227175657565642d31225d2c5b2263652d736f75726365222c222f61636d652f6f7264657273225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35322e3830335a225d2c5b2263652d7375626a656374222c22717565756564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239323830332c5c2264656c69766572795c223a5c2230316132653938372d356634332d373131302d626465662d3032363432366237633861665c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c226f3673785445643361633462534d6e4f6a445179544e756230543638777a78484f686b6348375362576e775c222c5c2269645c223a5c227175657565642d315c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33343235315c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132325c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d0a7b226964223a227175657565642d31222c22637573746f6d6572223a22717565756564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.queue_messages VALUES (1799214292787192, 1799214292817, 469818437, 0, false, 'acme.orders.parked', 'acme', '\x7b2264656475706c69636174696f6e5f6964223a2261636d652e6f72646572732e7061726b65642d33222c2267726f75705f6964223a2261636d652e6f72646572732e7061726b6564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061726b65642d33225d2c5b2263652d736f75726365222c222f61636d652f6f7264657273225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35322e3831355a225d2c5b2263652d7375626a656374222c227061726b6564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239323831352c5c2264656c69766572795c223a5c2230316132653938372d356634662d373531362d386636662d3765623833396266663165665c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c223734454238674b6238717544784f70544d51424835552d6677736a584a33337644575143636e507852316f5c222c5c2269645c223a5c227061726b65642d335c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33343235315c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132325c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d0a7b226964223a227061726b65642d33222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.queue_messages VALUES (1799214292787128, 1799214292813, 1033976587, 0, false, 'acme.orders.queued', 'acme', '\x7b2264656475706c69636174696f6e5f6964223a2261636d652e6f72646572732e7175657565642d32222c2267726f75705f6964223a2261636d652e6f72646572732e717565756564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227175657565642d32225d2c5b2263652d736f75726365222c222f61636d652f6f7264657273225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35322e3830395a225d2c5b2263652d7375626a656374222c22717565756564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c2264656c69766572795c223a5c2230316132653938372d356634392d373331612d626263302d3436623032393732336461635c222c5c226566666563745c223a5c226b4b654236355f7659797a6172764f6d61534836484d5a384b78545677354c7856672d6456624c415a33555c222c5c22656e636f64696e675c223a5c226964656e746974795c222c5c22666c6167735c223a5b5d2c5c2267656e65726174696f6e5c223a302c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33343235315c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223133363130355c225d5d2c5c2269645c223a5c227175657565642d325c222c5c226f626a6563745c223a7b5c22626f64795f73697a655c223a3133363130352c5c227368613235365c223a5c22333839626536613131383036353064373933636436386639313333386438623836336264633631353936646663313835656561663864636537356566623765365c222c5c2273697a655c223a3133363130357d2c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2272656365697665645f61745c223a313739393231343239323830392c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22765c223a327d225d2c5b22457874656e6465645061796c6f616453697a65222c22313336313035225d5d7d0a5b22736f6674776172652e616d617a6f6e2e7061796c6f61646f66666c6f6164696e672e5061796c6f61645333506f696e746572222c7b2273334275636b65744e616d65223a22686f6f6b676174652d7061796c6f616473222c2273334b6579223a226c617267652f61636d652f6f72646572732f33383962653661313138303635306437393363643638663931333338643862383633626463363135393664666331383565656166386463653735656662376536227d5d');
INSERT INTO hookgate.queue_messages VALUES (1799214292787256, 1799214292820, 2576876702, 0, false, 'acme.returns.waiting', 'acme', '\x7b2264656475706c69636174696f6e5f6964223a2261636d652e72657475726e732e77616974696e672d33222c2267726f75705f6964223a2261636d652e72657475726e732e77616974696e67222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c2277616974696e672d33225d2c5b2263652d736f75726365222c222f61636d652f72657475726e73225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35322e3831395a225d2c5b2263652d7375626a656374222c2277616974696e67225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239323831392c5c2264656c69766572795c223a5c2230316132653938372d356635332d373638342d393038382d3531323562613733623163365c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c22714c72417344356a614e6862666438724c494259745f30743249707876364a33383639647955445f7a61595c222c5c2269645c223a5c2277616974696e672d335c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33343235315c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132345c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d0a7b226964223a2277616974696e672d33222c22637573746f6d6572223a2277616974696e67222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.queue_messages VALUES (1799214292787320, 1799214292824, 564813832, 0, false, 'hosted.acme_shop.bound', 'hosted', '\x7b2264656475706c69636174696f6e5f6964223a2261636d652e73686f702e626f756e642d33222c2267726f75705f6964223a22686f737465642e61636d655f73686f702e626f756e64222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c22626f756e642d33225d2c5b2263652d736f75726365222c222f686f737465642f61636d655f73686f70225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35322e3832315a225d2c5b2263652d7375626a656374222c22626f756e64225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239323832312c5c2264656c69766572795c223a5c2230316132653938372d356635352d373565622d383336392d6461663833643138623761615c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c22477830384c5a56686c734c622d5a4151546c5a51505f4d50556c51636159455f51794e65674c374e394f6b5c222c5c2269645c223a5c22626f756e642d335c222c5c2274656e616e745f76657273696f6e5c223a313739393231343238353533312c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c2263652d686f6f6b676174656163636f756e745c222c5c22626f756e645c225d2c5b5c22686f73745c222c5c223132372e302e302e313a33343235315c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132305c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d0a7b226964223a22626f756e642d33222c22637573746f6d6572223a22626f756e64222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.queue_messages VALUES (1799214292787384, 1799214292828, 667940956, 0, false, 'hosted.orders.paused', 'hosted', '\x7b2264656475706c69636174696f6e5f6964223a22686f737465642e6f72646572732e7061757365642d33222c2267726f75705f6964223a22686f737465642e6f72646572732e706175736564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061757365642d33225d2c5b2263652d736f75726365222c222f686f737465642f6f7264657273225d2c5b2263652d74797065222c2275706c6f616465642e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34343a35322e3832365a225d2c5b2263652d7375626a656374222c22706175736564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343239323832362c5c2264656c69766572795c223a5c2230316132653938372d356635612d373162312d623532622d3630356137316565653537665c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c2275706c6f616465645c222c5c2276657273696f6e5c223a5c22322e302e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c2268766233727056453153476b69397a396b7245456a5642636c324345755136432d76586d5a44685a5f536b5c222c5c2269645c223a5c227061757365642d335c222c5c2274656e616e745f76657273696f6e5c223a313739393231343238353533312c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33343235315c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132325c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d0a7b226964223a227061757365642d33222c22637573746f6d6572223a22706175736564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');


--
-- Data for Name: queue_sent; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: schema_versions; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.schema_versions VALUES (1, 1, '2027-01-06 05:44:45.109413+00');
INSERT INTO hookgate.schema_versions VALUES (2, 1, '2027-01-06 05:44:45.109413+00');
INSERT INTO hookgate.schema_versions VALUES (3, 1, '2027-01-06 05:44:45.109413+00');
INSERT INTO hookgate.schema_versions VALUES (4, 1, '2027-01-06 05:44:45.109413+00');
INSERT INTO hookgate.schema_versions VALUES (5, 1, '2027-01-06 05:44:45.109413+00');
INSERT INTO hookgate.schema_versions VALUES (6, 1, '2027-01-06 05:44:45.109413+00');
INSERT INTO hookgate.schema_versions VALUES (7, 1, '2027-01-06 05:44:45.109413+00');


--
-- Data for Name: webhook_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: audit; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.audit VALUES (1799214285310, 1799214285310, 'configuration', 'api.admin_token', 'upload', '', 'plugins/uploaded', '');
INSERT INTO hookgate_control.audit VALUES (1799214285351, 1799214285351, 'configuration', 'api.admin_token', 'upload', '', 'plugins/uploaded', '');
INSERT INTO hookgate_control.audit VALUES (1799214285394, 1799214285394, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted', 'state display_name');
INSERT INTO hookgate_control.audit VALUES (1799214285403, 1799214285403, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/destinations/crm', 'allow_private proxy secret_headers secrets url');
INSERT INTO hookgate_control.audit VALUES (1799214285413, 1799214285413, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/routes/all', 'to');
INSERT INTO hookgate_control.audit VALUES (1799214285429, 1799214285429, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/sources/orders', 'allow_from plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214285445, 1799214285445, 'configuration', 'api.admin_token', 'update', 'hosted', 'tenants/hosted/limits', 'max_body rate');
INSERT INTO hookgate_control.audit VALUES (1799214285469, 1799214285469, 'configuration', 'api.admin_token', 'create', 'suspended', 'tenants/suspended', 'state display_name');
INSERT INTO hookgate_control.audit VALUES (1799214285476, 1799214285476, 'configuration', 'api.admin_token', 'create', 'suspended', 'tenants/suspended/destinations/crm', 'allow_private proxy secret_headers secrets url');
INSERT INTO hookgate_control.audit VALUES (1799214285488, 1799214285488, 'configuration', 'api.admin_token', 'create', 'suspended', 'tenants/suspended/routes/all', 'to');
INSERT INTO hookgate_control.audit VALUES (1799214285504, 1799214285504, 'configuration', 'api.admin_token', 'create', 'suspended', 'tenants/suspended/sources/orders', 'allow_from plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214285519, 1799214285519, 'configuration', 'api.admin_token', 'update', 'suspended', 'tenants/suspended/limits', 'max_body rate');
INSERT INTO hookgate_control.audit VALUES (1799214285531, 1799214285531, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/accounts/acme/shop/bound', '');
INSERT INTO hookgate_control.audit VALUES (1799214285562, 1799214285562, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless', 'state');
INSERT INTO hookgate_control.audit VALUES (1799214285570, 1799214285570, 'configuration', 'api.admin_token', 'update', 'careless', 'tenants/careless/limits', 'history_retention rate');
INSERT INTO hookgate_control.audit VALUES (1799214285588, 1799214285588, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless/sources/no-id', 'options plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214285608, 1799214285608, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless/sources/months', 'max_age plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214285631, 1799214285631, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless/sources/unknown-option', 'options plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214285651, 1799214285651, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless/sources/any-topic', 'key_hosts plugin');
INSERT INTO hookgate_control.audit VALUES (1799214285666, 1799214285666, 'configuration', 'api.admin_token', 'create', '', 'tokens/e89e34a8921a34d4', '');
INSERT INTO hookgate_control.audit VALUES (1799214285670, 1799214285670, 'configuration', 'api.admin_token', 'create', '', 'tokens/777da64cc9ff201d', '');
INSERT INTO hookgate_control.audit VALUES (1799214285674, 1799214285674, 'configuration', 'api.admin_token', 'create', 'hosted', 'tokens/6d99f5fc12ce5b31', '');
INSERT INTO hookgate_control.audit VALUES (1799214285676, 1799214285676, 'configuration', 'api.admin_token', 'create', '', 'tokens/f48dce50313ffdc4', '');
INSERT INTO hookgate_control.audit VALUES (1799214285679, 1799214285679, 'configuration', 'api.admin_token', 'delete', '', 'tokens/f48dce50313ffdc4', '');
INSERT INTO hookgate_control.audit VALUES (1799214290346, 1799214290346, 'configuration', 'api.admin_token', 'pause', 'hosted', 'tenants/hosted/destinations/crm', '');
INSERT INTO hookgate_control.audit VALUES (1799214290352, 1799214290352, 'configuration', 'api.admin_token', 'update', 'suspended', 'tenants/suspended', 'state');
INSERT INTO hookgate_control.audit VALUES (1799214290368, 1799214290368, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/replays/1799214290360', '');


--
-- Data for Name: head; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.head VALUES (1, 1799214290352, 2654940970948325704, 1799214285351, '76d71457c326bfd1bb8481b8c4b77be9-1799214285232-0', '', 0, '{"postgres://127.0.0.1:10015/test_0f302ca3ecc17252#hookgate the PostgreSQL schema `hookgate`":{"generation":2,"id":"1348a771-ec5d-484a-94e4-027cec9fee3f","leased_at":0}}');


--
-- Data for Name: plugin_parts; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.plugin_parts VALUES ('6195839326f82184785489adaaf0ca2e036ceeb3b244421092718bac4bbf8aca', 0, '\x7b226e616d65223a2275706c6f61646564222c226f66223a22686d6163222c226f7074696f6e73223a7b22686561646572223a22582d4f72646572732d5369676e6174757265222c226964223a226a736f6e3a2f6964222c226f72646572696e675f6b6579223a226a736f6e3a2f637573746f6d6572227d2c2276223a312c2276657273696f6e223a22312e302e30227d');
INSERT INTO hookgate_control.plugin_parts VALUES ('449b55dd580c78a34fc3153d526fd56fe9c2f5138adb8c710a7864845644639f', 0, '\x7b226e616d65223a2275706c6f61646564222c226f66223a22686d6163222c226f7074696f6e73223a7b22686561646572223a22582d4f72646572732d5369676e6174757265222c226964223a226a736f6e3a2f6964222c226f72646572696e675f6b6579223a226a736f6e3a2f637573746f6d6572227d2c2276223a312c2276657273696f6e223a22322e302e30227d');


--
-- Data for Name: plugins; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.plugins VALUES ('6195839326f82184785489adaaf0ca2e036ceeb3b244421092718bac4bbf8aca', 'uploaded', '1.0.0', 'hmac', 145, 1799214285310, 1799214285310);
INSERT INTO hookgate_control.plugins VALUES ('449b55dd580c78a34fc3153d526fd56fe9c2f5138adb8c710a7864845644639f', 'uploaded', '2.0.0', 'hmac', 145, 1799214285351, 1799214285351);


--
-- Data for Name: schema_versions; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.schema_versions VALUES (1, 1);
INSERT INTO hookgate_control.schema_versions VALUES (2, 1);
INSERT INTO hookgate_control.schema_versions VALUES (3, 1);
INSERT INTO hookgate_control.schema_versions VALUES (4, 1);
INSERT INTO hookgate_control.schema_versions VALUES (5, 1);


--
-- Data for Name: sessions; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.sessions VALUES (':acme', ':defined', 9223372036854775807);
INSERT INTO hookgate_control.sessions VALUES (':limited', ':defined', 9223372036854775807);
INSERT INTO hookgate_control.sessions VALUES ('=hosted', '=Zoë & Co.', 9223372036854775807);
INSERT INTO hookgate_control.sessions VALUES ('=suspended', '=Zoë & Co.', 9223372036854775807);
INSERT INTO hookgate_control.sessions VALUES ('@acme/shop/bound', '@hosted', 9223372036854775807);


--
-- Data for Name: tenants; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.tenants VALUES ('hosted', 1799214285531, 'active', 1799214285531, 0, 'ee66f39510e4662d', '\xa992945b223730e2d2d5cef478a4ddd7e7e7459fbf669ba60707af2e531e3e443979e2cf721256bd72d4c6ea6f93a93a4c8d5e726b788c38cef64d67c80265841015ef273ec1a57a01140150a2b98e9854251f7480fc025309bd85328184bc5266a41e5b6ea44239bc0addba2926b9ade9002e6d44281fe8f9c5b19b55ec1669ad52f9985ebcd1b9045951ea9639fcf49c9c442fa06bd95cd1efc8ac2cdabf817b6648291d4dc03fe9c46f3c487def2a5f6f6fa34a0514c0f34331438a7fc05f6e2650dbfb7dc6bb9e8cd6e4f42fa5bb906df3f3a52fb9d6aaeb49688f4635e4ae21f185452a3382e006a60f279c57dc739b25380b13ea3f54245510adabe439c199dc740237641b7f9e7f38f3cca9fa083a617c69227b0a531bad81ee7eb61805e69d2b91f2f4511341ae4c39027fa2331e159e6a2f3e7297f5124d957145458a2916f1fb7dc63bf468e9dd54d53e51d523a66930e327ab4e738790820fb3e6424db49dfcd17059c3eea087ff737b192294c067f3e72997bc969cae444136d83e94cdbeb0d8cc5b557ca29546eb8d66d1c94f84522d37c85a4fb8e483f6f79edbd3f57752c016a056d83bd16c399b3462cec014faf254b753207735ed80e85f1d6e5f180d1f74c82dec3962964dc492455cbf4d3f40c87876563ef68f63aab51db0aba767d44472f049bf77d59eded8d6a9d3b7b4b473aa941ded9aa51bfa4f48dba651d06e5fb151f3a16b4a2eb42504f02129bc4492a04962a00a97fa3d2547558f8092a5d1ba0ed7576bdfe99b310077c9c2dfb1686f2648a5c5982fa1303c829d33dd904e0363c39d3fef29d77d6ca963013354074b87926016e51b94d033d86417c7fc715880b68b6c25ac71e14fbf0568ce5a4cdc25089601666fd49fee926c482e81ed26f93056a971a90210384c9080b56bf4cc13cf74aa9cc5b0a0e7656b18207882256f167627424c0adba81971ca1f9520484009f386884742113064d25fab247c055ff3116165943158c08bb3d45c309e32b6b50cadec7886692da7');
INSERT INTO hookgate_control.tenants VALUES ('careless', 1799214285651, 'active', 1799214285651, 0, 'ee66f39510e4662d', '\xa5bbfcc8ddaa5efea56c0b42fd51bad3d082ebd03e3a9ec7136c8081af1a43f054a927fc39566e66c9690ac4439651bf4bdc3f6d419962a9fd49124d937a9a2e382bf80c91190be4e349ee81a9f6433b677ea89509b086ed414ef31c1889bc507371ee6deb37ee11a79358114423725d01b7dda939caf4fd236a7a4e3facaf69a23179f409e34c3b0128f895221af058b092facd36bcd83098d59595892e5b595538aa91ca01d38cc9f6be20665fd9e43248f6cbfc39be7fdbcbbe466e56ee924ed67d148663c1ca4509313197f89960258d1e2dd129b2578ef62af8b8997afb5d6bbdd01e5dfa56d3c3fbe3363305a178ae25ad065882c758ae18f5779b283240edd0e46a19df72dcd29fe4e49ac3f351e9327120510d73074c00b5963fe443d47e8a0c213f1a2a5857237115cf0833635e54c9315abd31971d7509847b30bc5ea771c2269a02d0fed1644cfa38f2d55056f6404330a8da8bc262c787dc33d161caaed61b0c0eb1210dcbeb867a1aa6d7834b8dab8f1927f9ac2db823630a53738061d6a314181948ff18f96782ed5a6b1ac8e575b3336c7bfd043058d1b05cb8ea2aa3b138909b1eaac1d401d2ab45ea5272d9641aac3860ed5588b992eaa348a0999560867c0b969d67dc0e26fcdcd5f50da90bbc6b657866209fb697d945110492f5d9c6185fdb81aa89f676f38a36a68d3fee702a168c282b1b407aef4ba0dd1b8fbcfa3b2638674366f34436dc453727125d32f5805d60b072dd83b44b30f44838316e022aa92f4974bdfb4ef1825b504320300bdd61f996be00258ea7d99309efa6d84e8e9a8711d6d5d9cfda649d5437d0a973342740d527e332339fac05e99fab4c6696938c35463b37e78b0ef0274db868e45b1c72c0972664a886d64da7475b65b51fb6e080182040a9819b911059d8227e6e4a945809784b33ffe2ba3246260aee84a61f25c91cf4754b18c1858156c35140693ed48078688068bed50658ae43b5c17ef0402533a2c8ba');
INSERT INTO hookgate_control.tenants VALUES ('suspended', 1799214290352, 'paused', 1799214290352, 0, 'ee66f39510e4662d', '\xb9eeef1cd38f37d3fa46b5d096ffd3584f5c9f82d8d6de3fa287f8eac13e818c99ad00f943a92b1874406462e5bb0fe012303fb488ff104db2f42d858693470703ebb4bf445bb2f779b68d9c31946d57ed52af85869c4cc78eee3bb58324a7e7acd412b9ba50ae47763b016fc479c3f419081d2d2056063fd4d4ea4c65751930e9b4b6fb497a79e7666155ca64a7b5ff88f7fd68d3d4a0f886c5461f7f44931541551ef8ad1e9beb49b7dd21b3fed5c6968fa23d86c0d5acf2d74f4a094bb761cea9e440779c120a01d4fd7a4284e598788d5c6b36f6750637f934aad63bfea875a5be64ea08148349baff833e2b35a85c365370182de64dd0c4af70e404f43e6a8d6f0269e5ffe3046202f44ba7e8955da5d11f435245e7c57da5a6b1111786beb49afa8f7c425149e339246e59f09ad65227cbd546c9f500d03eba3359e61b23f33f2733385395ba537e451b4bcf051630e5c5d90c070a4364ac1a688f34f249845d40459fd0107392b7ae8ac55bac147c255cc7216dbfd6ef9de58972a527ab42599a8cbb8e5a09910bdd453db31fe6ecddb02bf1bceb8e5951e357db4e64cf1bdd8dc5b6ec5a0c84ce107b54cc2ccbc8530f74933a1f9b74dfbc2b8622334df848e20cc4877217eaec9b22190030bbc4ac0b3dee6a0600962728425761f25302e80533ed454c802c1a04c6089974406cb7914853694053c77f2a73abb8d3da674e5d7d6c19e9e7c6e698f7073ca01d772422a762b65cd0f729ac609fadfd0309ff5c91bffc476a63b118e01a76279e0ac5fe372839d72bc50b6d9cd728a3e681f4c91aa706ddd68cce1fc742089c93d597ecb2983074d3119506f54e67e930828f5eb76ec55e76a92873d86b77706eaa0bb08b3b965af786476ff247f0dae10e6950e89e98d1b46fa1f60c09719910773a0df23e80a82b5937bcb38c2249757e446295a37c2fc6594861f357b3f7527953243c51aa77a89250f0e37b83');


--
-- Data for Name: tokens; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.tokens VALUES ('e89e34a8921a34d4', 'admin', 'admin', '', 1799214285666, 0, '\x093baa92ebbc6e7b7cb5ccddcaa50a6d56f4ddaf555a8a8168b6032e4c3e9f24');
INSERT INTO hookgate_control.tokens VALUES ('777da64cc9ff201d', 'viewer', 'viewer', '', 1799214285670, 2114574285670, '\x0a6589c067f344ca4857de958c52bb3dfcf4bec7fdaf4df3394504ad1f8eff1e');
INSERT INTO hookgate_control.tokens VALUES ('6d99f5fc12ce5b31', 'tenant', 'tenant', 'hosted', 1799214285674, 0, '\x84a65a939e2464294a0569b5085e5da25f5fe82820e799e6915ae2da19128322');


--
-- Data for Name: counts; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.counts VALUES ('', 44, 1, 1799214240000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 44, 2, 1799214240000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 44, 17, 1799214240000, 2);
INSERT INTO hookgate_history.counts VALUES ('', 209, 1, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 2, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 17, 1799211600000, 2);
INSERT INTO hookgate_history.counts VALUES ('acme', 44, 1, 1799214240000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 44, 2, 1799214240000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 44, 17, 1799214240000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 1, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 2, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 17, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('hosted', 44, 17, 1799214240000, 1);
INSERT INTO hookgate_history.counts VALUES ('hosted', 209, 17, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 44, 0, 1799214240000, 15);
INSERT INTO hookgate_history.counts VALUES ('', 44, 3, 1799214240000, 11);
INSERT INTO hookgate_history.counts VALUES ('', 44, 116, 1799214240000, 2);
INSERT INTO hookgate_history.counts VALUES ('', 44, 117, 1799214240000, 2);
INSERT INTO hookgate_history.counts VALUES ('', 44, 118, 1799214240000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 0, 1799211600000, 15);
INSERT INTO hookgate_history.counts VALUES ('', 209, 3, 1799211600000, 11);
INSERT INTO hookgate_history.counts VALUES ('', 209, 116, 1799211600000, 2);
INSERT INTO hookgate_history.counts VALUES ('', 209, 117, 1799211600000, 2);
INSERT INTO hookgate_history.counts VALUES ('', 209, 118, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 44, 0, 1799214240000, 9);
INSERT INTO hookgate_history.counts VALUES ('acme', 44, 3, 1799214240000, 11);
INSERT INTO hookgate_history.counts VALUES ('acme', 44, 116, 1799214240000, 2);
INSERT INTO hookgate_history.counts VALUES ('acme', 44, 117, 1799214240000, 2);
INSERT INTO hookgate_history.counts VALUES ('acme', 44, 118, 1799214240000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 0, 1799211600000, 9);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 3, 1799211600000, 11);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 116, 1799211600000, 2);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 117, 1799211600000, 2);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 118, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('hosted', 44, 0, 1799214240000, 5);
INSERT INTO hookgate_history.counts VALUES ('hosted', 209, 0, 1799211600000, 5);
INSERT INTO hookgate_history.counts VALUES ('suspended', 44, 0, 1799214240000, 1);
INSERT INTO hookgate_history.counts VALUES ('suspended', 209, 0, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES (':', 1799214285274, 0, 1799214292777, 327680);
INSERT INTO hookgate_history.counts VALUES ('::suspended', 1799214285274, 0, 1799214290401, 1017);
INSERT INTO hookgate_history.counts VALUES ('::acme', 1799214285274, 0, 1799214285681, 13575);
INSERT INTO hookgate_history.counts VALUES ('::hosted', 1799214285274, 0, 1799214285705, 5134);
INSERT INTO hookgate_history.counts VALUES (':', 1799214285274, 1, 0, 19726);
INSERT INTO hookgate_history.counts VALUES (':', 0, 1, 0, 0);


--
-- Data for Name: deliveries_1799214285274; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.deliveries_1799214285274 VALUES ('\x01a2e9874392744098fc18629be217a7', -8119020709246727419, 0, 'acme', 'acme/orders', 'delivered-1', '\x7b2273656e646572223a223132372e302e302e31227d');
INSERT INTO hookgate_history.deliveries_1799214285274 VALUES ('\x01a2e987439670a58aed030f4b2eb99c', -5461004292625358049, 401, 'acme', 'acme/orders', '', '\x7b2264656c6976657279223a2230316132653938372d343339362d373061352d386165642d303330663462326562393963222c226578706c616e6174696f6e223a7b7d2c22696e5f686973746f7279223a747275652c226b696e64223a226261642d7369676e6174757265222c22726561736f6e223a226e6f207369676e6174757265206d617463686573222c2272656365697665645f6174223a313739393231343238353731382c2272657175657374223a7b22626f64795f6279746573223a35312c22626f64795f736861323536223a2238376638623331626264643331383230333762306364653131353463356363346131643663316435626433663663346230396431353462616231326239613334222c2268656164657273223a5b5b22686f7374222c223132372e302e302e313a3336333737225d2c5b22782d6f72646572732d7369676e6174757265222c22e280a6225d2c5b22636f6e74656e742d6c656e677468222c223531225d5d2c22686561646572735f6c6566745f6f7574223a302c226d6574686f64223a22504f5354222c2270617468223a222f696e2f2a2a2a227d2c2273656e646572223a223132372e302e302e31222c22736f75726365223a2261636d652f6f7264657273222c22737461747573223a3430317d');


--
-- Data for Name: erasures; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--



--
-- Data for Name: events_1799214285274; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98743717267bc802341213140d7', -8119020709246727419, 1799214285696, 128, 'acme', 'acme/orders', 'hmac.event', 'delivered-1', '', 'delivered', 'acme.orders.delivered', '_z9ouGm2lwRb1D7GzEhjacNstE8XekmUlz8JbWvwG2M');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e987438275dc98c19338b9d31957', 1743643460530962185, 1799214285704, 126, 'acme', 'acme/orders', 'hmac.event', 'filtered-1', '', 'filtered', 'acme.orders.filtered', 'kDWTjGJ68zG73FD_G0o1n6gJgO76qzgy6NE8TDU2_Z8');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98743897391b3121cfa6f84a367', 2748252188857132189, 1799214285709, 126, 'hosted', 'hosted/orders', 'uploaded.event', 'replayed-1', '', 'replayed', 'hosted.orders.replayed', 'ahorJGMELkTzTYUWWxzSdlJjPgZd8P42rWkgmAJ7qSE');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e987438e77d8af5d29fb9a92ae8f', 6275719813817859876, 1799214285713, 124, 'acme', 'acme/shop', 'hmac.event', 'unbound-1', '', 'unbound', 'acme.shop.unbound', 'dwezJv1DJs-MUlPTef9q7rd1_DOP0ymmNEpwJr_Lvlw');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755c27071b50fa650bdd0db66', -410037111967486187, 1799214290373, 122, 'acme', 'acme/orders', 'hmac.event', 'parked-1', '', 'parked', 'acme.orders.parked', 'vcLDrI3sA8NKZdLzFkW73s6RdTyS5GjEAZ_mDqS_M_M');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755c672c59c17fa8dfd70e807', -810465479558232602, 1799214290378, 136105, 'acme', 'acme/orders', 'hmac.event', 'parked-2', '', 'parked', 'acme.orders.parked', 'azvaSSYhLrVSTr7GI6AjMvEkCYFkTP61IAwPNUOCtz0');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755cb722cbeb6f42380707ea1', 4332800768488746564, 1799214290380, 124, 'acme', 'acme/orders', 'hmac.event', 'dropped-1', '', 'dropped', 'acme.orders.dropped', 'KFRWyw_UTMnBBINy-r_d5onPf72Xga9-SDzN-qpi5gQ');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 3232363256724893421, 1799214290383, 124, 'acme', 'acme/returns', 'hmac.event', 'waiting-1', '', 'waiting', 'acme.returns.waiting', 'hEezZ7plX8FLdoYqLBdeaVdV62bfY6dpsV1QK9HOFoI');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755cf71e482bb722bfb4fb157', 1015515412604584878, 1799214290387, 136107, 'acme', 'acme/returns', 'hmac.event', 'waiting-2', '', 'waiting', 'acme.returns.waiting', 'RhKviQ4LjAwE3BycMbATGoiL50REO2Yr1tunTSsw3YU');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755d6772b8293cf3184cf1bf4', -7329441935510555628, 1799214290391, 120, 'acme', 'acme/carts', 'hmac.event', 'split-1', '', 'split', 'acme.carts.split', 'Q5TSaJ_WZ-BrrqilJCa8twe99-zRzSUZqPfeQQG2A3c');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755d9748c8e6b93c9253dd9bc', -9062827173405670139, 1799214290395, 122, 'hosted', 'hosted/orders', 'uploaded.event', 'paused-1', '', 'paused', 'hosted.orders.paused', 'CY-Fa34J1W8bucJsMheJCD91NMUob2EJ9vOSJzErqE8');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755dc72d5a4ed6ef87022abf0', 8285577554936286620, 1799214290400, 136105, 'hosted', 'hosted/orders', 'uploaded.event', 'paused-2', '', 'paused', 'hosted.orders.paused', '74jyzNPU7bYoDZi2htK6pMwoLLkkwTtplsz6g6vFHHg');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755e173278dd8c5b3848580d0', -7223993653758393093, 1799214290403, 128, 'suspended', 'suspended/orders', 'uploaded.event', 'suspended-1', '', 'suspended', 'suspended.orders.suspended', 'c1EOYdFEOIEUjS3KIkv54I70ncjHRv_qghDVAPydsdc');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755e472e7a6c9c67b39db8209', -7037520308236560780, 1799214290406, 120, 'hosted', 'hosted/acme_shop', 'hmac.event', 'bound-1', '', 'bound', 'hosted.acme_shop.bound', 'xZa8lgG2ulphVWQd2BvZI55CGYzpVJyr_bu8rsNd5mE');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e98755e6705387d9cdfe7e823994', 5091377938632242969, 1799214290410, 136103, 'hosted', 'hosted/acme_shop', 'hmac.event', 'bound-2', '', 'bound', 'hosted.acme_shop.bound', 'oKqdkHRtv0HoxcX3O_4E_0mjIYXUNrIRzWEYjn42wgE');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e9875cc7829c9b98170481de1f58', 4365428136969324706, 0, 256, 'acme', 'acme/_hookgate', 'hookgate.destination.failing', '5104207e909f51279ea119b70102f928-failing', '', 'e422545e78b848a1b209c6d116e2b41f', 'acme._hookgate.e422545e78b848a1b209c6d116e2b41f', '5104207e909f51279ea119b70102f928-failing');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e9875f1777b3a8ccccbd25d26368', -4285479647228830301, 1799214292789, 124, 'limited', 'limited/orders', 'hmac.event', 'spilled-1', '', 'spilled', 'limited.orders.spilled', 'dApFFI4Z1Rl51CWMHG1T3CB7PPbLI67Yn6UeVheqWck');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e9875f437110bdef026426b7c8af', 8183424430533228123, 1799214292808, 122, 'acme', 'acme/orders', 'hmac.event', 'queued-1', '', 'queued', 'acme.orders.queued', 'o6sxTEd3ac4bSMnOjDQyTNub0T68wzxHOhkcH7SbWnw');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e9875f49731abbc046b029723dac', -6340522553332959656, 1799214292813, 136105, 'acme', 'acme/orders', 'hmac.event', 'queued-2', '', 'queued', 'acme.orders.queued', 'kKeB65_vYyzarvOmaSH6HMZ8KxTVw5LxVg-dVbLAZ3U');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e9875f4f75168f6f7eb839bff1ef', 2835782433335769327, 1799214292818, 122, 'acme', 'acme/orders', 'hmac.event', 'parked-3', '', 'parked', 'acme.orders.parked', '74EB8gKb8quDxOpTMQBH5U-fwsjXJ33vDWQCcnPxR1o');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e9875f53768490885125ba73b1c6', -1308916890675377174, 1799214292821, 124, 'acme', 'acme/returns', 'hmac.event', 'waiting-3', '', 'waiting', 'acme.returns.waiting', 'qLrAsD5jaNhbfd8rLIBYt_0t2Ipxv6J3869dyUD_zaY');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e9875f5575eb8369daf83d18b7aa', -3121951746176732795, 1799214292824, 120, 'hosted', 'hosted/acme_shop', 'hmac.event', 'bound-3', '', 'bound', 'hosted.acme_shop.bound', 'Gx08LZVhlsLb-ZAQTlZQP_MPUlQcaYE_QyNegL7N9Ok');
INSERT INTO hookgate_history.events_1799214285274 VALUES ('\x01a2e9875f5a71b1b52b605a71eee57f', 8928328522437496036, 1799214292828, 122, 'hosted', 'hosted/orders', 'uploaded.event', 'paused-3', '', 'paused', 'hosted.orders.paused', 'hvb3rpVE1SGki9z9krEEjVBcl2CEuQ6C-vXmZDhZ_Sk');


--
-- Data for Name: gaps; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--



--
-- Data for Name: health; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.health VALUES ('acme', 2, 'shop/unbound', 1799214285713, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('hosted', 1, 'hosted/crm', 1799214285776, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('', 1, 'alerts', 1799214292311, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('', 1, 'ledger', 1799214290446, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 0, 'carts', 1799214290391, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 0, 'orders', 1799214290380, 1799214285719, 'bad-signature', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 0, 'returns', 1799214290387, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 0, 'shop', 1799214290410, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 1, 'acme/lines', 0, 1799214290435, '', 422, '\x01a2e98755d6772b8293cf3184cf1bf4', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 1, 'acme/warehouse', 0, 1799214292167, '', 503, '\x01a2e98755cd7000bda5a612f4ff4bbf', 0);
INSERT INTO hookgate_history.health VALUES ('hosted', 0, 'acme_shop', 1799214290410, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('hosted', 0, 'orders', 1799214290400, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('suspended', 0, 'orders', 1799214290403, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 1, 'acme/mailer', 1799214285776, 1799214290423, '', 422, '\x01a2e98755cb722cbeb6f42380707ea1', 0);


--
-- Data for Name: partitions; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.partitions VALUES (1799214285274, 0, 1799214285273);


--
-- Data for Name: payloads_1799214285274; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98743717267bc802341213140d7', '\x28b52ffd6465028d0b0086d03b316045db06300c1b45c1175b140506944acdbec7510b31acbf658b85c09040aaa77b73694c2dd22d654674779e43b23180012b002e002f00b5df749ae9b1fd79644fc735118a116a1e82f35abf261da35ef2ced62b09fcb5b55bf4eeb23eb22af7d7d60aec32b0d54152501672a01b0793c9ef22523d948676cfd62bc9e8c586ed1da1b7376da349c7656b096393f3790f197dd4c9c10c8652664c6f097b503f49091d085d95e49e7b4e7a5b1f517f758bbec017138942836052a684fbf00b3319cd183a9371b7a72013059998e145a252312c16808a63998808b07833c48f5514336cfdadb02b6299618608c828e5302020828514990fe8c4949f64120498b48fcdbd462d20f20e83db548b504b07b18fa075c1eb38f8b45c4801901ec65225602377b7a2161424831c2498795b1e491c8bc2a63243d0d2903f2072edfb60764e580a2948a03886fe020431f10211c0170c8005ca37d018a6f673c4ba05b21c60bd4e407dc03a2521eae6ef9781ce104920');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e987438275dc98c19338b9d31957', '\x28b52ffd645e029d0b00d6d03c3070456d03fc7ff073b587aa6a0415cf19d80cea65e35b6b96959b8156e30637236c318fb4b2db2d25fb7b9ee4bf5710012e002f003000b2a1907158eba455ba867118c6691e43bee6af4d88e57778872f25093c85af37e8adc7a608c45dd64356e59ec23791cc5e3dc5e321885321a172a15060203c0bee1ebe94349bea11aa0934c6da1cd3da30d4cc066964daa4f5e1f5476b9dd9e84e90762cd6b6434297b028ff346794d1b92ac93df7dc846e3d94fff2461b0f78f030e840817c88240c721a448b99cd3ac2256b6f9f23538e4cbdb42231a91a8a0560025126220228d0dbe9c7aadc4b5b4f55d8d5807be98608c8ac0d2f20208285949c0fe8c4941f64122497b4b72e3a8dc230483902daa996b6960e580b41eb02d538d0b4b9d002161d26d22460226fb692140894849b2698495b0e419c8ac29e3243d0d20f3d20f1f66d08493e208112224000031f01769018c1086016f47f211236a020a6f372b8ae81780c48f7134e3450bddcbf5f06020978c402');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98743897391b3121cfa6f84a367', '\x28b52ffd648d02450c0086d13f326045db06300c1b45c1175b1405069430b4fe76f5777f1f9f1aa5d846b78b4d1005aa312290a126a116d95d5c9fa5c1d4c4302f0034003100f489e2845192e8f3a87be634e7f43c07f41a7c8dc68dbfe19d7d5bf3b55c0460b3ff50afe5b5c3f45b9d9dfd8de52b9185588c85c5b50d8cc3e37180e0c03828050a038285ce577d2e5248d6195550ad24b04528151a94246d522467a391f4b1c2f7bcb7f28843511e8122bcb685ff522a213961f972cf3d4723d46ff1631e71a07c1236aef8376c8a06035d0c542cca43c7c9081995b98c4ee6b03d9e5c3cb9ee782391c9904603c854cd44448026429ffc77c6eeb8fe4aded845e28e3b444046519e51560d33202082c3149d0fd089313fe825083ad9de3a7a95c2204b72c0fc545b5b6b07db87b07741763948865c6801ba1c065825e821f7d3b22e08060b4d2a9048127c9460266d1925e26210d6f58cb206145f48f20774a67d2520c90c4be0450810884180004f98584208001625b0854bd600f85087b82f83ec1b90c680f69e905200d795e7f73b56f69a1c97');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e987438e77d8af5d29fb9a92ae8f', '\x28b52ffd647602ed0b0026113d2d80b76d33c0d258756660f53420a27d37119aec73eb4f49629f5ef6ca0d23a80de85e5aeb259b8b4b6abab8b93d2e00300032003e9d274a8f944e9fcf91909490031909e81cba1933fc937fb6de4a922b2ce0afadee26ace507d69e2457d8fb6b6b0e9fae9940a9672cac030287450a9f440b4f99fc415b6f453d5f23adf441d1e82687aaee99e674ff34d2cd877eac0e6116d50d4692ba21a3571904bf35679368202c575ab6b6bab70f3ef866f4eb27fc983b8a3519705c1145225070af025c1828029bb4751399addd3d8e58386235d38b4325232c1744855a1e1a2296e80df5671937d3d7df9c619a6d06804d927a932035332020828594a00fe8c4949f6312249ab4a7422e37443068824eb663e38a6ab96ae9c0f811822e205e0ec4723514508a319596e1918123657d841843520220e7b68209fc9983cc13ccac2d73445c4961452543d8528d1e50b7f64500491628810d22c0c790930114a0fcdf07788df55e80687bec339cae81370c18af13483328bd1cbfdfb2021256e8c9');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755c27071b50fa650bdd0db66', '\x28b52ffd6450029d0b00a6d03c307069dbfc7ff8aeb601558da0d292864d096c225a7c7fcb95eba135a0260f1ff480a8cf9a4c767be5268a7dd9ffae29022c00300031005ea5471182318a6a95cfa70441d2f4087507ddd5a85daff977ad4505bc752d74f833d92ebc2c3fced87bebda083493352133f0e0c012838305239305b9e1b81af8fc5a8ba2b4821de38a4f6a9dc567c5c1ead5c53ba7ab8be8a3851ebd4d175b597af24c534f62849476b9beaa5552296518f5fcf9ab11e6c7d767d03d280f0a84a16151240c010582097188e0dbb4b58ccfd6d0fd85a92e4cd54f3b121b4ce2648a8dc59988a870226ca95fc3ae7e3abf856959c3eda71b02609ba62f2020828690a00f74628e1f63126495b49745bb8c52c8e31df7b6a916a1960e443f82e605863980f4b9d0020235cc21246022dfb5720af46984192498595bee883893c28e4a86b0a51b3d206fed9b00923c50021d44608d416f002e4459c00ff01af1bdb0281a208069bb3950d5c05b0394d709250f985ee6df6f0101db97e679');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755c672c59c17fa8dfd70e807', '\x28b52ffda482160200840b0016103c326045db06300c1b45c1175b140506265a61ba379048ec11c952ca18ecf651d59b42fba0be0375b35ce926932adb95753818e42a0031002d000f6733e4cfe3284190145922d9353b870c6bc3bd1ef38fce6a097ca5133aea2d763ebccc3e65b1f795ce8d474b88c4423071580630070e0df928702b892c58036b12894c4c663a339e9daa28c6ac9c378d5ca4d09da4313a6744011c41a8611479d3592de8a6a95122b77cdaba95eb2fee8f7ca47efcf839ec9b61d65499978a33d791a0800089080ec50663702c804de5544c04706037a9fdc5aeb668f62b763308da16ad490468a6a9695a6a14fbd4f559a32c207f022f202082c3d0a40f9bf393e791aec74169f1914b118e9d56364f2f668a3a20ee9e6508059ab707c48665e3d0e8456d6dad1d9c1c82f28292395041b34ada64b01c28a4971d81e06081f946d56a967c5e3fed8003caa04310d8c3a01bc00b3f1b04cc16c46761911b2080697b1ca8d5c05303947f42c103a695f9f7f3404d0100b072222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9ed4d8809ba2fc4b684ac0757022de0bd');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755cb722cbeb6f42380707ea1', '\x28b52ffd6457029d0b00b6d03c2f606bdb300c1b55f00d0000482787190caae0cb1e61d42849ac87cea6e264f48e138aaec5b69b44b67a5b4e0251c1892d0031003000f2d1e8c048e9a453baf7448e133d0f023d87cf67d4ee47bcb315b3021eb315faf4950ace93cbf24f19bbc76c0df89924d92d0f0287e31a401624121686848102e89ead9805ebcf375f4346877268f213b7314e9fd8e7f1d9a01f2b7c74069b54d58bea4823491d7122b4b4eafe35a784649461cb3df7dc8c30ff743f7384eaa1541efc3121a0e0b4560d715207379bb4b58ccdd6d0ff52ae4bb9ba69c6e2821d988c71a1988b8a0c26c28efa357cbbe9fc18d63208db4d3705c026491d2f2020828494391fe8c4989f63124496b4a7077dd635f8b11dfc4c54d3558b0e4e13217041e938a8c45ce8020c1d86519400c8d95b6588ef470e354930735bfe983814c2966e86a0a51d7a40e0edbb10925c400221446038865d066a28710112c016dcf782e3357020a6f072acae01280c3887138c09481d997fbf0304fa790294');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', '\x28b52ffd645a02b50b0006d13d307045d501fc7ff073b587aa6a04d4520c235b584a50235646362b2d30c87ae0048fd4a277af10ca2693bef0924fcf9a222f002f003100d223044d7f18d84d2465d4b482d3cffbcdd811b3b8fb0d0f298a55028f51d41fe45a9c451de0763509f71a7c8ca2015f07160c8dac2e14cfc215998e8727a81c3645b1ca4e93b456dae80e7d0dadd3ebeef92ad5346f3ed047eafd300dc5107a597e2c92c40f19bde220f7af39198789b6ac820d1bcee8dad7fb9b3f834c8150001d2438638b54a761a7e8302a83069dd43113978efdfdb5ae6b5dbcb02231c91c8a066062958988004a748ef8b9ecf2c2da6319b749285e9821023a49e24e0a2f2020828414391fe8c4989f6312a496b4a717faac6b08643bfe95a8a6ab161da80642e002d438c0f4b990021239cca3210190b35bc10bfc91a34d13ccd49642109fb230a7c81068c9070f384cfb349c9d0e4a8184080cc0c093811d483604cc16f4cf42e469205157e5e76845837018909e271c69a09a72ff7e0208e4cf54ec');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755d6772b8293cf3184cf1bf4', '\x28b52ffd644602950b00c6503d316045db06300c1b45c1175b14050694aa505c5ac3a6bb6e2bf972a3b019a2f6a8e01662444868a9494a5677e739241b03182d00300030006fc2c6e19c7246f79ca86922e7359ed7fc3509b3f50eef6cad242ce36a05beb2d55b9e2806cc611957ebbeb23519aa050a6a9a604cd01c0a0b8aca68380b77cfd64a6a2ec4af6d208fd7b63821d42050caf6441ca749683eacfede8c015452a9db0f86d27e3ce85296584f49199f186197e49e7b4e42c71fb11ef31607a0c162f1f760e248605010286dce7f0819cd3a42266b6f6f4d943551cdf42251b91c0b0650b9cb444480057a47fdf9b29a69fcd595b106db4c374440466967012e2020828594a00fe8c4949f62122494b487ee798cba104739deeda996b6960e341f41eb02cc718068b99002f23ccc9f4ac046ae6e255fb0a71b5f9081cc879246e24514069419829660fc016bb58f81481200095830013d024e0b4480327f1fe035ca7b41a12da2cf30ba06db2f20bc4e182140f472fc7ecb0a9606aa0a');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755d9748c8e6b93c9253dd9bc', '\x28b52ffd647f02150c0086513e2e7069dbfc7ff8aeb601558da052da7aa5d164273c7dcba50c6f88b84e40392c6c5c90d0daf696acee7992ff5e41042f003200310091c64761e390d21969744f3e4df3c877b078cd5f9b30dba7bcab5fa56b4db0006ff531264d1cbebe5ed7d5cff856010d385d040781530106f4950343143639090e35511a680a8ce72035d15aa384948ab44d8b771ae534b3d12a659b0e7d28f90b16a41f4c14f50342af72c4be35675cc407dfca3df7dc847e7db58ffbc17894d261c856b29fbd390d87abf1001914502814599475844cd6dede4a2c2bb19ae945a27217968ba2025926222a16e8fdf4e76b9be9eb1b6ec618d54c37044016459d45112933202082c3149d0fd089313fe6258836d95e5afb945240a53b4cde549b506b07d187b077c17339f8855c6801b01cc65625e821c7a7e95c0f04169a53a09023e828c14cda3249c4b520acea19650d24be10e40f684cfb3a40921196c08910101003c00086303183100054d4bf0b91a701f0910e115f06d63700d500e93de14403d595fbf73b40060ac367');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755cf71e482bb722bfb4fb157', '\x28b52ffda48c1602008c0b0046503b2e7069dbfc7ff8aeb601558de041e5ed770092276cb2cc90d58de6a9a102a88cce8cd64462bb774aaa2c41f27f17582b0030002d00b4193af0b1846284244316ec9add7476abbaf62dff2ab5a880b72a7537b1d5ade8e56516abdcc7de5b950658c40d1a0f968eea1a8030a482da20001b170683231e541602ea31654b539426c97d3a4972c7c5efe9a62aa59bcef31eb1fd79663faed4a2dc4551934cee056cea4eec53e6840b08f5e3c76f7a6717154d28654a88c04b8600b195db010d44e652683089ccd4443c4c34de0d6a7f2fdb140d7bebba59a536456b0e0098286a98869a04fb05fb599328a003f9f130202082c3cca40f73f393e7a10ee7617411928da2c74bb5eccbc554ebe05f1a88f2c2024910b6b42f0f4a0dcdba4049103509b576e03208ea052ce50007b93678f009c8f662cae60979472bcc378a77b31cfc7aed073850062498003b06fe0cec30b241c06c417f1622a98144aecacbd1ea0d4260407a4e38d240f572ff7e0b084d0100b031222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9f54d8809ce2fc4b698ac0757bd705caa');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755dc72d5a4ed6ef87022abf0', '\x28b52ffda4b1160200140c0096d03c3170b56d03fc7ff8b9ba0d00c0798631f8ed772b093d3d3e354ab12ba04109191444d642c03599ecb64d9b21e749fe7f030e2c0032002d00ef15f684e26b193d4f249b31dbc176d4db27917c7de59f7d5baf855104dcd9c7948a3d9cbdcdeeb39ff1ad02f3822d2c332c12c962712d06d82cc895471a0357e14113100e2e0d0c0fede951dd9b26a69fcefe539db44e1dc44ae968020ab8399c09c586fc810e41b49fbb93a4e6900d678455a6aeb7288d3346f0f5eb471de25b4954b5264aa120a84c2a0d44e6369a0c40666a221e02340e5bd43edfab392dfbc9cd9802694e6b0e0118496a18074629130bf9aad7e7ecedf50135202082e2cca40fdff2d3cd234fcfacd35ae58dd497a11759d8ef46dfe2aa82d796b5eea0a03416c985084a283770e6857e3c20372c03874b2c6a6b6bed206610d40b5ec6810f7285e0e016c82663caec13520f2bcc33ea57b334f4fa6e0f88900c4e0c027b18000d6088968d80018bfabf10b91a003ef221e26160a506201a203d279c68a07ab97fbf03044d0100b0c3222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9ed4d88091830c4b6e2ac07574e652283');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755e173278dd8c5b3848580d0', '\x28b52ffd649d023d0c0046513e30606bdb300c1b55f00d000048a791b2ef915a178d66ff3f47884567bbec4a214985cc8448e477f74ea2f82c0da60616012d0032003100ddb1a117fd41d0f48eae651463245ba1d1cdbbcd87d9d7bcab5f27abc26402bc7973f7fa7a59ae7eb58fb9991b120d42c185b23d1f516a201e0630e1b2e078401c04b501e270aaddebda54d248e183a41aad95b6f9e06cfe52b649a17f93075335e1c823491ca1cf2b18c57e35276cc0e85a15d7aedd7c7e7db57f39f23c0925989dec63dea87aebc48100c3408522119994317c4fc6dede5a2a6ba9f861c76263393817c666e25c546438cf39e2c72ccb0f5f1f61613743f1c34c0190491267122535202082e4d4980fe8c4989fb412049fb48f8fbb355b00a63b7cde545ba84507e985b073c1f938b8462e7401c818c6d912f4917f6e694f0808098d26b0c812899460266de925e26f0853bb8ca206155fb0f207dca67d32989d264a81870814c5905680334cec01020014c5468612042e8e031701800381be08b508d4e38496096c0d6c5fe2646d7fbf03042dcf3a84');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755e472e7a6c9c67b39db8209', '\x28b52ffd649502ad0c00e612422e7069dbfc7ff8aeb601558da0d2c0b46e34263b80c9ff6c595f350d66fd0ba3814c9c9696567a6571edcbfe774d11320038003400163ef9e4ab51c2582b954fba372129a1f9129cd7e06b345ef929efaead70c0e3ab6bddf4d7d618b629635a72138db7fbeada0f263d2c0703c6e4616131306741832210270405069e50585c44a8c7361aa07bd756b8bef848536d24eadc56af631bfd489bfc391b7deac751c45210773051e48e1721be22f9294a1ba781b6c698bed7b6bfeeb9e76884d64ff9b73b18d8ccf93cae6cf35fb01154733ad8565994791399cc61fb2ca11820df9f259433be48547463b1282a906522a26289d021ff4b6767dcfa4a5f1bbbce386c0e01904591670135202082c398391fd089313f562c3fe8f40a710198dae173516d57ad1da41fc2f782f37320966bb90064c6e05a824b03b372dacc775649821e729b9bbaf7018040630af678438d12ccbc2d7f200e65614b93216c69c71e1098f65d8024172c811021101cc1d7821c4e7c4008e017ec7f01b236405f8921da61407583902fc0fc0312e1141a797f3f0f04617ef954');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e98755e6705387d9cdfe7e823994', '\x28b52ffda4c71602009c0c0086913f326045db06300c1b45c1175b140506a66844b36d5577f7f1dadfb26275d8e183a87915d1038bb4b4b4b27b13c5a76d8b9138072f0034002f000fedf3c7a5f31949194d3778bc3d6f143ac40b3bffe5ddb5b812981e5feba8df97ae60a3b2452bb8065d5deef1b5013253200b840847c3223878401a14ecd3424e05f1712134c32fdbc160a01c06b4ac3542e8e94ba8db2a45a116a7d3f6fc9c8d4235d22b940fd64a9ff36b71059b24b148f4f7c457ed49fe0aa5f189d173eedc51f82e5d59f4bdb6fd9526b622594c1e600d4546273416808ca4a99808d0c0c722f65b67e630ebb1de97e532873189008c24318cf3e29cd0b4b3cdbfada7f25f2ce23c1e38202082e3d0a00f87f293e781fec6b5dc1a2611d99fa18b2cac77236b215dc14bcb72eba023342ec785144a106829631e8c34ec1781168bdada5a3b706a04f502a6e680885cd1e11d486ba0050ce4f4f27720948185e88527101d2d30dfa85ccc12b0ebaf3d608132088104d4087e2dc841668380d982fd2d40fa06d0573e447b0ca8de20f405987340229c422befef77804d0100b0bc222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9e54d88094430c4b60ead0757e2de96f4');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e9875cc7829c9b98170481de1f58', '\x28b52ffd64ab02fd0a00665136205069eb43a9463c13d42cc19bdf7238720532535bb9a5454901b53473663241132a002b0030000b836f5b6177ca29aefd52ab5b7d2248df402f9892911e91eb177b799bf298fd5f6b5ef1edfbb6ad9657db18b9a73c045f3ba4d61d29e62b76848d71ea952895ac3db045bca8759a72f1fc920adf408fac947ec61c063e058e87d2c0f980c3b04b1375148ef38ae83f0c45e21d3f286802400381d006d218f76bc5fd5e33a4752bf22fec548d04bacf5f28a2e978e4711c9f3868a2088e370de351440758abb4893e9cf2514417f31709a754449f519c911e302010460861901f8cc60739525d272f6861c389825739a3d0e43d2a6ef81374ce253007174645ee2ef76fee415c9a792fb8df09901bfcbea0ed0798ccd0ee2cd80ff068811a8e80fc849fe2c0a1078410a09327501740e008f69118cd2fe03883395d64e39a22c0e4856f1bf8d0d48739f26dc12604020b9d67d3b7e05cb97e3f63054998411c');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e9875f1777b3a8ccccbd25d26368', '\x28b52ffd6460029d0b00b6903c2f706975fc7ff8aeb601558d800902dc865d49316a6b9348044691a61fa1a73e26dfc32594954d52a4165ef2e95953042d003000300072bae44fbb244d494ee8727a9e49c607145fc7379dbbfff090569815d0afbeb59765839bf655cb607deec22e1b030be7d104050790454b8bd091a7c16058046ac3482bcc8a2007f22abd4e287d9446d5732673bed914f96624bd571da51d55a92c85250d45b1e4f1b6b8ca7ddbd21f67da320b4618e1f4d6bededffa315048c35b0a9f00dd8509350c260ec70c1dd5b1e34dc7fdfe5ef65e961b66242e5984d1282e146622a282f1e6899fcb2e37ac3d96719b03e5861902a0a3280e302020828418311fe8c4989f13126497b4a717fa8c6a38643b0a96a8a6ab161dc00642f002d738f0a4b990021e394ca5210190b35bc10bfc99638e12ccd4964810cfb230aac8106889081e3059fb4044921494800a080cc5e0cfc011277640025841025bb85c0dc077220bfb31c4da60040c68df09890ae07af2fc7ec20a85109b12');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e9875f437110bdef026426b7c8af', '\x28b52ffd6450028d0b00b6503c2e80a93a33c0a4a835898c951688df0cdcfea4943f2c6dd34a25ccf4326816574dc2124aa36c29f28b836980891b022d0030003000f271c8673b0451463ed19b68cea8919223614b48bdbbbff0d1d6ec02f8ccd686d57bef29446efb6ad3e267b6061e81c4501080c0b8030d6adaca5402928473b48ed2d6ecb2ea6329e5f8745c42eb2b0aca6e0a996935903ed07b6dc904dff4a898c58e659ad8e1de57f7b88f75e3938938ed8a32ca48bdb7afee730d23d7806ad0854db8180b4943e471244905dff431e3cbc70dff42b00bc178610562a21d289bc4c452221e26146f8ef83bedf2c2db675ac77996176607c5374d1c2f20208285949c0fe8c4941f63126495b4974ebb8c52c8e31df7aca916a1960e440b41eb02d03880b4b9d002021de6d02460225fb67214e87384992698495bee409c89c28e3243d0d20d3d20eff64d08491e20810e22200083de005e9058c0086016c47f6111364020a6ed72a0ae81b70628f7134a1e30bdccbf5f060237f49f8a');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e9875f49731abbc046b029723dac', '\x28b52ffda4821602007c0b0006d03a2f80b93933c029c69044c6ca8a0fd89bedc62324f05f6b6965c1b351d868cfa8308d2a922489c89d92be382d0d70dc132a0030002c005e9b2947d0a514a324d901f16b7ed3d9afc276bde5a1add70af86babbfea2b5f61805af65586c1bfb60697866c78382e8c0842b0801606f51658b2fae080604990d0c033166cad1e9fd49982e2634b51aff6331f8d12f966443f1edb299d0df95afea6c9452437f4b4b54daea7b4f4f8480d19329cde1a664d934a911c3c108106f5a8dee4118d44068334194546d24c445434de4e72bf6197735cf617dbb48a758e73100098697298965c24fbea7acd451cca91d330202082c3cca40f9bf393e791aec76168f19197a21f3bb5eccbc54cebe05e1a84f2c20065d031c379ff406c581687465fd4d4d6dac1c920a81794940315e46ae0c119201b8a296327241cad30dfa8dacd92efeba71f704019746002eb18f407f0c2c80601b305f15958a4060861da2e07aa37f0d000e539a1e801d3cbfcfb2d204d0100b072222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9ed4d8809ba2fc4b684ac0757ca2ae95e');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e9875f4f75168f6f7eb839bff1ef', '\x28b52ffd645002c50b00c6103e326045db06300c1b45c1175b1405064cfdf8ef925a2f1bfafd259f6a6221cad678a0896efd23ea16e995bd59dd9de7906c0c602e00300031006e2314a74708aad4ed8b349a33a2f0f140e7d0d5a8e5bffc9bae4509bc355de9241f81ddcacbb09760d77b6bba018e8116301c088f4a02a66191b09183896510ccea0f4ed7a2f03bc61148dac857871f6cdde3b43a3c3175d5421faf431ad2e456b8218e24352446a7b449feca699c32ca2eca1f7cf0d5e8d84bf267d25dbe8051c8d380a3a17191d2c001229bc0019bb4b58cced6ee3e53aa4ca9dae9c622733d3418800c6e2e2a0234d13bead7aedc4e636f5d5a6699dae9a608d824a9b72f20208285949c0fe8c4941f63126495b4974ebb8c52c8e31df7aca916a1960e440b21e802d03880b4b9d002021de6d02460ca595e3936f489c34c13cca42d7720ce446147992168e9861e9077fb2684240f904007111080416f002f482c6004300be2bfb0081b2010d3763950d7c05b0394fb09250f985ee6df2f0301e8ead707');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e9875f53768490885125ba73b1c6', '\x28b52ffd645a02ad0b0026913d2e7069dbfc7ff8aeb601558da0d200aafd76155b4ada6db4d6e5bd81fe009978cd4369916e213b23bae749fe7b05112f0030003200dff853fa509fef25d4349084060e740eddf3f0312b5f4bb16faa581560b1a94627b956b62ac3d32e9e648b9fc5a61ad931c068e019a1a4aaa026c88526801b0bfee054b1ca995c8a4f95e4bb747342ea9ae93c2e4a4aba6752fbd521f5f93491a45e543f9828ea47f35e65c9b597cb6f22a465953ff8e07bdeb18d5cab45e7a80f90c58143843a331238940605c66708095bb4757c666b77f65ad7b5ae667a91a864080ba6a850cb4444c5f2de50db9cdd661a5b2ccbda646aa61b02608ba2de022f2020828414391fe8c4989f6312a496b4a717faac6b08643bfe95a8a6ab161da80682e602d438c0f4b990021239cca32101e4b0afe01bfe70d1a60ecc249442109fb230a7c81068c9070f384cfb3444920e4a8084080cc0c093811d483604cc16f4cf42e469205157e5e76845837018909e271c69a09a72ff7e020874f09864');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e9875f5575eb8369daf83d18b7aa', '\x28b52ffd649502b50c000692403070456d03fc7ff073b587aa6a047d407edb0d50a4bf5ab19d24ab8b516494a6f6ed8bf923b514db5ed9c5b52ff7ff9a2f310033003200d2ca463251364d8dd23e491d8671286c28a08bd055d9f737fcc3f7ca02d35ff8beea3bc6f374d59670ea31f08cbdbff00d17431a81613031a04837a081c8510fa67342f458e850101fc4f7caf756cac66a5aeb56ae514ceba8a7d5516a51576df3f2461892d41c50c6dc1ffb75a492990ec6b384637cdde3f8e083afca18f96a3f3629b553df777f9f6ee1a059d4e7f18b07682250089994b52997ac45f71ba23744b7a52912131e291100134b998808a0c8d89cf69defb6b4c85fbc6312dc200232496a99f4b8da6a8e2538202082c398391fd089313fc524083cd91efa18214928c401606a87cf45b55db576907e08df0bcecf8158aee5029019836b092e0dccca6933df5925097a7236bf0296dc420040d6980d7b14a1460966de963f1087b2b0a5c910b6b4630f084cfb2e989d0b96428810088ee06b410e273e2004f00bf6bf00591ba0afc410ed30a0ba41c81760fe0189700a8dbcbf9f0702a5ef7c34');
INSERT INTO hookgate_history.payloads_1799214285274 VALUES ('\x01a2e9875f5a71b1b52b605a71eee57f', '\x28b52ffd647f02250c00d6913f3070b5d501fc7ff8b93ac3c0ffc7695c6ee55656e4e9416b498a155fe6e3570b1042683c92ca1542524a24bce4d3e3260e3000340032001d1d7f1cf2a61d82a6e30f7419354d242382135fc7377db32f7958bfd28b45b801e6d5d7381a815af635bbb0fea65d2b099277700e38e9e0588320a12049d9035a80ae8701a2a5442463288915a15753fe7f4f2aa3f32897d46baae7a3b2926f3ed03b0ddc4d0e8a55bc58a68917ee6d6d0efb584b6f9848bb56c308239cded957fb1a2f9666a47c189ba5f637e63d100c8555a08004ddd431e34bc7fdde5e98bd305e580130b90a251330a994000d03146f8ef8b76b79e1ec2177d3b8062f1c71bd9841a09ba632202082c3149d0fd089313fe6258836d95e5a7b53ea33d953adb6d61d440742f005cf71f06bb99005c03a8c2d49d02507cfd5f90808d09a7b43a138e83cc1ccda3289c4b520acea19650d24be10e40f684cfb3a40921196c08910101003c00086303183100054d4bf0b91a701f0910e115f06d63700d500e93de14403d595fbf73b40d0c9729d');


--
-- Data for Name: replay_destinations; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.replay_destinations VALUES (1799214290360, 'hosted/crm');


--
-- Data for Name: replay_items; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.replay_items VALUES ('\x000001a2e98755b8686f737465642f63726d0001a2e98743897391b3121cfa6f84a367', 3575550908690650045, 126);


--
-- Data for Name: replay_stops; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--



--
-- Data for Name: replays; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.replays VALUES (1799214290360, 1799214290360, 0, '', 0, 0, 0, '\x7b2266696c746572223a7b2274656e616e74223a22686f73746564222c22736f75726365223a6e756c6c2c2274797065223a6e756c6c2c226964223a6e756c6c2c226b6579223a227265706c61796564222c227374617465223a6e756c6c2c2264657374696e6174696f6e223a6e756c6c2c2273696e6365223a6e756c6c2c22756e74696c223a6e756c6c2c226669656c6473223a5b5d7d2c22617272697665645f6265666f7265223a313739393231343238353730362c22746f223a22686f737465642f63726d222c2272617465223a3130302c226e65775f6b6579223a747275652c2277686f223a226170692e61646d696e5f746f6b656e2028746f6b656e20636f6e66696775726174696f6e29222c22726561736f6e223a22227d', '\x7b226c6173745f73656c6563746564223a2230316132653938372d343338392d373339312d623331322d316366613666383461333637222c2269735f73656c6563746564223a747275652c22746f74616c223a312c22636f756e7473223a7b2264656c697665726564223a302c22736b6970706564223a302c226661696c6564223a302c22626c6f636b6564223a302c226d697373696e67223a302c22756e726f75746564223a307d2c2277616974696e675f666f72223a5b5d7d');


--
-- Data for Name: schema_versions; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.schema_versions VALUES (1, 1);
INSERT INTO hookgate_history.schema_versions VALUES (2, 1);
INSERT INTO hookgate_history.schema_versions VALUES (3, 3);
INSERT INTO hookgate_history.schema_versions VALUES (-1066074967557942140, 0);


--
-- Data for Name: states_1799214285274; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98743717267bc802341213140d7', 'ledger', 'delivered', 1799214285775);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e987438275dc98c19338b9d31957', 'acme/mailer', 'filtered', 1799214285775);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e987438275dc98c19338b9d31957', 'ledger', 'filtered', 1799214285775);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e987438e77d8af5d29fb9a92ae8f', '', 'dropped', 1799214285773);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98743717267bc802341213140d7', 'acme/mailer', 'delivered', 1799214285776);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98743897391b3121cfa6f84a367', 'hosted/crm', 'delivered', 1799214285776);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755c27071b50fa650bdd0db66', 'ledger', 'delivered', 1799214290423);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755cb722cbeb6f42380707ea1', 'ledger', 'delivered', 1799214290423);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755e472e7a6c9c67b39db8209', 'hosted/crm', 'waiting', 1799214290427);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755c27071b50fa650bdd0db66', 'acme/mailer', 'parked', 1799214290431);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755d9748c8e6b93c9253dd9bc', 'hosted/crm', 'waiting', 1799214290431);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755e173278dd8c5b3848580d0', 'suspended/(held)', 'waiting', 1799214290431);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755d6772b8293cf3184cf1bf4', 'acme/lines', 'parked', 1799214290438);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755e6705387d9cdfe7e823994', 'hosted/crm', 'waiting', 1799214290442);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755c672c59c17fa8dfd70e807', 'ledger', 'delivered', 1799214290446);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755dc72d5a4ed6ef87022abf0', 'hosted/crm', 'waiting', 1799214290446);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755c672c59c17fa8dfd70e807', 'acme/mailer', 'waiting', 1799214290449);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755cf71e482bb722bfb4fb157', 'acme/warehouse', 'waiting', 1799214291449);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 'acme/warehouse', 'waiting', 1799214292167);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e9875cc7829c9b98170481de1f58', 'alerts', 'delivered', 1799214292311);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e98755cb722cbeb6f42380707ea1', 'acme/mailer', 'dropped', 1799214292457);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e9875f1777b3a8ccccbd25d26368', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e9875f437110bdef026426b7c8af', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e9875f49731abbc046b029723dac', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e9875f4f75168f6f7eb839bff1ef', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e9875f53768490885125ba73b1c6', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e9875f5575eb8369daf83d18b7aa', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214285274 VALUES ('\x01a2e9875f5a71b1b52b605a71eee57f', '', 'queued', 0);


--
-- Data for Name: steps_1799214285274; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e987438e77d8af5d29fb9a92ae8f', 1799214285773, 1022826127, 0, 0, 'dropped', '', '\x69747320726f757465732068617665206e6f2064657374696e6174696f6e');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e987438275dc98c19338b9d31957', 1799214285775, 1022826128, 0, 0, 'filtered', 'ledger', '\x607768656e602069732066616c7365');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e987438275dc98c19338b9d31957', 1799214285775, 1022826129, 0, 0, 'filtered', 'acme/mailer', '\x607768656e602069732066616c7365');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98743717267bc802341213140d7', 1799214285775, 1022826130, 200, 1263, 'delivered', 'ledger', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98743897391b3121cfa6f84a367', 1799214285776, 1022826131, 200, 2037, 'delivered', 'hosted/crm', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98743717267bc802341213140d7', 1799214285776, 1022826132, 200, 1247, 'delivered', 'acme/mailer', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755c27071b50fa650bdd0db66', 1799214290423, 1022826133, 422, 2138, 'failed', 'acme/mailer', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cb722cbeb6f42380707ea1', 1799214290423, 1022826134, 200, 2378, 'delivered', 'ledger', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cb722cbeb6f42380707ea1', 1799214290423, 1022826135, 422, 2142, 'failed', 'acme/mailer', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755c27071b50fa650bdd0db66', 1799214290423, 1022826136, 200, 2842, 'delivered', 'ledger', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 1799214290426, 1022826137, 503, 3665, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755e472e7a6c9c67b39db8209', 1799214290427, 1022826138, 0, 0, 'waiting', 'hosted/crm', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755c27071b50fa650bdd0db66', 1799214290431, 1022826139, 0, 0, 'parked', 'acme/mailer', '\x34323220556e70726f6365737361626c6520456e74697479');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755d9748c8e6b93c9253dd9bc', 1799214290431, 1022826140, 0, 0, 'waiting', 'hosted/crm', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cb722cbeb6f42380707ea1', 1799214290431, 1022826141, 0, 0, 'parked', 'acme/mailer', '\x34323220556e70726f6365737361626c6520456e74697479');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755e173278dd8c5b3848580d0', 1799214290431, 1022826142, 0, 0, 'waiting', 'suspended/(held)', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 1799214290434, 1022826143, 503, 1565, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755d6772b8293cf3184cf1bf4', 1799214290435, 1022826144, 422, 13772, 'failed', 'acme/lines', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755d6772b8293cf3184cf1bf4', 1799214290438, 1022826145, 0, 0, 'parked', 'acme/lines', '\x6974656d2032206f6620333a2034323220556e70726f6365737361626c6520456e74697479');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755e6705387d9cdfe7e823994', 1799214290442, 1022826146, 0, 0, 'waiting', 'hosted/crm', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755c672c59c17fa8dfd70e807', 1799214290446, 1022826147, 200, 1022, 'delivered', 'ledger', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755dc72d5a4ed6ef87022abf0', 1799214290446, 1022826148, 0, 0, 'waiting', 'hosted/crm', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755c672c59c17fa8dfd70e807', 1799214290449, 1022826149, 0, 0, 'waiting', 'acme/mailer', '\x626568696e642061207061726b6564206576656e74206f6620697473206b6579');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 1799214290502, 1022826150, 503, 947, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 1799214290589, 1022826151, 503, 1012, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 1799214290991, 1022826152, 503, 1034, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 1799214291442, 1022826153, 0, 0, 'waiting', 'acme/warehouse', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cf71e482bb722bfb4fb157', 1799214291449, 1022826154, 0, 0, 'waiting', 'acme/warehouse', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 1799214291480, 1022826155, 503, 992, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 1799214291901, 1022826156, 503, 1056, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cd7000bda5a612f4ff4bbf', 1799214292167, 1022826157, 503, 1098, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e9875cc7829c9b98170481de1f58', 1799214292311, 1022826158, 200, 1787, 'delivered', 'alerts', '\x');
INSERT INTO hookgate_history.steps_1799214285274 VALUES ('\x01a2e98755cb722cbeb6f42380707ea1', 1799214292457, 216317244, 0, 0, 'dropped', 'acme/mailer', '\x72656d6f766564206279206f70657261746f723a20756e77616e746564');


--
-- Data for Name: terms_1799214285274; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.terms_1799214285274 VALUES (-7259843886184643493, '\x01a2e987438275dc98c19338b9d31957');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-6917674007698065319, '\x01a2e98743717267bc802341213140d7');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-6902142486801954462, '\x01a2e987438275dc98c19338b9d31957');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-4637817910975377260, '\x01a2e98743897391b3121cfa6f84a367');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-4147268278293973290, '\x01a2e98743717267bc802341213140d7');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-3360956381356776500, '\x01a2e987438e77d8af5d29fb9a92ae8f');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (3333414444708780065, '\x01a2e987438e77d8af5d29fb9a92ae8f');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-9052861357897915149, '\x01a2e98755c27071b50fa650bdd0db66');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-9052861357897915149, '\x01a2e98755c672c59c17fa8dfd70e807');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (437886033113749843, '\x01a2e98755c27071b50fa650bdd0db66');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (437886033113749843, '\x01a2e98755c672c59c17fa8dfd70e807');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-7291438265229547340, '\x01a2e98755d9748c8e6b93c9253dd9bc');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-2308482153333423790, '\x01a2e98755d6772b8293cf3184cf1bf4');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (2231045589466502924, '\x01a2e98755cd7000bda5a612f4ff4bbf');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (2231045589466502924, '\x01a2e98755cf71e482bb722bfb4fb157');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (4007316747115637510, '\x01a2e98755cb722cbeb6f42380707ea1');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (6570088601402048849, '\x01a2e98755cb722cbeb6f42380707ea1');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-7291438265229547340, '\x01a2e98755dc72d5a4ed6ef87022abf0');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-8687043694419208435, '\x01a2e98755e173278dd8c5b3848580d0');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-3683611147495531447, '\x01a2e98755e472e7a6c9c67b39db8209');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-3683611147495531447, '\x01a2e98755e6705387d9cdfe7e823994');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-2080820651120804331, '\x01a2e98755e472e7a6c9c67b39db8209');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-2080820651120804331, '\x01a2e98755e6705387d9cdfe7e823994');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (6286515888681493015, '\x01a2e9875cc7829c9b98170481de1f58');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-4691495225316064505, '\x01a2e9875f437110bdef026426b7c8af');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-4691495225316064505, '\x01a2e9875f49731abbc046b029723dac');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-2070057742517017987, '\x01a2e9875f437110bdef026426b7c8af');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-2070057742517017987, '\x01a2e9875f49731abbc046b029723dac');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (1847644118592915546, '\x01a2e9875f1777b3a8ccccbd25d26368');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-9052861357897915149, '\x01a2e9875f4f75168f6f7eb839bff1ef');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-7291438265229547340, '\x01a2e9875f5a71b1b52b605a71eee57f');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-3683611147495531447, '\x01a2e9875f5575eb8369daf83d18b7aa');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (-2080820651120804331, '\x01a2e9875f5575eb8369daf83d18b7aa');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (437886033113749843, '\x01a2e9875f4f75168f6f7eb839bff1ef');
INSERT INTO hookgate_history.terms_1799214285274 VALUES (2231045589466502924, '\x01a2e9875f53768490885125ba73b1c6');


--
-- Name: outbox_position_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.outbox_position_seq', 1, false);


--
-- Name: parking_audit_number_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.parking_audit_number_seq', 1, true);


--
-- Name: queue_sequence; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.queue_sequence', 1799214292787384, true);


--
-- Name: webhook_events_position_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.webhook_events_position_seq', 1, false);


--
-- Name: backlog_events backlog_events_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.backlog_events
    ADD CONSTRAINT backlog_events_pkey PRIMARY KEY (key, destination, "position");


--
-- Name: backlog_keys backlog_keys_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.backlog_keys
    ADD CONSTRAINT backlog_keys_pkey PRIMARY KEY (key, destination);


--
-- Name: backlog_settings backlog_settings_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.backlog_settings
    ADD CONSTRAINT backlog_settings_pkey PRIMARY KEY (name);


--
-- Name: backlog_totals backlog_totals_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.backlog_totals
    ADD CONSTRAINT backlog_totals_pkey PRIMARY KEY (destination, tenant);


--
-- Name: claims claims_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.claims
    ADD CONSTRAINT claims_pkey PRIMARY KEY (key);


--
-- Name: key_sequences key_sequences_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.key_sequences
    ADD CONSTRAINT key_sequences_pkey PRIMARY KEY (destination, key);


--
-- Name: outbox outbox_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.outbox
    ADD CONSTRAINT outbox_pkey PRIMARY KEY ("position");


--
-- Name: parked_events parked_events_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.parked_events
    ADD CONSTRAINT parked_events_pkey PRIMARY KEY (key, sequence);


--
-- Name: parked_keys parked_keys_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.parked_keys
    ADD CONSTRAINT parked_keys_pkey PRIMARY KEY (key);


--
-- Name: parking_audit parking_audit_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.parking_audit
    ADD CONSTRAINT parking_audit_pkey PRIMARY KEY (number);


--
-- Name: parking_progress parking_progress_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.parking_progress
    ADD CONSTRAINT parking_progress_pkey PRIMARY KEY (effect);


--
-- Name: processed_events processed_events_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.processed_events
    ADD CONSTRAINT processed_events_pkey PRIMARY KEY (effect, destination);


--
-- Name: queue_counts queue_counts_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.queue_counts
    ADD CONSTRAINT queue_counts_pkey PRIMARY KEY (backend, is_dead, tenant);


--
-- Name: queue_identity queue_identity_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.queue_identity
    ADD CONSTRAINT queue_identity_pkey PRIMARY KEY (id);


--
-- Name: queue_keys queue_keys_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.queue_keys
    ADD CONSTRAINT queue_keys_pkey PRIMARY KEY (group_id, is_dead);


--
-- Name: queue_messages queue_messages_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.queue_messages
    ADD CONSTRAINT queue_messages_pkey PRIMARY KEY (group_id, is_dead, sequence);


--
-- Name: queue_sent queue_sent_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.queue_sent
    ADD CONSTRAINT queue_sent_pkey PRIMARY KEY (id);


--
-- Name: schema_versions schema_versions_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.schema_versions
    ADD CONSTRAINT schema_versions_pkey PRIMARY KEY (version);


--
-- Name: webhook_events webhook_events_pkey; Type: CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.webhook_events
    ADD CONSTRAINT webhook_events_pkey PRIMARY KEY ("position");


--
-- Name: audit audit_pkey; Type: CONSTRAINT; Schema: hookgate_control; Owner: -
--

ALTER TABLE ONLY hookgate_control.audit
    ADD CONSTRAINT audit_pkey PRIMARY KEY (id);


--
-- Name: head head_pkey; Type: CONSTRAINT; Schema: hookgate_control; Owner: -
--

ALTER TABLE ONLY hookgate_control.head
    ADD CONSTRAINT head_pkey PRIMARY KEY (id);


--
-- Name: plugin_parts plugin_parts_pkey; Type: CONSTRAINT; Schema: hookgate_control; Owner: -
--

ALTER TABLE ONLY hookgate_control.plugin_parts
    ADD CONSTRAINT plugin_parts_pkey PRIMARY KEY (digest, part);


--
-- Name: plugins plugins_pkey; Type: CONSTRAINT; Schema: hookgate_control; Owner: -
--

ALTER TABLE ONLY hookgate_control.plugins
    ADD CONSTRAINT plugins_pkey PRIMARY KEY (digest);


--
-- Name: schema_versions schema_versions_pkey; Type: CONSTRAINT; Schema: hookgate_control; Owner: -
--

ALTER TABLE ONLY hookgate_control.schema_versions
    ADD CONSTRAINT schema_versions_pkey PRIMARY KEY (version);


--
-- Name: sessions sessions_pkey; Type: CONSTRAINT; Schema: hookgate_control; Owner: -
--

ALTER TABLE ONLY hookgate_control.sessions
    ADD CONSTRAINT sessions_pkey PRIMARY KEY (id);


--
-- Name: tenants tenants_pkey; Type: CONSTRAINT; Schema: hookgate_control; Owner: -
--

ALTER TABLE ONLY hookgate_control.tenants
    ADD CONSTRAINT tenants_pkey PRIMARY KEY (name);


--
-- Name: tokens tokens_digest_key; Type: CONSTRAINT; Schema: hookgate_control; Owner: -
--

ALTER TABLE ONLY hookgate_control.tokens
    ADD CONSTRAINT tokens_digest_key UNIQUE (digest);


--
-- Name: tokens tokens_pkey; Type: CONSTRAINT; Schema: hookgate_control; Owner: -
--

ALTER TABLE ONLY hookgate_control.tokens
    ADD CONSTRAINT tokens_pkey PRIMARY KEY (id);


--
-- Name: counts counts_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.counts
    ADD CONSTRAINT counts_pkey PRIMARY KEY (tenant, slot, measure);


--
-- Name: deliveries_1799214285274 deliveries_1799214285274_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.deliveries_1799214285274
    ADD CONSTRAINT deliveries_1799214285274_pkey PRIMARY KEY (delivery);


--
-- Name: erasures erasures_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.erasures
    ADD CONSTRAINT erasures_pkey PRIMARY KEY (last_key, first_key, tenant);


--
-- Name: events_1799214285274 events_1799214285274_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.events_1799214285274
    ADD CONSTRAINT events_1799214285274_pkey PRIMARY KEY (event);


--
-- Name: gaps gaps_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.gaps
    ADD CONSTRAINT gaps_pkey PRIMARY KEY (id);


--
-- Name: health health_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.health
    ADD CONSTRAINT health_pkey PRIMARY KEY (tenant, endpoint, name);


--
-- Name: partitions partitions_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.partitions
    ADD CONSTRAINT partitions_pkey PRIMARY KEY (id);


--
-- Name: partitions partitions_start_key; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.partitions
    ADD CONSTRAINT partitions_start_key UNIQUE (start);


--
-- Name: payloads_1799214285274 payloads_1799214285274_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.payloads_1799214285274
    ADD CONSTRAINT payloads_1799214285274_pkey PRIMARY KEY (event);


--
-- Name: replay_destinations replay_destinations_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.replay_destinations
    ADD CONSTRAINT replay_destinations_pkey PRIMARY KEY (replay, destination);


--
-- Name: replay_items replay_items_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.replay_items
    ADD CONSTRAINT replay_items_pkey PRIMARY KEY (item);


--
-- Name: replay_stops replay_stops_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.replay_stops
    ADD CONSTRAINT replay_stops_pkey PRIMARY KEY (stop);


--
-- Name: replays replays_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.replays
    ADD CONSTRAINT replays_pkey PRIMARY KEY (id);


--
-- Name: schema_versions schema_versions_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.schema_versions
    ADD CONSTRAINT schema_versions_pkey PRIMARY KEY (version);


--
-- Name: states_1799214285274 states_1799214285274_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.states_1799214285274
    ADD CONSTRAINT states_1799214285274_pkey PRIMARY KEY (event, destination);


--
-- Name: steps_1799214285274 steps_1799214285274_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.steps_1799214285274
    ADD CONSTRAINT steps_1799214285274_pkey PRIMARY KEY (event, happened_at, serial);


--
-- Name: terms_1799214285274 terms_1799214285274_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.terms_1799214285274
    ADD CONSTRAINT terms_1799214285274_pkey PRIMARY KEY (term, event);


--
-- Name: backlog_keys_destination_due_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX backlog_keys_destination_due_idx ON hookgate.backlog_keys USING btree (destination, due) WHERE (due IS NOT NULL);


--
-- Name: backlog_keys_destination_oldest_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX backlog_keys_destination_oldest_idx ON hookgate.backlog_keys USING btree (destination, oldest) WHERE (oldest IS NOT NULL);


--
-- Name: backlog_keys_key_destination_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX backlog_keys_key_destination_idx ON hookgate.backlog_keys USING btree (key, destination) WHERE (due IS NULL);


--
-- Name: claims_expiry_hour_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX claims_expiry_hour_idx ON hookgate.claims USING btree (expiry_hour);


--
-- Name: outbox_destination_key_position_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX outbox_destination_key_position_idx ON hookgate.outbox USING btree (destination, key, "position");


--
-- Name: processed_events_processed_at_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX processed_events_processed_at_idx ON hookgate.processed_events USING btree (processed_at);


--
-- Name: queue_keys_is_dead_tenant_waiting_since_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX queue_keys_is_dead_tenant_waiting_since_idx ON hookgate.queue_keys USING btree (is_dead, tenant, waiting_since) WHERE (leased_until IS NULL);


--
-- Name: queue_keys_leased_until_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX queue_keys_leased_until_idx ON hookgate.queue_keys USING btree (leased_until) WHERE (leased_until IS NOT NULL);


--
-- Name: queue_messages_queued_at_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX queue_messages_queued_at_idx ON hookgate.queue_messages USING btree (queued_at) WHERE ((NOT is_dead) AND (queued_at > 0));


--
-- Name: queue_messages_queued_at_idx1; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX queue_messages_queued_at_idx1 ON hookgate.queue_messages USING btree (queued_at) WHERE (is_dead AND (queued_at > 0));


--
-- Name: queue_sent_expires_at_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX queue_sent_expires_at_idx ON hookgate.queue_sent USING btree (expires_at);


--
-- Name: webhook_events_key_position_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX webhook_events_key_position_idx ON hookgate.webhook_events USING btree (key, "position");


--
-- Name: audit_by_tenant; Type: INDEX; Schema: hookgate_control; Owner: -
--

CREATE INDEX audit_by_tenant ON hookgate_control.audit USING btree (tenant, id);


--
-- Name: sessions_by_expiry; Type: INDEX; Schema: hookgate_control; Owner: -
--

CREATE INDEX sessions_by_expiry ON hookgate_control.sessions USING btree (expires_at);


--
-- Name: sessions_by_tenant; Type: INDEX; Schema: hookgate_control; Owner: -
--

CREATE INDEX sessions_by_tenant ON hookgate_control.sessions USING btree (tenant);


--
-- Name: tenants_by_version; Type: INDEX; Schema: hookgate_control; Owner: -
--

CREATE INDEX tenants_by_version ON hookgate_control.tenants USING btree (version);


--
-- Name: tokens_by_tenant; Type: INDEX; Schema: hookgate_control; Owner: -
--

CREATE INDEX tokens_by_tenant ON hookgate_control.tokens USING btree (tenant, id);


--
-- Name: deliveries_by_id_1799214285274; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX deliveries_by_id_1799214285274 ON hookgate_history.deliveries_1799214285274 USING btree (id_term, delivery);


--
-- Name: events_by_id_1799214285274; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX events_by_id_1799214285274 ON hookgate_history.events_1799214285274 USING btree (id_term, event);


--
-- Name: events_by_kind_1799214285274; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX events_by_kind_1799214285274 ON hookgate_history.events_1799214285274 USING btree (kind, event);


--
-- Name: events_by_source_1799214285274; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX events_by_source_1799214285274 ON hookgate_history.events_1799214285274 USING btree (source, event);


--
-- Name: events_by_tenant_1799214285274; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX events_by_tenant_1799214285274 ON hookgate_history.events_1799214285274 USING btree (tenant, event);


--
-- Name: failing; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX failing ON hookgate_history.health USING btree (endpoint, failed_at) WHERE (failed_at > succeeded_at);


--
-- Name: rejections_1799214285274; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX rejections_1799214285274 ON hookgate_history.deliveries_1799214285274 USING btree (delivery, source, status) WHERE (status >= 400);


--
-- Name: replays_by_tenant; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX replays_by_tenant ON hookgate_history.replays USING btree (substr(request, 1, 96));


--
-- Name: states_by_destination_1799214285274; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX states_by_destination_1799214285274 ON hookgate_history.states_1799214285274 USING btree (destination, event);


--
-- Name: states_by_state_1799214285274; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX states_by_state_1799214285274 ON hookgate_history.states_1799214285274 USING btree (state, event);


--
-- Name: unfinished_replays; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX unfinished_replays ON hookgate_history.replays USING btree (id) WHERE (finished_at = 0);


--
-- Name: outbox number_effect; Type: TRIGGER; Schema: hookgate; Owner: -
--

CREATE TRIGGER number_effect BEFORE INSERT ON hookgate.outbox FOR EACH ROW EXECUTE FUNCTION hookgate.number_effect();


--
-- Name: parked_events parked_events_key_fkey; Type: FK CONSTRAINT; Schema: hookgate; Owner: -
--

ALTER TABLE ONLY hookgate.parked_events
    ADD CONSTRAINT parked_events_key_fkey FOREIGN KEY (key) REFERENCES hookgate.parked_keys(key);


--
-- Name: FUNCTION number_effect(); Type: ACL; Schema: hookgate; Owner: -
--

REVOKE ALL ON FUNCTION hookgate.number_effect() FROM PUBLIC;


--
-- PostgreSQL database dump complete
--


