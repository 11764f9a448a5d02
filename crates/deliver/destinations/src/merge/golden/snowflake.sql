CREATE TABLE IF NOT EXISTS raw.events (
    effect STRING,
    key STRING,
    tenant STRING,
    source STRING,
    id STRING,
    type STRING,
    time TIMESTAMP_TZ,
    subject STRING,
    content_type STRING,
    context VARIANT,
    body BINARY(67108864),
    first_seen_at TIMESTAMP_TZ,
    last_seen_at TIMESTAMP_TZ,
    PRIMARY KEY (effect)
);

CREATE STAGE IF NOT EXISTS raw.events_stage
    URL = 's3://lake/hookgate/' STORAGE_INTEGRATION = hookgate FILE_FORMAT = (TYPE = JSON);

MERGE INTO raw.events AS t
USING (
    SELECT * FROM (
        SELECT
            r.$1:effect::STRING AS effect,
            r.$1:key::STRING AS key,
            r.$1:tenant::STRING AS tenant,
            r.$1:source::STRING AS source,
            r.$1:id::STRING AS id,
            r.$1:type::STRING AS type,
            CAST(r.$1:time::STRING AS TIMESTAMP_TZ) AS time,
            r.$1:subject::STRING AS subject,
            r.$1:content_type::STRING AS content_type,
            PARSE_JSON(r.$1:context::STRING) AS context,
            BASE64_DECODE_BINARY(r.$1:body::STRING) AS body,
            CAST(r.$1:seen_at::STRING AS TIMESTAMP_TZ) AS first_seen_at,
            max(CAST(r.$1:seen_at::STRING AS TIMESTAMP_TZ)) OVER (PARTITION BY r.$1:effect::STRING) AS last_seen_at,
            row_number() OVER (PARTITION BY r.$1:effect::STRING ORDER BY CAST(r.$1:seen_at::STRING AS TIMESTAMP_TZ)) AS nth
        FROM @raw.events_stage (PATTERN => '.*[.]ndjson') AS r
    ) AS copies WHERE nth = 1
) AS s ON t.effect = s.effect
WHEN MATCHED AND s.last_seen_at > t.last_seen_at THEN UPDATE SET last_seen_at = s.last_seen_at
WHEN NOT MATCHED THEN INSERT (effect, key, tenant, source, id, type, time, subject, content_type, context, body, first_seen_at, last_seen_at)
    VALUES (s.effect, s.key, s.tenant, s.source, s.id, s.type, s.time, s.subject, s.content_type, s.context, s.body, s.first_seen_at, s.last_seen_at);
