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
-- Data for Name: backlog_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: backlog_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: backlog_settings; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_settings VALUES ('enabled-by-default', 'true');
INSERT INTO hookgate.backlog_settings VALUES ('enabled', 'false');
INSERT INTO hookgate.backlog_settings VALUES ('usage:since', '1799515241374');
INSERT INTO hookgate.backlog_settings VALUES ('identity:id', 'ecc77fa8-cd47-4848-9cc8-e63e689a6af9');
INSERT INTO hookgate.backlog_settings VALUES ('identity:url:http://127.0.0.1:34093/000000000000/events.fifo', 'true');


--
-- Data for Name: backlog_totals; Type: TABLE DATA; Schema: hookgate; Owner: -
--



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

INSERT INTO hookgate.parked_events VALUES ('acme.returns.unrouted', '0000000000000000000000000000000000000001', 'Jom-Qca4nOpYazH9XLkA4YZFQ1aoNiFmSZW9GkOuWQA', true, '{"checksum":"62a9a702","event":{"message":{"deduplication_id":"acme.returns.unrouted-1","group_id":"acme.returns.unrouted","attributes":[["ce-source","/acme/returns"],["ce-subject","unrouted"],["ce-time","2027-01-09T17:20:41.389Z"],["ce-type","hmac.event"],["ce-id","unrouted-1"],["ce-specversion","1.0"],["hookgate","{\"v\":1,\"encoding\":\"identity\",\"received_at\":1799515241389,\"delivery\":\"01a2fb77-7bad-7368-a4c9-b174652abf35\",\"plugin\":{\"name\":\"hmac\",\"version\":\"0.1.0\"},\"generation\":0,\"effect\":\"Jom-Qca4nOpYazH9XLkA4YZFQ1aoNiFmSZW9GkOuWQA\",\"id\":\"unrouted-1\",\"headers\":[[\"host\",\"127.0.0.1:45489\"],[\"accept-encoding\",\"identity\"],[\"content-length\",\"67\"]],\"flags\":[]}"]]},"body":"{\"id\":\"unrouted-1\",\"customer\":\"unrouted\",\"note\":\"12 € für Zoë\"}","sequence":"0000000000000000000000000000000000000001","receives":1,"effect":"Jom-Qca4nOpYazH9XLkA4YZFQ1aoNiFmSZW9GkOuWQA"},"parked_at":1799515242557,"failed":{"error":"no route sends this source''s events to `mailer` any more: the key continues when the routes return, or after `parked retry` with a route to a new destination or with `to = []`","destination":"mailer","attempts":0,"first_at":1799515242553,"last_at":1799515242553},"done":["ledger"],"acknowledged":false}');
INSERT INTO hookgate.parked_events VALUES ('acme.returns.unrouted', '0000000000000000000000000000000000000002', 'CV5ruvrtZ3GY11YRMN4NlmRS7dPdNIoeBWAuNtIoSPQ', true, '{"checksum":"6d7c80c8","event":{"message":{"deduplication_id":"acme.returns.unrouted-2","group_id":"acme.returns.unrouted","attributes":[["ce-id","unrouted-2"],["ce-type","hmac.event"],["hookgate","{\"v\":1,\"encoding\":\"identity\",\"received_at\":1799515242609,\"delivery\":\"01a2fb77-8071-7630-88b7-857e53971ee7\",\"plugin\":{\"name\":\"hmac\",\"version\":\"0.1.0\"},\"generation\":0,\"effect\":\"CV5ruvrtZ3GY11YRMN4NlmRS7dPdNIoeBWAuNtIoSPQ\",\"id\":\"unrouted-2\",\"headers\":[[\"host\",\"127.0.0.1:45489\"],[\"accept-encoding\",\"identity\"],[\"content-length\",\"67\"]],\"flags\":[]}"],["ce-specversion","1.0"],["ce-time","2027-01-09T17:20:42.609Z"],["ce-subject","unrouted"],["ce-source","/acme/returns"]]},"body":"{\"id\":\"unrouted-2\",\"customer\":\"unrouted\",\"note\":\"12 € für Zoë\"}","sequence":"0000000000000000000000000000000000000002","receives":1,"effect":"CV5ruvrtZ3GY11YRMN4NlmRS7dPdNIoeBWAuNtIoSPQ"},"parked_at":1799515242626,"failed":null,"done":[],"acknowledged":false}');


--
-- Data for Name: parked_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.parked_keys VALUES ('acme.returns.unrouted', false, 1799515242557, 0, false, 2, NULL, NULL);


--
-- Data for Name: parking_audit; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: parking_progress; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.parking_progress VALUES ('Jom-Qca4nOpYazH9XLkA4YZFQ1aoNiFmSZW9GkOuWQA', '{ledger}');
INSERT INTO hookgate.parking_progress VALUES ('WchwL9qaqwK5Fqq86qCe-fZKWG0JB-W3tZ2RsvxAq0w', '{ledger}');
INSERT INTO hookgate.parking_progress VALUES ('failing:WchwL9qaqwK5Fqq86qCe-fZKWG0JB-W3tZ2RsvxAq0w', '{"{\"destination\":\"mailer\",\"first_at\":1799515243813,\"age_ms\":780,\"at\":1799515244901}"}');
INSERT INTO hookgate.parking_progress VALUES ('owed:WchwL9qaqwK5Fqq86qCe-fZKWG0JB-W3tZ2RsvxAq0w', '{ledger,mailer}');


--
-- Data for Name: processed_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: queue_counts; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: queue_identity; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.queue_identity VALUES ('2dfb8baf-c688-46c6-8261-2d559128184e', NULL);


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

INSERT INTO hookgate.schema_versions VALUES (1, 1, '2027-01-09 17:20:38.921512+00');
INSERT INTO hookgate.schema_versions VALUES (2, 1, '2027-01-09 17:20:38.921512+00');
INSERT INTO hookgate.schema_versions VALUES (3, 1, '2027-01-09 17:20:38.921512+00');
INSERT INTO hookgate.schema_versions VALUES (4, 1, '2027-01-09 17:20:38.921512+00');
INSERT INTO hookgate.schema_versions VALUES (5, 1, '2027-01-09 17:20:38.921512+00');
INSERT INTO hookgate.schema_versions VALUES (6, 1, '2027-01-09 17:20:38.921512+00');
INSERT INTO hookgate.schema_versions VALUES (7, 1, '2027-01-09 17:20:38.921512+00');


--
-- Data for Name: webhook_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Name: outbox_position_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.outbox_position_seq', 1, false);


--
-- Name: parking_audit_number_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.parking_audit_number_seq', 1, false);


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


