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
-- Name: deliveries_1799214206277; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.deliveries_1799214206277 (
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
-- Name: events_1799214206277; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.events_1799214206277 (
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
-- Name: payloads_1799214206277; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.payloads_1799214206277 (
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
-- Name: states_1799214206277; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.states_1799214206277 (
    event bytea NOT NULL,
    destination text NOT NULL COLLATE pg_catalog."C",
    state text NOT NULL COLLATE pg_catalog."C",
    changed_at bigint NOT NULL
);


--
-- Name: steps_1799214206277; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.steps_1799214206277 (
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
-- Name: terms_1799214206277; Type: TABLE; Schema: hookgate_history; Owner: -
--

CREATE TABLE hookgate_history.terms_1799214206277 (
    term bigint NOT NULL,
    event bytea NOT NULL
);


--
-- Data for Name: backlog_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_events VALUES ('acme.orders.parked', 'acme/mailer', '0000000000000000000000000000000000000005', '\x7b22636865636b73756d223a223835323735356665222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e6f72646572732e7061726b65642d31222c2267726f75705f6964223a2261636d652e6f72646572732e7061726b6564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061726b65642d31225d2c5b2263652d736f75726365222c222f61636d652f6f7264657273225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3339385a225d2c5b2263652d7375626a656374222c227061726b6564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343231313339382c5c2264656c69766572795c223a5c2230316132653938362d323134362d373062392d386231622d6133383636663139623238665c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c2276634c447249337341384e4b5a644c7a466b5737337336526454795335476a45415a5f6d4471535f4d5f4d5c222c5c2269645c223a5c227061726b65642d315c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132325c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303035222c227265636569766573223a312c22656666656374223a2276634c447249337341384e4b5a644c7a466b5737337336526454795335476a45415a5f6d4471535f4d5f4d227d2c2261646465645f6174223a313739393231343231313430342c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a226f7264657273222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b226c6564676572225d2c226d617463686564223a5b2261636d652f6d61696c6572222c226c6564676572225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a7b226572726f72223a2234323220556e70726f6365737361626c6520456e74697479222c2264657374696e6174696f6e223a2261636d652f6d61696c6572222c22617474656d707473223a312c2266697273745f6174223a313739393231343231313430332c226c6173745f6174223a313739393231343231313430347d7d0a7b226964223a227061726b65642d31222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('hosted.orders.paused', 'hosted/crm', '0000000000000000000000000000000000000011', '\x7b22636865636b73756d223a223633613031373063222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a22686f737465642e6f72646572732e7061757365642d31222c2267726f75705f6964223a22686f737465642e6f72646572732e706175736564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061757365642d31225d2c5b2263652d736f75726365222c222f686f737465642f6f7264657273225d2c5b2263652d74797065222c2275706c6f616465642e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3433395a225d2c5b2263652d7375626a656374222c22706175736564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343231313433392c5c2264656c69766572795c223a5c2230316132653938362d323136662d373738612d616662352d6236346663653466613333375c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c2275706c6f616465645c222c5c2276657273696f6e5c223a5c22322e302e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c2243592d466133344a3157386275634a734d68654a434439314e4d556f6232454a39764f534a7a45727145385c222c5c2269645c223a5c227061757365642d315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343230363536312c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132325c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303131222c227265636569766573223a312c22656666656374223a2243592d466133344a3157386275634a734d68654a434439314e4d556f6232454a39764f534a7a4572714538227d2c2261646465645f6174223a313739393231343231313434352c22726f757465223a7b2274656e616e74223a22686f73746564222c22736f75726365223a226f7264657273222c226b696e64223a2275706c6f616465642e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b22686f737465642f63726d225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a7b226964223a227061757365642d31222c22637573746f6d6572223a22706175736564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('acme.orders.parked', 'acme/mailer', '0000000000000000000000000000000000000006', '\x7b22636865636b73756d223a223961643365323262222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e6f72646572732e7061726b65642d32222c2267726f75705f6964223a2261636d652e6f72646572732e7061726b6564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061726b65642d32225d2c5b2263652d736f75726365222c222f61636d652f6f7264657273225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3430315a225d2c5b2263652d7375626a656374222c227061726b6564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c2264656c69766572795c223a5c2230316132653938362d323134392d373138622d383437332d6337353164623731623038325c222c5c226566666563745c223a5c22617a7661535359684c725653547237474936416a4d76456b4359466b54503631494177504e554f43747a305c222c5c22656e636f64696e675c223a5c226964656e746974795c222c5c22666c6167735c223a5b5d2c5c2267656e65726174696f6e5c223a302c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223133363130355c225d5d2c5c2269645c223a5c227061726b65642d325c222c5c226f626a6563745c223a7b5c22626f64795f73697a655c223a3133363130352c5c227368613235365c223a5c22373739386566656637613937343731326231656530663461653034343630346535356133666335326632336131346665343437383633323034616634653033345c222c5c2273697a655c223a3133363130357d2c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2272656365697665645f61745c223a313739393231343231313430312c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22765c223a327d225d2c5b22457874656e6465645061796c6f616453697a65222c22313336313035225d2c5b22686f6f6b676174652d6b657074222c22333833303430666566323232366164612f59574e745a533576636d526c636e4d75634746796132566b2e313739393231343231313434302e66366435316166393432636335306261225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303036222c227265636569766573223a312c22656666656374223a22617a7661535359684c725653547237474936416a4d76456b4359466b54503631494177504e554f43747a30227d2c2261646465645f6174223a313739393231343231313435342c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a226f7264657273222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2261636d652f6d61696c6572222c226c6564676572225d2c2270656e64696e675f66696c74657273223a31353738373835303431373137373930313731322c226f746865725f66696c74657273223a363036353130333539313937383632333633332c22756e64656369646564223a5b363036353130333539313937383632333633332c31353833323634383534333039323634383939355d7d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a5b22736f6674776172652e616d617a6f6e2e7061796c6f61646f66666c6f6164696e672e5061796c6f61645333506f696e746572222c7b2273334275636b65744e616d65223a22686f6f6b676174652d7061796c6f616473222c2273334b6579223a226c617267652f61636d652f6f72646572732f37373938656665663761393734373132623165653066346165303434363034653535613366633532663233613134666534343738363332303461663465303334227d5d');
INSERT INTO hookgate.backlog_events VALUES ('suspended.orders.suspended', 'suspended/(held)', '0000000000000000000000000000000000000013', '\x7b22636865636b73756d223a223138386565393465222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2273757370656e6465642e6f72646572732e73757370656e6465642d31222c2267726f75705f6964223a2273757370656e6465642e6f72646572732e73757370656e646564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c2273757370656e6465642d31225d2c5b2263652d736f75726365222c222f73757370656e6465642f6f7264657273225d2c5b2263652d74797065222c2275706c6f616465642e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3435325a225d2c5b2263652d7375626a656374222c2273757370656e646564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343231313435322c5c2264656c69766572795c223a5c2230316132653938362d323137632d373233662d393161362d3066616630363236386434625c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c2275706c6f616465645c222c5c2276657273696f6e5c223a5c22322e302e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c226331454f596446454f4945556a53334b496b7635344937306e636a4852765f7167684456415079647364635c222c5c2269645c223a5c2273757370656e6465642d315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343231313337322c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132385c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303133222c227265636569766573223a312c22656666656374223a226331454f596446454f4945556a53334b496b7635344937306e636a4852765f716768445641507964736463227d2c2261646465645f6174223a313739393231343231313435372c22726f757465223a7b2274656e616e74223a2273757370656e646564222c22736f75726365223a226f7264657273222c226b696e64223a2275706c6f616465642e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2273757370656e6465642f2868656c6429225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a7b226964223a2273757370656e6465642d31222c22637573746f6d6572223a2273757370656e646564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('hosted.acme_shop.bound', 'hosted/crm', '0000000000000000000000000000000000000014', '\x7b22636865636b73756d223a226637336336613537222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e73686f702e626f756e642d31222c2267726f75705f6964223a22686f737465642e61636d655f73686f702e626f756e64222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c22626f756e642d31225d2c5b2263652d736f75726365222c222f686f737465642f61636d655f73686f70225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3435375a225d2c5b2263652d7375626a656374222c22626f756e64225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343231313435372c5c2264656c69766572795c223a5c2230316132653938362d323138312d373633382d616431622d3533626461393734656531635c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c22785a61386c674732756c7068565751643242765a4935354347597a70564a79725f62753872734e64356d455c222c5c2269645c223a5c22626f756e642d315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343230363536312c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c2263652d686f6f6b676174656163636f756e745c222c5c22626f756e645c225d2c5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132305c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303134222c227265636569766573223a312c22656666656374223a22785a61386c674732756c7068565751643242765a4935354347597a70564a79725f62753872734e64356d45227d2c2261646465645f6174223a313739393231343231313436322c22726f757465223a7b2274656e616e74223a22686f73746564222c22736f75726365223a2261636d655f73686f70222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b22686f737465642f63726d225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a7b226964223a22626f756e642d31222c22637573746f6d6572223a22626f756e64222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('hosted.orders.paused', 'hosted/crm', '0000000000000000000000000000000000000012', '\x7b22636865636b73756d223a226135353039373631222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a22686f737465642e6f72646572732e7061757365642d32222c2267726f75705f6964223a22686f737465642e6f72646572732e706175736564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c227061757365642d32225d2c5b2263652d736f75726365222c222f686f737465642f6f7264657273225d2c5b2263652d74797065222c2275706c6f616465642e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3434365a225d2c5b2263652d7375626a656374222c22706175736564225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c2264656c69766572795c223a5c2230316132653938362d323137362d373764372d623933322d6632336537343233323736325c222c5c226566666563745c223a5c2237346a797a4e50553762596f445a693268744b36704d776f4c4c6b6b775474706c737a36673676464848675c222c5c22656e636f64696e675c223a5c226964656e746974795c222c5c22666c6167735c223a5b5d2c5c2267656e65726174696f6e5c223a302c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223133363130355c225d5d2c5c2269645c223a5c227061757365642d325c222c5c226f626a6563745c223a7b5c22626f64795f73697a655c223a3133363130352c5c227368613235365c223a5c22646363386262643934633036383263303135303861666164623033376136656563623039636265663535646664613731653765353066313533303332356366625c222c5c2273697a655c223a3133363130357d2c5c22706c7567696e5c223a7b5c226e616d655c223a5c2275706c6f616465645c222c5c2276657273696f6e5c223a5c22322e302e305c227d2c5c2272656365697665645f61745c223a313739393231343231313434362c5c2273656e6465725c223a5c223132372e302e302e315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343230363536312c5c22765c223a327d225d2c5b22457874656e6465645061796c6f616453697a65222c22313336313035225d2c5b22686f6f6b676174652d6b657074222c22333833303430666566323232366164612f6147397a6447566b4c6d39795a475679637935775958567a5a57512e313739393231343231313437352e63623662323062656331613738326137225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303132222c227265636569766573223a312c22656666656374223a2237346a797a4e50553762596f445a693268744b36704d776f4c4c6b6b775474706c737a3667367646484867227d2c2261646465645f6174223a313739393231343231313437362c22726f757465223a7b2274656e616e74223a22686f73746564222c22736f75726365223a226f7264657273222c226b696e64223a2275706c6f616465642e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b22686f737465642f63726d225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a5b22736f6674776172652e616d617a6f6e2e7061796c6f61646f66666c6f6164696e672e5061796c6f61645333506f696e746572222c7b2273334275636b65744e616d65223a22686f6f6b676174652d7061796c6f616473222c2273334b6579223a226c617267652f686f737465642f6f72646572732f64636338626264393463303638326330313530386166616462303337613665656362303963626566353564666461373165376535306631353330333235636662227d5d');
INSERT INTO hookgate.backlog_events VALUES ('acme.returns.waiting', 'acme/warehouse', '0000000000000000000000000000000000000008', '\x7b22636865636b73756d223a223466666363343166222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e72657475726e732e77616974696e672d31222c2267726f75705f6964223a2261636d652e72657475726e732e77616974696e67222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c2277616974696e672d31225d2c5b2263652d736f75726365222c222f61636d652f72657475726e73225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3431335a225d2c5b2263652d7375626a656374222c2277616974696e67225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343231313431332c5c2264656c69766572795c223a5c2230316132653938362d323135352d373335322d616233622d6463613261303731646239355c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c226845657a5a37706c5838464c646f59714c426465615664563632626659366470735631514b39484f466f495c222c5c2269645c223a5c2277616974696e672d315c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132345c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303038222c227265636569766573223a312c22656666656374223a226845657a5a37706c5838464c646f59714c426465615664563632626659366470735631514b39484f466f49227d2c2261646465645f6174223a313739393231343231323433372c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a2272657475726e73222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2261636d652f77617265686f757365225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a7b226964223a2277616974696e672d31222c22637573746f6d6572223a2277616974696e67222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('acme.carts.split', 'acme/lines', '0000000000000000000000000000000000000010', '\x7b22636865636b73756d223a226564326437373761222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e63617274732e73706c69742d31222c2267726f75705f6964223a2261636d652e63617274732e73706c6974222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c2273706c69742d31225d2c5b2263652d736f75726365222c222f61636d652f6361727473225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3433315a225d2c5b2263652d7375626a656374222c2273706c6974225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739393231343231313433312c5c2264656c69766572795c223a5c2230316132653938362d323136372d373461612d396432632d6561643335323036363462355c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c2251355453614a5f575a2d42727271696c4a43613874776539392d7a527a53555a71506665515147324133635c222c5c2269645c223a5c2273706c69742d315c222c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223132305c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303130222c227265636569766573223a312c22656666656374223a2251355453614a5f575a2d42727271696c4a43613874776539392d7a527a53555a7150666551514732413363227d2c2261646465645f6174223a313739393231343231313436362c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a226361727473222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2261636d652f6c696e6573225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a7b226572726f72223a226974656d2032206f6620333a2034323220556e70726f6365737361626c6520456e74697479222c2264657374696e6174696f6e223a2261636d652f6c696e6573222c22617474656d707473223a312c2266697273745f6174223a313739393231343231313433372c226c6173745f6174223a313739393231343231313436367d7d0a7b226964223a2273706c69742d31222c22637573746f6d6572223a2273706c6974222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab20222c226c696e6573223a5b7b226964223a226c696e652d31227d2c7b226964223a226c696e652d32227d2c7b226964223a226c696e652d33227d5d7d');
INSERT INTO hookgate.backlog_events VALUES ('hosted.acme_shop.bound', 'hosted/crm', '0000000000000000000000000000000000000015', '\x7b22636865636b73756d223a223565323564313063222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e73686f702e626f756e642d32222c2267726f75705f6964223a22686f737465642e61636d655f73686f702e626f756e64222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c22626f756e642d32225d2c5b2263652d736f75726365222c222f686f737465642f61636d655f73686f70225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3436335a225d2c5b2263652d7375626a656374222c22626f756e64225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c2264656c69766572795c223a5c2230316132653938362d323138372d373136662d616262642d6166313065373361376234355c222c5c226566666563745c223a5c226f4b71646b4852747630486f786358334f5f34455f306d6a495958554e7249527a5745596a6e34327767455c222c5c22656e636f64696e675c223a5c226964656e746974795c222c5c22666c6167735c223a5b5d2c5c2267656e65726174696f6e5c223a302c5c22686561646572735c223a5b5b5c2263652d686f6f6b676174656163636f756e745c222c5c22626f756e645c225d2c5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223133363130335c225d5d2c5c2269645c223a5c22626f756e642d325c222c5c226f626a6563745c223a7b5c22626f64795f73697a655c223a3133363130332c5c227368613235365c223a5c22396439613362633038303436636666393563633231633633613438356262366136373562386331363764313937383831633737346263666539343037386632615c222c5c2273697a655c223a3133363130337d2c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2272656365697665645f61745c223a313739393231343231313436332c5c2273656e6465725c223a5c223132372e302e302e315c222c5c2274656e616e745f76657273696f6e5c223a313739393231343230363536312c5c22765c223a327d225d2c5b22457874656e6465645061796c6f616453697a65222c22313336313033225d2c5b22686f6f6b676174652d6b657074222c22333833303430666566323232366164612f6147397a6447566b4c6d466a625756666332687663433569623356755a412e313739393231343231313438342e36316136383231343162303237653665225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303135222c227265636569766573223a312c22656666656374223a226f4b71646b4852747630486f786358334f5f34455f306d6a495958554e7249527a5745596a6e3432776745227d2c2261646465645f6174223a313739393231343231313438342c22726f757465223a7b2274656e616e74223a22686f73746564222c22736f75726365223a2261636d655f73686f70222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b22686f737465642f63726d225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a5b22736f6674776172652e616d617a6f6e2e7061796c6f61646f66666c6f6164696e672e5061796c6f61645333506f696e746572222c7b2273334275636b65744e616d65223a22686f6f6b676174652d7061796c6f616473222c2273334b6579223a226c617267652f686f737465642f61636d655f73686f702f39643961336263303830343663666639356363323163363361343835626236613637356238633136376431393738383163373734626366653934303738663261227d5d');
INSERT INTO hookgate.backlog_events VALUES ('acme.returns.waiting', 'acme/warehouse', '0000000000000000000000000000000000000009', '\x7b22636865636b73756d223a226136613131636264222c226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e72657475726e732e77616974696e672d32222c2267726f75705f6964223a2261636d652e72657475726e732e77616974696e67222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d6964222c2277616974696e672d32225d2c5b2263652d736f75726365222c222f61636d652f72657475726e73225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30365430353a34333a33312e3432325a225d2c5b2263652d7375626a656374222c2277616974696e67225d2c5b22636f6e74656e742d74797065222c226170706c69636174696f6e2f6a736f6e225d2c5b22686f6f6b67617465222c227b5c2264656c69766572795c223a5c2230316132653938362d323135652d373336652d623836352d6434613464613838343730625c222c5c226566666563745c223a5c2252684b766951344c6a417745334279634d624154476f694c353052454f3259723174756e545373773359555c222c5c22656e636f64696e675c223a5c226964656e746974795c222c5c22666c6167735c223a5b5d2c5c2267656e65726174696f6e5c223a302c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a34353337355c225d2c5b5c22636f6e74656e742d747970655c222c5c226170706c69636174696f6e2f6a736f6e5c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c223133363130375c225d5d2c5c2269645c223a5c2277616974696e672d325c222c5c226f626a6563745c223a7b5c22626f64795f73697a655c223a3133363130372c5c227368613235365c223a5c22653237613166613239306164353563343332656234366531346236376161386633336631313934316164316463623638373962633464303661333363636434305c222c5c2273697a655c223a3133363130377d2c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2272656365697665645f61745c223a313739393231343231313432322c5c2273656e6465725c223a5c223132372e302e302e315c222c5c22765c223a327d225d2c5b22457874656e6465645061796c6f616453697a65222c22313336313037225d2c5b22686f6f6b676174652d6b657074222c22333833303430666566323232366164612f59574e745a5335795a585231636d357a4c6e646861585270626d632e313739393231343231323435332e35303433343566623337343137306330225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303039222c227265636569766573223a312c22656666656374223a2252684b766951344c6a417745334279634d624154476f694c353052454f3259723174756e54537377335955227d2c2261646465645f6174223a313739393231343231323435342c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a2272657475726e73222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b5d2c226d617463686564223a5b2261636d652f77617265686f757365225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a5b22736f6674776172652e616d617a6f6e2e7061796c6f61646f66666c6f6164696e672e5061796c6f61645333506f696e746572222c7b2273334275636b65744e616d65223a22686f6f6b676174652d7061796c6f616473222c2273334b6579223a226c617267652f61636d652f72657475726e732f65323761316661323930616435356334333265623436653134623637616138663333663131393431616431646362363837396263346430366133336363643430227d5d');


--
-- Data for Name: backlog_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_keys VALUES ('acme.orders.parked', 'acme/mailer', -3139322254359922785, NULL, NULL, '{"id":{"key":"acme.orders.parked","destination":"acme/mailer"},"version":-3139322254359922785,"state":"parked","events":2,"usage":{"events":2,"bytes":139088},"first":"0000000000000000000000000000000000000005","last":"0000000000000000000000000000000000000006","largest":1643,"oldest":1799214211404,"due":1799214211405,"parked_at":1799214211405,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":["0000000000000000000000000000000000000005",{"latest":{"error":"422 Unprocessable Entity","destination":"acme/mailer","attempts":1,"first_at":1799214211403,"last_at":1799214211404},"retries":null}],"route":{"tenant":"acme","source":"orders","kind":"hmac.event","others":[]},"earlier_routes":[{"tenant":"acme","source":"orders","kind":"hmac.event","others":["ledger"]}],"check":{"routes":10314672906660520322,"loaded_at":1799214206156,"checked_at":1799214211454,"review":"complete","settled":[4552790878328546566,11380804153857481606,12827821948184043766],"insertion":0},"written_at":1799214211454}');
INSERT INTO hookgate.backlog_keys VALUES ('suspended.orders.suspended', 'suspended/(held)', 6013679936287350603, 1799214211457, 1799214211457, '{"id":{"key":"suspended.orders.suspended","destination":"suspended/(held)"},"version":6013679936287350603,"state":"waiting","events":1,"usage":{"events":1,"bytes":1292},"first":"0000000000000000000000000000000000000013","last":"0000000000000000000000000000000000000013","largest":1292,"oldest":1799214211457,"due":1799214211457,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"suspended","source":"orders","kind":"uploaded.event","others":[]},"earlier_routes":[],"check":{"routes":11102501646751639603,"loaded_at":1799214206523,"checked_at":1799214211457,"review":"complete","settled":[11380804153857481606,18168441566603709613],"insertion":0},"written_at":1799214211457}');
INSERT INTO hookgate.backlog_keys VALUES ('acme.carts.split', 'acme/lines', -3074044095907271038, NULL, NULL, '{"id":{"key":"acme.carts.split","destination":"acme/lines"},"version":-3074044095907271038,"state":"parked","events":1,"usage":{"events":1,"bytes":1323},"first":"0000000000000000000000000000000000000010","last":"0000000000000000000000000000000000000010","largest":1323,"oldest":1799214211466,"due":1799214211467,"parked_at":1799214211467,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":["0000000000000000000000000000000000000010",{"latest":{"error":"item 2 of 3: 422 Unprocessable Entity","destination":"acme/lines","attempts":1,"first_at":1799214211437,"last_at":1799214211466},"retries":null}],"route":{"tenant":"acme","source":"carts","kind":"hmac.event","others":[]},"earlier_routes":[],"check":{"routes":9708899155450152937,"loaded_at":1799214206156,"checked_at":1799214211466,"review":"complete","settled":[11380804153857481606,16774839075302222947],"insertion":0},"written_at":1799214211467}');
INSERT INTO hookgate.backlog_keys VALUES ('hosted.orders.paused', 'hosted/crm', 2776705213050259343, 1799214211445, 1799214211445, '{"id":{"key":"hosted.orders.paused","destination":"hosted/crm"},"version":2776705213050259343,"state":"waiting","events":2,"usage":{"events":2,"bytes":138937},"first":"0000000000000000000000000000000000000011","last":"0000000000000000000000000000000000000012","largest":1579,"oldest":1799214211445,"due":1799214211445,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"hosted","source":"orders","kind":"uploaded.event","others":[]},"earlier_routes":[],"check":{"routes":12400175943841441959,"loaded_at":1799214206442,"checked_at":1799214211476,"review":"complete","settled":[1019371789983960353,11380804153857481606],"insertion":0},"written_at":1799214211476}');
INSERT INTO hookgate.backlog_keys VALUES ('hosted.acme_shop.bound', 'hosted/crm', 6224327569090060775, 1799214211463, 1799214211462, '{"id":{"key":"hosted.acme_shop.bound","destination":"hosted/crm"},"version":6224327569090060775,"state":"waiting","events":2,"usage":{"events":2,"bytes":138985},"first":"0000000000000000000000000000000000000014","last":"0000000000000000000000000000000000000015","largest":1608,"oldest":1799214211462,"due":1799214211463,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"hosted","source":"acme_shop","kind":"hmac.event","others":[]},"earlier_routes":[],"check":{"routes":12400175943841441959,"loaded_at":1799214206442,"checked_at":1799214211485,"review":"complete","settled":[1019371789983960353,11380804153857481606],"insertion":0},"written_at":1799214211485}');
INSERT INTO hookgate.backlog_keys VALUES ('(destination)acme/warehouse', '(incidents)', 5467304900474004289, 1799214212851, 0, '{"id":{"key":"(destination)acme/warehouse","destination":"(incidents)"},"version":5467304900474004289,"state":"waiting","events":0,"first":"","last":"","largest":0,"oldest":0,"due":1799214212851,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"","source":"","kind":"","others":[]},"earlier_routes":[],"check":{"routes":0,"loaded_at":0,"checked_at":0,"review":"needed","settled":[],"insertion":0},"written_at":0,"incident":"[\"open\",{\"kind\":\"failing\",\"owner\":\"acme\",\"since\":1799214211422,\"at\":1799214212851,\"tenant\":\"acme\",\"destination\":\"acme/warehouse\",\"source\":\"\",\"key\":\"\",\"event_id\":\"\",\"error\":\"503 Service Unavailable\"}]"}');
INSERT INTO hookgate.backlog_keys VALUES ('acme/shop', '(source-activity)', -4658593623566361455, 0, 0, '{"id":{"key":"acme/shop","destination":"(source-activity)"},"version":-4658593623566361455,"state":"waiting","events":0,"first":"","last":"","largest":0,"oldest":0,"due":0,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":null,"route":{"tenant":"","source":"","kind":"","others":[]},"earlier_routes":[],"check":{"routes":0,"loaded_at":0,"checked_at":0,"review":"needed","settled":[],"insertion":0},"written_at":0,"incident":"{\"last_event_at\":1799214211830,\"is_silent\":false}"}');
INSERT INTO hookgate.backlog_keys VALUES ('acme.returns.waiting', 'acme/warehouse', -6366792173416944702, 1799214212873, 1799214212437, '{"id":{"key":"acme.returns.waiting","destination":"acme/warehouse"},"version":-6366792173416944702,"state":"waiting","events":2,"usage":{"events":2,"bytes":138860},"first":"0000000000000000000000000000000000000008","last":"0000000000000000000000000000000000000009","largest":1538,"oldest":1799214212437,"due":1799214212873,"parked_at":0,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":["0000000000000000000000000000000000000008",{"latest":{"error":"503 Service Unavailable","destination":"acme/warehouse","attempts":10,"first_at":1799214211417,"last_at":1799214212851},"retries":{"counted":0,"failures":10,"breaker":6130988624611969364,"deliveries":0,"failed_at":1799214212851,"saved_at":1799214212851,"age":1427,"paused":0}}],"route":{"tenant":"acme","source":"returns","kind":"hmac.event","others":[]},"earlier_routes":[],"check":{"routes":14964181683676343521,"loaded_at":1799214206156,"checked_at":1799214212454,"review":"complete","settled":[3583377529818861915,11380804153857481606],"insertion":0},"written_at":1799214212851}');


--
-- Data for Name: backlog_settings; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_settings VALUES ('enabled-by-default', 'true');
INSERT INTO hookgate.backlog_settings VALUES ('identity:queue', '0ccc516be6081f5952cc1e82fc541564');
INSERT INTO hookgate.backlog_settings VALUES ('identity:id', 'ddceea3f-0bcb-4734-8134-0ac44af1eafb');
INSERT INTO hookgate.backlog_settings VALUES ('usage:since', '1799214206279');
INSERT INTO hookgate.backlog_settings VALUES ('identity:marker:the history in the schema `hookgate_history`', 'true');
INSERT INTO hookgate.backlog_settings VALUES ('pause:hosted/crm', '{"since":1799214211364,"ended":0,"by_operator":true}');
INSERT INTO hookgate.backlog_settings VALUES ('payloads:383040fef2226ada', 'true');
INSERT INTO hookgate.backlog_settings VALUES ('pause:suspended/(held)', '{"since":1799214211869,"ended":0}');
INSERT INTO hookgate.backlog_settings VALUES ('identity:progress', '[3,15]');
INSERT INTO hookgate.backlog_settings VALUES ('identity:control', 'ad4ee4b69f6ca4300fa2678bafd1a511-1799214206221-0@0');


--
-- Data for Name: backlog_totals; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_totals VALUES ('suspended/(held)', 'suspended', 1);
INSERT INTO hookgate.backlog_totals VALUES ('hosted/crm', 'hosted', 4);
INSERT INTO hookgate.backlog_totals VALUES ('acme/warehouse', 'acme', 2);


--
-- Data for Name: claims; Type: TABLE DATA; Schema: hookgate; Owner: -
--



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

INSERT INTO hookgate.parking_audit OVERRIDING SYSTEM VALUE VALUES (1, '{"at":1799214213430,"who":"operator","what":"drop","keys":["acme.orders.dropped"],"removed":["dropped-1"],"rate":0,"reason":"unwanted"}');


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



--
-- Data for Name: queue_identity; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.queue_identity VALUES ('08fe686b-4e32-423c-9587-691a9d3dac9d', NULL);


--
-- Data for Name: queue_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: queue_messages; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: queue_sent; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: schema_versions; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.schema_versions VALUES (1, 1, '2027-01-06 05:43:26.060356+00');
INSERT INTO hookgate.schema_versions VALUES (2, 1, '2027-01-06 05:43:26.060356+00');
INSERT INTO hookgate.schema_versions VALUES (3, 1, '2027-01-06 05:43:26.060356+00');
INSERT INTO hookgate.schema_versions VALUES (4, 1, '2027-01-06 05:43:26.060356+00');
INSERT INTO hookgate.schema_versions VALUES (5, 1, '2027-01-06 05:43:26.060356+00');
INSERT INTO hookgate.schema_versions VALUES (6, 1, '2027-01-06 05:43:26.060356+00');
INSERT INTO hookgate.schema_versions VALUES (7, 1, '2027-01-06 05:43:26.060356+00');


--
-- Data for Name: webhook_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: audit; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.audit VALUES (1799214206317, 1799214206317, 'configuration', 'api.admin_token', 'upload', '', 'plugins/uploaded', '');
INSERT INTO hookgate_control.audit VALUES (1799214206357, 1799214206357, 'configuration', 'api.admin_token', 'upload', '', 'plugins/uploaded', '');
INSERT INTO hookgate_control.audit VALUES (1799214206414, 1799214206414, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted', 'state display_name');
INSERT INTO hookgate_control.audit VALUES (1799214206423, 1799214206423, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/destinations/crm', 'allow_private proxy secret_headers secrets url');
INSERT INTO hookgate_control.audit VALUES (1799214206435, 1799214206435, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/routes/all', 'to');
INSERT INTO hookgate_control.audit VALUES (1799214206451, 1799214206451, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/sources/orders', 'allow_from plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214206467, 1799214206467, 'configuration', 'api.admin_token', 'update', 'hosted', 'tenants/hosted/limits', 'max_body rate');
INSERT INTO hookgate_control.audit VALUES (1799214206495, 1799214206495, 'configuration', 'api.admin_token', 'create', 'suspended', 'tenants/suspended', 'state display_name');
INSERT INTO hookgate_control.audit VALUES (1799214206503, 1799214206503, 'configuration', 'api.admin_token', 'create', 'suspended', 'tenants/suspended/destinations/crm', 'allow_private proxy secret_headers secrets url');
INSERT INTO hookgate_control.audit VALUES (1799214206516, 1799214206516, 'configuration', 'api.admin_token', 'create', 'suspended', 'tenants/suspended/routes/all', 'to');
INSERT INTO hookgate_control.audit VALUES (1799214206532, 1799214206532, 'configuration', 'api.admin_token', 'create', 'suspended', 'tenants/suspended/sources/orders', 'allow_from plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214206548, 1799214206548, 'configuration', 'api.admin_token', 'update', 'suspended', 'tenants/suspended/limits', 'max_body rate');
INSERT INTO hookgate_control.audit VALUES (1799214206561, 1799214206561, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/accounts/acme/shop/bound', '');
INSERT INTO hookgate_control.audit VALUES (1799214206594, 1799214206594, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless', 'state');
INSERT INTO hookgate_control.audit VALUES (1799214206602, 1799214206602, 'configuration', 'api.admin_token', 'update', 'careless', 'tenants/careless/limits', 'history_retention rate');
INSERT INTO hookgate_control.audit VALUES (1799214206619, 1799214206619, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless/sources/no-id', 'options plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214206639, 1799214206639, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless/sources/months', 'max_age plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214206661, 1799214206661, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless/sources/unknown-option', 'options plugin secrets');
INSERT INTO hookgate_control.audit VALUES (1799214206682, 1799214206682, 'configuration', 'api.admin_token', 'create', 'careless', 'tenants/careless/sources/any-topic', 'key_hosts plugin');
INSERT INTO hookgate_control.audit VALUES (1799214206700, 1799214206700, 'configuration', 'api.admin_token', 'create', '', 'tokens/a5f17a01a7eedb3d', '');
INSERT INTO hookgate_control.audit VALUES (1799214206705, 1799214206705, 'configuration', 'api.admin_token', 'create', '', 'tokens/99088c49d71bc6e7', '');
INSERT INTO hookgate_control.audit VALUES (1799214206709, 1799214206709, 'configuration', 'api.admin_token', 'create', 'hosted', 'tokens/4477acc01bfceb3a', '');
INSERT INTO hookgate_control.audit VALUES (1799214206712, 1799214206712, 'configuration', 'api.admin_token', 'create', '', 'tokens/3753bbb8b8dc737d', '');
INSERT INTO hookgate_control.audit VALUES (1799214206716, 1799214206716, 'configuration', 'api.admin_token', 'delete', '', 'tokens/3753bbb8b8dc737d', '');
INSERT INTO hookgate_control.audit VALUES (1799214211363, 1799214211363, 'configuration', 'api.admin_token', 'pause', 'hosted', 'tenants/hosted/destinations/crm', '');
INSERT INTO hookgate_control.audit VALUES (1799214211372, 1799214211372, 'configuration', 'api.admin_token', 'update', 'suspended', 'tenants/suspended', 'state');
INSERT INTO hookgate_control.audit VALUES (1799214211394, 1799214211394, 'configuration', 'api.admin_token', 'create', 'hosted', 'tenants/hosted/replays/1799214211383', '');


--
-- Data for Name: head; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.head VALUES (1, 1799214211372, -4358566521618895221, 1799214206357, 'ad4ee4b69f6ca4300fa2678bafd1a511-1799214206221-0', '', 0, '');


--
-- Data for Name: plugin_parts; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.plugin_parts VALUES ('6195839326f82184785489adaaf0ca2e036ceeb3b244421092718bac4bbf8aca', 0, '\x7b226e616d65223a2275706c6f61646564222c226f66223a22686d6163222c226f7074696f6e73223a7b22686561646572223a22582d4f72646572732d5369676e6174757265222c226964223a226a736f6e3a2f6964222c226f72646572696e675f6b6579223a226a736f6e3a2f637573746f6d6572227d2c2276223a312c2276657273696f6e223a22312e302e30227d');
INSERT INTO hookgate_control.plugin_parts VALUES ('449b55dd580c78a34fc3153d526fd56fe9c2f5138adb8c710a7864845644639f', 0, '\x7b226e616d65223a2275706c6f61646564222c226f66223a22686d6163222c226f7074696f6e73223a7b22686561646572223a22582d4f72646572732d5369676e6174757265222c226964223a226a736f6e3a2f6964222c226f72646572696e675f6b6579223a226a736f6e3a2f637573746f6d6572227d2c2276223a312c2276657273696f6e223a22322e302e30227d');


--
-- Data for Name: plugins; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.plugins VALUES ('6195839326f82184785489adaaf0ca2e036ceeb3b244421092718bac4bbf8aca', 'uploaded', '1.0.0', 'hmac', 145, 1799214206317, 1799214206317);
INSERT INTO hookgate_control.plugins VALUES ('449b55dd580c78a34fc3153d526fd56fe9c2f5138adb8c710a7864845644639f', 'uploaded', '2.0.0', 'hmac', 145, 1799214206357, 1799214206357);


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

INSERT INTO hookgate_control.tenants VALUES ('hosted', 1799214206561, 'active', 1799214206561, 0, 'ee66f39510e4662d', '\x2a7d2ffce8eac1a6e0614e93f8b288eee2c272c9632b97533d84e993ef01b2e50a27dc98207c8a69cebb1b4a7344daa5127a25161549fb6b3d967473eb1433028036d74043107de9df1266b07b59bfe4ac31fde5651395a2ed42106d64eb856ca55acb0d9a039e3d39e53c8af6dd15aa7ff829e3c4099ed295d207e952b298f7fcd1c8d831a6a26bc4a9a69a45cb8526b460bf084b2f77aca0b718e54c7fa1c0d6161633ffce8f4068c4de3ed7932f5d81309d6084eaadadaba3d256365384b79180f5aad72b60a53d8121eb1e1cad6d265d6cefdc5b78491b49e2e5334bd354b13ad2ef12b9a2e7445e3adcadb4fbd34ac55707265b257d81c7e3f926bd11f112c1855f47cec946f99df5a1d6b084279d2912cec032ad42354729d6ff78d0caa6726817ef5d744dfe1925f06db3b02d77db032c38a8532e13443b2ab61aa355c8955e5c37e79381ae1529a9912d8e3ed1982d3cbabbba52414284e4a4a26ae1c2ed12b7c781de9abe4d642663490396004a59777cfab60e5aa9e6d5c41892cd0084e47a31841316cc072a752f5d8048d88eddc21d11e4c6f5f7cc1ad35ffefe7b6df1ca39ee5854b6e8c5a2641d795b4f446120ff048eefbb71949f6352440e381e08e28bd41a2ef7e0e90317878e47a6d484b11e852a1673d970ce6f6eab27b73a83b0e2f512081ae83ebfdc7dc2632b2d09babb111da961731dd796517191aba9e92a6a02e9313875c885e5f27094d9a86e4dc3c330fb7850b597468ad6eb098c66f626bfe665dcac57ef6c0e18d8c7f1e5070cc9e49d8cece37c9499c1fc1779ef09192fdb45e6d91a6838e34ac9b18bc1dbb1fbcccdb0237fd4fe7cc7f88b23711c4a1322a99c6279f8fb376ccecb8c43c5d5e423a2e6f6c6d0b36dcf901923b90d6bf51bfbf866bc7142816384d4b841aaaf656378bddf0d496d5251f0077d214bb4e12791ea24f05e36e4ed23e6ff09de386e96b0cba4991d1c3d135f7a22098247f8ff13773ee523ea4a9cc0d44273c459c73c3dde6e7c40b5cbd711c065');
INSERT INTO hookgate_control.tenants VALUES ('careless', 1799214206682, 'active', 1799214206682, 0, 'ee66f39510e4662d', '\xa4096edec3941018bbb3cde51dba0eff5f66df96c2d1de0b79df93a5ee75289a3d3fad264c5479e3cc92f7ef6861deb3dd9db4a17110392e21ae282868f5423d634f6fe20337b12b6ea552495ff515cedb73846a01e60283afc5ce830f40c3d5a2fa657f83db1b6b1fd7decf58ad2676b3ff3a1c22e75d69affd1f2cde44075308f8359fa4b7cc32225729b0aad8eac401710052c3ab37a869356089a5f15787e618a58bd384f26006cf2906d095db2924be54906a56db5a819b30dd8b377995d973a74f2a187676a808047e8e7c4fec19dfb97bfead4daf65896f1fa9903b19af409201bffc8a04179b0f3d067313d01744983ebbbe28f676219f86db993f34aa1503391469235a99a6576ba3d076b05f15e558ce89ab90c555db7335c5eb9634e9d673838654a2e738b54db46f6056681f9fc7bea19384a141fc9970739e9c33b5525ee9fd94e015e6f9a1c1bfc93ace1b87977fdf7ea4527a8cc7886415f0339f062d338f92cc062d727d3b78bd533b13d75972fd6cb82e7b4a3478bf48979f8d61ea34c8f0b0d3cd5765b06f3df255984102fc59a3342594c89030b08349243b74eddfdcc186b5b84362aa8e60306227b9ba32b7717b5c8484d623d634034ecdc3c0933017c2da974870beb53ddc6677cb7b1d20031f413916fdc3042e4866fe01c38ef98c350bf9f5ab98e6f44381e35415500a50d9a55f496ce904b489df1e59e3a322dc20af2dd75200134521d7f14f4234ff1f59cc6780926902bd24ad9a534c72c1c02c267f1b206a6ef8117c6a98ba076133136827fc4f1923697f1b084880226c7500404dac257793568b8f5776701339899a9feab25f0b11abb19f67ebeb54836ec4f5064d48f0cee4fda0227887ae633319189d19dbe002e4dfdd5a77310d37d0669f3bef6c75bcee323772bc36ed955a4b52da1ceef112fca9bd0e485aaa49b9532855d7dc07586b30a1f6d40695d724cf660e4d92fecf1d44fd13f35ada94a1c0f62919f9e809babb');
INSERT INTO hookgate_control.tenants VALUES ('suspended', 1799214211372, 'paused', 1799214211372, 0, 'ee66f39510e4662d', '\x6c8961e338f7e9906ec601d83fc89ad5e91b0704133a37d3b60df1baf529633f73d430e24e63713c0a45efb375ced1f1830ee963594d9732dfac215f4a5759009c10c1577dd24c55b7040b39488f244b522af5f8d61d8fffd85ef9253197797e0c13a7e3a81a99c86804034efc2b8b6995aef705e7204cc42ef1dc4d07201e23988206700199b0b4e3802f703bb0e740e745ec10f5515ee5a65aa0364f85020dec484feb4a7990550df2124ac02128b84c015d0f79fca83386d5f1ef0fa5cfa98b0b1390d01499a5f3d6873ad413c091e6f8d1021da3a7b9e8c57abec0ad59dd3d20237d4811b14c814ceef446b4703546d928fc3b0445c0369fbdde673698feca338a548ae2f62ca6977eedb84c04426f4cf21da633348281b4c095e2513886a588c94c00d942b30197fc0ea8cd0e1dbd0ed6b1c4153ce796de0651d13570982ff5aa44c3342859d4edb8cc160f58f405fb3b22d3f34fcfc283ee73d7bbf556edeea1610063f5a2fd6ea6c53ee19052db8fdfa5d402a95154273ed6cdaabb131a8fc4935a2a677aed4c4590381d4136379b02eef64b38e021dfd2753c56565232b5f1b888f58c3013cd5bfba1ec7e4c36b050f0a8ac14cab6cf1c6f9db466985664f9f1336d42c3cfd381581b0dda8e551a5ff82d5eb6fcc172c1aa3343d4477377782b7d5ccd9b3acf1051730c9a2173145019593808ea5b10606efd795df7bf0a99442ca0fa574644f403b61a4b38bf677698c885d4df297a99b6283e6109319e01fb6b3258b4d02dfe5f2fa7873b9b34d195ecef3abed87f96104e9c3cad5ea8a1c3a10aa72b140b9eef593db72652c0a6e2c4463f1532f9bcc3d05b44834cb6a705894ed2875064b8e88de1f9463d9432e70e914758cf46b1f2e689454631aec68d63e7363d46aa13d1103d1d9141d5bb3a85cfe49f77bc0d191db11407b5332ff5b1873ad76ecb942f4c670d041f964a4d1888e777b91477093e4d1b');


--
-- Data for Name: tokens; Type: TABLE DATA; Schema: hookgate_control; Owner: -
--

INSERT INTO hookgate_control.tokens VALUES ('a5f17a01a7eedb3d', 'admin', 'admin', '', 1799214206700, 0, '\x8416c04f4a52efde3b8b958675c621477cca15f2c56ef0eb6adc36243c32c06d');
INSERT INTO hookgate_control.tokens VALUES ('99088c49d71bc6e7', 'viewer', 'viewer', '', 1799214206705, 2114574206705, '\xf50a591ed8ec5fe2ceb3139f25877231786fcd5eca7e96e9aef992f37ebd05e5');
INSERT INTO hookgate_control.tokens VALUES ('4477acc01bfceb3a', 'tenant', 'tenant', 'hosted', 1799214206709, 0, '\x3358110c1971f5cebd9bfef78e74bba2bb3ff1c116d12f0169b0860cf5faa624');


--
-- Data for Name: counts; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.counts VALUES ('', 43, 1, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 43, 2, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 43, 13, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 43, 14, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 43, 114, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 1, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 2, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 13, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 14, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 114, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 43, 1, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 43, 2, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 43, 14, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 43, 114, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 1, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 2, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 14, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 114, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('hosted', 43, 13, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('hosted', 209, 13, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 43, 0, 1799214180000, 15);
INSERT INTO hookgate_history.counts VALUES ('', 43, 3, 1799214180000, 13);
INSERT INTO hookgate_history.counts VALUES ('', 43, 113, 1799214180000, 2);
INSERT INTO hookgate_history.counts VALUES ('', 43, 116, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 43, 119, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 0, 1799211600000, 15);
INSERT INTO hookgate_history.counts VALUES ('', 209, 3, 1799211600000, 13);
INSERT INTO hookgate_history.counts VALUES ('', 209, 113, 1799211600000, 2);
INSERT INTO hookgate_history.counts VALUES ('', 209, 116, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('', 209, 119, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 43, 0, 1799214180000, 9);
INSERT INTO hookgate_history.counts VALUES ('acme', 43, 3, 1799214180000, 13);
INSERT INTO hookgate_history.counts VALUES ('acme', 43, 113, 1799214180000, 2);
INSERT INTO hookgate_history.counts VALUES ('acme', 43, 116, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 43, 119, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 0, 1799211600000, 9);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 3, 1799211600000, 13);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 113, 1799211600000, 2);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 116, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('acme', 209, 119, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES ('hosted', 43, 0, 1799214180000, 5);
INSERT INTO hookgate_history.counts VALUES ('hosted', 209, 0, 1799211600000, 5);
INSERT INTO hookgate_history.counts VALUES ('suspended', 43, 0, 1799214180000, 1);
INSERT INTO hookgate_history.counts VALUES ('suspended', 209, 0, 1799211600000, 1);
INSERT INTO hookgate_history.counts VALUES (':', 1799214206277, 0, 1799214213687, 327680);
INSERT INTO hookgate_history.counts VALUES ('::suspended', 1799214206277, 0, 1799214211452, 1015);
INSERT INTO hookgate_history.counts VALUES ('::acme', 1799214206277, 0, 1799214206718, 13882);
INSERT INTO hookgate_history.counts VALUES ('::hosted', 1799214206277, 0, 1799214206729, 5127);
INSERT INTO hookgate_history.counts VALUES (':', 1799214206277, 1, 0, 20024);
INSERT INTO hookgate_history.counts VALUES (':', 0, 1, 0, 0);


--
-- Data for Name: deliveries_1799214206277; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.deliveries_1799214206277 VALUES ('\x01a2e9860f127271b0057be8220d7a28', -8119020709246727419, 0, 'acme', 'acme/orders', 'delivered-1', '\x7b2273656e646572223a223132372e302e302e31227d');
INSERT INTO hookgate_history.deliveries_1799214206277 VALUES ('\x01a2e9860f1476e49b1704bb83d40ac9', -5461004292625358049, 401, 'acme', 'acme/orders', '', '\x7b2264656c6976657279223a2230316132653938362d306631342d373665342d396231372d303462623833643430616339222c226578706c616e6174696f6e223a7b7d2c22696e5f686973746f7279223a747275652c226b696e64223a226261642d7369676e6174757265222c22726561736f6e223a226e6f207369676e6174757265206d617463686573222c2272656365697665645f6174223a313739393231343230363734302c2272657175657374223a7b22626f64795f6279746573223a35312c22626f64795f736861323536223a2238376638623331626264643331383230333762306364653131353463356363346131643663316435626433663663346230396431353462616231326239613334222c2268656164657273223a5b5b22686f7374222c223132372e302e302e313a3435333735225d2c5b22782d6f72646572732d7369676e6174757265222c22e280a6225d2c5b22636f6e74656e742d6c656e677468222c223531225d5d2c22686561646572735f6c6566745f6f7574223a302c226d6574686f64223a22504f5354222c2270617468223a222f696e2f2a2a2a227d2c2273656e646572223a223132372e302e302e31222c22736f75726365223a2261636d652f6f7264657273222c22737461747573223a3430317d');


--
-- Data for Name: erasures; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--



--
-- Data for Name: events_1799214206277; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9860efe7524964a7ddf48ef5244', -8119020709246727419, 1799214206721, 128, 'acme', 'acme/orders', 'hmac.event', 'delivered-1', '', 'delivered', 'acme.orders.delivered', '_z9ouGm2lwRb1D7GzEhjacNstE8XekmUlz8JbWvwG2M');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9860f05772697d14c1d169be9f1', 1743643460530962185, 1799214206727, 126, 'acme', 'acme/orders', 'hmac.event', 'filtered-1', '', 'filtered', 'acme.orders.filtered', 'kDWTjGJ68zG73FD_G0o1n6gJgO76qzgy6NE8TDU2_Z8');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9860f09750aa31a2727d75c0e30', 2748252188857132189, 1799214206732, 126, 'hosted', 'hosted/orders', 'uploaded.event', 'replayed-1', '', 'replayed', 'hosted.orders.replayed', 'ahorJGMELkTzTYUWWxzSdlJjPgZd8P42rWkgmAJ7qSE');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9860f0e731dacbe9a9c474381d1', 6275719813817859876, 1799214206736, 124, 'acme', 'acme/shop', 'hmac.event', 'unbound-1', '', 'unbound', 'acme.shop.unbound', 'dwezJv1DJs-MUlPTef9q7rd1_DOP0ymmNEpwJr_Lvlw');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e986214670b98b1ba3866f19b28f', -410037111967486187, 1799214211400, 122, 'acme', 'acme/orders', 'hmac.event', 'parked-1', '', 'parked', 'acme.orders.parked', 'vcLDrI3sA8NKZdLzFkW73s6RdTyS5GjEAZ_mDqS_M_M');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9862149718b8473c751db71b082', -810465479558232602, 1799214211406, 136105, 'acme', 'acme/orders', 'hmac.event', 'parked-2', '', 'parked', 'acme.orders.parked', 'azvaSSYhLrVSTr7GI6AjMvEkCYFkTP61IAwPNUOCtz0');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e98621517074840cab6baf291c43', 4332800768488746564, 1799214211411, 124, 'acme', 'acme/orders', 'hmac.event', 'dropped-1', '', 'dropped', 'acme.orders.dropped', 'KFRWyw_UTMnBBINy-r_d5onPf72Xga9-SDzN-qpi5gQ');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 3232363256724893421, 1799214211416, 124, 'acme', 'acme/returns', 'hmac.event', 'waiting-1', '', 'waiting', 'acme.returns.waiting', 'hEezZ7plX8FLdoYqLBdeaVdV62bfY6dpsV1QK9HOFoI');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e986215e736eb865d4a4da88470b', 1015515412604584878, 1799214211430, 136107, 'acme', 'acme/returns', 'hmac.event', 'waiting-2', '', 'waiting', 'acme.returns.waiting', 'RhKviQ4LjAwE3BycMbATGoiL50REO2Yr1tunTSsw3YU');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e986216774aa9d2cead3520664b5', -7329441935510555628, 1799214211434, 120, 'acme', 'acme/carts', 'hmac.event', 'split-1', '', 'split', 'acme.carts.split', 'Q5TSaJ_WZ-BrrqilJCa8twe99-zRzSUZqPfeQQG2A3c');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e986216f778aafb5b64fce4fa337', -9062827173405670139, 1799214211442, 122, 'hosted', 'hosted/orders', 'uploaded.event', 'paused-1', '', 'paused', 'hosted.orders.paused', 'CY-Fa34J1W8bucJsMheJCD91NMUob2EJ9vOSJzErqE8');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e986217677d7b932f23e74232762', 8285577554936286620, 1799214211451, 136105, 'hosted', 'hosted/orders', 'uploaded.event', 'paused-2', '', 'paused', 'hosted.orders.paused', '74jyzNPU7bYoDZi2htK6pMwoLLkkwTtplsz6g6vFHHg');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e986217c723f91a60faf06268d4b', -7223993653758393093, 1799214211454, 128, 'suspended', 'suspended/orders', 'uploaded.event', 'suspended-1', '', 'suspended', 'suspended.orders.suspended', 'c1EOYdFEOIEUjS3KIkv54I70ncjHRv_qghDVAPydsdc');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e98621817638ad1b53bda974ee1c', -7037520308236560780, 1799214211461, 120, 'hosted', 'hosted/acme_shop', 'hmac.event', 'bound-1', '', 'bound', 'hosted.acme_shop.bound', 'xZa8lgG2ulphVWQd2BvZI55CGYzpVJyr_bu8rsNd5mE');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9862187716fabbdaf10e73a7b45', 5091377938632242969, 1799214211467, 136103, 'hosted', 'hosted/acme_shop', 'hmac.event', 'bound-2', '', 'bound', 'hosted.acme_shop.bound', 'oKqdkHRtv0HoxcX3O_4E_0mjIYXUNrIRzWEYjn42wgE');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e98626f387b285f89d73558608d2', -4624829301428010771, 0, 256, 'acme', 'acme/_hookgate', 'hookgate.destination.failing', '689d14d828ea389bc266514d3569de73-failing', '', 'e422545e78b848a1b209c6d116e2b41f', 'acme._hookgate.e422545e78b848a1b209c6d116e2b41f', '689d14d828ea389bc266514d3569de73-failing');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9862a29712b87fc8ea0ece14afe', -4285479647228830301, 1799214213676, 124, 'limited', 'limited/orders', 'hmac.event', 'spilled-1', '', 'spilled', 'limited.orders.spilled', 'dApFFI4Z1Rl51CWMHG1T3CB7PPbLI67Yn6UeVheqWck');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9862a4472098084f32187299e48', 8183424430533228123, 1799214213701, 122, 'acme', 'acme/orders', 'hmac.event', 'queued-1', '', 'queued', 'acme.orders.queued', 'o6sxTEd3ac4bSMnOjDQyTNub0T68wzxHOhkcH7SbWnw');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9862a4674209a0179ab1728d911', -6340522553332959656, 1799214213706, 136105, 'acme', 'acme/orders', 'hmac.event', 'queued-2', '', 'queued', 'acme.orders.queued', 'kKeB65_vYyzarvOmaSH6HMZ8KxTVw5LxVg-dVbLAZ3U');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9862a4c7083ab8f1520e1edb566', 2835782433335769327, 1799214213709, 122, 'acme', 'acme/orders', 'hmac.event', 'parked-3', '', 'parked', 'acme.orders.parked', '74EB8gKb8quDxOpTMQBH5U-fwsjXJ33vDWQCcnPxR1o');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9862a4e71ef95024f2c4ef129c0', -1308916890675377174, 1799214213711, 124, 'acme', 'acme/returns', 'hmac.event', 'waiting-3', '', 'waiting', 'acme.returns.waiting', 'qLrAsD5jaNhbfd8rLIBYt_0t2Ipxv6J3869dyUD_zaY');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9862a50725d9bb36b7b90319ee5', -3121951746176732795, 1799214213713, 120, 'hosted', 'hosted/acme_shop', 'hmac.event', 'bound-3', '', 'bound', 'hosted.acme_shop.bound', 'Gx08LZVhlsLb-ZAQTlZQP_MPUlQcaYE_QyNegL7N9Ok');
INSERT INTO hookgate_history.events_1799214206277 VALUES ('\x01a2e9862a5273acaf35265e0dd040cb', 8928328522437496036, 1799214213715, 122, 'hosted', 'hosted/orders', 'uploaded.event', 'paused-3', '', 'paused', 'hosted.orders.paused', 'hvb3rpVE1SGki9z9krEEjVBcl2CEuQ6C-vXmZDhZ_Sk');


--
-- Data for Name: gaps; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--



--
-- Data for Name: health; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.health VALUES ('acme', 2, 'shop/unbound', 1799214206736, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('hosted', 1, 'hosted/crm', 1799214206736, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('', 1, 'alerts', 1799214213314, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('', 1, 'ledger', 1799214211439, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 0, 'carts', 1799214211434, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 0, 'orders', 1799214211411, 1799214206742, 'bad-signature', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 0, 'returns', 1799214211430, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 0, 'shop', 1799214211467, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 1, 'acme/lines', 0, 1799214211466, '', 422, '\x01a2e986216774aa9d2cead3520664b5', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 1, 'acme/warehouse', 0, 1799214212851, '', 503, '\x01a2e98621557352ab3bdca2a071db95', 1);
INSERT INTO hookgate_history.health VALUES ('hosted', 0, 'acme_shop', 1799214211467, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('hosted', 0, 'orders', 1799214211451, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('suspended', 0, 'orders', 1799214211454, 0, '', 0, '\x00000000000000000000000000000000', 0);
INSERT INTO hookgate_history.health VALUES ('acme', 1, 'acme/mailer', 1799214206726, 1799214211419, '', 422, '\x01a2e98621517074840cab6baf291c43', 0);


--
-- Data for Name: partitions; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.partitions VALUES (1799214206277, 0, 1799214206276);


--
-- Data for Name: payloads_1799214206277; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9860efe7524964a7ddf48ef5244', '\x28b52ffd646502a50b0096503c316045db06300c1b45c1175b140506944acdbec7510b31ac3fa5c88dc29040aaa77b73694c2dd22d6d4674779e43b23180012c002f003000b49fece83c87edcf136547e738a48050f3109cd7fab5e818f59277955e49e06fa5ddecbbcb7a6b55ee6fa50172815d06953a480b0a230eb4e36032f96544aa87d2d0ee557a2508bd895ec2c8dad828749e06bd89eda37fcd91cf7b93b3f9a053c40d664e6e486f097b503f3551d140e8aa24f7dc73d1db7a4bfdd5cd7e81332612050781a44c09f7e11702d9cc58e14cc6dd9e824c1464628617894ac5b058002ad132111160f166881fab2866d8fa5b6157a432c30c1190cd3020208285d4980fe8c4949f64120498b48f9d7b6d5940e41d06ada916a1960e620b41eb82d738f8b4b9d002201dc6d224602277b6a208ea26839c2598595b1e411ccbc2a62243b8a5213f2072edfb00494e50022948a030865e018228f10212c00b06d002e535d018a6f672c4a605b21c601d4e407dc03a2521d2cddfef000158cde3f7');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9860f05772697d14c1d169be9f1', '\x28b52ffd645e029d0b00c6d03c307045d501fc7ff073b587aa6a0414c119e0065821631849b35bb68735b8c1cd085bb4c3944d8a109222bff0924fcf9a222d002f003000127ad34ee98c3e9ff487699e081b12ba866eba76dfe11f642d4ae02dc8b68b1e7bad8a482fc33ec2aef7166403b72fb880280898b9903892b15068202816fa41c85a544bf413a8eca8a1c67534a9933ea78b50824e3af4dd368c3e0375b295c48fa5567e486f4a9bee577132b179b28b7af0c137bdb18fee67ce7140fc40d170060ae4c3246190d360624c325bdd98f165e3767f23d58d54bcb02231b91c0a06602229131101146f7ef8b5ebf2c2d85b97963540bc3043046cb5f2162f2020828494391fe8c4981f64122497b4b7179dd66118a41c01ed54535b8b0e5813017681ea38d0c45ce802161d265248c045dede4a437c4048b8498299db72c8c4a910f67433042dfdd003126fdf8690e40312282102c431f008b04389119000b6a0bf1722af0105319d97c3750d4463403a9c70a481eac8fdfb1d20770f118c');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9860f09750aa31a2727d75c0e30', '\x28b52ffd648d02250c0086d13e2f708973fc7f7c57db80aa46b08281f4f70a6a222b8f4d62e34b9c51bc31056b80ec581293ddbd932424de67ffbba6082f0033003100716a8fa05354a43cbec92b28aaa47e4ced60bbe85afd857ff3a7b4149309806e7e83a498bf2fbb3faf7df3b5cc62018a19b91a090c3a1d1a0608c4e0e0a17958081605038c6b31d9cf1bfa9e4871468fee2484a4932d454735a5dda4a0de256cca0394c292c7b2583239c4b4ab3e952224455566b1d7af5f74787fd6cf58f2c04942d0aaacaf41b770284486c0e5b240ae478d9bb531e4cfc6d07dadd05aa1fcb003b1b111e74a6c284ec4c384e3902b7ecd567ef8fec56a5966c20fb303c06659bc59970c33202082c3149d0fd089313fe825083ad9de3a7a95c2204b72c0fc545b5b6b07db87b07741763948865c6801ba1c065825e821f7d3b22e08060b4d2a9048127c9460266d1925e26210d6f58cb206145f48f20774a67d2520c90c4be0450810884180004f98584208001625b0854bd600f85087b82f83ec1b90c680f69e905200d795e7f73b565c549269');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9860f0e731dacbe9a9c474381d1', '\x28b52ffd647602ed0b0026113d2d80b76d33c0d258756660f53420a27d37119aec73eb4f49629f5ef6ca0d232c1eed5edb7ed99b8b4b6abab8b93d2e0030003200d379503aa474ca389d039f289fc47338aff96b135ef82bef6cbd13254f56c05f5bbd4518cb118c394a9e2cf7d7d61e5533814aef68500704cd622cbcc258784be4eed97a278f5c11e5949656da3e626b8b3ccef64f7acd51d087d59f8c0194d48f0682fa21a14f97043f959831211f2b4f58b6b6b6b7eeb9e726f4ea23fc56b350950148c5b050040aee55780d830524199475844dd6de1e4f283ca1ba69c6e19211980ae222310f0d110cf47efaaf8cbbe9ea6fbe2ccc36034006419d41921a332020828418411fe8c4989f1312249ab4a7432e87443068824eb663e38a6aba6ad181f122042f201e1c08e56a1650aa3195c8f09481a3b23e8a184348022067d72a03be1f7390698299db3247c4951056d432042dd5f803ea6a5f0491640112d860028318f232904289ff8b00ae60fd0b10698f3d0ca736f00003c675027906a523c7ef27acb61770a7');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e986214670b98b1ba3866f19b28f', '\x28b52ffd645002ad0b0096503d30706975fc7ff8aeb601558d808a9206b202ec122d9ebfd92dbe4c2d3179f8a007447d8688a4342265a4165ef2e95953042d003000330097ba4fc7e7bd90bd343a8da8133d1252257409a1e96d6ff958610d0b78adc20eadaf64bc10bbfc56e6e26b150eb5a3504265e0a16149060776d1d182cc6854168fb2c21a76d9495dbf6ab51443ca290b2f2521581d9fb0dafb13bbb401537fd3046757479a69eac89c8e7993edb307a28f13751c166594119a9edfdabe73481c9207034393480b010582e7e100b11002dff4359dcdd70e7fa3641b25eba619890b273199e27231131115ccf48efa3d6eeba6f36b9cd73554dd7443007c532f2020828594980fe8c4941f63126495b4974ebb8c52c8e31df7aaa916a1960e441b21e002d0388014b9d0020219e6902460225fb63a044040c04c13cca42d7720cea4b0a39e216ce9061f9057fb2644920794400712108c41378017241670029805f1b7b0281a2010d3f63950d3c0ab0628df09651e30bdccbf5f0602e49664c5');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e98621517074840cab6baf291c43', '\x28b52ffd6457029d0b00c6d03c2f606bdb300c1b55f00d0000482787190caae0cb1e61d42849ac87cea6e264f48e138aaec5b65bc866717d960653038b2c0031003000d23d4a8f944e0ae573277264f44008049d4337a3763fe29fad9815f098adeea6af54709e5e967fcaf83d666bf89924d9591e040ec735802c48242c0c090305fea0ad98e548eb345275024daab350369c9c703a7f3c3aa8413f5687140652552faa238d24754446b7b4eafef54ce7915186ad071f7c337afee97ee60ea17a289507f798105070b4560d715207379bb4b5139badddfda55c977275d38cc5053b3019e342311715194cf48efa357cbbe9fc18d63208db4d3705c02649bd052f2020828418391fe8c4989f13124496b4a717fa8c6af0633bf899a8a6ab161d9c2682f682d239a8b4b990020c390c2348c047aebb1554e08f39d430c1cc6df92371280b5b8a0c819676f080c0b6ef0224b96009840081210c3b19a841e202460057701f0b8ea2810331859763750dc060c0f94e304c40ea65fefd2010fea8ee70');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', '\x28b52ffd645a02ad0b0016913d3070c5cd01fc7fecb93a43553582d514462f37eccaaa44ada590a68d0c760bcfc0a01679222d899432457ef13efbdf35452f002f0032002edb1d87c696afe313e533a142035d43471dba4569f71bfe49d59a04de926a3bc9a534aa3abcec6214edb1f7965403f5ed0083c17159c642b1504de8e3e109a67e50aad6349dc83685d5ab645d14a3ea7c46eae66c778dc279af0d63cbee1b24a95584210c0431447a4f9ae47e35699cf2c9aee9c1071ff5c6dedecfda195c0b8402e720a11bd9c4368e48e44dc336021bb4717466e3767fa9ea521533bc4854aec78201a844968988008b373ffcda759961ecad4bcb281233cc10011b04712f2020828414391fe8c4989f6312a496b4a717faac6b08643bfe95a8a6ab161da80642e002d438c0f4b990021239cca3210190b35bc10bfc91a34d13ccd49642109fb230a7c81068c9070f384cfb3444920e4a8084080cc0c093811d483604cc16f4cf42e469205157e5e76845837018909e271c69a09a72ff7e020858e7e192');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e986216774aa9d2cead3520664b5', '\x28b52ffd644602750b00c6503c2e80b93933c029c69044c6ca08e38150923412cdec5a4b26e36d1fecd71e069091d225a34da44c915f9c4e179717062c002f003100dc923b8a208ef27194a2941cf878a063e8a0aed83bfc9b7e515aa53e03fe9aceae561683f6b44a7dbebfa60775e1040cabaa503ae020090a0c773c9c063f38fda29c05f93cb09d28f177b32591739790831e6ef72ca26f6718250713c5adc9469a69da086ca62a057bcb81a223252da31e7cf041cdf425d86beca24017341a3f31a840101c96038b8ba27f08dbb46dec665b768f55165659db2c2371c9200ca5b84c9889880aa679a5fd9a61db2cfd2bab5ac3dc661702609ba6dd022e2020828418411fe8c4989f12122494b487f7798cba104739deeda9a6b6161d682e82f602cc718088b9d005e431cc1f93808b5cdd4a9e60cf1b5f9481cc879246e24514069419c22dc1e0016bb78fc1b3134052b030810008f82d18e1c4fc27802d28df8242b7882ec3e80db6be80709d304680e8c8f1fb092bbb613ccf');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9862149718b8473c751db71b082', '\x28b52ffda4821602009c0b0026d03b325085c60d30332b29765245666636ed0bc2306473d482d7218434f9660bb128896903ab8960d56c89d27652e5e0ada83a82302a0031002d002fabb7f78cee4cce9c9eaea086de90ca96b7216f4ff968ebd504feda2a61f6125c1f62873fc35cfc6b6b8b86438e4a42f060480628070e0ba8514071452d6003ed41519552a9326acc2996f9432d74e88c20163985d27409a1480a2ea74b49a21edbd6abc1eb7ad6d30e39aee5c8f693873acf9c3c76ec48a5e78ed3ae489d40ba9219090a088e880cc585636030800b84a99808c0487fd3fbcc6daf79f82f973b08fb9af724022cd7f52c3e3d0b7fb67df7acc67b7a30202082c310a50f9bf393e791d6e3e8b4f8c8a508c74e57f67d31d33bb8270d4279618024085b9ab71ffe8f2b7b84462c6a6c6bd9c14920a817949c03152cab649b0c900305f4b21708ce17987754ed66c9f7f5d30e38b00c3a28813d0cba037881648380d982f82c2cb2014298b6cb81ea0d3c3540f927943d601a997f3f08044d0100b072222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9ed4d8809ba2fc4b684ac0757c2779627');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e986216f778aafb5b64fce4fa337', '\x28b52ffd647f022d0c0086113f3170456d03fc7ff073758681ffcf815a80f54a43939dc192a544b6b018e11f13be1c26acddd1d2528bdcecef7992ff5e41042e0032003100344a77281d523a6994cee313e5c3bc84e6357f6dc26c5ff26efaa95e2b820d789b1e6335e2f0f5d375ddf419df2a0b285d058681530205f41503430e4c72161c92b1163406c57370c65829f90e4a36526324aab6eaccd9a8c6616b1cfab0fa0b16d58d258aba01a157f961df626664e4836fe59e7b6e42bf7eb28fbbb178c334cf21db6a3f7b731610d722024238905028599475844bd6dede422c0bb17a6905c0e43628978009a5049818a040efa73f5fdb4b5fff7033c61cbd744b086451d459f4a80133202082c3149d0fd089313fe6258836d95e5afb945240a53b4cde549b506b07d187b077c17339f8855c6801b01cc65625e821c7a7e95c0f04169a53a09023e828c14cda3249c4b520acea19650d24be10e40f684cfb3a40921196c08910101003c00086303183100054d4bf0b91a701f0910e115f06d63700d500e93de14403d595fbf73b406b2be3e7');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e986215e736eb865d4a4da88470b', '\x28b52ffda48c160200940b0046903b3070b56d03fc7ff8b9ba0d00c0792602ff7f0725f113d4d6f2650a4633e0638480723c4e3122125ab93305d7bedcff6fe22a0031002d00b49f7b740d251825f91acf6bfddaf4e7b6caf72def2ab594c0db4abd4d6e952b7a71d7c595fcd8bdad34d8e1070ac6938bca2268242006b561002a2e09864544a82c051403f26684201a8934469a7c2048fb07cef6b2bd3d50f41eb13d8a66bb57a9a5bc4d137bccd70f6c2a4fee53e484324aed9e7b6e7a5f16354d2845a2e080972ba1712bb9030d44c65a6830808ca4897808d07833897db62e73187e6be5ab5299c3984300669a18a625f6c01fb97fb187e31ebb3d30202082c3cca40f73f393e7a10ee7617411928da2c74bb5eccbc554ebe05f1a88f2c2024910b6b42f0f4a0dcdba4049103509b576e03208ea052ce50007b93678f009c8f662cae60979472bcc378a77b31cfc7aed073850062498003b06fe0cec30b241c06c417f1622a98144aecacbd1ea0d4260407a4e38d240f572ff7e0b084d0100b031222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9f54d8809ce2fc4b698ac07571b9dc952');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e986217c723f91a60faf06268d4b', '\x28b52ffd649d022d0c0016913d2f706b73fc7fecabca0000dc2344b1b65ab593ef9b99dd2942dd265222d7013da0a140da248994324546f13efbdf9b382d00330031003e65b7cbf628a23ee5eb2845294da8f040d7d051d7ec63fed5af1476592e01eddabd9b7dcdb057bfdab7dccb0d1884824a652175c889817018c484ca42c3f16810d48647a32bf8fc4156e8f1075a9405dd4375e4ace8d455b4dd3d50f44e350cdb24a12e8b21ce343104f29e6812fbd7a4714ae96293071f7cd43bfb6affd218d12c655f6b57d55b270e04180626128948dbb4717467e3766f2997a55cec706391c11c9a0c2363351715198d374bfc1a66d9e1ec2330ed5e2a76982900b669e236202082e4d4980fe8c4989fb412049fb48f8fbb355b00a63b7cde545ba84507e985b073c1f938b8462e7401c818c6d912f4917fde0516da050682a0510b2c5a22d113ccac2dbd48fc0dc2d49e51dea0e20b56fe80dbb44f0648d24409f01081a218d20a7086893d400080a2d8c85082c0c571e022007020d017a116817a9cd03281ad81ed4b9cacedef77804c9aabfe');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e98621817638ad1b53bda974ee1c', '\x28b52ffd649502ad0c00d612422e7069dbfc7ff8aeb601558da0d2c0b46e22db1dc0e47faedcf79a06b3fe85d140264e4d424b4db2bae749fe7b0511330038003400d4e1948e7b743c46d19cd279de488d234998f040e7d0cd98e1a7fcabd4ba018fb72a7df6332c5f77166b997a937cb1f756a50117a4518fcbc180317958580c4859d0a008448ba0c0b8934a8b8b4805d146833f48ad5bfddf9911b554231de5963aa879a673c8a37ba0e863db14a115a41dcc34b50346bf59047f2567231d09cb57cbb552f7f5c107df8c7ebdc58fb583f1473ef091618a3f734760497b8005dbb4751399addd3d96540c52638f255533bd48547263b9282a906522a26289de527f9671337dbd95334cabcdb4bb8600d8a6a90335202082c3d49c0fd089313f563e3fe8f48a750198edf039514d57ad1da40fc27fc17973209a6b510032c7e062827b03b376da8c7756214127725b9bbaf701c042630af678434d2718615bfe983894842d3d87f0303b7840e0da7701925cb0044290407004ff16e430f10121805fb0df0548d800fa4a87682f03aa1a84be00f31e908253e8cafbfb09201e948163');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e986217677d7b932f23e74232762', '\x28b52ffda4b1160200fc0b0086103c316045db06300c1b45c1175b14050626a0faf6bb99849e1fdfcdb2ba555a5e4974a8b40164428a922d65467477de753818e42b0030002c003d3174291fc728cae8810c878ea19b0d7b12b9d757fed1a753b5308a403bfa963261cf664fb3fae85f5babd6c22ec322912c16d57280b9c1ad3ad220a80b8fa9908070797090b37d766c393f36c475841e6ed2399d4f6ee703d0070ec7a5646ec90d4113be7692d41c0f648f5c5dea7aeb99f191113ff8e09bcdb656123559104aa128a838e5978d44a6369a0c4006d24c4404689a5bd4fed6ab392dfb49bd96d2d09cd620023092d4300efbe390e15ed3f5377b7abd6d0135202082c2cc241fdff2d3cd234fcfecd15ae58dd49da12b5958ec46d1e2aa829796b5eaa0e03416d1850892506ae0fc857ef5e1ffb83246b8f4a2b6b6960e620a4179c1021cf83057080d6ea16c32a2cc1e21f5b0c23ca37e354b43afeff6800864706213d8c3003880217e3602062eeacf42646e00f8c886889781551a806980744f38d3403572ff7e19084d0100b0c3222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9ed4d88091830c4b6e2ac075749bf0172');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9862187716fabbdaf10e73a7b45', '\x28b52ffda4c7160200840c0086d13e2f7069dbfc7ff8aeb601558de0158968b6adeaee3e5efb5392ac2e237cb0d894d81a1e4664b2bd72b3bae749feef020b2f0035002f001fad4349e77319c9193db08042e7d0d508234ed8f92fffaec557c0f4f8da57fdcef4155d952d9a7a0bfacadee36b033353228c838787031b3080441c140c27c69c0824e43ae806bcec4743a16210d0cfa4aa95f5a15bd65514659d45bdbabaf0e8e8020ad33d4e8f1054fdc16bf1159d243589844ea55f7b92bff254f9ccc81f7cf0d5e899be2cfa5eebfe4a135bb1189386188d444623341845c66a26222a9ae82d6abf756e4ec31eeb9d596e735a8300c04852c3384e1f0aa79d6dfe8d7d953f6b1247d238202082e3d0a00f87f293e781fec6b5dc1a2611d99fa18b2cac77236b215dc14bcb72eba023342ec785144a106829631e8c34ec1781168bdada5a3b706a04f502a6e680885cd1e11d486ba0050ce4f4f27720948185e88527101d2d30dfa85ccc12b0ebaf3d608132088104d4087e2dc841668380d982fd2d40fa06d0573e447b0ca8de20f405987340229c422befef77804d0100b0bc222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9e54d88094430c4b60ead07578cfd1267');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e98626f387b285f89d73558608d2', '\x28b52ffd64ab02150b00661137205069f343a9463c0b7926381c355127f0a133ab6cc75553a4695ac96e16f6a9012b002d003000f349a8382eefd6b19177cd31b74f04e917e9059526a82b88213fe1736cb6e5de63196133ffe69e6d4dd82fc884a815d78823d24869d6e845e5291edb729d9825ac254e199e424b218453a58be6672afc225d592df2bfb502065e05ce4b6ac07cc061ca6db28c82617e8ffd86a1403ce307854d00681c0edb38966b5edc164388b0a478b67aed1c0b8d44bad75fecb1e934f49cf308c3268bc0f8b2309a3d7680b9a595eccb4a9b3d76517f5259e91efb89e809ea01302010460861901f8cc60739525d272f6861c389825739a3d0e43d2a6ef81374ce253007174645ee2ef76fee415c9a792fb8df09901bfcbea0ed0798ccd0ee2cd80ff068811a8e80fc849fe2c0a1078410a09327501740e008f69118cd2fe03883395d64e39a22c0e4856f1bf8d0d48739f26dc12604020b9d67d3b7e05cb97e3f63055de044a5');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9862a29712b87fc8ea0ece14afe', '\x28b52ffd6460029d0b00b6903c2f706975fc7ff8aeb601558d800902dc865d4931aaddd066f731f8fa117aea63f23d5cf245089129520b2ff9f4ac29022d003000300074ca76a71d82a8a4134a1949277a2264c6d7f151e7ee3f3c9c2a6605f4a3dedacbb2c14d7b4acb20f5dc855d36030c096982828308a31f8bd012c7d1685804a88671aa98f55575faa78ff5176faae8e251bce983bcfa9b0be8bd7694019d54a9b6e24923493c71bc2dae72df3e2ea58cb6cc82114648bdb5a7ee6ffd18a648c35b0a9f30ef029d0e03cae341039dd4b1f4a6e37e7f2f7b2fcb0d3312974cc26814978a9988a860bc39e2e7b2cb0d6b8f65dce63071c30c01d0491207302020828418311fe8c4989f13126497b4a717fa8c6a38643b0a96a8a6ab161dc00642f002d738f0a4b990021e394ca5210190b35bc10bfc99638e12ccd4964810cfb230aac8106889081e3059fb4044921494800a080cc5e0cfc011277640025841025bb85c0dc077220bfb31c4da60040c68df09890ae07af2fc7ec20a8f4ec5cc');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9862a4472098084f32187299e48', '\x28b52ffd6450028d0b00a6503c3070c5cd01fc7fecb93a4355358215e2cd7069919270038d6c27928dd70a525f1ba007706f916da54c9290789ffdef9a222c002f003000dd334297d01d67f67c313e513e8a869a76b0ddf4ec7ec33f5bab49e02b5ba1935e7b8de161d74b97f5beb2350fcd007238185060dc82c643da1a2502888235167c6d6b3551f98ee393428f10276953e7b44f276575d750e7bdc20ebc45914a41d8c144113bdce19445ee530a8f313e9835bd7efda6c3eba5fb1874938bf068cc855d98180bcac3843650075bb471746663e8fe4aa82ba198e145a262252c17800a64998808b038e4873fb32e337c7d6565986699618608d8a2282f20208286909c0f74628e1f63126495b49745bb8c52c8e31df7aca916a1960e442b82e602d0710089b990020239cc2148c0215fb67213e86384994830535bee883813c28e4a86b0a51b3d20afed9b00491e58021d40608b413f0017a62c800f701af1b1b0281a2010d3763950d7c0ab0628ff09450f988eccbfdf0102efdc4b76');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9862a4674209a0179ab1728d911', '\x28b52ffda482160200740b0026903a2f80b93933c029c69044c6ca8a0fd89bed854248e0bfd6720941b2514868cfa8308d2a9244646f9992be382d0d70dc132a0030002c00efb5d979c218a5f848103b24bfe6379ddd2a6cd85b1e56d55e016fabeacffaca5718a076dfba197c5bd593e9d2801a26c785113d08167261506d81e5d60707044b0224079eb1d04dadc867472a9dafb9d2c7fecc279fea4f4634ed4f3ba5b32157d55efe28ca41206e19fbda26d853208f314a0d19329cde5a7651934a911cc487402332592f8d44267b349722236926222a1a6f27b9df32cc39eebecd36ad5239c73908000c45394c4b0e72dfc25e7310c779c630202082c3cca40f9bf393e791aec76168f19197a21f3bb5eccbc54cebe05e1a84f2c2004910b6342f0f480dcbe2d0488b9ada5a3b381904f5829272a0825c0d3c380364433165ec8484a315e61b55bb59f27dfdf4030e28830e4c601d83fe005e18d92060b6203e0b8bd400214cdbe540f5061e1aa03c27143d607a997fbf05044d0100b072222c226c696e6c696e652d31227d2c3233227d5d7d0500a01333f9ed4d8809ba2fc4b684ac07572a42d306');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9862a4c7083ab8f1520e1edb566', '\x28b52ffd6450029d0b00a6903d3270c5cd01fc7fecb93a435535828534b45e6ed8955dc4a6468964e3f58db48485477c86991d6922bb7792915fbccffe774d112d0031003000717acba7258331699cd05df2478222248aafe39b92bb7f79682b66093c66ab3fea23b45a819bf69496c1c76c0d13d563800a1a0f04482501e3b04850c9c18436089ed9b66256144112eafba384fa5554529fd3389f7daa7c1165bcac1d69dc4d937a551c71a6892352b6c54dee5f90747769cbac86114638656b4fdddffc65bd8051b876e0d1e0b8b81b38406c01ddd4b14ba7e37e7f29d7a55cec706391c91e1a0d40a66a2e2a0234b259e2e7b2cb0e6b8f65dc66b1ec30530474d3142e202082a5949c0fe8c4941f63126495b4974ebb6c51c8e31df7d65483508b0e441321f802d03980a45ce8020219e69025e0cbd95fb937f481c38c12cca46d89941d91202cd00d1e90b7f64d80240f2c810e24201c83fe005e98588008e017c4776111364018d3f670a0be81a70628ef09651e30adccbf1f04024ecd0d51');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9862a4e71ef95024f2c4ef129c0', '\x28b52ffd645a02b50b0016d13d3170c5cd01fc7fecb93a4355358215e2115b4b4aa095ab48d428551606ab0306a832d08c0b11112152a6c82fde67ffbba6082e0030003200edb23d8a9e7e5e8c529452030f1ce81abac7a163d6ad4ff9472756093c466774926a5d6b3a3caddac97dfb1ea33390eb2060342c14a1142a83b9d02cb401db68e807e9c42a48236fea25754a3a874de4a8efc7bd9cee1c287a9f0d613f31db249917c50f669af821bdab2ba97f351e6394b4acea071f7c8fb7fd487d2d3ac78c802c1020229103c50287f2c0c0f00b03dbb4717466e3765fadab5a1733bc5054b284c502a8504bc54480c59b25fe9b5566d83e965d6d4299619608d8a689032f20208285909c0fe8c4949ff312a496b4a70efaac6b08643bfe95a896ab960e541b82e602d438c0f4b9d0021219e691960072b857b0863f5cb4710766124a21884f59985364085bf2f1071cde3e0d90a48325400204d8187832a003a10686398dfe5888140d24eaaafc1cadd0201406a4c309271aa85eeedf8f020154b1172a');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9862a50725d9bb36b7b90319ee5', '\x28b52ffd649502bd0c00565241316045db06300c1b45c1175b1405060c42ebef0f1469e597ffd9b25beda6637f4d7fd73d2524b6dd2637abbbf3aec3c1200731003500330030fa941e151e299dd1e793f2918aa7810e073a876ec69dbfe19fadd715a0feb2f559bf317da5b33245578f415fecfd656b148142b511466818508d48c28e6840721584e19b20410be850e00fda7adde69fba84b49a95e36455516735713ad8d4e89c05fd583dcc34b5078c7e77243f6ea294f2c1f4a5686bab7beb0f3ef866f4c95bf9b1f660dc691c48ed5cf36fe9160e28634291673c4401d994351999acb9fb2cc159821bd316898a969609800a64998808b0446f4ffbad7363dae42fbd318a6d1001d934b56c8a540c698f37202082c398391fd089313fc524083cd91efa18214928c401606a87cf45b55db576907e08df0bcecf8158aee5029019836b092e0dccca6933df5925097a726cbeea5e0200b2c66cd8a308354a30f3b6fc813894852d4d86b0a51d7b4060da7701925cb00442844070045f0b7238f10121805fb0ff05c8da007d2586688701d50d42be00f30f48845368e4fdfd3c10c1ae4928');
INSERT INTO hookgate_history.payloads_1799214206277 VALUES ('\x01a2e9862a5273acaf35265e0dd040cb', '\x28b52ffd647f022d0c00d6d13f3080b5cd0133c06999c230301743d55a2329d38ad8daef5a9b428851b36fd4427f2da260f777f796292512a7d3c58d7b023000350032000d9b86627bd31e4550d3d08b518a8de4408407ba860ef24b9ff26ffe94159b6802d1cdcf34397999fd69eb9b7fb36a05091487780eb409e15845a05098261b8916a22b6290e84931b1d141b1e07347051b38277ce771e7c48774958c907347ba7b06a27719bc5110893d98c1501433dcdbba10fa98e3314629ab563ff8e083bced4ffa1933987e9c07362e95f46f7491446361152c24011bb5717466e3764f2f8c5e1833bc3854ea62b1002a8fe5a121c0e2cd12ffad9419b62fa937d32a6658e2793143c046510132202082c3149d0fd089313fe6258836d95e5a7b53ea33d953adb6d61d440742f005cf71f06bb99005c03a8c2d49d02507cfd5f90808d09a7b43a138e83cc1ccda3289c4b520acea19650d24be10e40f684cfb3a40921196c08910101003c00086303183100054d4bf0b91a701f0910e115f06d63700d500e93de14403d595fbf73b409c66263a');


--
-- Data for Name: replay_destinations; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.replay_destinations VALUES (1799214211383, 'hosted/crm');


--
-- Data for Name: replay_items; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.replay_items VALUES ('\x000001a2e9862137686f737465642f63726d0001a2e9860f09750aa31a2727d75c0e30', 3575550908690650045, 126);


--
-- Data for Name: replay_stops; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--



--
-- Data for Name: replays; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.replays VALUES (1799214211383, 1799214211383, 0, '', 0, 0, 0, '\x7b2266696c746572223a7b2274656e616e74223a22686f73746564222c22736f75726365223a6e756c6c2c2274797065223a6e756c6c2c226964223a6e756c6c2c226b6579223a227265706c61796564222c227374617465223a6e756c6c2c2264657374696e6174696f6e223a6e756c6c2c2273696e6365223a6e756c6c2c22756e74696c223a6e756c6c2c226669656c6473223a5b5d7d2c22617272697665645f6265666f7265223a313739393231343230363733302c22746f223a22686f737465642f63726d222c2272617465223a3130302c226e65775f6b6579223a747275652c2277686f223a226170692e61646d696e5f746f6b656e2028746f6b656e20636f6e66696775726174696f6e29222c22726561736f6e223a22227d', '\x7b226c6173745f73656c6563746564223a2230316132653938362d306630392d373530612d613331612d323732376437356330653330222c2269735f73656c6563746564223a747275652c22746f74616c223a312c22636f756e7473223a7b2264656c697665726564223a302c22736b6970706564223a302c226661696c6564223a302c22626c6f636b6564223a302c226d697373696e67223a302c22756e726f75746564223a307d2c2277616974696e675f666f72223a5b5d7d');


--
-- Data for Name: schema_versions; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.schema_versions VALUES (1, 1);
INSERT INTO hookgate_history.schema_versions VALUES (2, 1);
INSERT INTO hookgate_history.schema_versions VALUES (3, 3);
INSERT INTO hookgate_history.schema_versions VALUES (-153985899351460749, 0);


--
-- Data for Name: states_1799214206277; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9860efe7524964a7ddf48ef5244', 'acme/mailer', 'delivered', 1799214206726);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9860efe7524964a7ddf48ef5244', 'ledger', 'delivered', 1799214206727);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9860f05772697d14c1d169be9f1', 'acme/mailer', 'filtered', 1799214206730);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9860f05772697d14c1d169be9f1', 'ledger', 'filtered', 1799214206730);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9860f09750aa31a2727d75c0e30', 'hosted/crm', 'delivered', 1799214206736);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9860f0e731dacbe9a9c474381d1', '', 'dropped', 1799214206738);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e986214670b98b1ba3866f19b28f', 'ledger', 'delivered', 1799214211405);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e986214670b98b1ba3866f19b28f', 'acme/mailer', 'parked', 1799214211410);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e98621517074840cab6baf291c43', 'ledger', 'delivered', 1799214211415);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862149718b8473c751db71b082', 'ledger', 'delivered', 1799214211439);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e986216f778aafb5b64fce4fa337', 'hosted/crm', 'waiting', 1799214211454);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862149718b8473c751db71b082', 'acme/mailer', 'waiting', 1799214211461);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e986217c723f91a60faf06268d4b', 'suspended/(held)', 'waiting', 1799214211467);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e98621817638ad1b53bda974ee1c', 'hosted/crm', 'waiting', 1799214211471);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e986216774aa9d2cead3520664b5', 'acme/lines', 'parked', 1799214211474);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e986217677d7b932f23e74232762', 'hosted/crm', 'waiting', 1799214211479);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862187716fabbdaf10e73a7b45', 'hosted/crm', 'waiting', 1799214211487);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e986215e736eb865d4a4da88470b', 'acme/warehouse', 'waiting', 1799214212457);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 'acme/warehouse', 'waiting', 1799214212851);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e98626f387b285f89d73558608d2', 'alerts', 'delivered', 1799214213314);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e98621517074840cab6baf291c43', 'acme/mailer', 'dropped', 1799214213439);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862a29712b87fc8ea0ece14afe', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862a4472098084f32187299e48', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862a4674209a0179ab1728d911', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862a4c7083ab8f1520e1edb566', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862a4e71ef95024f2c4ef129c0', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862a50725d9bb36b7b90319ee5', '', 'queued', 0);
INSERT INTO hookgate_history.states_1799214206277 VALUES ('\x01a2e9862a5273acaf35265e0dd040cb', '', 'queued', 0);


--
-- Data for Name: steps_1799214206277; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e9860efe7524964a7ddf48ef5244', 1799214206726, 1191565663, 200, 1247, 'delivered', 'acme/mailer', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e9860efe7524964a7ddf48ef5244', 1799214206727, 1191565664, 200, 2717, 'delivered', 'ledger', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e9860f05772697d14c1d169be9f1', 1799214206730, 1191565665, 0, 0, 'filtered', 'ledger', '\x607768656e602069732066616c7365');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e9860f05772697d14c1d169be9f1', 1799214206730, 1191565666, 0, 0, 'filtered', 'acme/mailer', '\x607768656e602069732066616c7365');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e9860f09750aa31a2727d75c0e30', 1799214206736, 1191565667, 200, 3427, 'delivered', 'hosted/crm', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e9860f0e731dacbe9a9c474381d1', 1799214206738, 1191565668, 0, 0, 'dropped', '', '\x69747320726f757465732068617665206e6f2064657374696e6174696f6e');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e986214670b98b1ba3866f19b28f', 1799214211404, 1191565669, 422, 705, 'failed', 'acme/mailer', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e986214670b98b1ba3866f19b28f', 1799214211405, 1191565670, 200, 2384, 'delivered', 'ledger', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e986214670b98b1ba3866f19b28f', 1799214211410, 1191565671, 0, 0, 'parked', 'acme/mailer', '\x34323220556e70726f6365737361626c6520456e74697479');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621517074840cab6baf291c43', 1799214211415, 1191565672, 200, 1084, 'delivered', 'ledger', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621517074840cab6baf291c43', 1799214211419, 1191565673, 422, 4749, 'failed', 'acme/mailer', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214211422, 1191565674, 503, 3779, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621517074840cab6baf291c43', 1799214211426, 1191565675, 0, 0, 'parked', 'acme/mailer', '\x34323220556e70726f6365737361626c6520456e74697479');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e9862149718b8473c751db71b082', 1799214211439, 1191565676, 200, 5251, 'delivered', 'ledger', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e986216f778aafb5b64fce4fa337', 1799214211454, 1191565677, 0, 0, 'waiting', 'hosted/crm', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214211460, 1191565678, 503, 1340, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e9862149718b8473c751db71b082', 1799214211461, 1191565679, 0, 0, 'waiting', 'acme/mailer', '\x626568696e642061207061726b6564206576656e74206f6620697473206b6579');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e986216774aa9d2cead3520664b5', 1799214211466, 1191565680, 422, 28191, 'failed', 'acme/lines', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e986217c723f91a60faf06268d4b', 1799214211467, 1191565681, 0, 0, 'waiting', 'suspended/(held)', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621817638ad1b53bda974ee1c', 1799214211471, 1191565682, 0, 0, 'waiting', 'hosted/crm', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e986216774aa9d2cead3520664b5', 1799214211474, 1191565683, 0, 0, 'parked', 'acme/lines', '\x6974656d2032206f6620333a2034323220556e70726f6365737361626c6520456e74697479');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e986217677d7b932f23e74232762', 1799214211479, 1191565684, 0, 0, 'waiting', 'hosted/crm', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e9862187716fabbdaf10e73a7b45', 1799214211487, 1191565685, 0, 0, 'waiting', 'hosted/crm', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214211523, 1191565686, 503, 1100, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214211634, 1191565687, 503, 1128, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214211871, 1191565688, 503, 1235, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214212133, 1191565689, 503, 1203, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214212442, 1191565690, 0, 0, 'waiting', 'acme/warehouse', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e986215e736eb865d4a4da88470b', 1799214212457, 1191565691, 0, 0, 'waiting', 'acme/warehouse', '\x696e20746865206261636b6c6f67');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214212527, 1191565692, 503, 1103, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214212575, 1191565693, 503, 1031, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214212630, 1191565694, 503, 1023, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621557352ab3bdca2a071db95', 1799214212851, 1191565695, 503, 959, 'failed', 'acme/warehouse', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98626f387b285f89d73558608d2', 1799214213314, 1191565696, 200, 1078, 'delivered', 'alerts', '\x');
INSERT INTO hookgate_history.steps_1799214206277 VALUES ('\x01a2e98621517074840cab6baf291c43', 1799214213439, 1010352186, 0, 0, 'dropped', 'acme/mailer', '\x72656d6f766564206279206f70657261746f723a20756e77616e746564');


--
-- Data for Name: terms_1799214206277; Type: TABLE DATA; Schema: hookgate_history; Owner: -
--

INSERT INTO hookgate_history.terms_1799214206277 VALUES (-6917674007698065319, '\x01a2e9860efe7524964a7ddf48ef5244');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-4147268278293973290, '\x01a2e9860efe7524964a7ddf48ef5244');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-7259843886184643493, '\x01a2e9860f05772697d14c1d169be9f1');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-6902142486801954462, '\x01a2e9860f05772697d14c1d169be9f1');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-4637817910975377260, '\x01a2e9860f09750aa31a2727d75c0e30');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-3360956381356776500, '\x01a2e9860f0e731dacbe9a9c474381d1');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (3333414444708780065, '\x01a2e9860f0e731dacbe9a9c474381d1');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-9052861357897915149, '\x01a2e986214670b98b1ba3866f19b28f');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (437886033113749843, '\x01a2e986214670b98b1ba3866f19b28f');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-9052861357897915149, '\x01a2e9862149718b8473c751db71b082');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (437886033113749843, '\x01a2e9862149718b8473c751db71b082');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (4007316747115637510, '\x01a2e98621517074840cab6baf291c43');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (6570088601402048849, '\x01a2e98621517074840cab6baf291c43');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (2231045589466502924, '\x01a2e98621557352ab3bdca2a071db95');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (2231045589466502924, '\x01a2e986215e736eb865d4a4da88470b');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-2308482153333423790, '\x01a2e986216774aa9d2cead3520664b5');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-7291438265229547340, '\x01a2e986216f778aafb5b64fce4fa337');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-8687043694419208435, '\x01a2e986217c723f91a60faf06268d4b');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-7291438265229547340, '\x01a2e986217677d7b932f23e74232762');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-3683611147495531447, '\x01a2e98621817638ad1b53bda974ee1c');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-2080820651120804331, '\x01a2e98621817638ad1b53bda974ee1c');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-3683611147495531447, '\x01a2e9862187716fabbdaf10e73a7b45');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-2080820651120804331, '\x01a2e9862187716fabbdaf10e73a7b45');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (6286515888681493015, '\x01a2e98626f387b285f89d73558608d2');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-4691495225316064505, '\x01a2e9862a4472098084f32187299e48');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-4691495225316064505, '\x01a2e9862a4674209a0179ab1728d911');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-2070057742517017987, '\x01a2e9862a4472098084f32187299e48');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-2070057742517017987, '\x01a2e9862a4674209a0179ab1728d911');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (1847644118592915546, '\x01a2e9862a29712b87fc8ea0ece14afe');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-9052861357897915149, '\x01a2e9862a4c7083ab8f1520e1edb566');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-7291438265229547340, '\x01a2e9862a5273acaf35265e0dd040cb');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-3683611147495531447, '\x01a2e9862a50725d9bb36b7b90319ee5');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (-2080820651120804331, '\x01a2e9862a50725d9bb36b7b90319ee5');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (437886033113749843, '\x01a2e9862a4c7083ab8f1520e1edb566');
INSERT INTO hookgate_history.terms_1799214206277 VALUES (2231045589466502924, '\x01a2e9862a4e71ef95024f2c4ef129c0');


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

SELECT pg_catalog.setval('hookgate.queue_sequence', 1, false);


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
-- Name: deliveries_1799214206277 deliveries_1799214206277_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.deliveries_1799214206277
    ADD CONSTRAINT deliveries_1799214206277_pkey PRIMARY KEY (delivery);


--
-- Name: erasures erasures_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.erasures
    ADD CONSTRAINT erasures_pkey PRIMARY KEY (last_key, first_key, tenant);


--
-- Name: events_1799214206277 events_1799214206277_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.events_1799214206277
    ADD CONSTRAINT events_1799214206277_pkey PRIMARY KEY (event);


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
-- Name: payloads_1799214206277 payloads_1799214206277_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.payloads_1799214206277
    ADD CONSTRAINT payloads_1799214206277_pkey PRIMARY KEY (event);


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
-- Name: states_1799214206277 states_1799214206277_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.states_1799214206277
    ADD CONSTRAINT states_1799214206277_pkey PRIMARY KEY (event, destination);


--
-- Name: steps_1799214206277 steps_1799214206277_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.steps_1799214206277
    ADD CONSTRAINT steps_1799214206277_pkey PRIMARY KEY (event, happened_at, serial);


--
-- Name: terms_1799214206277 terms_1799214206277_pkey; Type: CONSTRAINT; Schema: hookgate_history; Owner: -
--

ALTER TABLE ONLY hookgate_history.terms_1799214206277
    ADD CONSTRAINT terms_1799214206277_pkey PRIMARY KEY (term, event);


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
-- Name: deliveries_by_id_1799214206277; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX deliveries_by_id_1799214206277 ON hookgate_history.deliveries_1799214206277 USING btree (id_term, delivery);


--
-- Name: events_by_id_1799214206277; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX events_by_id_1799214206277 ON hookgate_history.events_1799214206277 USING btree (id_term, event);


--
-- Name: events_by_kind_1799214206277; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX events_by_kind_1799214206277 ON hookgate_history.events_1799214206277 USING btree (kind, event);


--
-- Name: events_by_source_1799214206277; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX events_by_source_1799214206277 ON hookgate_history.events_1799214206277 USING btree (source, event);


--
-- Name: events_by_tenant_1799214206277; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX events_by_tenant_1799214206277 ON hookgate_history.events_1799214206277 USING btree (tenant, event);


--
-- Name: failing; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX failing ON hookgate_history.health USING btree (endpoint, failed_at) WHERE (failed_at > succeeded_at);


--
-- Name: rejections_1799214206277; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX rejections_1799214206277 ON hookgate_history.deliveries_1799214206277 USING btree (delivery, source, status) WHERE (status >= 400);


--
-- Name: replays_by_tenant; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX replays_by_tenant ON hookgate_history.replays USING btree (substr(request, 1, 96));


--
-- Name: states_by_destination_1799214206277; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX states_by_destination_1799214206277 ON hookgate_history.states_1799214206277 USING btree (destination, event);


--
-- Name: states_by_state_1799214206277; Type: INDEX; Schema: hookgate_history; Owner: -
--

CREATE INDEX states_by_state_1799214206277 ON hookgate_history.states_1799214206277 USING btree (state, event);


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


