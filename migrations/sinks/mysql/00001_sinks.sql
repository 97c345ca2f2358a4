-- One row for each version of each sink. A database may have this table without its version table,
-- so this file may be run again.
-- DDL commits by itself, so this file can't share a transaction.
-- +goose NO TRANSACTION
-- +goose Up
-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_sinks (
  name        varchar(64) NOT NULL, -- of the sink
  version     int         NOT NULL,
  fingerprint varchar(64) NOT NULL, -- of the rules
  tables      text        NOT NULL, -- their names, with spaces between them
  show_sql    longtext    NOT NULL, -- JSON: the statements that create the SQL views of this version
  start_marks text        NOT NULL, -- JSON: the high-water marks from which it began
  shown       int         NOT NULL, -- 1: readers see this version
  shown_at    bigint      NOT NULL, -- Unix time in milliseconds, or 0 if it was never shown
  paused      int         NOT NULL,
  created_at  bigint      NOT NULL, -- Unix time in milliseconds
  PRIMARY KEY (name, version)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
-- +goose StatementEnd

-- +goose Down
DROP TABLE IF EXISTS waltz_sinks;
