-- Connections between processes. The comment of package relay describes the format.

-- +goose Up
CREATE UNLOGGED TABLE {schema}.relay (
    recipient text COLLATE "C" NOT NULL,
    xact      xid8 NOT NULL DEFAULT pg_current_xact_id(),
    sender    text NOT NULL,
    sent      timestamptz NOT NULL DEFAULT now(),
    packets   bytea NOT NULL,
    PRIMARY KEY (recipient, xact)
) WITH (toast_tuple_target = 8160);

ALTER TABLE {schema}.relay ALTER packets SET STORAGE EXTERNAL, ALTER packets SET STATISTICS 0;
