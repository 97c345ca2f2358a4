-- +goose Up
CREATE UNLOGGED TABLE {schema}.relay (
    recipient text COLLATE "C" NOT NULL,
    xact      xid8 NOT NULL DEFAULT pg_current_xact_id(),
    sender    text NOT NULL,
    sent      timestamptz NOT NULL DEFAULT now(),
    packets   bytea NOT NULL,
    PRIMARY KEY (recipient, xact)
) WITH (toast_tuple_target = 8160);

ALTER TABLE {schema}.relay ALTER packets SET STORAGE EXTERNAL;

-- relay_exchange sends one row to each recipient, and takes the caller's rows. It looks only at transactions that
-- were invisible in the caller's last snapshot. So it passes no dead rows, and senders need no lock.
-- +goose StatementBegin
CREATE FUNCTION {schema}.relay_exchange(
    caller text, recipients text[], outgoing bytea[], INOUT started timestamptz, INOUT seen text,
    OUT senders text[], OUT incoming bytea[]
) LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
    previous pg_snapshot := seen::pg_snapshot;
    latest   pg_snapshot := pg_current_snapshot();
BEGIN
    IF started <> pg_postmaster_start_time() OR pg_snapshot_xmax(latest) < pg_snapshot_xmax(previous) THEN
        started := pg_postmaster_start_time();
        seen := '1:1:';
        RETURN;
    END IF;
    IF recipients IS NOT NULL THEN
        INSERT INTO {schema}.relay (recipient, sender, packets)
        SELECT unnest(recipients), caller, unnest(outgoing);
    END IF;
    IF latest::text = seen THEN
        RETURN; -- no transaction has ended since
    END IF;
    seen := latest::text;
    WITH taken AS (
        DELETE FROM {schema}.relay WHERE ctid = ANY (ARRAY(
            SELECT ctid FROM {schema}.relay WHERE recipient = caller AND xact >= pg_snapshot_xmax(previous)
            UNION ALL
            SELECT (SELECT ctid FROM {schema}.relay WHERE recipient = caller AND xact = running)
            FROM pg_snapshot_xip(previous) AS running
        )) RETURNING xact, sender, packets
    )
    SELECT array_agg(sender), array_agg(packets) INTO senders, incoming FROM (SELECT * FROM taken ORDER BY xact) AS sorted;
END
$$;
-- +goose StatementEnd
