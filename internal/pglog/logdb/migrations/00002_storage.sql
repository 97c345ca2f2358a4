-- The storage node. The comment of package pgstorage describes the format, and why it is safe.
-- The functions pin their plans to the primary keys, whatever the statistics say.

-- +goose Up
CREATE TABLE {schema}.heads (
    partition   integer NOT NULL,
    revision    bigint NOT NULL DEFAULT 0,
    incarnation bigint NOT NULL,
    version     bigint NOT NULL DEFAULT 0,
    promised    bigint NOT NULL DEFAULT 0,
    installed   bigint NOT NULL DEFAULT 0,
    committed   bigint NOT NULL DEFAULT -1,
    start_id    bigint NOT NULL DEFAULT 0,
    swept_id    bigint NOT NULL DEFAULT 0,
    PRIMARY KEY (partition, revision)
) WITH (vacuum_truncate = false);

CREATE TABLE {schema}.stamps (
    partition integer NOT NULL,
    first_id  bigint NOT NULL,
    stamp     bigint NOT NULL,
    PRIMARY KEY (partition, first_id)
);

-- A vacuum that shortens the file would lock out appends.
CREATE TABLE {schema}.frames (
    first_id     bigint NOT NULL,
    last_id      bigint NOT NULL,
    first_time   bigint NOT NULL,
    end_offset   bigint NOT NULL,
    committed    bigint NOT NULL,
    partition    integer NOT NULL,
    records      bytea NOT NULL,
    without_data bytea,
    PRIMARY KEY (partition, last_id)
) WITH (toast_tuple_target = 8160, vacuum_truncate = false, toast.vacuum_truncate = false,
    autovacuum_vacuum_scale_factor = 0.05, toast.autovacuum_vacuum_scale_factor = 0.05);
ALTER TABLE {schema}.frames
    ALTER records SET STORAGE EXTERNAL, ALTER records SET STATISTICS 0,
    ALTER without_data SET STORAGE EXTERNAL, ALTER without_data SET STATISTICS 0;

-- replica_state returns the state of a replica, or no row.
-- +goose StatementBegin
CREATE FUNCTION {schema}.replica_state(p integer) RETURNS TABLE (
    incarnation bigint, version bigint, promised bigint, installed bigint, committed bigint, start_id bigint,
    last_id bigint, last_stamp bigint, start_offset bigint, end_offset bigint)
LANGUAGE plpgsql STABLE ROWS 1 SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
    RETURN QUERY
    SELECT h.incarnation, h.version, h.promised, h.installed, greatest(h.committed, newest.committed), h.start_id,
        coalesce(newest.last_id, h.start_id - 1),
        coalesce((SELECT s.stamp FROM {schema}.stamps s WHERE s.partition = p ORDER BY s.first_id DESC LIMIT 1), 0),
        coalesce((SELECT f.end_offset - length(f.records) FROM {schema}.frames f
            WHERE f.partition = p AND f.last_id >= h.start_id ORDER BY f.last_id LIMIT 1), 0),
        coalesce(newest.end_offset, 0)
    FROM (SELECT * FROM {schema}.heads WHERE partition = p ORDER BY revision DESC LIMIT 1) h
    LEFT JOIN LATERAL (SELECT f.last_id, f.committed, f.end_offset FROM {schema}.frames f
        WHERE f.partition = p AND f.last_id >= h.start_id ORDER BY f.last_id DESC LIMIT 1) newest ON true;
END
$$;
-- +goose StatementEnd

-- change_head changes a replica that has old_version and ends between last_min and last_max, and
-- reports whether it did. Version 0 stands for a missing replica. The records above cut_id are
-- dropped, and a session map replaces the stored one. Both may be null.
-- +goose StatementBegin
CREATE FUNCTION {schema}.change_head(
    p integer, old_version bigint, last_min bigint, last_max bigint, new_incarnation bigint, new_version bigint,
    new_promised bigint, new_installed bigint, new_start bigint, cut_id bigint, map_ids bigint[], map_stamps bigint[]
) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    locked bigint;
    state record;
    frame record;
    kept integer := 0;
BEGIN
    IF old_version = 0 THEN
        PERFORM pg_advisory_xact_lock(pg_typeof(NULL::{schema}.heads)::integer, p);
        INSERT INTO {schema}.heads (partition, incarnation)
        SELECT p, new_incarnation WHERE NOT EXISTS (SELECT FROM {schema}.heads WHERE partition = p);
    END IF;
    SELECT revision INTO locked FROM {schema}.heads WHERE partition = p ORDER BY revision DESC LIMIT 1 FOR UPDATE;
    SELECT * INTO state FROM {schema}.replica_state(p);
    IF NOT FOUND OR state.version <> old_version OR state.last_id NOT BETWEEN last_min AND last_max THEN
        RETURN false;
    END IF;
    UPDATE {schema}.heads SET revision = revision + 1, version = new_version, promised = new_promised,
        installed = new_installed, start_id = greatest(start_id, new_start), committed = greatest(state.committed, new_start - 1)
    WHERE partition = p AND revision = locked;
    IF cut_id < state.last_id THEN
        SELECT * INTO frame FROM {schema}.frames WHERE partition = p AND last_id > cut_id ORDER BY last_id LIMIT 1;
        DELETE FROM {schema}.frames WHERE partition = p AND last_id > cut_id;
        DELETE FROM {schema}.stamps WHERE partition = p AND first_id > cut_id;
        IF cut_id >= greatest(frame.first_id, state.start_id) THEN
            FOR i IN 0 .. cut_id - frame.first_id LOOP -- the length of a record that shares its row fits into two bytes
                kept := kept + get_byte(frame.records, kept) + 256 * get_byte(frame.records, kept + 1);
            END LOOP;
            INSERT INTO {schema}.frames VALUES (frame.first_id, cut_id, frame.first_time,
                frame.end_offset - length(frame.records) + kept, frame.committed, p, substr(frame.records, 1, kept));
        END IF;
    END IF;
    IF cardinality(map_ids) > 0 THEN
        DELETE FROM {schema}.stamps WHERE partition = p;
        INSERT INTO {schema}.stamps SELECT p, * FROM unnest(map_ids, map_stamps);
    END IF;
    RETURN true;
END
$$;
-- +goose StatementEnd

-- append_frames inserts rows, which are sorted by partition, version and ID. It returns the versions
-- whose rows it has refused. bytes has records and without_data of each row in turn. A row of size 0
-- is only checked. A new stamp is 0 if the record before the row has the same one.
-- +goose StatementBegin
CREATE FUNCTION {schema}.append_frames(
    partitions integer[], versions bigint[], first_ids bigint[], last_ids bigint[], first_times bigint[],
    committed_ids bigint[], new_stamps bigint[], sizes integer[], sizes_without_data integer[], bytes bytea
) RETURNS bigint[]
LANGUAGE plpgsql VOLATILE SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    refused bigint[] := ARRAY[]::bigint[];
    head record;
    newest bigint;
    total bigint;
    fits boolean;
    pos integer := 1;
BEGIN
    FOR i IN 1 .. cardinality(partitions) LOOP
        IF i = 1 OR versions[i] <> versions[i - 1] THEN
            SELECT version, start_id INTO head FROM {schema}.heads
            WHERE partition = partitions[i] ORDER BY revision DESC LIMIT 1 FOR UPDATE;
            SELECT last_id, end_offset INTO newest, total FROM {schema}.frames
            WHERE partition = partitions[i] AND last_id >= head.start_id ORDER BY last_id DESC LIMIT 1;
            fits := head.version = versions[i] AND coalesce(newest + 1, head.start_id) = first_ids[i];
            IF fits IS NOT TRUE THEN
                refused := refused || versions[i];
            END IF;
        END IF;
        IF fits AND sizes[i] > 0 THEN
            total := coalesce(total, 0) + sizes[i];
            INSERT INTO {schema}.frames VALUES (first_ids[i], last_ids[i], first_times[i], total, committed_ids[i],
                partitions[i], substr(bytes, pos, sizes[i]), nullif(substr(bytes, pos + sizes[i], sizes_without_data[i]), ''));
            IF new_stamps[i] <> 0 THEN
                INSERT INTO {schema}.stamps VALUES (partitions[i], first_ids[i], new_stamps[i]);
            END IF;
        END IF;
        pos := pos + sizes[i] + sizes_without_data[i];
    END LOOP;
    RETURN refused;
END
$$;
-- +goose StatementEnd

-- find_frame bisects the rows with the IDs low to high. It returns the last one that begins before a
-- time, or that ends at or before an offset; the other limit is null. Without such a row, it returns nulls.
-- +goose StatementBegin
CREATE FUNCTION {schema}.find_frame(
    p integer, low bigint, high bigint, before_time bigint, offset_max bigint, OUT first_id bigint, OUT last_id bigint)
LANGUAGE plpgsql STABLE SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    middle bigint := high;
    frame record;
BEGIN
    WHILE low <= high LOOP
        SELECT f.first_id, f.last_id, f.first_time < before_time OR f.end_offset <= offset_max AS fits INTO frame
        FROM {schema}.frames f WHERE f.partition = p AND f.last_id >= middle ORDER BY f.last_id LIMIT 1;
        IF frame.fits THEN
            first_id := frame.first_id;
            last_id := frame.last_id;
            low := frame.last_id + 1;
        ELSE
            high := least(middle, frame.first_id) - 1;
        END IF;
        middle := low + (high - low) / 2;
    END LOOP;
END
$$;
-- +goose StatementEnd

-- read_frames joins the rows with the IDs low to high: the first one, and more up to bytes_max.
-- If low is null, so is the result.
-- +goose StatementBegin
CREATE FUNCTION {schema}.read_frames(
    p integer, low bigint, high bigint, bytes_max bigint, with_data boolean, OUT first_id bigint, OUT bytes bytea)
LANGUAGE plpgsql STABLE STRICT SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    start_offset bigint;
BEGIN
    SELECT f.first_id, f.last_id, f.end_offset - length(f.records) INTO first_id, low, start_offset
    FROM {schema}.frames f WHERE f.partition = p AND f.last_id >= low ORDER BY f.last_id LIMIT 1;
    high := coalesce(({schema}.find_frame(p, low + 1, high, NULL, start_offset + bytes_max)).last_id, low);
    SELECT string_agg(part, '') INTO bytes FROM (
        SELECT CASE WHEN with_data THEN records ELSE coalesce(without_data, records) END AS part
        FROM {schema}.frames WHERE partition = p AND last_id BETWEEN low AND high ORDER BY last_id) parts;
END
$$;
-- +goose StatementEnd

-- sweep_frames deletes some trimmed rows, and reports whether there were any. It locks the head last,
-- so that appends wait only for the commit.
-- +goose StatementBegin
CREATE FUNCTION {schema}.sweep_frames(p integer, rows_max integer, bytes_max bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
DECLARE
    head {schema}.heads;
    high bigint;
BEGIN
    SELECT * INTO head FROM {schema}.heads WHERE partition = p ORDER BY revision DESC LIMIT 1;
    SELECT max(last_id) INTO high FROM (
        SELECT last_id, sum(length(records)) OVER (ORDER BY last_id) - length(records) AS bytes_before FROM {schema}.frames
        WHERE partition = p AND last_id >= head.swept_id AND last_id < head.start_id ORDER BY last_id LIMIT rows_max) oldest
    WHERE bytes_before < bytes_max;
    IF high IS NULL THEN
        RETURN false;
    END IF;
    DELETE FROM {schema}.frames WHERE partition = p AND last_id BETWEEN head.swept_id AND high;
    SELECT * INTO head FROM {schema}.heads WHERE partition = p ORDER BY revision DESC LIMIT 1 FOR UPDATE;
    UPDATE {schema}.heads SET revision = revision + 1, swept_id = greatest(swept_id, high + 1)
    WHERE partition = p AND revision = head.revision;
    RETURN true;
END
$$;
-- +goose StatementEnd

-- has_transaction reports whether the log has a transaction with this stamp, even a trimmed one.
-- Views in the log's database call it and is_log.
-- +goose StatementBegin
CREATE FUNCTION {schema}.has_transaction(p integer, id bigint, wanted_stamp bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off SET enable_bitmapscan = off SET enable_sort = off SET jit = off AS $$
BEGIN
    RETURN (id <= (SELECT last_id FROM {schema}.replica_state(p)) AND wanted_stamp =
        (SELECT stamp FROM {schema}.stamps WHERE partition = p AND first_id <= id ORDER BY first_id DESC LIMIT 1)) IS TRUE;
END
$$;
-- +goose StatementEnd

CREATE FUNCTION {schema}.is_log(log_id text) RETURNS boolean LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT FROM {schema}.metadata_read('cluster', 'cluster') WHERE convert_from(value, 'UTF8')::json ->> 'key' = log_id)
$$;

-- require_log fails unless the schema has the whole of this log. The restore of a dump adds a table's
-- primary key after its rows.
-- +goose StatementBegin
CREATE FUNCTION {schema}.require_log(log_id text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF EXISTS (SELECT FROM unnest(ARRAY['metadata', 'metadata_changes', 'heads', 'stamps', 'frames']) AS t
        WHERE to_regclass('{schema}.' || t || '_pkey') IS NULL) THEN
        RAISE 'a table in the schema {schema} lacks its primary key: let the restore of the dump finish';
    ELSIF NOT {schema}.is_log(log_id) THEN
        RAISE 'the schema {schema} no longer has the log %: restart this process to use another one', log_id;
    END IF;
END $$;
-- +goose StatementEnd
