-- Version 4 adds the store's identity.
INSERT INTO {schema_versions} VALUES (4, 1);

-- A snapshot has the id of its store.
ALTER TABLE {head} ADD COLUMN store_id {text} NOT NULL DEFAULT '';

-- The ids of the stores whose loss has been accepted, separated by spaces.
ALTER TABLE {head} ADD COLUMN replaces {text} NOT NULL DEFAULT '';

-- The loss of any store from before this time has been accepted, by a command that did not know the id.
ALTER TABLE {head} ADD COLUMN replaces_before BIGINT NOT NULL DEFAULT 0;
