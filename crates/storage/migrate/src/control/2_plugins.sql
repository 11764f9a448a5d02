-- Version 2 adds the uploaded plugins.
INSERT INTO {schema_versions} VALUES (2, 1);

-- This number changes whenever a plugin does.
ALTER TABLE {head} ADD COLUMN plugins BIGINT NOT NULL DEFAULT 0;

-- Of the rows with one name, the one with the highest `activation` is in use.
CREATE TABLE {plugins} (
    digest {text} PRIMARY KEY,
    name {text} NOT NULL,
    version {text} NOT NULL,
    base {text} NOT NULL,
    size BIGINT NOT NULL,
    uploaded_at BIGINT NOT NULL,
    activation BIGINT NOT NULL
);

CREATE TABLE {plugin_parts} (digest {text} NOT NULL, part BIGINT NOT NULL, content BYTEA NOT NULL, PRIMARY KEY (digest, part));
