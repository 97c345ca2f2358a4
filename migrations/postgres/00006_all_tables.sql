-- The kinds of views, heartbeats, the registry of sinks, the tables of services, and the migrated programs.
-- A database may have some of them already, so this file may be run again.
-- This file may share a transaction with other statements.
-- +goose Up
-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_view_kinds (
  name    VARCHAR(64) NOT NULL, -- of the view
  version INTEGER NOT NULL,     -- of the view
  header  INTEGER NOT NULL,
  fact    VARCHAR(16) NOT NULL, -- 'handled', 'ignored', 'dropped', 'skipped' or 'excused'
  detail  TEXT NOT NULL,
  PRIMARY KEY (name, version, header, fact)
);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_heartbeats (
  id       VARCHAR(64) NOT NULL PRIMARY KEY,
  kind     VARCHAR(32) NOT NULL,
  name     VARCHAR(255) NOT NULL,
  version  INTEGER NOT NULL,
  instance VARCHAR(255) NOT NULL,
  beat_at  BIGINT NOT NULL, -- Unix time in milliseconds, by the clock of this database
  state    TEXT NOT NULL -- JSON
) WITH (fillfactor = 50);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_service_copies (
  service     VARCHAR(64) NOT NULL,
  "partition" INTEGER NOT NULL,
  id          VARCHAR(64) NOT NULL,
  content     TEXT NOT NULL, -- JSON: a transaction that the service reads at its start
  PRIMARY KEY (service, "partition", id)
) WITH (fillfactor = 50);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_sinks (
  name        text    NOT NULL, -- of the sink
  version     integer NOT NULL,
  fingerprint text    NOT NULL, -- of the rules
  tables      text    NOT NULL, -- their names, with spaces between them
  show_sql    text    NOT NULL, -- JSON: the statements that create the SQL views of this version
  start_marks text    NOT NULL, -- JSON: the high-water marks from which it began
  shown       integer NOT NULL, -- 1: readers see this version
  shown_at    bigint  NOT NULL, -- Unix time in milliseconds, or 0 if it was never shown
  paused      integer NOT NULL,
  created_at  bigint  NOT NULL, -- Unix time in milliseconds
  PRIMARY KEY (name, version)
);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_service_records (
  service VARCHAR(64) NOT NULL PRIMARY KEY,
  record  TEXT NOT NULL -- JSON: the deploy metadata
);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_service_tables (
  service   VARCHAR(64) NOT NULL,
  number    INTEGER NOT NULL, -- its place in Options.Tables, from 0
  statement TEXT NOT NULL, -- it was executed
  PRIMARY KEY (service, number)
);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_service_kinds (
  service VARCHAR(64) NOT NULL, -- it has Options.Tables
  kind    VARCHAR(255) NOT NULL, -- it has once declared this kind
  PRIMARY KEY (service, kind)
);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_service_names (
  name    VARCHAR(255) NOT NULL PRIMARY KEY, -- a fixed name for SQL readers
  service VARCHAR(64) NOT NULL, -- that owns the name
  shown   INTEGER NOT NULL, -- the Version whose table it shows, or 0
  pending INTEGER NOT NULL -- the Version of a switch that has not ended, or 0
);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_reaction_errors (
  task      VARCHAR(255) NOT NULL PRIMARY KEY, -- the idempotency key of its outcome
  failed_at BIGINT NOT NULL, -- Unix time in microseconds
  attempts  INTEGER NOT NULL,
  error     TEXT NOT NULL
);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_programs (
  version_table VARCHAR(255) NOT NULL PRIMARY KEY -- of a program whose migrations in Go are run
);
-- +goose StatementEnd

-- Default privileges may have opened Waltz's own tables to the roles of a provider's HTTP API.
-- Some tools split a file at each semicolon that ends a line, so this statement has only one.
-- +goose StatementBegin
DO $$ DECLARE g record; BEGIN
  FOR g IN
    SELECT DISTINCT c.oid::regclass AS relation, a.grantee::regrole AS grantee FROM pg_class AS c, aclexplode(c.relacl) AS a
    WHERE c.relkind = 'r' AND starts_with(c.relname, 'waltz_') AND pg_table_is_visible(c.oid) AND pg_has_role(c.relowner, 'USAGE')
      AND a.grantee <> c.relowner AND pg_get_userbyid(a.grantee) IN ('anon', 'anonymous', 'authenticated', 'web_anon')
  LOOP EXECUTE format('REVOKE ALL ON %s FROM %s', g.relation, g.grantee); END LOOP; END $$;
-- +goose StatementEnd

-- +goose Down
-- The other tables may be older than this migration, so the first one drops them.
DROP TABLE IF EXISTS waltz_programs;
