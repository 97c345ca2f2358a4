-- The optional tables: heartbeats of processes, and copies of transactions. This file may be run again.
-- DDL commits by itself, so this file can't share a transaction.
-- +goose NO TRANSACTION
-- +goose Up
-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_heartbeats (
  id       VARCHAR(64) NOT NULL PRIMARY KEY,
  kind     VARCHAR(32) NOT NULL,
  name     VARCHAR(255) NOT NULL,
  version  INTEGER NOT NULL,
  instance VARCHAR(255) NOT NULL,
  beat_at  BIGINT NOT NULL, -- Unix time in milliseconds, by the clock of this database
  state    LONGTEXT NOT NULL -- JSON
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 /*M! COLLATE=utf8mb4_nopad_bin */ /*!80017 COLLATE=utf8mb4_0900_bin */;
-- +goose StatementEnd

-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_service_copies (
  service     VARCHAR(64) NOT NULL,
  `partition` INTEGER NOT NULL,
  id          VARCHAR(64) NOT NULL,
  content     LONGTEXT NOT NULL, -- JSON: a transaction that the service reads at its start
  PRIMARY KEY (service, `partition`, id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 /*M! COLLATE=utf8mb4_nopad_bin */ /*!80017 COLLATE=utf8mb4_0900_bin */;
-- +goose StatementEnd

-- +goose Down
DROP TABLE IF EXISTS waltz_service_copies;
DROP TABLE IF EXISTS waltz_heartbeats;
