CREATE TABLE IF NOT EXISTS raw.events (
    effect STRING,
    key STRING,
    tenant STRING,
    source STRING,
    id STRING,
    type STRING,
    time TIMESTAMP,
    subject STRING,
    content_type STRING,
    context JSON,
    body BYTES,
    first_seen_at TIMESTAMP,
    last_seen_at TIMESTAMP,
    PRIMARY KEY (effect) NOT ENFORCED
);

CREATE EXTERNAL TABLE IF NOT EXISTS raw.events_stage
    (effect STRING, key STRING, tenant STRING, source STRING, id STRING, type STRING, time STRING, subject STRING, content_type STRING, context STRING, body STRING, seen_at STRING)
    OPTIONS (format = 'NEWLINE_DELIMITED_JSON', uris = ['gs://lake/hookgate/*']);

MERGE INTO raw.events AS t
USING (
    SELECT * FROM (
        SELECT
            r.effect AS effect,
            r.key AS key,
            r.tenant AS tenant,
            r.source AS source,
            r.id AS id,
            r.type AS type,
            CAST(r.time AS TIMESTAMP) AS time,
            r.subject AS subject,
            r.content_type AS content_type,
            PARSE_JSON(r.context) AS context,
            FROM_BASE64(r.body) AS body,
            CAST(r.seen_at AS TIMESTAMP) AS first_seen_at,
            max(CAST(r.seen_at AS TIMESTAMP)) OVER (PARTITION BY r.effect) AS last_seen_at,
            row_number() OVER (PARTITION BY r.effect ORDER BY CAST(r.seen_at AS TIMESTAMP)) AS nth
        FROM raw.events_stage AS r
    ) AS copies WHERE nth = 1
) AS s ON t.effect = s.effect
WHEN MATCHED AND s.last_seen_at > t.last_seen_at THEN UPDATE SET last_seen_at = s.last_seen_at
WHEN NOT MATCHED THEN INSERT (effect, key, tenant, source, id, type, time, subject, content_type, context, body, first_seen_at, last_seen_at)
    VALUES (s.effect, s.key, s.tenant, s.source, s.id, s.type, s.time, s.subject, s.content_type, s.context, s.body, s.first_seen_at, s.last_seen_at);
