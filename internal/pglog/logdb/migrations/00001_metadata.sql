-- +goose Up

-- describe_schema returns the schema's name in the bodies of the functions, and the migration that a
-- program must know. Older programs run on a newer schema, as in a rolling deploy or a rollback. So a
-- later migration keeps the parameters and results of all functions, and copies the grants to what it
-- adds. If it can't, it raises version_min, and drops what running programs must no longer call.
CREATE FUNCTION {schema}.describe_schema(OUT created_as text, OUT version_min integer) LANGUAGE sql AS $$
    SELECT '{schema}', 3
$$;

-- require_durability makes the commit wait for the disk and the synchronous standbys. The client
-- must see the warning of a canceled wait.
-- +goose StatementBegin
CREATE FUNCTION {schema}.require_durability() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    level text := current_setting('synchronous_commit');
BEGIN
    IF current_setting('fsync') <> 'on' THEN
        RAISE 'the server runs with fsync=off, so a crash could destroy the log: run ALTER SYSTEM SET fsync = on; SELECT pg_reload_conf();';
    END IF;
    level := set_config('synchronous_commit', CASE level WHEN 'remote_apply' THEN level ELSE 'on' END, true);
    level := set_config('client_min_messages', 'warning', true);
END $$;
-- +goose StatementEnd

CREATE TABLE {schema}.metadata (
    key     text COLLATE "C" PRIMARY KEY,
    value   bytea NOT NULL,
    version bigint NOT NULL
);

-- The last 1,000 changes of that table, for watches.
CREATE TABLE {schema}.metadata_changes (
    number  bigint PRIMARY KEY,
    key     text COLLATE "C" NOT NULL,
    version bigint NOT NULL
);
INSERT INTO {schema}.metadata_changes VALUES (0, '', 0);

-- Announced keys. They are found only by their expiry, so that a statement skips the row versions
-- that an old snapshot keeps. An advisory lock keeps the live keys unique.
CREATE UNLOGGED TABLE {schema}.leases (
    key     text COLLATE "C" NOT NULL,
    value   bytea NOT NULL,
    version bigint NOT NULL,
    holder  bigint NOT NULL,
    expires timestamptz NOT NULL
) WITH (vacuum_truncate = false);
CREATE INDEX ON {schema}.leases (expires);

-- metadata_read returns the keys from _low to _high.
-- +goose StatementBegin
CREATE FUNCTION {schema}.metadata_read(_low text, _high text)
RETURNS TABLE (key text, value bytea, version bigint, announced boolean) LANGUAGE plpgsql STABLE
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
BEGIN
    RETURN QUERY
    SELECT m.key, m.value, m.version, false FROM {schema}.metadata m WHERE m.key BETWEEN _low AND _high
    UNION ALL
    SELECT l.key, l.value, l.version, true FROM {schema}.leases l WHERE l.key BETWEEN _low AND _high AND l.expires > now();
END $$;
-- +goose StatementEnd

-- metadata_nested reports whether there is a key above or below _key.
-- +goose StatementBegin
CREATE FUNCTION {schema}.metadata_nested(_key text) RETURNS boolean LANGUAGE plpgsql STABLE SET jit = off AS $$
BEGIN
    RETURN EXISTS (SELECT FROM {schema}.metadata_read(_key || '/', _key || '/~'))
        OR EXISTS (SELECT FROM generate_series(1, length(_key)) i, {schema}.metadata_read(left(_key, i), left(_key, i))
            WHERE substr(_key, i + 1, 1) = '/');
END $$;
-- +goose StatementEnd

-- metadata_write sets a key, or deletes it if _value is NULL. It returns why it has not, or ''.
-- +goose StatementBegin
CREATE FUNCTION {schema}.metadata_write(_key text, _value bytea, _old bigint, _new bigint) RETURNS text LANGUAGE plpgsql
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
    held record;
    latest bigint;
BEGIN
    PERFORM pg_advisory_xact_lock(hashtextextended('waltz metadata {schema}', 0));
    SELECT version, announced INTO held FROM {schema}.metadata_read(_key, _key);
    IF NOT FOUND AND _value IS NULL THEN
        RETURN 'missing';
    ELSIF coalesce(held.version, -1) <> _old OR held.announced THEN
        RETURN 'version';
    ELSIF _value IS NULL THEN
        DELETE FROM {schema}.metadata WHERE key = _key;
    ELSIF FOUND THEN
        UPDATE {schema}.metadata SET value = _value, version = _new WHERE key = _key;
    ELSIF {schema}.metadata_nested(_key) THEN
        RETURN 'nested';
    ELSE
        INSERT INTO {schema}.metadata VALUES (_key, _value, _new);
    END IF;
    SELECT number + 1 INTO latest FROM {schema}.metadata_changes ORDER BY number DESC LIMIT 1;
    INSERT INTO {schema}.metadata_changes VALUES (latest, _key, _new);
    DELETE FROM {schema}.metadata_changes WHERE number = latest - 1000;
    RETURN '';
END $$;
-- +goose StatementEnd

-- metadata_announce is metadata_write for an announced key.
-- +goose StatementBegin
CREATE FUNCTION {schema}.metadata_announce(_key text, _value bytea, _old bigint, _new bigint, _holder bigint, _lease interval)
RETURNS text LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
    held record;
BEGIN
    IF random() < 0.01 THEN -- each killed process leaves a row
        DELETE FROM {schema}.leases WHERE expires < now() - interval '1 hour';
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended('waltz leases {schema}', 0));
    SELECT version, announced INTO held FROM {schema}.metadata_read(_key, _key);
    IF coalesce(held.version, -1) <> _old OR NOT held.announced THEN
        RETURN 'version';
    ELSIF NOT FOUND AND {schema}.metadata_nested(_key) THEN
        RETURN 'nested';
    END IF;
    -- A transaction that began earlier must not find the lease that has just expired.
    DELETE FROM {schema}.leases WHERE key = _key AND expires > now() - interval '15 seconds';
    INSERT INTO {schema}.leases VALUES (_key, _value, _new, _holder, clock_timestamp() + _lease);
    RETURN '';
END $$;
-- +goose StatementEnd

-- metadata_poll renews the leases of _holder, or deletes them if _lease is 0. It returns all live
-- leases, and the changes after the one with _number and _version. The key '' stands for all keys:
-- it changes if that change is gone, or with the server.
-- +goose StatementBegin
CREATE FUNCTION {schema}.metadata_poll(_holder bigint, _lease interval, _number bigint, _version bigint)
RETURNS TABLE (key text, version bigint, number bigint, holder bigint, remaining interval) LANGUAGE plpgsql
SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan SET jit = off AS $$
DECLARE
    latest record;
BEGIN
    IF _lease = '0' THEN
        DELETE FROM {schema}.leases l WHERE l.holder = _holder AND l.expires > now();
    ELSIF _holder <> 0 THEN
        PERFORM pg_advisory_xact_lock_shared(hashtextextended('waltz leases {schema}', 0));
        UPDATE {schema}.leases l SET expires = clock_timestamp() + _lease WHERE l.holder = _holder AND l.expires > now();
    END IF;
    RETURN QUERY
    SELECT l.key, l.version, -1::bigint, l.holder, l.expires - now() FROM {schema}.leases l WHERE l.expires > now()
    UNION ALL
    SELECT '', (date_part('epoch', pg_postmaster_start_time()) * 1e6)::bigint, -1, 0, interval '1 hour';

    SELECT * INTO latest FROM {schema}.metadata_changes c ORDER BY c.number DESC LIMIT 1;
    IF latest.number = _number AND latest.version = _version THEN
        RETURN;
    END IF;
    RETURN QUERY
    SELECT c.key, c.version, c.number, 0::bigint, interval '0' FROM {schema}.metadata_changes c
    WHERE c.number > _number AND EXISTS (SELECT FROM {schema}.metadata_changes s WHERE s.number = _number AND s.version = _version)
    ORDER BY c.number;
    IF NOT FOUND THEN
        RETURN QUERY SELECT '', latest.version, latest.number, 0::bigint, interval '0';
    END IF;
END $$;
-- +goose StatementEnd
