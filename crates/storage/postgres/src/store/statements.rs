//! The store's SQL. Each statement follows [`PREFIX`], and its only parameter is an array of rows of `claims` as JSON.
//!
//! Statements that write several rows do so in the order of their keys, so they cannot deadlock with each other.

/// Defines `clock`, with the database's time in milliseconds, and `input`, with the parameter's rows and their positions `n`.
pub(crate) const PREFIX: &str = "
    WITH clock AS (
        SELECT floor(extract(epoch FROM statement_timestamp()) * 1000)::bigint AS now, {schema}.commit_durably()
    ), input AS (
        SELECT n, fields.* FROM unnest($1) WITH ORDINALITY AS encoded (content, n),
            json_populate_record(NULL::{schema}.claims, content::json) AS fields
    )";

/// Inserts the records that are absent, and returns the others. The times of the input are relative to now.
pub(crate) const CLAIM: &str = "
    , inserted AS (
        INSERT INTO {schema}.claims
            (key, version, state, token, lease_until, first_at, generation, group_id, queue, body_sha256, expires_at)
        SELECT key, version, state, token, now + lease_until, now, generation, group_id, queue, body_sha256,
            (now + 999) / 1000 + expires_at
        FROM input, clock ORDER BY key, n
        ON CONFLICT (key) DO NOTHING RETURNING key, token
    )
    SELECT now, inserted.key IS NOT NULL, CASE WHEN inserted.key IS NULL THEN
        (SELECT row_to_json(found)::text FROM {schema}.claims found WHERE found.key = input.key) END
    FROM input CROSS JOIN clock LEFT JOIN inserted ON (inserted.key, inserted.token) = (input.key, input.token)
    ORDER BY n";

/// Implements `rules::settles`. Of several settlements of one key, only the first of the highest generation can take effect.
pub(crate) const SETTLE: &str = "
    , written AS (
        INSERT INTO {schema}.claims AS found (key, version, state, token, lease_until, first_at, accepted_at,
            generation, group_id, queue, body_sha256, response, expires_at)
        SELECT DISTINCT ON (key) key, version, state, token, lease_until, first_at, accepted_at,
            generation, group_id, queue, body_sha256, response, expires_at
        FROM input, clock ORDER BY key, generation DESC, n
        ON CONFLICT (key) DO UPDATE SET
            (version, state, token, lease_until, first_at, accepted_at, generation, group_id, queue, body_sha256,
                response, expires_at) =
            (excluded.version, excluded.state, excluded.token, excluded.lease_until, excluded.first_at,
                excluded.accepted_at, excluded.generation, excluded.group_id, excluded.queue, excluded.body_sha256,
                excluded.response, excluded.expires_at)
        WHERE found.expires_at * 1000 <= (SELECT now FROM clock)
            OR (found.state = 'processing' AND found.generation <= excluded.generation)
    )
    SELECT now, false, NULL::text FROM input, clock";

/// Returns the records, including those that have expired.
pub(crate) const GET: &str = "
    SELECT now, false, (SELECT row_to_json(found)::text FROM {schema}.claims found WHERE found.key = input.key)
    FROM input, clock ORDER BY n";

/// Like [`GET`], but locks the records, so that the commit waits until the synchronous standbys have them. A record is
/// visible earlier than that if its own commit was cancelled while it waited for them.
pub(crate) const GET_REPLICATED: &str = "
    SELECT now, false,
        (SELECT row_to_json(found)::text FROM {schema}.claims found WHERE found.key = input.key FOR KEY SHARE)
    FROM input, clock ORDER BY n";

/// Writes the second row if the record still equals the first. Every write changes one of the compared columns.
pub(crate) const REPLACE: &str = "
    UPDATE {schema}.claims found SET
        (version, state, token, lease_until, first_at, accepted_at, generation, group_id, queue, body_sha256,
            response, expires_at) =
        (wanted.version, wanted.state, wanted.token, wanted.lease_until, wanted.first_at, wanted.accepted_at,
            wanted.generation, wanted.group_id, wanted.queue, wanted.body_sha256, wanted.response, wanted.expires_at)
    FROM input seen, input wanted, clock
    WHERE seen.n = 1 AND wanted.n = 2 AND found.key = (SELECT key FROM input LIMIT 1)
        AND (found.state, found.token, found.generation, found.lease_until, found.expires_at)
            IS NOT DISTINCT FROM (seen.state, seen.token, seen.generation, seen.lease_until, seen.expires_at)
    RETURNING true";

pub(crate) const DELETE: &str = "
    DELETE FROM {schema}.claims found USING clock
    WHERE key = (SELECT key FROM input) AND token = (SELECT token FROM input) AND state = 'processing'";

pub(crate) const END_LEASE: &str = "
    UPDATE {schema}.claims SET lease_until = 0 FROM clock
    WHERE key = (SELECT key FROM input) AND token = (SELECT token FROM input) AND state = 'processing'";

/// Returns the records after a key. The caller adds a limit.
pub(crate) const SCAN: &str = "
    SELECT key, body_sha256, expires_at * 1000 > (SELECT now FROM clock) AS is_unexpired
    FROM {schema}.claims WHERE key > (SELECT key FROM input) ORDER BY key";

/// Deletes up to 5,000 records that expired before the current hour, and returns a row if there were any.
pub(crate) const DELETE_EXPIRED: &str = "
    , deleted AS (
        DELETE FROM {schema}.claims WHERE ctid = ANY (ARRAY(
            SELECT ctid FROM {schema}.claims WHERE expiry_hour < (SELECT now / 3600000 FROM clock)
            ORDER BY expiry_hour LIMIT 5000 FOR UPDATE SKIP LOCKED
        )) RETURNING true
    )
    SELECT true FROM deleted LIMIT 1";
