-- The optional table in which a view remembers its kinds of transactions. This file may be run again.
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

-- +goose Down
DROP TABLE IF EXISTS waltz_view_kinds;
