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
-- Name: ship(hookgate.webhook_events); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.ship(event hookgate.webhook_events) RETURNS void
    LANGUAGE sql
    AS $$
        INSERT INTO public.shipments VALUES (event.id);
        INSERT INTO hookgate.outbox (destination, key, effect, type, body)
            VALUES ('carrier', event.key, event.effect, 'shipped', event.body);
    $$;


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
-- Name: shipments; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.shipments (
    id text
);


--
-- Data for Name: key_sequences; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: outbox; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.outbox OVERRIDING SYSTEM VALUE VALUES (1, 'carrier', 'acme.orders.delivered', 'n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug', 'shipped', 'application/json', NULL, '\x7b226964223a2264656c6976657265642d31222c22637573746f6d6572223a2264656c697665726564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d', '2026-12-29 01:08:44.33152+00', '2026-12-29 01:08:44.33152+00', 0, 0, NULL);
INSERT INTO hookgate.outbox OVERRIDING SYSTEM VALUE VALUES (2, 'carrier', 'acme.orders.dropped', 'LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q', 'shipped', 'application/json', NULL, '\x7b226964223a2264726f707065642d31222c22637573746f6d6572223a2264726f70706564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d', '2026-12-29 01:08:44.343805+00', '2026-12-29 01:08:44.343805+00', 0, 0, NULL);
INSERT INTO hookgate.outbox OVERRIDING SYSTEM VALUE VALUES (3, 'carrier', 'acme.orders.delivered', 'YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA', 'shipped', 'application/json', NULL, '\x7b226964223a2264656c6976657265642d32222c22637573746f6d6572223a2264656c697665726564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d', '2026-12-29 01:08:44.361473+00', '2026-12-29 01:08:44.361473+00', 0, 0, NULL);
INSERT INTO hookgate.outbox OVERRIDING SYSTEM VALUE VALUES (4, 'carrier', 'acme.orders.parked', 'yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', 'shipped', 'application/json', NULL, '\x7b226964223a227061726b65642d31222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d', '2026-12-29 01:08:44.390707+00', '2026-12-29 01:08:44.390707+00', 0, 0, NULL);


--
-- Data for Name: parked_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.parked_events VALUES ('acme.orders.parked', '0000000000000000000000000000000000000004', 'yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', true, '{"event":{"message":{"deduplication_id":"acme.orders.parked-1","group_id":"acme.orders.parked","attributes":[["ce-id","parked-1"],["ce-specversion","1.0"],["ce-time","2026-12-29T01:08:44.380Z"],["ce-source","/acme/orders"],["ce-type","hmac.event"],["ce-subject","parked"],["hookgate","{\"v\":1,\"encoding\":\"identity\",\"received_at\":1798506524380,\"delivery\":\"01a2bf57-aedc-7625-9e96-d5662fb3a6cd\",\"plugin\":{\"name\":\"hmac\",\"version\":\"0.1.0\"},\"generation\":0,\"effect\":\"yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM\",\"id\":\"parked-1\",\"headers\":[[\"host\",\"127.0.0.1:39877\"],[\"content-length\",\"63\"]],\"flags\":[]}"]]},"body":"{\"id\":\"parked-1\",\"customer\":\"parked\",\"note\":\"12 € für Zoë\"}","sequence":"0000000000000000000000000000000000000004","receives":1,"effect":"yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM"},"parked_at":1798506524396,"failed":{"error":"422 Unprocessable Entity","destination":"mailer","attempts":1,"first_at":1798506524395,"last_at":1798506524396},"done":["shipments","ledger"],"acknowledged":false}');
INSERT INTO hookgate.parked_events VALUES ('acme.orders.parked', '0000000000000000000000000000000000000005', 'Xm_YigQbwjTLAtks3nqpGXQEKr3hbtCsqbuYET1jZfI', true, '{"event":{"message":{"deduplication_id":"acme.orders.parked-2","group_id":"acme.orders.parked","attributes":[["ce-source","/acme/orders"],["ce-subject","parked"],["ce-time","2026-12-29T01:08:44.384Z"],["ce-type","hmac.event"],["hookgate","{\"v\":1,\"encoding\":\"identity\",\"received_at\":1798506524384,\"delivery\":\"01a2bf57-aee0-7459-bb63-9f73ec0645ab\",\"plugin\":{\"name\":\"hmac\",\"version\":\"0.1.0\"},\"generation\":0,\"effect\":\"Xm_YigQbwjTLAtks3nqpGXQEKr3hbtCsqbuYET1jZfI\",\"id\":\"parked-2\",\"headers\":[[\"host\",\"127.0.0.1:39877\"],[\"content-length\",\"63\"]],\"flags\":[]}"],["ce-specversion","1.0"],["ce-id","parked-2"]]},"body":"{\"id\":\"parked-2\",\"customer\":\"parked\",\"note\":\"12 € für Zoë\"}","sequence":"0000000000000000000000000000000000000005","receives":1,"effect":"Xm_YigQbwjTLAtks3nqpGXQEKr3hbtCsqbuYET1jZfI"},"parked_at":1798506524406,"failed":null,"done":[],"acknowledged":false}');


--
-- Data for Name: parked_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.parked_keys VALUES ('acme.orders.parked', false, 1798506524396, 0, false, 2, NULL, NULL);


--
-- Data for Name: parking_audit; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.parking_audit OVERRIDING SYSTEM VALUE VALUES (1, '{"at":1798506524422,"who":"operator","what":"drop","keys":["acme.orders.dropped"],"removed":["dropped-1"],"rate":0,"reason":"unwanted"}');


--
-- Data for Name: parking_progress; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.parking_progress VALUES ('yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', '{shipments,ledger}');


--
-- Data for Name: processed_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.processed_events VALUES ('n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug', 'shipments', '2026-12-29 01:08:44.33152+00', 0);
INSERT INTO hookgate.processed_events VALUES ('n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug', 'outbox/carrier', '2026-12-29 01:08:44.33152+00', 0);
INSERT INTO hookgate.processed_events VALUES ('LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q', 'shipments', '2026-12-29 01:08:44.343805+00', 0);
INSERT INTO hookgate.processed_events VALUES ('LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q', 'outbox/carrier', '2026-12-29 01:08:44.343805+00', 0);
INSERT INTO hookgate.processed_events VALUES ('YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA', 'shipments', '2026-12-29 01:08:44.361473+00', 0);
INSERT INTO hookgate.processed_events VALUES ('YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA', 'outbox/carrier', '2026-12-29 01:08:44.361473+00', 0);
INSERT INTO hookgate.processed_events VALUES ('yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', 'shipments', '2026-12-29 01:08:44.390707+00', 0);
INSERT INTO hookgate.processed_events VALUES ('yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', 'outbox/carrier', '2026-12-29 01:08:44.390707+00', 0);


--
-- Data for Name: schema_versions; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.schema_versions VALUES (1, 1, '2026-12-29 01:08:44.177988+00');
INSERT INTO hookgate.schema_versions VALUES (2, 1, '2026-12-29 01:08:44.177988+00');


--
-- Data for Name: webhook_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.webhook_events OVERRIDING SYSTEM VALUE VALUES (1, 'shipments', 'n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug', 'acme.orders.delivered', 'acme', 'orders', 'delivered-1', 'hmac.event', '2026-12-29 01:08:44.291+00', 'delivered', NULL, NULL, '{"v": 1, "id": "delivered-1", "effect": "n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug", "plugin": {"name": "hmac", "version": "0.1.0"}, "headers": [["host", "127.0.0.1:39877"], ["content-length", "69"]], "delivery": "01a2bf57-ae83-72b2-b6f7-663de60b15cf", "encoding": "identity", "generation": 0, "received_at": 1798506524291}', '\x7b226964223a2264656c6976657265642d31222c22637573746f6d6572223a2264656c697665726564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');
INSERT INTO hookgate.webhook_events OVERRIDING SYSTEM VALUE VALUES (2, 'shipments', 'LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q', 'acme.orders.dropped', 'acme', 'orders', 'dropped-1', 'hmac.event', '2026-12-29 01:08:44.303+00', 'dropped', NULL, NULL, '{"v": 1, "id": "dropped-1", "effect": "LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q", "plugin": {"name": "hmac", "version": "0.1.0"}, "headers": [["host", "127.0.0.1:39877"], ["content-length", "65"]], "delivery": "01a2bf57-ae8e-75da-8f9d-10d8748edc9d", "encoding": "identity", "generation": 0, "received_at": 1798506524303}', '\x7b226964223a2264726f707065642d31222c22637573746f6d6572223a2264726f70706564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');
INSERT INTO hookgate.webhook_events OVERRIDING SYSTEM VALUE VALUES (3, 'shipments', 'YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA', 'acme.orders.delivered', 'acme', 'orders', 'delivered-2', 'hmac.event', '2026-12-29 01:08:44.314+00', 'delivered', NULL, NULL, '{"v": 1, "id": "delivered-2", "effect": "YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA", "plugin": {"name": "hmac", "version": "0.1.0"}, "headers": [["host", "127.0.0.1:39877"], ["content-length", "69"]], "delivery": "01a2bf57-ae9a-745d-bee3-54287ebbc9ab", "encoding": "identity", "generation": 0, "received_at": 1798506524314}', '\x7b226964223a2264656c6976657265642d32222c22637573746f6d6572223a2264656c697665726564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');
INSERT INTO hookgate.webhook_events OVERRIDING SYSTEM VALUE VALUES (4, 'shipments', 'yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', 'acme.orders.parked', 'acme', 'orders', 'parked-1', 'hmac.event', '2026-12-29 01:08:44.38+00', 'parked', NULL, NULL, '{"v": 1, "id": "parked-1", "effect": "yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM", "plugin": {"name": "hmac", "version": "0.1.0"}, "headers": [["host", "127.0.0.1:39877"], ["content-length", "63"]], "delivery": "01a2bf57-aedc-7625-9e96-d5662fb3a6cd", "encoding": "identity", "generation": 0, "received_at": 1798506524380}', '\x7b226964223a227061726b65642d31222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');


--
-- Data for Name: shipments; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.shipments VALUES ('delivered-1');
INSERT INTO public.shipments VALUES ('dropped-1');
INSERT INTO public.shipments VALUES ('delivered-2');
INSERT INTO public.shipments VALUES ('parked-1');


--
-- Name: outbox_position_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.outbox_position_seq', 4, true);


--
-- Name: parking_audit_number_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.parking_audit_number_seq', 1, true);


--
-- Name: webhook_events_position_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.webhook_events_position_seq', 4, true);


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
-- Name: outbox_destination_key_position_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX outbox_destination_key_position_idx ON hookgate.outbox USING btree (destination, key, "position");


--
-- Name: processed_events_processed_at_idx; Type: INDEX; Schema: hookgate; Owner: -
--

CREATE INDEX processed_events_processed_at_idx ON hookgate.processed_events USING btree (processed_at);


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


