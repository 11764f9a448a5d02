-- The replay jobs in the catalog.

-- A job's row is also its audit record. 0 stands for a missing time or owner.
CREATE TABLE {replays} (
    id BIGINT PRIMARY KEY,
    created_at BIGINT NOT NULL,
    cancelled_at BIGINT NOT NULL,
    cancelled_by {text} NOT NULL,
    finished_at BIGINT NOT NULL,
    owner BIGINT NOT NULL,
    renewed_at BIGINT NOT NULL,
    request BYTEA NOT NULL, -- JSON
    progress BYTEA NOT NULL -- JSON
);
CREATE INDEX unfinished_replays ON {replays} (id) WHERE finished_at = 0;
-- The start of a request includes the name of its tenant.
CREATE INDEX replays_by_tenant ON {replays} (substr(request, 1, 96));

CREATE TABLE {replay_destinations} (
    replay BIGINT NOT NULL,
    destination {text} NOT NULL,
    PRIMARY KEY (replay, destination)
) {clustered};

-- The events that a job has yet to send. `item` consists of the job's id, the destination and the event's key.
CREATE TABLE {replay_items} (item BYTEA PRIMARY KEY, group_term BIGINT NOT NULL, body_bytes BIGINT NOT NULL) {clustered};

-- The keys that a failure has stopped. `stop` consists of the job's id, the destination and the message group's term.
CREATE TABLE {replay_stops} (
    stop BYTEA PRIMARY KEY,
    replay BIGINT NOT NULL,
    event BYTEA NOT NULL,
    destination {text} NOT NULL
) {clustered};
