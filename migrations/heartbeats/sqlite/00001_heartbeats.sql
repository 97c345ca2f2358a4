-- The optional tables: heartbeats of processes, and copies of transactions. This file may be run again.
-- This file may share a transaction with other statements.
-- +goose Up
-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_heartbeats (
  id       VARCHAR(64) NOT NULL PRIMARY KEY,
  kind     VARCHAR(32) NOT NULL,
  name     VARCHAR(255) NOT NULL,
  version  INTEGER NOT NULL,
  instance VARCHAR(255) NOT NULL,
  beat_at  BIGINT NOT NULL, -- Unix time in milliseconds, by the clock of this database
  state    TEXT NOT NULL -- JSON
);
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_service_copies (
  service     VARCHAR(64) NOT NULL,
  "partition" INTEGER NOT NULL,
  id          VARCHAR(64) NOT NULL,
  content     TEXT NOT NULL, -- JSON: a transaction that the service reads at its start
  PRIMARY KEY (service, "partition", id)
);
-- +goose StatementEnd

-- +goose Down
DROP TABLE IF EXISTS waltz_service_copies;
DROP TABLE IF EXISTS waltz_heartbeats;
