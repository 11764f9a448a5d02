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
-- Data for Name: backlog_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_events VALUES ('acme.orders.parked', 'mailer', '0000000000000000000000000000000000000004', '\x7b226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e6f72646572732e7061726b65642d31222c2267726f75705f6964223a2261636d652e6f72646572732e7061726b6564222c2261747472696275746573223a5b5b2263652d7370656376657273696f6e222c22312e30225d2c5b2263652d7375626a656374222c227061726b6564225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b2263652d74696d65222c22323032372d30312d30315432313a31333a35362e3539335a225d2c5b2263652d736f75726365222c222f61636d652f6f7264657273225d2c5b2263652d6964222c227061726b65642d31225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739383833383033363539332c5c2264656c69766572795c223a5c2230316132643331612d323837312d373637312d386466392d6234303865616130613963345c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c227957556a69424270504272565066515a634256537436766238615735754e64646454626a6a494b5352414d5c222c5c2269645c223a5c227061726b65642d315c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33333130395c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c2236335c225d5d2c5c22666c6167735c223a5b5d7d225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303034222c227265636569766573223a312c22656666656374223a227957556a69424270504272565066515a634256537436766238615735754e64646454626a6a494b5352414d227d2c2261646465645f6174223a313739383833383033363630392c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a226f7264657273222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b22736869706d656e7473222c226c6564676572225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a7b226572726f72223a2234323220556e70726f6365737361626c6520456e74697479222c2264657374696e6174696f6e223a226d61696c6572222c22617474656d707473223a312c2266697273745f6174223a313739383833383033363630382c226c6173745f6174223a313739383833383033363630397d7d0a7b226964223a227061726b65642d31222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');
INSERT INTO hookgate.backlog_events VALUES ('acme.orders.parked', 'mailer', '0000000000000000000000000000000000000005', '\x7b226576656e74223a7b226d657373616765223a7b2264656475706c69636174696f6e5f6964223a2261636d652e6f72646572732e7061726b65642d32222c2267726f75705f6964223a2261636d652e6f72646572732e7061726b6564222c2261747472696275746573223a5b5b2263652d736f75726365222c222f61636d652f6f7264657273225d2c5b2263652d6964222c227061726b65642d32225d2c5b2263652d7375626a656374222c227061726b6564225d2c5b2263652d74696d65222c22323032372d30312d30315432313a31333a35362e3539385a225d2c5b2263652d74797065222c22686d61632e6576656e74225d2c5b22686f6f6b67617465222c227b5c22765c223a312c5c22656e636f64696e675c223a5c226964656e746974795c222c5c2272656365697665645f61745c223a313739383833383033363539382c5c2264656c69766572795c223a5c2230316132643331612d323837362d373465332d386238642d3966653038623731656265635c222c5c22706c7567696e5c223a7b5c226e616d655c223a5c22686d61635c222c5c2276657273696f6e5c223a5c22302e312e305c227d2c5c2267656e65726174696f6e5c223a302c5c226566666563745c223a5c22586d5f5969675162776a544c41746b73336e7170475851454b72336862744373716275594554316a5a66495c222c5c2269645c223a5c227061726b65642d325c222c5c22686561646572735c223a5b5b5c22686f73745c222c5c223132372e302e302e313a33333130395c225d2c5b5c22636f6e74656e742d6c656e6774685c222c5c2236335c225d5d2c5c22666c6167735c223a5b5d7d225d2c5b2263652d7370656376657273696f6e222c22312e30225d5d7d2c22626f6479223a22222c2273657175656e6365223a2230303030303030303030303030303030303030303030303030303030303030303030303030303035222c227265636569766573223a312c22656666656374223a22586d5f5969675162776a544c41746b73336e7170475851454b72336862744373716275594554316a5a6649227d2c2261646465645f6174223a313739383833383033363633352c22726f757465223a7b2274656e616e74223a2261636d65222c22736f75726365223a226f7264657273222c226b696e64223a22686d61632e6576656e74222c226f7468657273223a5b22736869706d656e7473222c226c6564676572225d2c226861735f706173736564223a747275657d2c226d6f7665645f66726f6d223a6e756c6c2c226661696c6564223a6e756c6c7d0a7b226964223a227061726b65642d32222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');


--
-- Data for Name: backlog_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_keys VALUES ('acme.orders.parked', 'mailer', -1831655175926229630, NULL, NULL, '{"id":{"key":"acme.orders.parked","destination":"mailer"},"version":-1831655175926229630,"state":"parked","events":2,"first":"0000000000000000000000000000000000000004","last":"0000000000000000000000000000000000000005","largest":1129,"oldest":1798838036609,"due":1798838036609,"parked_at":1798838036609,"rate":{"per_second":0,"is_shared":false},"lease":null,"interrupted":0,"failure":["0000000000000000000000000000000000000004",{"latest":{"error":"422 Unprocessable Entity","destination":"mailer","attempts":1,"first_at":1798838036608,"last_at":1798838036609},"retries":null}],"route":{"tenant":"acme","source":"orders","kind":"hmac.event","others":["shipments","ledger"]},"earlier_routes":[]}');


--
-- Data for Name: backlog_settings; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.backlog_settings VALUES ('enabled-by-default', 'true');


--
-- Data for Name: backlog_totals; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: key_sequences; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: outbox; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.outbox OVERRIDING SYSTEM VALUE VALUES (2, 'carrier', 'acme.orders.dropped', 'LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q', 'shipped', 'application/json', NULL, '\x7b226964223a2264726f707065642d31222c22637573746f6d6572223a2264726f70706564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d', '2027-01-01 21:13:56.535097+00', '2027-01-01 21:13:56.535097+00', 0, 0, NULL);
INSERT INTO hookgate.outbox OVERRIDING SYSTEM VALUE VALUES (3, 'carrier', 'acme.orders.delivered', 'YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA', 'shipped', 'application/json', NULL, '\x7b226964223a2264656c6976657265642d32222c22637573746f6d6572223a2264656c697665726564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d', '2027-01-01 21:13:56.564785+00', '2027-01-01 21:13:56.564785+00', 0, 0, NULL);
INSERT INTO hookgate.outbox OVERRIDING SYSTEM VALUE VALUES (5, 'carrier', 'acme.orders.parked', 'Xm_YigQbwjTLAtks3nqpGXQEKr3hbtCsqbuYET1jZfI', 'shipped', 'application/json', NULL, '\x7b226964223a227061726b65642d32222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d', '2027-01-01 21:13:56.634043+00', '2027-01-01 21:13:56.634043+00', 0, 0, NULL);
INSERT INTO hookgate.outbox OVERRIDING SYSTEM VALUE VALUES (1, 'carrier', 'acme.orders.delivered', 'n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug', 'shipped', 'application/json', NULL, '\x7b226964223a2264656c6976657265642d31222c22637573746f6d6572223a2264656c697665726564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d', '2027-01-01 21:13:56.533462+00', '2027-01-01 21:13:56.533462+00', 0, 0, NULL);
INSERT INTO hookgate.outbox OVERRIDING SYSTEM VALUE VALUES (4, 'carrier', 'acme.orders.parked', 'yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', 'shipped', 'application/json', NULL, '\x7b226964223a227061726b65642d31222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d', '2027-01-01 21:13:56.608414+00', '2027-01-01 21:13:56.608414+00', 0, 0, NULL);


--
-- Data for Name: parked_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: parked_keys; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: parking_audit; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.parking_audit OVERRIDING SYSTEM VALUE VALUES (1, '{"at":1798838036684,"who":"operator","what":"drop","keys":["acme.orders.dropped"],"removed":["dropped-1"],"rate":0,"reason":"unwanted"}');


--
-- Data for Name: parking_progress; Type: TABLE DATA; Schema: hookgate; Owner: -
--



--
-- Data for Name: processed_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.processed_events VALUES ('n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug', 'shipments', '2027-01-01 21:13:56.533462+00', 0);
INSERT INTO hookgate.processed_events VALUES ('LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q', 'shipments', '2027-01-01 21:13:56.535097+00', 0);
INSERT INTO hookgate.processed_events VALUES ('LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q', 'outbox/carrier', '2027-01-01 21:13:56.535097+00', 0);
INSERT INTO hookgate.processed_events VALUES ('n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug', 'outbox/carrier', '2027-01-01 21:13:56.533462+00', 0);
INSERT INTO hookgate.processed_events VALUES ('YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA', 'shipments', '2027-01-01 21:13:56.564785+00', 0);
INSERT INTO hookgate.processed_events VALUES ('YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA', 'outbox/carrier', '2027-01-01 21:13:56.564785+00', 0);
INSERT INTO hookgate.processed_events VALUES ('yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', 'shipments', '2027-01-01 21:13:56.608414+00', 0);
INSERT INTO hookgate.processed_events VALUES ('yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', 'outbox/carrier', '2027-01-01 21:13:56.608414+00', 0);
INSERT INTO hookgate.processed_events VALUES ('Xm_YigQbwjTLAtks3nqpGXQEKr3hbtCsqbuYET1jZfI', 'shipments', '2027-01-01 21:13:56.634043+00', 0);
INSERT INTO hookgate.processed_events VALUES ('Xm_YigQbwjTLAtks3nqpGXQEKr3hbtCsqbuYET1jZfI', 'outbox/carrier', '2027-01-01 21:13:56.634043+00', 0);


--
-- Data for Name: schema_versions; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.schema_versions VALUES (1, 1, '2027-01-01 21:13:56.274546+00');
INSERT INTO hookgate.schema_versions VALUES (2, 1, '2027-01-01 21:13:56.274546+00');
INSERT INTO hookgate.schema_versions VALUES (3, 1, '2027-01-01 21:13:56.274546+00');
INSERT INTO hookgate.schema_versions VALUES (4, 1, '2027-01-01 21:13:56.274546+00');


--
-- Data for Name: webhook_events; Type: TABLE DATA; Schema: hookgate; Owner: -
--

INSERT INTO hookgate.webhook_events OVERRIDING SYSTEM VALUE VALUES (1, 'shipments', 'LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q', 'acme.orders.dropped', 'acme', 'orders', 'dropped-1', 'hmac.event', '2027-01-01 21:13:56.435+00', 'dropped', NULL, NULL, '{"v": 1, "id": "dropped-1", "effect": "LpjhFDbg9g8JMYFI2ij3S7pf6RHL7J82uae7LNAsL_Q", "plugin": {"name": "hmac", "version": "0.1.0"}, "headers": [["host", "127.0.0.1:33109"], ["content-length", "65"]], "delivery": "01a2d31a-27d3-7568-a106-cbd8f2755245", "encoding": "identity", "generation": 0, "received_at": 1798838036435}', '\x7b226964223a2264726f707065642d31222c22637573746f6d6572223a2264726f70706564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');
INSERT INTO hookgate.webhook_events OVERRIDING SYSTEM VALUE VALUES (2, 'shipments', 'n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug', 'acme.orders.delivered', 'acme', 'orders', 'delivered-1', 'hmac.event', '2027-01-01 21:13:56.425+00', 'delivered', NULL, NULL, '{"v": 1, "id": "delivered-1", "effect": "n18b21bIECbvAwVPCCvJHtf9DEvVj74HNAdljC-Z7Ug", "plugin": {"name": "hmac", "version": "0.1.0"}, "headers": [["host", "127.0.0.1:33109"], ["content-length", "69"]], "delivery": "01a2d31a-27c9-713b-916e-e36a5778dae4", "encoding": "identity", "generation": 0, "received_at": 1798838036425}', '\x7b226964223a2264656c6976657265642d31222c22637573746f6d6572223a2264656c697665726564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');
INSERT INTO hookgate.webhook_events OVERRIDING SYSTEM VALUE VALUES (3, 'shipments', 'YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA', 'acme.orders.delivered', 'acme', 'orders', 'delivered-2', 'hmac.event', '2027-01-01 21:13:56.439+00', 'delivered', NULL, NULL, '{"v": 1, "id": "delivered-2", "effect": "YbO0wtRCCwx81YhbK21gM5D-wnbQpXR2vMvPPWTtqxA", "plugin": {"name": "hmac", "version": "0.1.0"}, "headers": [["host", "127.0.0.1:33109"], ["content-length", "69"]], "delivery": "01a2d31a-27d7-759a-8b2a-cabeb3ef4e68", "encoding": "identity", "generation": 0, "received_at": 1798838036439}', '\x7b226964223a2264656c6976657265642d32222c22637573746f6d6572223a2264656c697665726564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');
INSERT INTO hookgate.webhook_events OVERRIDING SYSTEM VALUE VALUES (4, 'shipments', 'yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM', 'acme.orders.parked', 'acme', 'orders', 'parked-1', 'hmac.event', '2027-01-01 21:13:56.593+00', 'parked', NULL, NULL, '{"v": 1, "id": "parked-1", "effect": "yWUjiBBpPBrVPfQZcBVSt6vb8aW5uNdddTbjjIKSRAM", "plugin": {"name": "hmac", "version": "0.1.0"}, "headers": [["host", "127.0.0.1:33109"], ["content-length", "63"]], "delivery": "01a2d31a-2871-7671-8df9-b408eaa0a9c4", "encoding": "identity", "generation": 0, "received_at": 1798838036593}', '\x7b226964223a227061726b65642d31222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');
INSERT INTO hookgate.webhook_events OVERRIDING SYSTEM VALUE VALUES (5, 'shipments', 'Xm_YigQbwjTLAtks3nqpGXQEKr3hbtCsqbuYET1jZfI', 'acme.orders.parked', 'acme', 'orders', 'parked-2', 'hmac.event', '2027-01-01 21:13:56.598+00', 'parked', NULL, NULL, '{"v": 1, "id": "parked-2", "effect": "Xm_YigQbwjTLAtks3nqpGXQEKr3hbtCsqbuYET1jZfI", "plugin": {"name": "hmac", "version": "0.1.0"}, "headers": [["host", "127.0.0.1:33109"], ["content-length", "63"]], "delivery": "01a2d31a-2876-74e3-8b8d-9fe08b71ebec", "encoding": "identity", "generation": 0, "received_at": 1798838036598}', '\x7b226964223a227061726b65642d32222c22637573746f6d6572223a227061726b6564222c226e6f7465223a22313220e282ac2066c3bc72205a6fc3ab227d');


--
-- Data for Name: shipments; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.shipments VALUES ('delivered-1');
INSERT INTO public.shipments VALUES ('dropped-1');
INSERT INTO public.shipments VALUES ('delivered-2');
INSERT INTO public.shipments VALUES ('parked-1');
INSERT INTO public.shipments VALUES ('parked-2');


--
-- Name: outbox_position_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.outbox_position_seq', 5, true);


--
-- Name: parking_audit_number_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.parking_audit_number_seq', 1, true);


--
-- Name: webhook_events_position_seq; Type: SEQUENCE SET; Schema: hookgate; Owner: -
--

SELECT pg_catalog.setval('hookgate.webhook_events_position_seq', 5, true);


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


