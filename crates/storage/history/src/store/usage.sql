-- The measurements and the state of trimming in the catalog.

-- The last measurement of each partition: its size, and the most bytes of records that it has held.
CREATE TABLE {partition_usage} (id BIGINT PRIMARY KEY, measured_at BIGINT NOT NULL, size BIGINT NOT NULL, peak_bytes BIGINT NOT NULL);

-- A tenant's records in a partition: the time of the oldest, and their bytes.
CREATE TABLE {tenant_usage} (
    tenant {text} NOT NULL,
    partition_id BIGINT NOT NULL,
    oldest BIGINT NOT NULL,
    bytes BIGINT NOT NULL,
    PRIMARY KEY (tenant, partition_id)
) {clustered};

-- The time before which a tenant's records are removed. The empty tenant has the latest of these times.
CREATE TABLE {cutoffs} (tenant {text} PRIMARY KEY, cutoff BIGINT NOT NULL) {clustered};

-- At most one row: when a process last worked on trimming, or 0 if it has finished, and the highest id of an expired replay job.
CREATE TABLE {maintenance} (id BIGINT PRIMARY KEY, trimming_at BIGINT NOT NULL, last_expired_replay BIGINT NOT NULL);

-- A number that derives from the id of each parking store with which this history has been used.
CREATE TABLE {owners} (marker BIGINT PRIMARY KEY);
