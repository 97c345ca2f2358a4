-- One row for each partition of each view. It says which transactions the view contains,
-- and which instance may apply the next ones.
-- This file may share a transaction with other statements.
-- +goose Up
-- +goose StatementBegin
CREATE TABLE waltz_high_water_marks (
  number          bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, -- identifies the row in other tables
  name            text        NOT NULL, -- of the view
  version         integer     NOT NULL, -- of the view
  partition       integer     NOT NULL,
  high_water_mark bigint      NOT NULL, -- the view has exactly the transactions from 0 to this one; -1: none
  epoch           bigint      NOT NULL, -- raised to stop instances with an old state
  owner           text        NOT NULL, -- instance that applied last, or has the lease
  lease_until     timestamptz NOT NULL, -- by this database's clock
  log_id          text        NOT NULL, -- identity of the log that the view is made from
  meaning_hash    text        NOT NULL, -- Options.Release of the instance that applied last
  state           text        NOT NULL,
  updated_at      timestamptz NOT NULL,
  applied         bigint      NOT NULL, -- number of transactions for which there was a handler
  dead            bigint      NOT NULL, -- number of transactions that ever became dead letters
  skipped         bigint      NOT NULL, -- number of transactions that PolicySkip has left out
  last_error_code text        NOT NULL,
  UNIQUE (name, version, partition)
) WITH (fillfactor = 50); -- each batch changes the row: leaves room for its new version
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
