-- One row for each partition of each view. It says which transactions the view contains,
-- and which instance may apply the next ones.
-- This file may share a transaction with other statements.
-- +goose Up
-- +goose StatementBegin
CREATE TABLE waltz_high_water_marks (
  number          INTEGER PRIMARY KEY, -- identifies the row in other tables
  name            TEXT    NOT NULL,    -- of the view
  version         INTEGER NOT NULL,    -- of the view
  partition       INTEGER NOT NULL,
  high_water_mark INTEGER NOT NULL,    -- the view has exactly the transactions from 0 to this one; -1: none
  epoch           INTEGER NOT NULL,    -- raised to stop instances with an old state
  owner           TEXT    NOT NULL,    -- instance that applied last, or has the lease
  lease_until     INTEGER NOT NULL,    -- milliseconds since 1970, by this database's clock
  log_id          TEXT    NOT NULL,    -- identity of the log that the view is made from
  meaning_hash    TEXT    NOT NULL,    -- Options.Release of the instance that applied last
  state           TEXT    NOT NULL,
  updated_at      INTEGER NOT NULL,    -- milliseconds since 1970
  applied         INTEGER NOT NULL,    -- number of transactions for which there was a handler
  dead            INTEGER NOT NULL,    -- number of transactions that ever became dead letters
  skipped         INTEGER NOT NULL,    -- number of transactions that PolicySkip has left out
  last_error_code TEXT    NOT NULL,
  UNIQUE (name, version, partition)
) STRICT;
-- +goose StatementEnd

-- +goose Down
DROP TABLE IF EXISTS waltz_reaction_errors;
DROP TABLE IF EXISTS waltz_service_names;
DROP TABLE IF EXISTS waltz_service_kinds;
DROP TABLE IF EXISTS waltz_service_tables;
DROP TABLE IF EXISTS waltz_service_records;
DROP TABLE IF EXISTS waltz_sinks;
DROP TABLE IF EXISTS waltz_service_copies;
DROP TABLE IF EXISTS waltz_heartbeats;
DROP TABLE IF EXISTS waltz_view_kinds;
DROP TABLE waltz_high_water_marks;
