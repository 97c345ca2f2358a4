-- The optional table in which a view remembers its kinds of transactions. This file may be run again.
-- DDL commits by itself, so this file can't share a transaction.
-- +goose NO TRANSACTION
-- +goose Up
-- +goose StatementBegin
CREATE TABLE IF NOT EXISTS waltz_view_kinds (
  name    VARCHAR(64) NOT NULL, -- of the view
  version INTEGER NOT NULL,     -- of the view
  header  INTEGER NOT NULL,
  fact    VARCHAR(16) NOT NULL, -- 'handled', 'ignored', 'dropped', 'skipped' or 'excused'
  detail  TEXT NOT NULL,
  PRIMARY KEY (name, version, header, fact)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 /*M! COLLATE=utf8mb4_nopad_bin */ /*!80017 COLLATE=utf8mb4_0900_bin */;
-- +goose StatementEnd

-- +goose Down
DROP TABLE IF EXISTS waltz_view_kinds;
