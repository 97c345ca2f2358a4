-- One row for each version of each sink. A database may have this table without its version table,
-- so this file may be run again.
-- This file may share a transaction with other statements.
-- +goose Up
-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_sinks (
  name        TEXT    NOT NULL, -- of the sink
  version     INTEGER NOT NULL,
  fingerprint TEXT    NOT NULL, -- of the rules
  tables      TEXT    NOT NULL, -- their names, with spaces between them
  show_sql    TEXT    NOT NULL, -- JSON: the statements that create the SQL views of this version
  start_marks TEXT    NOT NULL, -- JSON: the high-water marks from which it began
  shown       INTEGER NOT NULL, -- 1: readers see this version
  shown_at    INTEGER NOT NULL, -- Unix time in milliseconds, or 0 if it was never shown
  paused      INTEGER NOT NULL,
  created_at  INTEGER NOT NULL, -- Unix time in milliseconds
  PRIMARY KEY (name, version)
) STRICT;
-- +goose StatementEnd

-- +goose Down
DROP TABLE IF EXISTS waltz_sinks;
