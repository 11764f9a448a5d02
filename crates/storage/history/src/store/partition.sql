-- Version 1 of a partition. An empty text or 0 stands for a missing value.

CREATE TABLE {events} (
    event BYTEA PRIMARY KEY,
    id_term BIGINT NOT NULL,
    queued_at BIGINT NOT NULL,
    body_bytes BIGINT NOT NULL,
    tenant {text} NOT NULL,
    source {text} NOT NULL, -- TENANT/SOURCE
    kind {text} NOT NULL,
    id {text} NOT NULL,
    provider_id {text} NOT NULL, -- only if it is not the start of `id`
    subject {text} NOT NULL,
    message_group {text} NOT NULL,
    effect {text} NOT NULL
) {clustered};
CREATE INDEX events_by_id{id} ON {events} (id_term, event);
CREATE INDEX events_by_tenant{id} ON {events} (tenant, event);
CREATE INDEX events_by_source{id} ON {events} (source, event);
CREATE INDEX events_by_kind{id} ON {events} (kind, event);

CREATE TABLE {payloads} (event BYTEA PRIMARY KEY, payload BYTEA NOT NULL);

CREATE TABLE {terms} (term BIGINT NOT NULL, event BYTEA NOT NULL, PRIMARY KEY (term, event)) {clustered};

-- A row without a destination applies to all of them, until the event reaches one.
CREATE TABLE {states} (
    event BYTEA NOT NULL,
    destination {text} NOT NULL,
    state {text} NOT NULL,
    changed_at BIGINT NOT NULL,
    PRIMARY KEY (event, destination)
) {clustered};
CREATE INDEX states_by_state{id} ON {states} (state, event);
CREATE INDEX states_by_destination{id} ON {states} (destination, event);

CREATE TABLE {steps} (
    event BYTEA NOT NULL,
    happened_at BIGINT NOT NULL,
    serial BIGINT NOT NULL,
    status BIGINT NOT NULL,
    latency BIGINT NOT NULL, -- microseconds
    kind {text} NOT NULL,
    destination {text} NOT NULL,
    detail BYTEA NOT NULL,
    PRIMARY KEY (event, happened_at, serial)
) {clustered};

-- Duplicates and rejections. The delivery that queued an event is that event's row.
CREATE TABLE {deliveries} (
    delivery BYTEA PRIMARY KEY,
    id_term BIGINT NOT NULL,
    status BIGINT NOT NULL,
    tenant {text} NOT NULL,
    source {text} NOT NULL,
    id {text} NOT NULL,
    rejection BYTEA NOT NULL
);
CREATE INDEX deliveries_by_id{id} ON {deliveries} (id_term, delivery);
CREATE INDEX rejections{id} ON {deliveries} (delivery, source, status) WHERE status >= 400;
